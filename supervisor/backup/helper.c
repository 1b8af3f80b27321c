#include "supervisor/backup/helper.h"

#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include "common/base/clock.h"
#include "common/base/exit_codes.h"
#include "common/ipc/fds.h"
#include "common/sandbox/sandbox.h"
#include "supervisor/backup/job.h"

#define REPORT_INTERVAL_MS 1000

/* Nice value of the helper and its verifier. Client requests take precedence over a backup. */
#define NICE 10

static bool send_report(const struct backup_helper_report *report)
{
    return send(MS_FD_CONTROL, report, sizeof(*report), MSG_NOSIGNAL) == (ssize_t)sizeof(*report);
}

static void on_progress(void *ctx, const char *what, uint64_t done_bytes, uint64_t total_bytes)
{
    static const struct backup_helper_report report = {.is_last = 0};
    struct ms_instant *reported_at = ctx;
    const struct ms_instant now = ms_clock_now();

    (void)what;
    (void)done_bytes;
    (void)total_bytes;
    if (ms_clock_elapsed_ms(*reported_at, now) >= REPORT_INTERVAL_MS) {
        *reported_at = now;
        /* Ignore a failure. If the supervisor has exited, the backup is canceled anyway. */
        (void)send_report(&report);
    }
}

static int find_newest(const struct backup_helper_request *request,
                       struct backup_helper_report *report)
{
    const char *dir = request->config.backup_dir;
    struct backup_name newest;
    const int rc =
        backup_series_find_newest(dir, request->source, &newest, &report->size_bytes, &report->err);

    if (rc == MS_OK) {
        backup_series_remove_partial(dir, request->source);
        report->has_backup = newest.sequence != 0;
        report->time_s = newest.time_s;
        report->revision = newest.revision;
    }
    return rc;
}

static int take_backup(const struct backup_helper_request *request,
                       struct backup_helper_report *report)
{
    const struct ms_config *config = &request->config;
    struct ms_instant reported_at = ms_clock_now();
    const struct backup_options options = {
        .dir = config->backup_dir,
        .source = request->source,
        .keep = config->backup_keep,
        .wal_dir = config->wal_dir[0] != '\0' ? config->wal_dir : NULL,
        .keys = &request->keys,
        .is_sandboxed = config->sandbox == MS_SANDBOX_ON,
        .monitor = {.progress = on_progress, .ctx = &reported_at, .cancel_fd = MS_FD_CONTROL},
    };
    struct backup_socket node = {.path = config->admin_socket};
    struct backup_result result;
    const int rc = backup_job_run(&options, backup_from_socket, &node, &result, &report->err);

    report->has_backup = result.is_complete;
    report->time_s = result.time_s;
    report->revision = result.revision;
    report->size_bytes = result.size_bytes;
    report->deleted = result.deleted;
    (void)snprintf(report->path, sizeof(report->path), "%.*s", (int)sizeof(report->path) - 1,
                   result.path);
    return rc;
}

int backup_helper_main(void)
{
    /*
     * Ignore SIGINT, SIGTERM and SIGHUP, which can be sent to the whole process group and are the
     * supervisor's to handle. Ignore SIGPIPE and SIGXFSZ so that a failed write returns an error.
     */
    static const int ignored[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE, SIGXFSZ};
    struct backup_helper_report report = {.is_last = 1};
    struct backup_helper_request request;
    int rc = MS_OK;

    (void)prctl(PR_SET_NAME, BACKUP_HELPER_NAME);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (size_t i = 0; i < sizeof(ignored) / sizeof(ignored[0]); i++) {
        (void)signal(ignored[i], SIG_IGN);
    }
    (void)setpriority(PRIO_PROCESS, 0,
                      NICE); /* This fails only if the priority is already lower. */
    if (recv(MS_FD_CONTROL, &request, sizeof(request), 0) != (ssize_t)sizeof(request)) {
        return MS_EXIT_ORPHANED;
    }
    if (request.config.sandbox == MS_SANDBOX_ON) {
        rc = ms_sandbox_hide_memory(&report.err);
    }
    if (rc == MS_OK) {
        rc = request.only_finds ? find_newest(&request, &report) : take_backup(&request, &report);
    }
    report.err.status = rc;
    return send_report(&report) ? MS_EXIT_OK : MS_EXIT_ORPHANED;
}
