/*
 * Creates the node's modules and connects them. Also handles the calls from the process, apart from
 * the main loop (loop.c) and the peer events (peers.c).
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "common/node/version.h"
#include "raftd/node/private.h"

/* ---- events of the storage clients ---- */

static void on_written(void *ctx, struct raft_message *message)
{
    struct raftd_node *node = ctx;

    if (node->startup.phase == NODE_BOOTSTRAP) {
        raftd_startup_bootstrapped(&node->startup);
    } else {
        ready_handler_written(&node->ready, message);
    }
}

static void on_conf_durable(void *ctx, raft_index index)
{
    struct raftd_node *node = ctx;

    apply_client_conf_durable(&node->storage.apply, index);
}

static int on_conf_change(void *ctx, const struct raft_entry *entry, struct conf_record *out)
{
    struct raftd_node *node = ctx;

    return raftd_members_change_conf(&node->members, entry, out);
}

static void on_applied(void *ctx, const struct raft_message *message)
{
    struct raftd_node *node = ctx;

    ready_handler_applied(&node->ready, message);
}

/* ---- creation ---- */

static void init_env(struct raftd_env *env, const struct raftd_node_options *options)
{
    const uint64_t tick_ms = options->config->heartbeat_interval_ms;
    const uint64_t ticks = (options->config->election_timeout_ms + tick_ms - 1) / tick_ms;

    env->options = *options;
    env->options.config = NULL;
    env->config = *options->config;
    env->now = options->now;
    env->election_ticks = ticks < 2 ? 2 : ticks;
}

static void init_reports(struct raftd_node *node)
{
    const struct raftd_env *env = &node->env;
    const struct peers_network *network = &env->options.network;

    address_book_init(&node->addresses, &env->config, network, &node->admission);
    disk_pressure_init(&node->disk, env->config.id, network, &node->storage.log);
    history_holds_init(&node->history_holds, env->config.id, network, env->options.page, env->now);
    node->timeline_gossip = (struct timeline_gossip){
        .self = env->config.id, .network = network, .metrics = env->options.metrics};
    node->token_gossip = (struct token_gossip){.self = env->config.id,
                                               .network = network,
                                               .page = env->options.tokens,
                                               .token_ttl_ms = env->config.auth_token_ttl_ms};
    node->health = (struct health){.config = &env->config,
                                   .network = network,
                                   .basic = &env->basic,
                                   .store = &node->storage.store,
                                   .reads = &node->requests.reads,
                                   .reports = &node->reports,
                                   .election_ticks = env->election_ticks};
    node->version.config = &env->config;
    node->version.network = network;
    node->version.basic = &env->basic;
    node->version.conf = &node->members.membership.conf;
    node->version.minimum = MS_CLUSTER_VERSION_MIN;
    node->blockage.reports = &node->reports;
    member_reports_init(&node->reports, &env->config, network);
    status_writer_init(&node->status_writer, env->options.page, env->options.metrics);
}

static void init_leadership(struct raftd_node *node)
{
    /*
     * The leader lease and the queue of client reads both send ReadIndex requests, so they need
     * different requester ids. The queue uses incarnation_id, and the lease uses its bitwise
     * complement.
     */
    read_lease_init(&node->lease, ~node->env.options.incarnation_id,
                    node->env.config.heartbeat_interval_ms, node->env.election_ticks);
    node->transfer = (struct leader_transfer){.config = &node->env.config,
                                              .network = &node->env.options.network,
                                              .basic = &node->env.basic,
                                              .blockage = &node->blockage,
                                              .disk = &node->disk,
                                              .policy = &node->priorities.policy};
    node->election = (struct election){
        .config = &node->env.config, .admission = &node->admission, .basic = &node->env.basic};
    node->election_events = (struct election_events){.config = &node->env.config,
                                                     .network = &node->env.options.network,
                                                     .basic = &node->env.basic,
                                                     .conf = &node->members.membership.conf,
                                                     .transfer = &node->transfer};
    node->priorities = (struct leader_priorities){.config = &node->env.config,
                                                  .network = &node->env.options.network,
                                                  .basic = &node->env.basic,
                                                  .conf = &node->members.membership.conf,
                                                  .reports = &node->reports,
                                                  .health = &node->health,
                                                  .transfer = &node->transfer,
                                                  .election_events = &node->election_events,
                                                  .status_writer = &node->status_writer,
                                                  .metrics = node->env.options.metrics};
    leader_priorities_init(&node->priorities, node->env.election_ticks);
}

