/*
 * Tests how a parent handles the helper process that works on data files offline. The helper
 * succeeds, fails, sends garbage, hangs or dies.
 */
#include "supervisor/worker/offline.h"

#include <criterion/criterion.h>
#include <criterion/options.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/ipc/fds.h"
#include "supervisor/worker/process.h"

/* ---- fake helper: this binary, executed again ------------------------------------------------ */

static struct ms_offline_request request;
static struct ms_offline_response event;

static void send_event(enum ms_offline_kind kind, int status, const char *text)
{
    memset(&event, 0, sizeof(event));
    event.kind = (uint32_t)kind;
    event.status = status;
    (void)strcpy(event.text, text);
    (void)ms_offline_send_response(MS_FD_CONTROL, &event, NULL);
}

/*
 * Main loop of the fake offline helper process. The file name in each request selects how the
 * helper behaves.
 */
static int work(void)
{
    struct ms_err err;
    int fd;

    while (ms_offline_receive_request(MS_FD_CONTROL, &request, &fd, &err) == MS_OK) {
        send_event(MS_OFFLINE_PROGRESS, MS_OK, "working");
        if (strcmp(request.file, "die") == 0) {
            (void)raise(SIGKILL);
        } else if (strcmp(request.file, "hang") == 0) {
            (void)pause();
        } else if (strcmp(request.file, "babble") == 0) {
            (void)send(MS_FD_CONTROL, "babble", 6, 0);
        } else if (strcmp(request.file, "fail") == 0) {
            send_event(MS_OFFLINE_DONE, MS_ENOSPC, "no space left");
        } else {
            send_event(MS_OFFLINE_FINDING, MS_OK, "one");
            send_event(MS_OFFLINE_FINDING, MS_OK, "two");
            send_event(MS_OFFLINE_DONE, MS_OK, "");
        }
    }
    return 0;
}

/* ---- tests ----------------------------------------------------------------------------------- */

struct seen {
    unsigned progress;
    unsigned findings;
    char last[MS_ERR_TEXT_BYTES];
};

static void on_progress(void *ctx, const struct ms_offline_response *received_event)
{
    ((struct seen *)ctx)->progress++;
    cr_assert_str_eq(received_event->text, "working");
}

static void on_finding(void *ctx, const struct ms_offline_response *received_event)
{
    struct seen *seen = ctx;

    seen->findings++;
    (void)snprintf(seen->last, sizeof(seen->last), "%s", received_event->text);
}

static struct offline offline;
static struct seen seen;
static struct ms_err err;
static int signal_fd;

static void set_up(void)
{
    /* If BXFI_MAP were set, Criterion would treat the helper as one of its test processes. */
    (void)unsetenv("BXFI_MAP");
    signal_fd = eventfd(0, EFD_CLOEXEC);
    cr_assert_geq(signal_fd, 0);
    cr_assert_eq(offline_start(&offline, &err), MS_OK, "%s", err.text);
}

static void clean_up(void)
{
    offline_stop(&offline);
    (void)close(signal_fd);
}

static int run(const char *what)
{
    const struct offline_events events = {
        .progress = on_progress, .finding = on_finding, .ctx = &seen, .signal_fd = signal_fd};

    memset(&request, 0, sizeof(request));
    request.work = MS_OFFLINE_CHECK_NODE;
    (void)strcpy(request.file, what);
    seen = (struct seen){0};
    return offline_run(&offline, &request, -1, &events, &event, &err);
}

TestSuite(offline, .init = set_up, .fini = clean_up, .timeout = 60);

Test(offline, requests_run_sequentially)
{
    cr_assert_eq(run("work"), MS_OK, "%s", err.text);
    cr_assert_eq(seen.progress, 1);
    cr_assert_eq(seen.findings, 2);
    cr_assert_str_eq(seen.last, "two");
    cr_assert_eq(run("fail"), MS_ENOSPC);
    cr_assert_str_eq(err.text, "no space left");
    cr_assert_eq(run("work"), MS_OK, "%s", err.text);
}

Test(offline, helper_death_is_reported)
{
    cr_assert_eq(run("die"), MS_EPEER);
    cr_assert_not_null(strstr(err.text, "storage subprocess died"), "%s", err.text);
}

Test(offline, malformed_message_is_rejected)
{
    cr_assert_eq(run("babble"), MS_EPROTO);
}

/* When a signal arrives, offline_run() returns without waiting for the helper. */
Test(offline, hung_helper_can_be_interrupted)
{
    const uint64_t one = 1;

    cr_assert_eq(write(signal_fd, &one, sizeof(one)), (ssize_t)sizeof(one));
    cr_assert_eq(run("hang"), MS_EAGAIN);
}

int main(int argc, char *argv[])
{
    struct criterion_test_set *tests;
    int result = 0;

    if (argc == 2 && strcmp(argv[1], PROCESS_WORKER_FLAG) == 0) {
        return work();
    }
    tests = criterion_initialize();
    if (criterion_handle_args(argc, argv, true)) {
        result = !criterion_run_all_tests(tests);
    }
    criterion_finalize(tests);
    return result;
}
