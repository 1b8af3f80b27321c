/*
 * Tests that no status and no HTTP/2 frame makes a client resend a write that may have been
 * applied.
 */
#include <netinet/tcp.h>

#include "apid/http/headers.h"
#include "apid/http/http2_session.h"
#include "apid/http/http2_stream.h"
#include "apid/http/protocol.h"
#include "apid/v3/rpc/rpc.h"
#include "tests/unit/apid/http/http2_fixture.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static const enum v3_error errors[] = {
#define ERROR(name, ...) V3_ERROR_##name,
#include "common/v3/errors.def"
};

/* One call for each way in which a write reaches raftd. A Put is first, and a Campaign last. */
static const struct write {
    const char *path;
    const char *message;
} writes[] = {
    {"/etcdserverpb.KV/Put", "\n\1k"},
    {"/etcdserverpb.KV/DeleteRange", "\n\1k"},
    {"/etcdserverpb.KV/Txn", "\x12\5\x12\3\n\1k"},
    {"/etcdserverpb.KV/Compact", "\x08\1"},
    {"/etcdserverpb.Lease/LeaseGrant", "\x08\5"},
    {"/etcdserverpb.Auth/RoleAdd", "\n\1r"},
    {"/etcdserverpb.Maintenance/MoveLeader", "\x08\2"},
    {"/v3electionpb.Election/Campaign", "\n\1k\x10\1"},
};

static struct http2_client client;

/*
 * A model of the clients: returns true if one of them resends a write after this response. etcd's
 * Go client has the same rules in 3.4, 3.5 and 3.6.
 */
static bool is_resent_after(const char *response)
{
    static const char *const causes[] = {
        /* The Go client, unless its own timer has fired */
        "grpc-status=1 ", "grpc-status=4 ",
        /* The Go client, after it has logged in again, whatever the code */
        "user name is empty", "invalid auth token", "revision of auth store is old",
        /* The Go client, on another endpoint */
        "rpc not supported for learner", "there is no address available",
        "there is no connection available",
        /* metastorectl */
        "etcdserver: no leader", "too many requests"};

    for (size_t i = 0; i < COUNT(causes); i++) {
        if (strstr(response, causes[i]) != NULL) {
            return true;
        }
    }
    return false;
}

static void start(void)
{
    const int on = 1;

    fixture_start(FIXTURE_TIMEOUT_MS);
    fixture_status(1, 1);
    http2_client_start(&client, NULL, 0);
    cr_assert_eq(setsockopt(client.fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)), 0);
    client.content_type = "application/grpc";
    client.timeout = "5M";
    client.run_server = fixture_run_once;
}

TestSuite(resend, .init = start);

#define RUN_UNTIL(condition)                                                               \
    for (const struct ms_instant begun = ms_clock_now(); !(condition);) {                  \
        cr_assert_lt(ms_clock_elapsed_ms(begun, ms_clock_now()), FIXTURE_TIMEOUT_MS, "%s", \
                     client.log);                                                          \
        http2_run_once(&client);                                                           \
    }

static void submit(const struct write *write)
{
    static char body[32];

    memset(client.log, 0, sizeof(client.log));
    client.log_bytes = 0;
    body[4] = (char)strlen(write->message);
    client.body = body;
    client.body_bytes = (size_t)(stpcpy(body + 5, write->message) - body);
    cr_assert_gt(http2_request(&client, "POST", write->path, true), 0);
}

/* Waits until a write has reached raftd. Returns its operation ID, if it is a proposal. */
static struct ms_op_id propose(const struct write *write)
{
    struct ms_propose proposal = {0};
    struct ms_ipc_message message;

    submit(write);
    RUN_UNTIL(ms_link_receive(&fixture.raftd, &message) == MS_OK);
    if (message.type == MS_IPC_PROPOSE) {
        memcpy(&proposal, message.body, sizeof(proposal));
    } else {
        cr_assert_eq(message.type, MS_IPC_MEMBER_REQUEST, "%s", write->path);
    }
    ms_link_release(&fixture.raftd);
    return proposal.id;
}

