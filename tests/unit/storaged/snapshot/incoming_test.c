/*
 * Tests for snapshot_incoming. The test acts as raftd and delivers valid, corrupt and truncated
 * snapshots.
 */
#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "common/base/log.h"
#include "storaged/snapshot/format.h"
#include "storaged/snapshot/incoming.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/link_fixture.h"

#define VALUE_BYTES 60000

/* The leader's store and snapshot, and the directory of the receiving node. */
struct world {
    char dir[256];
    char memory[280];
    char leader_dir[280];
    char receiver_dir[280];
    struct snapshot_file file;
    uint8_t *data;
    struct received_files *files;
    struct snapshot_incoming *in;
    struct ms_link local_end;
    struct ms_link remote_end;
    struct fixture_random random;
};

/* Writes incompressible values so that the snapshot has many chunks. */
static void write_values(struct engine *engine, struct apply *apply, size_t count)
{
    struct fixture_random random = {.state = 1};
    static uint8_t value[VALUE_BYTES];

    for (size_t i = 1; i <= count; i++) {
        char key[32];
        struct ms_command command = {.id = {.client_id = 1, .seq = i},
                                     .kind = MS_COMMAND_PUT,
                                     .key = (const uint8_t *)key,
                                     .value = value,
                                     .value_bytes = sizeof(value)};

        command.key_bytes = (size_t)snprintf(key, sizeof(key), "k%zu", i);
        for (size_t at = 0; at < sizeof(value); at++) {
            value[at] = (uint8_t)(fixture_next(&random) >> 32);
        }
        (void)fixture_apply(engine, apply, &command);
    }
}

