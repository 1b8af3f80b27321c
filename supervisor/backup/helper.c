#include "supervisor/backup/helper.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/exit_codes.h"
#include "common/ipc/fds.h"
#include "common/node/disk_policy.h"
#include "common/os/file.h"
#include "common/sandbox/sandbox.h"
#include "supervisor/backup/job.h"
#include "supervisor/backup/lineage.h"
#include "supervisor/worker/process.h"

#define REPORT_INTERVAL_MS 1000

/* Nice value of the helper and its verifier. Client requests take precedence over a backup. */
#define NICE 10

/* What the checks may list and read again in one archive interval. */
#define LISTED_FILES_PER_TICK 500
#define READ_FILES_PER_TICK   2
#define READ_BYTES_PER_TICK   (128 << 10)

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

/* The data directory's random id gives a new series to a member that has lost its data. */
static const char *format_source(const struct backup_helper_request *request, uint32_t branch,
                                 char dst[static BACKUP_SOURCE_BYTES])
{
    /* With a precision of 0, the number 0 has no digits. */
    (void)snprintf(dst, BACKUP_SOURCE_BYTES, "m%" PRIu64 ".%08" PRIx32 "%s%.0" PRIu32,
                   request->config.id, request->data_id, branch != 0 ? "." : "", branch);
    return dst;
}

/* Verifies a stored file, and describes it in verifier->info. */
static int read_file(const struct backup_helper_request *request, const struct backup_dir *dir,
                     const struct backup_name *file, uint64_t previous_hash,
                     struct verifier *verifier, struct ms_err *err)
{
    char path[PATH_MAX];

    *verifier = (struct verifier){.monitor = dir->monitor,
                                  .is_sandboxed = request->config.sandbox == MS_SANDBOX_ON};
    MS_TRY(
        verifier_check_stored(verifier, dir, file, &request->keys, request->config.node_dir, err));
    return backup_name_check_content(file, backup_dir_path(dir, file, path), &verifier->info,
                                     previous_hash, err);
}

static bool has_space_to_read(const struct backup_helper_request *request,
                              const struct backup_dir *dir, const struct backup_name *file)
{
    return dir->s3 == NULL ||
           ms_disk_fits(MS_DISK_BACKUP_DOWNLOAD, file->size_bytes,
                        ms_disk_measure(-1, request->config.node_dir).free_bytes);
}

static void count_file(struct backup_chain *chain, const struct backup_name *file)
{
    chain->size_bytes += file->size_bytes;
    chain->read_ticks += 1.0 / READ_FILES_PER_TICK + (double)file->size_bytes / READ_BYTES_PER_TICK;
}

/* Checks the next file of a chain, and adds it. The chain's hash is 0 where it is not known. */
static int extend_chain(const struct backup_helper_request *request, const struct backup_dir *dir,
                        const struct backup_name *file, struct backup_chain *chain,
                        struct ms_err *err)
{
    const struct backup_chain *known = &request->verified;
    const bool ends_known = file->index == known->end.index;
    struct verifier read = {.info.end_hash = ends_known ? known->end.hash : 0};
    char path[PATH_MAX];
    int rc = MS_OK;

    (void)backup_dir_path(dir, file, path);
    count_file(chain, file);
    if (file->is_archived) {
        rc = ms_err_set(err, MS_EIO, 0, "%s was moved to a cold storage class", path);
    } else if (ends_known && chain->size_bytes != known->size_bytes) {
        rc = ms_err_set(err, MS_ECORRUPT, 0, "%s or a file before it has changed", path);
    } else if (file->index > known->end.index && has_space_to_read(request, dir, file)) {
        const bool is_adjacent = file->sequence == chain->end.index + 1;

        rc = read_file(request, dir, file, is_adjacent ? chain->end.hash : 0, &read, err);
        chain->has_old_key |= read.has_old_key;
    } else if (dir->s3 != NULL) {
        rc = file->is_segment ? MS_OK : s3_find(dir->s3, path, err);
    } else if (access(path, R_OK) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot read %s", path);
    }
    chain->end = (struct backup_position){file->cluster_id, file->index, read.info.end_hash};
    return rc;
}

static int check_chain(const struct backup_helper_request *request, const struct backup_dir *dir,
                       struct backup_helper_report *report)
{
    const struct backup_name *base = &request->newest;
    const struct backup_name *last = NULL;

    for (size_t i = 0; i < dir->count; i++) {
        const struct backup_name *file = &dir->files[i];
        const bool is_base = !file->is_segment && backup_name_same_series(file, base) &&
                             file->sequence == base->sequence &&
                             file->size_bytes == base->size_bytes;

        if (last == NULL ? is_base : backup_name_continues(file, last)) {
            MS_TRY(extend_chain(request, dir, file, &report->verified, &report->end_err));
            if (file->index >= request->after.index) {
                return MS_OK;
            }
            /* A change of the total size does not tell which of the unread segments is bad. */
            if (is_base || file->index >= request->verified.end.index) {
                report->end_time_s = file->time_s;
            }
            last = file;
        }
    }
    return ms_err_set(&report->end_err, MS_ENOENT, 0, "%s has lost %s", dir->path,
                      last == NULL ? "the newest backup" : "a segment");
}

