#include "raftd/node/changes.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"

/* The problems that keep a member from working, and those that end when it has caught up. */
#define PROBLEMS_UNFIT (MS_PROBLEMS_CANNOT_STORE | MS_PROBLEM_QUARANTINED | MS_PROBLEM_FORKED)
#define PROBLEMS_BEHIND \
    (MS_PROBLEM_NO_LEADER | MS_PROBLEM_LAGGING | MS_PROBLEM_CATCHING_UP | MS_PROBLEM_LOG_CORRUPT)

/*
 * A peer is settled after this many election timeouts, but at most after etcd's five seconds. A new
 * member needs half of that, so that a request can wait for it within its timeout.
 */
#define SETTLE_TIMEOUTS 4u
#define SETTLE_MS_MAX   5000u

/* ---- settled peers ---- */

static struct peer_fitness fitness_of(const struct raftd_changes *changes, node_id id)
{
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX && changes->fitness[i].id != 0; i++) {
        if (changes->fitness[i].id == id) {
            return changes->fitness[i];
        }
    }
    /* The member has joined since the first tick, or this node has started without data. */
    return (struct peer_fitness){
        .id = id, .is_new = changes->fitness[0].id != 0 || changes->env->initial_hard.term == 0};
}

static bool is_settled(const struct raftd_changes *changes, struct peer_fitness fitness)
{
    const uint64_t settle_ms =
        MIN(SETTLE_TIMEOUTS * changes->env->config.election_timeout_ms, SETTLE_MS_MAX);

    return fitness.since.ns != 0 && ms_clock_elapsed_ms(fitness.since, changes->env->now) >=
                                        (fitness.is_new ? settle_ms / 2 : settle_ms);
}

void raftd_changes_tick(struct raftd_changes *changes)
{
    const struct ms_conf_state *conf = &changes->membership->conf;
    struct peer_fitness next[MS_STATUS_MEMBERS_MAX] = {};

    for (uint32_t i = 0; i < conf->member_count; i++) {
        const struct ms_member_report *report =
            member_reports_of(changes->reports, conf->members[i].id, changes->env->now);

        next[i] = fitness_of(changes, conf->members[i].id);
        next[i].is_new |= conf->members[i].data_id == 0;
        if (report == NULL || (report->problems & PROBLEMS_UNFIT) != 0) {
            next[i].since.ns = 0;
        } else if (next[i].since.ns == 0) {
            next[i].since = changes->env->now;
            next[i].is_new &= !next[i].was_fit;
            next[i].was_fit = true;
        }
        next[i].was_settled |= is_settled(changes, next[i]);
    }
    memcpy(changes->fitness, next, sizeof(next));
}

void raftd_changes_peer_lost(struct raftd_changes *changes, node_id peer)
{
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        if (changes->fitness[i].id == peer) {
            changes->fitness[i].since.ns = 0;
        }
    }
}

/* ---- callbacks for the member service ---- */

static void core_status(void *ctx, struct raft_status *out)
{
    const struct raftd_changes *changes = ctx;

    raft_status(changes->env->raft, out);
}

static bool is_established(const struct raftd_changes *changes, raft_term term)
{
    /*
     * Use lead_since only if it belongs to the current term. After an election, it still refers to
     * the previous leader until the node has processed the Raft core's next Ready.
     */
    return term == changes->election->known_term &&
           ms_clock_elapsed_ms(changes->election->lead_since, changes->env->now) >=
               changes->env->config.election_timeout_ms;
}

/* Returns the voters that are missing from the voter_set of a member's report. */
static member_set unreached_by(const struct ms_member_report *report, member_set voters)
{
    member_set unreached = 0;

    for (uint64_t set = report->voter_set; voters != 0; voters &= voters - 1, set >>= 1) {
        unreached |= (set & 1) == 0 ? voters & -voters : 0;
    }
    return unreached;
}

