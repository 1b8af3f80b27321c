/*
 * Callbacks through which the member service and the snapshot exchange use the node.
 *
 * Neither module has direct access to the Raft core or the IPC links. Each module receives a table
 * of the functions in this file.
 */
#include <stdio.h>

#include "common/base/clock.h"
#include "raftd/conf/snapshot_conf.h"
#include "raftd/node/private.h"

/*
 * Rate limit for all outgoing snapshots combined. The limit reserves disk and network bandwidth on
 * the leader for its clients.
 */
#define SNAPSHOT_BYTES_PER_SECOND (UINT64_C(64) << 20)

/* ---- members ---- */

static void core_status(void *ctx, struct raft_status *out)
{
    const struct raftd_node *node = ctx;

    raft_status(node->raft, out);
}

static const struct ms_conf_state *applied_membership(void *ctx)
{
    const struct raftd_node *node = ctx;

    return &node->membership.conf;
}

static bool is_established(void *ctx)
{
    const struct raftd_node *node = ctx;
    struct raft_basic_status basic;

    /*
     * Use lead_since only if it belongs to the current term. After an election, it still refers to
     * the previous leader until the node has processed the Raft core's next Ready.
     */
    raft_basic_status(node->raft, &basic);
    return basic.term == node->election.known_term &&
           ms_clock_elapsed_ms(node->election.lead_since, node->now) >=
               node->config.election_timeout_ms;
}

static bool peer_is_active(void *ctx, node_id peer)
{
    const struct raftd_node *node = ctx;

    return health_peer_is_active(&node->health, peer, node->now);
}

static uint64_t advertised_data_id(void *ctx, node_id peer)
{
    const struct raftd_node *node = ctx;

    return admission_data_id(&node->admission, peer);
}

static const char *advertised_client_urls(void *ctx, node_id peer)
{
    struct raftd_node *node = ctx;

    return address_book_client_urls(&node->addresses, peer);
}

static const char *advertised_name(void *ctx, node_id peer)
{
    struct raftd_node *node = ctx;

    return address_book_name(&node->addresses, peer);
}

static uint32_t transfer_rank(void *ctx, const struct raft_progress_status *progress)
{
    const struct raftd_node *node = ctx;

    return leader_policy_rank(&node->policy, progress);
}

static uint32_t applied_cluster_version(void *ctx)
{
    const struct raftd_node *node = ctx;

    return node->version.current;
}

/* Returns true if the change removes this node or demotes it to a learner. */
static bool removes_own_vote(const struct raftd_node *node, const struct raft_conf_change *change)
{
    for (size_t i = 0; i < change->count; i++) {
        if (change->changes[i].id == node->config.id &&
            (change->changes[i].type == RAFT_REMOVE_MEMBER ||
             change->changes[i].type == RAFT_ADD_LEARNER)) {
            return true;
        }
    }
    return false;
}

static int propose_change(void *ctx, const struct raft_conf_change *change)
{
    struct raftd_node *node = ctx;

    if (!node->listening) {
        /*
         * This node is not listening for peers, so other members would be unable to connect to it.
         */
        return MS_EPERM;
    }
    raft_basic_status(node->raft, &node->basic);
    if (removes_own_vote(node, change) &&
        leader_transfer_before_removal(&node->transfer, node->raft, node->now)) {
        /*
         * This change would remove or demote the leader, so the leader is transferring leadership
         * first. Drop the proposal. The request is retried with the next leader.
         */
        return MS_EDROPPED;
    }
    return raft_propose_conf_change(node->raft, change);
}

static int propose_empty(void *ctx)
{
    const struct raft_entry entry = {.type = RAFT_ENTRY_NORMAL};
    struct raftd_node *node = ctx;

    return raft_propose(node->raft, &entry, 1);
}

static int transfer_leader(void *ctx, node_id target)
{
    struct raftd_node *node = ctx;

    return raft_transfer_leader(node->raft, target);
}

static int send_control(void *ctx, node_id to, enum peers_control kind, const uint8_t *data,
                        size_t len_bytes)
{
    const struct raftd_node *node = ctx;

    return peers_network_send_control(&node->options.network, to, kind, data, len_bytes);
}

