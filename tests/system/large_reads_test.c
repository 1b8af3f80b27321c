/*
 * Tests the responses that apid sends in pages: large Range and Txn responses, and RangeStream.
 *
 * The keys are "/a", "/b" and so on. The value of each key repeats the key's letter.
 */
#include <signal.h>

#include "tests/support/users.h"
#include "tests/system/grpc_fixture.h"

SYSTEM_SUITE(large_reads);

/* Together, the values exceed the 8 MiB up to which a response is built at once. */
#define LETTERS     "abcdefghijklmnopqrstuvwxyz"
#define KEYS        26
#define VALUE_BYTES 400000
#define REVISION    (1 + KEYS)

#define ALL_KEYS  "\"key\":\"Lw==\",\"range_end\":\"MA==\""
#define COMPACTED "etcdserver: mvcc: required revision has been compacted"

/* Field numbers of RangeRequest and RangeResponse. */
enum {
    LIMIT = 3,
    AT_REVISION = 4,
    SORT_ORDER = 5,
    SORT_TARGET = 6,
    COUNT_ONLY = 9,
    MIN_MOD_REVISION = 10,
};
enum {
    HEADER = 1,
    KVS = 2,
    MORE = 3,
    COUNT = 4,
};

static struct grpc_client grpc;
static struct grpc_call call;
static char *received;
static size_t received_bytes;

static void put(char letter, char content)
{
    static char value[VALUE_BYTES + 1];

    memset(value, content, VALUE_BYTES);
    ASSERT_STATUS(http_put(client, (char[]){'/', letter, '\0'}, value, &response), 204);
}

static void start(const char *storage)
{
    node_start(&node, "--storage", storage, "--request-timeout", "60s", "--max-txn-ops", "256",
               NULL);
    for (const char *letter = LETTERS; *letter != '\0'; letter++) {
        put(*letter, *letter);
    }
    grpc_connect(&grpc);
}

static void finish(void)
{
    grpc_disconnect(&grpc);
    free(received);
    node_finish(&node);
}

static void await_large_reads(unsigned count)
{
    char line[64];

    (void)snprintf(line, sizeof(line), "\nmetastore_large_reads %u\n", count);
    for (int waited_ms = 0; waited_ms < NODE_DEADLINE_MS; waited_ms += 5) {
        ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
        if (strstr(response.body, line) != NULL) {
            return;
        }
        (void)poll(NULL, 0, 5);
    }
    cr_assert_fail("the metrics never showed%s", line);
}

/* ---- gRPC ---- */

/* Returns a request for all keys, with one more field unless `field` is 0. */
static struct grpc_message all_keys(unsigned field, uint64_t value)
{
    struct grpc_message request = {0};

    grpc_add_text(&request, 1, "/");
    grpc_add_text(&request, 2, "0");
    if (field != 0) {
        grpc_add_number(&request, field, value);
    }
    return request;
}

/* Starts a call and waits for the start of its response. Flow control holds back the rest. */
static void begin(const char *method, struct grpc_message request)
{
    free(received);
    grpc_begin(&grpc, &call, method, &request, true);
    call.sink = open_memstream(&received, &received_bytes);
    while (ftell(call.sink) == 0 && !call.is_closed) {
        grpc_exchange(&grpc);
    }
}

static void end(const char *status)
{
    while (!call.is_closed) {
        grpc_exchange(&grpc);
    }
    cr_assert_eq(fclose(call.sink), 0);
    cr_assert_str_eq(call.status, status, "status %s: %s", call.status, call.text);
}

/* Returns the message at *offset in the response, and advances *offset. */
static struct grpc_field message_at(size_t *offset)
{
    const uint8_t *frame = (const uint8_t *)received + *offset;
    struct grpc_field message = {.data = frame + GRPC_FRAME_BYTES};

    cr_assert_leq(*offset + GRPC_FRAME_BYTES, received_bytes);
    message.len_bytes = ms_be_get_u32(frame + 1);
    *offset += GRPC_FRAME_BYTES + message.len_bytes;
    cr_assert_leq(*offset, received_bytes, "the message is incomplete");
    return message;
}

