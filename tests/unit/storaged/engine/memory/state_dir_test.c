/*
 * Tests ownership, validation and cleanup of the memory engine's state directory.
 */
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/wait.h>

#include "storaged/engine/memory/state_dir.h"
#include "storaged/startup/crash_marker.h"
#include "tests/unit/storaged/engine_fixture.h"

struct fixture {
    char root[256];
    char memory[280];
    char node[280];
    struct memory_state_dir_options options;
};

static void fixture_init(struct fixture *fixture)
{
    fixture_make_dir(fixture->root);
    (void)snprintf(fixture->memory, sizeof(fixture->memory), "%s/memory", fixture->root);
    (void)snprintf(fixture->node, sizeof(fixture->node), "%s/node", fixture->root);
    cr_assert_eq(mkdir(fixture->memory, 0700), 0);
    cr_assert_eq(mkdir(fixture->node, 0700), 0);
    fixture->options = (struct memory_state_dir_options){
        .memory_dir = fixture->memory,
        .node_dir = fixture->node,
        .limit_bytes = FIXTURE_LIMIT_BYTES,
    };
}

static void fixture_fini(struct fixture *fixture)
{
    fixture_remove_dir(fixture->root);
}

static struct state_dir *open_fixture(struct fixture *fixture)
{
    struct state_dir *dir = NULL;

    MUST(memory_state_dir_open(&fixture->options, &dir, err));
    return dir;
}

/*
 * Creates a state directory with a complete store, as storaged does when a node starts for the
 * first time.
 */
static void leave_store(struct fixture *fixture)
{
    struct state_dir *dir = open_fixture(fixture);
    struct engine *engine;

    MUST(state_dir_reset(dir, &engine, err));
    engine_close(engine);
    state_dir_close(dir, false);
}

static void expect_not_reusable(struct fixture *fixture, const char *expected_text)
{
    struct state_dir *dir = open_fixture(fixture);

    cr_assert_not_null(memory_state_dir_invalid_reason(dir));
    cr_assert_not_null(strstr(memory_state_dir_invalid_reason(dir), expected_text), "%s",
                       memory_state_dir_invalid_reason(dir));
    state_dir_close(dir, false);
}

static size_t lines_of(const char *listing)
{
    char command[500];
    char line[32] = "";
    FILE *pipe;

    (void)snprintf(command, sizeof(command), "%s | wc -l", listing);
    pipe = popen(command, "r");
    cr_assert_not_null(pipe);
    cr_assert_not_null(fgets(line, sizeof(line), pipe));
    (void)pclose(pipe);
    return strtoul(line, NULL, 10);
}

static size_t entries_of(const char *path)
{
    char command[400];

    (void)snprintf(command, sizeof(command), "ls -A %s", path);
    return lines_of(command);
}

/* Returns the number of files and epochs in the state directories within `path`. */
static size_t state_files_in(const char *path)
{
    char command[400];

    (void)snprintf(command, sizeof(command), "find %s -mindepth 2 ! -name locks", path);
    return lines_of(command);
}

Test(memory_state_dir, state_of_a_healthy_writer_is_reused)
{
    struct state_dir *dir;
    struct engine *engine;
    const char *invalid_reason;
    struct fixture fixture;
    uint64_t epoch;

    fixture_init(&fixture);
    expect_not_reusable(&fixture, "no previous state");
    leave_store(&fixture);
    dir = open_fixture(&fixture);
    epoch = state_dir_epoch(dir);
    cr_assert_null(memory_state_dir_invalid_reason(dir));
    cr_assert_null(memory_state_dir_fallback_reason(dir));
    cr_assert_eq(memory_state_dir_limit_bytes(dir), FIXTURE_LIMIT_BYTES);
    MUST(state_dir_open_existing(dir, &engine, &invalid_reason, err));
    cr_assert_not_null(engine);
    engine_close(engine);
    MUST(state_dir_reset(dir, &engine, err));
    engine_close(engine);
    cr_assert_gt(state_dir_epoch(dir), epoch);
    state_dir_close(dir, true);
    cr_assert_eq(state_files_in(fixture.memory), 0);
    fixture_fini(&fixture);
}

