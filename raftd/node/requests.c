#include "raftd/node/requests.h"

#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/ipc/time_span.h"
#include "common/kv/command.h"
#include "common/kv/command_rules.h"
#include "raftd/api/proposals_rejected.h"

/* A smaller step of the clock is not logged. Up to a second of it is the rounding of timestamp_s.
 */
#define CLOCK_STEP_MS_MIN 3000

void raftd_requests_init(struct raftd_requests *requests)
{
    const struct raftd_node_options *options = &requests->env->options;

    api_clients_init(&requests->api);
    proposals_init(&requests->proposals, &options->alloc);
    requests->batcher = (struct batcher){.delay_ms_max = options->batch_delay_ms};
    read_queue_init(&requests->reads, options->incarnation_id);
    requests->reads.on_admin_response = options->on_read_index_response;
    requests->reads.ctx = options->ctx;
}

void raftd_requests_fini(struct raftd_requests *requests)
{
    api_clients_fini(&requests->api);
    proposals_fini(&requests->proposals);
}

void raftd_requests_drain(struct raftd_requests *requests)
{
    requests->draining = true;
}

/* Passes a copy of a command to the core. Returns false if the command was dropped. */
static bool propose_copy(struct raftd_requests *requests, const uint8_t *command, size_t len_bytes)
{
    struct raft_entry entry = {.type = RAFT_ENTRY_NORMAL, .len_bytes = len_bytes};
    uint8_t *bytes = NULL;
    int rc;

    if (raft_buffer_create(&requests->env->options.alloc, len_bytes, &entry.owner, &bytes) !=
        MS_OK) {
        return false;
    }
    memcpy(bytes, command, len_bytes);
    entry.data = bytes;
    rc = raft_propose(requests->env->raft, &entry, 1);
    raft_buffer_release(entry.owner);
    return rc == MS_OK;
}

/*
 * Proposes a command that metastore generated itself and that no client is waiting for. Dropping
 * such a command is safe, because its sender repeats the command for as long as it is needed.
 * Returns false if the command was dropped.
 */
static bool propose_internal(struct raftd_requests *requests, const uint8_t *command,
                             size_t len_bytes)
{
    return raftd_has_core(requests->env) && cluster_version_has_minimum(requests->version) &&
           disk_pressure_has_space(requests->disk, command, len_bytes) &&
           propose_copy(requests, command, len_bytes);
}

static bool propose_timestamp(struct raftd_requests *requests, uint64_t time_ms)
{
    const struct ms_command command = {.kind = MS_COMMAND_TIMESTAMP, .time_ms = time_ms};
    uint8_t bytes[MS_COMMAND_HEADER_BYTES + sizeof(command.time_ms)];

    ms_command_encode(&command, bytes);
    return propose_internal(requests, bytes, sizeof(bytes));
}

static uint64_t cluster_time_ms(const struct raftd_requests *requests)
{
    const struct raftd_env *env = requests->env;

    return member_reports_wall_ms(requests->reports, env->options.wall_ms(), env->now);
}

/*
 * Logs that the leader's clock was set forward since its last timestamp. The log would show a step
 * back by itself, but a step forward looks like a time without writes.
 */
static void log_clock_step(struct raftd_requests *requests, uint64_t now_ms)
{
    /* The monotonic clock is read last, so that a pause of this process is no step. */
    const uint64_t elapsed_ms = ms_clock_elapsed_ms(requests->timestamp_at, ms_clock_now());

    if (now_ms > requests->timestamp_s * 1000 + elapsed_ms + CLOCK_STEP_MS_MIN &&
        propose_timestamp(requests, MS_TIME_CLOCK_SET_MS)) {
        requests->timestamp_term = 0;
    }
}

void raftd_requests_log_time(struct raftd_requests *requests, const uint8_t *next,
                             size_t next_bytes)
{
    const struct raftd_env *env = requests->env;
    struct raft_basic_status basic;
    uint64_t now_ms;

    if (env->options.wall_ms == NULL || !raftd_has_core(env) ||
        ms_command_outline(next, next_bytes).is_bookkeeping) {
        return;
    }
    now_ms = cluster_time_ms(requests);
    raft_basic_status(env->raft, &basic); /* env->basic lags by up to one iteration. */
    if (basic.state != RAFT_STATE_LEADER ||
        (basic.term == requests->timestamp_term && now_ms / 1000 == requests->timestamp_s)) {
        return;
    }
    if (basic.term == requests->timestamp_term) {
        log_clock_step(requests, now_ms);
    }
    if (propose_timestamp(requests, now_ms)) {
        requests->timestamp_term = basic.term;
        requests->timestamp_s = now_ms / 1000;
        requests->timestamp_at = env->now;
    }
}

