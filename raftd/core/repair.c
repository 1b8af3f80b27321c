/*
 * Lets a member take part again after its log has lost entries that it may have acknowledged.
 *
 * Raft assumes that such entries are durable, in two places. A voter rejects a candidate that lacks
 * them, and a leader never sends them again. The following rules replace both assumptions. They
 * follow "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018), but need no requests
 * for single entries, because ordinary replication refills the log.
 *
 * 1. The member votes as if it still had the lost entries, and campaigns only if it could vote for
 *    itself.
 * 2. If it does not know how many entries it has lost, it assumes that it had all entries of its
 *    term. This takes corruption as well as a power failure: a torn write alone is not a loss.
 * 3. The member names its repair in each heartbeat response. The leader then forgets the member's
 *    acknowledgments, and probes its log again. Until the repair ends, the member ignores the
 *    heartbeats' commit index, which relies on those acknowledgments.
 * 4. The repair ends when the member has every entry that may have been committed with its help.
 *
 * Release 0.3.0 also records a torn write as a loss, with an uncertain term but no end. Rule 2
 * would stop a cluster after a mere power failure, so the vote of such a member is *conditional*:
 * it counts in an election that every voter supports. Such a record stays in the data directory
 * until the repair ends, and cannot be converted, because it may also stand for a real loss.
 */
#include "raftd/core/core.h"

/* Sessions otherwise are log indexes, which stay far below this step. */
#define SESSION_STEP (UINT64_C(1) << 48)

enum quorum_vote core_repair_vote(const struct raft *raft, struct entry_id last)
{
    const struct ms_log_position theirs = {.term = last.term, .index = last.index};
    const struct ms_log_loss *loss = &raft->options.loss;

    if (raft->repair_id == 0) {
        return QUORUM_VOTE_YES;
    }
    if (ms_log_position_before(theirs, loss->end)) {
        return QUORUM_VOTE_NO;
    }
    if (loss->uncertain_term != 0 && theirs.term <= loss->uncertain_term) {
        return loss->end.index != 0 ? QUORUM_VOTE_NO : QUORUM_VOTE_CONDITIONAL;
    }
    return QUORUM_VOTE_YES;
}

/* A conditional vote is sent as a rejection, with a repair id that tells it from a real one. */
bool core_repair_is_conditional(const struct raft_message *message)
{
    return (message->type == RAFT_MSG_VOTE_RESP || message->type == RAFT_MSG_PRE_VOTE_RESP) &&
           message->reject && message->repair_id != 0;
}

void core_repair_begin(struct raft *raft, struct progress *progress,
                       const struct raft_message *message)
{
    const uint64_t session = progress->session;

    if (message->repair_id == 0 || message->repair_id == progress->repair_id) {
        return;
    }
    core_log(raft, INFO, "%lx probes %lx again, because its log has lost entries", raft->id,
             progress->id);
    progress_reset(progress, 0, raftlog_last_index(&raft->log) + 1);
    /* The new session makes the leader ignore acknowledgments that are still in transit. */
    progress->session = session + SESSION_STEP;
    progress->repair_id = message->repair_id;
}

/*
 * A MsgApp that names the repair was sent after the leader forgot the old acknowledgments, so its
 * commit index covers all that this leader committed with them. The commits of earlier leaders
 * precede the first entry of the current term.
 */
void core_repair_advance(struct raft *raft, const struct raft_message *message)
{
    const raft_index matched = message->index + message->entries.count;

    if (raft->repair_id != 0 && message->repair_id == raft->repair_id &&
        matched >= message->commit && raftlog_term_or_zero(&raft->log, matched) == raft->term) {
        core_log(raft, INFO, "%lx repaired its log up to index %lu", raft->id, matched);
        raft->repair_id = 0;
    }
}
