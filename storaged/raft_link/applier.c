/*
 * The applier's main loop. Applies the batch of entries that receive.c has collected, sends the
 * results to the apids, and acknowledges the batch to raftd.
 */
#include "storaged/raft_link/applier.h"

#include <assert.h>
#include <stdlib.h>

#include "common/base/clock.h"
#include "common/kv/standby.h"
#include "storaged/raft_link/private.h"
#include "storaged/state_machine/live_size.h"

/*
 * Refreshes the cached store metadata and alarms after an engine commit or a switch to a new
 * engine.
 */
static void refresh_state(struct applier *applier)
{
    const uint32_t cluster_version = apply_cluster_version(applier->options.apply);

    /*
     * If the cluster version has changed, wake raftd so that it reads the new version from
     * APPLY_DONE promptly. Until then, raftd cannot propose commands that need that version.
     */
    applier->needs_wakeup = applier->needs_wakeup || cluster_version != applier->cluster_version;
    applier->cluster_version = cluster_version;
    engine_meta(applier->options.engine, &applier->meta);
    apply_publish(applier->options.apply, applier->options.status, applier->meta.applied);
    applier->options.api->auth = apply_auth(applier->options.apply);
    applier->options.api->alarms = apply_alarm_kinds(applier->options.apply);
}

/*
 * Makes the state machine record events for the event history. Entries up to the log's stored
 * commit index are only being replayed, so they record no events.
 */
static void record_events(const struct applier *applier)
{
    struct log_state state;

    log_store_state(applier->options.store, &state);
    apply_record_events(applier->options.apply, applier->options.self, state.hard_state.commit);
}

int applier_create(const struct applier_options *options, struct applier **out, struct ms_err *err)
{
    struct applier *applier = calloc(1, sizeof(*applier));

    if (applier == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory creating the applier");
    }
    applier->data = malloc(APPLIER_BATCH_BYTES);
    if (applier->data == NULL) {
        free(applier);
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory allocating the apply batch buffer");
    }
    applier->data_capacity = APPLIER_BATCH_BYTES;
    applier->options = *options;
    applier->hint =
        (struct commit_hint){.node_dir = options->node_dir, .data_id = options->data_id};
    applier->needs_hint = options->has_other_voter;
    log_reads_init(&applier->requests.reads, options->store);
    applier->requests.out = options->out;
    applier->requests.in = options->in;
    applier->requests.measure_lease = options->measure_lease;
    applier->requests.measure_ctx = options->measure_ctx;
    ms_link_init_closed(&applier->link);
    record_events(applier);
    refresh_state(applier);
    if (applier->needs_hint) {
        commit_hint_resume(&applier->hint,
                           (struct ms_log_position){.term = applier->meta.applied_term,
                                                    .index = applier->meta.applied});
    }
    *out = applier;
    return MS_OK;
}

static void empty_batch(struct applier *applier)
{
    applier->batch_count = 0;
    applier->data_bytes = 0;
    applier->command_bytes = 0;
    applier->references_ring = false;
}

static void close_link(struct applier *applier)
{
    if (applier->references_ring) {
        /*
         * The batch points into the ring that is being closed. The next raftd resends the entries.
         */
        empty_batch(applier);
    }
    applier->message_consumed = false;
    ms_link_unwatch(&applier->link, applier->options.epoll_fd);
    ms_link_fini(&applier->link);
    ms_link_init_closed(&applier->link);
    applier->has_message = false;
    applier->watch_deadline.ns = 0;
    applier->draining = false;
    applier->done_due = false;
    applier->compacted_due = false;
    applier->installing_snapshot = false;
    raft_requests_reset(&applier->requests);
}

void applier_destroy(struct applier *applier)
{
    if (applier != NULL) {
        close_link(applier);
        log_reads_fini(&applier->requests.reads);
        commit_hint_close(&applier->hint);
        free(applier->data);
        free(applier);
    }
}

int applier_take_link(struct applier *applier, const struct ms_link *link, struct ms_err *err)
{
    int rc;

    assert(!ms_link_is_open(&applier->link));
    applier->link = *link;
    applier->peer = link->info;
    applier->initial_state_sent = false;
    rc = ms_link_watch(&applier->link, applier->options.epoll_fd, err);
    if (rc != MS_OK) {
        close_link(applier);
    }
    return rc;
}

void applier_drain(struct applier *applier)
{
    applier->draining = ms_link_is_open(&applier->link);
}