int raftd_requests_handle_internal(struct raftd_requests *requests,
                                   const struct ms_ipc_message *message)
{
    struct ms_internal_proposal proposal;
    const uint8_t *command;
    int rc;

    if (message->payload_bytes < MS_COMMAND_HEADER_BYTES) {
        return MS_EPROTO;
    }
    command = proposals_stage(&requests->proposals, message->payload, message->payload_bytes);
    if (command == NULL) {
        return MS_OK; /* Out of memory, so drop the command. storaged sends it again later. */
    }
    rc = cluster_version_check_command(requests->version, command, message->payload_bytes,
                                       requests->env->now);
    memcpy(&proposal, message->body, sizeof(proposal));
    /*
     * A member whose state has diverged must not propose lease expirations or history compactions,
     * because they would be based on the wrong state.
     */
    if (rc == MS_OK &&
        (proposal.from_any_member != 0 ||
         ((requests->env->basic.state == RAFT_STATE_LEADER || proposal.may_forward != 0) &&
          !requests->transfer->is_quarantined))) {
        raftd_requests_log_time(requests, command, message->payload_bytes);
        (void)propose_internal(requests, command, message->payload_bytes);
    }
    return rc == MS_ECORRUPT ? MS_EPROTO : MS_OK;
}

void raftd_requests_raise_version(struct raftd_requests *requests)
{
    struct ms_command command = {.kind = MS_COMMAND_CLUSTER_VERSION};
    uint8_t bytes[MS_COMMAND_HEADER_BYTES + sizeof(command.cluster_version)];

    command.cluster_version = cluster_version_run(requests->version, requests->env->now);
    /* Disk space is not checked, because even reads wait for this entry. */
    if (command.cluster_version != 0) {
        ms_command_encode(&command, bytes);
        (void)propose_copy(requests, bytes, sizeof(bytes));
    }
}

/*
 * Adds an apid's command to the next batch of proposals. If the command is rejected, returns false
 * and sets *reason.
 */
static bool add_to_batch(struct raftd_requests *requests, struct api_client_ref from,
                         const struct ms_propose *propose, const struct ms_ipc_message *message,
                         enum ms_reject_reason *reason)
{
    const uint8_t *command =
        proposals_stage(&requests->proposals, message->payload, message->payload_bytes);
    int rc;

    if (command == NULL) {
        *reason = MS_REJECTED_BUSY;
        return false;
    }
    rc = cluster_version_check_command(requests->version, command, message->payload_bytes,
                                       requests->env->now);
    if (rc == MS_OK) {
        proposals_add(&requests->proposals, from, propose, message->payload_bytes);
        return true;
    }
    if (rc == MS_ECORRUPT) {
        ms_log(MS_LOG_ERROR, "rejected a malformed command from apid",
               MS_F_U64("instance", from.instance), MS_F_U64("bytes", message->payload_bytes));
    } else if (rc == MS_EAGAIN && requests->repropose_at.ns == 0) {
        requests->repropose_at =
            ms_clock_add_ms(requests->env->now, requests->env->config.heartbeat_interval_ms);
    }
    *reason = rc == MS_EAGAIN ? MS_REJECTED_RETRY_LATER : MS_REJECTED_VERSION;
    return false;
}

static bool is_lagging_follower(const struct raftd_requests *requests)
{
    return requests->env->basic.state == RAFT_STATE_FOLLOWER &&
           requests->storage->log.space_level == MS_LOG_SPACE_OK &&
           raftd_storage_is_backlogged(requests->storage);
}

/* Returns true if a command must wait for raftd_requests_resume_deferred(). */
static bool must_defer(const struct raftd_requests *requests, const uint8_t *data, size_t len_bytes)
{
    return disk_pressure_write_stalled(requests->disk, data, len_bytes) ||
           (is_lagging_follower(requests) && ms_command_grows_store(data, len_bytes));
}

int raftd_requests_handle_propose(struct raftd_requests *requests, struct api_client_ref from,
                                  const struct ms_ipc_message *message)
{
    struct ms_propose propose;
    enum ms_reject_reason reason;

    memcpy(&propose, message->body, sizeof(propose));
    if (message->payload_bytes < MS_COMMAND_HEADER_BYTES) {
        return MS_EPROTO;
    }
    if (!disk_pressure_has_space(requests->disk, message->payload, message->payload_bytes)) {
        reason = MS_REJECTED_NO_SPACE;
    } else if (message->payload_bytes > requests->storage->entry_bytes_max) {
        reason = MS_REJECTED_TOO_LARGE;
    } else if (must_defer(requests, message->payload, message->payload_bytes)) {
        reason = MS_REJECTED_RETRY_LATER;
        requests->has_deferred_proposals = true;
    } else if (add_to_batch(requests, from, &propose, message, &reason)) {
        return MS_OK;
    }
    proposals_reject_one(from, propose.id, reason, &requests->api);
    if (reason != MS_REJECTED_RETRY_LATER) {
        ms_metrics_add(requests->env->options.metrics, MS_METRIC_RAFT_PROPOSALS_REJECTED, 1);
    }
    return MS_OK;
}

