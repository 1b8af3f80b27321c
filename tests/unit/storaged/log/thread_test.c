/*
 * Tests the log thread through a real link. The test plays the role of raftd.
 */
#include <errno.h>
#include <poll.h>
#include <sys/inotify.h>
#include <sys/stat.h>

#include <criterion/criterion.h>

#include "common/ipc/ring.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/log/thread.h"
#include "storaged/log/wal/wal.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/link_fixture.h"
#include "tests/unit/storaged/store_fixture.h"

/* Instances are static, because GCC 12 with AddressSanitizer misaligns `status` on the stack. */
struct thread_fixture {
    char root[FIXTURE_PATH_BYTES];
    char dir[FIXTURE_PATH_BYTES + 8];
    struct log_store *store;
    struct log_mark mark; /* Never started, so it has no file. */
    struct ms_storaged_status status;
    struct log_thread *thread;
    struct ms_link raftd;
    struct disk_io io;
    /*
     * Log index of the received snapshot that the test pretends to have, or 0 for none. The test's
     * claim() callback succeeds only for this index.
     */
    raft_index claimable;
    /*
     * True if the simulated disk is full. This field is accessed atomically, because the
     * preallocation thread reads it.
     */
    bool disk_full;
    bool disk_fails;
};

static ssize_t write_at(void *ctx, int fd, const void *data, size_t len, off_t offset)
{
    const struct thread_fixture *f = ctx;

    if (__atomic_load_n(&f->disk_fails, __ATOMIC_SEQ_CST)) {
        errno = EIO;
        return -1;
    }
    return pwrite(fd, data, len, offset);
}

static int sync_fd(void *ctx, int fd)
{
    (void)ctx;
    return fdatasync(fd);
}

static int allocate(void *ctx, int fd, off_t size)
{
    const struct thread_fixture *f = ctx;

    return __atomic_load_n(&f->disk_full, __ATOMIC_SEQ_CST) ? ENOSPC : posix_fallocate(fd, 0, size);
}

static int claim(void *ctx, raft_index index, raft_term term, struct ms_err *err)
{
    const struct thread_fixture *f = ctx;

    (void)err;
    return index == f->claimable && term == 7 ? MS_OK : MS_ENOENT;
}

static void fixture_init(struct thread_fixture *f)
{
    struct wal_options options = {.segment_bytes = 1u << 20, .io = &f->io};
    struct log_thread_options thread = {0};

    memset(f, 0, sizeof(*f));
    f->io = (struct disk_io){.ctx = f, .write_at = write_at, .sync = sync_fd, .allocate = allocate};
    fixture_make_dir(f->root);
    (void)snprintf(f->dir, sizeof(f->dir), "%s/wal", f->root);
    options.directory = f->dir;
    cr_assert_eq(wal_open(&options, &f->store, NULL, NULL), MS_OK);
    thread = (struct log_thread_options){.store = f->store,
                                         .mark = &f->mark,
                                         .status = &f->status,
                                         .claim = claim,
                                         .ctx = f,
                                         .node_dir = f->root};
    cr_assert_eq(log_thread_start(&thread, &f->thread, NULL), MS_OK);
    ms_link_init_closed(&f->raftd);
}

static void fixture_fini(struct thread_fixture *f)
{
    log_thread_stop(f->thread);
    log_store_destroy(f->store);
    ms_link_fini(&f->raftd);
    fixture_remove_dir(f->root);
}

/* Simulates a new raftd by passing a new link to the log thread. */
static void connect_raftd(struct thread_fixture *f, struct ms_log_state *state)
{
    static struct log_thread_link link;
    struct ms_link raftd_end;

    link.conf_bytes = 5;
    memcpy(link.conf, "conf!", 5);
    link_fixture_make(MS_LINK_RAFT_LOG, MS_ROLE_RAFTD, 1, &link.link, &raftd_end);
    cr_assert_eq(log_thread_take_link(f->thread, &link), MS_OK);
    ms_link_fini(&f->raftd);
    f->raftd = raftd_end;
    link_fixture_expect(&f->raftd, MS_IPC_LOG_STATE, state, sizeof(*state));
}

static void collect(struct thread_fixture *f, struct log_thread_events *events)
{
    struct pollfd wait = {.fd = log_thread_fd(f->thread), .events = POLLIN};

    cr_assert(poll(&wait, 1, TEST_TIMEOUT_MS) == 1, "timed out waiting for a log thread event");
    log_thread_collect(f->thread, events);
}

