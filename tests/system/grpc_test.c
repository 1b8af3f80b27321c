/*
 * Tests for gRPC clients while the node's workers are killed. All calls share one connection, so a
 * failure of one call must not affect the others.
 */
#include <signal.h>
#include <stdio.h>

#include "common/base/clock.h"
#include "tests/system/grpc_fixture.h"

SYSTEM_SUITE(grpc);

enum {
    CALLERS = 8,
    TTL_S = 3
};

static struct grpc_client grpc;

/*
 * A client that repeats three steps on one key: a put, a read, and a put that is conditional on the
 * key's version.
 */
struct caller {
    struct grpc_call call;
    unsigned done;
    char key[16];
};

/* A keep-alive stream that renews a lease again after each response. */
struct keepalive {
    struct grpc_call call;
    unsigned done;
    uint64_t lease;
    struct ms_instant sent;    /* Send time of the pending renewal. */
    struct ms_instant renewed; /* Send time of the last successful renewal. */
};

/* Returns how many times the client `caller` has written its key before its current request. */
static unsigned version_of(const struct caller *caller)
{
    return caller->done / 3 * 2 + (caller->done % 3 > 0);
}

static void add_put(struct grpc_message *put, const struct caller *caller)
{
    grpc_add_text(put, 1, caller->key);
    grpc_add_text(put, 2, "value");
}

static void begin(struct caller *caller)
{
    struct grpc_message request = {0};
    struct grpc_message part = {0};
    struct grpc_message put = {0};

    switch (caller->done % 3) {
    case 0:
        add_put(&request, caller);
        grpc_begin(&grpc, &caller->call, "KV/Put", &request, true);
        break;
    case 1:
        grpc_add_text(&request, 1, caller->key);
        grpc_begin(&grpc, &caller->call, "KV/Range", &request, true);
        break;
    default:
        grpc_add_text(&part, 3, caller->key); /* Make the put conditional on the key's version. */
        grpc_add_number(&part, 4, version_of(caller));
        grpc_add_bytes(&request, 1, part.bytes, part.len_bytes);
        add_put(&put, caller);
        part.len_bytes = 0;
        grpc_add_bytes(&part, 2, put.bytes, put.len_bytes);
        grpc_add_bytes(&request, 2, part.bytes, part.len_bytes);
        grpc_begin(&grpc, &caller->call, "KV/Txn", &request, true);
    }
}

/*
 * Checks the response to the client's current request, to verify that no write was lost or applied
 * twice.
 */
static void check(struct caller *caller)
{
    struct grpc_field message = {0};

    cr_assert_str_eq(caller->call.status, "0", "%s, step %u: %s", caller->key, caller->done,
                     caller->call.text);
    cr_assert(grpc_next_response(&caller->call, &message));
    if (caller->done % 3 == 1) {
        cr_assert_eq(grpc_field(grpc_field(message, 2), 4).number, version_of(caller));
    } else if (caller->done % 3 == 2) {
        cr_assert_eq(grpc_field(message, 2).number, 1, "%s does not have the expected version",
                     caller->key);
    }
    caller->done++;
}

static void renew(struct keepalive *keepalive, bool is_first)
{
    struct grpc_message request = {0};

    grpc_add_number(&request, 1, keepalive->lease);
    keepalive->sent = ms_clock_now();
    if (is_first) {
        grpc_begin(&grpc, &keepalive->call, "Lease/LeaseKeepAlive", &request, false);
    } else {
        grpc_send(&grpc, &keepalive->call, &request, false);
    }
}

/* Checks that the lease lasts for its full TTL, counted from when its last renewal was sent. */
static void check_renewal(struct keepalive *keepalive, struct grpc_field message)
{
    const uint64_t passed_ms = ms_clock_elapsed_ms(keepalive->renewed, ms_clock_now());

    if (grpc_field(message, 3).number == TTL_S) {
        keepalive->renewed = keepalive->sent;
    } else {
        cr_assert_geq(passed_ms, TTL_S * 1000, "the lease expired too early");
    }
    keepalive->done++;
}

static void handle_responses(struct caller *callers, struct keepalive *keepalive)
{
    struct grpc_field message;

    grpc_exchange(&grpc);
    for (size_t i = 0; i < CALLERS; i++) {
        if (callers[i].call.is_closed) {
            check(&callers[i]);
            begin(&callers[i]);
        }
    }
    cr_assert_not(keepalive->call.is_closed, "renewals ended: %s", keepalive->call.text);
    if (grpc_next_response(&keepalive->call, &message)) {
        check_renewal(keepalive, message);
        renew(keepalive, false);
    }
}

/*
 * Runs the clients until each has received two more responses. Each client has then completed a
 * request that it sent after this function was called.
 */
static void serve_all(struct caller *callers, struct keepalive *keepalive)
{
    const unsigned renewals = keepalive->done + 2;
    unsigned wanted[CALLERS];
    size_t served = 0;

    for (size_t i = 0; i < CALLERS; i++) {
        wanted[i] = callers[i].done + 2;
    }
    while (served < CALLERS || keepalive->done < renewals) {
        handle_responses(callers, keepalive);
        while (served < CALLERS && callers[served].done >= wanted[served]) {
            served++;
        }
    }
}

static void grant(struct keepalive *keepalive)
{
    struct grpc_message request = {0};
    struct grpc_field message = {0};

    keepalive->renewed = ms_clock_now();
    grpc_add_number(&request, 1, TTL_S);
    grpc_begin(&grpc, &keepalive->call, "Lease/LeaseGrant", &request, true);
    while (!keepalive->call.is_closed) {
        grpc_exchange(&grpc);
    }
    cr_assert(grpc_next_response(&keepalive->call, &message), "%s", keepalive->call.text);
    keepalive->lease = grpc_field(message, 2).number;
}

