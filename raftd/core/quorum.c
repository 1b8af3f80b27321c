/*
 * Quorum calculations. Voter sets are small, so the code counts in nested loops instead of sorting.
 */
#include "raftd/core/quorum.h"

/* Returns the highest index acknowledged by a majority, or UINT64_MAX if there are no voters. */
static raft_index committed_by(const struct raft_ids *voters, quorum_acked_fn acked,
                               const void *ctx)
{
    raft_index best = 0;

    if (voters->count == 0) {
        /*
         * Return the maximum, so that an empty half of a joint configuration does not limit the
         * commit index.
         */
        return UINT64_MAX;
    }
    /* Try each acknowledged index, and keep the highest index that a majority has reached. */
    for (size_t i = 0; i < voters->count; i++) {
        raft_index index = acked(ctx, voters->ids[i]);
        size_t reached = 0;

        if (index <= best) {
            continue;
        }
        for (size_t j = 0; j < voters->count; j++) {
            reached += acked(ctx, voters->ids[j]) >= index;
        }
        if (reached > voters->count / 2) {
            best = index;
        }
    }
    return best;
}

raft_index quorum_joint_committed(const struct raft_ids *incoming, const struct raft_ids *outgoing,
                                  quorum_acked_fn acked, const void *ctx)
{
    raft_index in = committed_by(incoming, acked, ctx);
    raft_index out = committed_by(outgoing, acked, ctx);

    return in < out ? in : out;
}

/*
 * Returns the election result for one set of voters. If the set is empty, the election counts as
 * won.
 */
static enum quorum_result tally(const struct raft_ids *voters, quorum_vote_fn vote, const void *ctx)
{
    size_t needed = voters->count / 2 + 1;
    size_t yes = 0;
    size_t conditional = 0;
    size_t undecided = 0;

    if (voters->count == 0) {
        /*
         * An empty voter set counts as won. In a joint configuration, an election must win in both
         * voter sets, and an empty set must not block it.
         */
        return QUORUM_WON;
    }
    for (size_t i = 0; i < voters->count; i++) {
        enum quorum_vote v = vote(ctx, voters->ids[i]);

        yes += v == QUORUM_VOTE_YES;
        conditional += v == QUORUM_VOTE_CONDITIONAL;
        undecided += v == QUORUM_VOTE_NONE;
    }
    if (yes >= needed || yes + conditional == voters->count) {
        return QUORUM_WON;
    }
    return yes + undecided >= needed || yes + conditional + undecided == voters->count
               ? QUORUM_PENDING
               : QUORUM_LOST;
}

enum quorum_result quorum_joint_tally(const struct raft_ids *incoming,
                                      const struct raft_ids *outgoing, quorum_vote_fn vote,
                                      const void *ctx)
{
    enum quorum_result in = tally(incoming, vote, ctx);
    enum quorum_result out = tally(outgoing, vote, ctx);

    if (in == QUORUM_LOST || out == QUORUM_LOST) {
        return QUORUM_LOST;
    }
    return in == QUORUM_WON && out == QUORUM_WON ? QUORUM_WON : QUORUM_PENDING;
}
