/*
 * Tests for snapshot_outgoing. The test acts as raftd and reads snapshots.
 */
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "common/base/log.h"
#include "storaged/snapshot/outgoing.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/link_fixture.h"

struct world {
    char dir[256];
    char memory[280];
    char snap[280];
    struct engine *engine;
    struct apply *apply;
    struct snapshot_files *files;
    struct snapshot_outgoing *out;
    struct ms_link local_end;
    struct ms_link remote_end;
};

/* Size on disk that the fake log reports. The fake log implements only the disk_bytes function. */
static uint64_t log_bytes;

static uint64_t disk_bytes(struct log_store *store, raft_index index)
{
    (void)store;
    (void)index;
    return log_bytes;
}

static const struct log_store_ops log_ops = {.disk_bytes = disk_bytes};
static struct log_store store = {.ops = &log_ops};

static void world_init(struct world *world)
{
    *world = (struct world){.engine = NULL};
    ms_log_init("test", MS_LOG_TEXT, MS_LOG_ERROR);
    fixture_make_dir(world->dir);
    (void)snprintf(world->memory, sizeof(world->memory), "%s/memory", world->dir);
    (void)snprintf(world->snap, sizeof(world->snap), "%s/snap", world->dir);
    cr_assert_eq(mkdir(world->memory, 0700), 0);
    MUST(memory_engine_create(world->memory, FIXTURE_LIMIT_BYTES, &world->engine, err));
    MUST(apply_create(world->engine, &world->apply, err));
    MUST(snapshot_files_open(world->snap, &world->files, err));
    MUST(snapshot_outgoing_create(world->files, &world->out, err));
    link_fixture_make(MS_LINK_RAFT_APPLY, MS_ROLE_RAFTD, 1, &world->local_end, &world->remote_end);
}

static void world_fini(struct world *world)
{
    ms_link_fini(&world->local_end);
    ms_link_fini(&world->remote_end);
    snapshot_outgoing_destroy(world->out);
    snapshot_files_close(world->files);
    apply_destroy(world->apply);
    engine_close(world->engine);
    fixture_remove_dir(world->dir);
}

/* Applies a few writes and takes a snapshot. */
static struct snapshot_file make_snapshot(struct world *world)
{
    struct engine_snapshot *snapshot;
    struct snapshot_file file;

    for (uint64_t i = 0; i < 10; i++) {
        const struct ms_command command = {.kind = MS_COMMAND_PUT,
                                           .key = (const uint8_t *)"key",
                                           .key_bytes = 3,
                                           .value = (const uint8_t *)"value",
                                           .value_bytes = 5};

        (void)fixture_apply(world->engine, world->apply, &command);
    }
    MUST(engine_snapshot_begin(world->engine, &snapshot, err));
    MUST(snapshot_files_write(world->files, world->engine, snapshot, NULL, &file, err));
    engine_snapshot_end(world->engine, snapshot);
    MUST(snapshot_files_add(world->files, &file, err));
    return file;
}

static int open_session(struct world *world, uint64_t session, raft_index min_index)
{
    const struct ms_snap_open open = {.session = session, .min_index = min_index};

    return snapshot_outgoing_open(world->out, &open, &world->local_end);
}

static struct ms_snap_opened expect_opened(struct world *world, uint64_t session)
{
    struct ms_snap_opened opened;

    cr_assert_eq(snapshot_outgoing_send_opened(world->out, &world->local_end), MS_OK);
    cr_assert(!snapshot_outgoing_is_due(world->out));
    ms_link_flush(&world->local_end);
    link_fixture_expect(&world->remote_end, MS_IPC_SNAP_OPENED, &opened, sizeof(opened));
    cr_assert_eq(opened.session, session);
    return opened;
}

static struct ms_snap_data read_chunk(struct world *world, uint64_t session, uint64_t offset,
                                      uint32_t len_bytes, size_t *got)
{
    const struct ms_snap_read read = {.session = session, .offset = offset, .len_bytes = len_bytes};
    struct ms_ipc_message message;
    struct ms_snap_data data;

    cr_assert_eq(snapshot_outgoing_read(world->out, &read, &world->local_end), MS_OK);
    cr_assert_eq(ms_link_receive(&world->remote_end, &message), MS_OK);
    memcpy(&data, message.body, sizeof(data));
    *got = message.payload_bytes;
    ms_link_release(&world->remote_end);
    return data;
}

