/*
 * Tracks the health of all members, for the status commands, the metrics and the choice of a
 * leader.
 *
 * Every member sends a report about itself (raftd/reports/codec.h) directly to every other
 * member, at an interval and whenever its problems change. No leader is involved, and a report is
 * never forwarded. A report that is not renewed expires.
 *
 * Reachability comes from the activity on the connections to a member, and not from its reports.
 *
 * A member's own view can be too good, because a voter that it reaches may be of no use to the
 * leader. The leader's report therefore names the voters that it confirms, and every member counts
 * only those as healthy. A confirmed voter is reachable from the leader, reports no problem, stores
 * the leader's entries, and reaches the other confirmed voters. Any quorum of confirmed voters can
 * thus elect a leader and commit entries.
 */
#ifndef METASTORE_RAFTD_REPORTS_MEMBERS_H
#define METASTORE_RAFTD_REPORTS_MEMBERS_H

#include "common/config/config.h"
#include "common/status/status_page.h"
#include "raftd/peer/peers.h"
#include "raftd/reports/releases.h"

/* How a member keeps up with this node's log. All zero unless this node is the leader. */
struct replication {
    raft_index match;  /* The last entry that the member has acknowledged. */
    raft_index target; /* The commit index at the time target_at. */
    struct ms_instant target_at;
    bool keeps_up; /* True if the member has been reaching each target within silence_ms. */
};

/* What this node has observed of another member. A time of 0 means never. */
struct observed_member {
    node_id id;
    struct ms_instant since;       /* Start of the uninterrupted observation. */
    struct ms_instant incoming_at; /* Last activity on the connection that the member dialed. */
    struct ms_instant outgoing_at; /* Last activity on the connection that this node dialed. */
    struct ms_instant report_at;
    struct ms_instant awaited_since; /* When a report was first needed while there was none. */
    bool is_down; /* True if the outgoing connection has failed and is not back yet. */
    /* The time at which to warn if the member's clock still differs, or 0 if it does not differ. */
    struct ms_instant skew_warning_at;
    bool is_skewed; /* True once the member's clock has differed for silence_ms. */
    uint64_t lag;
    struct ms_member_report report;
    uint64_t voter_bit; /* The member's bit in a set of voters, or 0 for a learner. */
    struct replication replication;
};

struct member_reports {
    node_id self;
    const struct peers_network *network;
    uint64_t silence_ms; /* Maximum age of a report, or of a connection's last activity. */
    struct ms_instant ticked_at;
    /*
     * After the process resumes from a suspension, reports and connection activity are ignored
     * until this time. They may be old data from a socket buffer, so they do not prove that a peer
     * is alive.
     */
    struct ms_instant ignore_until;
    struct ms_instant send_at;
    bool has_changed; /* True if member_reports_publish() has something new to write. */
    struct ms_member_report own;
    /* Set by the caller. The leader gets reports even before a joining node knows the members. */
    node_id leader;
    uint64_t own_voter_bit;
    uint64_t voters_hash;
    size_t count;
    struct observed_member members[MS_STATUS_MEMBERS_MAX];
    struct peer_releases releases;
};

/* Initializes the state without any members. `network` must outlive `reports`. */
void member_reports_init(struct member_reports *reports, const struct ms_config *config,
                         const struct peers_network *network);

/* Sets the members to observe. A member that was already being observed keeps its state. */
void member_reports_set_members(struct member_reports *reports, const struct ms_conf_state *conf,
                                struct ms_instant now);

/* Records the activity on the connections. Call this function on every tick. */
void member_reports_tick(struct member_reports *reports, struct ms_instant now);

/* Sets this node's own report, and sends it to the other members if that is due. */
void member_reports_set_own(struct member_reports *reports, const struct ms_member_report *own,
                            struct ms_instant now);

/* Handles a PEERS_CONTROL_HEALTH_REPORT message. Returns MS_EPROTO if it is malformed. */
int member_reports_handle(struct member_reports *reports, node_id from, const uint8_t *data,
                          size_t len_bytes, struct ms_instant now);

/*
 * Returns the cluster's Unix time. That is own_ms, this node's clock, unless a majority of the
 * voters have clocks that differ from it in one direction. It is then the nearest clock of that
 * majority.
 */
uint64_t member_reports_wall_ms(const struct member_reports *reports, uint64_t own_ms,
                                struct ms_instant now);

/* Records that a peer has stored the log of this node, which is the leader, up to `index`. */
void member_reports_acknowledged(struct member_reports *reports, node_id peer, raft_index index,
                                 struct ms_instant now);

/* Records that the outgoing connection to a peer is established, and makes a report due. */
void member_reports_connected(struct member_reports *reports, node_id peer, struct ms_instant now);

/* Records that a peer's process has gone away, or that the connection to it is lost. */
void member_reports_lost(struct member_reports *reports, node_id peer);

/*
 * Returns the last report, however old, of the known leader, which may be this node. Returns an
 * empty report if there is none, or if it says that the member does not lead.
 */
const struct ms_member_report *member_reports_of_leader(const struct member_reports *reports);

/*
 * Returns true if this node cannot reach the peer, or the peer cannot reach this node. Returns
 * false if the peer's reachability is unknown.
 */
bool member_reports_is_cut_off(const struct member_reports *reports, node_id peer,
                               struct ms_instant now);

/*
 * Returns the current report of a member, which may be this node. Returns NULL if there is none, or
 * if the member is not reachable in both directions.
 */
const struct ms_member_report *member_reports_of(const struct member_reports *reports, node_id id,
                                                 struct ms_instant now);

/* Sets the reason that this node reports while it leads, and makes a report due if it is new. */
void member_reports_set_wait(struct member_reports *reports, struct ms_member_wait wait);

/*
 * Returns how many others a member reaches in both directions, up to MS_ROUND_TRIPS_MAX. For a
 * voter that follows, stores the number of other voters that it reaches. Both are 0 without a
 * report.
 */
uint32_t member_reports_reach(const struct member_reports *reports, node_id id,
                              struct ms_instant now, uint32_t *voters);

/*
 * Stores the checkpoint format from a peer's report in *out. Returns MS_EAGAIN while a report may
 * still arrive. After that, a peer without a report has the format 0.
 */
int member_reports_checkpoint_format(struct member_reports *reports, node_id peer,
                                     struct ms_instant now, uint64_t *out);

/* Returns the last entry that all other members have applied according to their last reports. */
raft_index member_reports_all_applied(const struct member_reports *reports);

/*
 * Returns true if this node and the voters that it reaches in both directions form a quorum. The
 * peer `except`, which may be 0, does not count.
 */
bool member_reports_reaches_quorum(const struct member_reports *reports,
                                   const struct ms_conf_state *conf, node_id except,
                                   struct ms_instant now);

/* Writes the health of each member of `status`, and the time at which that information expires. */
void member_reports_publish(struct member_reports *reports, struct ms_raft_status *status,
                            struct ms_instant now);

#endif
