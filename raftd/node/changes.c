#include "raftd/node/changes.h"

#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"

/* ---- callbacks for the member service ---- */

static void core_status(void *ctx, struct raft_status *out)
{
    const struct raftd_changes *changes = ctx;

    raft_status(changes->env->raft, out);
}

static const struct ms_conf_state *applied_membership(void *ctx)
{
    const struct raftd_changes *changes = ctx;

    return &changes->membership->conf;
}

static bool is_established(void *ctx)
{
    const struct raftd_changes *changes = ctx;
    struct raft_basic_status basic;

    /*
     * Use lead_since only if it belongs to the current term. After an election, it still refers to
     * the previous leader until the node has processed the Raft core's next Ready.
     */
    raft_basic_status(changes->env->raft, &basic);
    return basic.term == changes->election->known_term &&
           ms_clock_elapsed_ms(changes->election->lead_since, changes->env->now) >=
               changes->env->config.election_timeout_ms;
}

static bool peer_is_active(void *ctx, node_id peer)
{
    const struct raftd_changes *changes = ctx;

    return departures_is_present(changes->departures, peer);
}

static bool can_store(void *ctx, node_id id)
{
    const struct raftd_changes *changes = ctx;

    return member_reports_can_store(changes->reports, id, changes->env->now);
}

static bool is_stopping(void *ctx, node_id id)
{
    const struct raftd_changes *changes = ctx;

    return departures_is_stopping(changes->departures, id);
}

static uint64_t advertised_data_id(void *ctx, node_id peer)
{
    const struct raftd_changes *changes = ctx;

    return admission_data_id(changes->admission, peer);
}

static const char *advertised_client_urls(void *ctx, node_id peer)
{
    struct raftd_changes *changes = ctx;

    return address_book_client_urls(changes->addresses, peer);
}

static const char *advertised_name(void *ctx, node_id peer)
{
    struct raftd_changes *changes = ctx;

    return address_book_name(changes->addresses, peer);
}

/* Returns the zone and leader priority that a member has reported, or NULL if they are unknown. */
static const struct ms_placement *advertised_placement(void *ctx, node_id id)
{
    const struct raftd_changes *changes = ctx;
    const struct ms_member_report *report =
        member_reports_of(changes->reports, id, changes->env->now);

    return report != NULL && report->placement.is_set != 0 ? &report->placement : NULL;
}

static uint32_t transfer_rank(void *ctx, const struct raft_progress_status *progress)
{
    const struct raftd_changes *changes = ctx;

    return leader_policy_rank(changes->policy, progress);
}

/* Returns true if the change removes this node or demotes it to a learner. */
static bool removes_own_vote(const struct raftd_changes *changes,
                             const struct raft_conf_change *change)
{
    for (size_t i = 0; i < change->count; i++) {
        if (change->changes[i].id == changes->env->config.id &&
            (change->changes[i].type == RAFT_REMOVE_MEMBER ||
             change->changes[i].type == RAFT_ADD_LEARNER)) {
            return true;
        }
    }
    return false;
}

static int propose_change(void *ctx, const struct raft_conf_change *change)
{
    struct raftd_changes *changes = ctx;

    if (!changes->env->listening) {
        /*
         * This node is not listening for peers, so other members would be unable to connect to it.
         */
        return MS_EPERM;
    }
    raft_basic_status(changes->env->raft, &changes->env->basic);
    if (removes_own_vote(changes, change) &&
        leader_transfer_before_removal(changes->transfer, changes->env->raft, changes->env->now)) {
        /*
         * This change would remove or demote the leader, so the leader is transferring leadership
         * first. Drop the proposal. The request is retried with the next leader.
         */
        return MS_EDROPPED;
    }
    return raft_propose_conf_change(changes->env->raft, change);
}

static int propose_empty(void *ctx)
{
    const struct raft_entry entry = {.type = RAFT_ENTRY_NORMAL};
    struct raftd_changes *changes = ctx;

    return raft_propose(changes->env->raft, &entry, 1);
}

static int transfer_leader(void *ctx, node_id target)
{
    struct raftd_changes *changes = ctx;

    return raft_transfer_leader(changes->env->raft, target);
}

static int send_control(void *ctx, node_id to, enum peers_control kind, const uint8_t *data,
                        size_t len_bytes)
{
    const struct raftd_changes *changes = ctx;

    return peers_network_send_control(&changes->env->options.network, to, kind, data, len_bytes);
}

