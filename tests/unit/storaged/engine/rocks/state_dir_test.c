/*
 * Tests which of several stored states the RocksDB state directory selects, and that the other
 * states are removed.
 */
#include "storaged/engine/rocks/state_dir.h"

#include <dirent.h>
#include <signal.h>
#include <sys/wait.h>

#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/engine_kinds.h"

static struct state_dir *open_state_dir(const char *dir)
{
    const struct rocks_engine_options options = rocks_test_options(NULL);
    struct state_dir *state_dir = NULL;
    char path[300];

    (void)snprintf(path, sizeof(path), "%s/state", dir);
    MUST(rocks_state_dir_open(path, &options, &state_dir, err));
    return state_dir;
}

static size_t count_states(const char *dir)
{
    char path[300];
    const struct dirent *entry;
    size_t count = 0;
    DIR *list;

    (void)snprintf(path, sizeof(path), "%s/state", dir);
    list = opendir(path);
    cr_assert_not_null(list);
    while ((entry = readdir(list)) != NULL) {
        count += entry->d_name[0] != '.';
    }
    (void)closedir(list);
    return count;
}

static void put(struct engine *engine, const char *key)
{
    const struct ms_command command = {.kind = MS_COMMAND_PUT,
                                       .id = {.client_id = 1, .seq = 1},
                                       .key = (const uint8_t *)key,
                                       .key_bytes = strlen(key)};
    struct apply *apply;

    MUST(apply_create(engine, &apply, err));
    (void)fixture_apply(engine, apply, &command);
    apply_destroy(apply);
}

static bool has(struct engine *engine, const char *key)
{
    struct ms_kv kv;

    return engine_get(engine, (const uint8_t *)key, strlen(key), 0, &kv, NULL) == MS_OK;
}

Test(rocks_state_dir, a_gracefully_closed_state_is_reopened)
{
    const char *invalid_reason = NULL;
    struct state_dir *state_dir;
    struct engine *engine = NULL;
    char dir[256];
    uint64_t epoch;

    fixture_make_dir(dir);
    state_dir = open_state_dir(dir);
    MUST(state_dir_open_existing(state_dir, &engine, &invalid_reason, err));
    cr_assert_null(engine);
    cr_assert_str_eq(invalid_reason, "no previous state exists");
    MUST(state_dir_reset(state_dir, &engine, err));
    epoch = state_dir_epoch(state_dir);
    cr_assert_str_eq(state_dir_path(state_dir), "");
    put(engine, "k");
    engine_close(engine);
    state_dir_close(state_dir, true);

    state_dir = open_state_dir(dir);
    MUST(state_dir_open_existing(state_dir, &engine, &invalid_reason, err));
    cr_assert_not_null(engine);
    cr_assert_null(invalid_reason);
    cr_assert_eq(state_dir_epoch(state_dir), epoch);
    cr_assert(has(engine, "k"));
    engine_close(engine);
    state_dir_close(state_dir, false);
    fixture_remove_dir(dir);
}

/*
 * Runs the function `part` in a child process that is then killed, so nothing is flushed at exit.
 */
static void in_killed_process(void (*part)(const char *dir), const char *dir)
{
    pid_t pid = fork();
    int status = 0;

    cr_assert_geq(pid, 0);
    if (pid == 0) {
        part(dir);
        (void)raise(SIGKILL);
    }
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL, "status %d", status);
}

static void make_state_and_begin_another(const char *dir)
{
    struct state_dir *state_dir = open_state_dir(dir);
    struct engine *engine = NULL;
    struct engine *other = NULL;
    struct engine_sink sink;
    struct state_location staged;

    MUST(state_dir_reset(state_dir, &engine, err));
    put(engine, "old");
    engine_close(engine); /* Closing the engine makes its state durable. */
    MUST(state_dir_new_epoch(state_dir, &staged, err));
    MUST(state_dir_create_engine(state_dir, &staged, &other, err));
    MUST(engine_install_begin(other, &sink, err));
}

Test(rocks_state_dir, an_incomplete_state_is_freed_and_does_not_hide_the_previous_one)
{
    const char *invalid_reason = NULL;
    struct state_dir *state_dir;
    struct engine *engine = NULL;
    char dir[256];

    fixture_make_dir(dir);
    in_killed_process(make_state_and_begin_another, dir);
    cr_assert_eq(count_states(dir), 2);
    state_dir = open_state_dir(dir);
    MUST(state_dir_open_existing(state_dir, &engine, &invalid_reason, err));
    cr_assert_not_null(engine);
    cr_assert_eq(count_states(dir), 1);
    engine_close(engine);

    /* The same holds for a state that was closed before anything was loaded into it. */
    MUST(state_dir_reset(state_dir, &engine, err));
    engine_close(engine);
    MUST(state_dir_open_existing(state_dir, &engine, &invalid_reason, err));
    cr_assert_eq(count_states(dir), 1);
    engine_close(engine);
    state_dir_close(state_dir, false);
    fixture_remove_dir(dir);
}

