/*
 * Tests the reads that apid sends to storaged over an IPC link, using a real engine. Covers single
 * keys, pages, and requests that wait for an index to be applied.
 */
#include "storaged/api/reads.h"

#include "tests/unit/storaged/api/reads_fixture.h"
#include "tests/unit/storaged/link_fixture.h"

Test(api_reads, key_reads_are_rejected_for_a_directly_read_engine)
{
    struct ms_ipc_message message = {
        .type = MS_IPC_STORE_GET, .payload = (const uint8_t *)"k", .payload_bytes = 1};
    struct api_reads_deferred deferred = {.count = 0};
    struct api_reads reads = {.engine = NULL, .applied = 5};
    struct ms_link local;
    struct ms_link remote;
    size_t work = 0;

    link_fixture_make(MS_LINK_API_STORE, MS_ROLE_APID, 1, &local, &remote);
    cr_assert_eq(api_reads_handle(&reads, &message, &deferred, &local, &work), MS_EPROTO);
    message.type = MS_IPC_STORE_READ;
    for (uint32_t kind = MS_STORE_READ_OP; kind <= MS_STORE_READ_EVENTS; kind++) {
        const struct ms_store_read read = {.request = 1, .kind = kind};

        memcpy(message.body, &read, sizeof(read));
        cr_assert_eq(api_reads_handle(&reads, &message, &deferred, &local, &work), MS_EPROTO);
    }
    ms_link_fini(&local);
    ms_link_fini(&remote);
}

static size_t one_lease(void *ctx, const struct ms_lease_read *read, struct ms_lease_info *info,
                        uint8_t *dst, size_t capacity_bytes)
{
    (void)ctx;
    (void)dst;
    (void)capacity_bytes;
    *info = (struct ms_lease_info){.lease = read->lease, .ttl_s = 60};
    return 0;
}

Test(api_reads, lease_reads_wait_for_their_index_with_any_engine)
{
    const struct ms_store_read read = {
        .request = 3, .index = 6, .kind = MS_STORE_READ_LEASES, .leases.lease = 9};
    struct ms_ipc_message message = {.type = MS_IPC_STORE_READ};
    struct api_reads_deferred deferred = {.count = 0};
    static struct api_reads reads = {.applied = 5, .lease_read = one_lease};
    struct ms_lease_info info;
    struct ms_link local;
    struct ms_link remote;
    size_t work = 0;

    link_fixture_make(MS_LINK_API_STORE, MS_ROLE_APID, 1, &local, &remote);
    memcpy(message.body, &read, sizeof(read));
    cr_assert_eq(api_reads_handle(&reads, &message, &deferred, &local, &work), MS_OK);
    cr_assert_eq(deferred.count, 1);
    reads.applied = 6;
    cr_assert_eq(api_reads_run_deferred(&reads, &deferred, &local, 10, &work), MS_OK);
    ms_link_flush(&local);
    cr_assert_eq(ms_link_receive(&remote, &message), MS_OK);
    cr_assert_eq(message.type, MS_IPC_STORE_RESULT);
    cr_assert_eq(((const struct ms_store_result *)(const void *)message.body)->request, 3);
    cr_assert_eq(message.payload_bytes, sizeof(info));
    memcpy(&info, message.payload, sizeof(info));
    cr_assert_eq(info.lease, 9);
    cr_assert_eq(info.ttl_s, 60);
    api_reads_deferred_fini(&deferred);
    ms_link_fini(&local);
    ms_link_fini(&remote);
}

#if MS_ROCKSDB

static int request_get(struct world *world, uint64_t request, raft_index index, const char *key)
{
    const struct ms_store_get get = {.request = request, .index = index};

    return send_request(world, MS_IPC_STORE_GET, &get, sizeof(get), key, strlen(key));
}

static void expect_value(struct world *world, uint64_t request, int status, const char *text)
{
    struct ms_ipc_message message;
    struct ms_store_value value;

    cr_assert_eq(ms_link_receive(&world->remote, &message), MS_OK);
    cr_assert_eq(message.type, MS_IPC_STORE_VALUE);
    memcpy(&value, message.body, sizeof(value));
    cr_assert_eq(value.request, request);
    cr_assert_eq(value.status, status);
    cr_assert_eq(message.payload_bytes, text == NULL ? 0 : strlen(text));
    cr_assert(text == NULL || memcmp(message.payload, text, message.payload_bytes) == 0);
    cr_assert_eq(value.mod_revision != 0, status == MS_OK);
    ms_link_release(&world->remote);
}

