/*
 * The requesting side of the member service, and the dispatch of its peer control messages.
 * service.h describes the protocol.
 */
#include "raftd/member/service.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/wire.h"
#include "common/node/node_id.h"
#include "common/status/member_names.h"
#include "raftd/conf/membership.h"
#include "raftd/member/converge.h"
#include "raftd/member/leader.h"
#include "raftd/member/request_codec.h"
#include "raftd/member/rules.h"

/*
 * How many times per election timeout the service does its periodic work. It retries temporarily
 * rejected requests and, on the leader, runs the planner.
 */
#define PAUSES_PER_TIMEOUT 10u

/*
 * A pending membership request that was made on this node.
 *
 * If sent_term is not 0, the request was sent to the leader of that term, and its result is not
 * known yet. That leader might already have proposed the change. If done_index is not 0, the
 * request completes when that log index is applied.
 */
struct request {
    bool used;
    struct member_requester requester;
    uint64_t number; /* Request number chosen by the requester. */
    struct member_request_id id;
    struct member_goal goal;
    struct ms_instant deadline;
    uint32_t attempt;
    node_id sent_to;
    raft_term sent_term;
    bool was_resent; /* The request was sent more than once to the leader of sent_term. */
    struct ms_instant sent_at;
    raft_index done_index;
    struct ms_instant retry_at;
    enum ms_member_code code; /* Result code of this request's last temporary rejection. */
    char text[MS_MEMBER_TEXT_BYTES];
};

struct member_service {
    struct member_service_options options;
    /* Last sequence number that was assigned to a request from the supervisor. */
    uint64_t supervisor_seq;
    size_t count;
    struct request requests[MEMBER_SERVICE_REQUESTS_MAX];
    struct member_leader leader;
    raft_index applied;
    raft_term applied_term;
    raft_index changed; /* Log index of the last membership change. */
    bool leaderless;
    struct ms_instant leaderless_since;
    struct ms_instant register_at;
};

/* ---- creation ---- */

int member_service_create(const struct member_service_options *options, struct member_service **out)
{
    struct member_service *service = calloc(1, sizeof(*service));

    if (service == NULL) {
        return MS_ENOMEM;
    }
    service->options = *options;
    member_leader_init(&service->leader, &service->options);
    *out = service;
    return MS_OK;
}

void member_service_destroy(struct member_service *service)
{
    free(service);
}

static uint64_t pause_ms(const struct member_service *service)
{
    uint64_t ms = service->options.config->election_timeout_ms / PAUSES_PER_TIMEOUT;

    return ms > 0 ? ms : 1;
}

/* Returns the core's status as of the last member_leader_refresh. */
static const struct raft_basic_status *basic_of(const struct member_service *service)
{
    return &service->leader.status.basic;
}

static struct request *find_request(struct member_service *service,
                                    const struct member_request_id *id)
{
    for (size_t i = 0; i < MEMBER_SERVICE_REQUESTS_MAX; i++) {
        if (service->requests[i].used && member_request_id_equal(&service->requests[i].id, id)) {
            return &service->requests[i];
        }
    }
    return NULL;
}

/* ---- responses to local requests ---- */

static void send_response(struct member_service *service, const struct request *request,
                          enum ms_member_code code, const char *text)
{
    const struct ms_member_response response = {
        .request = request->number, .id = request->goal.id, .code = (uint32_t)code};

    service->options.calls.respond(service->options.calls.ctx, &request->requester, &response,
                                   text);
}

static void finish_request(struct member_service *service, struct request *request,
                           enum ms_member_code code, const char *text)
{
    const struct request done = *request;
    char copy[MS_MEMBER_TEXT_BYTES];

    /* Copy `text`, because it might point into the request, which is about to be cleared. */
    (void)snprintf(copy, sizeof(copy), "%s", text);
    *request = (struct request){0};
    service->count--;
    send_response(service, &done, code, copy);
}

