/*
 * Tests reads served by storaged: requests, responses, retries and timeouts.
 */
#include "apid/store/private.h"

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
    struct ms_raft_status status = {.self = 1, .leader = 1, .sole_voter = 1, .member_count = 1};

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

struct bounds {
    struct ms_store_list list;
    char from[64];
    char to[64];
};

static void expect_list(struct bounds *out)
{
    struct ms_ipc_message message = fixture_message(&fixture.storaged, MS_IPC_STORE_LIST);

    memset(out, 0, sizeof(*out));
    memcpy(&out->list, message.body, sizeof(out->list));
    cr_assert_eq(message.payload_bytes, out->list.from_bytes + out->list.to_bytes);
    memcpy(out->from, message.payload, out->list.from_bytes);
    memcpy(out->to, message.payload + out->list.from_bytes, out->list.to_bytes);
    ms_link_release(&fixture.storaged);
}

/* Sends a STORE_KEYS page with one key, "/<letter>", for each letter. The values are empty. */
static void respond_list(uint64_t request, uint64_t revision, const char *letters, const char *next)
{
    const size_t entry_bytes = sizeof(struct ms_store_key) + 8;
    size_t count = strlen(letters);
    struct ms_store_keys *header;
    uint8_t *dst;
    void *body;
    void *payload;

    cr_assert_eq(ms_link_begin(&fixture.storaged, MS_IPC_STORE_KEYS,
                               count * entry_bytes + strlen(next), &body, &payload),
                 MS_OK);
    header = body;
    *header = (struct ms_store_keys){.request = request,
                                     .revision = revision,
                                     .count = (uint32_t)count,
                                     .next_bytes = (uint32_t)strlen(next)};
    dst = payload;
    for (size_t i = 0; i < count; i++) {
        const struct ms_store_key key = {.key_bytes = 2, .mod_revision = revision, .version = 1};

        memset(dst, 0, entry_bytes);
        memcpy(dst, &key, sizeof(key));
        dst[sizeof(key)] = '/';
        dst[sizeof(key) + 1] = (uint8_t)letters[i];
        dst += entry_bytes;
    }
    memcpy(dst, next, strlen(next));
    ms_link_commit(&fixture.storaged);
    ms_link_flush(&fixture.storaged);
}

static void reject_list(uint64_t request, int status)
{
    const struct ms_store_keys keys = {.request = request, .status = status};
    void *body;
    void *payload;

    cr_assert_eq(ms_link_begin(&fixture.storaged, MS_IPC_STORE_KEYS, 0, &body, &payload), MS_OK);
    memcpy(body, &keys, sizeof(keys));
    ms_link_commit(&fixture.storaged);
    ms_link_flush(&fixture.storaged);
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

/* In a cluster, raftd supplies the read index, and storaged rather than apid waits for it. */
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

/* Pending reads are resent once the new storaged has reported its read floor. */
Test(remote, reads_survive_a_storaged_restart)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_STORAGED, .end = MS_END_KILLED};
    struct ms_store_get get;
    struct bounds bounds;
    int first;
    int second;
    int third;

    start(2000);
    first = start_get("/a");
    expect_get("/a", 0, &get);
    second = start_get("/?prefix=true");
    expect_list(&bounds);
    respond_list(bounds.list.request, 9, "ab", "/b");
    expect_list(&bounds);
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
    expect_list(&bounds);
    cr_assert_str_eq(bounds.from, "/", "the listing must restart from the beginning");
    cr_assert_eq(bounds.list.revision, 0);
    respond_list(bounds.list.request, 7, "x", "");
    expect_get("/c", 0, &get);
    respond_get(get.request, MS_OK, "C", 2);
    fixture_expect_part(fixture_receive(first, false), "\r\n\r\nA");
    fixture_expect_part(fixture_receive(second, false), "\"/x\"");
    fixture_expect_part(fixture_receive(third, false), "\r\n\r\nC");
    cr_assert_eq(fixture.apid.store->paged_count, 0);
    (void)close(first);
    (void)close(second);
    (void)close(third);
}

