/*
 * memory_home: whose the directory is, what of it is trusted, and what is tidied away.
 */
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/wait.h>

#include "storaged/memory/home.h"
#include "storaged/recovery/fatal.h"
#include "tests/unit/storaged/engine_fixture.h"

struct place {
    char root[256];
    char memory[280];
    char node[280];
    char boot_id[280];
    struct memory_state_dir_options options;
};

static void write_boot_id(const struct place *place, const char *id)
{
    FILE *file = fopen(place->boot_id, "w");

    cr_assert_not_null(file);
    (void)fprintf(file, "%s\n", id);
    cr_assert_eq(fclose(file), 0);
}

static void place_init(struct place *place)
{
    fixture_make_dir(place->root);
    (void)snprintf(place->memory, sizeof(place->memory), "%s/memory", place->root);
    (void)snprintf(place->node, sizeof(place->node), "%s/node", place->root);
    (void)snprintf(place->boot_id, sizeof(place->boot_id), "%s/boot_id", place->root);
    cr_assert_eq(mkdir(place->memory, 0700), 0);
    cr_assert_eq(mkdir(place->node, 0700), 0);
    write_boot_id(place, "11111111-2222");
    place->options = (struct memory_state_dir_options){
        .memory_dir = place->memory,
        .node_dir = place->node,
        .limit_bytes = FIXTURE_LIMIT_BYTES,
        .boot_id_file = place->boot_id,
    };
}

static void place_fini(struct place *place)
{
    fixture_remove_dir(place->root);
}

static struct state_dir *open_place(struct place *place)
{
    struct state_dir *dir = NULL;

    MUST(memory_state_dir_open(&place->options, &dir, err));
    return dir;
}

/* As a first storaged does: a directory with a finished store in it. */
static void leave_store(struct place *place)
{
    struct state_dir *dir = open_place(place);
    struct engine *engine;

    MUST(state_dir_reset(dir, &engine, err));
    engine_close(engine);
    state_dir_close(dir, false);
}

static void expect_distrust(struct place *place, const char *word)
{
    struct state_dir *dir = open_place(place);

    cr_assert_not_null(memory_home_distrust(dir));
    cr_assert_not_null(strstr(memory_home_distrust(dir), word), "%s", memory_home_distrust(dir));
    state_dir_close(dir, false);
}

static size_t entries_of(const char *path)
{
    char command[400];
    char line[32] = "";
    FILE *pipe;

    (void)snprintf(command, sizeof(command), "ls -A %s | wc -l", path);
    pipe = popen(command, "r");
    cr_assert_not_null(pipe);
    cr_assert_not_null(fgets(line, sizeof(line), pipe));
    (void)pclose(pipe);
    return strtoul(line, NULL, 10);
}

Test(memory_state_dir, what_a_sound_writer_left_is_kept)
{
    struct state_dir *dir;
    struct engine *engine;
    const char *distrust;
    struct place place;
    uint64_t epoch;

    place_init(&place);
    expect_distrust(&place, "nothing");
    leave_store(&place);
    dir = open_place(&place);
    epoch = state_dir_epoch(dir);
    cr_assert_null(memory_home_distrust(dir));
    cr_assert_null(memory_state_dir_fallback_reason(dir));
    cr_assert_eq(memory_state_dir_limit_bytes(dir), FIXTURE_LIMIT_BYTES);
    MUST(state_dir_open_existing(dir, &engine, &distrust, err));
    cr_assert_not_null(engine);
    engine_close(engine);
    MUST(state_dir_reset(dir, &engine, err));
    engine_close(engine);
    cr_assert_gt(state_dir_epoch(dir), epoch);
    state_dir_close(dir, true);
    cr_assert_eq(entries_of(place.memory), 0);
    place_fini(&place);
}

Test(memory_state_dir, what_a_faulty_writer_left_is_not)
{
    struct state_dir *dir;
    struct place place;

    place_init(&place);
    leave_store(&place);
    place.options.previous_end = MS_END_OWN_FAULT;
    expect_distrust(&place, "own fault");
    place.options.previous_end = MS_END_KILLED;
    expect_distrust(&place, "nothing"); /* it was removed, not only passed over */
    leave_store(&place);
    dir = open_place(&place);
    cr_assert_null(memory_home_distrust(dir));
    cr_assert_eq(write(memory_state_dir_marker_fd(dir), "x", 1), 1);
    state_dir_close(dir, false);
    expect_distrust(&place, "marked");
    leave_store(&place);
    dir = open_place(&place); /* the mark went with what it marked */
    cr_assert_null(memory_home_distrust(dir));
    state_dir_close(dir, false);
    place_fini(&place);
}