/* Schedules a retry of a request that was rejected temporarily. */
static void postpone(struct member_service *service, struct request *request,
                     enum ms_member_code code, const char *text, struct ms_instant now)
{
    request->sent_term = 0;
    request->retry_at = ms_clock_add_ms(now, pause_ms(service));
    request->code = code;
    (void)snprintf(request->text, sizeof(request->text), "%s", text);
}

/*
 * Handles the leader's result for the latest attempt of a membership request. The leader can be
 * this node or a remote node.
 */
static void handle_outcome(struct member_service *service, struct request *request,
                           const struct member_outcome *outcome, struct ms_instant now)
{
    if (outcome->code == MS_MEMBER_NO_LEADER && request->was_resent) {
        /*
         * Keep waiting instead of retrying. The responding node is no longer the leader, but it
         * may have proposed an earlier attempt, which can still be committed.
         */
        return;
    }
    if (outcome->code == MS_MEMBER_BUSY || outcome->code == MS_MEMBER_NO_LEADER) {
        postpone(service, request, outcome->code, outcome->text, now);
    } else if (outcome->code != MS_MEMBER_OK) {
        finish_request(service, request, outcome->code, outcome->text);
    } else if (outcome->index != 0) {
        if (outcome->index <= service->applied) {
            finish_request(service, request, MS_MEMBER_OK, "");
        } else {
            request->done_index = outcome->index;
        }
    }
}

/* ---- leader side ---- */

static void send_peer_response(struct member_service *service, node_id to,
                               const struct member_request_id *id, uint32_t attempt,
                               const struct member_outcome *outcome)
{
    struct member_peer_response peer_response = {
        .id = *id, .attempt = attempt, .code = outcome->code, .index = outcome->index};
    uint8_t bytes[MEMBER_CODEC_BYTES_MAX];

    (void)snprintf(peer_response.text, sizeof(peer_response.text), "%s", outcome->text);
    /* If the response is lost, the requester retries. */
    (void)service->options.calls.send_control(service->options.calls.ctx, to,
                                              PEERS_CONTROL_MEMBER_RESPONSE, bytes,
                                              member_codec_encode_response(&peer_response, bytes));
}

/*
 * If this leader failed to complete a requested leadership transfer, sends a rejection to the
 * requester.
 */
static void check_transfer(struct member_service *service, struct ms_instant now)
{
    struct member_transfer transfer;
    struct member_outcome outcome;
    struct request *request;

    if (!member_leader_transfer_failed(&service->leader, &transfer)) {
        return;
    }
    member_outcome_set(&outcome, MS_MEMBER_NOT_READY,
                       "member %s did not become leader within an election timeout",
                       MS_MEMBER(transfer.target));
    if (transfer.requester != service->options.config->id) {
        send_peer_response(service, transfer.requester, &transfer.id, transfer.attempt, &outcome);
        return;
    }
    request = find_request(service, &transfer.id);
    if (request != NULL) {
        handle_outcome(service, request, &outcome, now);
    }
}

/* ---- requester side ---- */

void member_service_submit(struct member_service *service, const struct member_requester *requester,
                           uint64_t client_id, const struct ms_member_request *request,
                           const char *url, size_t url_bytes, struct ms_instant now)
{
    struct request pending = {
        .used = true,
        .requester = *requester,
        .number = request->request,
        .goal = {.operation = (enum ms_member_operation)request->operation, .id = request->id},
        .deadline = {.ns = request->deadline_ns},
        .retry_at = now,
        .code = MS_MEMBER_NO_LEADER,
        .text = "no leader is known"};
    struct ms_wire wire = ms_wire_reader(url, url_bytes);
    char text[MS_MEMBER_TEXT_BYTES];

    ms_wire_text_rest(&wire, pending.goal.peer_url, sizeof(pending.goal.peer_url));
    if (wire.has_failed || !member_context_is_text(pending.goal.peer_url, false)) {
        send_response(service, &pending, MS_MEMBER_INVALID,
                      "the peer URL is too long or contains invalid characters");
        return;
    }
    if (ms_member_is_add(pending.goal.operation) && pending.goal.id == 0) {
        pending.goal.id = ms_node_id_generate();
    }
    if (member_rules_check(&pending.goal, ms_config_peer_security(service->options.config), text) !=
        MS_MEMBER_OK) {
        send_response(service, &pending, MS_MEMBER_INVALID, text);
        return;
    }
    pending.id = (struct member_request_id){.client_id = client_id, .seq = request->request};
    if (client_id == 0) {
        pending.id.client_id = service->options.incarnation_id;
        pending.id.seq = ++service->supervisor_seq;
    }
    if (find_request(service, &pending.id) != NULL) {
        /*
         * The requester resent this request on a new IPC link, and the original request is still
         * pending.
         */
        return;
    }
    for (size_t i = 0; i < MEMBER_SERVICE_REQUESTS_MAX; i++) {
        if (!service->requests[i].used) {
            service->requests[i] = pending;
            service->count++;
            return;
        }
    }
    send_response(service, &pending, MS_MEMBER_BUSY, "too many membership requests are pending");
}