static int check_files(const struct backup_helper_request *request, struct backup_dir *dir,
                       struct backup_helper_report *report)
{
    char series[BACKUP_NAME_BYTES];
    const int rc =
        backup_dir_list(dir, backup_name_series(&request->newest, series), true, &report->err);
    const struct backup_name *origin;

    report->list_ticks = dir->count / LISTED_FILES_PER_TICK;
    MS_TRY(rc);
    report->has_backup = check_chain(request, dir, report) == MS_OK;
    origin = backup_series_find_origin(dir, request->bad_sequence, request->after.index);
    if (report->has_backup && origin != NULL && request->after.index != 0) {
        /* A backup can have writes of the second in which it began. */
        report->restorable_s = origin->time_s + 1;
    }
    return MS_OK;
}

static int read_position(const struct backup_helper_request *request, const struct backup_dir *dir,
                         const struct backup_name *file, struct backup_position *out,
                         struct ms_err *err)
{
    struct verifier read;

    MS_TRY(read_file(request, dir, file, 0, &read, err));
    *out = (struct backup_position){read.info.cluster_id, read.info.index, read.info.end_hash};
    return MS_OK;
}

/* Reads the file at which the archive ended, if segments can lead from there to `newest`. */
static int read_overtaken(const struct backup_helper_request *request, const struct backup_dir *dir,
                          const struct backup_name *overtaken, const struct backup_name *newest,
                          struct backup_position *out, struct ms_err *err)
{
    /* The log is compared only with these two files, so a third could be of another history. */
    for (size_t i = 0; i < dir->count; i++) {
        const struct backup_name *file = &dir->files[i];

        if (backup_name_same_series(file, newest) && file->index > overtaken->index &&
            file->sequence != newest->sequence) {
            return ms_err_set(err, MS_ERANGE, 0, "several backups were taken after entry %" PRIu64,
                              overtaken->index);
        }
    }
    if (!has_space_to_read(request, dir, overtaken)) {
        return ms_err_set(err, MS_ENOSPC, 0, "no disk space to download its last file");
    }
    return read_position(request, dir, overtaken, out, err);
}

/* Reads the last file of the archive. If that fails, the archive needs a new backup. */
static void read_end(const struct backup_helper_request *request, const struct backup_dir *dir,
                     struct backup_helper_report *report)
{
    const struct backup_name *last = backup_series_follow(dir, &report->file);
    const struct backup_name *overtaken = backup_series_find_overtaken(dir, &report->file);
    struct backup_position earlier;

    report->has_backup = read_position(request, dir, last, &report->end, &report->end_err) == MS_OK;
    if (!report->has_backup) {
        return;
    }
    report->end_time_s = last->time_s;
    if (overtaken != NULL &&
        read_overtaken(request, dir, overtaken, last, &earlier, &report->end_err) == MS_OK) {
        report->ahead = report->end;
        report->end = earlier;
    }
}

static int find_newest(const struct backup_helper_request *request, struct backup_dir *dir,
                       struct backup_helper_report *report)
{
    char source[BACKUP_SOURCE_BYTES];
    char series[BACKUP_NAME_BYTES];
    const int rc = backup_dir_list(dir, "", false, &report->err);

    report->branch = request->branch;
    for (size_t i = 0; i < dir->count; i++) {
        const uint32_t branch = backup_name_branch(&dir->files[i]);

        if (strcmp(dir->files[i].source, format_source(request, branch, source)) == 0) {
            report->branch = MAX(report->branch, branch);
        }
    }
    MS_TRY(rc);
    (void)format_source(request, report->branch, source);
    MS_TRY(backup_series_find_newest(dir, source, &report->file, &report->err));
    if (dir->s3 == NULL) {
        backup_series_remove_partial(dir->path, source);
    }
    /* The archive cannot continue a backup without an index. */
    report->has_backup = report->file.index != 0;
    if (report->has_backup && request->config.backup_archive_interval_ms != 0 &&
        request->after.index == 0) {
        MS_TRY(backup_dir_list(dir, backup_name_series(&report->file, series), true, &report->err));
        read_end(request, dir, report);
    }
    return MS_OK;
}

/* Returns the data id in the name of a member's file if `current` does not list it, or else 0. */
static uint32_t former_data_id(const struct backup_name *file,
                               const struct ms_offline_response *current)
{
    node_id id;
    uint32_t data_id;
    bool is_former = sscanf(file->source, "m%20" SCNu64 ".%8" SCNx32, &id, &data_id) == 2;

    for (size_t i = 0; is_former && i < MS_STATUS_MEMBERS_MAX; i++) {
        is_former = current->member_ids[i] != id ||
                    (current->data_ids[i] != 0 && (uint32_t)current->data_ids[i] != data_id);
    }
    return is_former ? data_id : 0;
}

/*
 * Returns the backup at which this member's window begins. Returns NULL if the window is not full
 * yet, or if another member's branch shows that equal branch numbers can be different histories.
 */