Test(memory_state_dir, another_boot_is_another_world)
{
    struct place place;

    place_init(&place);
    leave_store(&place);
    write_boot_id(&place, "99999999-0000");
    expect_distrust(&place, "boot");
    place_fini(&place);
}

Test(memory_state_dir, has_one_owner_at_a_time)
{
    struct state_dir *second = NULL;
    struct state_dir *dir;
    struct place place;

    place_init(&place);
    dir = open_place(&place);
    cr_assert_eq(memory_state_dir_open(&place.options, &second, NULL), MS_EBUSY);
    state_dir_close(dir, false);
    MUST(memory_state_dir_open(&place.options, &second, err));
    state_dir_close(second, false);
    place_fini(&place);
}

/* Only directories of nodes that neither run nor have a data directory go. */
Test(memory_state_dir, leftovers_of_gone_nodes_are_removed)
{
    struct state_dir *running;
    struct state_dir *dir;
    struct place place;
    char gone[280];
    char busy[280];

    place_init(&place);
    (void)snprintf(gone, sizeof(gone), "%s/gone", place.root);
    (void)snprintf(busy, sizeof(busy), "%s/busy", place.root);
    cr_assert_eq(mkdir(gone, 0700), 0);
    cr_assert_eq(mkdir(busy, 0700), 0);
    place.options.node_dir = gone;
    leave_store(&place);
    place.options.node_dir = busy;
    running = open_place(&place);
    cr_assert_eq(rmdir(gone), 0);
    cr_assert_eq(rmdir(busy), 0);
    place.options.node_dir = place.node;
    cr_assert_eq(entries_of(place.memory), 2);
    dir = open_place(&place);
    cr_assert_eq(entries_of(place.memory), 2, "one is gone, one runs, and there is ours");
    state_dir_close(running, false);
    state_dir_close(dir, false);
    place_fini(&place);
}

/* A mistake in the option is told, not worked around. */
Test(memory_state_dir, a_memory_dir_that_is_not_a_directory_is_rejected)
{
    struct state_dir *dir = NULL;
    struct ms_err err = {0};
    struct place place;
    char path[400];

    place_init(&place);
    (void)snprintf(path, sizeof(path), "%s/nowhere", place.root);
    place.options.memory_dir = path;
    cr_assert_eq(memory_state_dir_open(&place.options, &dir, &err), MS_EIO);
    cr_assert_not_null(strstr(err.text, path), "%s", err.text);
    cr_assert_not_null(strstr(err.text, "No such file or directory"), "%s", err.text);
    place.options.memory_dir = "/proc/self/status";
    cr_assert_eq(memory_state_dir_open(&place.options, &dir, &err), MS_EIO);
    cr_assert_not_null(strstr(err.text, "Not a directory"), "%s", err.text);
    cr_assert_eq(entries_of(place.node), 0, "nothing was made below the data directory");
    place_fini(&place);
}

/* Where others have taken our name, the data directory serves, and the reason is told. */
Test(memory_state_dir, falls_back_below_the_data_directory)
{
    struct state_dir *dir;
    struct engine *engine;
    struct place place;
    char path[600];

    place_init(&place);
    leave_store(&place);
    dir = open_place(&place);
    (void)snprintf(path, sizeof(path), "%s", state_dir_path(dir));
    *strrchr(path, '/') = '\0';
    state_dir_close(dir, true);
    cr_assert_eq(symlink(place.root, path), 0);
    dir = open_place(&place);
    cr_assert_not_null(memory_state_dir_fallback_reason(dir));
    MUST(state_dir_reset(dir, &engine, err));
    engine_close(engine);
    cr_assert_eq(strncmp(state_dir_path(dir), place.node, strlen(place.node)), 0);
    state_dir_close(dir, false);
    dir = open_place(&place);
    cr_assert_null(memory_home_distrust(dir), "%s", memory_home_distrust(dir));
    state_dir_close(dir, false);
    place_fini(&place);
}

static void expect_fallback(struct place *place, const char *word)
{
    struct state_dir *dir = open_place(place);
    const char *reason = memory_state_dir_fallback_reason(dir);

    cr_assert_not_null(reason);
    cr_assert_not_null(strstr(reason, word), "%s", reason);
    state_dir_close(dir, true);
    cr_assert_eq(entries_of(place->node), 0);
}

