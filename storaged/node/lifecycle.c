/*
 * Startup and shutdown of the store node: creates its modules and connects them.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>

#include "common/base/log.h"
#include "common/config/memory_budget.h"
#include "common/os/file.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/node/engine_info.h"
#include "storaged/node/events.h"
#include "storaged/node/private.h"

/*
 * Time limit for writing the shutdown copy. The supervisor kills a worker that takes much
 * longer to stop.
 */
#define SHUTDOWN_COPY_MS 7000

/* After a crash, a failed read of the state counts as the second one for this long. */
#define SUSPECT_MS 600000

static void report_api(void *ctx, const struct ms_link_info *peer, const char *text)
{
    struct store_node *node = ctx;

    node->options.report_peer(node->options.ctx, peer, text);
}

static bool next_result(void *ctx, uint64_t client_id, uint64_t from_seq, struct apply_result *out)
{
    const struct store_node *node = ctx;
    struct ms_err err = {.status = MS_OK};
    int rc = apply_next_result(node->parts.apply, client_id, from_seq, out, &err);

    if (rc != MS_OK && rc != MS_ENOENT) {
        ms_log_err(MS_LOG_WARN, "cannot resend a stored result to apid", &err);
    }
    return rc == MS_OK;
}

static size_t read_leases(void *ctx, const struct ms_lease_read *read, struct ms_lease_info *info,
                          uint8_t *dst, size_t capacity_bytes)
{
    const struct store_node *node = ctx;
    struct ms_err err = {.status = MS_OK};
    size_t used = 0;
    int rc = lease_expiry_read(node->leases, read, info, dst, capacity_bytes, &used, &err);

    if (rc != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot read the keys of a lease", &err);
        info->status = rc;
    }
    return rc == MS_OK ? used : 0;
}

static bool measure_lease(void *ctx, struct ms_lease_time *time)
{
    const struct store_node *node = ctx;

    return !node->parts.quarantine.is_active && lease_expiry_measure(node->leases, time);
}

static int claim_snapshot(void *ctx, raft_index index, raft_term term, struct ms_err *err)
{
    const struct recovered *parts = ctx;
    const struct snapshot_file file = {.index = index, .term = term};
    const int rc = received_state_claim(parts->received_state, &file, err);

    return rc == MS_ENOENT && received_files_claim(parts->received, index, term) ? MS_OK : rc;
}

/* ---- startup and shutdown ---- */

static int create_archiver(struct store_node *node, struct ms_err *err)
{
    struct archiver *archiver = &node->archiver;

    MS_TRY(archiver_init(archiver, err));
    archiver->options = (struct archiver_options){.config = node->options.config,
                                                  .applier = node->applier,
                                                  .store = node->parts.store,
                                                  .log = node->log,
                                                  .events = node->options.snapshot_events};
    return node_events_watch(node->epoll_fd, archiver->thread.done_fd, NODE_EVENT_SEGMENT, err);
}

/* Once raftd has reset the log to a snapshot, the repair of a corrupt state needs its header. */
static void save_received_header(void *ctx, struct engine_snapshot_info *header)
{
    const struct store_node *node = ctx;

    (void)placeholder_save_header(node->options.config, header);
}