/* Returns true if this node leads, and is not about to stop doing so. */
static bool is_settled_leader(const struct raftd_requests *requests,
                              struct raft_basic_status *basic)
{
    raft_basic_status(requests->env->raft, basic); /* env->basic lags by up to one iteration. */
    return basic->state == RAFT_STATE_LEADER && basic->lead_transferee == 0 &&
           !requests->draining && cluster_version_has_minimum(requests->version);
}

/* Returns true if the pending proposals, if there are any, should wait for more. */
static bool waits_for_more(struct raftd_requests *requests)
{
    const struct proposals *proposals = &requests->proposals;
    struct raft_basic_status basic;

    if (!is_settled_leader(requests, &basic)) {
        batcher_reset(&requests->batcher);
        return false;
    }
    batcher_committed(&requests->batcher, basic.commit, requests->env->now);
    return proposals->count > 0 &&
           batcher_holds(&requests->batcher,
                         (struct batcher_facts){.count = proposals->count,
                                                .bytes = proposals->batch_bytes,
                                                .uncommitted = basic.last_index - basic.commit},
                         requests->env->now);
}

static void submit_proposals(struct raftd_requests *requests)
{
    struct ms_metrics *metrics = requests->env->options.metrics;
    const struct raft_entry *first = &requests->proposals.entries[0];
    const size_t count = requests->proposals.count;
    const size_t local_count = count - requests->proposals.forwarded_count;
    struct raft_basic_status basic;
    int rc;

    raftd_requests_log_time(requests, first->data, first->len_bytes);
    rc = proposals_submit(&requests->proposals, requests->env->raft);
    if (rc == MS_OK) {
        raft_basic_status(requests->env->raft, &basic);
        batcher_submitted(&requests->batcher, count, basic.last_index, requests->env->now);
        ms_metrics_add(metrics, MS_METRIC_RAFT_PROPOSALS, local_count);
        ms_metrics_add(metrics, MS_METRIC_RAFT_BATCHES, basic.state == RAFT_STATE_LEADER);
        requests->proposals_at_risk = requests->proposals_at_risk || local_count > 0;
    } else if (rc == MS_ENOMEM) {
        ms_metrics_add(metrics, MS_METRIC_RAFT_PROPOSALS_REJECTED,
                       proposals_reject(&requests->proposals, requests->env->now, true,
                                        MS_REJECTED_BUSY, &requests->api));
    } else if (rc != MS_EAGAIN) {
        (void)raftd_fail(requests->env, rc, "failed to propose entries: %s", ms_status_text(rc));
    }
}

void raftd_requests_submit(struct raftd_requests *requests)
{
    int rc;

    if (!cluster_version_has_minimum(requests->version)) {
        return;
    }
    if (!waits_for_more(requests) && !proposals_is_empty(&requests->proposals)) {
        submit_proposals(requests);
    }
    rc = read_queue_submit(&requests->reads, requests->env->raft, requests->env->now);
    if (rc != MS_OK) {
        (void)raftd_fail(requests->env, rc, "failed to request a read index: %s",
                         ms_status_text(rc));
    }
}

void raftd_requests_reject(struct raftd_requests *requests, bool all, enum ms_reject_reason reason)
{
    size_t rejected =
        proposals_reject(&requests->proposals, requests->env->now, all, reason, &requests->api);

    /* apid keeps waiting for a rejected proposal if an earlier copy of it is unaccounted for. */
    requests->proposals_at_risk = requests->proposals_at_risk || rejected > 0;
    ms_metrics_add(requests->env->options.metrics, MS_METRIC_RAFT_PROPOSALS_REJECTED, rejected);
    read_queue_reject(&requests->reads, requests->env->now, all, &requests->api);
}

/* ---- lost proposals ---- */

void raftd_requests_send_lost(struct raftd_requests *requests)
{
    requests->proposals_at_risk = false;
    requests->repropose_at.ns = 0;
    api_clients_proposals_lost(&requests->api, requests->env->basic.term);
}

void raftd_requests_schedule_lost(struct raftd_requests *requests)
{
    if (requests->proposals_at_risk && requests->repropose_at.ns == 0) {
        requests->repropose_at =
            ms_clock_add_ms(requests->env->now, requests->env->config.heartbeat_interval_ms);
    }
}

void raftd_requests_tick(struct raftd_requests *requests)
{
    if (requests->repropose_at.ns != 0 && requests->env->now.ns >= requests->repropose_at.ns) {
        raftd_requests_send_lost(requests);
    }
    if (requests->env->basic.state == RAFT_STATE_LEADER &&
        requests->env->basic.term == requests->timestamp_term) {
        log_clock_step(requests, cluster_time_ms(requests));
    }
}