Test(remote, listing_is_assembled_from_pages_at_one_revision)
{
    struct bounds bounds;
    const char *response;
    int fd;

    start(1000);
    fd = start_get("/?prefix=true&limit=5&after=/A");
    expect_list(&bounds);
    cr_assert_eq(bounds.list.from_bytes, 3);
    cr_assert_arr_eq(bounds.from, "/A", 3, "the start key must be the successor of /A");
    cr_assert_eq(bounds.list.after, 0);
    cr_assert_str_eq(bounds.to, "0", "the end key must follow all keys with the prefix");
    cr_assert_eq(bounds.list.limit, 6);
    cr_assert_eq(bounds.list.index, FLOOR);
    respond_list(bounds.list.request, 33, "bc", "/c");
    expect_list(&bounds);
    cr_assert_str_eq(bounds.from, "/c");
    cr_assert_eq(bounds.list.revision, 33);
    cr_assert_eq(bounds.list.limit, 4);
    /* an empty page with only a continuation key */
    respond_list(bounds.list.request, 33, "", "/f");
    expect_list(&bounds);
    cr_assert_str_eq(bounds.from, "/f");
    respond_list(bounds.list.request, 33, "ghij", "/j");
    response = fixture_receive(fd, false);
    fixture_expect_start(response, "HTTP/1.1 200");
    fixture_expect_part(response, "x-metastore-more: true");
    fixture_expect_part(response, "\"/b\"");
    fixture_expect_part(response, "\"/i\"");
    cr_assert_null(strstr(response, "\"/j\""));
    (void)close(fd);
}

Test(remote, a_listing_may_be_empty)
{
    struct bounds bounds;
    int fd;

    start(1000);
    fd = start_get("/?prefix=true");
    expect_list(&bounds);
    respond_list(bounds.list.request, 33, "", "");
    fixture_expect_part(fixture_receive(fd, false), "\r\n\r\n[]\n");
    (void)close(fd);
}

Test(remote, listing_restarts_when_its_revision_is_compacted)
{
    struct bounds bounds;
    const char *response;
    int fd;

    start(1000);
    fd = start_get("/?prefix=true");
    expect_list(&bounds);
    respond_list(bounds.list.request, 33, "bc", "/c");
    expect_list(&bounds);
    reject_list(bounds.list.request, MS_ECOMPACTED);
    expect_list(&bounds);
    cr_assert_eq(bounds.list.revision, 0);
    cr_assert_str_eq(bounds.from, "/");
    respond_list(bounds.list.request, 50, "z", "");
    response = fixture_receive(fd, false);
    fixture_expect_part(response, "\"/z\"");
    cr_assert_null(strstr(response, "\"/b\""));
    (void)close(fd);
}

Test(remote, value_too_large_for_a_page_is_fetched_separately)
{
    struct ms_store_keys keys = {.revision = 33, .next_bytes = 2, .status = MS_ERANGE};
    struct ms_store_get get;
    struct bounds bounds;
    const char *response;
    int fd;

    start(1000);
    fd = start_get("/?prefix=true");
    expect_list(&bounds);
    respond_list(bounds.list.request, 33, "b", "/b");
    expect_list(&bounds);
    keys.request = bounds.list.request;
    cr_assert_eq(
        ms_link_send_payload(&fixture.storaged, MS_IPC_STORE_KEYS, &keys, (const uint8_t *)"/c", 2),
        MS_OK);
    ms_link_flush(&fixture.storaged);
    expect_get("/c", 33, &get);
    respond_get(get.request, MS_OK, "long", 17);
    expect_list(&bounds);
    cr_assert_str_eq(bounds.from, "/c");
    cr_assert_eq(bounds.list.revision, 33);
    respond_list(bounds.list.request, 33, "d", "");
    response = fixture_receive(fd, false);
    fixture_expect_part(response, "\"/b\"");
    fixture_expect_part(response, "{\"key\":\"/c\",\"value\":\"bG9uZw==\"");
    fixture_expect_part(response, "\"/d\"");
    (void)close(fd);
}