static struct grpc_field only_message(void)
{
    size_t offset = 0;
    const struct grpc_field message = message_at(&offset);

    cr_assert_eq(offset, received_bytes);
    return message;
}

/* Returns the next length-delimited field with this number, and removes it from *message. */
static struct grpc_field next_field(struct grpc_field *message, unsigned number)
{
    const struct grpc_field field = grpc_field(*message, number);

    if (field.data != NULL) {
        message->len_bytes -= (size_t)(field.data + field.len_bytes - message->data);
        message->data = field.data + field.len_bytes;
    }
    return field;
}

/* Checks that the keys of a RangeResponse are the first of `letters`. Returns the other letters. */
static const char *check_keys(struct grpc_field range, const char *letters)
{
    for (struct grpc_field kv; (kv = next_field(&range, KVS)).data != NULL; letters++) {
        const struct grpc_field value = grpc_field(kv, 5);

        cr_assert_eq(grpc_field(kv, 1).data[1], *letters);
        cr_assert_eq(value.len_bytes, VALUE_BYTES);
        cr_assert(value.data[0] == *letters && value.data[VALUE_BYTES - 1] == *letters);
    }
    return letters;
}

static void check_totals(struct grpc_field range, bool more)
{
    cr_assert_eq(grpc_field(grpc_field(range, HEADER), 3).number, REVISION);
    cr_assert_eq(grpc_field(range, MORE).number, more);
    cr_assert_eq(grpc_field(range, COUNT).number, KEYS);
}

static void check_range(struct grpc_field range, const char *letters, bool more)
{
    cr_assert_str_empty(check_keys(range, letters));
    check_totals(range, more);
}

static void expect_range(struct grpc_message request, const char *letters, bool more)
{
    begin("KV/Range", request);
    end("0");
    check_range(only_message(), letters, more);
}

/* Checks the response of RangeStream. Returns the number of messages. */
static size_t check_stream(const char *letters, bool more)
{
    size_t offset = 0;

    for (size_t count = 1;; count++) {
        const struct grpc_field range = grpc_field(message_at(&offset), 1);

        cr_assert_lt(range.len_bytes, 1 << 20);
        letters = check_keys(range, letters);
        if (offset == received_bytes) {
            cr_assert_str_empty(letters);
            check_totals(range, more);
            return count;
        }
        cr_assert_null(grpc_field(range, HEADER).data);
        cr_assert_eq(grpc_field(range, MORE).number + grpc_field(range, COUNT).number, 0);
    }
}

static size_t expect_stream(struct grpc_message request, const char *letters, bool more)
{
    begin("KV/RangeStream", request);
    end("0");
    return check_stream(letters, more);
}

/* Appends an operation to a branch of a TxnRequest. `kind` is a field number of RequestOp. */
static void add_op(struct grpc_message *txn, unsigned branch, struct grpc_message op, unsigned kind)
{
    struct grpc_message wrapper = {0};

    grpc_add_bytes(&wrapper, kind, op.bytes, op.len_bytes);
    grpc_add_bytes(txn, branch, wrapper.bytes, wrapper.len_bytes);
}

static void check_grpc_txn(void)
{
    struct grpc_message inner = {0};
    struct grpc_message txn = {0};
    struct grpc_field outer;
    struct grpc_field nested;

    /* This compare is false, because the version of "/a" is not 0. */
    grpc_add_text(&inner, 1, "\032\002/a");
    add_op(&inner, 3, all_keys(0, 0), 1);
    add_op(&txn, 2, all_keys(LIMIT, 2), 1);
    add_op(&txn, 2, inner, 4);
    add_op(&txn, 2, all_keys(COUNT_ONLY, 1), 1);
    begin("KV/Txn", txn);
    end("0");
    outer = only_message();
    cr_assert_eq(grpc_field(outer, 2).number, true);
    check_range(grpc_field(next_field(&outer, 3), 1), "ab", true);
    nested = grpc_field(next_field(&outer, 3), 4);
    cr_assert_eq(grpc_field(nested, 2).number, false);
    check_range(grpc_field(grpc_field(nested, 3), 1), LETTERS, false);
    check_range(grpc_field(next_field(&outer, 3), 1), "", false);
    cr_assert_eq(outer.len_bytes, 0);
}