Test(grpc, calls_outlive_the_workers_that_serve_them)
{
    static struct caller callers[CALLERS];
    static struct keepalive keepalive;
    /* The test keeps killing workers for longer than the lease would last without renewals. */
    const uint64_t killing_ms = getenv("MS_LONG") != NULL ? 60000 : 2 * TTL_S * 1000;
    struct ms_instant start;

    node_start(&node, "--request-timeout", "60s", NULL);
    grpc_connect(&grpc);
    grant(&keepalive);
    start = keepalive.renewed;
    renew(&keepalive, true);
    for (size_t i = 0; i < CALLERS; i++) {
        (void)snprintf(callers[i].key, sizeof(callers[i].key), "/grpc/%zu", i);
        begin(&callers[i]);
    }
    while (ms_clock_elapsed_ms(start, ms_clock_now()) < killing_ms) {
        serve_all(callers, &keepalive);
        (void)admin_kill_worker(&node, "storaged", SIGKILL);
        serve_all(callers, &keepalive);
        (void)admin_kill_worker(&node, "raftd", SIGKILL);
    }
    serve_all(callers, &keepalive);
    grpc_disconnect(&grpc);
    node_finish(&node);
}

/* Waits for the next response of a call. */
static struct grpc_field await_response(struct grpc_call *call)
{
    struct grpc_field message = {0};

    while (!grpc_next_response(call, &message)) {
        cr_assert_not(call->is_closed, "%s", call->text);
        grpc_exchange(&grpc);
    }
    return message;
}

static void put_shared(const char *value)
{
    static struct grpc_call call;
    struct grpc_message request = {0};

    grpc_add_text(&request, 1, "/shared");
    grpc_add_text(&request, 2, value);
    grpc_begin(&grpc, &call, "KV/Put", &request, true);
    while (!call.is_closed) {
        grpc_exchange(&grpc);
    }
    cr_assert_str_eq(call.status, "0", "%s", call.text);
}

static bool has_value(struct grpc_field kv, const char *value)
{
    const struct grpc_field field = grpc_field(kv, 5);

    return field.len_bytes == strlen(value) && memcmp(field.data, value, field.len_bytes) == 0;
}

/* Watches share the encoding of an event, but differ in their ids and in prev_kv. */
Test(grpc, watches_of_one_key_get_their_own_responses)
{
    static const char *const values[] = {"first", "second", "third"};
    static struct grpc_call watches[5];
    const size_t count = sizeof(watches) / sizeof(watches[0]);

    node_start(&node, NULL);
    grpc_connect(&grpc);
    put_shared(values[0]);
    for (size_t i = 0; i < count; i++) {
        struct grpc_message create = {0};
        struct grpc_message request = {0};

        grpc_add_text(&create, 1, "/shared");
        grpc_add_number(&create, 6, i % 2);
        grpc_add_number(&create, 7, i * 100);
        grpc_add_bytes(&request, 1, create.bytes, create.len_bytes);
        grpc_begin(&grpc, &watches[i], "Watch/Watch", &request, false);
        cr_assert_eq(grpc_field(await_response(&watches[i]), 3).number, 1);
    }
    for (size_t step = 1; step < sizeof(values) / sizeof(values[0]); step++) {
        put_shared(values[step]);
        for (size_t i = 0; i < count; i++) {
            const struct grpc_field message = await_response(&watches[i]);
            const struct grpc_field event = grpc_field(message, 11);
            const struct grpc_field kv = grpc_field(event, 2);
            const struct grpc_field prev = grpc_field(event, 3);

            cr_assert_eq(grpc_field(message, 2).number, i * 100);
            cr_assert_eq(grpc_field(grpc_field(message, 1), 3).number, grpc_field(kv, 3).number);
            cr_assert(has_value(kv, values[step]));
            cr_assert(i % 2 == 1 ? has_value(prev, values[step - 1]) : prev.data == NULL);
        }
    }
    grpc_disconnect(&grpc);
    node_finish(&node);
}

static void change_setting(int32_t id, uint32_t value)
{
    const nghttp2_settings_entry setting = {id, value};

    cr_assert_eq(nghttp2_submit_settings(grpc.session, 0, &setting, 1), 0);
}

/* The client ends the connection unless the first header block announces the new table size. */
Test(grpc, trailers_follow_a_change_of_the_header_table_size)
{
    static struct grpc_call blocked;
    static struct grpc_call rejected;
    struct grpc_message request = {0};

    node_start(&node, NULL);
    grpc_connect(&grpc);
    put_shared("value");
    change_setting(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 0);
    grpc_add_text(&request, 1, "/shared");
    grpc_begin(&grpc, &blocked, "KV/Range", &request, true);
    /* An error needs no flow control window, and follows the headers of the first response. */
    grpc_begin(&grpc, &rejected, "KV/Unknown", &request, true);
    while (!rejected.is_closed) {
        grpc_exchange(&grpc);
    }
    cr_assert_eq(blocked.response_bytes, 0);
    change_setting(NGHTTP2_SETTINGS_HEADER_TABLE_SIZE, 0);
    change_setting(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 65535);
    while (!blocked.is_closed) {
        grpc_exchange(&grpc);
    }
    cr_assert_str_eq(blocked.status, "0");
    cr_assert(has_value(grpc_field(await_response(&blocked), 2), "value"));
    put_shared("another value");
    grpc_disconnect(&grpc);
    node_finish(&node);
}