Test(api_reads, a_key_is_read_at_any_revision)
{
    struct ms_store_get get = {.request = 4, .revision = 2};
    struct world world;

    world_init(&world);
    put(&world, "/k", "one");  /* revision 2 */
    put(&world, "/k", "two");  /* revision 3 */
    put(&world, "/other", ""); /* revision 4 */
    cr_assert_eq(request_get(&world, 1, 0, "/k"), MS_OK);
    expect_value(&world, 1, MS_OK, "two");
    cr_assert_eq(request_get(&world, 2, 0, "/nothing"), MS_OK);
    expect_value(&world, 2, MS_ENOENT, NULL);
    cr_assert_eq(request_get(&world, 3, 0, "/other"), MS_OK);
    expect_value(&world, 3, MS_OK, "");
    cr_assert_eq(send_request(&world, MS_IPC_STORE_GET, &get, sizeof(get), "/k", 2), MS_OK);
    expect_value(&world, 4, MS_OK, "one");
    get.revision = 99;
    cr_assert_eq(send_request(&world, MS_IPC_STORE_GET, &get, sizeof(get), "/k", 2), MS_OK);
    expect_value(&world, 4, MS_EINVAL, NULL);
    world_fini(&world);
}

/*
 * A value can be larger than the IPC ring if it was written while the request size limit was
 * higher.
 */
Test(api_reads, a_value_larger_than_the_ring_is_sent_in_parts)
{
    static uint8_t value[3 * LINK_FIXTURE_RING];
    struct ms_ipc_message message;
    struct world world;

    memset(value, 'v', sizeof(value));
    world_init(&world);
    change(&world, MS_COMMAND_PUT, "/long", value, sizeof(value));
    while (request_get(&world, 1, 0, "/long") == MS_EAGAIN) {
        cr_assert_eq(ms_link_receive(&world.remote, &message), MS_EAGAIN);
    }
    cr_assert_eq(ms_link_receive(&world.remote, &message), MS_OK);
    cr_assert_eq(message.payload_bytes, sizeof(value));
    cr_assert_eq(memcmp(message.payload, value, sizeof(value)), 0);
    ms_link_release(&world.remote);
    world_fini(&world);
}

Test(api_reads, deferred_requests_do_not_block_other_requests)
{
    struct world world;

    world_init(&world);
    put(&world, "/k", "one");
    cr_assert_eq(request_get(&world, 1, 3, "/k"), MS_OK);
    cr_assert_eq(request_get(&world, 2, 2, "/k"), MS_OK);
    cr_assert_eq(request_get(&world, 3, 1, "/k"), MS_OK);
    expect_value(&world, 3, MS_OK, "one");
    cr_assert_eq(world.deferred.count, 2);
    cr_assert_eq(
        api_reads_run_deferred(&world.reads, &world.deferred, &world.local, 100, &world.work),
        MS_OK);
    cr_assert_eq(world.deferred.count, 2);
    put(&world, "/k", "two");
    cr_assert_eq(
        api_reads_run_deferred(&world.reads, &world.deferred, &world.local, 100, &world.work),
        MS_OK);
    expect_value(&world, 2, MS_OK, "two");
    cr_assert_eq(world.deferred.count, 1);
    put(&world, "/k", "three");
    cr_assert_eq(
        api_reads_run_deferred(&world.reads, &world.deferred, &world.local, 100, &world.work),
        MS_OK);
    expect_value(&world, 1, MS_OK, "three");
    cr_assert_eq(world.deferred.count, 0);
    cr_assert_eq(world.deferred.bytes, 0);
    /* The queue of deferred requests is empty again, so it accepts new requests. */
    cr_assert_eq(request_get(&world, 4, 4, "/k"), MS_OK);
    cr_assert_eq(world.deferred.count, 1);
    world_fini(&world);
}

