/*
 * Tests reads served by storaged: requests, responses, retries and timeouts.
 */
#include "apid/store/private.h"

#include "apid/rest/list.h"
#include "apid/store/cursor.h"
#include "common/base/le.h"
#include "tests/unit/apid/api_fixture.h"

#define FLOOR 5

static void open_store(raft_index floor)
{
    const struct ms_store_opened opened = {.epoch = 1, .read_floor = floor};

    cr_assert_eq(ms_link_send(&fixture.storaged, MS_IPC_STORE_OPENED, &opened), MS_OK);
    ms_link_flush(&fixture.storaged);
}

/* Starts a single-member node with the RocksDB engine, so that all reads go to storaged. */
static void start(uint64_t timeout_ms)
{
    struct ms_raft_status status = {
        .self = 1, .leader = 1, .sole_voter = 1, .member_count = 1, .has_joined = 1};

    fixture.storage = MS_STORAGE_ROCKSDB;
    fixture_start(timeout_ms);
    ms_status_page_write(fixture.status_page, &status, true);
    open_store(FLOOR);
    fixture_run_once();
}

/* Opens a connection, sends a GET for target, and returns the socket. */
static int start_get(const char *target)
{
    int fd = fixture_connect(fixture.port);
    char request[9000];

    (void)snprintf(request, sizeof(request), "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", target);
    fixture_send(fd, request);
    return fd;
}

/* Receives the next STORE_GET, checks its key and revision, and copies its body to *out. */
static void expect_get(const char *key, uint64_t revision, struct ms_store_get *out)
{
    struct ms_ipc_message message = fixture_message(&fixture.storaged, MS_IPC_STORE_GET);

    memcpy(out, message.body, sizeof(*out));
    cr_assert_eq(message.payload_bytes, strlen(key));
    cr_assert_arr_eq(message.payload, key, strlen(key));
    cr_assert_eq(out->revision, revision);
    ms_link_release(&fixture.storaged);
}

static void respond_get(uint64_t request, int status, const char *value, uint64_t revision)
{
    struct ms_store_value *header;
    void *body;
    void *payload;

    cr_assert_eq(
        ms_link_begin(&fixture.storaged, MS_IPC_STORE_VALUE, strlen(value), &body, &payload),
        MS_OK);
    header = body;
    *header = (struct ms_store_value){
        .request = request, .status = status, .mod_revision = revision, .version = 1};
    memcpy(payload, value, strlen(value));
    ms_link_commit(&fixture.storaged);
    ms_link_flush(&fixture.storaged);
}

struct listing {
    struct ms_store_read read;
    struct ms_op op; /* The decoded operation, which points into `data`. */
    uint8_t data[512];
};

/* Receives the next STORE_READ, which must be a range read. */
static void expect_list(struct listing *out)
{
    static struct ms_op_tree tree;
    struct ms_ipc_message message = fixture_message(&fixture.storaged, MS_IPC_STORE_READ);

    memcpy(&out->read, message.body, sizeof(out->read));
    cr_assert_eq(out->read.kind, MS_STORE_READ_OP);
    cr_assert_leq(message.payload_bytes, sizeof(out->data));
    memcpy(out->data, message.payload, message.payload_bytes);
    cr_assert_eq(ms_op_decode(out->data, message.payload_bytes, &tree), MS_OK);
    out->op = tree.ops[0];
    cr_assert_eq(out->op.kind, MS_OP_RANGE);
    cr_assert_eq(ms_op_check(&out->op), MS_RESULT_OK);
    ms_link_release(&fixture.storaged);
}

/*
 * Returns a range result that has the key "/<letter>" for each letter in `letters`. All keys have
 * the same value.
 */
static struct ms_result_writer encode_list(const char *letters, const char *value, unsigned flags)
{
    struct ms_result_writer body = {.limit = MS_READ_BODY_MAX};
    const size_t count = strlen(letters);
    size_t at = 0;

    cr_assert_eq(ms_result_begin(&body, MS_OP_RANGE, &at), MS_OK);
    for (size_t i = 0; i < count; i++) {
        const uint8_t key[] = {'/', (uint8_t)letters[i]};
        const struct ms_kv kv = {.key = key,
                                 .key_bytes = sizeof(key),
                                 .value = (const uint8_t *)value,
                                 .value_bytes = strlen(value),
                                 .mod_revision = 9,
                                 .version = 1};

        cr_assert_eq(ms_result_kv(&body, &kv), MS_OK);
    }
    ms_result_end(
        &body, at,
        &(struct ms_result_summary){.flags = flags, .revision = 9, .keys = count, .count = count});
    return body;
}

