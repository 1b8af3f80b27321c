/*
 * Tests a node with --busy-poll on. Whether a worker polls for a given request depends on timing,
 * so that decision is tested in tests/unit/common/os/busy_poll_test.c.
 */
#include <poll.h>

#include "common/base/clock.h"
#include "common/os/busy_poll.h"
#include "tests/system/fixture.h"

SYSTEM_SUITE(busy_poll);

/* Returns true if the main thread of a process is blocked. A thread that polls is runnable. */
static bool is_sleeping(pid_t pid)
{
    char path[FILES_PATH_BYTES];
    char state = 0;
    FILE *file;

    files_path(path, sizeof(path), "/proc/%d/stat", (int)pid);
    file = fopen(path, "re");
    cr_assert_not_null(file, "cannot open %s", path);
    cr_assert_eq(fscanf(file, "%*d (%*[^)]) %c", &state), 1);
    (void)fclose(file);
    return state == 'S';
}

/* Waits until several consecutive samples find a worker asleep. */
static void wait_until_sleeping(const char *name)
{
    const pid_t pid = admin_worker(&node, name).pid;
    const struct ms_instant began = ms_clock_now();

    for (int samples = 0; samples < 5; samples = is_sleeping(pid) ? samples + 1 : 0) {
        cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), NODE_DEADLINE_MS,
                     "%s keeps running without a request", name);
        (void)poll(NULL, 0, 1);
    }
}

Test(busy_poll, node_serves_requests_and_sleeps_when_idle)
{
    node_start(&node, "--busy-poll=on", NULL);
    /* The second round shows that a request wakes up the workers again. */
    for (unsigned round = 0; round < 2; round++) {
        char value[32];

        for (unsigned i = 0; i < 4 * MS_BUSY_POLL_SCORE_MIN; i++) {
            (void)snprintf(value, sizeof(value), "%u-%u", round, i);
            ASSERT_STATUS(http_put(client, "/k", value, &response), 204);
        }
        for (unsigned i = 0; i < 4 * MS_BUSY_POLL_SCORE_MIN; i++) {
            ASSERT_STATUS(http_get(client, "/k", &response), 200);
            assert_body(value);
        }
        wait_until_sleeping("apid");
        wait_until_sleeping("raftd");
    }
    node_finish(&node);
}