Test(memory_state_dir, state_of_a_crashed_writer_is_discarded)
{
    struct state_dir *dir;
    struct fixture fixture;

    fixture_init(&fixture);
    leave_store(&fixture);
    fixture.options.previous_end = MS_END_CRASHED;
    expect_not_reusable(&fixture, "the previous storaged crashed");
    fixture.options.previous_end = MS_END_KILLED;
    expect_not_reusable(&fixture,
                        "no previous state"); /* The invalid state was deleted, not just ignored. */
    leave_store(&fixture);
    dir = open_fixture(&fixture);
    cr_assert_null(memory_state_dir_invalid_reason(dir));
    cr_assert_eq(write(memory_state_dir_marker_fd(dir), "x", 1), 1);
    state_dir_close(dir, false);
    expect_not_reusable(&fixture, "left a crash marker");
    leave_store(&fixture);
    /* The marker that recorded the crash was cleared along with the old state. */
    dir = open_fixture(&fixture);
    cr_assert_null(memory_state_dir_invalid_reason(dir));
    state_dir_close(dir, false);
    fixture_fini(&fixture);
}

Test(memory_state_dir, state_from_an_earlier_run_is_discarded)
{
    struct fixture fixture;

    fixture_init(&fixture);
    leave_store(&fixture);
    fixture.options.run_id++;
    expect_not_reusable(&fixture, "an earlier run");
    fixture_fini(&fixture);
}

Test(memory_state_dir, has_one_owner_at_a_time)
{
    struct state_dir *second = NULL;
    struct state_dir *dir;
    struct fixture fixture;

    fixture_init(&fixture);
    dir = open_fixture(&fixture);
    cr_assert_eq(memory_state_dir_open(&fixture.options, &second, NULL), MS_EBUSY);
    state_dir_close(dir, false);
    MUST(memory_state_dir_open(&fixture.options, &second, err));
    state_dir_close(second, false);
    fixture_fini(&fixture);
}

/*
 * A state directory is removed only if its node is not running and the node's data directory is
 * gone.
 */
Test(memory_state_dir, directories_of_deleted_nodes_are_removed)
{
    struct state_dir *running;
    struct state_dir *dir;
    struct fixture fixture;
    char gone[280];
    char busy[280];

    fixture_init(&fixture);
    (void)snprintf(gone, sizeof(gone), "%s/gone", fixture.root);
    (void)snprintf(busy, sizeof(busy), "%s/busy", fixture.root);
    cr_assert_eq(mkdir(gone, 0700), 0);
    cr_assert_eq(mkdir(busy, 0700), 0);
    fixture.options.node_dir = gone;
    leave_store(&fixture);
    fixture.options.node_dir = busy;
    running = open_fixture(&fixture);
    cr_assert_eq(rmdir(gone), 0);
    cr_assert_eq(rmdir(busy), 0);
    fixture.options.node_dir = fixture.node;
    cr_assert_eq(entries_of(fixture.memory), 2);
    dir = open_fixture(&fixture);
    memory_state_dir_remove_leftovers(fixture.memory, fixture.node);
    cr_assert_eq(entries_of(fixture.memory), 2,
                 "only this node's and the running node's directories must remain");
    state_dir_close(running, false);
    state_dir_close(dir, false);
    fixture_fini(&fixture);
}

/*
 * An invalid --memory-dir is reported as an error. The node does not fall back to the data
 * directory.
 */
