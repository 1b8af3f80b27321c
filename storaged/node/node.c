/*
 * The work that the store node does in each iteration of the event loop. This file decides the
 * order in which the modules run, and passes the results of one to another.
 */
#include "storaged/node/node.h"

#include <sys/epoll.h>

#include "common/base/log.h"
#include "common/node/identity_file.h"
#include "common/os/disk.h"
#include "storaged/engine/memory/state_dir.h"
#include "storaged/node/engine_info.h"
#include "storaged/node/events.h"
#include "storaged/node/private.h"
#include "storaged/startup/shortage.h"

/* Maximum number of epoll events handled per iteration. */
#define NODE_EVENTS 16

/* ---- snapshot installation ---- */

/*
 * Collects the progress of an incoming snapshot. Returns MS_EVERSION if the snapshot needs a later
 * release of metastore. The node must then stop.
 */
static int collect_received(struct store_node *node, struct ms_err *err)
{
    struct snapshot_file file;
    int rc = snapshot_incoming_collect(node->in, err);

    if (rc != MS_OK) {
        return node_fail(node, MS_EXIT_CANNOT_RUN, rc);
    }
    if (snapshot_incoming_completed(node->in, &file)) {
        repair_on_snapshot_received(node->repair);
    }
    return MS_OK;
}

int store_node_reload(struct store_node *node, struct ms_err *err)
{
    const struct ms_config *config = node->options.config;

    return config->storage == MS_STORAGE_ROCKSDB
               ? rocks_setup_retune(node->parts.engine, config, err)
               : MS_OK;
}

/*
 * Applies the node's current settings to the newly installed engine, because the settings may have
 * changed while the new state was being built.
 */
static void reapply_config(struct store_node *node)
{
    struct ms_err err = {.status = MS_OK};

    if (store_node_reload(node, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot apply the configuration to the newly installed state",
                   &err);
    }
}

static int switch_state(struct store_node *node, struct installer_outcome *built,
                        struct ms_err *err)
{
    struct engine *engine = node->parts.engine;
    struct apply *apply = node->parts.apply;
    struct api_links_engine_info engine_info;
    uint64_t epoch;
    int rc = ms_identity_file_require_version(node->options.config->node_dir,
                                              apply_cluster_version(built->apply), err);

    if (rc != MS_OK) {
        return node_fail(node, MS_EXIT_DISK, rc);
    }
    node->parts.engine = built->engine;
    node->parts.apply = built->apply;
    install_switched(&node->install);
    node->compacting = false;
    epoch = state_dir_switch(node->parts.state_dir, &built->location);
    applier_switch(node->applier, built->engine, built->apply);
    reclaimer_switch(node->reclaimer, built->engine, built->is_file_deleted ? NULL : &built->file);
    rc = lease_expiry_switch(node->leases, built->engine, built->apply, err);
    engine_info = engine_info_of(&node->parts, node->options.config->id);
    node->api.reads.engine = node->parts.engine;
    reapply_config(node);
    checker_mark_copy(node->checker);
    checker_attach(node->checker);
    api_links_switch_engine(&node->api, &engine_info);
    installer_destroy_old(node->installer, engine, apply, epoch);
    ms_log(MS_LOG_INFO, "snapshot installed", MS_F_U64("index", built->file.index),
           MS_F_U64("term", built->file.term), MS_F_U64("bytes", built->file.size_bytes),
           MS_F_U64("duration_ms", built->duration_ns / 1000000));
    return rc == MS_OK ? MS_OK : node_fail(node, MS_EXIT_INTERNAL, rc);
}

static int install_result(struct store_node *node, int rc)
{
    return rc == MS_OK ? MS_OK : node_fail(node, install_exit(rc), rc);
}

/* Starts a pending installation, or switches to the new state once it is built. */
static int run_install(struct store_node *node, bool *more, struct ms_err *err)
{
    struct installer_outcome *built = install_built(&node->install);
    bool is_hash_idle;

    if (built == NULL) {
        return install_result(node, install_start_if_due(&node->install, more, err));
    }
    /*
     * Two jobs might still be reading the old state: hashing it for a state check, and writing a
     * snapshot. Cancel both. The switch to the new state must wait until they have ended.
     */
    is_hash_idle = checker_cancel(node->checker);
    if (reclaimer_pause(node->reclaimer) && is_hash_idle && !repair_uses_engine(node->repair)) {
        *more = true;
        return switch_state(node, built, err);
    }
    return MS_OK;
}