/* Initializes the modules that queue work for storaged, the apids and the peers. */
static void init_queues(struct raftd_node *node)
{
    const struct log_client_events log_events = {
        .on_written = on_written, .on_conf_durable = on_conf_durable, .ctx = node};
    const struct apply_client_events apply_events = {
        .on_conf_change = on_conf_change, .on_applied = on_applied, .ctx = node};

    node->snapshots = (struct raftd_snapshots){.env = &node->env,
                                               .apply = &node->storage.apply,
                                               .membership = &node->members.membership,
                                               .reports = &node->reports};
    node->storage = (struct raftd_storage){
        .env = &node->env, .membership = &node->members.membership, .snapshots = &node->snapshots};
    raftd_storage_init(&node->storage, &log_events, &apply_events);
    node->requests = (struct raftd_requests){.env = &node->env,
                                             .storage = &node->storage,
                                             .disk = &node->disk,
                                             .transfer = &node->transfer,
                                             .version = &node->version,
                                             .reports = &node->reports};
    raftd_requests_init(&node->requests);
    node->outbox = (struct raftd_outbox){.env = &node->env,
                                         .store = &node->storage.store,
                                         .lease = &node->lease,
                                         .transfer = &node->transfer,
                                         .election = &node->election,
                                         .requests = &node->requests,
                                         .snapshots = &node->snapshots};
    commit_coalescer_init(&node->outbox.coalescer, &node->env.options.alloc,
                          node->env.options.commit_delay_ms);
    node->departures = (struct departures){
        .env = &node->env, .conf = &node->members.membership.conf, .reports = &node->reports};
    node->succession = (struct succession){.env = &node->env,
                                           .storage = &node->storage,
                                           .admission = &node->admission,
                                           .lease = &node->lease};
    node->changes = (struct raftd_changes){.env = &node->env,
                                           .membership = &node->members.membership,
                                           .admission = &node->admission,
                                           .election = &node->election,
                                           .policy = &node->priorities.policy,
                                           .departures = &node->departures,
                                           .version = &node->version,
                                           .health = &node->health,
                                           .reports = &node->reports,
                                           .addresses = &node->addresses,
                                           .transfer = &node->transfer,
                                           .api = &node->requests.api};
}

/* Initializes the remaining modules. Some borrow the member service or the snapshot exchange. */
static void init_handlers(struct raftd_node *node)
{
    node->flow = (struct raftd_flow){.env = &node->env,
                                     .conf = &node->admission.conf,
                                     .reports = &node->reports,
                                     .blockage = &node->blockage,
                                     .health = &node->health};
    node->relay = (struct lease_relay){
        .env = &node->env, .apply = &node->storage.apply, .api = &node->requests.api};
    node->repair = (struct raftd_repair){.env = &node->env,
                                         .storage = &node->storage,
                                         .transfer = &node->transfer,
                                         .snapshots = &node->snapshots,
                                         .outbox = &node->outbox};
    node->members = (struct raftd_members){.env = &node->env,
                                           .storage = &node->storage,
                                           .requests = &node->requests,
                                           .service = node->changes.service,
                                           .admission = &node->admission,
                                           .addresses = &node->addresses,
                                           .reports = &node->reports,
                                           .status_writer = &node->status_writer,
                                           .lease = &node->lease};
    membership_init(&node->members.membership);
    node->publisher = (struct raftd_publisher){.env = &node->env,
                                               .succession = &node->succession,
                                               .storage = &node->storage,
                                               .requests = &node->requests,
                                               .members = &node->members,
                                               .admission = &node->admission,
                                               .disk = &node->disk,
                                               .health = &node->health,
                                               .blockage = &node->blockage,
                                               .version = &node->version,
                                               .election = &node->election,
                                               .transfer = &node->transfer,
                                               .lease = &node->lease,
                                               .placement = &node->priorities.placement,
                                               .reports = &node->reports,
                                               .status_writer = &node->status_writer};
    node->ready = (struct ready_handler){.env = &node->env,
                                         .disk = &node->disk,
                                         .storage = &node->storage,
                                         .requests = &node->requests,
                                         .outbox = &node->outbox,
                                         .members = &node->members,
                                         .publisher = &node->publisher,
                                         .service = node->changes.service,
                                         .admission = &node->admission,
                                         .health = &node->health,
                                         .election = &node->election,
                                         .election_events = &node->election_events,
                                         .lease = &node->lease};
    node->startup = (struct raftd_startup){.env = &node->env,
                                           .storage = &node->storage,
                                           .members = &node->members,
                                           .publisher = &node->publisher,
                                           .admission = &node->admission,
                                           .election = &node->election,
                                           .election_events = &node->election_events};
    node->links = (struct raftd_links){.env = &node->env,
                                       .storage = &node->storage,
                                       .requests = &node->requests,
                                       .startup = &node->startup,
                                       .repair = &node->repair,
                                       .snapshots = node->snapshots.exchange,
                                       .service = node->changes.service,
                                       .version = &node->version,
                                       .relay = &node->relay,
                                       .epoll_fd = node->epoll_fd};
}