static void respond_to_member_request(void *ctx, const struct member_requester *requester,
                                      const struct ms_member_response *response, const char *text)
{
    struct raftd_changes *changes = ctx;

    if (requester->supervisor) {
        struct ms_control_member_response control = {.header = *response};

        (void)snprintf(control.text, sizeof(control.text), "%s", text);
        changes->env->options.on_member_response(changes->env->options.ctx, &control);
    } else {
        const struct api_client_ref ref = {.instance = requester->instance,
                                           .generation = requester->generation};

        api_clients_respond_member(changes->api, ref, response, text);
    }
}

int raftd_changes_create_service(struct raftd_changes *changes)
{
    const struct member_service_options options = {
        .self = changes->env->config.id,
        .incarnation_id = changes->env->options.incarnation_id,
        .election_timeout_ms = changes->env->config.election_timeout_ms,
        .security = ms_config_peer_security(&changes->env->config),
        .allows_quorum_loss = !changes->env->config.strict_reconfig_check,
        .max_learners = changes->env->config.max_learners,
        .declared = changes->env->config.declared,
        .calls = {.status = core_status,
                  .membership = applied_membership,
                  .is_connected = peer_is_active,
                  .can_store = can_store,
                  .is_stopping = is_stopping,
                  .is_established = is_established,
                  .data_id = advertised_data_id,
                  .client_urls = advertised_client_urls,
                  .name = advertised_name,
                  .placement = advertised_placement,
                  .transfer_rank = transfer_rank,
                  .propose = propose_change,
                  .transfer = transfer_leader,
                  .propose_empty = propose_empty,
                  .send_control = send_control,
                  .respond = respond_to_member_request,
                  .ctx = changes}};

    return member_service_create(&options, &changes->service);
}

/* ---- automatic membership ---- */

void raftd_changes_tick(struct raftd_changes *changes)
{
    struct raftd_env *env = changes->env;

    raft_basic_status(env->raft, &env->basic);
    if (env->basic.state != RAFT_STATE_LEADER || !is_established(changes)) {
        return;
    }
    if (env->config.declared[0] != '\0' &&
        departures_is_present(changes->departures, env->config.id)) {
        member_service_converge(changes->service, env->now);
    }
    departures_lead(changes->departures);
}

/* Returns true if the sender is allowed to make this request for automatic membership. */
static bool is_authorized(const struct raftd_changes *changes, const struct peer_connection *sender,
                          const struct auto_request *request)
{
    const struct ms_conf_state *conf = &changes->membership->conf;

    if (request->operation != AUTO_RESIZE) {
        return peers_may_act_for(sender, request->urls);
    }
    for (uint32_t i = 0; i < conf->member_count; i++) {
        if (peers_may_act_for(sender, conf->members[i].peer_url)) {
            return true;
        }
    }
    return false;
}

bool raftd_changes_respond_auto(struct raftd_changes *changes, const struct peer_connection *sender,
                                const struct auto_request *request, struct auto_response *out)
{
    const struct ms_conf_member *self =
        membership_find(&changes->membership->conf, changes->env->config.id);
    struct raft_basic_status basic;

    if (!ms_peer_urls_overlap(request->target, changes->admission->own_url) &&
        (self == NULL || !ms_peer_urls_overlap(request->target, self->peer_url))) {
        out->state = AUTO_OTHER_NODE;
        return false;
    }
    if (!raftd_is_running(changes->env) || admission_is_joining(changes->admission) ||
        self == NULL) {
        out->state = AUTO_OUTSIDE;
        return false;
    }
    raft_basic_status(changes->env->raft, &basic);
    out->conf = changes->membership->conf;
    out->index = changes->membership->index;
    if (basic.state != RAFT_STATE_LEADER) {
        out->state = basic.lead != 0 ? AUTO_FOLLOWER : AUTO_LEADERLESS;
        return false;
    }
    out->state = AUTO_LEADER;
    if (request->operation == AUTO_QUERY) {
        return false;
    }
    if (!changes->env->config.auto_membership) {
        (void)snprintf(out->text, sizeof(out->text), "the leader runs without --auto-membership");
    } else if (!is_authorized(changes, sender, request)) {
        (void)snprintf(out->text, sizeof(out->text),
                       "--peer-tls-cert is not valid for the host of %s",
                       request->operation != AUTO_RESIZE ? "this node's peer URL" : "any member");
    } else {
        if (member_service_handle_auto(changes->service, request, changes->env->now, out)) {
            ms_metrics_add(changes->env->options.metrics, MS_METRIC_MEMBER_REPLACEMENTS, 1);
        }
        return true;
    }
    return false;
}