Test(api_reads, deferred_requests_are_limited_and_served_incrementally)
{
    struct world world;
    int rc = MS_OK;

    world_init(&world);
    put(&world, "/k", "one");
    for (uint64_t i = 0; i < API_READS_DEFERRED_MAX; i++) {
        cr_assert_eq(request_get(&world, i, 2, "/k"), MS_OK);
    }
    cr_assert_eq(request_get(&world, API_READS_DEFERRED_MAX, 2, "/k"), MS_EAGAIN);
    put(&world, "/k", "two");
    for (uint64_t i = 0; i < API_READS_DEFERRED_MAX;) {
        struct ms_ipc_message message;

        world.work = 0;
        rc = api_reads_run_deferred(&world.reads, &world.deferred, &world.local, 10, &world.work);
        cr_assert(rc == MS_OK || rc == MS_EAGAIN);
        cr_assert_leq(world.work, 10);
        while (ms_link_receive(&world.remote, &message) == MS_OK) {
            cr_assert_eq(((const struct ms_store_value *)(const void *)message.body)->request, i);
            ms_link_release(&world.remote);
            i++;
        }
    }
    cr_assert_eq(world.deferred.count, 0);
    world_fini(&world);
}

Test(api_reads, a_full_ring_delays_responses)
{
    static uint8_t value[3000];
    struct ms_ipc_message message;
    struct world world;
    uint64_t sent = 0;
    int rc = MS_OK;

    world_init(&world);
    change(&world, MS_COMMAND_PUT, "/k", value, sizeof(value));
    while (sent < 1000 && (rc = request_get(&world, sent, 0, "/k")) == MS_OK) {
        sent++;
    }
    cr_assert_eq(rc, MS_EAGAIN);
    cr_assert_gt(sent, 10);
    for (uint64_t i = 0; i < sent; i++) {
        cr_assert_eq(ms_link_receive(&world.remote, &message), MS_OK);
        cr_assert_eq(message.payload_bytes, sizeof(value));
        ms_link_release(&world.remote);
    }
    cr_assert_eq(ms_link_receive(&world.remote, &message), MS_EAGAIN,
                 "no partial message may be sent");
    world_fini(&world);
}

/* ---- operations ---- */

static struct ms_op all_keys(void)
{
    return (struct ms_op){.kind = MS_OP_RANGE,
                          .range = {.key = (const uint8_t *)"/",
                                    .key_bytes = 1,
                                    .end = (const uint8_t *)"0",
                                    .end_bytes = 1}};
}

Test(api_reads, an_operation_runs_once_its_index_is_applied)
{
    struct ms_result_writer body = {.limit = MS_RESULT_BODY_MAX};
    struct ms_op op = all_keys();
    struct ms_op_result result;
    struct ms_store_result header;
    struct world world;
    struct ms_kv kv;

    world_init(&world);
    put(&world, "/a", "one");
    op.get.order = MS_ORDER_DESCEND;
    op.get.limit = 1;
    cr_assert_eq(request_op(&world, 1, 2, &op), MS_OK);
    cr_assert_eq(world.deferred.count, 1);
    put(&world, "/b", "two");
    cr_assert_eq(
        api_reads_run_deferred(&world.reads, &world.deferred, &world.local, 100, &world.work),
        MS_OK);
    cr_assert(take_parts(&world, 1, &body));
    cr_assert_eq(ms_op_result_decode(body.data, body.used, &result), MS_OK);
    cr_assert_eq(result.keys, 2);
    cr_assert_eq(result.revision, 3);
    cr_assert(ms_kv_list_next(&result.kvs, &kv));
    cr_assert_arr_eq(kv.key, "/b", 2);
    op.get.revision = 99;
    cr_assert_eq(request_op(&world, 2, 0, &op), MS_OK);
    link_fixture_expect(&world.remote, MS_IPC_STORE_RESULT, &header, sizeof(header));
    cr_assert_eq(header.code, MS_RESULT_FUTURE_REVISION);
    ms_result_writer_fini(&body);
    world_fini(&world);
}

Test(api_reads, a_large_read_can_be_canceled)
{
    static char value[200000];
    const struct ms_op op = all_keys();
    struct ms_store_read cancel = {.request = 2, .kind = MS_STORE_READ_CANCEL};
    struct world world;

    world_init(&world);
    memset(value, 'v', sizeof(value) - 1);
    put(&world, "/a", value);
    cr_assert_eq(request_op(&world, 1, 0, &op), MS_OK);
    cr_assert_eq(send_request(&world, MS_IPC_STORE_READ, &cancel, sizeof(cancel), "", 0), MS_OK);
    cr_assert_eq(world.deferred.long_reads.count, 1);
    cancel.request = 1;
    cr_assert_eq(send_request(&world, MS_IPC_STORE_READ, &cancel, sizeof(cancel), "", 0), MS_OK);
    cr_assert_eq(world.deferred.long_reads.count, 0);
    cr_assert_eq(world.deferred.unsent.request, 0);
    world_fini(&world);
}