Test(memory_state_dir, a_memory_dir_that_is_not_a_directory_is_rejected)
{
    struct state_dir *dir = NULL;
    struct ms_err err = {0};
    struct fixture fixture;
    char path[400];

    fixture_init(&fixture);
    (void)snprintf(path, sizeof(path), "%s/nowhere", fixture.root);
    fixture.options.memory_dir = path;
    cr_assert_eq(memory_state_dir_open(&fixture.options, &dir, &err), MS_EIO);
    cr_assert_not_null(strstr(err.text, path), "%s", err.text);
    cr_assert_not_null(strstr(err.text, "No such file or directory"), "%s", err.text);
    fixture.options.memory_dir = "/proc/self/status";
    cr_assert_eq(memory_state_dir_open(&fixture.options, &dir, &err), MS_EIO);
    cr_assert_not_null(strstr(err.text, "Not a directory"), "%s", err.text);
    cr_assert_eq(entries_of(fixture.node), 0, "nothing may be created in the data directory");
    fixture_fini(&fixture);
}

/*
 * If --memory-dir already has an unusable entry with the state directory's name, the state is
 * stored in the data directory instead. The reason is reported.
 */
Test(memory_state_dir, falls_back_to_the_data_directory)
{
    struct state_dir *dir;
    struct engine *engine;
    struct fixture fixture;
    char path[600];

    fixture_init(&fixture);
    leave_store(&fixture);
    dir = open_fixture(&fixture);
    (void)snprintf(path, sizeof(path), "%s", state_dir_path(dir));
    *strrchr(path, '/') = '\0';
    state_dir_close(dir, true);
    fixture_remove_dir(path);
    cr_assert_eq(symlink(fixture.root, path), 0);
    dir = open_fixture(&fixture);
    cr_assert_not_null(memory_state_dir_fallback_reason(dir));
    MUST(state_dir_reset(dir, &engine, err));
    engine_close(engine);
    cr_assert_eq(strncmp(state_dir_path(dir), fixture.node, strlen(fixture.node)), 0);
    state_dir_close(dir, false);
    dir = open_fixture(&fixture);
    cr_assert_null(memory_state_dir_invalid_reason(dir), "%s",
                   memory_state_dir_invalid_reason(dir));
    state_dir_close(dir, false);
    fixture_fini(&fixture);
}

/*
 * Once the state has moved to the data directory, it stays there across storaged restarts. It
 * returns to memory only when the whole node restarts.
 */
Test(memory_state_dir, a_move_to_the_data_directory_lasts_until_the_node_restarts)
{
    struct state_dir *dir;
    struct engine *engine;
    struct fixture fixture;

    fixture_init(&fixture);
    dir = open_fixture(&fixture);
    MUST(state_dir_reset(dir, &engine, err));
    MUST(memory_state_dir_prepare_move(dir, engine, err));
    engine_close(engine);
    state_dir_close(dir, false);

    fixture.options.previous_end = MS_END_KILLED;
    dir = open_fixture(&fixture);
    cr_assert_not_null(memory_state_dir_fallback_reason(dir));
    cr_assert_eq(state_files_in(fixture.memory), 0);
    MUST(state_dir_reset(dir, &engine, err));
    cr_assert_eq(memory_state_dir_prepare_move(dir, engine, NULL), MS_ENOSPC);
    engine_close(engine);
    state_dir_close(dir, false);

    fixture.options.previous_end = MS_END_NONE;
    dir = open_fixture(&fixture);
    cr_assert_null(memory_state_dir_fallback_reason(dir));
    cr_assert_eq(state_files_in(fixture.node), 0);
    state_dir_close(dir, true);
    fixture_fini(&fixture);
}

static void expect_fallback(struct fixture *fixture, const char *expected_text)
{
    struct state_dir *dir = open_fixture(fixture);
    const char *reason = memory_state_dir_fallback_reason(dir);

    cr_assert_not_null(reason);
    cr_assert_not_null(strstr(reason, expected_text), "%s", reason);
    state_dir_close(dir, true);
    cr_assert_eq(state_files_in(fixture->node), 0);
}