static void respond_list(const struct listing *listing, const char *letters, const char *value,
                         unsigned flags)
{
    struct ms_result_writer body = encode_list(letters, value, flags);

    fixture_send_result(listing->read.request, MS_RESULT_OK, body.data, body.used);
    ms_result_writer_fini(&body);
}

Test(remote, get_takes_one_round_trip)
{
    struct ms_store_get get;
    const char *response;
    int fd;

    start(1000);
    fd = start_get("/a");
    expect_get("/a", 0, &get);
    cr_assert_eq(get.index, FLOOR, "the read must wait for the read floor");
    respond_get(get.request, MS_OK, "value", 17);
    response = fixture_receive(fd, false);
    fixture_expect_start(response, "HTTP/1.1 200");
    fixture_expect_part(response, "etag: \"17\"\r\n");
    fixture_expect_part(response, "\r\n\r\nvalue");
    fixture_send(fd, "HEAD /b HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_get("/b", 0, &get);
    respond_get(get.request, MS_OK, "value", 18);
    response = fixture_receive(fd, true);
    fixture_expect_part(response, "content-length: 5\r\n");
    cr_assert_null(strstr(response, "value"));
    cr_assert_eq(fixture.apid.store->deadlines.count, 0);
    (void)close(fd);
}

Test(remote, lookup_result_determines_http_status)
{
    static const struct {
        const char *header;
        int found;
        uint64_t revision;
        const char *status;
    } rows[] = {{"", MS_ENOENT, 0, "HTTP/1.1 404"},
                {"If-None-Match: \"18\"\r\n", MS_OK, 18, "HTTP/1.1 304"},
                {"If-Match: \"18\"\r\n", MS_ENOENT, 0, "HTTP/1.1 412"}};
    int fd;

    start(1000);
    fd = fixture_connect(fixture.port);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct ms_store_get get;
        char request[128];

        (void)snprintf(request, sizeof(request), "GET /b HTTP/1.1\r\nHost: x\r\n%s\r\n",
                       rows[i].header);
        fixture_send(fd, request);
        expect_get("/b", 0, &get);
        respond_get(get.request, rows[i].found, "", rows[i].revision);
        fixture_expect_start(fixture_receive(fd, false), rows[i].status);
    }
    (void)close(fd);
}

Test(remote, serializable_reads_need_no_index)
{
    struct ms_store_get get;
    int fd;

    start(1000);
    fd = start_get("/a?consistency=serializable");
    expect_get("/a", 0, &get);
    cr_assert_eq(get.index, 0);
    respond_get(get.request, MS_OK, "v", 2);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 200");
    (void)close(fd);
}

/*
 * In a cluster, raftd supplies the read index. apid passes that index to storaged, which waits
 * until the index is applied.
 */
Test(remote, the_read_index_goes_with_the_request)
{
    struct ms_ipc_message message;
    struct ms_store_get get;
    struct ms_read_ready ready = {.index = 321};
    int fd;

    start(1000);
    fixture_status(2, 300);
    fd = start_get("/a");
    message = fixture_message(&fixture.raftd, MS_IPC_READ_INDEX);
    memcpy(&ready.request, message.body, sizeof(ready.request));
    ms_link_release(&fixture.raftd);
    cr_assert_eq(ms_link_send(&fixture.raftd, MS_IPC_READ_READY, &ready), MS_OK);
    ms_link_flush(&fixture.raftd);
    expect_get("/a", 0, &get);
    cr_assert_eq(get.index, 321);
    respond_get(get.request, MS_OK, "v", 2);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 200");
    (void)close(fd);
}

Test(remote, responses_may_arrive_in_any_order)
{
    struct ms_store_get gets[3];
    const char *keys[] = {"/0", "/1", "/2"};
    int fds[3];

    start(1000);
    for (size_t i = 0; i < 3; i++) {
        fds[i] = start_get(keys[i]);
        expect_get(keys[i], 0, &gets[i]);
    }
    for (size_t i = 3; i-- > 0;) {
        respond_get(gets[i].request, MS_OK, keys[i], 2);
    }
    respond_get(gets[0].request, MS_OK, "again", 2); /* a duplicate response is ignored */
    for (size_t i = 0; i < 3; i++) {
        fixture_expect_part(fixture_receive(fds[i], false), keys[i]);
        (void)close(fds[i]);
    }
}

