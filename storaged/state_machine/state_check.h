/*
 * State check: detects divergence by comparing hashes of the members' states. This file holds the
 * replicated part, which collects the hashes and decides which one is correct.
 *
 * Members report their hashes in log entries, so all reach the same decision at the same index. The
 * decision is conclusive if all voters report the same hash, or if the voters that report it
 * outnumber all other voters. When voters disagree, a voter that recently received its state as a
 * snapshot does not count in support of its hash, because it merely has a copy of the sender's
 * state.
 *
 * Two kinds of CORRUPT alarm can follow:
 *
 *   - A member that disagrees with a conclusive decision has an alarm until it agrees with a later
 *     one. This alarm rejects no commands, because the majority is known to be healthy.
 *   - If the voters disagree and the round ends without a conclusive decision, the check is
 *     disputed. This is an alarm for member 0, as in etcd, and it rejects all changes by clients.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_STATE_CHECK_H
#define METASTORE_STORAGED_STATE_MACHINE_STATE_CHECK_H

#include <stddef.h>
#include <stdint.h>

#include "common/kv/state_check.h"

/*
 * The outcome of the current state check, which compares the members' state hashes. Once enough
 * voters have reported the same hash, the outcome is conclusive and no longer changes.
 */
struct state_decision {
    bool is_conclusive;
    bool is_complete; /* true if every voter has reported its state hash */
    /*
     * true if two voters reported different hashes, and too few voters agree on any one hash to
     * decide yet
     */
    bool has_conflict;
    /* the hash that the majority reported; valid only if is_conclusive is true */
    uint64_t hash;
    /*
     * number of voters and learners that reported `hash`; excludes a member whose state recently
     * came from a snapshot, because its hash only repeats that of the snapshot's sender
     */
    size_t agreeing;
};

struct state_check {
    struct ms_check latest;
    struct state_decision decision;
};

/* Recomputes check->decision from check->latest. */
void state_check_evaluate(struct state_check *check);

/* Applies the decoded body of the MS_COMMAND_STATE_CHECK at the given log index. */
void state_check_apply(struct state_check *check, const struct ms_check *command, raft_index index);

/*
 * Returns true if the comparison of state hashes has raised an alarm for member `id`. Pass an id of
 * 0 to ask about the cluster-wide alarm.
 */
bool state_check_has_alarm(const struct state_check *check, node_id id);

/*
 * Clears the active alarm of member `id` at the operator's request. An id of 0 means the
 * cluster-wide alarm. Clearing that alarm also abandons the current comparison of the members'
 * state hashes.
 */
void state_check_disarm(struct state_check *check, node_id id);

/*
 * Returns true if the member's state is suspected to be corrupt. A member is normally suspect if it
 * has a CORRUPT alarm.
 *
 * The exception is a member that has reported (MS_CHECK_COPY) that it replaced its state with
 * another member's snapshot. That member is presumed to be repaired, despite its alarm, until the
 * current comparison of state hashes is conclusive.
 */
bool state_check_is_suspect(const struct state_check *check, node_id id);

#endif