/* A container may have no /dev/shm, or one that it may not write to. */
Test(memory_state_dir, a_default_directory_that_is_missing_or_read_only_is_done_without)
{
    struct place place;
    char path[400];

    place_init(&place);
    (void)snprintf(path, sizeof(path), "%s/nowhere", place.root);
    place.options.memory_dir = path;
    place.options.dir_is_default = true;
    expect_fallback(&place, "not there");
    place.options.memory_dir = place.memory;
    leave_store(&place);
    /* Once with what an earlier start left there, and once without. */
    for (int i = 0; i < 2; i++) {
        if (geteuid() != 0) {
            cr_assert_eq(chmod(place.memory, 0500), 0);
        } else if (unshare(CLONE_NEWNS) != 0 ||
                   mount("none", "/", NULL, (unsigned long)MS_REC | MS_PRIVATE, NULL) != 0 ||
                   mount(place.memory, place.memory, NULL, MS_BIND, NULL) != 0 ||
                   mount(NULL, place.memory, NULL, MS_REMOUNT | MS_BIND | MS_RDONLY, NULL) != 0) {
            cr_log_warn("not shown: mounting is not allowed here");
            break;
        }
        expect_fallback(&place, "written");
        cr_assert_eq(geteuid() != 0 ? chmod(place.memory, 0700) : umount(place.memory), 0);
        state_dir_close(open_place(&place), true);
    }
    place_fini(&place);
}

/* Whether there is a state to go on with, and whether it is the copy of an orderly end. */
static void expect_kept(struct place *place, bool kept, bool from_copy)
{
    struct state_dir *dir = open_place(place);
    struct engine *engine;
    const char *distrust;

    MUST(state_dir_open_existing(dir, &engine, &distrust, err));
    cr_assert_eq(engine != NULL, kept, "%s", distrust);
    cr_assert_eq(dir->from_copy, from_copy);
    engine_close(engine);
    state_dir_close(dir, true);
    cr_assert_eq(entries_of(place->memory), 0);
}

Test(memory_state_dir, an_orderly_end_leaves_a_copy)
{
    struct state_place part;
    struct state_dir *dir;
    struct engine *engine;
    struct place place;
    char path[STATE_DIR_PATH_BYTES + 16];

    place_init(&place);
    dir = open_place(&place);
    MUST(state_dir_reset(dir, &engine, err));
    MUST(state_dir_checkpoint(dir, engine, 60000, err));
    engine_close(engine);
    state_dir_close(dir, true);
    expect_kept(&place, true, true);

    /* A start that ends while it reads the copy leaves a part, which is no state. */
    dir = open_place(&place);
    MUST(state_dir_new_epoch(dir, &part, err));
    (void)snprintf(path, sizeof(path), "%s/lock.mdb", part.path);
    cr_assert_eq(close(open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600)), 0);
    state_dir_close(dir, false);
    expect_kept(&place, true, true);

    place.options.previous_end = MS_END_OWN_FAULT;
    expect_kept(&place, false, false);
    place.options.previous_end = MS_END_NONE;
    place.options.data_id++;
    expect_kept(&place, false, false);
    place_fini(&place);
}

/* The mark may have been what was removed. */
Test(memory_state_dir, a_state_without_its_mark_is_not_trusted)
{
    struct state_dir *dir;
    struct place place;
    char path[STATE_DIR_PATH_BYTES];

    place_init(&place);
    leave_store(&place);
    dir = open_place(&place);
    cr_assert_null(memory_home_distrust(dir));
    (void)snprintf(path, sizeof(path), "%s/poisoned", dir->directory);
    state_dir_close(dir, false);
    cr_assert_eq(unlink(path), 0);
    expect_distrust(&place, "removed");
    place_fini(&place);
}

Test(memory_state_dir, insufficient_space_returns_enospc)
{
    struct state_dir *dir = NULL;
    struct place place;

    place_init(&place);
    place.options.limit_bytes = UINT64_MAX / 2;
    cr_assert_eq(memory_state_dir_open(&place.options, &dir, NULL), MS_ENOSPC);
    cr_assert_eq(entries_of(place.memory), 0);
    place.options.limit_bytes = 0;
    dir = open_place(&place);
    cr_assert_gt(memory_state_dir_limit_bytes(dir), 0);
    state_dir_close(dir, false);
    place_fini(&place);
}

/* What was there before the room went can be read, and emptied. */
Test(memory_state_dir, existing_state_is_kept_when_space_is_insufficient)
{
    struct state_dir *dir;
    struct place place;

    place_init(&place);
    leave_store(&place);
    place.options.limit_bytes = UINT64_MAX / 2;
    dir = open_place(&place);
    cr_assert_null(memory_home_distrust(dir));
    state_dir_close(dir, false);
    place_fini(&place);
}

