/*
 * Tests recovery with an on-disk state. A loss of log entries must never cause that state to be
 * discarded.
 */
#include <signal.h>
#include <sys/wait.h>

#include "storaged/engine/rocks/state_dir.h"
#include "tests/unit/storaged/engine_kinds.h"
#include "tests/unit/storaged/startup/fixture.h"

static int open_rocks_state_dir(const struct site *site, struct state_dir **out, struct ms_err *err)
{
    const struct rocks_engine_options options = rocks_test_options(NULL);
    char path[300];

    (void)snprintf(path, sizeof(path), "%s/state", site->node);
    return rocks_state_dir_open(path, &options, out, err);
}

static void rocks_site_init(struct site *site)
{
    site_init(site);
    site->open_state_dir = open_rocks_state_dir;
}

/* Makes the fake log look as if it had been compacted up to index. */
static void log_compact(struct site *site, raft_index index)
{
    site->log->log.first_index = index + 1;
    site->log->log.snapshot_index = index;
    site->log->log.snapshot_term = site->log->entries[index].term;
}

Test(rocks_rebuild, the_state_is_reused_even_after_a_crash)
{
    struct site site;

    rocks_site_init(&site);
    log_extend(&site, 200, 200);
    start(&site, MS_END_NONE);
    cr_assert(!site.result.reused);
    expect_state(&site, 200);
    stop(&site);
    log_compact(&site, 180);
    log_extend(&site, 250, 240);
    start(&site, MS_END_CRASHED);
    cr_assert(site.result.reused);
    cr_assert_eq(site.result.entries, 40);
    expect_state(&site, 240);
    site_fini(&site);
}

/* A killed process leaves the state as of its last flush, and replay continues from there. */
Test(rocks_rebuild, a_killed_process_resumes_from_its_last_flush)
{
    struct site site;
    int status = 0;
    pid_t pid;

    rocks_site_init(&site);
    log_extend(&site, 100, 100);
    start(&site, MS_END_NONE);
    stop(&site); /* Closing the engine flushes its state to disk. */
    log_extend(&site, 150, 150);
    pid = fork();
    cr_assert_geq(pid, 0);
    if (pid == 0) {
        start(&site, MS_END_KILLED);
        (void)raise(SIGKILL);
    }
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert(WIFSIGNALED(status));
    start(&site, MS_END_KILLED);
    cr_assert(site.result.reused);
    cr_assert_eq(site.result.entries, 50);
    expect_state(&site, 150);
    site_fini(&site);
}

Test(rocks_rebuild, a_log_that_does_not_match_the_state_is_rejected)
{
    struct ms_err cause = {0};
    struct site site;

    rocks_site_init(&site);
    log_extend(&site, 200, 200);
    start(&site, MS_END_NONE);
    stop(&site);
    log_extend(&site, 150, 150);
    cr_assert_eq(try_start(&site, MS_END_KILLED, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, "ahead of the log"), "%s", cause.text);
    cr_assert_not_null(strstr(cause.text, "entry 200"), "%s", cause.text);
    stop(&site);
    log_extend(&site, 220, 220);
    site.log->entries[200].term = 9;
    cr_assert_eq(try_start(&site, MS_END_KILLED, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, "does not match the log"), "%s", cause.text);
    stop(&site);
    /* Restore the entry's original term, so that startup succeeds. */
    site.log->entries[200].term = 3;
    start(&site, MS_END_KILLED);
    cr_assert(site.result.reused);
    expect_state(&site, 220);
    site_fini(&site);
}

/*
 * Simulates a crash after LOG_SNAPSHOT has reset the log, but before the snapshot installation has
 * finished.
 */
Test(rocks_rebuild, a_stale_state_is_rebuilt_from_the_snapshot)
{
    struct ms_err cause = {0};
    struct site site;
    char node[sizeof(site.node)];

    rocks_site_init(&site);
    log_extend(&site, 100, 100);
    start(&site, MS_END_NONE);
    expect_state(&site, 100);
    stop(&site);
    /* This node is at index 100 and receives another node's snapshot at index 300. */
    (void)snprintf(node, sizeof(node), "%s", site.node);
    (void)snprintf(site.node, sizeof(site.node), "%s/other", site.root);
    cr_assert_eq(mkdir(site.node, 0700), 0);
    log_extend(&site, 300, 300);
    start(&site, MS_END_NONE);
    (void)take_snapshot(&site);
    stop(&site);
    (void)snprintf(site.node, sizeof(site.node), "%s", node);
    log_compact(&site, 300);
    log_extend(&site, 320, 310);
    start(&site, MS_END_KILLED);
    cr_assert(!site.result.reused);
    cr_assert_str_eq(site.result.invalid_reason, "the state is older than the log's last snapshot");
    cr_assert_eq(site.result.snapshot_index, 300);
    expect_state(&site, 310);
    stop(&site);
    start(&site, MS_END_KILLED);
    cr_assert(site.result.reused);
    expect_state(&site, 310);
    stop(&site);
    /*
     * If there is a gap between the newest snapshot and the start of the log, startup fails. The
     * existing state is left on disk for the operator to inspect.
     */
    site.log->log.first_index = 400;
    site.log->log.snapshot_index = 399;
    log_extend(&site, 420, 420);
    cr_assert_eq(try_start(&site, MS_END_KILLED, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, "no snapshot"), "%s", cause.text);
    stop(&site);
    log_compact(&site, 300);
    start(&site, MS_END_KILLED);
    cr_assert(site.result.reused);
    site_fini(&site);
}