/* ---- JSON ---- */

/* Returns a transaction that reads all keys `count` times, with the given options. */
static const char *json_txn(size_t count, const char *options)
{
    static char text[32768];
    char *at = stpcpy(text, "{\"success\":[");

    for (size_t i = 0; i < count; i++) {
        at += sprintf(at, "{\"request_range\":{" ALL_KEYS "%s}},", options);
    }
    (void)stpcpy(at, "{\"request_txn\":{}},{\"request_range\":{\"key\":\"eA==\"}}]}");
    return text;
}

/* Removes the values from the last response, which then equals a response with keys_only. */
static void remove_values(void)
{
    char *to = response.body;
    const char *from = response.body;

    for (const char *value; (value = strstr(from, ",\"value\":\"")) != NULL;) {
        const char *content = value + strlen(",\"value\":\"");

        to = (char *)memmove(to, from, (size_t)(value - from)) + (value - from);
        from = strchr(content, '"') + 1;
        cr_assert_eq(from - content - 1, (VALUE_BYTES + 2) / 3 * 4);
    }
    memmove(to, from, strlen(from) + 1);
}

static void check_json_txn(void)
{
    char *expected;

    ASSERT_STATUS(
        send_with("POST", "/v3/kv/txn", json_txn(2, ",\"limit\":12,\"keys_only\":true"), NULL),
        200);
    expected = strdup(response.body);
    ASSERT_STATUS(send_with("POST", "/v3/kv/txn", json_txn(2, ",\"limit\":12"), NULL), 200);
    cr_assert_null(http_header(&response, "content-length"));
    remove_values();
    cr_assert_str_eq(response.body, expected);
    free(expected);
}

/* ---- tests ---- */

static void check_responses(const char *storage)
{
    struct grpc_message by_value = all_keys(SORT_ORDER, 2);

    start(storage);
    expect_range(all_keys(0, 0), LETTERS, false);
    expect_range(all_keys(LIMIT, KEYS - 1), "abcdefghijklmnopqrstuvwxy", true);
    expect_range(all_keys(MIN_MOD_REVISION, 4), &LETTERS[2], false);
    grpc_add_number(&by_value, SORT_TARGET, 4);
    expect_range(by_value, "zyxwvutsrqponmlkjihgfedcba", false);
    check_grpc_txn();
    check_json_txn();
    cr_assert_gt(expect_stream(all_keys(0, 0), LETTERS, false), 1);
    cr_assert_gt(expect_stream(all_keys(LIMIT, 5), "abcde", true), 1);
    cr_assert_eq(expect_stream(all_keys(LIMIT, 1), "a", true), 1);
    cr_assert_eq(expect_stream(all_keys(COUNT_ONLY, 1), "", false), 1);

    /* A response keeps its revision during a write, and survives a restart of storaged. */
    begin("KV/Range", all_keys(0, 0));
    put('z', '!');
    (void)admin_wait_replaced(&node, "storaged", admin_kill_worker(&node, "storaged", SIGKILL));
    end("0");
    check_range(only_message(), LETTERS, false);
    await_large_reads(0);
    finish();
}

Test(large_reads, responses_from_memory)
{
    check_responses("memory");
}

#if MS_ROCKSDB
Test(large_reads, responses_from_rocksdb)
{
    check_responses("rocksdb");
}
#endif

static void compact_everything(void)
{
    char body[64];

    put('z', 'z');
    (void)snprintf(body, sizeof(body), "{\"revision\":%ju}", (uintmax_t)http_revision(&response));
    ASSERT_STATUS(send_with("POST", "/v3/kv/compaction", body, NULL), 200);
}

