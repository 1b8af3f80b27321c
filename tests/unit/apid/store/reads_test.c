/*
 * Tests serializable reads on a restored member that has not yet applied the revision jump.
 */
#include "apid/store/private.h"

#include "tests/unit/apid/memory_fixture.h"

#define JUMP_INDEX (MEMORY_APPLIED + 1)
#define REQUEST    "GET /a?consistency=serializable HTTP/1.1\r\nHost: x\r\n\r\n"

/* Starts a follower, and returns a connection to it. */
static int start(enum ms_storage_kind storage)
{
    fixture.storage = storage;
    fixture_start(FIXTURE_TIMEOUT_MS);
    fixture_status(2, MEMORY_APPLIED);
    return fixture_connect(fixture.port);
}

static void open_store(raft_index stale_floor)
{
    const struct ms_store_opened opened = {.epoch = 1, .stale_floor = stale_floor};

    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_OPENED, &opened, sizeof(opened),
                     memory.directory,
                     fixture.storage == MS_STORAGE_MEMORY ? strlen(memory.directory) : 0);
    fixture_run_once();
}

static void respond_read_index(raft_index index)
{
    const struct ms_ipc_message message = fixture_message(&fixture.raftd, MS_IPC_READ_INDEX);
    struct ms_read_ready ready = {.index = index};

    memcpy(&ready.request, message.body, sizeof(ready.request));
    ms_link_release(&fixture.raftd);
    fixture_send_ipc(&fixture.raftd, MS_IPC_READ_READY, &ready, sizeof(ready), NULL, 0);
}

/* Returns the index that the next STORE_GET tells storaged to wait for. */
static raft_index next_get_index(void)
{
    const struct ms_ipc_message message = fixture_message(&fixture.storaged, MS_IPC_STORE_GET);
    struct ms_store_get get;

    memcpy(&get, message.body, sizeof(get));
    ms_link_release(&fixture.storaged);
    return get.index;
}

static void publish_applied(raft_index index)
{
    ms_status_set(&fixture.status_page->storaged.applied, index);
}

static void create_database(void)
{
    memory_create();
    (void)memory_put("/a", "old", 3);
    memory_close_writer();
}

TestSuite(stale_floor, .init = create_database, .fini = memory_remove);

/* Runs apid until a read is in `queue`. The client at `fd` must get no response meanwhile. */
static void await_read_in(const struct ms_queue *queue, int fd)
{
    const struct ms_instant begin = ms_clock_now();
    char byte;

    while (ms_queue_first(queue) == NULL) {
        cr_assert_lt(ms_clock_elapsed_ms(begin, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        cr_assert_eq(recv(fd, &byte, 1, MSG_DONTWAIT), -1, "the read did not wait");
        fixture_run_once();
    }
}

static void expect_wait_for_the_jump(int fd)
{
    struct ms_wait_applied wait;

    await_read_in(&fixture.apid.store->barrier.for_index_response, fd);
    respond_read_index(JUMP_INDEX);
    memcpy(&wait, fixture_message(&fixture.storaged, MS_IPC_WAIT_APPLIED).body, sizeof(wait));
    cr_assert_eq(wait.index, JUMP_INDEX);
}

Test(stale_floor, the_memory_engine_is_not_read_before_the_jump)
{
    const int fd = start(MS_STORAGE_MEMORY);

    open_store(JUMP_INDEX);
    fixture_send(fd, REQUEST);
    expect_wait_for_the_jump(fd);
    (void)close(fd);
}

Test(stale_floor, a_read_that_waited_for_the_store_also_waits_for_the_jump)
{
    const int fd = start(MS_STORAGE_MEMORY);

    fixture_send(fd, REQUEST);
    await_read_in(&fixture.apid.store->barrier.for_store, fd);
    open_store(JUMP_INDEX);
    expect_wait_for_the_jump(fd);
    (void)close(fd);
}

Test(stale_floor, the_memory_engine_needs_no_leader_after_the_jump)
{
    const int fd = start(MS_STORAGE_MEMORY);

    open_store(MEMORY_APPLIED);
    fixture_expect_start(fixture_request(fd, REQUEST), "HTTP/1.1 200");
    (void)close(fd);
}

Test(stale_floor, rocksdb_is_not_read_before_the_jump)
{
    const int fd = start(MS_STORAGE_ROCKSDB);

    publish_applied(JUMP_INDEX - 1);
    open_store(JUMP_INDEX);
    fixture_send(fd, REQUEST);
    respond_read_index(JUMP_INDEX);
    cr_assert_eq(next_get_index(), JUMP_INDEX);
    (void)close(fd);
}

Test(stale_floor, rocksdb_needs_no_leader_after_the_jump)
{
    const int fd = start(MS_STORAGE_ROCKSDB);

    open_store(JUMP_INDEX);
    publish_applied(JUMP_INDEX);
    fixture_send(fd, REQUEST);
    cr_assert_eq(next_get_index(), 0);
    (void)close(fd);
}

/* Sends WAIT_APPLIED for two indexes to a sleeping storaged. Returns true if that wakes it. */
static bool waits_wake_storaged(raft_index first, raft_index second)
{
    struct store *store = fixture.apid.store;
    struct ms_ipc_message message;
    uint64_t count;

    while (ms_link_receive(&fixture.storaged, &message) == MS_OK) {
        ms_link_release(&fixture.storaged);
    }
    ms_link_clear_doorbell(&fixture.storaged);
    cr_assert(ms_link_prepare_sleep(&fixture.storaged));
    cr_assert(store->barrier.port.wait_applied(store, 1, first));
    cr_assert(store->barrier.port.wait_applied(store, 2, second));
    ms_link_flush(&store->storaged.link);
    return read(fixture.storaged.doorbell_fd, &count, sizeof(count)) > 0;
}

TestSuite(wait_applied, .init = create_database, .fini = memory_remove);

Test(wait_applied, storaged_is_woken_only_if_it_can_respond)
{
    const int fd = start(MS_STORAGE_MEMORY);

    open_store(0);
    publish_applied(7);
    cr_assert_not(waits_wake_storaged(8, 9));
    cr_assert(waits_wake_storaged(7, 8));
    cr_assert(waits_wake_storaged(8, 7));
    (void)close(fd);
}
