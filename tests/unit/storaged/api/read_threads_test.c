/*
 * Tests long reads on the read threads while the engine and the links change.
 */
#include "storaged/api/read_threads.h"

#include <sys/epoll.h>

#include "storaged/api/links.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/engine_kinds.h"
#include "tests/unit/storaged/link_fixture.h"

Test(read_threads, their_number_follows_the_cores_and_the_memory_limit)
{
    static const uint64_t cases[][3] = {
        {0, 0, 1}, {3, 0, 3}, {99, 0, READ_THREADS_MAX}, {8, 512 << 20, 2}};
    static struct read_threads pool;
    const int fd = epoll_create1(0);

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        MUST(read_threads_init(&pool, cases[i][0], cases[i][1], fd, err));
        cr_assert_eq(pool.count, cases[i][2]);
        read_threads_fini(&pool);
    }
    (void)close(fd);
}

#if MS_ROCKSDB

#define KEYS        8
#define VALUE_BYTES 50000

static char dir[256];
static struct engine *engine;
static struct apply *apply;
static struct api_links links;
static struct ms_link apid;

/* A scan on a view waits for `gate`, and then fails with scan_status unless that is MS_OK. */
static sem_t gate;
static int scan_status;
static const struct engine_ops *real_ops;
static const struct engine_ops *real_view_ops;

static int gated_range(struct engine *view, const struct ms_scan *range, ms_kv_visit *visit,
                       void *ctx, struct ms_err *err)
{
    (void)sem_wait(&gate);
    (void)sem_post(&gate);
    MS_TRY(scan_status);
    return real_view_ops->range(view, range, visit, ctx, err);
}

static struct engine *open_gated_view(struct engine *base)
{
    static struct engine_ops ops;
    struct engine *view = real_ops->view_open(base);

    if (real_view_ops == NULL) {
        real_view_ops = view->ops;
        ops = *view->ops;
        ops.range = gated_range;
    }
    view->ops = &ops;
    return view;
}

static void put_all(int fill)
{
    static uint8_t value[VALUE_BYTES];
    static uint64_t seq;

    memset(value, fill, sizeof(value));
    for (uint8_t key = 'a'; key < 'a' + KEYS; key++) {
        const struct ms_command put = {.kind = MS_COMMAND_PUT,
                                       .id = {.client_id = 1, .seq = ++seq},
                                       .key = &key,
                                       .key_bytes = 1,
                                       .value = value,
                                       .value_bytes = sizeof(value)};

        cr_assert_eq(fixture_apply(engine, apply, &put).code, MS_RESULT_OK);
    }
}

static int run(void)
{
    bool more = false;

    MS_TRY(api_links_run(&links, 0, &more, NULL));
    api_links_flush(&links);
    return MS_OK;
}

static bool no_result(void *ctx, uint64_t client_id, uint64_t from_seq, struct apply_result *out)
{
    (void)ctx;
    (void)client_id;
    (void)from_seq;
    (void)out;
    return false;
}

/* Leaves two lists waiting at the gate, and a third without a thread. */
static void set_up(void)
{
    static struct engine_ops ops;
    const struct ms_op op = {.kind = MS_OP_RANGE,
                             .range = {(const uint8_t *)"a", 1, (const uint8_t *)"z", 1}};
    uint8_t encoded[256];
    struct ms_link local;

    (void)sem_init(&gate, 0, 0);
    fixture_make_dir(dir);
    MUST(create_rocks(dir, &engine, err));
    MUST(apply_create(engine, &apply, err));
    real_ops = engine->ops;
    ops = *real_ops;
    ops.view_open = open_gated_view;
    engine->ops = &ops;
    put_all('1');
    api_links_init(&links, epoll_create1(0));
    links.engine_info.directory = dir;
    links.next_result = no_result;
    links.reads.engine = engine;
    links.reads.serves_keys = true;
    MUST(read_threads_init(&links.reads.threads, 2, 0, links.epoll_fd, err));
    link_fixture_make(MS_LINK_API_STORE, MS_ROLE_APID, 1, &local, &apid);
    MUST(api_links_take(&links, &local, err));
    ms_op_encode(&op, encoded);
    for (uint64_t id = 1; id <= 3; id++) {
        const struct ms_store_read read = {.request = id, .kind = MS_STORE_READ_OP};

        cr_assert_eq(ms_link_send_payload(&apid, MS_IPC_STORE_READ, &read, encoded,
                                          ms_op_encoded_bytes(&op)),
                     MS_OK);
        cr_assert_eq(run(), MS_OK);
    }
    api_links_start_reads(&links);
    cr_assert_eq(links.reads.threads.busy, 2);
}