static void make_state_without_a_flush(const char *dir)
{
    struct state_dir *state_dir = open_state_dir(dir);
    struct engine *engine = NULL;

    MUST(state_dir_reset(state_dir, &engine, err));
    put(engine, "k");
}

Test(rocks_state_dir, a_state_that_was_never_flushed_is_not_used)
{
    const char *invalid_reason = NULL;
    struct state_dir *state_dir;
    struct engine *engine = NULL;
    char dir[256];

    fixture_make_dir(dir);
    in_killed_process(make_state_without_a_flush, dir);
    state_dir = open_state_dir(dir);
    MUST(state_dir_open_existing(state_dir, &engine, &invalid_reason, err));
    cr_assert_null(engine);
    cr_assert_str_eq(invalid_reason, "the previous state is incomplete");
    cr_assert_eq(count_states(dir), 1, "a corrupt state can look the same");
    state_dir_close(state_dir, false);
    fixture_remove_dir(dir);
}

/*
 * Simulates a crash after a snapshot installation has finished but before the old state is removed.
 */
Test(rocks_state_dir, the_newest_complete_state_is_used_and_others_are_removed)
{
    const char *invalid_reason = NULL;
    struct state_dir *state_dir;
    struct state_location staged;
    struct engine *engine = NULL;
    struct engine *other = NULL;
    char dir[256];
    uint64_t before;

    fixture_make_dir(dir);
    state_dir = open_state_dir(dir);
    MUST(state_dir_reset(state_dir, &engine, err));
    before = state_dir_epoch(state_dir);
    put(engine, "old");
    MUST(state_dir_new_epoch(state_dir, &staged, err));
    cr_assert_gt(staged.epoch, before);
    MUST(state_dir_create_engine(state_dir, &staged, &other, err));
    put(other, "new");
    cr_assert_eq(state_dir_switch(state_dir, &staged), before);
    cr_assert_eq(state_dir_epoch(state_dir), staged.epoch);
    engine_close(engine);
    engine_close(other);
    state_dir_close(state_dir, false);
    cr_assert_eq(count_states(dir), 2);

    state_dir = open_state_dir(dir);
    MUST(state_dir_open_existing(state_dir, &engine, &invalid_reason, err));
    cr_assert_not_null(engine);
    cr_assert_eq(state_dir_epoch(state_dir), staged.epoch);
    cr_assert(has(engine, "new"));
    cr_assert_not(has(engine, "old"));
    MUST(state_dir_remove_unused(state_dir, err));
    cr_assert_eq(count_states(dir), 1);
    engine_close(engine);
    state_dir_close(state_dir, false);
    fixture_remove_dir(dir);
}

static void remove_manifest(const char *path)
{
    DIR *list = opendir(path);
    const struct dirent *entry;
    bool removed = false;

    cr_assert_not_null(list);
    while ((entry = readdir(list)) != NULL) {
        if (strncmp(entry->d_name, "MANIFEST-", strlen("MANIFEST-")) == 0) {
            cr_assert_eq(unlinkat(dirfd(list), entry->d_name, 0), 0);
            removed = true;
        }
    }
    (void)closedir(list);
    cr_assert(removed);
}

Test(rocks_state_dir, corruption_is_reported_with_the_directory)
{
    const char *invalid_reason = NULL;
    struct ms_err cause = {0};
    struct state_dir *state_dir;
    struct engine *engine = NULL;
    char dir[256];
    char path[400];

    fixture_make_dir(dir);
    state_dir = open_state_dir(dir);
    MUST(state_dir_reset(state_dir, &engine, err));
    put(engine, "k");
    engine_close(engine);
    (void)snprintf(path, sizeof(path), "%s/state/epoch-%llu", dir,
                   (unsigned long long)state_dir_epoch(state_dir));
    remove_manifest(path);
    state_dir_close(state_dir, false);
    state_dir = open_state_dir(dir);
    engine = NULL;
    cr_assert_neq(state_dir_open_existing(state_dir, &engine, &invalid_reason, &cause), MS_OK);
    cr_assert_null(engine);
    cr_assert_not_null(strstr(cause.text, dir), "%s", cause.text);
    cr_assert_eq(count_states(dir), 1, "a corrupt state must not be deleted");
    state_dir_close(state_dir, false);
    fixture_remove_dir(dir);
}

Test(rocks_state_dir, an_unusable_path_is_rejected)
{
    const struct rocks_engine_options options = rocks_test_options(NULL);
    static char path[STATE_DIR_PATH_BYTES + 1];
    struct state_dir *state_dir = NULL;
    struct ms_err err = {0};

    memset(path, 'x', sizeof(path) - 1);
    path[0] = '/';
    cr_assert_eq(rocks_state_dir_open(path, &options, &state_dir, &err), MS_EINVAL);
    cr_assert_eq(rocks_state_dir_open("/dev/null", &options, &state_dir, &err), MS_EIO);
    cr_assert_eq(rocks_state_dir_open("/nowhere/state", &options, &state_dir, &err), MS_EIO);
}
