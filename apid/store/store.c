/*
 * Creates and destroys struct store, through which apid talks to raftd and storaged. Also reports
 * their health, and does the work that is due in each event loop iteration.
 */
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "apid/store/private.h"
#include "common/base/log.h"

/* ---- event loop ------------------------------------------------------------------------------ */

void store_pump(struct store *store, struct ms_instant now)
{
    struct ms_metrics *metrics = store->options.metrics;

    store->now = now;
    call_expire_due(store, now);
    renewals_pump(store, now);
    proposals_repeat(store, now);
    proposals_fetch_postponed(store);
    tenants_release(store, proposals_enqueue, reads_resume);
    proposals_send(store);
    members_send(store);
    remote_send(store);
    backups_send(store);
    reads_pump(store);
    lease_times_send(store, now);
    holds_pump(store, now);
    ms_link_flush(&store->raftd.link);
    ms_link_flush(&store->storaged.link);
    ms_metrics_set(metrics, MS_METRIC_API_INFLIGHT, store->deadlines.count);
    ms_metrics_set(metrics, MS_METRIC_PROPOSALS_PENDING, store->proposal_count);
    ms_metrics_set(metrics, MS_METRIC_PROPOSALS_QUEUED, store->shares.waiting_count);
    ms_metrics_set(metrics, MS_METRIC_RING_PROPOSE, ms_link_backlog_bytes(&store->raftd.link));
}

int store_next_due_ms(const struct store *store, struct ms_instant now)
{
    const struct ms_heap_node *first = ms_heap_first(&store->deadlines);
    const struct store_renewal *renewal =
        MS_QUEUE_FIRST(&store->renewals, struct store_renewal, node);
    struct ms_instant due;
    struct ms_instant repeat;
    uint64_t left_ns;
    uint64_t left_ms;

    if (first == NULL && store->holds.reads == UINT64_MAX) {
        return -1;
    }
    if (store->view.scheduler.count > 0) {
        return 0;
    }
    due.ns = first != NULL ? first->key : UINT64_MAX;
    if (store->holds.reads != UINT64_MAX && store->holds.refresh_at.ns < due.ns) {
        due = store->holds.refresh_at;
    }
    if (proposals_next_repeat(store, &repeat) && repeat.ns < due.ns) {
        due = repeat;
    }
    if (renewal != NULL && renewal->delayed_at.ns < due.ns) {
        due = renewal->delayed_at;
    }
    /* Round up, because waking early would waste an event loop iteration. */
    left_ns = ms_clock_elapsed_ns(now, due);
    left_ms = left_ns / MS_CLOCK_NS_PER_MS + (left_ns % MS_CLOCK_NS_PER_MS != 0);
    return ms_clock_min_wait_ms(left_ms < INT_MAX ? (int)left_ms : INT_MAX,
                                tenants_next_due_ms(store));
}

/* ---- lifecycle ------------------------------------------------------------------------------- */

static void init_worker_link(struct store *store, struct worker_link *sibling)
{
    sibling->store = store;
    sibling->down_since = ms_clock_now();
    sibling->silent_since = sibling->down_since;
    ms_link_init_closed(&sibling->link);
}

static void publish_outage(const struct store *store, enum ms_outage outage)
{
    ms_status_set(&store->options.own_status->outage, outage);
    ms_metrics_set_outage(store->options.metrics, outage);
}

int store_create(const struct store_options *options, struct store **out, struct ms_err *err)
{
    struct store *store = calloc(1, sizeof(*store));

    if (store == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while creating the store");
    }
    store->options = *options;
    store->view.scheduler.result_bytes_max = options->result_bytes_max;
    store->payload_copy.limit = MS_REASSEMBLY_BYTES_MAX;
    store->detector = (struct outage_detector){.election_timeout_ms = options->election_timeout_ms,
                                               .request_timeout_ms = options->index_timeout_ms};
    publish_outage(store, MS_OUTAGE_NONE);
    store->gate_state = GATE_BIT(GATE_STARTED);
    init_worker_link(store, &store->raftd);
    init_worker_link(store, &store->storaged);
    ms_queue_init(&store->parked);
    ms_queue_init(&store->postponed);
    ms_queue_init(&store->renewals);
    ms_queue_init(&store->fallbacks);
    ms_queue_init(&store->changes_unsent);
    ms_queue_init(&store->changes_sent);
    ms_queue_init(&store->backups_unsent);
    ms_queue_init(&store->backups_sent);
    ms_auth_init(&store->auth);
    reads_init(store);
    holds_init(store);
    tenants_init(store);
    if (ms_heap_reserve(&store->deadlines, STORE_CALLS_MAX) != MS_OK ||
        fair_queue_init(&store->shares) != MS_OK ||
        inflight_init(&store->proposals, STORE_CALLS_MAX) != MS_OK ||
        inflight_init(&store->lease_times, STORE_CALLS_MAX) != MS_OK ||
        inflight_init(&store->remote, STORE_CALLS_MAX) != MS_OK) {
        store_destroy(store);
        return ms_err_set(err, MS_ENOMEM, 0,
                          "out of memory while creating the tables of pending requests");
    }
    *out = store;
    return MS_OK;
}

