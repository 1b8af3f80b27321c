/*
 * Creation, destruction, main loop and ticks of the node.
 *
 * Each iteration of raftd_node_run receives messages from storaged and the apids, passes requests
 * to the Raft core, sends the core's output and wakes sleeping receivers. Peer messages are passed
 * to raft_step() as they arrive, before the iteration starts. An iteration handles everything that
 * is waiting, so the number of system calls per message falls as the load rises.
 */
#include "raftd/node/private.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/config/memory_budget.h"
#include "common/kv/command.h"

/* Maximum number of iterations before raftd_node_run returns to the event loop. */
#define ITERATIONS_MAX 16u

/* ---- creation ---- */

static void on_written(void *ctx, struct raft_message *message)
{
    struct raftd_node *node = ctx;

    if (node->phase == NODE_BOOTSTRAP) {
        admission_set_bootstrapping(&node->admission, true);
        raftd_node_create_core(node);
    } else {
        raftd_node_written(node, message);
    }
}

static void on_conf_durable(void *ctx, raft_index index)
{
    struct raftd_node *node = ctx;

    apply_client_conf_durable(&node->apply, index);
}

/* Initializes all parts of the node that need no system resources. */
static void init(struct raftd_node *node, const struct raftd_node_options *options)
{
    const struct log_client_events log_events = {
        .on_written = on_written, .on_conf_durable = on_conf_durable, .ctx = node};
    const struct apply_client_events apply_events = {
        .on_conf_change = raftd_node_change_conf, .on_applied = raftd_node_applied, .ctx = node};
    const uint64_t tick_ms = options->config->heartbeat_interval_ms;
    const uint64_t ticks = (options->config->election_timeout_ms + tick_ms - 1) / tick_ms;

    node->options = *options;
    node->options.config = NULL;
    node->config = *options->config;
    node->now = options->now;
    node->alloc = options->alloc;
    node->epoll_fd = -1;
    node->election_ticks = ticks < 2 ? 2 : ticks;
    node->log_first_index = 1;
    node->recent_bytes_in_cluster = ms_memory_budget_of(options->config).recent_entries_bytes;
    entry_store_init(&node->store, &node->alloc, NODE_RECENT_BYTES_ALONE);
    log_reader_init(&node->reader, &node->alloc);
    log_client_init(&node->log, &node->alloc, &log_events);
    apply_client_init(&node->apply, &node->alloc, &apply_events);
    api_clients_init(&node->api);
    proposals_init(&node->proposals, &node->alloc);
    read_queue_init(&node->reads, options->incarnation_id);
    node->reads.on_admin_response = options->on_read_index_response;
    node->reads.ctx = options->ctx;
    /*
     * The leader lease and the queue of client reads both send ReadIndex requests, so they need
     * different requester ids. The queue uses incarnation_id, and the lease uses its bitwise
     * complement.
     */
    read_lease_init(&node->lease, ~options->incarnation_id, tick_ms, node->election_ticks);
    address_book_init(&node->addresses, &node->config, &node->options.network, &node->admission);
    disk_pressure_init(&node->disk, node->config.id, &node->options.network, &node->log);
    history_holds_init(&node->history_holds, node->config.id, &node->options.network,
                       node->options.page, node->now);
    node->token_gossip = (struct token_gossip){.self = node->config.id,
                                               .network = &node->options.network,
                                               .page = node->options.tokens,
                                               .token_ttl_ms = node->config.auth_token_ttl_ms};
    node->health = (struct health){.config = &node->config,
                                   .network = &node->options.network,
                                   .basic = &node->basic,
                                   .store = &node->store,
                                   .reads = &node->reads,
                                   .election_ticks = node->election_ticks};
    node->transfer = (struct leader_transfer){.config = &node->config,
                                              .network = &node->options.network,
                                              .basic = &node->basic,
                                              .disk = &node->disk,
                                              .policy = &node->policy};
    leader_policy_init(&node->policy, (uint32_t)node->election_ticks);
    node->placement = ms_placement_of(node->config.zone, node->config.leader_priority);
    node->election = (struct election){
        .config = &node->config, .admission = &node->admission, .basic = &node->basic};
    node->election_events = (struct election_events){.config = &node->config,
                                                     .network = &node->options.network,
                                                     .basic = &node->basic,
                                                     .conf = &node->membership.conf,
                                                     .transfer = &node->transfer};
    membership_init(&node->membership);
    node->version.config = &node->config;
    node->version.network = &node->options.network;
    node->version.basic = &node->basic;
    node->version.conf = &node->membership.conf;
    member_reports_init(&node->reports, &node->config, &node->options.network);
    status_writer_init(&node->status_writer, options->page, options->metrics);
    commit_coalescer_init(&node->commit_coalescer, &node->alloc, options->commit_delay_ms);
}