static void make_snapshot(struct world *world, size_t value_count)
{
    struct engine_snapshot *snapshot;
    struct snapshot_files *files;
    struct engine *engine;
    struct apply *apply;
    char path[400];
    char name[SNAPSHOT_NAME_BYTES];
    int fd;

    MUST(memory_engine_create(world->memory, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(apply_create(engine, &apply, err));
    write_values(engine, apply, value_count);
    MUST(snapshot_files_open(world->leader_dir, &files, err));
    MUST(engine_snapshot_begin(engine, &snapshot, err));
    MUST(snapshot_files_write(files, engine, snapshot, NULL, &world->file, err));
    engine_snapshot_end(engine, snapshot);
    snapshot_files_name(&world->file, name);
    (void)snprintf(path, sizeof(path), "%s/%s", world->leader_dir, name);
    world->data = malloc(world->file.size_bytes);
    cr_assert_not_null(world->data);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    cr_assert_eq(read(fd, world->data, world->file.size_bytes), (ssize_t)world->file.size_bytes);
    (void)close(fd);
    snapshot_files_close(files);
    apply_destroy(apply);
    engine_close(engine);
}

static void open_receiver(struct world *world, raft_index log_snapshot, raft_term log_snapshot_term)
{
    MUST(received_files_open(world->receiver_dir, log_snapshot, log_snapshot_term, &world->files,
                             err));
    MUST(snapshot_incoming_create(&(struct snapshot_receiver_options){.files = world->files},
                                  &world->in, err));
    link_fixture_make(MS_LINK_RAFT_APPLY, MS_ROLE_RAFTD, 1, &world->local_end, &world->remote_end);
}

static void close_receiver(struct world *world)
{
    snapshot_incoming_destroy(world->in);
    received_files_close(world->files);
    ms_link_fini(&world->local_end);
    ms_link_fini(&world->remote_end);
}

static void world_init_sized(struct world *world, const char *test, size_t value_count)
{
    *world = (struct world){.random = fixture_random_init(test)};
    ms_log_init("test", MS_LOG_TEXT, MS_LOG_ERROR);
    fixture_make_dir(world->dir);
    (void)snprintf(world->memory, sizeof(world->memory), "%s/memory", world->dir);
    (void)snprintf(world->leader_dir, sizeof(world->leader_dir), "%s/theirs", world->dir);
    (void)snprintf(world->receiver_dir, sizeof(world->receiver_dir), "%s/ours", world->dir);
    cr_assert_eq(mkdir(world->memory, 0700), 0);
    make_snapshot(world, value_count);
    cr_assert_gt(world->file.size_bytes, 4 * SNAPSHOT_CHUNK_BYTES);
    open_receiver(world, 0, 0);
}

static void world_init(struct world *world, const char *test)
{
    world_init_sized(world, test, 40);
}

static void world_fini(struct world *world)
{
    close_receiver(world);
    free(world->data);
    fixture_remove_dir(world->dir);
}

/* Waits for the next SNAP_PROGRESS message and returns it. */
static struct ms_snap_progress next_progress(struct world *world)
{
    struct ms_snap_progress progress = {0};
    struct ms_ipc_message message;

    while (!snapshot_incoming_is_due(world->in)) {
        struct pollfd wait = {.fd = snapshot_incoming_fd(world->in), .events = POLLIN};

        cr_assert(poll(&wait, 1, TEST_TIMEOUT_MS) == 1, "no progress");
        cr_assert_eq(snapshot_incoming_collect(world->in, NULL), MS_OK);
    }
    cr_assert_eq(snapshot_incoming_send_progress(world->in, &world->local_end), MS_OK);
    cr_assert_eq(ms_link_receive(&world->remote_end, &message), MS_OK);
    cr_assert_eq(message.type, MS_IPC_SNAP_PROGRESS);
    memcpy(&progress, message.body, sizeof(progress));
    ms_link_release(&world->remote_end);
    return progress;
}

static struct ms_snap_progress begin(struct world *world, uint64_t transfer)
{
    const struct ms_snap_receive receive = {.transfer = transfer,
                                            .index = world->file.index,
                                            .term = world->file.term,
                                            .size_bytes = world->file.size_bytes};
    struct ms_snap_progress progress;

    snapshot_incoming_receive(world->in, &receive);
    progress = next_progress(world);
    cr_assert_eq(progress.transfer, transfer);
    return progress;
}

/*
 * Sends the snapshot up to offset `end` in chunks of random size. Returns the last SNAP_PROGRESS
 * message, which reports either the offset `end` or an error.
 */
static struct ms_snap_progress feed(struct world *world, struct ms_snap_progress progress,
                                    uint64_t end)
{
    uint64_t sent = progress.offset;

    while (progress.status == MS_OK && progress.complete == 0 &&
           (progress.offset < end || end == world->file.size_bytes)) {
        if (sent < end && sent - progress.offset < MS_SNAP_WINDOW_BYTES / 2) {
            const struct ms_snap_write write = {.transfer = progress.transfer, .offset = sent};
            size_t chunk = 1 + fixture_below(&world->random, 200000);

            chunk = end - sent < chunk ? end - sent : chunk;
            snapshot_incoming_write(world->in, &write, world->data + sent, chunk);
            sent += chunk;
            continue;
        }
        progress = next_progress(world);
    }
    return progress;
}

static struct ms_snap_progress feed_all(struct world *world, uint64_t transfer)
{
    return feed(world, begin(world, transfer), world->file.size_bytes);
}

static size_t files_in(const char *dir, const char *suffix)
{
    char command[400];
    FILE *pipe;
    size_t count = 0;

    (void)snprintf(command, sizeof(command), "ls %s | grep -c '%s$'", dir, suffix);
    pipe = popen(command, "r");
    cr_assert_not_null(pipe);
    cr_assert_eq(fscanf(pipe, "%zu", &count), 1);
    (void)pclose(pipe);
    return count;
}

Test(snapshot_in, a_complete_snapshot_is_reported_only_after_its_release)
{
    struct ms_snap_write last = {.transfer = 1};
    struct ms_ipc_message message;
    struct snapshot_file file;
    struct world world;

    world_init(&world, "held");
    snapshot_incoming_hold(world.in, true);
    last.offset = feed(&world, begin(&world, 1), world.file.size_bytes - 1).offset;
    snapshot_incoming_write(world.in, &last, world.data + last.offset, 1);
    while (!snapshot_incoming_completed(world.in, &file)) {
        struct pollfd wait = {.fd = snapshot_incoming_fd(world.in), .events = POLLIN};

        cr_assert_eq(poll(&wait, 1, TEST_TIMEOUT_MS), 1);
        cr_assert_eq(snapshot_incoming_collect(world.in, NULL), MS_OK);
    }
    cr_assert_not(snapshot_incoming_is_due(world.in));
    cr_assert_eq(snapshot_incoming_send_progress(world.in, &world.local_end), MS_OK);
    cr_assert_eq(ms_link_receive(&world.remote_end, &message), MS_EAGAIN);
    snapshot_incoming_hold(world.in, false);
    cr_assert_neq(next_progress(&world).complete, 0);
    world_fini(&world);
}

Test(snapshot_in, complete_snapshot_can_be_adopted_and_loaded)
{
    struct ms_snap_progress progress;
    struct engine_snapshot_info *info = malloc(sizeof(*info));
    struct snapshot_files *own;
    struct snapshot_file file;
    struct engine *engine;
    struct world world;
    char copy[400];

    world_init(&world, "complete_snapshot_can_be_adopted_and_loaded");
    progress = feed_all(&world, 1);
    cr_assert_eq(progress.status, MS_OK);
    cr_assert_eq(progress.complete, 1);
    cr_assert_eq(progress.offset, world.file.size_bytes);
    cr_assert(received_files_have(world.files, world.file.index, world.file.term, NULL));
    MUST(received_files_adopt(world.files, world.file.index, world.file.term, &file, err));
    cr_assert_eq(file.size_bytes, world.file.size_bytes);
    MUST(snapshot_files_open(world.receiver_dir, &own, err));
    cr_assert_eq(snapshot_files_get(own, 0, &file), MS_OK);
    cr_assert_eq(file.index, world.file.index);
    (void)snprintf(copy, sizeof(copy), "%s/copy", world.dir);
    cr_assert_eq(mkdir(copy, 0700), 0);
    MUST(memory_engine_create(copy, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(snapshot_files_load(own, &file, engine, NULL, info, err));
    engine_close(engine);
    snapshot_files_close(own);
    free(info);
    world_fini(&world);
}

Test(snapshot_in, interrupted_transfer_resumes_after_last_valid_chunk)
{
    struct ms_snap_progress progress;
    struct world world;
    uint64_t half;

    world_init(&world, "interrupted_transfer_resumes_after_last_valid_chunk");
    half = world.file.size_bytes / 2;
    (void)feed(&world, begin(&world, 1), half);
    snapshot_incoming_abandon(world.in, &(struct ms_snap_abandon){.transfer = 1});
    progress = begin(&world, 2);
    cr_assert_leq(progress.offset, half);
    cr_assert_gt(progress.offset + 2 * SNAPSHOT_CHUNK_BYTES, half, "whole chunks are kept");
    progress = feed(&world, progress, half + 300000);
    close_receiver(&world);
    open_receiver(&world, 0, 0);
    progress = begin(&world, 3);
    cr_assert_gt(progress.offset, half, "the transfer must also resume after a restart");
    progress = feed(&world, progress, world.file.size_bytes);
    cr_assert_eq(progress.complete, 1);
    progress = begin(&world, 4);
    while (progress.complete == 0) {
        cr_assert_eq(progress.offset, world.file.size_bytes, "nothing needs to be sent");
        progress = next_progress(&world);
    }
    world_fini(&world);
}

/* After a power failure, data that was only in the page cache can be zeros or garbage. */
Test(snapshot_in, corrupt_partial_file_is_truncated)
{
    struct ms_snap_progress progress;
    struct world world;
    char path[400];
    int fd;

    world_init(&world, "corrupt_partial_file_is_truncated");
    (void)feed(&world, begin(&world, 1), world.file.size_bytes - 1000);
    close_receiver(&world);
    (void)snprintf(path, sizeof(path), "%s/%020llu-%020llu-%020llu.part", world.receiver_dir,
                   (unsigned long long)world.file.index, (unsigned long long)world.file.term,
                   (unsigned long long)world.file.size_bytes);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    cr_assert(fd >= 0);
    cr_assert_eq(pwrite(fd, "broken", 6, 2 * SNAPSHOT_CHUNK_BYTES + 5000), 6);
    (void)close(fd);
    open_receiver(&world, 0, 0);
    progress = begin(&world, 2);
    cr_assert_eq(progress.offset, 2 * (SNAPSHOT_CHUNK_BYTES + SNAPSHOT_CHUNK_HEADER_BYTES));
    progress = feed(&world, progress, world.file.size_bytes);
    cr_assert_eq(progress.complete, 1);
    world_fini(&world);
}

Test(snapshot_in, corruption_in_transit_is_detected_and_discarded)
{
    struct world world;

    world_init(&world, "corruption_in_transit_is_detected_and_discarded");
    for (uint64_t transfer = 1; transfer <= 30; transfer++) {
        size_t at = fixture_below(&world.random, world.file.size_bytes);
        uint8_t mask = (uint8_t)(1u << fixture_below(&world.random, 8));
        struct ms_snap_progress progress;

        world.data[at] ^= mask;
        progress = feed_all(&world, transfer);
        cr_assert_eq(progress.status, MS_ECORRUPT, "byte %zu", at);
        cr_assert_eq(progress.complete, 0);
        cr_assert_eq(files_in(world.receiver_dir, "part"), 0);
        cr_assert_eq(files_in(world.receiver_dir, "received"), 0);
        world.data[at] ^= mask;
    }
    cr_assert_eq(feed_all(&world, 100).complete, 1);
    world_fini(&world);
}

Test(snapshot_in, snapshot_that_differs_from_announcement_is_rejected)
{
    struct snapshot_file original;
    struct world world;

    world_init(&world, "snapshot_that_differs_from_announcement_is_rejected");
    original = world.file;
    world.file.index++;
    cr_assert_eq(feed_all(&world, 1).status, MS_ECORRUPT);
    world.file = original;
    /* The size announced at the start of the transfer is smaller than the snapshot. */
    world.file.size_bytes -= 10;
    cr_assert_eq(feed_all(&world, 2).status, MS_ECORRUPT);
    world.file = original;
    world.data = realloc(world.data, original.size_bytes + 10);
    memset(world.data + original.size_bytes, 0, 10);
    /*
     * The size announced at the start of the transfer includes extra bytes after the end of the
     * snapshot.
     */
    world.file.size_bytes += 10;
    cr_assert_eq(feed_all(&world, 3).status, MS_ECORRUPT);
    world.file = original;
    cr_assert_eq(feed_all(&world, 4).complete, 1);
    world_fini(&world);
}

/* A single write gives the receiver thread no time to free space in the buffer. */
Test(snapshot_in, whole_window_is_buffered_but_not_more)
{
    struct ms_snap_write write = {.transfer = 1};
    struct ms_snap_progress progress;
    struct world world;

    world_init_sized(&world, "whole_window_is_buffered_but_not_more",
                     MS_SNAP_WINDOW_BYTES / VALUE_BYTES + 2);
    cr_assert_gt(world.file.size_bytes, MS_SNAP_WINDOW_BYTES + 1000);
    (void)begin(&world, 1);
    snapshot_incoming_write(world.in, &write, world.data, MS_SNAP_WINDOW_BYTES + 1);
    cr_assert_eq(next_progress(&world).status, MS_EINVAL, "more than the window");

    /* The first bytes make the window wrap around the end of the circular buffer. */
    progress = feed(&world, begin(&world, 2), 1000);
    write = (struct ms_snap_write){.transfer = 2, .offset = progress.offset};
    snapshot_incoming_write(world.in, &write, world.data + write.offset, MS_SNAP_WINDOW_BYTES);
    while (progress.offset < write.offset + MS_SNAP_WINDOW_BYTES) {
        progress = next_progress(&world);
        cr_assert_eq(progress.status, MS_OK, "a whole window must be accepted");
    }
    cr_assert_eq(feed(&world, progress, world.file.size_bytes).complete, 1);
    world_fini(&world);
}

Test(snapshot_in, gap_or_overflow_fails_the_transfer)
{
    struct ms_snap_write write = {.transfer = 1, .offset = 10};
    static const uint8_t zeros[101];
    struct world world;

    world_init(&world, "gap_or_overflow_fails_the_transfer");
    (void)begin(&world, 1);
    snapshot_incoming_write(world.in, &write, world.data, 10);
    cr_assert_eq(next_progress(&world).status, MS_EINVAL, "a gap");
    snapshot_incoming_receive(
        world.in,
        &(struct ms_snap_receive){.transfer = 3, .size_bytes = 100, .index = 9, .term = 1});
    cr_assert_eq(next_progress(&world).offset, 0);
    write = (struct ms_snap_write){.transfer = 3};
    snapshot_incoming_write(world.in, &write, zeros, 101);
    cr_assert_eq(next_progress(&world).status, MS_EINVAL, "beyond the size");
    /* Late messages for a finished transfer are ignored. */
    snapshot_incoming_write(world.in, &write, zeros, 10);
    snapshot_incoming_abandon(world.in, &(struct ms_snap_abandon){.transfer = 2});
    cr_assert_eq(feed_all(&world, 4).complete, 1);
    world_fini(&world);
}

Test(snapshot_in, new_transfer_replaces_old_partial_file)
{
    struct snapshot_file first;
    struct world world;

    world_init(&world, "new_transfer_replaces_old_partial_file");
    first = world.file;
    world.file = (struct snapshot_file){.index = 5, .term = 1, .size_bytes = 5000000};
    (void)feed(&world, begin(&world, 1), 100000);
    cr_assert_eq(files_in(world.receiver_dir, "part"), 1);
    world.file = first;
    cr_assert_eq(feed_all(&world, 2).complete, 1);
    cr_assert_eq(files_in(world.receiver_dir, "part"), 0);
    cr_assert_eq(files_in(world.receiver_dir, "received"), 1);
    world_fini(&world);
}

Test(snapshot_in, full_disk_is_reported_and_retry_succeeds)
{
    struct rlimit before;
    struct rlimit limit;
    struct ms_snap_progress progress;
    struct world world;

    (void)signal(SIGXFSZ, SIG_IGN);
    world_init(&world, "full_disk_is_reported_and_retry_succeeds");
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &before), 0);
    limit = before;
    limit.rlim_cur = world.file.size_bytes / 2;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    progress = feed_all(&world, 1);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &before), 0);
    cr_assert_eq(progress.status, MS_ENOSPC);
    cr_assert_eq(files_in(world.receiver_dir, "part"), 0,
                 "the partial file must be removed to free disk space");
    cr_assert_eq(feed_all(&world, 2).complete, 1);
    world_fini(&world);
}