/* ---- links ---- */

/*
 * Activates the links of a new raftd, and then sets *changed. Does nothing until all messages from
 * the previous raftd are processed and no snapshot installation is pending.
 */
static int activate_raftd_links(struct store_node *node, bool *changed, struct ms_err *err)
{
    int rc;

    if (!raftd_links_can_activate(&node->links) || install_is_due(&node->install)) {
        return MS_OK;
    }
    rc = raftd_links_activate(&node->links, err);
    *changed = true;
    return rc == MS_OK ? MS_OK : node_fail(node, MS_EXIT_INTERNAL, rc);
}

int store_node_take_link(struct store_node *node, const struct ms_link *link, struct ms_err *err)
{
    struct ms_link unused = *link;
    bool changed;
    int rc;

    switch ((enum ms_link_kind)link->info.kind) {
    case MS_LINK_RAFT_LOG:
    case MS_LINK_RAFT_APPLY:
        raftd_links_take(&node->links, link);
        return activate_raftd_links(node, &changed, err);
    case MS_LINK_API_STORE:
        rc = api_links_take(&node->api, link, err);
        return rc == MS_OK ? MS_OK : node_fail(node, MS_EXIT_INTERNAL, rc);
    case MS_LINK_API_RAFT:
        /* not reached: ms_link_attach() rejects this kind of link, which storaged does not use */
        break;
    }
    ms_link_fini(&unused);
    return node_fail(node, MS_EXIT_INTERNAL,
                     ms_err_set(err, MS_EPROTO, 0, "unexpected link kind %u", link->info.kind));
}

void store_node_peer_down(struct store_node *node, const struct ms_control_peer_down *down)
{
    struct ms_err err = {.status = MS_OK};

    if (down->role == MS_ROLE_RAFTD) {
        raftd_links_drain(&node->links);
    } else if (down->role == MS_ROLE_APID) {
        api_links_drop(&node->api, down->instance);
        /*
         * Clear the LMDB reader slots of the apid that exited, because those slots keep old pages
         * from being reused. If this attempt fails, the next tick retries.
         */
        if (engine_tick(node->parts.engine, &err) != MS_OK) {
            ms_log_err(MS_LOG_WARN, "cannot release the LMDB reader slots of an apid that exited",
                       &err);
        }
    }
}

/* ---- state checks and repair ---- */

/*
 * Returns true if hashing the state now would delay writes. Hashing keeps an engine snapshot open,
 * which pauses physical compaction. Writes are delayed if they are waiting for that compaction to
 * free space.
 */
static bool hashing_delays_writes(const struct store_node *node, struct ms_instant now)
{
    struct engine_stats stats;

    engine_stats(node->parts.engine, &stats);
    return stats.compacted_to + 1 < applier_meta(node->applier)->compact_revision &&
           (stats.memory_full || node->write_stall.log_full ||
            reclaimer_needs_write_stall(node->reclaimer, now));
}

static int restart_if_corrupt(struct store_node *node, struct ms_err *err)
{
    struct ms_err cause;

    return reclaimer_take_corruption(node->reclaimer, &cause) && node_confirm_corruption(node)
               ? node_restart_for_repair(node, "writing a snapshot", &cause, err)
               : MS_OK;
}

static int collect_hash(struct store_node *node, struct ms_err *err)
{
    struct ms_err cause;

    return checker_collect(node->checker, &cause)
               ? node_restart_for_repair(node, "hashing the state", &cause, err)
               : MS_OK;
}

