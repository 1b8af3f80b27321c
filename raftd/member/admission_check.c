/*
 * Validates the identity that a peer sends in the handshake (its hello), and decides whether to
 * admit the connection.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/clock.h"
#include "common/status/member_names.h"
#include "raftd/conf/membership.h"
#include "raftd/member/admission_private.h"

/*
 * Time for which a removed member's existing connections stay open, so that the member can still
 * receive the log entry that removes it. New connections from that member are rejected at once.
 */
#define REMOVAL_GRACE_MS 50u

static enum peers_rejection reject_cluster(struct admission *admission,
                                           const struct peers_hello *peer_hello,
                                           struct ms_instant now, char *text, size_t text_bytes)
{
    char list[MS_PEER_URL_BYTES];

    admission_record_conflict(admission, peer_hello->from, peer_hello->cluster_id, now);
    if (admission->bootstrapping) {
        admission_print_list(admission, list, sizeof(list));
        (void)snprintf(
            text, text_bytes, "member %s was started with %s %s", MS_MEMBER(admission->self),
            admission->finds_id ? "another cluster token, or with other peer URLs:" : "--cluster",
            list);
    } else {
        (void)snprintf(text, text_bytes, "member %s belongs to cluster %016" PRIx64,
                       MS_MEMBER(admission->self), admission_own_cluster(admission));
    }
    return PEERS_REJECTED_CLUSTER;
}

/*
 * Validates a peer's hello message while this node is joining. The first peer in --cluster that
 * admits this node determines the cluster id. From then on, this node admits any peer with that
 * cluster id.
 */
static enum peers_rejection check_while_joining(struct admission *admission,
                                                const struct peers_hello *peer_hello, char *text,
                                                size_t text_bytes)
{
    if (peer_hello->cluster_id == 0) {
        (void)snprintf(text, text_bytes, "member %s is also still joining",
                       MS_MEMBER(admission->self));
        return PEERS_REJECTED_UNKNOWN_PEER;
    }
    if (!admission_may_join(admission, peer_hello->cluster_id)) {
        (void)snprintf(text, text_bytes, "member %s is joining a cluster other than %016" PRIx64,
                       MS_MEMBER(admission->self), peer_hello->cluster_id);
        return PEERS_REJECTED_CLUSTER;
    }
    if (admission->adopted_cluster_id == 0 && !admission->rejoins &&
        !admission_is_listed(admission, peer_hello->from)) {
        (void)snprintf(text, text_bytes,
                       "member %s is joining, and its --cluster has no URL for member %s",
                       MS_MEMBER(admission->self), MS_MEMBER(peer_hello->from));
        return PEERS_REJECTED_UNKNOWN_PEER;
    }
    if (admission_is_listed(admission, peer_hello->from)) {
        admission->peer_cluster_ids[admission_position(admission, peer_hello->from)] =
            peer_hello->cluster_id;
    }
    return PEERS_ADMITTED;
}

bool admission_learn_id(struct admission *admission, const struct peers_hello *peer_hello)
{
    const size_t dialed = admission_position(admission, peer_hello->dialed);
    const size_t taken = admission_position(admission, peer_hello->from);

    if (!admission_is_joining(admission) || admission->finds_id || peer_hello->cluster_id == 0 ||
        dialed == admission->listed_count || dialed == taken || peer_hello->from == 0 ||
        peer_hello->from == admission->self ||
        !admission_may_join(admission, peer_hello->cluster_id)) {
        return false;
    }
    /* Keep the ids unique. The URL that had this id gets its real one in the same way. */
    if (taken < admission->listed_count) {
        admission->listed[taken].id = peer_hello->dialed;
    }
    admission->listed[dialed].id = peer_hello->from;
    return true;
}

/*
 * Returns true if the peer's data directory holds log entries or a snapshot, but not the entry that
 * added `member`. A new member starts with an empty directory, so this one belongs to a removed
 * member with the same id. Bootstrap entries do not count, because a node writes them by itself.
 */
static bool predates(const struct peers_hello *peer_hello, const struct ms_conf_member *member)
{
    return peer_hello->conf_index != 0 && peer_hello->conf_index < member->added_index &&
           !peer_hello->bootstrapping;
}

/* Checks that the id of the peer's data directory matches the id known for this member. */
static enum peers_rejection check_data_id(struct admission *admission,
                                          const struct ms_conf_member *member,
                                          const struct peers_hello *peer_hello, char *text,
                                          size_t text_bytes)
{
    uint64_t known =
        member->data_id != 0 ? member->data_id : admission_data_id(admission, member->id);

    if (known != 0 && known != peer_hello->data_id) {
        if (peer_hello->cluster_id != 0 && peer_hello->conf_index > admission->conf_index) {
            /*
             * Admit the peer, although its data directory differs from the recorded one. The peer
             * has applied membership changes that this node has not applied yet. Those changes must
             * have removed the peer and added it again with a new directory.
             */
            return PEERS_ADMITTED;
        }
        (void)snprintf(text, text_bytes, "member %s is registered with a different data directory",
                       MS_MEMBER(member->id));
        return PEERS_REJECTED_DATA;
    }
    if (known == 0 && predates(peer_hello, member)) {
        (void)snprintf(text, text_bytes,
                       "member %s was added at entry %" PRIu64
                       ", and this data directory is from before that",
                       MS_MEMBER(member->id), member->added_index);
        return PEERS_REJECTED_DATA;
    }
    if (known == 0 && !peer_hello->is_unconfirmed) {
        admission_pin_data_id(admission, member->id, peer_hello->data_id);
    }
    return PEERS_ADMITTED;
}