/*
 * After a restart, storaged reports which log index it must apply before it can serve reads. apid
 * resends its pending reads once it has received that report.
 */
Test(remote, reads_survive_a_storaged_restart)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_STORAGED, .end = MS_END_KILLED};
    struct ms_store_get get;
    struct listing listing;
    int first;
    int second;
    int third;

    start(2000);
    first = start_get("/a");
    expect_get("/a", 0, &get);
    second = start_get("/?prefix=true");
    expect_list(&listing);
    store_on_peer_down(fixture.apid.store, &down);
    third = start_get("/c");
    fixture_wait_for(3);
    fixture_link_storaged();
    for (int i = 0; i < 3; i++) {
        struct ms_ipc_message message;

        fixture_run_once();
        cr_assert_eq(ms_link_receive(&fixture.storaged, &message), MS_EAGAIN,
                     "nothing may be sent before STORE_OPENED");
    }
    open_store(FLOOR + 2);
    expect_get("/a", 0, &get);
    cr_assert_eq(get.index, FLOOR + 2);
    respond_get(get.request, MS_OK, "A", 2);
    expect_list(&listing);
    cr_assert_eq(listing.read.index, FLOOR + 2);
    cr_assert_eq(listing.op.get.revision, 0);
    respond_list(&listing, "x", "", 0);
    expect_get("/c", 0, &get);
    respond_get(get.request, MS_OK, "C", 2);
    fixture_expect_part(fixture_receive(first, false), "\r\n\r\nA");
    fixture_expect_part(fixture_receive(second, false), "\"/x\"");
    fixture_expect_part(fixture_receive(third, false), "\r\n\r\nC");
    cr_assert_eq(fixture.apid.store->remote.by_seq.count, 0);
    (void)close(first);
    (void)close(second);
    (void)close(third);
}

Test(remote, listing_is_one_page_of_a_range)
{
    struct listing listing;
    const char *response;
    int fd;

    start(1000);
    fd = start_get("/?prefix=true&limit=5&after=/A");
    expect_list(&listing);
    cr_assert_eq(listing.op.range.key_bytes, 3);
    cr_assert_arr_eq(listing.op.range.key, "/A", 3, "the start key must be the successor of /A");
    cr_assert_eq(listing.op.range.end_bytes, 1);
    cr_assert_eq(listing.op.range.end[0], '0', "the end key must follow all keys with the prefix");
    cr_assert_eq(listing.op.get.limit, 5);
    cr_assert_eq(listing.read.op.page_bytes, LIST_BYTES_MAX);
    cr_assert_eq(listing.read.index, FLOOR);
    respond_list(&listing, "bcghi", "", MS_OP_RESULT_MORE);
    response = fixture_receive(fd, false);
    fixture_expect_start(response, "HTTP/1.1 200");
    fixture_expect_part(response, "x-metastore-more: true");
    fixture_expect_part(response, "\"/b\"");
    fixture_expect_part(response, "\"/i\"");
    (void)close(fd);
}

Test(remote, a_listing_may_be_empty)
{
    struct listing listing;
    const char *response;
    int fd;

    start(1000);
    fd = start_get("/?prefix=true");
    expect_list(&listing);
    respond_list(&listing, "", "", 0);
    response = fixture_receive(fd, false);
    fixture_expect_part(response, "\r\n\r\n[]\n");
    cr_assert_null(strstr(response, "x-metastore-more"));
    (void)close(fd);
}

Test(remote, listing_may_hold_values_larger_than_the_ring)
{
    static char value[FIXTURE_RING_BYTES + 1];
    struct listing listing;
    const char *response;
    int fd;

    memset(value, 'v', sizeof(value) - 1);
    start(1000);
    fd = start_get("/?prefix=true");
    expect_list(&listing);
    respond_list(&listing, "bc", value, 0);
    response = fixture_receive(fd, false);
    fixture_expect_part(response, "\"/b\"");
    fixture_expect_part(response, "{\"key\":\"/c\",\"value\":\"dnZ2dnZ2");
    (void)close(fd);
}

Test(remote, listing_fails_if_storaged_is_busy)
{
    struct ms_store_result busy = {.is_busy = 1};
    struct listing listing;
    int fd;

    start(1000);
    fd = start_get("/?prefix=true");
    expect_list(&listing);
    busy.request = listing.read.request;
    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_RESULT, &busy, sizeof(busy), NULL, 0);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 503");
    (void)close(fd);
}