static void tear_down(void)
{
    (void)sem_post(&gate);
    api_links_fini(&links);
    (void)close(links.epoll_fd);
    ms_link_fini(&apid);
    apply_destroy(apply);
    engine_close(engine);
    fixture_remove_dir(dir);
}

TestSuite(long_reads, .init = set_up, .fini = tear_down);

static int finish_steps(void)
{
    struct epoll_event event;

    (void)sem_post(&gate);
    while (links.reads.threads.busy > 0) {
        cr_assert_eq(epoll_wait(links.epoll_fd, &event, 1, TEST_TIMEOUT_MS), 1);
        MS_TRY(run());
    }
    return MS_OK;
}

static void expect_list(int fill)
{
    struct ms_ipc_message message;
    struct ms_op_result result;
    struct ms_kv kv;
    int rc;

    while ((rc = ms_link_receive(&apid, &message)) != MS_OK ||
           message.type != MS_IPC_STORE_RESULT) {
        if (rc == MS_OK) {
            ms_link_release(&apid);
        }
        cr_assert_eq(run(), MS_OK);
        api_links_start_reads(&links);
        cr_assert_eq(finish_steps(), MS_OK);
    }
    cr_assert_eq(ms_op_result_decode(message.payload, message.payload_bytes, &result), MS_OK);
    cr_assert_eq(result.kvs.count, KEYS);
    while (ms_kv_list_next(&result.kvs, &kv)) {
        cr_assert_eq(kv.value[0], fill);
    }
    ms_link_release(&apid);
}

static uint64_t compact_physically(void)
{
    struct engine_stats stats;
    bool more;

    MUST(engine_compact_step(engine, 100, &more, err));
    engine_stats(engine, &stats);
    return stats.compacted_to;
}

Test(long_reads, a_step_sees_neither_later_writes_nor_their_compaction)
{
    const struct ms_command compact = {.kind = MS_COMMAND_COMPACT, .revision = 1 + 2 * KEYS};
    struct engine *later;
    struct ms_kv kv;

    put_all('2');
    (void)fixture_apply(engine, apply, &compact);
    cr_assert_eq(compact_physically(), 0);
    cr_assert_eq(finish_steps(), MS_OK, "a full ring must not hold a thread");
    later = engine_view_open(engine);
    cr_assert_eq(compact_physically(), compact.revision);
    expect_list('1');
    expect_list('1');
    expect_list('2');
    put_all('3');
    MUST(engine_get(later, (const uint8_t *)"a", 1, 0, &kv, err));
    cr_assert_eq(kv.value[0], '2');
    engine_close(later);
}

Test(long_reads, a_running_read_is_not_freed_by_a_cancellation)
{
    const struct ms_store_read cancel = {.request = 1, .kind = MS_STORE_READ_CANCEL};
    struct ms_ipc_message message = {.type = MS_IPC_STORE_READ};
    struct api_slot *slot = &links.slots[0];
    size_t work = 0;

    memcpy(message.body, &cancel, sizeof(cancel));
    cr_assert_eq(api_reads_handle(&links.reads, &message, &slot->deferred, &slot->link, &work),
                 MS_OK);
    cr_assert_eq(slot->deferred.long_reads.count, 3);
}

Test(long_reads, a_failed_step_is_a_failure_of_the_engine)
{
    scan_status = MS_ECORRUPT;
    cr_assert_eq(finish_steps(), MS_ECORRUPT);
}

Test(long_reads, a_new_engine_inherits_neither_steps_nor_failures)
{
    scan_status = MS_ECORRUPT;
    (void)sem_post(&gate);
    api_links_switch_engine(&links, &links.engine_info);
    cr_assert_eq(links.reads.threads.busy, 0);
    cr_assert_eq(run(), MS_OK);
}

Test(long_reads, an_apid_that_exits_leaves_no_steps)
{
    (void)sem_post(&gate);
    api_links_drop(&links, 0);
    cr_assert_eq(links.reads.threads.busy, 0);
}

Test(long_reads, the_main_thread_waits_for_overdue_steps)
{
    links.reads.threads.threads[0].started_at.ns = 1;
    links.reads.threads.threads[1].started_at.ns = 1;
    (void)sem_post(&gate);
    cr_assert_eq(run(), MS_OK);
    cr_assert_eq(links.reads.threads.busy, 0);
}

#endif