/*
 * Repeatedly runs the snapshot transfer in a child process and kills that process at a random time,
 * until the transfer completes. Returns the number of kills.
 */
static unsigned kill_until_complete(struct world *world)
{
    bool complete = false;
    unsigned kills = 0;
    uint64_t max_delay_us = 2000;

    while (!complete) {
        useconds_t delay_us = (useconds_t)fixture_below(&world->random, max_delay_us);
        int status;
        pid_t child = fork();

        cr_assert(child >= 0);
        if (child == 0) {
            struct ms_snap_progress progress;

            open_receiver(world, 0, 0);
            progress = feed_all(world, 1);
            _exit(progress.complete != 0 ? 0 : 1);
        }
        (void)usleep(delay_us);
        (void)kill(child, SIGKILL);
        cr_assert_eq(waitpid(child, &status, 0), child);
        complete = WIFEXITED(status) && WEXITSTATUS(status) == 0;
        cr_assert(complete || WIFSIGNALED(status), "status %d", status);
        kills += !complete;
        /* The delay grows exponentially, so the transfer soon completes even on a slow disk. */
        max_delay_us += max_delay_us / 10;
    }
    return kills;
}

Test(snapshot_in, transfer_completes_despite_repeated_kills, .timeout = 180)
{
    struct world world;
    unsigned kills = 0;

    world_init(&world, "transfer_completes_despite_repeated_kills");
    for (int round = 0; round < 10; round++) {
        struct snapshot_file file;

        close_receiver(&world);
        fixture_remove_dir(world.receiver_dir);
        kills += kill_until_complete(&world);
        open_receiver(&world, world.file.index, world.file.term);
        MUST(received_files_adopt(world.files, world.file.index, world.file.term, &file, err));
        cr_assert_eq(files_in(world.receiver_dir, "snap"), 1,
                     "the snapshot that the log starts after must be adopted");
        cr_assert_eq(files_in(world.receiver_dir, "part"), 0);
    }
    (void)fprintf(stderr, "killed %u times\n", kills);
    world_fini(&world);
}