void node_enforce_restrictions(struct store_node *node)
{
    const struct repair_restrictions restrictions = repair_restrictions(node->repair);
    const bool is_quarantined = restrictions.outage == MS_OUTAGE_CORRUPT;
    struct ms_err err;

    snapshot_outgoing_forbid(node->out, restrictions.withholds_snapshots);
    if (node->options.metrics != NULL) {
        ms_metrics_set(node->options.metrics, MS_METRIC_STATE_QUARANTINED, is_quarantined);
    }
    node->api.halt = restrictions.outage;
    node->api.withholds_auth = restrictions.withholds_auth;
    if (is_quarantined) {
        (void)reclaimer_pause(node->reclaimer);
        (void)ms_err_set(&err, MS_EUNAVAILABLE, 0,
                         "this member's state has diverged; take the backup from another member");
        snapshot_requests_fail(&node->snapshot_requests, UINT64_MAX, &err);
    } else if (restrictions.outage == MS_OUTAGE_LOG_CORRUPT) {
        (void)ms_err_set(&err, MS_EUNAVAILABLE, 0,
                         "this member's Raft log has lost entries; use another member, or stop the "
                         "node and run `metastorectl restore --salvage`");
        snapshot_requests_fail(&node->snapshot_requests, UINT64_MAX, &err);
    }
}

/* Must run before the reclaimer, so that no snapshot is written of a state that has diverged. */
static int run_check_and_repair(struct store_node *node, struct ms_instant now, struct ms_err *err)
{
    int rc;

    if (checker_is_hashing(node->checker) && hashing_delays_writes(node, now)) {
        (void)checker_cancel(node->checker);
    }
    if (checker_evaluate(node->checker, now)) {
        repair_begin(node->repair);
    }
    checker_run(node->checker, now);
    MS_TRY(restart_if_corrupt(node, err));
    node_enforce_restrictions(node);
    rc = repair_run(node->repair, now, err);
    /*
     * The apids still have the diverged state open for reading. They close it if storaged crashes,
     * so exit with a code that the supervisor treats as a crash.
     */
    return rc == MS_OK ? MS_OK : node_fail(node, MS_EXIT_INTERNAL, rc);
}

/* ---- space ---- */

static int run_quota(struct store_node *node, struct ms_instant now, bool *more, struct ms_err *err)
{
    const int rc = quota_run(&node->quota, now, more, err);

    return rc == MS_OK ? MS_OK : node_engine_failed(node, rc, err);
}

void node_update_write_limits(struct store_node *node, struct ms_instant now)
{
    write_stall_update(&node->write_stall, now);
    node->api.memory_full = node->write_stall.engine_rejects;
    node->api.leases_full = quota_has_max_leases(&node->quota);
}

static bool is_disk_full(const struct store_node *node)
{
    return node->write_stall.log_full ||
           (node->write_stall.engine_full && engine_is_on_disk(node->parts.engine));
}

/*
 * Checks whether the memory engine's file must move from shared memory to the data directory.
 * Returns MS_ENOSPC if a committed entry does not fit in shared memory and the move is possible.
 * storaged must then exit, and the next storaged process moves the file.
 */
static int check_engine_space(struct store_node *node, struct ms_err *err)
{
    struct ms_err cause = {.status = MS_OK};

    if (engine_is_on_disk(node->parts.engine) || !applier_is_out_of_space(node->applier)) {
        node->move_failure_logged = false;
        return MS_OK;
    }
    if (memory_state_dir_prepare_move(node->parts.state_dir, node->parts.engine, &cause) != MS_OK) {
        if (!node->move_failure_logged) {
            ms_log_err(MS_LOG_ERROR, "cannot apply the next log entry until space is freed",
                       &cause);
        }
        node->move_failure_logged = true;
        return MS_OK;
    }
    node->abandons_engine_files = true;
    return node_fail(node, MS_EXIT_MEMORY,
                     ms_err_set(err, MS_ENOSPC, 0,
                                "the next log entry does not fit in memory; restarting to move the "
                                "memory engine's file to the data directory"));
}

/* ---- main iteration ---- */

/* Makes storaged restart with its state, and rebuild the log (startup/log_recovery.h). */
static int fail_for_corrupt_log(struct store_node *node, int rc)
{
    node->is_log_corrupt = true;
    return node_fail(node, MS_EXIT_DISK, rc);
}