/* A container might have no /dev/shm, or a read-only one. */
Test(memory_state_dir, falls_back_if_the_default_directory_is_missing_or_read_only)
{
    struct fixture fixture;
    char path[400];

    fixture_init(&fixture);
    (void)snprintf(path, sizeof(path), "%s/nowhere", fixture.root);
    fixture.options.memory_dir = path;
    fixture.options.dir_is_default = true;
    expect_fallback(&fixture, "does not exist");
    fixture.options.memory_dir = fixture.memory;
    leave_store(&fixture);
    /* Run once with state from an earlier startup, and once without. */
    for (int i = 0; i < 2; i++) {
        if (geteuid() != 0) {
            cr_assert_eq(chmod(fixture.memory, 0500), 0);
        } else if (unshare(CLONE_NEWNS) != 0 ||
                   mount("none", "/", NULL, (unsigned long)MS_REC | MS_PRIVATE, NULL) != 0 ||
                   mount(fixture.memory, fixture.memory, NULL, MS_BIND, NULL) != 0 ||
                   mount(NULL, fixture.memory, NULL, MS_REMOUNT | MS_BIND | MS_RDONLY, NULL) != 0) {
            fixture_fini(&fixture);
            cr_skip("needs mount namespaces when run as root");
        }
        expect_fallback(&fixture, "not writable");
        cr_assert_eq(geteuid() != 0 ? chmod(fixture.memory, 0700) : umount(fixture.memory), 0);
        fixture_remove_dir(fixture.memory);
        cr_assert_eq(mkdir(fixture.memory, 0700), 0);
    }
    fixture_fini(&fixture);
}

/*
 * Asserts that the existing state is reused if `kept` is true, and discarded otherwise. from_copy
 * says whether the state is expected to be loaded from a shutdown copy.
 */
static void expect_kept(struct fixture *fixture, bool kept, bool from_copy)
{
    struct state_dir *dir = open_fixture(fixture);
    struct engine *engine;
    const char *invalid_reason;

    MUST(state_dir_open_existing(dir, &engine, &invalid_reason, err));
    cr_assert_eq(engine != NULL, kept, "%s", invalid_reason);
    cr_assert_eq(dir->from_shutdown_copy, from_copy);
    engine_close(engine);
    state_dir_close(dir, true);
    cr_assert_eq(state_files_in(fixture->memory), 0);
}

Test(memory_state_dir, a_graceful_shutdown_writes_a_copy)
{
    struct state_location part;
    struct state_dir *dir;
    struct engine *engine;
    struct fixture fixture;
    char path[STATE_DIR_PATH_BYTES + 16];

    fixture_init(&fixture);
    dir = open_fixture(&fixture);
    MUST(state_dir_reset(dir, &engine, err));
    MUST(state_dir_write_shutdown_copy(dir, engine, 60000, err));
    engine_close(engine);
    state_dir_close(dir, true);
    expect_kept(&fixture, true, true);

    /*
     * A startup that is interrupted while loading the copy leaves a partial state, which must
     * be ignored.
     */
    dir = open_fixture(&fixture);
    MUST(state_dir_new_epoch(dir, &part, err));
    (void)snprintf(path, sizeof(path), "%s/lock.mdb", part.path);
    cr_assert_eq(close(open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600)), 0);
    state_dir_close(dir, false);
    expect_kept(&fixture, true, true);

    fixture.options.previous_end = MS_END_CRASHED;
    expect_kept(&fixture, false, false);
    fixture.options.previous_end = MS_END_NONE;
    fixture.options.data_id++;
    expect_kept(&fixture, false, false);
    fixture_fini(&fixture);
}

/*
 * The state must be discarded if the crash marker file is missing. That file records whether
 * storaged crashed, so without it a crash cannot be ruled out.
 */
