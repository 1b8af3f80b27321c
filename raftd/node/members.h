/*
 * Holds the applied membership, and tracks this node's own place in it. Applies membership changes
 * and passes them to the modules that depend on the membership.
 */
#ifndef METASTORE_RAFTD_NODE_MEMBERS_H
#define METASTORE_RAFTD_NODE_MEMBERS_H

#include "raftd/leader/read_lease.h"
#include "raftd/node/requests.h"
#include "raftd/reports/address_book.h"
#include "raftd/reports/members.h"

/* Set the pointers in the first group, which are borrowed, and initialize `membership`. */
struct raftd_members {
    struct raftd_env *env;
    struct raftd_storage *storage;
    struct raftd_requests *requests;
    struct member_service *service;
    struct admission *admission;
    struct address_book *addresses;
    struct member_reports *reports;
    struct status_writer *status_writer;
    struct read_lease *lease;

    struct membership membership;
    bool was_member; /* True if this node was a member at the last change. */
    /*
     * True while the member with this node's id may be an earlier one that never started. The
     * removal of that member, which a joining node replays, does not concern this node.
     */
    bool may_be_predecessor;
    bool has_new_contacts;        /* True if the next tick must update the members to dial. */
    struct ms_instant removed_at; /* Time of this node's removal, or 0. */
    bool join_reported;
    bool removal_reported;
    bool offers_vote;
    /* True if the apids were asked to resend pending proposals after this node's removal. */
    bool resend_requested;
    char warned_url[MS_PEER_URL_BYTES]; /* Last URL that raftd_members_check_url() warned about. */
};

/* Decodes the membership from storaged's LOG_STATE. Returns the status of membership_decode(). */
int raftd_members_load(struct raftd_members *members);

/*
 * Makes raftd_members_changed() report a removal that happened before this process started. If
 * offers_vote is true, the node first runs for long enough to help elect a leader.
 */
void raftd_members_resume_removal(struct raftd_members *members, bool offers_vote);

/*
 * Passes the current membership to all modules that depend on it. Called at startup and after every
 * change.
 */
void raftd_members_changed(struct raftd_members *members);

/* Applies a committed configuration change, as in apply_client_events.on_conf_change. */
int raftd_members_change_conf(struct raftd_members *members, const struct raft_entry *entry,
                              struct conf_record *out);

/* Replaces the membership with the one in the snapshot. */
void raftd_members_restore_conf(struct raftd_members *members,
                                const struct raft_snapshot *snapshot);

/* Decides whether to admit a peer, as in peers_events.validate. */
enum peers_rejection raftd_members_check_hello(struct raftd_members *members,
                                               const struct peers_hello *peer_hello, char *text,
                                               size_t text_bytes);

/* Handles a peer's rejection of this node, as in peers_events.rejected. */
void raftd_members_rejected(struct raftd_members *members, const struct peers_hello *peer_hello,
                            enum peers_rejection reason, const char *text);

/*
 * Updates the members to dial if a rejection has revealed a new one, and disconnects removed ones.
 * Called on every tick.
 */
void raftd_members_update_contacts(struct raftd_members *members);

/* Stops the node if peers report that it was removed or that its data directory was replaced. */
void raftd_members_check_status(struct raftd_members *members);

/*
 * Logs a warning if the membership and --cluster give this node different peer URLs. The warning is
 * repeated only if the URL in the membership changes.
 */
void raftd_members_check_url(struct raftd_members *members);

/*
 * Returns true if this node was removed, and will apply nothing more: the state machine has reached
 * the removal, or the other members have stopped sending entries.
 */
bool raftd_members_has_applied_removal(const struct raftd_members *members);

/*
 * Reports the removal of this node to the supervisor, after a grace period in which the node keeps
 * running.
 */
void raftd_members_check_removal(struct raftd_members *members);

#endif
