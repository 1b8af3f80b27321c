#include "raftd/node/ready.h"

#include <assert.h>

#include "common/base/log.h"
#include "common/status/member_names.h"

void ready_handler_fini(struct ready_handler *handler)
{
    raft_message_release(&handler->env->options.alloc, &handler->held_response);
}

/* ---- out of the core ---- */

static void log_role(struct ready_handler *handler, const struct raft_soft_state *soft)
{
    const struct raft_basic_status *basic = &handler->env->basic;

    if (soft->state == RAFT_STATE_LEADER) {
        ms_log(MS_LOG_INFO, "became leader", MS_F_U64("term", basic->term),
               MS_F_U64("commit", basic->commit));
    } else if (soft->lead != 0) {
        ms_log(MS_LOG_INFO, "following a leader", MS_F_MEMBER("leader", soft->lead),
               MS_F_U64("term", basic->term), MS_F_U64("commit", basic->commit));
    } else {
        ms_log(handler->election->known_lead != 0 ? MS_LOG_INFO : MS_LOG_DEBUG, "no leader",
               MS_F_STR("state", raft_state_name(soft->state)), MS_F_U64("term", basic->term));
    }
}

/*
 * Resets the apply client, entry store, log reader and membership so that they continue after the
 * snapshot.
 */
static void reset_to_snapshot(struct ready_handler *handler, const struct raft_snapshot *snapshot)
{
    ms_log(MS_LOG_INFO, "installing snapshot", MS_F_U64("index", snapshot->index),
           MS_F_U64("term", snapshot->term));
    raftd_storage_reset(handler->storage, snapshot);
    raftd_members_restore_conf(handler->members, snapshot);
}

static int append(struct ready_handler *handler, struct raft_message *message)
{
    if (message->snapshot != NULL) {
        reset_to_snapshot(handler, message->snapshot);
    }
    if (message->snapshot != NULL || message->entries.count > 0) {
        admission_set_bootstrapping(handler->admission, false);
    }
    MS_TRY(entry_store_append(&handler->storage->store, message->entries.entries,
                              message->entries.count));
    return log_client_append(&handler->storage->log, message, handler->env->now);
}

/*
 * Queues all MsgStorageAppend messages of a Ready. Call this function before publishing the commit
 * index on the status page. The messages may overwrite entries on disk, and raftd learns that only
 * when it queues them. Publishing first could mark the old entries as committed.
 */
static void route_appends(struct ready_handler *handler, const struct raft_ready *ready)
{
    for (size_t i = 0; i < ready->message_count; i++) {
        if (ready->messages[i].type == RAFT_MSG_STORAGE_APPEND &&
            append(handler, &ready->messages[i]) != MS_OK) {
            (void)raftd_fail(handler->env, MS_ENOMEM,
                             "cannot queue a log write from the raft core");
        }
    }
}

static void route(struct ready_handler *handler, struct raft_message *message)
{
    int rc = MS_OK;

    if (message->to == RAFT_NONE || handler->env->failure.status != MS_OK) {
        /*
         * Nothing to route: either route_appends() has already consumed the message, or the node
         * has failed.
         */
        return;
    }
    if (message->type == RAFT_MSG_STORAGE_APPLY) {
        handler->storage->apply.now = handler->env->now;
        rc = apply_client_apply(&handler->storage->apply, message);
    } else {
        raftd_outbox_send(handler->outbox, message);
    }
    if (rc != MS_OK) {
        (void)raftd_fail(handler->env, rc, "cannot queue committed entries for the state machine");
    }
}

static void handle_read_state(struct ready_handler *handler, const struct raft_read_state *state)
{
    uint32_t reason = 0;

    health_record_commit(handler->health, state->index);
    if (disk_pressure_is_out_of_reach(handler->disk, state->index)) {
        reason = MS_REJECTED_NO_SPACE;
    } else if (!health_check_read_index(handler->health, state->index,
                                        handler->storage->apply.applied)) {
        reason = MS_REJECTED_NO_LEADER;
    }
    if (!read_lease_handle_read_state(handler->lease, state)) {
        read_queue_complete(&handler->requests->reads, state, reason, &handler->requests->api);
    }
}

/* Retries the requests that might have been lost when the leader or the term changed. */
static void leader_changed(struct ready_handler *handler)
{
    read_queue_retry(&handler->requests->reads);
    read_queue_reset_local(&handler->requests->reads);
    if (handler->env->basic.lead == 0) {
        return;
    }
    health_leader_changed(handler->health);
    read_queue_add_local(&handler->requests->reads);
    if (handler->requests->proposals_at_risk) {
        raftd_requests_send_lost(handler->requests);
    }
}