Test(log_thread, appends_are_acknowledged_once_durable)
{
    static struct thread_fixture f;
    struct ms_log_state state;
    struct ms_log_durable durable = {0};
    uint64_t seq = 0;

    fixture_init(&f);
    connect_raftd(&f, &state);
    cr_assert_eq(state.first_index, 1);
    cr_assert_eq(state.last_index, 0);
    for (raft_index i = 1; i <= 100; i += 10) {
        cr_assert_eq(link_fixture_append(&f.raftd, ++seq, i, 10), MS_OK);
    }
    while (durable.seq < seq) {
        struct log_state now;

        link_fixture_expect(&f.raftd, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
        log_store_state(f.store, &now);
        cr_assert_geq(now.last_index, durable.last_index);
        cr_assert_eq(durable.last_term, 1);
    }
    cr_assert_eq(durable.last_index, 100);
    fixture_fini(&f);
}

/*
 * Sends a LOG_APPEND for entry 1 with `data`, in parts that each fill the IPC ring. Sends at most
 * `rings` parts. Returns true if the whole message was sent.
 */
static bool send_long(struct thread_fixture *f, const uint8_t *data, size_t len_bytes,
                      unsigned rings)
{
    const struct ms_ipc_entry header = {.term = 1, .index = 1, .len_bytes = (uint32_t)len_bytes};
    const struct ms_log_append append = {.seq = 1, .first_index = 1, .count = 1};
    const struct ms_bytes chunks[] = {ms_bytes_of(&header, sizeof(header)),
                                      ms_bytes_of(data, len_bytes)};
    const struct ms_link_payload payload = {.chunks = chunks, .count = 2, .id = {1, 1}};
    int rc = MS_EAGAIN;

    for (unsigned i = 0; i < rings && rc == MS_EAGAIN; i++) {
        struct pollfd wait = {.fd = f->raftd.doorbell_fd, .events = POLLIN};

        rc = ms_link_send_long(&f->raftd, MS_IPC_LOG_APPEND, &append, &payload);
        ms_link_flush(&f->raftd);
        if (rc == MS_EAGAIN) {
            cr_assert_eq(poll(&wait, 1, TEST_TIMEOUT_MS), 1, "timed out waiting for ring space");
            ms_link_clear_doorbell(&f->raftd);
        }
    }
    return rc == MS_OK;
}

/*
 * raftd dies after sending only part of an entry. The entry is larger than both the IPC ring and a
 * log segment.
 */
Test(log_thread, partial_large_entry_from_a_dead_raftd_is_discarded)
{
    static uint8_t data[3 << 20];
    static struct thread_fixture f;
    struct ms_log_state state;
    struct ms_log_durable durable;

    fixture_init(&f);
    connect_raftd(&f, &state);
    cr_assert_not(send_long(&f, data, sizeof(data), 5));
    connect_raftd(&f, &state);
    cr_assert_eq(state.last_index, 0);
    cr_assert(send_long(&f, data, sizeof(data), UINT32_MAX));
    link_fixture_expect(&f.raftd, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    cr_assert_eq(durable.last_index, 1);
    fixture_fini(&f);
}

Test(log_thread, many_messages_share_a_sync)
{
    static struct thread_fixture f;
    struct ms_log_state state;
    struct ms_log_durable durable = {0};
    struct log_store_stats stats;
    uint64_t seq = 0;

    fixture_init(&f);
    connect_raftd(&f, &state);
    while (link_fixture_append(&f.raftd, seq + 1, seq + 1, 1) == MS_OK) {
        seq++;
    }
    while (durable.seq < seq) {
        link_fixture_expect(&f.raftd, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    }
    cr_assert_eq(durable.last_index, seq);
    log_thread_stop(f.thread);
    f.thread = NULL;
    log_store_stats(f.store, &stats);
    cr_assert_eq(stats.entries, seq);
    cr_assert_lt(stats.syncs, seq, "%lu syncs for %lu messages", (unsigned long)stats.syncs,
                 (unsigned long)seq);
    fixture_fini(&f);
}

Test(log_thread, entries_from_a_dead_raftd_are_kept_and_reported_to_the_next)
{
    static struct thread_fixture f;
    struct ms_log_state state;
    struct ms_log_durable durable;

    fixture_init(&f);
    connect_raftd(&f, &state);
    cr_assert_eq(link_fixture_append(&f.raftd, 1, 1, 3), MS_OK);
    cr_assert_eq(link_fixture_append(&f.raftd, 2, 4, 3), MS_OK);
    log_thread_drop_link(f.thread);
    connect_raftd(&f, &state);
    cr_assert_eq(state.last_index, 6);
    cr_assert_eq(state.hard_state.term, 1);
    /*
     * Sequence numbers restart on the new link. This append replaces conflicting entries at the end
     * of the log.
     */
    cr_assert_eq(link_fixture_append(&f.raftd, 1, 5, 1), MS_OK);
    link_fixture_expect(&f.raftd, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    cr_assert_eq(durable.seq, 1);
    cr_assert_eq(durable.last_index, 5);
    fixture_fini(&f);
}

static void expect_protocol_error(struct thread_fixture *f)
{
    struct log_thread_events events;
    struct ms_log_state state;

    do {
        collect(f, &events);
    } while (!events.protocol_error);
    cr_assert_eq(events.peer.kind, MS_LINK_RAFT_LOG);
    cr_assert_not_null(events.protocol_error_text);
    connect_raftd(f, &state); /* The log thread must accept a new link. */
}

Test(log_thread, protocol_violations_only_close_the_link)
{
    const struct log_entry model = {.term = 1};
    struct ms_log_append append = {.seq = 1, .first_index = 1, .count = 2};
    static struct thread_fixture f;
    struct ms_log_state state;
    struct ms_log_durable durable;

    fixture_init(&f);
    connect_raftd(&f, &state);
    cr_assert_eq(link_fixture_append(&f.raftd, 2, 1, 1), MS_OK); /* Sequence number 1 is skipped. */
    expect_protocol_error(&f);
    /* This append would leave a gap in the log. */
    cr_assert_eq(link_fixture_append(&f.raftd, 1, 5, 1), MS_OK);
    expect_protocol_error(&f);
    /* The message declares two entries but contains three. */
    cr_assert_eq(
        link_fixture_entries(&f.raftd, MS_IPC_LOG_APPEND, &append, sizeof(append), 1, 3, &model),
        MS_OK);
    expect_protocol_error(&f);
    cr_assert_eq(link_fixture_append(&f.raftd, 1, 1, 1), MS_OK);
    link_fixture_expect(&f.raftd, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    cr_assert_eq(durable.last_index, 1);
    fixture_fini(&f);
}

/*
 * Waits until one segment is in use and the following segments are preallocated. Polls the
 * directory, because the preallocation thread notifies only the log thread.
 */
static void wait_for_prealloc(const struct thread_fixture *f)
{
    char path[FIXTURE_PATH_BYTES + 64];

    (void)snprintf(path, sizeof(path), "%s/0000000000000003.wal", f->dir);
    for (int i = 0; i < TEST_TIMEOUT_MS && access(path, F_OK) != 0; i++) {
        (void)usleep(1000);
    }
    cr_assert(access(path, F_OK) == 0);
}

Test(log_thread, a_full_disk_is_reported_and_no_accepted_entry_is_lost)
{
    static struct thread_fixture f;
    struct ms_log_state state;
    struct ms_log_space space = {0};
    struct ms_ipc_message message;
    struct log_thread_snapshot_done request;
    struct log_thread_events events;
    uint64_t sent = 1;
    uint64_t durable = 0;

    fixture_init(&f);
    connect_raftd(&f, &state);
    cr_assert_eq(link_fixture_append(&f.raftd, 1, 1, 50), MS_OK);
    wait_for_prealloc(&f);
    __atomic_store_n(&f.disk_full, true, __ATOMIC_SEQ_CST);
    while (space.level == 0) {
        if (link_fixture_append(&f.raftd, sent + 1, sent * 50 + 1, 50) == MS_OK) {
            sent++;
        }
        while (link_fixture_receive(&f.raftd, &message, sent > durable ? 20 : 0)) {
            if (message.type == MS_IPC_LOG_SPACE) {
                memcpy(&space, message.body, sizeof(space));
            } else {
                durable = ((const struct ms_log_durable *)(const void *)message.body)->seq;
            }
            ms_link_release(&f.raftd);
            ms_link_flush(&f.raftd);
        }
    }
    /* One more append must wait for disk space. If the ring is full, several are waiting already.
     */
    if (link_fixture_append(&f.raftd, sent + 1, sent * 50 + 1, 50) == MS_OK) {
        sent++;
    }
    cr_assert_gt(sent, durable);
    collect(&f, &events);
    cr_assert(events.space_changed && events.full);
    cr_assert_eq(events.full_reason.status, MS_ENOSPC, "%s", events.full_reason.text);

    /*
     * Recording a snapshot and compacting the log must work on a full disk. These two operations
     * release disk space and do not allocate any.
     */
    request = (struct log_thread_snapshot_done){
        .snapshot_index = durable * 50, .snapshot_term = 1, .compact_index = durable * 50};
    log_thread_snapshot_done(f.thread, &request);
    while (space.level != 0 || durable < sent) {
        cr_assert(link_fixture_receive(&f.raftd, &message, TEST_TIMEOUT_MS));
        if (message.type == MS_IPC_LOG_SPACE) {
            memcpy(&space, message.body, sizeof(space));
        } else {
            durable = ((const struct ms_log_durable *)(const void *)message.body)->seq;
        }
        ms_link_release(&f.raftd);
        ms_link_flush(&f.raftd);
    }
    fixture_fini(&f);
}

Test(log_thread, a_disk_error_stops_the_thread)
{
    static struct thread_fixture f;
    struct ms_log_state state;
    struct log_thread_events events;

    fixture_init(&f);
    connect_raftd(&f, &state);
    cr_assert_eq(link_fixture_append(&f.raftd, 1, 1, 1), MS_OK);
    __atomic_store_n(&f.disk_fails, true, __ATOMIC_SEQ_CST);
    do {
        (void)link_fixture_append(&f.raftd, 2, 2, 1);
        collect(&f, &events);
    } while (!events.failed);
    cr_assert_eq(events.failure.status, MS_EIO, "%s", events.failure.text);
    fixture_fini(&f);
}

/* Sends a LOG_SNAPSHOT for `index` with term 7. */
static void send_snapshot(struct thread_fixture *f, uint64_t seq, raft_index index)
{
    const struct ms_log_snapshot snapshot = {.seq = seq,
                                             .index = index,
                                             .term = 7,
                                             .hard_state = {.term = 8, .vote = 2, .commit = index}};
    void *body;
    void *payload;

    cr_assert_eq(ms_link_begin(&f->raftd, MS_IPC_LOG_SNAPSHOT, 5, &body, &payload), MS_OK);
    memcpy(body, &snapshot, sizeof(snapshot));
    memcpy(payload, "conf!", 5);
    ms_link_commit(&f->raftd);
    ms_link_flush(&f->raftd);
}

static void expect_durable(struct thread_fixture *f, uint64_t seq, raft_index last_index)
{
    struct ms_log_durable durable = {0};

    while (durable.seq < seq) {
        link_fixture_expect(&f->raftd, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    }
    cr_assert_eq(durable.seq, seq);
    cr_assert_eq(durable.last_index, last_index);
}

Test(log_thread, a_snapshot_is_installed_in_order_with_appends)
{
    static struct thread_fixture f;
    struct ms_log_state state;
    struct log_state now;

    fixture_init(&f);
    f.claimable = 50;
    connect_raftd(&f, &state);
    for (uint64_t seq = 1; seq <= 5; seq++) {
        cr_assert_eq(link_fixture_append(&f.raftd, seq, seq, 1), MS_OK);
    }
    send_snapshot(&f, 6, 50);
    cr_assert_eq(link_fixture_append(&f.raftd, 7, 51, 3), MS_OK);
    expect_durable(&f, 7, 53);
    log_store_state(f.store, &now);
    cr_assert_eq(now.first_index, 51);
    cr_assert_eq(now.snapshot_index, 50);
    cr_assert_eq(now.snapshot_term, 7);
    connect_raftd(&f, &state);
    cr_assert_eq(state.snapshot_index, 50);
    cr_assert_eq(state.first_index, 51);
    cr_assert_eq(state.last_index, 53);
    fixture_fini(&f);
}

/* A request to record a snapshot is obsolete once a newer snapshot has been installed. */
Test(log_thread, an_outdated_snapshot_request_is_ignored)
{
    const struct log_thread_snapshot_done request = {
        .snapshot_index = 3, .snapshot_term = 1, .compact_index = 2};
    static struct thread_fixture f;
    struct ms_log_state state;
    struct log_state now;

    fixture_init(&f);
    f.claimable = 50;
    connect_raftd(&f, &state);
    cr_assert_eq(link_fixture_append(&f.raftd, 1, 1, 5), MS_OK);
    send_snapshot(&f, 2, 50);
    expect_durable(&f, 2, 50);
    log_thread_snapshot_done(f.thread, &request);
    cr_assert_eq(link_fixture_append(&f.raftd, 3, 51, 1), MS_OK);
    expect_durable(&f, 3, 51);
    log_store_state(f.store, &now);
    cr_assert_eq(now.snapshot_index, 50);
    cr_assert_eq(now.first_index, 51);
    fixture_fini(&f);
}

/* A summary from before the log's snapshot is useless, even if no entry is removed. */
Test(log_thread, the_summary_is_synced_before_a_snapshot_is_recorded)
{
    static struct thread_fixture f;

    for (raft_index compact_index = 0; compact_index <= 1; compact_index++) {
        const struct log_thread_snapshot_done request = {
            .snapshot_index = 3, .snapshot_term = 1, .compact_index = compact_index};
        struct pollfd watch = {.fd = inotify_init1(IN_CLOEXEC), .events = POLLIN};
        char path[FIXTURE_PATH_BYTES + sizeof("/" MS_NODE_FILE_SUMMARY)];
        struct ms_log_state state;

        fixture_init(&f);
        (void)snprintf(path, sizeof(path), "%s/" MS_NODE_FILE_SUMMARY, f.root);
        cr_assert_eq(mknod(path, S_IFREG | 0600, 0), 0);
        cr_assert_geq(inotify_add_watch(watch.fd, path, IN_CLOSE_NOWRITE), 0);
        connect_raftd(&f, &state);
        cr_assert_eq(link_fixture_append(&f.raftd, 1, 1, 5), MS_OK);
        expect_durable(&f, 1, 5);

        /* The thread stops at its next write to the log, so the sync must come first. */
        __atomic_store_n(&f.disk_fails, true, __ATOMIC_SEQ_CST);
        log_thread_snapshot_done(f.thread, &request);
        cr_expect_eq(poll(&watch, 1, TEST_TIMEOUT_MS), 1, "compact index %d", (int)compact_index);
        (void)close(watch.fd);
        fixture_fini(&f);
    }
}

Test(log_thread, installing_a_missing_snapshot_is_a_protocol_error)
{
    static struct thread_fixture f;
    struct ms_log_state state;

    fixture_init(&f);
    connect_raftd(&f, &state);
    send_snapshot(&f, 1, 50);
    expect_protocol_error(&f);
    connect_raftd(&f, &state);
    cr_assert_eq(state.first_index, 1);
    cr_assert_eq(state.last_index, 0);
    fixture_fini(&f);
}

Test(log_thread, dropping_a_link_is_reported_once_it_is_drained)
{
    static struct thread_fixture f;
    struct ms_log_state state;
    struct log_thread_events events;
    struct log_state now;
    uint64_t number;

    fixture_init(&f);
    connect_raftd(&f, &state);
    cr_assert_eq(link_fixture_append(&f.raftd, 1, 1, 5), MS_OK);
    number = log_thread_drop_link(f.thread);
    do {
        collect(&f, &events);
    } while (events.dropped == 0);
    cr_assert_eq(events.dropped, number);
    log_store_state(f.store, &now);
    cr_assert_eq(now.last_index, 5,
                 "raftd's published entries must be durable when the drop is reported");
    /*
     * The log thread confirms a request to close its IPC link to raftd, even if there was no such
     * link.
     */
    number = log_thread_drop_link(f.thread);
    do {
        collect(&f, &events);
    } while (events.dropped == 0);
    cr_assert_eq(events.dropped, number);
    fixture_fini(&f);
}

/*
 * The thread must take the request before it reads the message. This is the case if the message
 * arrives without a wakeup while the thread sleeps, so the test repeats until that has happened.
 */
Test(log_thread, dropping_a_link_is_reported_if_its_last_message_is_invalid, .timeout = 60)
{
    const struct ms_log_append wrong_sequence = {.seq = 2};
    static struct thread_fixture f;
    bool was_asleep = false;

    fixture_init(&f);
    for (useconds_t delay_us = 1000; !was_asleep; delay_us *= 2) {
        struct ms_log_state state;
        struct log_thread_events events;
        bool protocol_error = false;
        uint64_t number;

        connect_raftd(&f, &state);
        (void)usleep(delay_us);
        cr_assert_eq(ms_link_send(&f.raftd, MS_IPC_LOG_APPEND, &wrong_sequence), MS_OK);
        was_asleep = ms_ring_consumer_sleeps(&f.raftd.out);
        number = log_thread_drop_link(f.thread);
        do {
            collect(&f, &events);
            protocol_error = protocol_error || events.protocol_error;
        } while (events.dropped == 0);
        cr_assert_eq(events.dropped, number);
        cr_assert(protocol_error);
    }
    fixture_fini(&f);
}