static void observe(void *ctx, const struct raft_status *status, struct member_facts *facts)
{
    const struct raftd_changes *changes = ctx;
    const struct ms_instant now = changes->env->now;

    facts->is_established = is_established(changes, status->basic.term);
    for (size_t i = 0; i < facts->count; i++) {
        const node_id id = changes->membership->conf.members[i].id;
        const struct raft_progress_status *progress = membership_progress(status, id);
        const struct ms_member_report *report = member_reports_of(changes->reports, id, now);
        const uint32_t problems = report != NULL ? report->problems : MS_PROBLEM_CATCHING_UP;
        const struct peer_fitness fitness = fitness_of(changes, id);
        const member_set member = member_at(i);

        if (is_settled(changes, fitness)) {
            facts->settled |= member;
        } else if (fitness.was_settled) {
            facts->returned |= member;
        }
        facts->stopping |= departures_is_stopping(changes->departures, id) ? member : 0;
        facts->released |= departures_is_released(changes->departures, id) ? member : 0;
        if (progress == NULL || (member & facts->released) != 0 ||
            (member != facts->self && !health_peer_is_active(changes->health, id, now))) {
            continue;
        }
        facts->present |= member;
        facts->rank[i] = (uint64_t)leader_policy_rank(changes->policy, progress) << 32 |
                         (UINT32_MAX - MIN(status->basic.last_index - progress->match, UINT32_MAX));
        if (member_reports_is_cut_off(changes->reports, id, now)) {
            continue;
        }
        if ((problems & PROBLEMS_UNFIT) == 0) {
            const bool is_behind =
                (problems & PROBLEMS_BEHIND) != 0 || progress->state == RAFT_PROGRESS_SNAPSHOT;

            *(is_behind ? &facts->recovering : &facts->working) |= member;
        }
        if (member == facts->self) {
            continue;
        }
        if (report != NULL && report->voters_hash == changes->reports->voters_hash) {
            facts->cut_off[i] = unreached_by(report, facts->voters) & ~facts->self;
        } else {
            facts->cut_off[i] = facts->voters & ~facts->self & ~member;
            facts->outdated |= member;
        }
    }
}

static void planned(void *ctx, struct ms_member_wait wait, node_id released)
{
    struct raftd_changes *changes = ctx;

    member_reports_set_wait(changes->reports, wait);
    departures_respond(changes->departures, (enum ms_wait)wait.reason, released);
}

static void advertised(void *ctx, node_id id, struct member_context *out)
{
    struct raftd_changes *changes = ctx;
    const struct ms_member_report *report =
        member_reports_of(changes->reports, id, changes->env->now);

    out->data_id = admission_data_id(changes->admission, id);
    out->placement = report != NULL ? report->placement : (struct ms_placement){0};
    (void)snprintf(out->client_urls, sizeof(out->client_urls), "%s",
                   address_book_client_urls(changes->addresses, id));
    (void)snprintf(out->name, sizeof(out->name), "%s", address_book_name(changes->addresses, id));
}

static bool responds_at(void *ctx, node_id id, const char *urls)
{
    const struct raftd_changes *changes = ctx;

    return address_book_responds_at(changes->addresses, id, urls);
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
    const struct member_service_options options = {.config = &changes->env->config,
                                                   .conf = &changes->membership->conf,
                                                   .cluster_version = &changes->version->current,
                                                   .incarnation_id =
                                                       changes->env->options.incarnation_id,
                                                   .calls = {.status = core_status,
                                                             .observe = observe,
                                                             .planned = planned,
                                                             .advertised = advertised,
                                                             .responds_at = responds_at,
                                                             .propose = propose_change,
                                                             .transfer = transfer_leader,
                                                             .propose_empty = propose_empty,
                                                             .send_control = send_control,
                                                             .respond = respond_to_member_request,
                                                             .ctx = changes}};

    return member_service_create(&options, &changes->service);
}

/* ---- automatic membership ---- */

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