static const char *response(void)
{
    RUN_UNTIL(strstr(client.log, "]end") != NULL);
    return client.log;
}

static struct http2_connection *connection(void)
{
    return MS_QUEUE_FIRST(&fixture.apid.http->connections, struct http_connection, node)
        ->protocol_state;
}

Test(resend, no_error_repeats_a_pending_write)
{
    for (size_t i = 0; i < COUNT(writes); i++) {
        for (size_t j = 0; j < COUNT(errors); j++) {
            const struct ms_op_id id = propose(&writes[i]);

            rpc_reject(connection()->newest->base.memory, errors[j]);
            fixture_reject(id, MS_REJECTED_BUSY); /* A campaign's proposal outlives its call. */
            cr_assert_not(is_resent_after(response()), "%s: %s", writes[i].path, client.log);
        }
    }
}

Test(resend, the_deadline_of_a_write_is_a_timeout)
{
    client.timeout = "20m";
    for (size_t i = 0; i < COUNT(writes); i++) {
        submit(&writes[i]);
        http2_expect(&client, "grpc-status=14 grpc-message=etcdserver: request timed out");
    }
}

Test(resend, a_deadline_is_never_rounded_down)
{
    h2o_iovec_t name = h2o_iovec_init(H2O_STRLIT("grpc-timeout"));
    h2o_header_t header = {.name = &name, .value = h2o_iovec_init(H2O_STRLIT("20000001n"))};
    struct request_input input = {0};

    http_read_headers(&(h2o_headers_t){.entries = &header, .size = 1}, &input);
    cr_assert_eq(input.timeout_ms, 21);
}

static void fail_to_respond(struct rpc *rpc, const struct store_result *result)
{
    (void)result;
    rpc_reject(rpc, V3_ERROR_BUSY);
}

Test(resend, a_write_without_memory_for_its_response_is_not_repeated)
{
    const struct ms_op_id id = propose(writes);

    ((struct rpc *)connection()->newest->base.memory)->next = fail_to_respond;
    fixture_apply(id, MS_RESULT_OK, 2);
    cr_assert_not(is_resent_after(response()), "%s", client.log);
}

/* Sends the result of a DeleteRange with one large previous value. */
static void apply_with_large_result(struct ms_op_id id)
{
    static uint8_t value[2500];
    const struct ms_kv kv = {
        .key = value, .key_bytes = 1, .value = value, .value_bytes = sizeof(value)};
    const struct ms_apply_result result = {.id = id, .revision = 2};
    struct ms_result_writer body = {.limit = 2 * sizeof(value)};
    size_t at;

    memset(value, 'v', sizeof(value));
    cr_assert_eq(ms_result_begin(&body, MS_OP_DELETE_RANGE, &at), MS_OK);
    cr_assert_eq(ms_result_kv(&body, &kv), MS_OK);
    ms_result_end(&body, at, &(struct ms_result_summary){.revision = 2, .keys = 1, .count = 1});
    cr_assert_eq(
        ms_link_send_payload(&fixture.storaged, MS_IPC_APPLY_RESULT, &result, body.data, body.used),
        MS_OK);
    ms_link_flush(&fixture.storaged);
    ms_result_writer_fini(&body);
}

/* Applies a write while there is no memory for its response, and waits until it is sent again. */
static struct ms_op_id postpone_result(void)
{
    const struct ms_op_id id = propose(&writes[1]);
    struct http_server *http = fixture.apid.http;
    struct ms_ipc_message message;
    struct ms_propose again;

    http->exempt_bytes = 1;
    http->responses.bytes += FIXTURE_UNSENT_MAX;
    apply_with_large_result(id);
    RUN_UNTIL(ms_link_backlog_bytes(&fixture.storaged) == 0);
    http2_run_once(&client);
    cr_assert_neq(ms_link_receive(&fixture.raftd, &message), MS_OK);
    cr_assert_null(strstr(client.log, "grpc-status"), "%s", client.log);