Test(api_reads, only_an_unsent_long_result_pauses_long_reads)
{
    static uint8_t value[LINK_FIXTURE_RING * 3 / 2];
    struct ms_result_writer body = {.limit = MS_RESULT_BODY_MAX};
    const struct ms_op small = {.kind = MS_OP_RANGE,
                                .range = {.key = (const uint8_t *)"/a", .key_bytes = 2}};
    const struct ms_op list = all_keys();
    struct world world;

    world_init(&world);
    change(&world, MS_COMMAND_PUT, "/a", value, sizeof(value));
    change(&world, MS_COMMAND_PUT, "/b", value, sizeof(value));
    cr_assert_eq(request_op(&world, 1, 0, &list), MS_OK);
    cr_assert_eq(request_op(&world, 2, 0, &list), MS_OK);
    cr_assert_eq(request_op(&world, 3, 0, &small), MS_OK);
    cr_assert_eq(world.deferred.unsent.request, 3);
    cr_assert(api_reads_start_step(&world.reads, &world.deferred));
    api_reads_collect(&world.reads, &world.deferred, true);
    while (!take_parts(&world, 3, &body)) {
        step(&world);
    }
    cr_assert_eq(world.deferred.unsent.request, 1);
    cr_assert_not(api_reads_start_step(&world.reads, &world.deferred));
    ms_result_writer_fini(&body);
    world_fini(&world);
}

/* A result larger than the ring is sent in parts, with no other response in between. */
Test(api_reads, a_long_result_comes_in_parts)
{
    static uint8_t value[LINK_FIXTURE_RING / 4];
    struct ms_result_writer body = {.limit = MS_RESULT_BODY_MAX};
    const struct ms_op op = all_keys();
    struct ms_op_result result;
    struct world world;
    unsigned rounds = 0;

    world_init(&world);
    for (char key[] = "/a"; key[1] <= 'j'; key[1]++) {
        change(&world, MS_COMMAND_PUT, key, value, sizeof(value));
    }
    cr_assert_eq(request_op(&world, 1, 0, &op), MS_OK);
    while (world.deferred.long_reads.count > 0) {
        step(&world);
    }
    cr_assert_eq(request_get(&world, 2, 0, "/none"), MS_EAGAIN);
    while (!take_parts(&world, 1, &body)) {
        (void)api_reads_run_deferred(&world.reads, &world.deferred, &world.local, 100, &world.work);
        cr_assert_lt(++rounds, 100);
    }
    cr_assert_eq(ms_op_result_decode(body.data, body.used, &result), MS_OK);
    cr_assert_eq(result.kvs.count, 10);
    cr_assert_eq(request_get(&world, 2, 0, "/none"), MS_OK);
    expect_value(&world, 2, MS_ENOENT, NULL);
    ms_result_writer_fini(&body);
    world_fini(&world);
}

struct listing {
    char text[65536]; /* the keys, each followed by a space */
    size_t pages;
    size_t count;
    size_t steps; /* calls of step() */
};

/* Reads a range page by page, and validates each page. */
static void list_all(struct world *world, struct ms_op op, struct listing *out)
{
    struct ms_op_result page;
    char next[32];

    memset(out, 0, sizeof(*out));
    do {
        struct ms_result_writer body = {.limit = MS_READ_BODY_MAX};
        struct ms_kv kv;

        cr_assert_eq(request_op(world, ++world->seq, 0, &op), MS_OK);
        while (!take_parts(world, world->seq, &body)) {
            step(world);
            cr_assert_lt(++out->steps, 1000);
        }
        cr_assert_eq(ms_op_result_decode(body.data, body.used, &page), MS_OK);
        cr_assert_eq(page.keys, page.kvs.count, "the keys after the page must not be counted");
        cr_assert_leq(page.keys, op.get.limit);
        while (ms_kv_list_next(&page.kvs, &kv)) {
            (void)snprintf(next, sizeof(next), "%.*s", (int)kv.key_bytes, (const char *)kv.key);
            (void)strcat(strcat(out->text, next), " ");
            op.range.key = (const uint8_t *)next;
            op.range.key_bytes = kv.key_bytes + 1;
            out->count++;
        }
        out->pages++;
        ms_result_writer_fini(&body);
    } while ((page.flags & MS_OP_RESULT_MORE) != 0);
}

