#include "raftd/core/tracker.h"

#include <string.h>

/* ---- sets of ids ---- */

/*
 * Returns the array index of `id` in a sorted list, or the index at which `id` would be inserted.
 */
static size_t ids_position(const struct raft_ids *ids, node_id id)
{
    size_t at = 0;

    while (at < ids->count && ids->ids[at] < id) {
        at++;
    }
    return at;
}

bool core_ids_contain(const struct raft_ids *ids, node_id id)
{
    /* Search linearly, because lists supplied by the caller may be unsorted. */
    for (size_t i = 0; i < ids->count; i++) {
        if (ids->ids[i] == id) {
            return true;
        }
    }
    return false;
}

int core_ids_add(struct raft_ids *ids, node_id id)
{
    size_t at = ids_position(ids, id);

    if (at < ids->count && ids->ids[at] == id) {
        return MS_OK;
    }
    if (ids->count == RAFT_MEMBERS_MAX) {
        return MS_EFULL;
    }
    memmove(&ids->ids[at + 1], &ids->ids[at], (ids->count - at) * sizeof(ids->ids[0]));
    ids->ids[at] = id;
    ids->count++;
    return MS_OK;
}

void core_ids_remove(struct raft_ids *ids, node_id id)
{
    size_t at = ids_position(ids, id);

    if (at < ids->count && ids->ids[at] == id) {
        memmove(&ids->ids[at], &ids->ids[at + 1], (ids->count - at - 1) * sizeof(ids->ids[0]));
        ids->count--;
    }
}

int core_ids_union(const struct raft_ids *a, const struct raft_ids *b, struct raft_ids *out)
{
    struct raft_ids all = *a;

    for (size_t i = 0; i < b->count; i++) {
        MS_TRY(core_ids_add(&all, b->ids[i]));
    }
    *out = all;
    return MS_OK;
}

/* ---- members ---- */

const struct progress *tracker_get(const struct tracker *tracker, node_id id)
{
    for (size_t i = 0; i < tracker->count; i++) {
        if (tracker->peers[i].id == id) {
            return &tracker->peers[i];
        }
    }
    return NULL;
}

struct progress *tracker_find(struct tracker *tracker, node_id id)
{
    const struct progress *found = tracker_get(tracker, id);

    return found == NULL ? NULL : &tracker->peers[found - tracker->peers];
}

void tracker_voters(const struct tracker *tracker, struct raft_ids *out)
{
    /*
     * The union cannot overflow, because all voters are members and the number of members is
     * limited.
     */
    (void)core_ids_union(&tracker->conf.voters, &tracker->conf.voters_outgoing, out);
}

bool tracker_is_voter(const struct tracker *tracker, node_id id)
{
    return core_ids_contain(&tracker->conf.voters, id) ||
           core_ids_contain(&tracker->conf.voters_outgoing, id);
}

bool tracker_is_sole_voter(const struct tracker *tracker, node_id id)
{
    const struct raft_conf_state *conf = &tracker->conf;

    return conf->voters.count == 1 && conf->voters.ids[0] == id && conf->voters_outgoing.count == 0;
}

static raft_index match_of(const void *ctx, node_id id)
{
    const struct progress *progress = tracker_get(ctx, id);

    return progress == NULL ? 0 : progress->match;
}

raft_index tracker_committed(const struct tracker *tracker)
{
    return quorum_joint_committed(&tracker->conf.voters, &tracker->conf.voters_outgoing, match_of,
                                  tracker);
}

static uint64_t read_acked_of(const void *ctx, node_id id)
{
    const struct progress *progress = tracker_get(ctx, id);

    return progress == NULL ? 0 : progress->read_acked;
}

uint64_t tracker_reads_confirmed(const struct tracker *tracker)
{
    return quorum_joint_committed(&tracker->conf.voters, &tracker->conf.voters_outgoing,
                                  read_acked_of, tracker);
}

struct assumed_acks {
    const struct tracker *tracker;
    const node_id *ids;
};

static uint64_t read_acked_or_assumed(const void *ctx, node_id id)
{
    const struct assumed_acks *assumed = ctx;

    return id == assumed->ids[0] || id == assumed->ids[1] ? UINT64_MAX
                                                          : read_acked_of(assumed->tracker, id);
}

uint64_t tracker_reads_confirmed_with(const struct tracker *tracker, const node_id ids[static 2])
{
    const struct assumed_acks assumed = {.tracker = tracker, .ids = ids};

    return quorum_joint_committed(&tracker->conf.voters, &tracker->conf.voters_outgoing,
                                  read_acked_or_assumed, &assumed);
}

static enum quorum_vote active_of(const void *ctx, node_id id)
{
    const struct progress *progress = tracker_get(ctx, id);

    if (progress == NULL || progress->is_learner) {
        return QUORUM_VOTE_NONE;
    }
    return progress->recent_active ? QUORUM_VOTE_YES : QUORUM_VOTE_NO;
}

bool tracker_quorum_active(const struct tracker *tracker)
{
    return quorum_joint_tally(&tracker->conf.voters, &tracker->conf.voters_outgoing, active_of,
                              tracker) == QUORUM_WON;
}

/* ---- votes ---- */

void tracker_reset_votes(struct tracker *tracker)
{
    for (size_t i = 0; i < tracker->count; i++) {
        tracker->peers[i].vote = QUORUM_VOTE_NONE;
    }
}

void tracker_record_vote(struct tracker *tracker, node_id id, enum quorum_vote vote)
{
    struct progress *progress = tracker_find(tracker, id);

    if (progress != NULL && progress->vote == QUORUM_VOTE_NONE) {
        progress->vote = vote;
    }
}

static enum quorum_vote vote_of(const void *ctx, node_id id)
{
    const struct progress *progress = tracker_get(ctx, id);

    return progress == NULL ? QUORUM_VOTE_NONE : progress->vote;
}

enum quorum_result tracker_tally(const struct tracker *tracker, size_t *granted, size_t *rejected)
{
    *granted = 0;
    *rejected = 0;
    for (size_t i = 0; i < tracker->count; i++) {
        const struct progress *progress = &tracker->peers[i];

        if (!progress->is_learner) {
            *granted += progress->vote == QUORUM_VOTE_YES;
            *rejected += progress->vote == QUORUM_VOTE_NO;
        }
    }
    return quorum_joint_tally(&tracker->conf.voters, &tracker->conf.voters_outgoing, vote_of,
                              tracker);
}

void tracker_fini(const struct raft_alloc *alloc, struct tracker *tracker)
{
    for (size_t i = 0; i < tracker->count; i++) {
        inflights_fini(alloc, &tracker->peers[i].inflights);
    }
    tracker->count = 0;
}