    http->exempt_bytes = 0;
    http->responses.bytes -= FIXTURE_UNSENT_MAX;
    RUN_UNTIL(ms_link_receive(&fixture.raftd, &message) == MS_OK);
    memcpy(&again, message.body, sizeof(again));
    ms_link_release(&fixture.raftd);
    cr_assert_eq(again.id.seq, id.seq, "another ID would apply the write twice");
    return id;
}

Test(resend, a_result_without_memory_is_fetched_again)
{
    apply_with_large_result(postpone_result());
    RUN_UNTIL(memmem(client.log, client.log_bytes, "grpc-status=0", 13) != NULL);
    cr_assert_gt(client.log_bytes, 2500);
}

Test(resend, a_result_that_is_lost_meanwhile_has_an_unknown_outcome)
{
    fixture_apply(postpone_result(), MS_RESULT_BODY_LOST, 2);
    cr_assert_not_null(strstr(response(), "request timed out"), "%s", client.log);
}

Test(resend, a_write_without_effect_is_repeated)
{
    client.header = "hasleader";
    client.header_value = "true";
    for (size_t i = 0; i < COUNT(writes); i += COUNT(writes) - 1) {
        fixture_reject(propose(&writes[i]), MS_REJECTED_NO_LEADER);
        cr_assert(is_resent_after(response()), "%s", client.log);
        fixture_reject(propose(&writes[i]), MS_REJECTED_BUSY);
        cr_assert(is_resent_after(response()), "%s", client.log);
        fixture_apply(propose(&writes[i]), MS_RESULT_INVALID_TOKEN, 1);
        cr_assert(is_resent_after(response()), "%s", client.log);
    }
}

/* gRPC reports CANCEL as the status CANCELLED, and itself resends after REFUSED_STREAM. */
Test(resend, an_unread_response_is_not_canceled)
{
    const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 0};

    cr_assert_eq(nghttp2_submit_settings(client.session, 0, &window, 1), 0);
    fixture_apply(propose(writes), MS_RESULT_OK, 2);
    http2_expect(&client, "[:status=200 ]");
    connection()->newest->sent_at.ns = 0;
    connection()->checked_at.ns = 0;
    http2_expect(&client, "reset");
    cr_assert_eq(client.reset, NGHTTP2_INTERNAL_ERROR);
}

Test(resend, a_write_beyond_the_final_goaway_does_not_run)
{
    const uint8_t *frame;
    ssize_t frame_bytes;

    (void)propose(writes);
    http_close_idle(fixture.apid.http);
    /* Bypass the event loop, so that the request arrives before GOAWAY is sent. */
    submit(writes);
    while ((frame_bytes = nghttp2_session_mem_send(client.session, &frame)) > 0) {
        cr_assert_eq(nghttp2_session_mem_recv(connection()->session, frame, (size_t)frame_bytes),
                     frame_bytes);
    }
    cr_assert_eq(fixture.apid.store->proposal_count, 1);
}

Test(resend, a_waiting_write_does_not_run_after_its_reset)
{
    (void)propose(writes);
    connection()->response_estimate_bytes = INT32_MAX;
    submit(writes);
    RUN_UNTIL(!ms_queue_is_empty(&connection()->waiting));
    http_close_idle(fixture.apid.http);
    connection()->response_estimate_bytes = 0;
    http2_resume_streams(connection());
    cr_assert_eq(fixture.apid.store->proposal_count, 1);
    http2_expect(&client, "reset");
    cr_assert_eq(client.reset, NGHTTP2_REFUSED_STREAM);
}

Test(resend, a_revoked_certificate_does_not_repeat_a_campaign)
{
    struct http_connection *base;

    (void)propose(&writes[COUNT(writes) - 1]);
    base = connection()->base;
    base->is_rejected = true;
    base->protocol->close(base, HTTP_CLOSE_CERTIFICATE);
    http2_expect(&client, "reset");
    cr_assert_eq(client.reset, NGHTTP2_INTERNAL_ERROR);
}