static struct ms_op page_of(const char *key, const char *end, uint64_t revision, uint64_t limit)
{
    return (struct ms_op){.kind = MS_OP_RANGE,
                          .range = {.key = (const uint8_t *)key,
                                    .key_bytes = strlen(key),
                                    .end = (const uint8_t *)end,
                                    .end_bytes = strlen(end)},
                          .get = {.limit = limit, .revision = revision, .page_bytes = 50000}};
}

Test(api_reads, pages_make_up_the_whole_listing)
{
    static uint8_t value[1000];
    static struct listing listing;
    struct world world;

    world_init(&world);
    put(&world, "/a", "x");
    for (int i = 0; i < 200; i++) {
        char key[16];

        (void)snprintf(key, sizeof(key), "/n/%03d", i);
        change(&world, MS_COMMAND_PUT, key, value, sizeof(value));
    }
    put(&world, "/z", "x");
    list_all(&world, page_of("/n/", "/n0", 0, 1000), &listing);
    cr_assert_eq(listing.count, 200);
    cr_assert_eq(listing.pages, 4);
    cr_assert_eq(strncmp(listing.text, "/n/000 /n/001 ", 14), 0);
    cr_assert_str_eq(listing.text + strlen(listing.text) - 7, "/n/199 ");
    list_all(&world, page_of("/n/", "/n0", 0, 7), &listing);
    cr_assert_eq(listing.count, 200);
    list_all(&world, page_of("/", "0", 0, 1000), &listing);
    cr_assert_eq(listing.count, 202);
    list_all(&world, page_of("/nothing", "/nothinh", 0, 10), &listing);
    cr_assert_eq(listing.count, 0);
    cr_assert_eq(listing.pages, 1);
    list_all(&world, page_of("/n/", "/n0", 2, 10), &listing);
    cr_assert_eq(listing.count, 0, "the keys did not exist at revision 2");
    list_all(&world, page_of("/n/", "/n0", 5, 10), &listing);
    cr_assert_str_eq(listing.text, "/n/000 /n/001 /n/002 ");
    list_all(&world, page_of("/n/001", "/n/003", 0, 10), &listing);
    cr_assert_str_eq(listing.text, "/n/001 /n/002 ");
    world_fini(&world);
}

/*
 * A long read is executed in steps that each examine a limited number of keys. Deleted keys count
 * toward that limit, so that a scan over many deleted keys cannot keep storaged from applying
 * entries.
 */
Test(api_reads, a_step_examines_a_limited_number_of_keys)
{
    static struct listing listing;
    struct world world;
    char key[1024];

    world_init(&world);
    for (unsigned i = 0; i < 1200; i++) {
        (void)snprintf(key, sizeof(key), "/n/%01000u", i);
        put(&world, key, "");
        change(&world, MS_COMMAND_DELETE, key, NULL, 0);
    }
    put(&world, "/n/999999", "");
    list_all(&world, page_of("/n/", "/n0", 0, 10), &listing);
    cr_assert_str_eq(listing.text, "/n/999999 ");
    cr_assert_eq(listing.steps, 2);
    world_fini(&world);
}

Test(api_reads, a_page_of_a_large_response_goes_straight_to_a_thread)
{
    static struct listing listing;
    struct ms_op op = page_of("/", "0", 2, 9);
    struct world world;

    world_init(&world);
    put(&world, "/a", "");
    op.get.page_bytes = 400000;
    list_all(&world, op, &listing);
    cr_assert_str_eq(listing.text, "/a ");
    cr_assert_eq(listing.steps, 1);
    world_fini(&world);
}

Test(api_reads, a_long_value_has_a_page_of_its_own)
{
    static uint8_t value[3 * LINK_FIXTURE_RING];
    static struct listing listing;
    struct world world;

    world_init(&world);
    for (char key[] = "/1"; key[1] <= '4'; key[1]++) {
        change(&world, MS_COMMAND_PUT, key, value, sizeof(value));
    }
    list_all(&world, page_of("/", "0", 0, 100), &listing);
    cr_assert_str_eq(listing.text, "/1 /2 /3 /4 ");
    cr_assert_eq(listing.pages, 4);
    world_fini(&world);
}

