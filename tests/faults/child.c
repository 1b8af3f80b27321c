/*
 * Forks a child process with a time limit, and reads the child's result from the journal in shared
 * memory (see journal.h).
 */
#include "tests/faults/child.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/log.h"
#include "tests/faults/heap.h"
#include "tests/faults/layer.h"

/* Time limit for a child process. Only a hung child comes close to this limit. */
#define LIMIT_S 60

bool check_failed(char *why, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(why, WHY_BYTES, format, args);
    va_end(args);
    return false;
}

static int count_descriptors(void)
{
    DIR *dir = opendir("/proc/self/fd");
    int count = 0;

    if (dir == NULL) {
        return -1;
    }
    while (readdir(dir) != NULL) {
        count++;
    }
    (void)closedir(dir);
    return count;
}

/*
 * Waits for the child and classifies its exit. If the child hung or died, writes the reason to
 * result->text.
 */
static enum child_exit await(pid_t child, struct run_result *result)
{
    int status;

    if (child < 0 || waitpid(child, &status, 0) != child) {
        abort();
    }
    if (WIFEXITED(status) && WEXITSTATUS(status) == LAYER_KILLED) {
        return CHILD_KILLED;
    }
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0 && result->finished) {
        return CHILD_FINISHED;
    }
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGALRM) {
        (void)snprintf(result->text, sizeof(result->text), "the process hung");
        return CHILD_HUNG;
    }
    if (WIFSIGNALED(status)) {
        (void)snprintf(result->text, sizeof(result->text), "the process died of signal %d: %s",
                       WTERMSIG(status), strsignal(WTERMSIG(status)));
    } else {
        (void)snprintf(result->text, sizeof(result->text), "the process exited with status %d",
                       WEXITSTATUS(status));
    }
    return CHILD_CRASHED;
}

/*
 * Discards the child's log output, which is full of expected errors, unless MS_FAULTS_LOG is set.
 */
static void silence_logs(void)
{
    int fd = getenv("MS_FAULTS_LOG") != NULL ? -1 : open("/dev/null", O_WRONLY | O_CLOEXEC);

    if (fd >= 0) {
        (void)dup2(fd, STDERR_FILENO);
        (void)close(fd);
    }
    ms_log_init("faults", MS_LOG_TEXT, MS_LOG_DEBUG);
}

static void run(const struct workload *workload, const struct place *place, struct journal *journal,
                struct image *image)
{
    struct run_result *result = &journal->result;
    struct ms_err err = {.status = MS_OK};
    int descriptors = count_descriptors();
    long long live = heap_live();

    layer_start(journal, image);
    result->status = workload->run(place, &err);
    layer_stop();
    (void)snprintf(result->text, sizeof(result->text), "%.390s", err.text);
    result->leaked_allocations = heap_live() - live;
    result->leaked_descriptors = count_descriptors() - descriptors;
    result->finished = true;
}

enum child_exit child_run(const struct workload *workload, const struct place *place,
                          struct journal *journal, struct image *image)
{
    pid_t child;

    journal->result = (struct run_result){.finished = false};
    child = fork();
    if (child == 0) {
        (void)alarm(LIMIT_S);
        silence_logs();
        run(workload, place, journal, image);
        _exit(0);
    }
    return await(child, &journal->result);
}

static void check(const struct workload *workload, const struct place *place,
                  struct run_result *result, uint64_t acked, uint64_t tried)
{
    uint64_t step = 0;

    result->status = MS_ECORRUPT;
    if (workload->check(place, acked, &step, result->text)) {
        if (step < acked) {
            (void)check_failed(result->text,
                               "step %" PRIu64 " was acknowledged, but only step %" PRIu64
                               " was recovered",
                               acked, step);
        } else if (step > tried) {
            (void)check_failed(result->text,
                               "step %" PRIu64 " was recovered, but only step %" PRIu64
                               " was started",
                               step, tried);
        } else {
            result->status = MS_OK;
        }
    }
    result->finished = true;
}

bool child_check(const struct workload *workload, const struct place *place,
                 struct journal *journal, uint64_t acked, uint64_t tried)
{
    pid_t child;

    journal->result = (struct run_result){.finished = false};
    child = fork();
    if (child == 0) {
        (void)alarm(LIMIT_S);
        silence_logs();
        check(workload, place, &journal->result, acked, tried);
        _exit(0);
    }
    return await(child, &journal->result) == CHILD_FINISHED && journal->result.status == MS_OK;
}