static void send_to_leader(struct member_service *service, struct request *request,
                           struct ms_instant now)
{
    const struct raft_basic_status *basic = basic_of(service);
    struct member_peer_request peer_request;
    uint8_t bytes[MEMBER_CODEC_BYTES_MAX];
    char text[MS_MEMBER_TEXT_BYTES];

    request->was_resent = request->sent_term != 0;
    request->attempt++;
    request->sent_to = basic->lead;
    request->sent_term = basic->term;
    request->sent_at = now;
    peer_request = (struct member_peer_request){
        .id = request->id, .attempt = request->attempt, .term = basic->term, .goal = request->goal};
    if (basic->lead == service->options.config->id) {
        struct member_outcome outcome;

        member_leader_decide(&service->leader, service->options.config->id, &peer_request,
                             service->applied, &outcome);
        handle_outcome(service, request, &outcome, now);
        member_leader_refresh(&service->leader, now);
        return;
    }
    if (service->options.calls.send_control(
            service->options.calls.ctx, basic->lead, PEERS_CONTROL_MEMBER_REQUEST, bytes,
            member_codec_encode_request(&peer_request, bytes)) != MS_OK &&
        !request->was_resent) {
        (void)snprintf(text, sizeof(text), "the leader, member %s, cannot be reached",
                       MS_MEMBER(basic->lead));
        postpone(service, request, MS_MEMBER_NO_LEADER, text, now);
    }
}

/*
 * Completes a request for a leadership transfer once a new term has begun and its leader is known.
 * The result depends on which member became leader.
 */
static void check_new_leader(struct member_service *service, struct request *request)
{
    const struct raft_basic_status *basic = basic_of(service);
    char text[MS_MEMBER_TEXT_BYTES];

    if (basic->lead == 0) {
        return; /* The new leader is not known yet. */
    }
    if (basic->lead == request->goal.id ||
        (request->goal.id == 0 && basic->lead != request->sent_to)) {
        finish_request(service, request, MS_MEMBER_OK, "");
        return;
    }
    (void)snprintf(text, sizeof(text), "member %s became leader instead", MS_MEMBER(basic->lead));
    finish_request(service, request, MS_MEMBER_NOT_READY, text);
}

static void expire(struct member_service *service, struct request *request)
{
    if (request->sent_term != 0) {
        finish_request(service, request, MS_MEMBER_UNKNOWN,
                       "the deadline passed: the change may or may not take effect");
    } else {
        finish_request(service, request, request->code, request->text);
    }
}

/*
 * Advances one membership request. Depending on its state, the request times out, is sent, or is
 * sent again.
 */