static int collect_log(struct store_node *node, struct ms_err *err)
{
    struct log_thread_events events;

    log_thread_collect(node->log, &events);
    if (events.failed) {
        *err = events.failure;
        if (events.is_corrupt) {
            return fail_for_corrupt_log(node, events.failure.status);
        }
        if (ms_disk_is_shortage(err->sys_errno)) {
            ms_status_set(&node->options.page->storaged.log_write_errno, (uint64_t)err->sys_errno);
            return node_fail(node, MS_EXIT_NO_SPACE, MS_ENOSPC);
        }
        switch (events.failure.status) {
        case MS_EIO:
        case MS_ENOSPC:
            return node_fail(node, MS_EXIT_DISK, events.failure.status);
        default:
            return node_fail(node, MS_EXIT_INTERNAL, events.failure.status);
        }
    }
    if (events.protocol_error) {
        node->options.report_peer(node->options.ctx, &events.peer, events.protocol_error_text);
    }
    if (events.space_changed) {
        write_stall_set_log_full(&node->write_stall, events.full, &events.full_reason);
        reclaimer_log_full(node->reclaimer, events.full);
    }
    if (events.is_repaired) {
        repair_on_log_repaired(node->repair);
    }
    if (events.snapshot_recorded) {
        reclaimer_log_compacted(node->reclaimer);
    }
    raftd_links_on_log_dropped(&node->links, events.dropped);
    return MS_OK;
}

/* Applies one batch of committed log entries. Sets *more if more work is pending. */
static int run_applier(struct store_node *node, bool *more, struct ms_err *err)
{
    switch (applier_run(node->applier, err)) {
    case APPLIER_IDLE:
    case APPLIER_BLOCKED:
        return MS_OK;
    case APPLIER_MORE:
        *more = true;
        return MS_OK;
    case APPLIER_PROTOCOL_ERROR:
        node->options.report_peer(node->options.ctx, applier_peer(node->applier), err->text);
        raftd_links_drop_log(&node->links);
        return MS_OK;
    case APPLIER_ENGINE_FAILED:
        return node_engine_failed(node, err->status, err);
    case APPLIER_LOG_FAILED:
        break;
    }
    return err->status == MS_ECORRUPT || err->status == MS_EIO
               ? fail_for_corrupt_log(node, err->status)
               : node_fail(node, MS_EXIT_DISK, err->status);
}

/* Runs one bounded step of physical compaction or other engine maintenance if any is pending. */
static int compact(struct store_node *node, bool *more, struct ms_err *err)
{
    const struct ms_store_meta *meta = applier_meta(node->applier);
    struct engine_stats stats;
    int rc;

    engine_stats(node->parts.engine, &stats);
    if (!node->compacting && !stats.has_maintenance &&
        stats.compacted_to >= meta->compact_revision) {
        return MS_OK;
    }
    rc = engine_compact_step(node->parts.engine, STORE_NODE_COMPACT_BUDGET, &node->compacting, err);
    if (rc != MS_OK) {
        return node_engine_failed(node, rc, err);
    }
    /*
     * The compaction step may have freed enough space to accept writes again. If so, set *more, so
     * that the next loop iteration tells the apid workers without delay.
     */
    engine_stats(node->parts.engine, &stats);
    *more = *more || node->compacting || stats.memory_full != node->write_stall.engine_full;
    return MS_OK;
}

static void flush(struct store_node *node)
{
    /* flush the links to the apid workers first, because clients are waiting for their responses */
    api_links_flush(&node->api);
    applier_flush(node->applier);
}

/* Handles ready descriptors without blocking. Sets *more if more events may be pending. */
static int process_events(struct store_node *node, struct ms_instant now, bool *more,
                          struct ms_err *err)
{
    struct epoll_event events[NODE_EVENTS];
    int count = epoll_wait(node->epoll_fd, events, NODE_EVENTS, 0);

    *more = count == NODE_EVENTS;
    for (int i = 0; i < count; i++) {
        switch ((enum node_event)events[i].data.u32) {
        case NODE_EVENT_DOORBELL:
            break; /* nothing to do, because every iteration polls all links */
        case NODE_EVENT_LOG:
            MS_TRY(collect_log(node, err));
            break;
        case NODE_EVENT_SNAPSHOT:
            reclaimer_collect(node->reclaimer, now);
            break;
        case NODE_EVENT_REVERIFY:
            snapshot_outgoing_collect(node->out);
            break;
        case NODE_EVENT_RECEIVED:
            MS_TRY(collect_received(node, err));
            break;
        case NODE_EVENT_HASHED:
            MS_TRY(collect_hash(node, err));
            break;
        case NODE_EVENT_STATE_KEPT:
            repair_collect(node->repair);
            break;
        case NODE_EVENT_BACKUP:
            api_backups_collect(&node->api.backups);
            break;
        case NODE_EVENT_SEGMENT:
            archiver_collect(&node->archiver);
            break;
        case NODE_EVENT_INSTALLED:
            MS_TRY(install_result(node, install_collect(&node->install, err)));
            break;
        }
    }
    return MS_OK;
}