/*
 * Returns true if the member was removed so recently that its existing connections are still
 * allowed.
 */
static bool in_removal_grace_period(struct admission *admission, node_id id, struct ms_instant now)
{
    for (size_t i = 0; i < ADMISSION_DEPARTED_MAX; i++) {
        struct admission_departed *departed = &admission->departed[i];

        if (departed->id != id) {
            continue;
        }
        if (!departed->checked) {
            departed->checked = true;
            departed->checked_at = now;
        }
        return ms_clock_elapsed_ms(departed->checked_at, now) < REMOVAL_GRACE_MS;
    }
    return false;
}

bool admission_end_grace_periods(struct admission *admission, struct ms_instant now)
{
    bool has_ended = false;

    for (size_t i = 0; i < ADMISSION_DEPARTED_MAX; i++) {
        struct admission_departed *departed = &admission->departed[i];

        if (departed->id != 0 && !in_removal_grace_period(admission, departed->id, now)) {
            departed->id = 0;
            has_ended = true;
        }
    }
    return has_ended;
}

/*
 * Validates a peer that this node does not know as a member.
 *
 * A peer that sends cluster id 0 is still joining. Any other peer has been a member at some point,
 * so the two nodes' versions of the member list are compared. If the peer's version is newer, the
 * peer was added recently and is admitted. If the peer's version is older, the peer has been
 * removed.
 */
static enum peers_rejection check_unknown_peer(struct admission *admission,
                                               const struct peers_hello *peer_hello,
                                               struct ms_instant now, char *text, size_t text_bytes)
{
    if (peer_hello->cluster_id != 0 &&
        (peer_hello->conf_index > admission->conf_index ||
         (!peer_hello->is_new && in_removal_grace_period(admission, peer_hello->from, now)))) {
        return PEERS_ADMITTED;
    }
    (void)snprintf(text, text_bytes, "member %s is not in the membership as of entry %" PRIu64,
                   MS_MEMBER(peer_hello->from), admission->conf_index);
    if (peer_hello->cluster_id != 0 && peer_hello->conf_index < admission->conf_index &&
        !peer_hello->bootstrapping) {
        return PEERS_REJECTED_REMOVED;
    }
    return PEERS_REJECTED_UNKNOWN_PEER;
}

enum peers_rejection admission_check_hello(struct admission *admission,
                                           const struct peers_hello *peer_hello,
                                           struct ms_instant now, char *text, size_t text_bytes)
{
    const struct ms_conf_member *member = membership_find(&admission->conf, peer_hello->from);
    enum peers_rejection result;

    if (peer_hello->from == 0 || peer_hello->from == admission->self || peer_hello->data_id == 0) {
        (void)snprintf(text, text_bytes, "invalid hello from a node that claims to be member %s",
                       MS_MEMBER(peer_hello->from));
        return PEERS_REJECTED_IDENTITY;
    }
    if (peer_hello->to != admission->self) {
        /*
         * Reject the peer, because it expected a different member at this address. If the peer has
         * also been removed from the cluster, give its removal as the reason.
         */
        if (member == NULL && peer_hello->cluster_id != 0 &&
            peer_hello->cluster_id == admission_own_cluster(admission) &&
            check_unknown_peer(admission, peer_hello, now, text, text_bytes) ==
                PEERS_REJECTED_REMOVED) {
            return PEERS_REJECTED_REMOVED;
        }
        (void)snprintf(text, text_bytes,
                       "this node has the id %" PRIu64 " (member %s), not %" PRIu64 "%s",
                       admission->self, MS_MEMBER(admission->self), peer_hello->to,
                       admission->bootstrapping && !peer_hello->bootstrapping
                           ? "; a node that replaces a member needs --join"
                           : "");
        return PEERS_REJECTED_IDENTITY;
    }
    if (admission_is_joining(admission)) {
        return check_while_joining(admission, peer_hello, text, text_bytes);
    }
    if (peer_hello->cluster_id != 0 && peer_hello->cluster_id != admission_own_cluster(admission)) {
        return reject_cluster(admission, peer_hello, now, text, text_bytes);
    }
    if (member == NULL) {
        return check_unknown_peer(admission, peer_hello, now, text, text_bytes);
    }
    result = check_data_id(admission, member, peer_hello, text, text_bytes);
    if (result == PEERS_ADMITTED) {
        admission_clear_conflict(admission, peer_hello->from);
    }
    return result;
}