int raftd_node_create(const struct raftd_node_options *options, struct raftd_node **out,
                      struct ms_err *err)
{
    struct raftd_node *node = calloc(1, sizeof(*node));
    int rc;

    if (node == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the Raft node");
    }
    init(node, options);
    rc = admission_init(&node->admission, options->config, options->data_id, options->now, err);
    if (rc == MS_OK && raftd_node_create_modules(node) != MS_OK) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the Raft node");
    }
    if (rc == MS_OK) {
        node->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
        if (node->epoll_fd < 0) {
            rc = ms_err_set(err, MS_EIO, errno, "epoll_create1");
        }
    }
    if (rc != MS_OK) {
        raftd_node_destroy(node);
        return rc;
    }
    *out = node;
    return MS_OK;
}

void raftd_node_destroy(struct raftd_node *node)
{
    if (node == NULL) {
        return;
    }
    member_service_destroy(node->members);
    snapshot_exchange_destroy(node->snapshots);
    /* Destroy the core first, because it references memory that the other modules own. */
    raft_destroy(node->raft);
    raft_message_release(&node->alloc, &node->held_response);
    commit_coalescer_fini(&node->commit_coalescer);
    log_client_fini(&node->log);
    apply_client_fini(&node->apply);
    api_clients_fini(&node->api);
    proposals_fini(&node->proposals);
    log_reader_fini(&node->reader);
    entry_store_fini(&node->store);
    if (node->epoll_fd >= 0) {
        (void)close(node->epoll_fd);
    }
    free(node);
}

void raftd_node_set_listening(struct raftd_node *node)
{
    node->listening = true;
}

int raftd_node_fd(const struct raftd_node *node)
{
    return node->epoll_fd;
}

/* ---- work ---- */

static void reject_pending(struct raftd_node *node, bool all, enum ms_reject_reason reason)
{
    size_t rejected = proposals_reject(&node->proposals, node->now, all, reason, &node->api);

    ms_metrics_add(node->options.metrics, MS_METRIC_RAFT_PROPOSALS_REJECTED, rejected);
    read_queue_reject(&node->reads, node->now, all, &node->api);
}

/*
 * Rejects pending proposals and reads while there is no leader. Once there has been no leader for
 * an election timeout, all of them are rejected. Until then, only those past their deadline are.
 *
 * A sole voter always lets requests wait until their deadline, because it will become leader as
 * soon as its disk write completes.
 */
static void reject_if_leaderless(struct raftd_node *node)
{
    uint64_t leaderless_ms;

    if (node->basic.lead != 0) {
        return;
    }
    leaderless_ms = ms_clock_elapsed_ms(node->election.leaderless_since, node->now);
    reject_pending(node,
                   !node->basic.sole_voter && leaderless_ms > node->config.election_timeout_ms,
                   MS_REJECTED_NO_LEADER);
}

/*
 * Rejects all pending requests because this node has been removed from the cluster.
 *
 * Forwarding the requests to the leader would be unsafe. The leader stops replicating to this node,
 * so a command could take effect without this node learning the result. Commands that were already
 * forwarded can still complete, but only until this node applies its own removal.
 */
static void reject_as_removed(struct raftd_node *node)
{
    reject_pending(node, true,
                   raftd_node_has_applied_removal(node) ? MS_REJECTED_REMOVED
                                                        : MS_REJECTED_NO_LEADER);
}