static void do_one_ready(struct ready_handler *handler)
{
    struct raft_ready ready;
    int rc = raft_ready(handler->env->raft, &ready);

    if (rc != MS_OK) {
        (void)raftd_fail(handler->env, rc, "cannot get the next Ready from the raft core: %s",
                         ms_status_text(rc));
        return;
    }
    raft_basic_status(handler->env->raft, &handler->env->basic);
    if (ready.has_soft_state) {
        log_role(handler, &ready.soft_state);
    }
    election_events_update(handler->election_events, handler->env->now);
    if (election_track_leader(handler->election, handler->env->now)) {
        leader_changed(handler);
    }
    for (size_t i = 0; i < ready.read_state_count; i++) {
        handle_read_state(handler, &ready.read_states[i]);
    }
    read_lease_update(handler->lease, &handler->env->basic);
    route_appends(handler, &ready);
    raftd_publisher_publish(handler->publisher);
    for (size_t i = 0; i < ready.message_count; i++) {
        route(handler, &ready.messages[i]);
    }
    raft_ready_release(handler->env->raft, &ready);
}

void ready_handler_run(struct ready_handler *handler)
{
    raft_basic_status(handler->env->raft, &handler->env->basic);
    election_defer_to_candidate(handler->election, handler->storage->log.backlog > 0,
                                handler->env->now);
    if (election_should_campaign(handler->election, &handler->storage->store, handler->env->now)) {
        (void)raftd_check(handler->env, raft_campaign(handler->env->raft),
                          "failed to start a campaign");
    }
    while (handler->env->failure.status == MS_OK && raft_has_ready(handler->env->raft)) {
        do_one_ready(handler);
    }
    if (ms_log_loss_is_pending(&handler->storage->loss) && !handler->env->basic.is_repairing) {
        (void)raftd_check(handler->env, raftd_storage_end_repair(handler->storage),
                          "cannot queue the end of the log's repair");
    }
}

/* ---- into the core ---- */

/*
 * Delivers a response attached to a MsgStorageAppend or MsgStorageApply, either to the local core
 * or to a peer.
 */
static void deliver(struct ready_handler *handler, struct raft_message *response)
{
    if (response->to == handler->env->config.id) {
        (void)raftd_check_step(handler->env, response, raft_step(handler->env->raft, response));
    } else {
        raftd_outbox_send(handler->outbox, response);
    }
}

/*
 * Delivers a MsgStorageAppendResp to the core, or delays it while a snapshot is being installed.
 *
 * The delay keeps the acknowledgments in order. A snapshot is acknowledged only after it is
 * applied. Without the delay, a later log write could be acknowledged first. On receiving the
 * snapshot's acknowledgment afterwards, the core would wrongly conclude that the log ends at the
 * snapshot's index.
 *
 * Only the latest delayed response is kept, because it also acknowledges all earlier writes.
 */
static void deliver_in_order(struct ready_handler *handler, struct raft_message *response)
{
    if (handler->installing == 0) {
        deliver(handler, response);
    } else if (response->index != 0) {
        raft_message_release(&handler->env->options.alloc, &handler->held_response);
        raft_message_take(&handler->held_response, response);
    }
}

void ready_handler_written(struct ready_handler *handler, struct raft_message *message)
{
    for (size_t i = 0; i < message->response_count; i++) {
        struct raft_message *response = &message->responses[i];

        if (response->type != RAFT_MSG_STORAGE_APPEND_RESP) {
            deliver(handler, response);
        } else if (message->snapshot == NULL) {
            deliver_in_order(handler, response);
        }
    }
    if (message->snapshot == NULL) {
        return;
    }
    handler->installing++;
    if (apply_client_apply(&handler->storage->apply, message) != MS_OK) {
        (void)raftd_fail(handler->env, MS_ENOMEM, "cannot queue a snapshot for the state machine");
    }
}

static void snapshot_applied(struct ready_handler *handler, const struct raft_message *message)
{
    const struct raft_snapshot *snapshot = message->snapshot;

    for (size_t i = 0; i < message->response_count; i++) {
        if (message->responses[i].type == RAFT_MSG_STORAGE_APPEND_RESP) {
            deliver(handler, &message->responses[i]);
        }
    }
    assert(handler->installing > 0);
    handler->installing--;
    if (handler->installing == 0 && handler->held_response.index != 0) {
        deliver(handler, &handler->held_response);
        raft_message_release(&handler->env->options.alloc, &handler->held_response);
    }
    member_service_restored(handler->service, snapshot->index, snapshot->term);
    ms_log(MS_LOG_INFO, "snapshot installed", MS_F_U64("index", snapshot->index),
           MS_F_U64("term", snapshot->term));
}

void ready_handler_applied(struct ready_handler *handler, const struct raft_message *message)
{
    const struct raft_entry *last;

    if (message->snapshot != NULL) {
        snapshot_applied(handler, message);
        return;
    }
    last = &message->entries.entries[message->entries.count - 1];
    entry_store_applied(&handler->storage->store, last->index);
    for (size_t i = 0; i < message->response_count; i++) {
        deliver(handler, &message->responses[i]);
    }
    member_service_applied(handler->service, last->index, last->term);
}