Test(snapshot_out, a_session_outlives_its_file)
{
    struct ms_snap_opened opened;
    struct snapshot_file file;
    struct world world;
    size_t got = 0;

    world_init(&world);
    file = make_snapshot(&world);
    cr_assert_eq(open_session(&world, 1, 0), MS_OK);
    opened = expect_opened(&world, 1);
    cr_assert_eq(opened.status, MS_OK);
    cr_assert_eq(opened.index, file.index);
    cr_assert_eq(opened.size_bytes, file.size_bytes);
    for (int i = 0; i < SNAPSHOT_FILES_KEPT + 1; i++) {
        (void)make_snapshot(&world);
    }
    MUST(snapshot_files_trim(world.files, UINT64_MAX, false, err));
    cr_assert_eq(snapshot_outgoing_lowest_index(world.out, &store), file.index,
                 "the log must be retained from the session's index");
    cr_assert_eq(read_chunk(&world, 1, 0, 100, &got).status, MS_OK);
    cr_assert_eq(got, 100);
    cr_assert_eq(read_chunk(&world, 1, file.size_bytes - 10, 100, &got).status, MS_OK);
    cr_assert_eq(got, 10, "the read must stop at the end of the file");
    cr_assert_eq(read_chunk(&world, 1, file.size_bytes, 100, &got).status, MS_OK);
    cr_assert_eq(got, 0);
    cr_assert_eq(read_chunk(&world, 1, file.size_bytes + 1, 100, &got).status, MS_ERANGE);
    cr_assert_eq(read_chunk(&world, 1, 0, 0, &got).status, MS_ERANGE);
    cr_assert_eq(read_chunk(&world, 1, 0, MS_SNAP_CHUNK_BYTES + 1, &got).status, MS_ERANGE);
    cr_assert_eq(read_chunk(&world, 2, 0, 100, &got).status, MS_ENOENT);
    snapshot_outgoing_close(world.out, &(struct ms_snap_close){.session = 1});
    cr_assert_eq(read_chunk(&world, 1, 0, 100, &got).status, MS_ENOENT);
    cr_assert_eq(snapshot_outgoing_lowest_index(world.out, &store), 0);
    world_fini(&world);
}

Test(snapshot_out, session_waits_for_a_recent_enough_snapshot)
{
    struct snapshot_file file;
    struct world world;
    raft_index min_index = 0;

    world_init(&world);
    cr_assert_eq(open_session(&world, 1, 0), MS_OK);
    cr_assert(snapshot_outgoing_needs_snapshot(world.out, &min_index), "no snapshot exists yet");
    cr_assert_eq(min_index, 0);
    cr_assert_eq(open_session(&world, 2, 15), MS_OK);
    cr_assert_eq(open_session(&world, 2, 15), MS_EPROTO, "the session exists");
    cr_assert(snapshot_outgoing_needs_snapshot(world.out, &min_index));
    cr_assert_eq(min_index, 15);
    file = make_snapshot(&world);
    snapshot_outgoing_on_created(world.out);
    cr_assert_eq(expect_opened(&world, 1).index, file.index);
    cr_assert(snapshot_outgoing_needs_snapshot(world.out, &min_index),
              "the second session needs a newer snapshot");
    file = make_snapshot(&world);
    snapshot_outgoing_on_created(world.out);
    cr_assert_eq(expect_opened(&world, 2).index, file.index);
    cr_assert(!snapshot_outgoing_needs_snapshot(world.out, &min_index));
    cr_assert_eq(open_session(&world, 3, 1000), MS_OK);
    snapshot_outgoing_reject_waiting(world.out);
    cr_assert_eq(expect_opened(&world, 3).status, MS_ENOENT);
    cr_assert_eq(open_session(&world, 3, 0), MS_OK, "the session ID must be reusable");
    cr_assert_eq(expect_opened(&world, 3).status, MS_OK);
    world_fini(&world);
}

