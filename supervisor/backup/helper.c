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
#include "supervisor/worker/process.h"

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
                       const struct backup_monitor *monitor, struct backup_helper_report *report)
{
    char series[BACKUP_NAME_BYTES];
    struct backup_dir dir;
    int rc = backup_dir_open(&dir, request->config.backup_dir, monitor, &report->err);

    if (rc == MS_OK) {
        rc = backup_series_find_newest(&dir, request->source, &report->file, &report->err);
    }
    if (rc == MS_OK && dir.s3 == NULL) {
        backup_series_remove_partial(dir.path, request->source);
    }
    if (rc == MS_OK && report->file.sequence != 0) {
        report->has_backup = true;
        rc = backup_dir_list(&dir, backup_name_series(&report->file, series), true, &report->err);
        report->archived_index = backup_series_follow(&dir, &report->file)->index;
    }
    backup_dir_close(&dir);
    return rc;
}

static int take_backup(const struct backup_helper_request *request,
                       const struct backup_monitor *monitor, struct backup_helper_report *report)
{
    const struct ms_config *config = &request->config;
    const bool is_segment = request->work == BACKUP_HELPER_ARCHIVE;
    const struct backup_options options = {
        .dir = config->backup_dir,
        .is_segment = is_segment,
        .backup_bytes = request->backup_bytes,
        .source = request->source,
        .keep = is_segment ? 0 : config->backup_keep,
        .wal_dir = config->wal_dir[0] != '\0' ? config->wal_dir : NULL,
        .keys = &request->keys,
        .is_sandboxed = config->sandbox == MS_SANDBOX_ON,
        .monitor = *monitor,
    };
    struct backup_socket node = {.path = config->admin_socket, .after_index = request->after_index};
    struct backup_result result;
    const int rc = backup_job_run(&options, backup_from_socket, &node, &result, &report->err);

    report->has_backup = result.is_complete;
    report->file = result.file;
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
    struct ms_instant reported_at = ms_clock_now();
    const struct backup_monitor monitor = {on_progress, &reported_at, MS_FD_CONTROL};
    struct backup_helper_request request;
    int rc = MS_OK;

    (void)prctl(PR_SET_NAME, PROCESS_BACKUP_NAME);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (size_t i = 0; i < sizeof(ignored) / sizeof(ignored[0]); i++) {
        (void)signal(ignored[i], SIG_IGN);
    }
    if (recv(MS_FD_CONTROL, &request, sizeof(request), 0) != (ssize_t)sizeof(request)) {
        return MS_EXIT_ORPHANED;
    }
    /* The archive must keep up with the writes. The call fails only if the priority is lower. */
    if (request.work != BACKUP_HELPER_ARCHIVE) {
        (void)setpriority(PRIO_PROCESS, 0, NICE);
    }
    if (request.config.sandbox == MS_SANDBOX_ON) {
        rc = ms_sandbox_hide_memory(&report.err);
    }
    if (rc == MS_OK) {
        rc = request.work == BACKUP_HELPER_FIND ? find_newest(&request, &monitor, &report)
                                                : take_backup(&request, &monitor, &report);
    }
    report.err.status = rc;
    return send_report(&report) ? MS_EXIT_OK : MS_EXIT_ORPHANED;
}