/* Runs one iteration of the main loop. Returns true if there might be more work. */
static bool run_iteration(struct raftd_node *node)
{
    bool more = raftd_node_receive(node);

    raftd_node_start(node);
    if (node->phase == NODE_RUNNING) {
        disk_pressure_update(&node->disk, node->raft, node->basic.state == RAFT_STATE_LEADER,
                             &node->admission.conf);
    }
    if (node->has_deferred_proposals && !node->log.write_stalled) {
        node->has_deferred_proposals = false;
        api_clients_proposals_lost(&node->api, node->basic.term);
    }
    raftd_node_receive_work(node);
    if (raftd_node_is_running(node)) {
        if (node->removed_at.ns != 0) {
            reject_as_removed(node);
        } else {
            raftd_node_submit(node);
            reject_if_leaderless(node);
        }
        member_service_run(node->members, node->now);
    }
    if (raftd_node_is_running(node)) {
        raftd_node_do_ready(node);
        raftd_node_raise_version(node);
        raftd_node_publish(node);
        raftd_node_report_ready(node);
    }
    /* Send to storaged first, because a disk write takes longer than sending to the peers. */
    raftd_node_send(node);
    raftd_node_send_commit_updates(node);
    node->options.network.flush(node->options.network.peers);
    /*
     * Check for work again, because the sends above can create new work. For example, a storage
     * operation that needs no response from storaged completes as soon as it is sent.
     */
    return more || raftd_node_has_pending_work(node) ||
           (node->phase == NODE_RUNNING && raft_has_ready(node->raft));
}

int raftd_node_run(struct raftd_node *node, struct ms_instant now, struct ms_err *err)
{
    bool more = true;

    node->now = now;
    node->has_events = false;
    raftd_node_clear_doorbells(node);
    for (uint32_t i = 0; i < ITERATIONS_MAX && more && node->failure.status == MS_OK; i++) {
        more = run_iteration(node) || !raftd_node_prepare_sleep(node);
    }
    if (node->failure.status != MS_OK) {
        return raftd_node_failure_status(node, err);
    }
    return more ? MS_EAGAIN : MS_OK;
}

int raftd_node_wait_ms(const struct raftd_node *node, struct ms_instant now)
{
    const int commit_ms = commit_coalescer_wait_ms(&node->commit_coalescer, now);
    const int snapshots_ms = snapshot_exchange_wait_ms(node->snapshots, now);

    return commit_ms < 0 || (snapshots_ms >= 0 && snapshots_ms < commit_ms) ? snapshots_ms
                                                                            : commit_ms;
}

/* ---- ticks ---- */

static void publish_progress(struct raftd_node *node)
{
    struct ms_member_metrics members[RAFT_MEMBERS_MAX];
    struct raft_status status;

    raft_status(node->raft, &status);
    for (size_t i = 0; i < status.progress_count; i++) {
        const struct raft_progress_status *member = &status.progress[i];
        const raft_index commit = status.basic.commit;

        members[i] = (struct ms_member_metrics){
            .id = member->id,
            .lag_entries = commit > member->match ? commit - member->match : 0,
            .is_connected = member->id == status.basic.id ||
                            peers_network_is_connected(&node->options.network, member->id),
        };
    }
    ms_metrics_set_members(node->options.metrics, members, status.progress_count);
}

/*
 * Runs the periodic checks and calls raft_tick(). While the disk is stalled, raft_tick() is
 * skipped, so that the node neither campaigns nor renews its leader lease.
 */
static void handle_tick(struct raftd_node *node)
{
    bool stalled;
    int rc = MS_OK;

    raft_basic_status(node->raft, &node->basic);
    election_events_update(&node->election_events, node->now);
    raftd_node_observe_transfers(node);
    health_tick(&node->health, node->raft, log_client_pending_ms(&node->log, node->now),
                node->log.have_state);
    /*
     * Keep ticking the core of a sole voter even while its disk is stalled, because no other node
     * could take over as leader.
     */
    stalled = node->health.log_stalled && !node->basic.sole_voter;
    history_holds_tick(&node->history_holds, &node->admission.conf,
                       stalled || disk_pressure_local_level(&node->disk) == MS_LOG_SPACE_FULL,
                       node->now);
    token_gossip_tick(&node->token_gossip, &node->admission.conf, node->now);
    election_allow_retry(&node->election);
    if (stalled) {
        read_lease_revoke(&node->lease);
    } else if (!admission_elections_disabled(&node->admission, node->now)) {
        rc = raft_tick(node->raft);
        if (rc == MS_OK && node->config.read_mode == MS_READ_LEASE) {
            rc = read_lease_renew(&node->lease, node->raft, &node->basic, node->now);
        }
    }
    if (raftd_node_check(node, rc, "raft core failed to handle a tick") != MS_OK) {
        return;
    }
    leader_transfer_tick(&node->transfer, node->raft, stalled, node->now);
    raftd_node_check_removal(node);
    publish_progress(node);
    raftd_node_sample_health(node);
    raftd_node_tick_placement(node);
    read_queue_retry_after(&node->reads, node->now, node->config.election_timeout_ms);
    if (node->basic.lead != 0) {
        /*
         * Request a read index for raftd's own use, to learn the cluster's commit index. The call
         * is repeated on each tick, because a rejected request is not retried automatically.
         */
        read_queue_add_local(&node->reads);
    }
    if (node->repropose_at.ns != 0 && node->now.ns >= node->repropose_at.ns) {
        raftd_node_send_proposals_lost(node);
    }
    raftd_node_request_repair(node);
    snapshot_exchange_tick(node->snapshots, node->now);
    /*
     * Tell storaged whether a follower is out of disk space. If so,
     * storaged keeps less MVCC history, so that snapshots become small enough to fit on that
     * follower's disk.
     */
    ms_status_set(&node->options.page->raftd.has_full_follower,
                  node->basic.state == RAFT_STATE_LEADER &&
                      (disk_pressure_has_full_peer(&node->disk) ||
                       snapshot_exchange_receiver_is_full(node->snapshots)));
}