Test(snapshot_out, sessions_are_bounded)
{
    struct ms_snap_opened opened;
    struct world world;

    world_init(&world);
    (void)make_snapshot(&world);
    for (uint64_t session = 1; session <= SNAPSHOT_OUTGOING_SESSIONS_MAX; session++) {
        cr_assert_eq(open_session(&world, session, 0), MS_OK);
        cr_assert_eq(expect_opened(&world, session).status, MS_OK);
    }
    cr_assert_eq(open_session(&world, 100, 0), MS_OK);
    ms_link_flush(&world.local_end);
    link_fixture_expect(&world.remote_end, MS_IPC_SNAP_OPENED, &opened, sizeof(opened));
    cr_assert_eq(opened.session, 100);
    cr_assert_eq(opened.status, MS_EFULL);
    snapshot_outgoing_reset(world.out);
    cr_assert_eq(open_session(&world, 100, 0), MS_OK);
    cr_assert_eq(expect_opened(&world, 100).status, MS_OK);
    world_fini(&world);
}

/* No response is lost when the ring is full. The response is sent once the ring has space. */
Test(snapshot_out, full_ring_only_delays_responses)
{
    struct ms_snap_read read = {.session = 1, .len_bytes = 1000};
    struct ms_ipc_message message;
    struct world world;
    unsigned sent = 0;
    unsigned seen = 0;

    world_init(&world);
    (void)make_snapshot(&world);
    cr_assert_eq(open_session(&world, 1, 0), MS_OK);
    (void)expect_opened(&world, 1);
    while (snapshot_outgoing_read(world.out, &read, &world.local_end) == MS_OK) {
        sent++;
    }
    cr_assert_gt(sent, 10);
    cr_assert_eq(open_session(&world, 2, 0), MS_OK);
    while (ms_link_send(&world.local_end, MS_IPC_APPLY_DONE, &(struct ms_apply_done){0}) == MS_OK) {
        sent++;
    }
    cr_assert_eq(snapshot_outgoing_send_opened(world.out, &world.local_end), MS_EAGAIN);
    cr_assert(snapshot_outgoing_is_due(world.out));
    while (ms_link_receive(&world.remote_end, &message) == MS_OK) {
        ms_link_release(&world.remote_end);
        seen++;
    }
    cr_assert_eq(seen, sent);
    cr_assert_eq(expect_opened(&world, 2).status, MS_OK);
    world_fini(&world);
}

/* Corrupts one byte of the snapshot file on disk. */
static void corrupt_file(const struct world *world, const struct snapshot_file *file)
{
    char path[sizeof(world->snap) + SNAPSHOT_NAME_BYTES];
    char name[SNAPSHOT_NAME_BYTES];
    uint8_t byte;
    int fd;

    snapshot_files_name(file, name);
    (void)snprintf(path, sizeof(path), "%s/%s", world->snap, name);
    fd = open(path, O_RDWR | O_CLOEXEC);
    cr_assert_eq(pread(fd, &byte, 1, (off_t)file->size_bytes / 2), 1);
    byte ^= 0xff;
    cr_assert_eq(pwrite(fd, &byte, 1, (off_t)file->size_bytes / 2), 1);
    (void)close(fd);
}

/*
 * Simulates a follower's report that a snapshot is corrupt, and waits until storaged has verified
 * the snapshot. `session` identifies the open snapshot that raftd is reading.
 */
static void report_corruption(struct world *world, uint64_t session)
{
    struct pollfd verified = {.fd = snapshot_outgoing_fd(world->out), .events = POLLIN};

    snapshot_outgoing_reverify(world->out, &(struct ms_snap_reverify){.session = session});
    cr_assert_eq(poll(&verified, 1, TEST_TIMEOUT_MS), 1);
    snapshot_outgoing_collect(world->out);
}