Test(remote, reads_wait_for_ring_space)
{
    struct ms_store_get get;
    int fds[8];
    char key[4100];

    memset(key, 'k', sizeof(key) - 1);
    key[0] = '/';
    key[sizeof(key) - 1] = '\0';
    start(5000);
    for (size_t i = 0; i < 8; i++) {
        fds[i] = start_get(key);
    }
    fixture_wait_for(8);
    for (size_t i = 0; i < 8; i++) {
        expect_get(key, 0, &get);
        ms_link_flush(&fixture.storaged);
        respond_get(get.request, MS_OK, "v", 2);
    }
    for (size_t i = 0; i < 8; i++) {
        fixture_expect_start(fixture_receive(fds[i], false), "HTTP/1.1 200");
        (void)close(fds[i]);
    }
}

Test(remote, a_deadline_ends_the_wait)
{
    struct ms_store_get get;
    struct listing listing;
    int fd;

    start(50);
    fd = start_get("/a");
    expect_get("/a", 0, &get);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 504");
    respond_get(get.request, MS_OK, "late", 2);
    fixture_send(fd, "GET /?prefix=true HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_list(&listing);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 504");
    respond_list(&listing, "d", "", 0);
    fixture_run_once();
    cr_assert_eq(fixture.apid.store->deadlines.count, 0);
    cr_assert_eq(fixture.apid.store->remote.by_seq.count, 0);
    (void)close(fd);
}

/* Starts a range read of the etcd API with the given client timeout, and returns the socket. */
static int start_range(const char *timeout)
{
    static const char body[] = "{\"key\":\"AA==\",\"range_end\":\"AA==\"}";
    int fd = fixture_connect(fixture.port);
    char request[256];

    (void)snprintf(request, sizeof(request),
                   "POST /v3/kv/range HTTP/1.1\r\nHost: x\r\nGrpc-Timeout: %s\r\n"
                   "Content-Length: %zu\r\n\r\n%s",
                   timeout, strlen(body), body);
    fixture_send(fd, request);
    return fd;
}

Test(remote, a_scan_may_run_until_a_longer_client_deadline)
{
    struct listing listing;
    int patient;
    int fd;

    start(50);
    patient = start_range("1H");
    expect_list(&listing);
    cr_assert_gt(listing.read.deadline_ns, ms_clock_add_ms(ms_clock_now(), 3000000).ns);
    /*
     * Use a second read to let time pass. When it times out after 100 ms, the first read has been
     * waiting longer than the server's request timeout of 50 ms.
     */
    fd = start_range("100m");
    cr_assert_not_null(strstr(fixture_receive(fd, false), "context deadline exceeded"));
    respond_list(&listing, "d", "", 0);
    fixture_expect_start(fixture_receive(patient, false), "HTTP/1.1 200");
    (void)close(fd);
    (void)close(patient);
}

static void never_done(void *ctx, const struct store_result *result)
{
    (void)ctx;
    cr_assert_fail("the read ended with status %d", result->status);
}

Test(remote, a_scan_without_a_client_deadline_runs_until_it_is_canceled)
{
    const struct ms_op range = {.kind = MS_OP_RANGE,
                                .range = {.key = (const uint8_t *)"a",
                                          .key_bytes = 1,
                                          .end = (const uint8_t *)"b",
                                          .end_bytes = 1}};
    struct store_read_request read = {.call = {.done = never_done, .deadline = {.ns = 1}},
                                      .op = &range,
                                      .has_no_scan_deadline = true};
    struct ms_store_read cancel;
    struct listing listing;

    start(50);
    ms_status_set(&fixture.status_page->storaged.applied, FLOOR);
    store_read(fixture.apid.store, &read);
    expect_list(&listing);
    cr_assert_eq(listing.read.deadline_ns, 0);
    fixture_run_once();
    cr_assert_gt(read.call.deadline.ns, 1);
    store_cancel(&read.call);
    memcpy(&cancel, fixture_message(&fixture.storaged, MS_IPC_STORE_READ).body, sizeof(cancel));
    cr_assert_eq(cancel.kind, MS_STORE_READ_CANCEL);
    cr_assert_eq(cancel.request, listing.read.request);
}

/* ---- protocol violations ------------------------------------------------------------------- */

