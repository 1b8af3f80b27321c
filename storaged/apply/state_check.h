/*
 * The replicated half of a state check: collects the members' hashes and reaches a decision.
 *
 * Reports are log entries, so every member reaches the same decision at the same index. A decision
 * is conclusive if a majority of the voters report the same hash, and if that majority does not
 * depend on copies. A member that was just filled from a snapshot only repeats what its source
 * believed. The agreeing voters that are not copies must therefore outnumber all voters that do not
 * agree.
 *
 * Two kinds of CORRUPT alarm follow from the decision:
 *
 *   - A member that disagrees with a conclusive decision has an alarm until it agrees with one.
 * This alarm rejects no commands, because the majority is known to be healthy.
 *   - If the voters disagree and the round ends without a conclusive decision, the check is
 *     disputed. This is an alarm for member 0, as in etcd, and it rejects all changes by clients.
 */
#ifndef METASTORE_STORAGED_APPLY_STATE_CHECK_H
#define METASTORE_STORAGED_APPLY_STATE_CHECK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/kv/state_check.h"

/* What the reports of the current round show so far. A conclusive decision never changes. */
struct state_decision {
    bool is_conclusive;
    bool is_complete;  /* every voter has reported */
    bool has_conflict; /* two voters disagree, and the decision is not conclusive */
    uint64_t hash;     /* the majority's hash, if the decision is conclusive */
    size_t agreeing;   /* number of voters and learners with that hash that are not copies */
};

struct state_check {
    struct ms_check latest;
    struct state_decision decision;
};

/* Recomputes check->decision from check->latest. */
void state_check_evaluate(struct state_check *check);

/* Applies the decoded body of the MS_COMMAND_STATE_CHECK at the given log index. */
void state_check_apply(struct state_check *check, const struct ms_check *command, raft_index index);

/* Returns true if the check has raised an alarm for the member, or for the cluster if id is 0. */
bool state_check_has_alarm(const struct state_check *check, node_id id);

/*
 * Clears an alarm on behalf of the operator. The alarm must be active. Clearing the alarm of the
 * cluster also abandons the current round.
 */
void state_check_disarm(struct state_check *check, node_id id);

/*
 * Returns true if the member has an alarm and is not known to be repaired. A member counts as
 * repaired if it has reported the hash of a copy, and the round has not reached a decision.
 */
bool state_check_is_suspect(const struct state_check *check, node_id id);

#endif