static void respond_to_member_request(void *ctx, const struct member_requester *requester,
                                      const struct ms_member_response *response, const char *text)
{
    struct raftd_node *node = ctx;

    if (requester->supervisor) {
        struct ms_control_member_response control = {.header = *response};

        (void)snprintf(control.text, sizeof(control.text), "%s", text);
        node->options.on_member_response(node->options.ctx, &control);
    } else {
        const struct api_client_ref ref = {.instance = requester->instance,
                                           .generation = requester->generation};

        api_clients_respond_member(&node->api, ref, response, text);
    }
}

/* ---- snapshots ---- */

static int send_to_storaged(void *ctx, enum ms_ipc_type type, const void *body, size_t body_bytes,
                            const void *payload, size_t payload_bytes)
{
    struct raftd_node *node = ctx;

    /*
     * body_bytes is not needed, because the IPC link derives the body size from the message type.
     */
    (void)body_bytes;
    if (!ms_link_is_open(&node->apply.link) || !node->apply.have_state) {
        return MS_EAGAIN;
    }
    return ms_link_send_payload(&node->apply.link, type, body, payload, payload_bytes);
}

static void report_snapshot(void *ctx, node_id peer, bool failed)
{
    struct raftd_node *node = ctx;

    /*
     * Ignore a failure to report the snapshot result to the core. The peer's next response updates
     * its replication progress anyway.
     */
    (void)raft_report_snapshot(node->raft, peer, failed);
}

static int step_snapshot(void *ctx, const struct raft_message *message)
{
    struct raftd_node *node = ctx;
    struct membership membership;
    int rc;

    /*
     * Validate the membership in the snapshot first, because the core cannot undo a snapshot that
     * it has accepted.
     */
    if (snapshot_conf_decode(message->snapshot, &membership) != MS_OK) {
        return MS_EINVAL;
    }
    rc = raft_step(node->raft, message);
    if (rc == MS_ECORRUPT) {
        return raftd_node_check_step(node, message, rc);
    }
    return rc;
}

static void core_basic_status(void *ctx, struct raft_basic_status *out)
{
    const struct raftd_node *node = ctx;

    raft_basic_status(node->raft, out);
}

static bool has_caught_up(void *ctx, node_id peer, raft_index index)
{
    const struct raftd_node *node = ctx;
    const struct raft_progress_status *progress;
    struct raft_status status;

    raft_status(node->raft, &status);
    progress = membership_progress(&status, peer);
    /*
     * Reaching `index` is not enough, because many more entries can be committed while a large
     * snapshot is transferred. The peer has caught up only once those entries have been sent to it
     * too.
     */
    return progress == NULL || (progress->state == RAFT_PROGRESS_REPLICATE &&
                                progress->match >= index && progress->next > status.basic.commit);
}

/* ---- creation ---- */

int raftd_node_create_modules(struct raftd_node *node)
{
    const struct member_service_options members = {
        .self = node->config.id,
        .incarnation_id = node->options.incarnation_id,
        .election_timeout_ms = node->config.election_timeout_ms,
        .security = ms_config_peer_security(&node->config),
        .allows_quorum_loss = !node->config.strict_reconfig_check,
        .max_learners = node->config.max_learners,
        .calls = {.status = core_status,
                  .membership = applied_membership,
                  .is_connected = peer_is_active,
                  .is_established = is_established,
                  .data_id = advertised_data_id,
                  .client_urls = advertised_client_urls,
                  .name = advertised_name,
                  .placement = raftd_node_advertised_placement,
                  .transfer_rank = transfer_rank,
                  .cluster_version = applied_cluster_version,
                  .propose = propose_change,
                  .transfer = transfer_leader,
                  .propose_empty = propose_empty,
                  .send_control = send_control,
                  .respond = respond_to_member_request,
                  .ctx = node}};
    const struct snapshot_exchange_options snapshots = {.alloc = &node->alloc,
                                                        .network = &node->options.network,
                                                        .bytes_per_second =
                                                            SNAPSHOT_BYTES_PER_SECOND,
                                                        .calls = {.send = send_to_storaged,
                                                                  .report = report_snapshot,
                                                                  .step = step_snapshot,
                                                                  .basic_status = core_basic_status,
                                                                  .has_caught_up = has_caught_up,
                                                                  .ctx = node}};
    int rc = member_service_create(&members, &node->members);

    return rc != MS_OK ? rc : snapshot_exchange_create(&snapshots, &node->snapshots);
}