Test(large_reads, compaction_during_a_response_is_reported)
{
    static char text[2 * KEYS * VALUE_BYTES];
    bool closed;
    int fd;

    start("memory");
    begin("KV/Range", all_keys(0, 0));
    compact_everything();
    end("11");
    cr_assert_str_eq(call.text, COMPACTED);
    /* gRPC libraries report the status only if the message is complete and well-formed. */
    cr_assert_eq(grpc_field(only_message(), COUNT).number, KEYS);

    begin("KV/RangeStream", all_keys(0, 0));
    compact_everything();
    end("11");

    fd = begin_call("/v3/kv/txn", json_txn(8, ""));
    cr_assert_eq(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, NODE_DEADLINE_MS), 1);
    compact_everything();
    (void)http_raw_read(fd, text, sizeof(text), NODE_DEADLINE_MS, &closed);
    cr_assert_not_null(strstr(text, COMPACTED));
    (void)close(fd);
    finish();
}

Test(large_reads, clients_that_stop_reading_delay_nobody_and_can_vanish)
{
    int fds[8];

    start("memory");
    for (size_t i = 0; i < 8; i++) {
        fds[i] = begin_call("/v3/kv/txn", json_txn(100, ""));
    }
    await_large_reads(8);
    expect_range(all_keys(0, 0), LETTERS, false);
    for (size_t i = 0; i < 8; i++) {
        (void)close(fds[i]);
    }
    begin("KV/RangeStream", all_keys(0, 0));
    cr_assert_eq(nghttp2_submit_rst_stream(grpc.session, 0, call.id, NGHTTP2_CANCEL), 0);
    cr_assert_eq(nghttp2_session_send(grpc.session), 0);
    end("");
    await_large_reads(0);
    finish();
}

/* Each result is below 8 MiB, but together they exceed the memory limit for unsent responses. */
Test(large_reads, lists_are_sent_in_pages_when_memory_is_short)
{
    int fds[40];

    start("memory");
    for (size_t i = 0; i < 40; i++) {
        char status[sizeof("HTTP/1.1 200")];
        bool closed;

        fds[i] = begin_call("/v3/kv/range", "{" ALL_KEYS ",\"limit\":20}");
        (void)http_raw_read(fds[i], status, sizeof(status), NODE_DEADLINE_MS, &closed);
        cr_assert_str_eq(status, "HTTP/1.1 200");
    }
    for (size_t i = 0; i < 40; i++) {
        (void)close(fds[i]);
    }
    finish();
}

Test(large_reads, a_revoked_permission_ends_a_response)
{
    start("memory");
    users_as_root(client, "auth/user/add", "{'name':'root','password':'secret'}");
    users_as_root(client, "auth/user/grant", "{'user':'root','role':'root'}");
    begin("KV/Range", all_keys(0, 0));
    /* Enabling authentication takes all permissions away from anonymous clients. */
    users_as_root(client, "auth/enable", "{}");
    end("3");
    cr_assert_str_eq(call.text, "etcdserver: user name is empty");
    cr_assert_str_not_empty(check_keys(only_message(), LETTERS));
    finish();
}

Test(large_reads, unsupported_requests_are_rejected)
{
    struct grpc_message txn = {0};

    start("memory");
    begin("KV/RangeStream", all_keys(SORT_ORDER, 2));
    end("12");
    cr_assert_str_eq(call.text, "RangeStream does not support custom sort orders");
    begin("KV/RangeStream", all_keys(MIN_MOD_REVISION, 1));
    end("12");
    cr_assert_str_eq(call.text, "RangeStream does not support revision filters");
    begin("KV/RangeStream", all_keys(AT_REVISION, REVISION + 1));
    end("11");

    /* Reading all keys 256 times gives a response of more than 2 GiB. */
    for (size_t i = 0; i < 256; i++) {
        add_op(&txn, 2, all_keys(0, 0), 1);
    }
    begin("KV/Txn", txn);
    end("8");
    cr_assert_not_null(strstr(call.text, "2 GiB"), "%s", call.text);
    finish();
}