/* ---- events from outside ---- */

bool raftd_node_has_events(const struct raftd_node *node)
{
    return node->has_events;
}

int raftd_node_tick(struct raftd_node *node, struct ms_instant now, struct ms_err *err)
{
    node->now = now;
    if (node->failure.status == MS_OK) {
        raftd_node_check_member_status(node);
    }
    if (raftd_node_is_running(node)) {
        /*
         * Read storaged's acknowledgments first. Otherwise writes that have already finished could
         * make the disk look stalled.
         */
        (void)raftd_node_receive(node);
        handle_tick(node);
        raftd_node_check_url(node);
        if (node->has_new_contacts) {
            node->has_new_contacts = false;
            address_book_update(&node->addresses, node->membership.index, &node->status_writer);
        }
        address_book_send_gossip(&node->addresses, now);
    }
    return raftd_node_failure_status(node, err);
}

void raftd_node_request_member_change(struct raftd_node *node,
                                      const struct ms_control_member_request *request,
                                      struct ms_instant now)
{
    const struct member_requester requester = {.supervisor = true};

    node->now = now;
    node->has_events = true;
    member_service_submit(node->members, &requester, 0, &request->header, request->peer_url,
                          strnlen(request->peer_url, sizeof(request->peer_url)), now);
}

void raftd_node_request_read_index(struct raftd_node *node, const struct ms_read_index *request,
                                   struct ms_instant now)
{
    const struct ms_read_ready rejection = {.request = request->request,
                                            .reason = MS_REJECTED_NO_LEADER};

    node->now = now;
    node->has_events = true;
    if (node->phase != NODE_RUNNING || node->draining || read_queue_is_full(&node->reads)) {
        node->options.on_read_index_response(node->options.ctx, &rejection);
        return;
    }
    read_queue_add_admin(&node->reads, request);
}

void raftd_node_reload(struct raftd_node *node, const struct ms_config *config)
{
    node->config.max_cluster_version = config->max_cluster_version;
    node->placement = ms_placement_of(config->zone, config->leader_priority);
}

void raftd_node_drain(struct raftd_node *node)
{
    node->draining = true;
}

bool raftd_node_is_idle(const struct raftd_node *node)
{
    return proposals_is_empty(&node->proposals) && node->log.backlog == 0 &&
           apply_client_is_idle(&node->apply);
}

struct ms_busy_poll_load raftd_node_commit_load(const struct raftd_node *node)
{
    const struct raft_basic_status *basic = &node->basic;

    return (struct ms_busy_poll_load){
        .started = basic->last_index,
        .in_flight = basic->state == RAFT_STATE_LEADER ? basic->last_index - basic->commit : 0};
}

void raftd_node_begin_shutdown(struct raftd_node *node, struct ms_instant now)
{
    node->now = now;
    leader_transfer_begin_shutdown(&node->transfer, node->raft, now);
}

bool raftd_node_can_exit(const struct raftd_node *node)
{
    return node->transfer.reason == LEADER_TRANSFER_SHUTTING_DOWN &&
           !(raftd_node_is_running(node) && leader_transfer_is_possible(&node->transfer));
}