/* A directory that others can write to, or a link, is not used, whoever made it. */
Test(memory_state_dir, directories_of_others_are_not_used)
{
    struct state_dir *dir;
    struct place place;
    char ours[512];
    char *slash;

    place_init(&place);
    leave_store(&place);
    dir = open_place(&place);
    (void)snprintf(ours, sizeof(ours), "%s", state_dir_path(dir));
    state_dir_close(dir, false);
    slash = strrchr(ours, '/');
    *slash = '\0';
    cr_assert_eq(chmod(ours, 0770), 0);
    dir = open_place(&place);
    cr_assert_not_null(memory_state_dir_fallback_reason(dir));
    state_dir_close(dir, false);
    fixture_remove_dir(ours);
    cr_assert_eq(symlink(place.root, ours), 0);
    dir = open_place(&place);
    cr_assert_not_null(memory_state_dir_fallback_reason(dir));
    state_dir_close(dir, false);
    place_fini(&place);
}

/* Of several epochs, as an interrupted rebuild leaves them, only the newest stays. */
Test(memory_state_dir, older_epochs_are_removed)
{
    struct state_dir *dir;
    struct place place;
    char path[600];
    uint64_t epoch;

    place_init(&place);
    leave_store(&place);
    dir = open_place(&place);
    epoch = state_dir_epoch(dir);
    (void)snprintf(path, sizeof(path), "%s", state_dir_path(dir));
    (void)snprintf(strrchr(path, '/'), 64, "/epoch-%llu", (unsigned long long)epoch + 5);
    cr_assert_eq(mkdir(path, 0700), 0);
    state_dir_close(dir, false);
    dir = open_place(&place);
    cr_assert_eq(state_dir_epoch(dir), epoch + 5);
    (void)snprintf(strrchr(path, '/'), 64, "/epoch-%llu", (unsigned long long)epoch);
    cr_assert_neq(access(path, F_OK), 0);
    state_dir_close(dir, false);
    place_fini(&place);
}

/* A state that is built aside does not touch the one in use; dying in between leaves both. */
Test(memory_state_dir, another_environment_is_made_aside_and_switched_to)
{
    struct state_place aside;
    struct state_dir *dir;
    struct place place;
    uint64_t before;
    char old_path[STATE_DIR_PATH_BYTES];

    place_init(&place);
    leave_store(&place);
    dir = open_place(&place);
    cr_assert_null(memory_home_distrust(dir));
    before = state_dir_epoch(dir);
    (void)snprintf(old_path, sizeof(old_path), "%s", state_dir_path(dir));
    MUST(state_dir_new_epoch(dir, &aside, err));
    cr_assert_neq(aside.epoch, before);
    cr_assert_eq(access(aside.path, F_OK), 0);
    cr_assert_eq(state_dir_epoch(dir), before);
    cr_assert_eq(state_dir_switch(dir, &aside), before);
    cr_assert_eq(state_dir_epoch(dir), aside.epoch);
    cr_assert_str_eq(state_dir_path(dir), aside.path);
    cr_assert_eq(access(old_path, F_OK), 0, "somebody still closes it");
    MUST(state_dir_remove(dir, before, err));
    cr_assert_neq(access(old_path, F_OK), 0);
    MUST(state_dir_remove(dir, before, err));
    state_dir_close(dir, false);
    place_fini(&place);
}

static void die_by(int number, int marker_fd)
{
    pid_t child = fork();
    int status;

    cr_assert_geq(child, 0);
    if (child == 0) {
        /* As a program starts: a test runner's handlers are none of its business. */
        (void)signal(number, SIG_DFL);
        if (fatal_arm(marker_fd, NULL) == MS_OK) {
            (void)raise(number);
        }
        _exit(0);
    }
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFSIGNALED(status));
    cr_assert_eq(WTERMSIG(status), number);
}

Test(memory_state_dir, a_fatal_signal_leaves_its_mark)
{
    static const int fatal[] = {SIGSEGV, SIGBUS, SIGABRT, SIGILL, SIGFPE};
    struct state_dir *dir;
    struct place place;

    place_init(&place);
    for (size_t i = 0; i < sizeof(fatal) / sizeof(fatal[0]); i++) {
        leave_store(&place);
        dir = open_place(&place);
        cr_assert_null(memory_home_distrust(dir));
        die_by(fatal[i], memory_state_dir_marker_fd(dir));
        state_dir_close(dir, false);
        expect_distrust(&place, "marked");
    }
    leave_store(&place);
    dir = open_place(&place);
    die_by(SIGTERM, memory_state_dir_marker_fd(dir));
    state_dir_close(dir, false);
    dir = open_place(&place);
    cr_assert_null(memory_home_distrust(dir));
    state_dir_close(dir, false);
    place_fini(&place);
}
