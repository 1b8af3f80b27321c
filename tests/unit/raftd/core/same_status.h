/*
 * Compares the status of the Raft core field by field. memcmp() would also compare the padding.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_CORE_SAME_STATUS_H
#define METASTORE_TESTS_UNIT_RAFTD_CORE_SAME_STATUS_H

#include <string.h>

#include "raftd/core/raft.h"

/* Returns true if all fields are equal. */
static inline bool is_same_basic_status(const struct raft_basic_status *a,
                                        const struct raft_basic_status *b)
{
    return a->id == b->id && a->state == b->state && a->lead == b->lead &&
           a->lead_transferee == b->lead_transferee && a->term == b->term && a->vote == b->vote &&
           a->commit == b->commit && a->applying == b->applying && a->applied == b->applied &&
           a->last_index == b->last_index && a->pending_conf_index == b->pending_conf_index &&
           a->is_voter == b->is_voter && a->is_learner == b->is_learner &&
           a->sole_voter == b->sole_voter && a->term_committed == b->term_committed &&
           a->is_repairing == b->is_repairing;
}

/* Returns true if both lists have the same ids in the same order. */
static inline bool is_same_ids(const struct raft_ids *a, const struct raft_ids *b)
{
    return a->count == b->count && memcmp(a->ids, b->ids, a->count * sizeof(a->ids[0])) == 0;
}

/* Returns true if all fields are equal. */
static inline bool is_same_progress(const struct raft_progress_status *a,
                                    const struct raft_progress_status *b)
{
    return a->id == b->id && a->state == b->state && a->match == b->match && a->next == b->next &&
           a->pending_snapshot == b->pending_snapshot &&
           a->inflight_messages == b->inflight_messages && a->inflight_full == b->inflight_full &&
           a->is_learner == b->is_learner && a->paused == b->paused &&
           a->recent_active == b->recent_active;
}

/* Returns true if the basic status, the configuration and each member's progress are equal. */
static inline bool is_same_status(const struct raft_status *a, const struct raft_status *b)
{
    bool same = is_same_basic_status(&a->basic, &b->basic) &&
                is_same_ids(&a->conf.voters, &b->conf.voters) &&
                is_same_ids(&a->conf.voters_outgoing, &b->conf.voters_outgoing) &&
                is_same_ids(&a->conf.learners, &b->conf.learners) &&
                is_same_ids(&a->conf.learners_next, &b->conf.learners_next) &&
                a->conf.auto_leave == b->conf.auto_leave && a->progress_count == b->progress_count;

    for (size_t i = 0; same && i < a->progress_count; i++) {
        same = is_same_progress(&a->progress[i], &b->progress[i]);
    }
    return same;
}

#endif
