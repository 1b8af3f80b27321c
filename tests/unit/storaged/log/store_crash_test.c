/*
 * Kills a log store's writer with SIGKILL at random moments. Checks that all acknowledged writes
 * survive and that the log contains nothing that was never written.
 */
#include <signal.h>
#include <sys/wait.h>

#include "tests/unit/storaged/log/script.h"
#include "tests/unit/storaged/log_stores.h"

#define ROUNDS    40
#define STEPS_MAX 1500

/*
 * Runs the log script (see script.h) until the process is killed. Writes one byte to acks_fd for
 * each script step that becomes durable.
 */
static void write_until_killed(const struct implementation *implementation, const char *path,
                               int acks_fd)
{
    static struct log_script script;
    struct log_state state;
    struct log_store *store;

    cr_assert_eq(implementation->open(path, &store, NULL), MS_OK);
    log_store_state(store, &state);
    log_script_seek(&script, &state);
    while (log_script_has_next(&script)) {
        cr_assert_eq(log_script_snapshot(store, &script, NULL), MS_OK);
        log_script_next(&script);
        cr_assert_eq(log_script_do(store, &script, NULL), MS_OK);
        cr_assert_eq(write(acks_fd, "s", 1), 1);
    }
}

/*
 * Opens and verifies the log store. Then reports through steps_fd which step of the test script the
 * store has reached.
 */
static void check_store(const struct implementation *implementation, const char *path, int steps_fd)
{
    static struct log_script script;
    struct ms_err err = {.status = MS_OK};
    struct log_store *store;
    const char *mismatch;
    bool snapshot_recorded;

    cr_assert_eq(implementation->open(path, &store, &err), MS_OK, "%s", err.text);
    mismatch = log_script_check(store, &script, &snapshot_recorded);
    cr_assert_null(mismatch, "%s", mismatch);
    cr_assert_eq(write(steps_fd, &script.step, sizeof(script.step)), sizeof(script.step));
    log_store_destroy(store);
}

/*
 * Verifies the log store in a child process and returns the script step that the store has reached.
 * The parent must never open a store, because an open database starts threads that fork() does not
 * copy.
 */
static uint64_t checked_step(const struct implementation *implementation, const char *path)
{
    uint64_t step = UINT64_MAX;
    int fds[2];
    int status;
    pid_t child;

    cr_assert_eq(pipe(fds), 0);
    child = fork();
    cr_assert_geq(child, 0);
    if (child == 0) {
        check_store(implementation, path, fds[1]);
        _exit(0);
    }
    (void)close(fds[1]);
    cr_assert_eq(read(fds[0], &step, sizeof(step)), sizeof(step), "the store failed verification");
    (void)close(fds[0]);
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == 0);
    return step;
}

/*
 * Starts a writer process and kills it shortly after it has reported a random number of script
 * steps as durable. Returns the total number of steps that it reported.
 */
static uint64_t kill_writer(const struct implementation *implementation, const char *path)
{
    unsigned wanted = fixture_random(25);
    uint64_t acknowledged = 0;
    int fds[2];
    int status;
    char byte;
    pid_t child;

    cr_assert_eq(pipe(fds), 0);
    child = fork();
    cr_assert_geq(child, 0);
    if (child == 0) {
        (void)close(fds[0]);
        write_until_killed(implementation, path, fds[1]);
        (void)pause(); /* The writer reaches the end of the script if the parent is delayed. */
        _exit(1);
    }
    (void)close(fds[1]);
    while (acknowledged < wanted && read(fds[0], &byte, 1) == 1) {
        acknowledged++;
    }
    (void)usleep(fixture_random(1500)); /* Kill the writer at a random point in its work. */
    cr_assert_eq(kill(child, SIGKILL), 0);
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFSIGNALED(status), "the writer exited before it was killed");
    while (read(fds[0], &byte, 1) == 1) {
        acknowledged++;
    }
    (void)close(fds[0]);
    return acknowledged;
}

static void run_killed(const struct implementation *implementation)
{
    char path[FIXTURE_PATH_BYTES];
    uint64_t step = 0;

    fixture_make_dir(path);
    for (unsigned round = 0; round < ROUNDS && step < STEPS_MAX; round++) {
        uint64_t acknowledged = kill_writer(implementation, path);
        uint64_t found = checked_step(implementation, path);

        cr_assert_geq(found, step + acknowledged, "%s: acknowledged steps were lost",
                      implementation->name);
        cr_assert_leq(found, step + acknowledged + 1,
                      "%s: the store contains steps that were never written", implementation->name);
        step = found;
    }
    cr_assert_gt(step, ROUNDS, "the writer completed too few steps");
    (void)printf("log_store: %s: killed %d times in %llu steps\n", implementation->name, ROUNDS,
                 (unsigned long long)step);
    fixture_remove_dir(path);
}

Test(log_store_crash, acknowledged_writes_survive_sigkill)
{
    fixture_seed("log_store_crash");
    for (size_t i = 0; i < IMPLEMENTATIONS; i++) {
        run_killed(&implementations[i]);
    }
}