Test(api_reads, a_compacted_revision_is_reported)
{
    const struct ms_command compact = {.kind = MS_COMMAND_COMPACT, .revision = 3};
    const struct ms_op op = page_of("/", "0", 2, 9);
    struct ms_store_result header;
    struct world world;

    world_init(&world);
    put(&world, "/a", "");
    put(&world, "/b", "");
    (void)fixture_apply(world.engine, world.apply, &compact);
    cr_assert_eq(request_op(&world, 1, 0, &op), MS_OK);
    link_fixture_expect(&world.remote, MS_IPC_STORE_RESULT, &header, sizeof(header));
    cr_assert_eq(header.code, MS_RESULT_COMPACTED);
    world_fini(&world);
}

Test(api_reads, only_read_operations_are_accepted)
{
    const struct ms_op put_op = {.kind = MS_OP_PUT,
                                 .range = {.key = (const uint8_t *)"/a", .key_bytes = 2}};
    const struct ms_store_read read = {.request = 1, .kind = MS_STORE_READ_OP};
    struct world world;

    world_init(&world);
    cr_assert_eq(request_op(&world, 1, 0, &put_op), MS_EPROTO);
    cr_assert_eq(send_request(&world, MS_IPC_STORE_READ, &read, sizeof(read), "nonsense", 8),
                 MS_EPROTO);
    cr_assert_eq(send_request(&world, MS_IPC_STORE_READ, &read, sizeof(read), "", 0), MS_EPROTO);
    world_fini(&world);
}

Test(api_reads, a_page_of_a_long_replay_is_read_on_another_thread)
{
    const struct ms_key_range key = {.key = (const uint8_t *)"a", .key_bytes = 1};
    struct ms_key_span span = ms_key_span_of(&key, MS_WANT_CHANGES);
    struct ms_result_writer pages[2] = {{.limit = 4096}, {.limit = 4096}};
    struct ms_key_filter keys = {0};
    struct world world;

    world_init(&world);
    put(&world, "a", "wanted");
    put(&world, "b", "unwanted");
    cr_assert_eq(ms_key_filter_build(&keys, &span, 1), MS_OK);
    for (uint32_t is_long = 0; is_long < 2; is_long++) {
        const struct ms_store_read read = {
            .request = 1,
            .kind = MS_STORE_READ_EVENTS,
            .events = {.from_revision = 1, .has_keys = 1, .is_long = is_long}};

        cr_assert_eq(send_request(&world, MS_IPC_STORE_READ, &read, sizeof(read),
                                  (const char *)keys.encoded, keys.encoded_bytes),
                     MS_OK);
        cr_assert_eq(take_parts(&world, 1, &pages[is_long]), !is_long);
    }
    step(&world);
    cr_assert(take_parts(&world, 1, &pages[1]));
    cr_assert(ms_bytes_equal(ms_bytes_of(pages[0].data, pages[0].used),
                             ms_bytes_of(pages[1].data, pages[1].used)));
    cr_assert_not_null(memmem(pages[1].data, pages[1].used, "wanted", 6));
    cr_assert_null(memmem(pages[1].data, pages[1].used, "unwanted", 8));
    ms_result_writer_fini(&pages[0]);
    ms_result_writer_fini(&pages[1]);
    ms_key_filter_fini(&keys);
    world_fini(&world);
}

Test(api_reads, invalid_requests_are_rejected)
{
    static char payload[3 * MS_KEY_BYTES_MAX + 3];
    static const struct ms_store_read reads[] = {
        {.kind = 0},
        {.kind = 99},
        {.kind = MS_STORE_READ_EVENTS, .events.has_keys = 1},
        {.kind = MS_STORE_READ_EVENTS, .events.has_keys = 1},
        {.kind = MS_STORE_READ_EVENTS, .events = {.has_keys = 1, .is_long = 1}},
    };
    static const size_t payloads[] = {0, 0, 5, 4, sizeof(payload)};
    const struct ms_store_get get = {.request = 1};
    struct world world;

    memset(payload, 'k', sizeof(payload));
    world_init(&world);
    cr_assert_eq(send_request(&world, MS_IPC_STORE_GET, &get, sizeof(get), payload, 0), MS_EPROTO);
    cr_assert_eq(
        send_request(&world, MS_IPC_STORE_GET, &get, sizeof(get), payload, MS_KEY_BYTES_MAX + 1),
        MS_EPROTO);
    for (size_t i = 0; i < sizeof(reads) / sizeof(reads[0]); i++) {
        cr_assert_eq(send_request(&world, MS_IPC_STORE_READ, &reads[i], sizeof(reads[i]), payload,
                                  payloads[i]),
                     MS_EPROTO, "%zu", i);
    }
    world_fini(&world);
}

#endif
