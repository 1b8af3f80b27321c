/*
 * Applies committed configuration changes to the running node (Raft thesis chapter 4).
 */
#include <assert.h>

#include "raftd/core/confchange.h"
#include "raftd/core/core.h"

/*
 * An inflight window tracks the unacknowledged MsgApps to one member. This function frees the
 * windows that the new configuration, `next`, no longer uses.
 */
static void free_unused_windows(struct raft *raft, const struct tracker *next)
{
    for (size_t i = 0; i < raft->tracker.count; i++) {
        struct progress *old = &raft->tracker.peers[i];
        const struct progress *kept = tracker_get(next, old->id);

        /*
         * Free the old inflight window if the member was removed, or if it was removed and added
         * again with a new window.
         */
        if (kept == NULL || kept->inflights.ring != old->inflights.ring) {
            inflights_fini(&raft->options.alloc, &old->inflights);
        }
    }
}

static void log_conf(struct raft *raft)
{
    if (core_logger_enabled(&raft->logger, RAFT_LOG_INFO)) {
        char buffer[RAFT_LOG_LINE_MAX];
        struct text text;

        core_format_init(&text, buffer, sizeof(buffer));
        core_format_conf(&text, &raft->tracker.conf);
        core_log(raft, INFO, "%lx switched to configuration %s", raft->id, buffer);
    }
}

void core_member_switch(struct raft *raft, const struct tracker *next)
{
    const struct progress *own;

    free_unused_windows(raft, next);
    raft->tracker = *next;
    log_conf(raft);

    own = tracker_get(&raft->tracker, raft->id);
    raft->is_learner = own != NULL && own->is_learner;
    if (raft->state != RAFT_STATE_LEADER) {
        return;
    }
    if (own == NULL || own->is_learner) {
        if (raft->options.step_down_on_removal) {
            core_role_become_follower(raft, raft->term, RAFT_NONE);
        }
        return;
    }
    if (core_replicate_commit(raft)) {
        /*
         * The commit index has advanced, because more entries have a quorum in the new
         * configuration.
         */
        core_reads_release(raft);
        core_replicate_broadcast(raft);
    } else {
        for (size_t i = 0; i < raft->tracker.count; i++) {
            if (raft->tracker.peers[i].id != raft->id) {
                (void)core_replicate_send(raft, &raft->tracker.peers[i], false);
            }
        }
    }
    core_reads_advance(raft);
    if (!tracker_is_voter(&raft->tracker, raft->lead_transferee)) {
        raft->lead_transferee = RAFT_NONE;
    }
}

/*
 * Allocates an inflight window for every member of the new configuration, `next`, that has none. An
 * inflight window tracks the unacknowledged MsgApps to one member.
 */
static int reserve_windows(struct raft *raft, struct tracker *next)
{
    const struct raft_alloc *alloc = &raft->options.alloc;
    int rc;

    for (size_t i = 0; i < next->count; i++) {
        if (next->peers[i].inflights.ring == NULL) {
            MS_TRY_GOTO(fail, inflights_reserve(alloc, &next->peers[i].inflights, 1));
        }
    }
    return MS_OK;

fail:
    /* Free only the new windows, because the current configuration still uses the others. */
    for (size_t i = 0; i < next->count; i++) {
        struct progress *progress = &next->peers[i];
        const struct progress *current = tracker_get(&raft->tracker, progress->id);

        if (current == NULL || current->inflights.ring != progress->inflights.ring) {
            inflights_fini(alloc, &progress->inflights);
        }
    }
    return rc;
}

int raft_apply_conf_change(struct raft *raft, const struct raft_conf_change *change,
                           struct raft_conf_state *conf)
{
    const char *reason = "";
    struct tracker next;
    int rc;

    MS_TRY(core_reserve(raft, 0, false));
    next = raft->tracker;
    rc = confchange_apply(&next, raftlog_last_index(&raft->log), change, &reason);
    if (rc != MS_OK) {
        raft->conf_reason = reason;
        return rc;
    }
    /*
     * Reserve more space in the message queue. core_reserve() sized the queue for the current
     * members, but the new configuration might have more members.
     */
    MS_TRY(core_list_reserve(&raft->options.alloc, &raft->messages,
                             3 * next.count + raft->reads.count));
    MS_TRY(reserve_windows(raft, &next));
    core_member_switch(raft, &next);
    if (conf != NULL) {
        *conf = raft->tracker.conf;
    }
    return MS_OK;
}

const char *raft_conf_change_reason(const struct raft *raft)
{
    return raft->conf_reason;
}