static void advance(struct member_service *service, struct request *request, struct ms_instant now)
{
    const struct raft_basic_status *basic = basic_of(service);
    uint64_t timeout_ms = service->options.config->election_timeout_ms;

    if (request->deadline.ns <= now.ns) {
        expire(service, request);
        return;
    }
    if (request->done_index != 0) {
        return;
    }
    if (request->sent_term != 0 && request->goal.operation == MS_MEMBER_TRANSFER &&
        basic->term > request->sent_term) {
        check_new_leader(service, request);
        return;
    }
    if (request->sent_term != 0 && service->applied_term > request->sent_term) {
        /*
         * Send the request again, because the change was lost. Log entries are ordered by term, and
         * this node has applied an entry of a later term than the request's. If the change had been
         * committed, the node would have applied it by now.
         */
        request->sent_term = 0;
        request->retry_at = now;
    }
    if (request->sent_term != 0) {
        if (basic->lead == request->sent_to && basic->term == request->sent_term &&
            ms_clock_elapsed_ms(request->sent_at, now) >= timeout_ms) {
            /* Send the request again, because the request or its response might have been lost. */
            send_to_leader(service, request, now);
        }
        return;
    }
    if (basic->lead != 0) {
        if (request->retry_at.ns <= now.ns) {
            send_to_leader(service, request, now);
        }
    } else if (ms_clock_elapsed_ms(service->leaderless_since, now) >= timeout_ms) {
        finish_request(service, request, MS_MEMBER_NO_LEADER, "the cluster has no leader");
    }
}

void member_service_run(struct member_service *service, struct ms_instant now)
{
    bool register_now = service->register_at.ns <= now.ns;

    if (service->count == 0 && !service->leader.transfer.in_progress && !register_now) {
        return;
    }
    member_leader_refresh(&service->leader, now);
    if (basic_of(service)->lead != 0) {
        service->leaderless = false;
    } else if (!service->leaderless) {
        service->leaderless = true;
        service->leaderless_since = now;
    }
    check_transfer(service, now);
    for (size_t i = 0; i < MEMBER_SERVICE_REQUESTS_MAX; i++) {
        if (service->requests[i].used) {
            advance(service, &service->requests[i], now);
        }
    }
    if (register_now) {
        service->register_at = ms_clock_add_ms(now, pause_ms(service));
        member_converge(&service->leader);
    }
}

/* ---- peer control messages ---- */

int member_service_handle_control(struct member_service *service, node_id from,
                                  enum peers_control kind, const uint8_t *data, size_t len_bytes,
                                  struct ms_instant now)
{
    struct member_peer_request peer_request;
    struct member_peer_response peer_response;
    struct member_outcome outcome;
    struct request *request;

    if (kind == PEERS_CONTROL_MEMBER_REQUEST) {
        MS_TRY(member_codec_decode_request(data, len_bytes, &peer_request));
        member_leader_refresh(&service->leader, now);
        member_leader_decide(&service->leader, from, &peer_request, service->applied, &outcome);
        if (outcome.code != MS_MEMBER_OK || outcome.index != 0) {
            send_peer_response(service, from, &peer_request.id, peer_request.attempt, &outcome);
        }
        return MS_OK;
    }
    MS_TRY(member_codec_decode_response(data, len_bytes, &peer_response));
    request = find_request(service, &peer_response.id);
    if (request == NULL || request->sent_to != from || request->attempt != peer_response.attempt ||
        request->sent_term == 0 || request->done_index != 0) {
        /*
         * Ignore the response if the request already has a result or the response belongs to an
         * earlier attempt.
         */
        return MS_OK;
    }
    outcome.code = peer_response.code;
    outcome.index = peer_response.index;
    memcpy(outcome.text, peer_response.text, sizeof(outcome.text));
    handle_outcome(service, request, &outcome, now);
    return MS_OK;
}

bool member_service_handle_auto(struct member_service *service, const struct auto_request *request,
                                struct ms_instant now, struct auto_response *out)
{
    member_leader_refresh(&service->leader, now);
    return member_converge_request(&service->leader, request, out);
}

/* ---- applied entries ---- */