static const struct backup_name *find_window(const struct backup_helper_request *request,
                                             const struct backup_dir *dir,
                                             const struct backup_name *newest)
{
    const struct backup_name *oldest = NULL;
    uint64_t count = 0;

    for (size_t i = dir->count; i-- > 0;) {
        const struct backup_name *file = &dir->files[i];

        if (backup_name_branch(file) > request->branch) {
            return NULL;
        }
        if (!file->is_segment && backup_name_same_series(file, newest) &&
            ++count == request->config.backup_keep) {
            oldest = file;
        }
    }
    return oldest;
}

/* Deletes each series of a former member that ends before the window in the log. */
static int prune_former_members(const struct backup_helper_request *request, struct backup_dir *dir,
                                const struct backup_result *newest, struct ms_err *err)
{
    const struct backup_name *oldest;
    char cluster[BACKUP_NAME_BYTES];
    struct backup_lineage lineage = {0};
    int rc = MS_OK;

    backup_lineage_add(&lineage, &newest->info, 0);
    (void)snprintf(cluster, sizeof(cluster), "%016" PRIx64 "-m", newest->file.cluster_id);
    MS_TRY(backup_dir_list(dir, cluster, true, err));
    oldest = find_window(request, dir, &newest->file);
    for (size_t first = 0, end = 0; oldest != NULL && first < dir->count; first = end) {
        const struct backup_name *files = dir->files;
        const uint32_t writer = former_data_id(&files[first], &newest->info);
        bool is_expired = writer != 0 && backup_name_branch(&files[first]) == request->branch;
        struct verifier read;
        struct ms_err unreadable;
        const size_t known = lineage.count;

        for (; end < dir->count && backup_name_same_series(&files[end], &files[first]); end++) {
            is_expired &= files[end].index <= oldest->index;
        }
        /* Only the content tells clusters with one id apart, so the file that is read goes last. */
        is_expired = is_expired && has_space_to_read(request, dir, &files[end - 1]) &&
                     read_file(request, dir, &files[end - 1], 0, &read, &unreadable) == MS_OK &&
                     backup_lineage_meets(&lineage, &read.info);
        if (is_expired) {
            backup_lineage_add(&lineage, &read.info,
                               writer); /* Its last file can follow its removal. */
        }
        for (size_t i = first; is_expired && i < end; i++) {
            if (backup_dir_delete(dir, &files[i], err) != MS_OK) {
                rc = MS_EIO;
                break;
            }
        }
        if (lineage.count > known) {
            end = 0; /* The new data ids may identify a series that was passed over. */
        }
    }
    return rc;
}

static int take_backup(const struct backup_helper_request *request, struct backup_dir *dir,
                       struct backup_helper_report *report)
{
    const struct ms_config *config = &request->config;
    const bool is_segment = request->work == BACKUP_HELPER_ARCHIVE;
    char source[BACKUP_SOURCE_BYTES];
    const struct backup_options options = {
        .dir = config->backup_dir,
        .is_segment = is_segment,
        .backup_bytes = is_segment ? request->newest.size_bytes : 0,
        .after = request->after,
        .ahead = request->ahead,
        .time_s = request->local_time_s,
        .source = format_source(request, request->branch, source),
        .keep = is_segment ? 0 : config->backup_keep,
        .wal_dir = config->wal_dir[0] != '\0' ? config->wal_dir : NULL,
        .keys = &request->keys,
        .is_sandboxed = config->sandbox == MS_SANDBOX_ON,
        .monitor = *dir->monitor,
    };
    struct backup_socket node = {.path = config->admin_socket,
                                 .is_local = request->local_time_s != 0,
                                 .after_index = is_segment ? request->after.index : 0};
    struct backup_result result;
    const int rc = backup_job_run(&options, backup_from_socket, &node, &result, &report->err);

    report->has_backup = result.is_complete;
    report->file = result.file;
    report->end =
        (struct backup_position){result.file.cluster_id, result.file.index, result.info.end_hash};
    report->verified.end = report->end;
    count_file(&report->verified, &result.file);
    report->has_diverged = result.has_diverged;
    report->has_leftover = result.has_leftover;
    report->deleted = result.deleted;
    (void)snprintf(report->path, sizeof(report->path), "%.*s", (int)sizeof(report->path) - 1,
                   result.path);
    if (result.is_complete && options.keep > 0 &&
        prune_former_members(request, dir, &result, &report->err) != MS_OK) {
        return MS_EIO;
    }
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
    struct backup_dir dir = {0};
    int rc;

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
        MS_TRY_GOTO(out, ms_sandbox_hide_memory(&report.err));
    }
    MS_TRY_GOTO(out, backup_dir_open(&dir, request.config.backup_dir, &monitor, &report.err));
    rc = request.work == BACKUP_HELPER_FIND    ? find_newest(&request, &dir, &report)
         : request.work == BACKUP_HELPER_CHECK ? check_files(&request, &dir, &report)
                                               : take_backup(&request, &dir, &report);
out:
    backup_dir_close(&dir);
    report.err.status = rc;
    return send_report(&report) ? MS_EXIT_OK : MS_EXIT_ORPHANED;
}