static int create_parts(struct store_node *node, struct ms_err *err)
{
    struct applier_options applier = {
        .epoll_fd = node->epoll_fd,
        .engine = node->parts.engine,
        .apply = node->parts.apply,
        .store = node->parts.store,
        .api = &node->api,
        .measure_lease = measure_lease,
        .measure_ctx = node,
        .self = node->options.config->id,
        .node_dir = node->options.config->node_dir,
        .data_id = node->options.data_id,
        .has_other_voter = !engine_info_is_only_voter(node->parts.engine, node->options.config->id),
        .status = &node->options.page->storaged,
        .apids = node->options.page->apids,
        /* An apid that does nothing for this long is restarted, which ends its watches anyway. */
        .watch_wait_ms = node->options.config->liveness_deadline_ms,
        .metrics = node->options.metrics,
    };
    const struct log_thread_options log = {.store = node->parts.store,
                                           .mark = &node->parts.mark,
                                           .self = node->options.config->id,
                                           .status = &node->options.page->storaged,
                                           .metrics = node->options.metrics,
                                           .claim = claim_snapshot,
                                           .ctx = &node->parts,
                                           .node_dir = node->options.config->node_dir};
    const struct snapshot_receiver_options receiver = {.files = node->parts.received,
                                                       .state = node->parts.received_state,
                                                       .on_verified = save_received_header,
                                                       .ctx = node};
    const struct installer_options installer = {.state_dir = node->parts.state_dir,
                                                .config = node->options.config,
                                                .files = node->parts.files,
                                                .received = node->parts.received,
                                                .received_state = node->parts.received_state,
                                                .quarantine = &node->parts.quarantine};
    struct reclaimer_options reclaimer = {
        .config = node->options.config,
        .page = node->options.page,
        .files = node->parts.files,
        .engine = node->parts.engine,
        .store = node->parts.store,
        .requests = &node->snapshot_requests,
        .metrics = node->options.metrics,
    };
    struct lease_expiry_options leases = {
        .config = node->options.config,
        .page = node->options.page,
        .apply_times = node->options.apply_times,
        .engine = node->parts.engine,
        .apply = node->parts.apply,
    };

    MS_TRY(snapshot_outgoing_create(node->parts.files, &node->out, err));
    MS_TRY(node_events_watch(node->epoll_fd, snapshot_outgoing_fd(node->out), NODE_EVENT_REVERIFY,
                             err));
    MS_TRY(snapshot_incoming_create(&receiver, &node->in, err));
    MS_TRY(node_events_watch(node->epoll_fd, snapshot_incoming_fd(node->in), NODE_EVENT_RECEIVED,
                             err));
    MS_TRY(installer_create(&installer, &node->installer, err));
    MS_TRY(node_events_watch(node->epoll_fd, installer_fd(node->installer), NODE_EVENT_INSTALLED,
                             err));
    MS_TRY(log_thread_start(&log, &node->log, err));
    MS_TRY(node_events_watch(node->epoll_fd, log_thread_fd(node->log), NODE_EVENT_LOG, err));
    applier.out = node->out;
    applier.in = node->in;
    MS_TRY(applier_create(&applier, &node->applier, err));
    leases.applier = node->applier;
    MS_TRY(lease_expiry_create(&leases, &node->leases, err));
    reclaimer.applier = node->applier;
    reclaimer.out = node->out;
    reclaimer.log = node->log;
    MS_TRY(reclaimer_create(&reclaimer, &node->reclaimer, err));
    MS_TRY(
        node_events_watch(node->epoll_fd, reclaimer_fd(node->reclaimer), NODE_EVENT_SNAPSHOT, err));
    if (node->api.reads.serves_keys) {
        MS_TRY(read_threads_init(&node->api.reads.threads, node->options.config->cores,
                                 node->options.config->cgroup_limit_bytes, node->epoll_fd, err));
    }
    return create_archiver(node, err);
}

/* Initializes the modules that own no resources and only connect those of create_parts(). */
static void connect_parts(struct store_node *node)
{
    const struct store_node_options *options = &node->options;
    const struct backup_router_options backups = {.epoll_fd = node->epoll_fd,
                                                  .applier = node->applier,
                                                  .files = node->parts.files,
                                                  .requests = &node->snapshot_requests,
                                                  .backups = &node->api.backups,
                                                  .supervisor = options->snapshot_events};

    backup_router_init(&node->backups, &backups);
    raftd_links_init(&node->links, node->applier, node->log);
    node->install.options = (struct install_options){.installer = node->installer,
                                                     .applier = node->applier,
                                                     .reclaimer = node->reclaimer,
                                                     .links = &node->links,
                                                     .store = node->parts.store,
                                                     .report_peer = options->report_peer,
                                                     .ctx = options->ctx};
    node->quota.options = (struct quota_options){
        .config = options->config, .page = options->page, .applier = node->applier};
    node->write_stall.options = (struct write_stall_options){.config = options->config,
                                                             .applier = node->applier,
                                                             .reclaimer = node->reclaimer,
                                                             .log = node->log,
                                                             .metrics = options->metrics};
    node->publisher.options = (struct publisher_options){.config = options->config,
                                                         .applier = node->applier,
                                                         .api = &node->api,
                                                         .store = node->parts.store,
                                                         .status = &options->page->storaged,
                                                         .metrics = options->metrics};
}

static int create_check_and_repair(struct store_node *node, struct ms_err *err)
{
    const struct checker_options checker = {.config = node->options.config,
                                            .page = node->options.page,
                                            .applier = node->applier,
                                            .quarantine = &node->parts.quarantine,
                                            .metrics = node->options.metrics};
    struct repair_options repair = {.config = node->options.config,
                                    .applier = node->applier,
                                    .quarantine = &node->parts.quarantine,
                                    .store = node->parts.store,
                                    .files = node->parts.files,
                                    .received = node->parts.received,
                                    .received_state = node->parts.received_state,
                                    .in = node->in,
                                    .has_lost_entries =
                                        node->parts.mark.record.loss.end.index != 0};

    MS_TRY(checker_create(&checker, &node->checker, err));
    MS_TRY(node_events_watch(node->epoll_fd, checker_fd(node->checker), NODE_EVENT_HASHED, err));
    repair.checker = node->checker;
    MS_TRY(repair_create(&repair, &node->repair, err));
    MS_TRY(node_events_watch(node->epoll_fd, repair_fd(node->repair), NODE_EVENT_STATE_KEPT, err));
    return log_reread_init(&node->log_reread, node->options.config, &node->parts.mark,
                           node->options.page, err);
}