void member_service_changed(struct member_service *service, raft_index index,
                            const struct member_context *context, const char *reject_reason)
{
    struct request *request;

    service->register_at = (struct ms_instant){0};
    service->changed = index;
    if (context->request.client_id == 0) {
        return;
    }
    member_leader_changed(&service->leader, &context->request, index, reject_reason == NULL);
    request = find_request(service, &context->request);
    if (request == NULL) {
        return;
    }
    if (reject_reason != NULL) {
        finish_request(service, request, MS_MEMBER_CONFLICT, reject_reason);
    } else {
        request->done_index = index;
    }
}

void member_service_applied(struct member_service *service, raft_index index, raft_term term)
{
    /*
     * If a term has just begun or the previous membership change was just applied, the core can
     * accept a new change. Use it right away to record any member's data directory id that the
     * membership lacks. Without that id, the cluster cannot detect that the member's data directory
     * was replaced.
     */
    if (term != service->applied_term || service->applied < service->changed) {
        service->register_at = (struct ms_instant){0};
    }
    service->applied = index;
    service->applied_term = term;
    for (size_t i = 0; service->count > 0 && i < MEMBER_SERVICE_REQUESTS_MAX; i++) {
        struct request *request = &service->requests[i];

        if (request->used && request->done_index != 0 && request->done_index <= index) {
            finish_request(service, request, MS_MEMBER_OK, "");
        }
    }
}

/* Returns true if the membership already reflects the requested change. */
static bool is_fulfilled(const struct ms_conf_state *conf, const struct member_goal *goal)
{
    const struct ms_conf_member *member = membership_find(conf, goal->id);
    bool voter;
    bool url;

    if (goal->operation == MS_MEMBER_REMOVE) {
        return member == NULL;
    }
    voter = member != NULL && (member->flags & MS_CONF_VOTER) != 0;
    url = member != NULL && strcmp(member->peer_url, goal->peer_url) == 0;
    switch (goal->operation) {
    case MS_MEMBER_ADD_VOTER:
        return (voter || (member != NULL && (member->flags & MS_CONF_AUTO_PROMOTE) != 0)) && url;
    case MS_MEMBER_ADD_LEARNER:
    case MS_MEMBER_UPDATE_URL:
        return url;
    case MS_MEMBER_PROMOTE:
        return voter;
    case MS_MEMBER_REPLACE:
    case MS_MEMBER_REPLACE_IF_NEEDED:
        return membership_find_successor(conf, goal->id) != NULL;
    case MS_MEMBER_REMOVE:
    case MS_MEMBER_TRANSFER:
        break;
    }
    return false;
}

void member_service_restored(struct member_service *service, raft_index index, raft_term term)
{
    service->register_at = (struct ms_instant){0};
    for (size_t i = 0; i < MEMBER_SERVICE_REQUESTS_MAX; i++) {
        struct request *request = &service->requests[i];

        if (!request->used || request->sent_term == 0 || request->done_index != 0 ||
            request->goal.operation == MS_MEMBER_TRANSFER) {
            continue;
        }
        if (is_fulfilled(service->options.conf, &request->goal)) {
            request->done_index = index;
        } else {
            finish_request(service, request, MS_MEMBER_UNKNOWN,
                           "the result is unknown because this node fell behind and installed a "
                           "snapshot; check the member list");
        }
    }
    member_service_applied(service, index, term);
}

void member_service_removed(struct member_service *service)
{
    for (size_t i = 0; i < MEMBER_SERVICE_REQUESTS_MAX; i++) {
        struct request *request = &service->requests[i];

        if (!request->used) {
            continue;
        }
        if (request->goal.operation == MS_MEMBER_REMOVE &&
            request->goal.id == service->options.config->id) {
            finish_request(service, request, MS_MEMBER_OK, "");
        } else {
            finish_request(service, request,
                           request->sent_term != 0 ? MS_MEMBER_UNKNOWN : MS_MEMBER_NO_LEADER,
                           "this node was removed from the cluster");
        }
    }
}

void member_service_register_now(struct member_service *service)
{
    service->register_at = (struct ms_instant){0};
}

bool member_service_is_idle(const struct member_service *service)
{
    return service->count == 0;
}