Test(remote, malformed_results_are_rejected)
{
    /*
     * Each row corrupts a valid result by overwriting one 32-bit field. See common/kv/result.h for
     * the layout.
     */
    static const struct {
        size_t offset;
        uint32_t value;
    } rows[] = {
        {24, 2}, /* the key count is too high */
        {24, UINT32_MAX},
        {24, 0},                    /* bytes follow the last key */
        {32, MS_KEY_BYTES_MAX + 1}, /* the key is too long */
        {36, UINT32_MAX},           /* the value is longer than the result */
    };
    static const uint32_t codes[] = {MS_RESULT_LEASE_NOT_FOUND, MS_RESULT_COMPACTED,
                                     MS_RESULT_FUTURE_REVISION};
    struct ms_store_result result = {.code = MS_RESULT_OK};
    struct listing listing;
    int fd;

    start(1000);
    fd = start_get("/?prefix=true");
    expect_list(&listing);
    result.request = listing.read.request;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct ms_result_writer body = encode_list("a", "value", 0);

        cr_assert_not(remote_on_result(fixture.apid.store, &result, body.data, body.used - 1));
        ms_le_put_u32(body.data + rows[i].offset, rows[i].value);
        cr_assert_not(remote_on_result(fixture.apid.store, &result, body.data, body.used), "%zu",
                      i);
        ms_result_writer_fini(&body);
    }
    /* None of these result codes is valid for a range read that does not specify a revision. */
    for (size_t i = 0; i < sizeof(codes) / sizeof(codes[0]); i++) {
        result.code = codes[i];
        cr_assert_not(remote_on_result(fixture.apid.store, &result, NULL, 0), "%zu", i);
    }
    (void)close(fd);
}

Test(remote, response_of_the_wrong_type_is_rejected)
{
    struct ms_store_result result = {.is_busy = 1};
    struct ms_store_value value = {.status = MS_OK};
    struct ms_store_get get;
    struct listing listing;
    int fd;

    start(1000);
    fd = start_get("/a");
    expect_get("/a", 0, &get);
    result.request = get.request;
    cr_assert_not(remote_on_result(fixture.apid.store, &result, NULL, 0));
    value.request = get.request;
    value.status = MS_EIO;
    cr_assert_not(remote_on_value(fixture.apid.store, &value, NULL, 0));
    respond_get(get.request, MS_OK, "v", 2);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 200");
    fixture_send(fd, "GET /?prefix=true HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_list(&listing);
    value.request = listing.read.request;
    cr_assert_not(remote_on_value(fixture.apid.store, &value, NULL, 0));
    (void)close(fd);
}

static uint64_t published_hold(void)
{
    struct store *store = fixture.apid.store;

    store->holds.refresh_at.ns = 0;
    store_pump(store, ms_clock_now());
    return ms_status_page_local_hold(fixture.status_page);
}

Test(remote, a_pending_read_holds_the_oldest_revision_that_it_names)
{
    const struct ms_op range = {.kind = MS_OP_RANGE,
                                .range = {.key = (const uint8_t *)"a",
                                          .key_bytes = 1,
                                          .end = (const uint8_t *)"b",
                                          .end_bytes = 1},
                                .get = {.revision = 7}};
    const struct ms_op txn = {.kind = MS_OP_TXN, .txn = {.failure = {.ops = &range, .count = 1}}};
    struct store_read_request read = {.call = {.done = never_done, .deadline = {.ns = UINT64_MAX}},
                                      .op = &txn};

    start(5000);
    ms_status_set(&fixture.status_page->storaged.revision, 100);
    store_read(fixture.apid.store, &read);
    cr_assert_eq(published_hold(), 7);
    store_cancel(&read.call);
    cr_assert_eq(published_hold(), UINT64_MAX);
}

Test(remote, a_cursor_holds_its_oldest_revision_until_it_is_closed)
{
    static struct store_cursor cursor = {.revision = 9};

    start(5000);
    cursor.store = fixture.apid.store;
    store_cursor_hold(&cursor, &(struct ms_op){.kind = MS_OP_RANGE});
    cr_assert_eq(published_hold(), 9);
    store_cursor_hold(&cursor, &(struct ms_op){.kind = MS_OP_RANGE, .get.revision = 7});
    store_cursor_hold(&cursor, &(struct ms_op){.kind = MS_OP_RANGE, .get.revision = 8});
    cr_assert_eq(published_hold(), 7);
    store_cursor_close(&cursor);
    cr_assert_eq(published_hold(), UINT64_MAX);
}