Test(memory_state_dir, state_without_a_crash_marker_file_is_discarded)
{
    struct state_dir *dir;
    struct fixture fixture;
    char path[STATE_DIR_PATH_BYTES];

    fixture_init(&fixture);
    leave_store(&fixture);
    dir = open_fixture(&fixture);
    cr_assert_null(memory_state_dir_invalid_reason(dir));
    (void)snprintf(path, sizeof(path), "%s/poisoned", dir->directory);
    state_dir_close(dir, false);
    cr_assert_eq(unlink(path), 0);
    expect_not_reusable(&fixture, "removed");
    fixture_fini(&fixture);
}

Test(memory_state_dir, insufficient_space_returns_enospc)
{
    struct state_dir *dir = NULL;
    struct fixture fixture;

    fixture_init(&fixture);
    fixture.options.limit_bytes = UINT64_MAX / 2;
    cr_assert_eq(memory_state_dir_open(&fixture.options, &dir, NULL), MS_ENOSPC);
    cr_assert_eq(state_files_in(fixture.memory), 0);
    fixture.options.limit_bytes = 0;
    dir = open_fixture(&fixture);
    cr_assert_gt(memory_state_dir_limit_bytes(dir), 0);
    state_dir_close(dir, false);
    fixture_fini(&fixture);
}

/*
 * If the memory directory is short of space but already holds the engine's files, those files are
 * reused. The data then stays available for reads and deletes.
 */
Test(memory_state_dir, existing_state_is_kept_when_space_is_insufficient)
{
    struct state_dir *dir;
    struct fixture fixture;

    fixture_init(&fixture);
    leave_store(&fixture);
    fixture.options.limit_bytes = UINT64_MAX / 2;
    dir = open_fixture(&fixture);
    cr_assert_null(memory_state_dir_invalid_reason(dir));
    state_dir_close(dir, false);
    fixture_fini(&fixture);
}

/*
 * A symbolic link, or a directory that others can write to, is never used, regardless of who
 * created it.
 */
Test(memory_state_dir, insecure_directories_are_not_used)
{
    struct state_dir *dir;
    struct fixture fixture;
    char ours[512];
    char *slash;

    fixture_init(&fixture);
    leave_store(&fixture);
    dir = open_fixture(&fixture);
    (void)snprintf(ours, sizeof(ours), "%s", state_dir_path(dir));
    state_dir_close(dir, false);
    slash = strrchr(ours, '/');
    *slash = '\0';
    cr_assert_eq(chmod(ours, 0770), 0);
    dir = open_fixture(&fixture);
    cr_assert_not_null(memory_state_dir_fallback_reason(dir));
    state_dir_close(dir, false);
    fixture_remove_dir(ours);
    cr_assert_eq(symlink(fixture.root, ours), 0);
    dir = open_fixture(&fixture);
    cr_assert_not_null(memory_state_dir_fallback_reason(dir));
    state_dir_close(dir, false);
    fixture_fini(&fixture);
}

/*
 * An interrupted rebuild can leave several epochs (generations of the state). Only the newest is
 * kept.
 */
Test(memory_state_dir, older_epochs_are_removed)
{
    struct state_dir *dir;
    struct fixture fixture;
    char path[600];
    uint64_t epoch;

    fixture_init(&fixture);
    leave_store(&fixture);
    dir = open_fixture(&fixture);
    epoch = state_dir_epoch(dir);
    (void)snprintf(path, sizeof(path), "%s", state_dir_path(dir));
    (void)snprintf(strrchr(path, '/'), 64, "/epoch-%llu", (unsigned long long)epoch + 5);
    cr_assert_eq(mkdir(path, 0700), 0);
    state_dir_close(dir, false);
    dir = open_fixture(&fixture);
    cr_assert_eq(state_dir_epoch(dir), epoch + 5);
    (void)snprintf(strrchr(path, '/'), 64, "/epoch-%llu", (unsigned long long)epoch);
    cr_assert_neq(access(path, F_OK), 0);
    state_dir_close(dir, false);
    fixture_fini(&fixture);
}

/*
 * Building a new state does not affect the current one. The old state remains until it is removed
 * explicitly.
 */