Test(snapshot_out, corrupt_snapshot_is_no_longer_served)
{
    struct snapshot_file file;
    struct world world;
    size_t got = 0;

    world_init(&world);
    file = make_snapshot(&world);
    cr_assert_eq(open_session(&world, 1, 0), MS_OK);
    (void)expect_opened(&world, 1);
    report_corruption(&world, 1);
    cr_assert(!snapshot_outgoing_needs_replacement(world.out),
              "a valid snapshot must survive a false corruption report");
    snapshot_outgoing_reverify(world.out, &(struct ms_snap_reverify){.session = 7});

    file = make_snapshot(&world);
    cr_assert_eq(open_session(&world, 2, file.index), MS_OK);
    (void)expect_opened(&world, 2);
    corrupt_file(&world, &file);
    report_corruption(&world, 2);
    cr_assert(snapshot_outgoing_needs_replacement(world.out));
    cr_assert(!snapshot_outgoing_needs_replacement(world.out),
              "the flag must be cleared after it is read");
    cr_assert_eq(read_chunk(&world, 2, 0, 100, &got).status, MS_ECORRUPT);
    cr_assert_eq(read_chunk(&world, 1, 0, 100, &got).status, MS_OK);
    cr_assert_eq(open_session(&world, 3, file.index), MS_OK);
    cr_assert(!snapshot_outgoing_is_due(world.out), "the session must wait for a new snapshot");
    file = make_snapshot(&world);
    snapshot_outgoing_on_created(world.out);
    cr_assert_eq(expect_opened(&world, 3).index, file.index);

    corrupt_file(&world, &file);
    cr_assert_eq(open_session(&world, 4, file.index), MS_OK);
    cr_assert(snapshot_outgoing_needs_replacement(world.out),
              "opening a session must detect a corrupt first chunk");
    world_fini(&world);
}

/*
 * Corruption in a backup might go unnoticed until a restore, so the backup is verified before it is
 * delivered.
 */
Test(snapshot_out, backup_is_verified_each_time)
{
    struct pollfd verified = {.events = POLLIN};
    struct snapshot_file file;
    struct world world;

    world_init(&world);
    file = make_snapshot(&world);
    verified.fd = snapshot_outgoing_fd(world.out);
    for (unsigned i = 0; i < 2; i++) {
        cr_assert(!snapshot_outgoing_ensure_verified(world.out, &file));
        cr_assert_eq(poll(&verified, 1, TEST_TIMEOUT_MS), 1);
        snapshot_outgoing_collect(world.out);
        cr_assert(snapshot_outgoing_ensure_verified(world.out, &file));
    }
    corrupt_file(&world, &file);
    cr_assert(!snapshot_outgoing_ensure_verified(world.out, &file));
    cr_assert_eq(poll(&verified, 1, TEST_TIMEOUT_MS), 1);
    snapshot_outgoing_collect(world.out);
    cr_assert(snapshot_outgoing_needs_replacement(world.out));
    world_fini(&world);
}

/*
 * storaged retains log entries for a follower that is receiving a snapshot, but only up to a limit.
 * A stalled or slow follower must not block log compaction forever.
 */
Test(snapshot_out, log_is_kept_for_a_session_up_to_a_bound)
{
    struct snapshot_file file;
    struct world world;

    world_init(&world);
    file = make_snapshot(&world);
    cr_assert_eq(open_session(&world, 1, 0), MS_OK);
    log_bytes = SNAPSHOT_OUTGOING_LOG_BYTES_MIN;
    cr_assert_eq(snapshot_outgoing_lowest_index(world.out, &store), file.index);
    log_bytes++;
    cr_assert_eq(snapshot_outgoing_lowest_index(world.out, &store), 0);
    world_fini(&world);
}

static struct stat unreadable;

/* Replaces the function of libc, to make one file unreadable. */
ssize_t read(int fd, void *buffer, size_t len_bytes)
{
    struct stat st;

    if (fstat(fd, &st) == 0 && st.st_dev == unreadable.st_dev && st.st_ino == unreadable.st_ino) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_read, fd, buffer, len_bytes);
}

Test(snapshot_out, snapshot_with_an_unreadable_header_is_replaced)
{
    struct world world;
    char path[sizeof(world.snap) + SNAPSHOT_NAME_BYTES];
    char name[SNAPSHOT_NAME_BYTES];
    struct snapshot_file file;

    world_init(&world);
    file = make_snapshot(&world);
    snapshot_files_name(&file, name);
    (void)snprintf(path, sizeof(path), "%s/%s", world.snap, name);
    cr_assert_eq(stat(path, &unreadable), 0);
    cr_assert_eq(open_session(&world, 1, 0), MS_OK);
    cr_assert_eq(expect_opened(&world, 1).status, MS_EIO);
    cr_assert_eq(poll(&(struct pollfd){.fd = snapshot_outgoing_fd(world.out), .events = POLLIN}, 1,
                      TEST_TIMEOUT_MS),
                 1);
    snapshot_outgoing_collect(world.out);
    cr_assert(snapshot_outgoing_needs_replacement(world.out));
    world_fini(&world);
}