void store_drain(struct store *store)
{
    store->is_draining = true;
    call_retry_parked(store);
}

void store_audit_pending(struct store *store)
{
    for (size_t i = 0; i < store->deadlines.count; i++) {
        call_audit(MS_CONTAINER_OF(store->deadlines.nodes[i], struct store_call, timer), NULL);
    }
}

void store_destroy(struct store *store)
{
    if (store == NULL) {
        return;
    }
    renewals_fini(store);
    worker_link_close(&store->raftd);
    worker_link_close(&store->storaged);
    reads_fini(store);
    ms_auth_fini(&store->auth);
    ms_result_writer_fini(&store->payload_copy);
    inflight_fini(&store->remote);
    inflight_fini(&store->lease_times);
    fair_queue_fini(&store->shares);
    inflight_fini(&store->proposals);
    ms_heap_fini(&store->deadlines);
    free(store);
}

/* ---- health ---------------------------------------------------------------------------------- */

static uint64_t down_ms(const struct worker_link *sibling, struct ms_instant now)
{
    return ms_link_is_open(&sibling->link) ? 0 : ms_clock_elapsed_ms(sibling->down_since, now);
}

static uint64_t silent_ms(const struct worker_link *sibling, struct ms_instant now)
{
    return sibling->has_received ? 0 : ms_clock_elapsed_ms(sibling->silent_since, now);
}

static bool is_hung(const struct store *store, enum ms_role role)
{
    return ms_status_get(&store->options.status_page->supervisor.is_hung[role]) != 0;
}

void store_get_health(struct store *store, struct ms_instant now, struct store_health *out)
{
    const struct store_options *options = &store->options;
    struct ms_instant *expires_at = &store->raftd_status_expires_at;

    *out = (struct store_health){
        .is_full = store->is_full,
        .alarms = store->alarms,
        .raftd_down_ms = down_ms(&store->raftd, now),
        .storaged_down_ms = down_ms(&store->storaged, now),
        .storaged_silent_ms = silent_ms(&store->storaged, now),
        .has_hung_worker = is_hung(store, MS_ROLE_RAFTD) || is_hung(store, MS_ROLE_STORAGED),
    };
    out->has_raft = ms_status_page_read(options->status_page, false, &out->raft) == MS_OK;
    expires_at->ns = MAX(expires_at->ns, out->raft.health_expires_ns);
    out->raftd_overdue_ms = expires_at->ns != 0 ? ms_clock_elapsed_ms(*expires_at, now) : 0;
    if (options->storage == MS_STORAGE_MEMORY) {
        struct ms_store_meta meta = {.applied = 0};

        out->is_open = view_meta(&store->view, &meta) == MS_OK;
        out->applied = meta.applied;
    } else {
        /*
         * With RocksDB, apid cannot read the applied index from the engine, because only storaged
         * can open the database. Use the value that storaged publishes on the status page.
         */
        out->is_open = store->barrier.store_open;
        out->applied = ms_status_get(&options->status_page->storaged.applied);
    }
}

void store_get_node_status(struct store *store, struct ms_instant now, struct ms_node_status *out)
{
    const struct store_options *options = &store->options;

    /* If the status page cannot be read, keep the previous copy. */
    (void)ms_status_page_read(options->status_page, true, &store->last_status);
    out->id = options->member_id;
    out->storage = options->storage;
    out->now = now;
    out->is_raftd_down = !ms_link_is_open(&store->raftd.link);
    out->raft = store->last_status;
    ms_node_status_read(out, options->status_page);
}

const struct ms_status_page *store_status_page(const struct store *store)
{
    return store->options.status_page;
}

static void report_outage(struct store *store, enum ms_outage outage)
{
    if (outage != MS_OUTAGE_NONE) {
        ms_log(MS_LOG_WARN, "this member cannot serve current data",
               MS_F_STR("reason", ms_outage_name(outage)),
               MS_F_STR("detail", ms_outage_text(outage)));
    } else {
        ms_log_plain(MS_LOG_INFO, "this member can serve current data again");
    }
    publish_outage(store, outage);
    store->reported = outage;
}

void store_check_outage(struct store *store, struct ms_instant now)
{
    if (now.ns >= store->outage_check_at.ns) {
        struct store_health health;

        store->outage_check_at = ms_clock_add_ms(now, STORE_OUTAGE_CHECK_MS);
        store_get_health(store, now, &health);
        if (health.has_raft) {
            store->detected = outage_detect(&store->detector, &health, now);
        }
        if (health.has_raft && health.raft.leader != 0) {
            call_retry_parked(store);
        }
        (void)store_update_gate(store);
        ms_metrics_set(store->options.metrics, MS_METRIC_STALENESS,
                       outage_staleness_ms(&store->detector, now) / 1000);
    }
    (void)store_gate_state(store); /* store_outage() depends on it. */
    if (store_outage(store) != store->reported) {
        report_outage(store, store_outage(store));
    }
}