int store_node_run(struct store_node *node, struct ms_instant now, struct ms_err *err)
{
    bool were_initialized;
    bool more = false;
    int rc;

    MS_TRY(process_events(node, now, &more, err));
    MS_TRY(run_applier(node, &more, err));
    MS_TRY(run_install(node, &more, err));
    MS_TRY(activate_raftd_links(node, &more, err));
    MS_TRY(run_quota(node, now, &more, err));
    MS_TRY(run_check_and_repair(node, now, err));
    rc = lease_expiry_run(node->leases, now, err);
    if (rc != MS_OK) {
        return node_fail(node, MS_EXIT_INTERNAL, rc);
    }
    /* WAIT_APPLIED may come without a wakeup, so this must precede api_links_prepare_sleep(). */
    publisher_publish_store(&node->publisher);
    reclaimer_run(node->reclaimer, now);
    archiver_run(&node->archiver, node->api.halt != MS_OUTAGE_NONE, now);
    node_update_write_limits(node, now);
    were_initialized = api_links_all_initialized(&node->api);
    rc = api_links_run(&node->api, applier_meta(node->applier)->applied, &more, err);
    if (rc != MS_OK) {
        return node_engine_failed(node, rc, err);
    }
    /*
     * Run another loop iteration if an apid has requested a backup. Also run one if the last apid
     * has just been sent STORE_OPENED, because the APPLY_DONE message to raftd was held back until
     * then and can now be sent.
     */
    more = backup_router_take_wakeup(&node->backups) || more ||
           (!were_initialized && api_links_all_initialized(&node->api));
    flush(node);
    api_links_start_reads(&node->api);
    /*
     * Physical compaction, which removes compacted history from the engine, runs last so that it
     * does not delay responses.
     */
    MS_TRY(compact(node, &more, err));
    if (more || !applier_prepare_sleep(node->applier) || !api_links_prepare_sleep(&node->api)) {
        return MS_EAGAIN;
    }
    return MS_OK;
}

int store_node_tick(struct store_node *node, struct ms_instant now, struct ms_err *err)
{
    int rc = engine_tick(node->parts.engine, err);

    if (rc == MS_ENOENT) {
        node->abandons_engine_files = true;
        return node_fail(node, MS_EXIT_MEMORY, rc);
    }
    if (rc != MS_OK) {
        return node_engine_failed(node, rc, err);
    }
    if (shortage_has_ended(now)) {
        return node_fail(
            node, MS_EXIT_NO_SPACE,
            ms_err_set(err, MS_ENOSPC, 0, "the disk has space again; restarting to accept writes"));
    }
    if (log_reread_tick(&node->log_reread, now)) {
        return node_fail(node, MS_EXIT_DISK,
                         ms_err_set(err, MS_EIO, 0,
                                    "the lost log entries are readable; restarting to use them"));
    }
    rc = state_reread_tick(&node->state_reread, node->options.page, now, err);
    if (rc != MS_OK) {
        return node_fail(node, MS_EXIT_INTERNAL, rc); /* makes the apids close the placeholder */
    }
    publisher_publish_periodic(&node->publisher);
    backup_router_tick(&node->backups, is_disk_full(node));
    rc = store_node_run(node, now, err);
    if ((rc == MS_OK || rc == MS_EAGAIN) && check_engine_space(node, err) != MS_OK) {
        return MS_ENOSPC;
    }
    return rc;
}

uint64_t store_node_tick_ms(const struct store_node *node)
{
    return node->write_stall.stall.stalls || applier_waits_for_watches(node->applier)
               ? STORE_NODE_STALL_TICK_MS
               : STORE_NODE_TICK_MS;
}

void store_node_take_snapshot(struct store_node *node,
                              const struct ms_control_take_snapshot *request)
{
    if (request->after_index != 0) {
        archiver_request(&node->archiver, request);
    } else {
        backup_router_request(&node->backups, request);
    }
}