Test(memory_state_dir, a_new_epoch_is_built_separately_and_then_activated)
{
    struct state_location staged;
    struct state_dir *dir;
    struct fixture fixture;
    uint64_t before;
    char old_path[STATE_DIR_PATH_BYTES];

    fixture_init(&fixture);
    leave_store(&fixture);
    dir = open_fixture(&fixture);
    cr_assert_null(memory_state_dir_invalid_reason(dir));
    before = state_dir_epoch(dir);
    (void)snprintf(old_path, sizeof(old_path), "%s", state_dir_path(dir));
    MUST(state_dir_new_epoch(dir, &staged, err));
    cr_assert_neq(staged.epoch, before);
    cr_assert_eq(access(staged.path, F_OK), 0);
    cr_assert_eq(state_dir_epoch(dir), before);
    cr_assert_eq(state_dir_switch(dir, &staged), before);
    cr_assert_eq(state_dir_epoch(dir), staged.epoch);
    cr_assert_str_eq(state_dir_path(dir), staged.path);
    cr_assert_eq(access(old_path, F_OK), 0, "the old state must exist until it is removed");
    MUST(state_dir_remove(dir, before, err));
    cr_assert_neq(access(old_path, F_OK), 0);
    MUST(state_dir_remove(dir, before, err));
    state_dir_close(dir, false);
    fixture_fini(&fixture);
}

static void die_by(int number, int marker_fd)
{
    pid_t child = fork();
    int status;

    cr_assert_geq(child, 0);
    if (child == 0) {
        /* Restore the signal's default action, replacing the test runner's signal handler. */
        (void)signal(number, SIG_DFL);
        if (crash_marker_install(marker_fd, NULL) == MS_OK) {
            (void)raise(number);
        }
        _exit(0);
    }
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFSIGNALED(status));
    cr_assert_eq(WTERMSIG(status), number);
}

Test(memory_state_dir, a_fatal_signal_sets_the_crash_marker)
{
    static const int fatal[] = {SIGSEGV, SIGBUS, SIGABRT, SIGILL, SIGFPE};
    struct state_dir *dir;
    struct fixture fixture;

    fixture_init(&fixture);
    for (size_t i = 0; i < sizeof(fatal) / sizeof(fatal[0]); i++) {
        leave_store(&fixture);
        dir = open_fixture(&fixture);
        cr_assert_null(memory_state_dir_invalid_reason(dir));
        die_by(fatal[i], memory_state_dir_marker_fd(dir));
        state_dir_close(dir, false);
        expect_not_reusable(&fixture, "left a crash marker");
    }
    leave_store(&fixture);
    dir = open_fixture(&fixture);
    die_by(SIGTERM, memory_state_dir_marker_fd(dir));
    state_dir_close(dir, false);
    dir = open_fixture(&fixture);
    cr_assert_null(memory_state_dir_invalid_reason(dir));
    state_dir_close(dir, false);
    fixture_fini(&fixture);
}

Test(memory_state_dir, a_new_state_is_kept_on_disk_if_only_the_disk_can_hold_the_quota)
{
    struct state_dir *dir;
    struct fixture fixture;

    fixture_init(&fixture);
    fixture.options.limit_bytes = 0;
    fixture.options.data_bytes_max = 8 << 20;
    fixture.options.wanted_bytes = 9 << 20;
    dir = open_fixture(&fixture);
    cr_assert_not_null(memory_state_dir_fallback_reason(dir));
    cr_assert_geq(memory_state_dir_limit_bytes(dir), fixture.options.wanted_bytes);
    state_dir_close(dir, true);

    fixture.options.wanted_bytes = 8 << 20;
    leave_store(&fixture);
    fixture.options.wanted_bytes = 9 << 20;
    dir = open_fixture(&fixture);
    cr_assert_null(memory_state_dir_fallback_reason(dir), "an existing state stays in memory");
    state_dir_close(dir, true);
    fixture_fini(&fixture);
}