bool applier_is_out_of_space(const struct applier *applier)
{
    return applier->out_of_space && applier->batch_count > 0;
}

bool applier_waits_for_watches(const struct applier *applier)
{
    return applier->watch_deadline.ns != 0;
}

bool applier_is_open(const struct applier *applier)
{
    return ms_link_is_open(&applier->link);
}

const struct ms_link_info *applier_peer(const struct applier *applier)
{
    return &applier->peer;
}

struct engine *applier_engine(const struct applier *applier)
{
    return applier->options.engine;
}

struct apply *applier_state_machine(const struct applier *applier)
{
    return applier->options.apply;
}

const struct ms_store_meta *applier_meta(const struct applier *applier)
{
    return &applier->meta;
}

const struct history_size *applier_history_size(const struct applier *applier)
{
    return apply_history_size(applier->options.apply);
}

bool applier_is_mirrored(const struct applier *applier)
{
    const struct ms_standby *standby = apply_standby(applier->options.apply);

    return standby->role == MS_STANDBY_ACTIVE && !ms_standby_is_demoted_primary(&standby->position);
}

uint64_t applier_bytes(const struct applier *applier)
{
    return applier->bytes;
}

void applier_notify_log_compacted(struct applier *applier, const struct ms_log_compacted *compacted)
{
    applier->compacted_due = ms_link_is_open(&applier->link);
    applier->compacted = *compacted;
}

bool applier_send(struct applier *applier, enum ms_ipc_type type, const void *body,
                  const void *payload, size_t payload_bytes)
{
    if (applier->draining || !applier->initial_state_sent ||
        ms_link_send_payload(&applier->link, type, body, payload, payload_bytes) != MS_OK) {
        return false;
    }
    applier->needs_wakeup = true;
    return true;
}

bool applier_propose(struct applier *applier, const uint8_t *command, size_t len_bytes)
{
    const struct ms_internal_proposal proposal = {0};

    return applier_send(applier, MS_IPC_INTERNAL_PROPOSAL, &proposal, command, len_bytes);
}

/* ---- results ---- */

/* Sends one message to raftd, or drops the message if raftd has exited. */
static int send_to_raftd(struct applier *applier, enum ms_ipc_type type, const void *body)
{
    applier->needs_wakeup = applier->needs_wakeup || type != MS_IPC_APPLY_DONE;
    return applier->draining ? MS_OK : ms_link_send(&applier->link, type, body);
}

/* Sends all pending notifications to raftd. Returns MS_EAGAIN if the ring is full. */
static int send_pending_to_raftd(struct applier *applier)
{
    const struct ms_store_meta *meta = &applier->meta;

    if (!ms_link_is_open(&applier->link)) {
        return MS_OK;
    }
    applier->done_waits_for_apids =
        applier->done_waits_for_apids && !api_links_all_initialized(applier->options.api);
    if (!applier->initial_state_sent) {
        const struct ms_apply_state state = {.applied = meta->applied,
                                             .applied_term = meta->applied_term,
                                             .revision = meta->revision,
                                             .cluster_version = applier->cluster_version};

        MS_TRY(send_to_raftd(applier, MS_IPC_APPLY_STATE, &state));
        applier->initial_state_sent = true;
    }
    if (applier->done_due && !applier->done_waits_for_apids) {
        const struct ms_apply_done done = {.applied = meta->applied,
                                           .revision = meta->revision,
                                           .cluster_version = applier->cluster_version};

        MS_TRY(send_to_raftd(applier, MS_IPC_APPLY_DONE, &done));
        applier->done_due = false;
    }
    if (applier->compacted_due) {
        MS_TRY(send_to_raftd(applier, MS_IPC_LOG_COMPACTED, &applier->compacted));
        applier->compacted_due = false;
    }
    if (!applier->draining && raft_requests_has_pending(&applier->requests)) {
        applier->needs_wakeup = true;
        return raft_requests_send_pending(&applier->requests, &applier->link);
    }
    return MS_OK;
}

/* Sends the unsent results to the apids, then notifies raftd. Returns MS_EAGAIN on a full ring. */
static int send_results(struct applier *applier)
{
    /* Once one apid can acknowledge a write, the others must be able to learn its revision. */
    if (applier->result_next < applier->result_count) {
        ms_status_set(&applier->options.status->revision, applier_meta(applier)->revision);
    }
    while (applier->result_next < applier->result_count) {
        MS_TRY(
            api_links_send_result(applier->options.api, &applier->results[applier->result_next]));
        applier->result_next++;
    }
    return send_pending_to_raftd(applier);
}