Test(remote, concurrent_listings_are_limited)
{
    struct bounds bounds[STORE_PAGED_MAX];
    struct bounds next;
    struct ms_store_get get;
    int fds[STORE_PAGED_MAX + 2];
    int other;

    start(5000);
    for (size_t i = 0; i < STORE_PAGED_MAX + 2; i++) {
        fds[i] = start_get("/?prefix=true");
        if (i < STORE_PAGED_MAX) {
            expect_list(&bounds[i]);
        }
        fixture_wait_for(i + 1);
    }
    other = start_get("/a");
    expect_get("/a", 0, &get); /* the waiting listings were not sent before this request */
    respond_get(get.request, MS_OK, "v", 2);
    fixture_expect_start(fixture_receive(other, false), "HTTP/1.1 200");
    respond_list(bounds[3].list.request, 9, "a", "");
    fixture_expect_start(fixture_receive(fds[3], false), "HTTP/1.1 200");
    expect_list(&next);
    cr_assert_eq(fixture.apid.store->paged_count, STORE_PAGED_MAX);
    for (size_t i = 0; i < STORE_PAGED_MAX + 2; i++) {
        (void)close(fds[i]);
    }
    (void)close(other);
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
    struct bounds bounds;
    int fd;

    start(50);
    fd = start_get("/a");
    expect_get("/a", 0, &get);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 504");
    respond_get(get.request, MS_OK, "late", 2);
    fixture_send(fd, "GET /?prefix=true HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_list(&bounds);
    respond_list(bounds.list.request, 33, "bc", "/c");
    expect_list(&bounds);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 504");
    respond_list(bounds.list.request, 33, "d", "");
    fixture_run_once();
    cr_assert_eq(fixture.apid.store->deadlines.count, 0);
    cr_assert_eq(fixture.apid.store->paged_count, 0);
    (void)close(fd);
}

/* ---- protocol violations ------------------------------------------------------------------- */

/* Starts a listing and delivers the given page to it. Returns true if the page was accepted. */
static bool page_is_accepted(struct ms_store_keys keys, const void *payload, size_t payload_bytes)
{
    struct bounds bounds;
    bool accepted;
    int fd;

    start(1000);
    fd = start_get("/?prefix=true");
    expect_list(&bounds);
    keys.request = bounds.list.request;
    accepted = remote_on_keys(fixture.apid.store, &keys, payload, payload_bytes);
    (void)close(fd);
    return accepted;
}

Test(remote, truncated_page_is_rejected)
{
    const struct ms_store_key key = {.key_bytes = 2, .value_bytes = 2};

    cr_assert_not(page_is_accepted((struct ms_store_keys){.count = 1}, &key, sizeof(key)));
}

Test(remote, page_with_wrong_entry_count_is_rejected)
{
    cr_assert_not(page_is_accepted((struct ms_store_keys){.count = UINT32_MAX}, "", 0));
}

Test(remote, an_entry_with_an_invalid_key_is_rejected)
{
    static struct {
        struct ms_store_key key;
        uint8_t data[16384];
    } entry = {.key = {.key_bytes = MS_KEY_BYTES_MAX + 1}};

    cr_assert_not(page_is_accepted((struct ms_store_keys){.count = 1}, &entry, sizeof(entry)));
}

Test(remote, an_entry_of_invalid_length_is_rejected)
{
    const struct ms_store_key key = {.key_bytes = 1, .value_bytes = UINT32_MAX};

    cr_assert_not(page_is_accepted((struct ms_store_keys){.count = 1}, &key, sizeof(key)));
}

Test(remote, page_with_trailing_bytes_is_rejected)
{
    cr_assert_not(
        page_is_accepted((struct ms_store_keys){.revision = 4, .next_bytes = 1}, "ab", 2));
}

Test(remote, an_invalid_status_is_rejected)
{
    cr_assert_not(page_is_accepted((struct ms_store_keys){.status = MS_ENOENT}, "", 0));
}

Test(remote, compacted_status_without_a_revision_is_rejected)
{
    cr_assert_not(page_is_accepted((struct ms_store_keys){.status = MS_ECOMPACTED}, "", 0));
}

Test(remote, response_of_the_wrong_type_is_rejected)
{
    struct ms_store_keys keys = {.count = 0};
    struct ms_store_value value = {.status = MS_OK};
    struct ms_store_get get;
    struct bounds bounds;
    int fd;

    start(1000);
    fd = start_get("/a");
    expect_get("/a", 0, &get);
    keys.request = get.request;
    cr_assert_not(remote_on_keys(fixture.apid.store, &keys, NULL, 0));
    value.request = get.request;
    value.status = MS_EIO;
    cr_assert_not(remote_on_value(fixture.apid.store, &value, NULL, 0));
    respond_get(get.request, MS_OK, "v", 2);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 200");
    fixture_send(fd, "GET /?prefix=true HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_list(&bounds);
    value.request = bounds.list.request;
    cr_assert_not(remote_on_value(fixture.apid.store, &value, NULL, 0));
    (void)close(fd);
}