int store_node_create(const struct store_node_options *options, struct store_node **out,
                      struct ms_err *err)
{
    struct recovery_options recovery = {
        .config = options->config,
        .previous_end = options->previous_end,
        .data_was_used = options->data_was_used,
        .data_id = options->data_id,
        .run_id = options->run_id,
        .is_stopped = options->is_stopped,
        .ctx = options->ctx,
    };
    struct ms_raft_status status;
    struct store_node *node = calloc(1, sizeof(*node));
    int rc;

    if (node == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory creating the store node");
    }
    node->options = *options;
    node->exit_status = MS_EXIT_INTERNAL;
    node->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    api_links_init(&node->api, node->epoll_fd);
    node->api.report = report_api;
    node->api.next_result = next_result;
    node->api.reads.lease_read = read_leases;
    node->api.reads.ctx = node;
    node->api.reads.result_bytes_max = ms_memory_budget_of(node->options.config).read_result_bytes;
    node->api.ctx = node;
    if (node->epoll_fd < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot create an epoll instance");
        goto out;
    }
    /*
     * Recovery must replay every entry that the previous storaged may have applied. If the status
     * page is unreadable, recovery uses only the commit index stored in the Raft log.
     */
    if (ms_status_page_read(options->page, false, &status) == MS_OK) {
        recovery.applying = status.applying;
    }
    MS_TRY_GOTO(out, recovery_open(&recovery, &node->parts, err));
    node->api.engine_info = engine_info_of(&node->parts, node->options.config->id);
    node->api.reads.engine = node->parts.engine;
    node->api.reads.serves_keys = engine_needs_ipc_reads(node->parts.engine);
    MS_TRY_GOTO(out, create_parts(node, err));
    connect_parts(node);
    if (options->previous_end == MS_END_CRASHED) {
        node->suspect_until = ms_clock_add_ms(ms_clock_now(), SUSPECT_MS);
    }
    MS_TRY_GOTO(out, create_check_and_repair(node, err));
    MS_TRY_GOTO(out, state_reread_init(&node->state_reread, &recovery, &node->parts, err));
    node_enforce_restrictions(node);
    if (node->parts.has_unread_snapshot) {
        snapshot_outgoing_scrub(node->out);
    }
    publisher_publish_store(&node->publisher);
    publisher_publish_log(&node->publisher);
    node_update_write_limits(node, ms_clock_now());
    publisher_publish_periodic(&node->publisher);
    *out = node;
    node = NULL;

out:
    store_node_destroy(node);
    return rc;
}

enum ms_exit store_node_exit(const struct store_node *node)
{
    return node->exit_status;
}

int store_node_fd(const struct store_node *node)
{
    return node->epoll_fd;
}

/*
 * Closes all components and frees the node. If `stopped` is true (a graceful shutdown), the memory
 * engine's file is removed. copy_limit_ms is the time limit for writing a shutdown copy, or 0
 * to write none.
 */
static void close_node(struct store_node *node, bool stopped, uint64_t copy_limit_ms)
{
    state_reread_fini(&node->state_reread);
    archiver_fini(&node->archiver);
    checker_destroy(node->checker);
    repair_destroy(node->repair);
    log_reread_fini(&node->log_reread);
    reclaimer_destroy(node->reclaimer);
    log_thread_stop(node->log);
    if (node->is_log_corrupt) {
        log_mark_set_flag(&node->parts.mark, LOG_MARK_CORRUPT, true);
    }
    installer_destroy(node->installer);
    install_fini(&node->install);
    lease_expiry_destroy(node->leases);
    applier_destroy(node->applier);
    snapshot_incoming_destroy(node->in);
    snapshot_outgoing_destroy(node->out);
    api_links_fini(&node->api);
    raftd_links_fini(&node->links);
    if (copy_limit_ms > 0) {
        recovery_write_shutdown_copy(&node->parts, copy_limit_ms);
    }
    recovery_close(&node->parts, stopped);
    ms_file_close(node->epoll_fd);
    free(node);
}

void store_node_destroy(struct store_node *node)
{
    if (node == NULL) {
        return;
    }
    if (node->abandons_engine_files) {
        /*
         * Spend at most half of the liveness deadline on writing the shutdown copy, so that
         * the supervisor does not consider storaged hung.
         */
        close_node(node, true, node->options.config->liveness_deadline_ms / 2);
    } else {
        close_node(node, false, 0);
    }
}

void store_node_stop(struct store_node *node)
{
    struct ms_err err = {.status = MS_OK};
    enum applier_status status;

    /* raftd and the apids have already exited, so no new messages can arrive. */
    log_thread_stop(node->log);
    node->log = NULL;
    applier_drain(node->applier);
    do {
        status = applier_run(node->applier, &err);
    } while (status == APPLIER_MORE);
    /* Skip the shutdown copy if the engine has failed. */
    close_node(node, true, status == APPLIER_ENGINE_FAILED ? 0 : SHUTDOWN_COPY_MS);
}