/* The steps of raftd_node_create() that can fail. */
static int create_parts(struct raftd_node *node, const struct raftd_node_options *options,
                        struct ms_err *err)
{
    MS_TRY(admission_init(&node->admission, options->config, options->data_id, options->now, err));
    succession_resume(&node->succession);
    if (raftd_changes_create_service(&node->changes) != MS_OK ||
        raftd_snapshots_create_exchange(&node->snapshots) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the Raft node");
    }
    node->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    return node->epoll_fd < 0 ? ms_err_set(err, MS_EIO, errno, "epoll_create1") : MS_OK;
}

int raftd_node_create(const struct raftd_node_options *options, struct raftd_node **out,
                      struct ms_err *err)
{
    struct raftd_node *node = calloc(1, sizeof(*node));
    int rc;

    if (node == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the Raft node");
    }
    node->epoll_fd = -1;
    init_env(&node->env, options);
    init_queues(node);
    init_reports(node);
    init_leadership(node);
    rc = create_parts(node, options, err);
    init_handlers(node); /* Also after a failure, so that every module can be destroyed. */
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
    member_service_destroy(node->changes.service);
    snapshot_exchange_destroy(node->snapshots.exchange);
    /* Destroy the core first, because it references memory that the other modules own. */
    raft_destroy(node->env.raft);
    ready_handler_fini(&node->ready);
    commit_coalescer_fini(&node->outbox.coalescer);
    raftd_requests_fini(&node->requests);
    raftd_storage_fini(&node->storage);
    if (node->epoll_fd >= 0) {
        (void)close(node->epoll_fd);
    }
    free(node);
}

void raftd_node_set_listening(struct raftd_node *node)
{
    node->env.listening = true;
}

int raftd_node_fd(const struct raftd_node *node)
{
    return node->epoll_fd;
}

/* ---- events from outside ---- */

int raftd_node_attach_link(struct raftd_node *node, const struct ms_link *link,
                           struct ms_instant now, struct ms_err *err)
{
    node->env.now = now;
    return raftd_links_attach(&node->links, link, err);
}

int raftd_node_peer_down(struct raftd_node *node, enum ms_role role, uint32_t instance,
                         struct ms_instant now, struct ms_err *err)
{
    node->env.now = now;
    raftd_links_peer_down(&node->links, role, instance);
    return raftd_failure_status(&node->env, err);
}

bool raftd_node_has_events(const struct raftd_node *node)
{
    return node->has_events;
}

void raftd_node_request_member_change(struct raftd_node *node,
                                      const struct ms_control_member_request *request,
                                      struct ms_instant now)
{
    const struct member_requester requester = {.supervisor = true};

    node->env.now = now;
    node->has_events = true;
    member_service_submit(node->changes.service, &requester, 0, &request->header, request->peer_url,
                          strnlen(request->peer_url, sizeof(request->peer_url)), now);
}

void raftd_node_request_read_index(struct raftd_node *node, const struct ms_read_index *request,
                                   struct ms_instant now)
{
    const struct ms_read_ready rejection = {.request = request->request,
                                            .reason = MS_REJECTED_NO_LEADER};

    node->env.now = now;
    node->has_events = true;
    if (!raftd_has_core(&node->env) || node->requests.draining ||
        read_queue_is_full(&node->requests.reads)) {
        node->env.options.on_read_index_response(node->env.options.ctx, &rejection);
        return;
    }
    read_queue_add_admin(&node->requests.reads, request);
}

void raftd_node_reload(struct raftd_node *node, const struct ms_config *config)
{
    node->env.config.max_cluster_version = config->max_cluster_version;
    node->env.config.slow_request_ms = config->slow_request_ms;
    memcpy(node->env.config.declared, config->declared, sizeof(config->declared));
    memcpy(node->env.config.declared_pairs, config->declared_pairs, sizeof(config->declared_pairs));
    if (raftd_has_core(&node->env)) {
        address_book_update(&node->addresses, node->members.membership.index, &node->status_writer);
    }
    leader_priorities_reload(&node->priorities, config);
}

void raftd_node_drain(struct raftd_node *node)
{
    raftd_requests_drain(&node->requests);
}

bool raftd_node_is_idle(const struct raftd_node *node)
{
    return proposals_is_empty(&node->requests.proposals) && node->storage.log.backlog == 0 &&
           apply_client_is_idle(&node->storage.apply);
}

void raftd_node_begin_shutdown(struct raftd_node *node, struct ms_instant now)
{
    node->env.now = now;
    leader_transfer_begin_shutdown(&node->transfer, node->env.raft, now);
}

bool raftd_node_can_exit(const struct raftd_node *node)
{
    return node->transfer.reason == LEADER_TRANSFER_SHUTTING_DOWN &&
           !(raftd_is_running(&node->env) && leader_transfer_is_possible(&node->transfer));
}

bool raftd_node_is_outdated(const struct raftd_node *node)
{
    return node->is_outdated;
}