void raftd_requests_resume_deferred(struct raftd_requests *requests)
{
    if (requests->has_deferred_proposals && !requests->storage->log.write_stalled &&
        !is_lagging_follower(requests)) {
        requests->has_deferred_proposals = false;
        api_clients_proposals_lost(&requests->api, requests->env->basic.term);
    }
}

/* ---- forwarded proposals ---- */

static bool accepts_entry(const struct raftd_requests *requests, const struct raft_entry *entry)
{
    return entry->type == RAFT_ENTRY_NORMAL &&
           entry->len_bytes <= requests->storage->entry_bytes_max &&
           disk_pressure_has_space(requests->disk, entry->data, entry->len_bytes) &&
           !disk_pressure_write_stalled(requests->disk, entry->data, entry->len_bytes);
}

bool raftd_requests_accepts_forwarded(const struct raftd_requests *requests,
                                      const struct raft_slice *entries)
{
    for (size_t i = 0; i < entries->count; i++) {
        if (!accepts_entry(requests, &entries->entries[i])) {
            return false;
        }
    }
    return true;
}

bool raftd_requests_batch_forwarded(struct raftd_requests *requests,
                                    const struct raft_slice *entries)
{
    struct raft_basic_status basic;

    return is_settled_leader(requests, &basic) &&
           proposals_add_forwarded(&requests->proposals, entries);
}

static void reject_proposals(struct raftd_requests *requests, node_id to,
                             const struct raft_slice *entries, enum ms_reject_reason reason)
{
    struct proposals_rejected rejected = {.reason = reason};
    uint8_t bytes[PROPOSALS_REJECTED_BYTES_MAX];
    size_t at = 0;

    while (proposals_rejected_fill(&rejected, entries, &at)) {
        (void)peers_network_send_control(&requests->env->options.network, to,
                                         PEERS_CONTROL_PROPOSALS_REJECTED, bytes,
                                         proposals_rejected_encode(&rejected, bytes));
    }
}

/* Returns the reason for rejecting one of the proposals that a peer forwarded to this node. */
static enum ms_reject_reason rejection_reason(const struct raftd_requests *requests,
                                              const struct raft_entry *entry)
{
    const bool stays_full = leader_transfer_stays_full(requests->transfer, requests->env->now) ||
                            requests->disk->quorum_level != MS_LOG_SPACE_OK;

    if (entry->len_bytes > requests->storage->entry_bytes_max) {
        return MS_REJECTED_TOO_LARGE;
    }
    return stays_full && !disk_pressure_has_space(requests->disk, entry->data, entry->len_bytes)
               ? MS_REJECTED_NO_SPACE
               : MS_REJECTED_RETRY_LATER;
}

void raftd_requests_reject_forwarded(struct raftd_requests *requests,
                                     const struct raft_message *message)
{
    const bool splits = requests->env->basic.state == RAFT_STATE_LEADER &&
                        !raftd_requests_accepts_forwarded(requests, &message->entries);
    bool again = false;
    size_t at = 0;

    while (at < message->entries.count) {
        struct raft_slice run = {.entries = &message->entries.entries[at], .count = 1};
        const enum ms_reject_reason reason = rejection_reason(requests, run.entries);

        if (splits && accepts_entry(requests, run.entries)) {
            raftd_requests_log_time(requests, run.entries->data, run.entries->len_bytes);
            if (raft_propose(requests->env->raft, run.entries, 1) == MS_OK) {
                at++;
                continue;
            }
        }
        while (at + run.count < message->entries.count &&
               !(splits && accepts_entry(requests, &run.entries[run.count])) &&
               rejection_reason(requests, &run.entries[run.count]) == reason) {
            run.count++;
        }
        reject_proposals(requests, message->from, &run, reason);
        again = again || reason == MS_REJECTED_RETRY_LATER;
        at += run.count;
    }
    if (again) {
        (void)peers_network_send_control(&requests->env->options.network, message->from,
                                         PEERS_CONTROL_PROPOSALS_LOST, NULL, 0);
    }
}

int raftd_requests_handle_rejections(struct raftd_requests *requests, const uint8_t *data,
                                     size_t len_bytes)
{
    struct proposals_rejected rejected;

    if (proposals_rejected_decode(data, len_bytes, &rejected) != MS_OK) {
        return MS_EPROTO;
    }
    for (size_t i = 0; i < rejected.count; i++) {
        api_clients_reject(&requests->api, rejected.ids[i], rejected.reason);
    }
    if (rejected.reason != MS_REJECTED_RETRY_LATER) {
        ms_metrics_add(requests->env->options.metrics, MS_METRIC_RAFT_PROPOSALS_REJECTED,
                       rejected.count);
    }
    return MS_OK;
}