/* ---- applying ---- */

static void record_batch_metrics(struct applier *applier, uint64_t duration_ns)
{
    struct ms_metrics *metrics = applier->options.metrics;
    struct apply_counters counters;
    struct engine_stats stats;

    if (metrics == NULL) {
        return;
    }
    apply_counters(applier->options.apply, &counters);
    engine_stats(applier->options.engine, &stats);
    ms_metrics_observe(metrics, MS_HISTOGRAM_STORE_COMMIT, duration_ns);
    ms_metrics_add(metrics, MS_METRIC_STORE_COMMITS, stats.commits - applier->stats.commits);
    ms_metrics_add(metrics, MS_METRIC_STORE_DUPLICATES,
                   counters.duplicates - applier->counters.duplicates);
    applier->counters = counters;
    applier->stats = stats;
}

/*
 * Applies the collected batch of entries to the state machine, and queues the results for the
 * apids.
 */
static int apply_batch(struct applier *applier, struct ms_err *err)
{
    struct api_links *api = applier->options.api;
    struct ms_instant begin;
    int rc;

    if (applier->batch_count == 0) {
        return MS_OK;
    }
    begin = ms_clock_now();
    ms_status_set(&applier->options.status->commit_started_ns, begin.ns);
    if (applier->needs_hint) {
        const struct apply_entry *last = &applier->batch[applier->batch_count - 1];

        commit_hint_write(&applier->hint,
                          (struct ms_log_position){.term = last->term, .index = last->index});
    }
    rc = apply_entries(applier->options.apply, applier->batch, applier->batch_count,
                       applier->results, &applier->result_count, err);
    commit_hint_wait(&applier->hint);
    api->apply_began_at = begin;
    api->reads.apply_ended_at = ms_clock_now();
    applier->result_next = 0;
    applier->out_of_space = rc == MS_ENOSPC;
    if (rc == MS_ENOSPC || rc == MS_EAGAIN) {
        /*
         * The batch may be partly applied. Send the results of the applied entries as usual. Keep
         * the whole batch for the retry, which will skip those entries.
         */
        applier->done_due = ms_link_is_open(&applier->link);
        refresh_state(applier);
        return rc;
    }
    if (rc != MS_OK) {
        applier->result_count = 0;
        return rc;
    }
    applier->bytes += applier->command_bytes;
    applier->entries_since_wakeup += (uint32_t)applier->batch_count;
    applier->bytes_since_wakeup += applier->command_bytes;
    empty_batch(applier);
    if (applier->message_consumed) {
        applier_release_message(applier);
    }
    applier->done_due = ms_link_is_open(&applier->link);
    refresh_state(applier);
    record_batch_metrics(applier, ms_clock_elapsed_ns(begin, api->reads.apply_ended_at));
    return MS_OK;
}

/*
 * Determines whether the Raft log, raftd or the engine caused a failure. Closes the link to raftd
 * if raftd is at fault.
 */
static enum applier_status classify_failure(struct applier *applier, int rc)
{
    if (rc != MS_EPROTO && applier->has_message &&
        (applier->message.type == MS_IPC_LOG_READ ||
         applier->message.type == MS_IPC_LOG_TERMS_READ)) {
        return APPLIER_LOG_FAILED;
    }
    if (rc == MS_EPROTO ||
        (rc == MS_ECORRUPT && applier->has_message && applier->message.type == MS_IPC_APPLY_CONF)) {
        close_link(applier);
        return APPLIER_PROTOCOL_ERROR;
    }
    return APPLIER_ENGINE_FAILED;
}

static enum applier_status fail_corrupt_ring(struct applier *applier, struct ms_err *err)
{
    close_link(applier);
    (void)ms_err_set(err, MS_EPROTO, 0,
                     "the ring buffer of the apply link (IPC from raftd) is corrupt");
    return APPLIER_PROTOCOL_ERROR;
}

/* Sends what the previous call left unsent, then collects one batch, applies it and reports it. */
static enum applier_status run(struct applier *applier, struct ms_err *err)
{
    bool ring_full = false;
    int fill_rc;
    int rc = send_results(applier);

    if (rc == MS_EAGAIN) {
        return APPLIER_BLOCKED;
    }
    if (rc != MS_OK) {
        return fail_corrupt_ring(applier, err);
    }
    if (applier->installing_snapshot) {
        return APPLIER_BLOCKED;
    }
    fill_rc = applier_fill_batch(applier, &ring_full, err);
    if (fill_rc != MS_OK && fill_rc != MS_EAGAIN) {
        return classify_failure(applier, fill_rc);
    }
    if (applier->message_consumed && !applier->draining) {
        /*
         * Do not check the ring from raftd again, because it is usually empty at this point. If
         * another message is waiting, applier_prepare_sleep() detects it.
         */
        fill_rc = MS_EAGAIN;
    }
    rc = apply_batch(applier, err);
    if (rc == MS_ENOSPC) {
        /*
         * Send as many results as fit in the IPC ring. The rest are sent on the next tick, when
         * storaged tries again to apply the remaining entries.
         */
        (void)send_results(applier);
        return APPLIER_BLOCKED;
    }
    if (rc == MS_EPROTO) {
        empty_batch(applier);
        close_link(applier);
        return APPLIER_PROTOCOL_ERROR;
    }
    if (rc == MS_EAGAIN) {
        /*
         * apply_entries() stopped at its limit on result size or scanned keys. Send the results so
         * far. The next applier_run() call applies the remaining entries.
         */
        rc = send_results(applier);
        return rc == MS_OK ? APPLIER_MORE
                           : (rc == MS_EAGAIN ? APPLIER_BLOCKED : fail_corrupt_ring(applier, err));
    }
    if (rc != MS_OK) {
        return APPLIER_ENGINE_FAILED;
    }
    rc = send_results(applier);
    if (rc == MS_EAGAIN || ring_full) {
        return APPLIER_BLOCKED;
    }
    if (rc != MS_OK) {
        return fail_corrupt_ring(applier, err);
    }
    if (applier->installing_snapshot) {
        return APPLIER_BLOCKED;
    }
    if (fill_rc == MS_OK) {
        return APPLIER_MORE;
    }
    if (applier->draining) {
        close_link(applier);
    }
    return APPLIER_IDLE;
}

bool applier_pending_snapshot(const struct applier *applier, struct ms_apply_snapshot *out)
{
    if (applier->installing_snapshot) {
        *out = applier->snapshot;
    }
    return applier->installing_snapshot;
}

void applier_switch(struct applier *applier, struct engine *engine, struct apply *apply)
{
    applier->options.engine = engine;
    applier->options.apply = apply;
    applier->needs_hint = true;
    apply_record_events(apply, applier->options.self, 0);
    refresh_state(applier);
    engine_stats(engine, &applier->stats);
    apply_counters(apply, &applier->counters);
    /*
     * Discard any pending entries and results, because the installed snapshot already includes
     * them.
     */
    empty_batch(applier);
    applier->result_count = 0;
    applier->result_next = 0;
    if (!ms_link_is_open(&applier->link)) {
        return;
    }
    applier->done_due = true;
    applier->done_waits_for_apids = true;
    if (applier->installing_snapshot || applier->message_consumed) {
        applier->installing_snapshot = false;
        applier_release_message(applier);
    }
}

void applier_reject_snapshot(struct applier *applier)
{
    close_link(applier);
}

enum applier_status applier_run(struct applier *applier, struct ms_err *err)
{
    enum applier_status status = run(applier, err);

    applier->blocked = status == APPLIER_BLOCKED;
    return status;
}

/*
 * Flushes the link to raftd, but wakes raftd only if a message is urgent or many entries have been
 * applied. A wakeup after every write would delay sending the write's result to the apid. Most
 * APPLY_DONE messages can wait for raftd's next tick, because they only let raftd free entries.
 */
void applier_flush(struct applier *applier)
{
    if (!applier->needs_wakeup && applier->entries_since_wakeup < APPLIER_WAKEUP_ENTRIES &&
        applier->bytes_since_wakeup < APPLIER_WAKEUP_BYTES) {
        ms_link_flush_quietly(&applier->link);
        return;
    }
    ms_link_flush(&applier->link);
    applier->needs_wakeup = false;
    applier->entries_since_wakeup = 0;
    applier->bytes_since_wakeup = 0;
}

bool applier_prepare_sleep(struct applier *applier)
{
    return applier->blocked || ms_link_prepare_sleep(&applier->link);
}
