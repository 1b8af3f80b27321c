#include "supervisor/backup/schedule.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/node/event.h"
#include "supervisor/backup/key_file.h"
#include "supervisor/backup/task.h"

/* The delay after a failure doubles between these limits, but never exceeds the interval. */
#define RETRY_MS_MIN UINT64_C(10000)
#define RETRY_MS_MAX UINT64_C(900000)

#define ARCHIVE_RETRY_MS_MIN UINT64_C(1000)

/* The longest time for which the archive delays a stop. */
#define FLUSH_MS 5000

/* Limits the backups that close gaps, so that they cannot displace all older ones. */
#define GAP_BACKUPS_PER_INTERVAL 4

/*
 * After startup, a backup waits up to STARTUP_MS for the node to catch up with the leader. This
 * wait does not count as a failed backup. During the wait, the node's status page is polled every
 * CHECK_MS.
 */
#define STARTUP_MS 30000
#define CHECK_MS   100

/* Checks are paced in ticks of one archive interval, so that their cost per tick is bounded. */
#define DEFAULT_TICK_MS 10000
#define CHECK_TICKS_MIN 5

struct check {
    struct backup_task *task;
    uint64_t tick_ms;
    struct backup_chain verified;
    struct ms_instant reread_at; /* When a check last began to read all files. */
    uint64_t bad_sequence;       /* See struct backup_helper_request. */
    bool is_unreachable;
    bool has_loss;
};

struct archive {
    struct backup_task *task;
    uint64_t interval_ms; /* 0 if the log is not archived. */
    uint64_t retry_ms;
    /* The archive has the entries after start_index, up to `end`. Both are 0 until known. */
    raft_index start_index;
    struct backup_position end;
    struct backup_position ahead; /* A backup that was found beyond `end`, or zeros. */
    /* True until the log was compared with an archive that was found. Backups wait for that. */
    bool is_unchecked;
    struct ms_instant next_gap_backup_at;
    uint64_t time_s; /* The member has applied all that was acknowledged before this time. */
    struct ms_instant flush_ends_at;
    bool is_flushing; /* True once the last segment has been started. */
};

struct backup_schedule {
    struct backup_schedule_node node;
    struct backup_task *task;
    struct archive archive;
    struct check check;
    uint64_t created_s;        /* When the data directory was created, or 0 if that is not known. */
    uint32_t branch;           /* See supervisor/backup/series.h. */
    struct backup_name newest; /* The newest backup, or zeros. */
    /* dir and interval_ms are the options as of the last reload. */
    char dir[MS_CONFIG_PATH_BYTES];
    uint64_t interval_ms;
    struct backup_key_file key;

    bool must_find; /* True if the next step is to find the newest existing backup. */
    bool is_serving;
    bool is_stopped;
    void (*resume_stop)(void *ctx);
    void *stop_ctx;
    /*
     * After startup, backups wait until the node has caught up with the leader. This is the
     * deadline for that wait, or 0 once the node has caught up.
     */
    struct ms_instant startup_ends_at;
    uint64_t retry_ms; /* Delay after the last failure, or 0 after a success. */
};

static void start_helper(const struct backup_schedule *schedule, struct backup_task *task,
                         enum backup_helper_work work)
{
    struct backup_helper_request request = {
        .work = work,
        .after = schedule->archive.end,
        .ahead = schedule->archive.ahead,
        .data_id = (uint32_t)schedule->node.datadir->data_id,
        .branch = schedule->branch,
        .newest = schedule->newest,
        .local_time_s = schedule->archive.is_flushing ? schedule->archive.time_s : 0,
        .verified = schedule->check.verified,
        .bad_sequence = schedule->check.bad_sequence,
        .keys = schedule->key.keys,
        .config = *schedule->node.config};

    backup_task_start(task, &request);
    explicit_bzero(&request.keys, sizeof(request.keys));
}

static bool is_starting(struct backup_schedule *schedule)
{
    const uint64_t applied = ms_status_get(&schedule->node.status_page->storaged.applied);
    struct ms_raft_status status;

    if (!schedule->is_serving) {
        return true;
    }
    if (ms_status_page_read(schedule->node.status_page, true, &status) == MS_OK &&
        status.leader != 0 && applied > 0 && applied >= status.catch_up_index) {
        schedule->startup_ends_at.ns = 0;
    }
    return ms_clock_now().ns < schedule->startup_ends_at.ns;
}

static void record_failure(const char *message, const struct ms_err *err)
{
    const struct ms_node_event event = {
        .kind = MS_EVENT_BACKUP, .severity = MS_EVENT_ERROR, .cause = "failed"};

    ms_log_err(MS_LOG_ERROR, message, err);
    ms_event_record(&event, "%s: %s", message, err->text);
}

/* ---- the archive ----------------------------------------------------------------------------- */

/* Records where the archive ends, and lets storaged compact the log up to there. */
static void set_archive_end(struct backup_schedule *schedule, struct backup_position end)
{
    schedule->archive.end = end;
    ms_status_set_hold(&schedule->node.status_page->supervisor.archive_hold,
                       schedule->archive.interval_ms != 0 ? end.index : UINT64_MAX);
}

/* Records that every write that was acknowledged age_ms ago can be restored. */
static void set_archive_lag(const struct backup_schedule *schedule, uint64_t age_ms)
{
    ms_status_set(&schedule->node.status_page->supervisor.archived_at_ns,
                  ms_clock_now().ns - age_ms * MS_CLOCK_NS_PER_MS);
}

/* Sets the lag from the time of the last usable file. Without one, no write can be restored. */
static void set_archive_time(const struct backup_schedule *schedule, uint64_t time_s)
{
    const uint64_t now_ms = ms_clock_wall_ms();
    const uint64_t since_ms =
        1000 * (time_s != 0 && time_s <= now_ms / 1000 ? time_s : schedule->created_s);

    set_archive_lag(schedule, since_ms <= now_ms ? now_ms - since_ms : now_ms);
}

/* Publishes the time from which every time can be restored, or 0 if that is not known. */
static void set_restorable(const struct backup_schedule *schedule, uint64_t time_s)
{
    ms_status_set(&schedule->node.status_page->supervisor.restorable_time_s,
                  schedule->archive.interval_ms != 0 ? time_s : 0);
}

/* Returns true if a restore may not reach the archive's end. Requests a backup if that helps. */
static bool check_gap(struct backup_schedule *schedule)
{
    struct archive *archive = &schedule->archive;
    const bool has_gap = schedule->check.has_loss ||
                         archive->start_index > schedule->newest.index ||
                         archive->end.cluster_id != schedule->newest.cluster_id;

    if (has_gap && !schedule->must_find && schedule->retry_ms == 0 &&
        !backup_task_is_running(schedule->task) &&
        ms_clock_take_token(&archive->next_gap_backup_at, ms_clock_now(),
                            schedule->interval_ms / GAP_BACKUPS_PER_INTERVAL,
                            GAP_BACKUPS_PER_INTERVAL)) {
        backup_task_schedule(schedule->task, 0);
    }
    return has_gap || schedule->check.is_unreachable;
}

/* Stops all work, and looks again for the newest backup and the end of the archive. */
static void start_over(struct backup_schedule *schedule)
{
    backup_task_cancel(schedule->task);
    backup_task_cancel(schedule->archive.task);
    backup_task_cancel(schedule->check.task);
    set_archive_end(schedule, (struct backup_position){0});
    set_restorable(schedule, 0);
    schedule->archive.is_unchecked = false;
    schedule->must_find = true;
    backup_task_schedule(schedule->task, 0);
}

static void on_segment_done(void *ctx, const struct backup_helper_report *report,
                            uint64_t duration_ms)
{
    struct backup_schedule *schedule = ctx;
    struct archive *archive = &schedule->archive;
    struct ms_err gap;

    if (report == NULL || (schedule->is_stopped && !archive->is_flushing && !report->has_backup)) {
        backup_task_schedule(archive->task, 0);
        return;
    }
    archive->is_unchecked = false;
    if (report->has_diverged) {
        record_failure("beginning a new series of backups", &report->err);
        schedule->branch++;
        schedule->check.bad_sequence = 0;
        start_over(schedule);
        return;
    }
    if (!report->has_backup) {
        /* Repeated failures would displace all other events. */
        if (archive->retry_ms == 0) {
            record_failure("cannot archive the log", &report->err);
        } else {
            ms_log_err(MS_LOG_WARN, "still cannot archive the log", &report->err);
        }
        archive->retry_ms =
            MAX(MIN(2 * archive->retry_ms, archive->interval_ms), ARCHIVE_RETRY_MS_MIN);
        backup_task_schedule(archive->task, archive->retry_ms);
        return;
    }
    if (report->file.sequence != archive->end.index + 1) {
        archive->start_index = report->file.sequence - 1;
        (void)ms_err_set(
            &gap, MS_ECOMPACTED, 0, "entries %" PRIu64 " to %" PRIu64 " could not be kept%s",
            archive->end.index + 1, archive->start_index,
            archive->start_index > schedule->newest.index ? "; a full backup follows" : "");
        record_failure("the archive has a gap", &gap);
        set_restorable(schedule, 0);
    }
    archive->retry_ms = 0;
    archive->time_s = report->file.time_s;
    set_archive_end(schedule, report->end);
    if (!check_gap(schedule)) {
        set_archive_lag(schedule, duration_ms);
    }
    backup_task_schedule(archive->task,
                         archive->interval_ms - MIN(duration_ms, archive->interval_ms));
}

static void on_segment_due(void *ctx)
{
    struct backup_schedule *schedule = ctx;
    const struct archive *archive = &schedule->archive;
    const struct ms_status_page *page = schedule->node.status_page;

    if (schedule->is_stopped || archive->interval_ms == 0 || archive->end.index == 0 ||
        schedule->key.err.status != MS_OK) {
        return;
    }
    if (is_starting(schedule)) {
        backup_task_schedule(archive->task, CHECK_MS);
    } else if (archive->is_unchecked ||
               ms_status_get(&page->storaged.applied) != archive->end.index) {
        start_helper(schedule, archive->task, BACKUP_HELPER_ARCHIVE);
    } else {
        if (!check_gap(schedule) && ms_status_page_outage(page) == MS_OUTAGE_NONE) {
            set_archive_lag(schedule, 0);
        }
        backup_task_schedule(archive->task, archive->interval_ms);
    }
}

/* Starts to archive after the end in a report of the newest backup, if not yet done. */
static void begin_archive(struct backup_schedule *schedule,
                          const struct backup_helper_report *report)
{
    struct archive *archive = &schedule->archive;

    if (archive->end.index == 0) {
        archive->start_index = schedule->newest.index;
        archive->ahead = report->ahead;
        set_archive_end(schedule, report->end);
        backup_task_schedule(archive->task, 0);
    }
}

/* ---- full backups ---------------------------------------------------------------------------- */

static void count_failure(struct backup_schedule *schedule, const char *message,
                          const struct ms_err *err)
{
    struct ms_status_value *failures = &schedule->node.status_page->supervisor.backup_failures;

    record_failure(message, err);
    ms_status_set(failures, ms_status_get(failures) + 1);
    ms_metrics_add(schedule->node.metrics, MS_METRIC_BACKUP_FAILURES, 1);
}

static void retry_later(struct backup_schedule *schedule, const struct ms_err *err)
{
    count_failure(schedule, "scheduled backup failed", err);
    schedule->retry_ms = MIN(MAX(2 * schedule->retry_ms, RETRY_MS_MIN), RETRY_MS_MAX);
    backup_task_schedule(schedule->task, MIN(schedule->retry_ms, schedule->interval_ms));
}

static void set_newest(struct backup_schedule *schedule, const struct backup_name *file)
{
    schedule->newest = *file;
    schedule->check.verified = (struct backup_chain){0};
    backup_task_cancel(schedule->check.task);
    ms_status_set(&schedule->node.status_page->supervisor.backup_size_bytes, file->size_bytes);
    ms_status_set(&schedule->node.status_page->supervisor.backup_time_s, file->time_s);
}

static void on_found(struct backup_schedule *schedule, const struct backup_helper_report *report)
{
    const uint64_t now_ms = ms_clock_wall_ms();
    uint64_t age_ms = schedule->interval_ms;

    schedule->must_find = false;
    schedule->retry_ms = 0;
    schedule->branch = report->branch;
    if (report->end_err.status != MS_OK && report->has_backup) {
        record_failure("the archive has a gap", &report->end_err);
    } else if (report->end_err.status != MS_OK) {
        ms_log_err(MS_LOG_WARN, "the archive needs a new full backup", &report->end_err);
        schedule->check.bad_sequence = report->file.sequence;
    }
    /*
     * Schedule the next backup one interval after the newest backup. If there is no backup, or its
     * timestamp is in the future so that its age is unknown, the next backup is due now. The
     * archive continues from it whatever its time is.
     */
    if (report->has_backup) {
        set_newest(schedule, &report->file);
        begin_archive(schedule, report);
        schedule->archive.is_unchecked |=
            report->end.index != 0 && schedule->key.err.status == MS_OK;
        if (report->file.time_s <= now_ms / 1000) {
            age_ms = MIN(age_ms, now_ms - report->file.time_s * 1000);
        }
        backup_task_schedule(schedule->check.task, 0);
    } else {
        set_newest(schedule, &(struct backup_name){0});
    }
    if (report->end_time_s != 0 || !report->has_backup) {
        set_archive_time(schedule, report->end_time_s);
        schedule->archive.time_s = report->end_time_s;
    }
    backup_task_schedule(schedule->task, schedule->interval_ms - age_ms);
}

static void on_written(struct backup_schedule *schedule, const struct backup_helper_report *report,
                       uint64_t duration_ms)
{
    schedule->retry_ms = 0;
    set_newest(schedule, &report->file);
    begin_archive(schedule, report);
    schedule->check.verified = report->verified;
    schedule->check.has_loss = false;
    schedule->check.is_unreachable = false;
    backup_task_schedule(schedule->check.task, 0); /* The restorable times have changed. */
    ms_log(MS_LOG_INFO, "wrote and verified a scheduled backup", MS_F_STR("file", report->path),
           MS_F_U64("revision", report->file.revision), MS_F_U64("bytes", report->file.size_bytes),
           MS_F_U64("duration_ms", duration_ms), MS_F_U64("deleted", report->deleted));
    if (report->err.status != MS_OK) {
        count_failure(schedule, "failed to delete old backups", &report->err);
    }
    /* Pause for at least half an interval, so that slow backups do not run continuously. */
    backup_task_schedule(schedule->task,
                         schedule->interval_ms - MIN(duration_ms, schedule->interval_ms / 2));
}

static void on_backup_done(void *ctx, const struct backup_helper_report *report,
                           uint64_t duration_ms)
{
    struct backup_schedule *schedule = ctx;

    if (report == NULL) {
        schedule->must_find = true;
        backup_task_schedule(schedule->task, 0);
    } else if (schedule->must_find && report->err.status == MS_OK) {
        on_found(schedule, report);
    } else if (!schedule->must_find && report->has_backup) {
        on_written(schedule, report, duration_ms);
    } else if (report->has_leftover && schedule->retry_ms != 0) {
        count_failure(schedule, "a failed backup cannot be deleted; waiting for the next interval",
                      &report->err);
        backup_task_schedule(schedule->task, schedule->interval_ms);
    } else {
        retry_later(schedule, &report->err);
    }
}

static void on_backup_due(void *ctx)
{
    struct backup_schedule *schedule = ctx;

    if (schedule->is_stopped || schedule->dir[0] == '\0') {
        return;
    }
    if (schedule->must_find) {
        start_helper(schedule, schedule->task, BACKUP_HELPER_FIND);
    } else if (is_starting(schedule) || schedule->archive.is_unchecked) {
        backup_task_schedule(schedule->task, CHECK_MS);
    } else if (schedule->key.err.status != MS_OK) {
        retry_later(schedule, &schedule->key.err);
    } else {
        backup_task_cancel(schedule->check.task); /* Its files may be pruned. */
        start_helper(schedule, schedule->task, BACKUP_HELPER_BACKUP);
    }
}

/* ---- checks ---------------------------------------------------------------------------------- */

static void on_check_done(void *ctx, const struct backup_helper_report *report,
                          uint64_t duration_ms)
{
    struct backup_schedule *schedule = ctx;
    struct check *check = &schedule->check;

    (void)duration_ms;
    if (report == NULL || report->err.status != MS_OK) {
        if (report != NULL && !check->is_unreachable) {
            record_failure("cannot check the backups", &report->err);
            check->is_unreachable = true;
        }
        backup_task_schedule(check->task, report == NULL ? 0 : check->tick_ms);
        return;
    }
    check->is_unreachable = false;
    check->has_loss = !report->has_backup;
    set_restorable(schedule, report->restorable_s);
    if (!check->has_loss) {
        check->verified = report->verified;
        if (report->verified.has_old_key && schedule->retry_ms == 0) {
            backup_task_schedule(schedule->task, 0);
        }
        backup_task_schedule(check->task, (CHECK_TICKS_MIN + report->list_ticks) * check->tick_ms);
        return;
    }
    if (report->end_err.status != MS_ENOENT) { /* Later checks see only a file that is missing. */
        check->bad_sequence = schedule->newest.sequence;
    }
    set_archive_time(schedule, report->end_time_s);
    if (report->end_time_s == 0) {
        set_newest(schedule, &(struct backup_name){0});
    }
    count_failure(schedule, "a new full backup is needed", &report->end_err);
    (void)check_gap(schedule);
}

static void on_check_due(void *ctx)
{
    struct backup_schedule *schedule = ctx;
    struct check *check = &schedule->check;

    if (schedule->is_stopped) {
        schedule->resume_stop(schedule->stop_ctx); /* backup_schedule_flush() borrows this timer. */
        return;
    }
    if (schedule->newest.index == 0 || schedule->key.err.status != MS_OK) {
        return;
    }
    if (backup_task_is_running(schedule->task)) {
        backup_task_schedule(check->task, CHECK_MS);
        return;
    }
    if (ms_clock_elapsed_ms(check->reread_at, ms_clock_now()) >=
        (uint64_t)check->verified.read_ticks * check->tick_ms) {
        check->verified = (struct backup_chain){0};
        check->reread_at = ms_clock_now();
    }
    start_helper(schedule, check->task, BACKUP_HELPER_CHECK);
}

/* ---- options --------------------------------------------------------------------------------- */

/* Returns true if archiving was turned on or off. */
static bool configure_archive(struct backup_schedule *schedule, bool has_new_dir)
{
    struct archive *archive = &schedule->archive;
    const bool was_off = archive->interval_ms == 0;

    if (has_new_dir || was_off) {
        set_archive_time(schedule, 0);
    }
    archive->interval_ms =
        schedule->dir[0] != '\0' ? schedule->node.config->backup_archive_interval_ms : 0;
    ms_status_set(&schedule->node.status_page->supervisor.archive_interval_s,
                  archive->interval_ms / 1000);
    schedule->check.tick_ms = archive->interval_ms != 0 ? archive->interval_ms : DEFAULT_TICK_MS;
    backup_task_schedule(schedule->check.task, 0);
    set_archive_end(schedule, archive->end);
    backup_task_schedule(archive->task, 0);
    return was_off != (archive->interval_ms == 0);
}

static int configure(struct backup_schedule *schedule, struct ms_err *err)
{
    const struct ms_config *config = schedule->node.config;
    const bool has_new_dir = strcmp(schedule->dir, config->backup_dir) != 0;
    const bool has_new_interval = schedule->interval_ms != config->backup_interval_ms;
    bool has_new_key = false;
    const int rc = backup_key_file_load(&schedule->key, config->backup_key_file, &has_new_key, err);

    memcpy(schedule->dir, config->backup_dir, sizeof(schedule->dir));
    schedule->interval_ms = config->backup_interval_ms;
    ms_status_set(&schedule->node.status_page->supervisor.backup_interval_s,
                  schedule->interval_ms / 1000);
    if (has_new_dir) {
        set_newest(schedule, &(struct backup_name){0});
        schedule->branch = 0;
        schedule->check.bad_sequence = 0;
    }
    if (configure_archive(schedule, has_new_dir) || has_new_dir || has_new_key) {
        start_over(schedule);
    } else if (!backup_task_is_running(schedule->task) &&
               (has_new_interval || schedule->retry_ms != 0)) {
        schedule->must_find = true;
        backup_task_schedule(schedule->task, 0);
    }
    return rc;
}

int backup_schedule_create(const struct backup_schedule_node *node, struct backup_schedule **out,
                           struct ms_err *err)
{
    struct backup_schedule *schedule = calloc(1, sizeof(*schedule));
    const struct backup_task_options backups = {node->loop, node->program_fd, on_backup_due,
                                                on_backup_done, schedule};
    const struct backup_task_options segments = {node->loop, node->program_fd, on_segment_due,
                                                 on_segment_done, schedule};
    const struct backup_task_options checks = {node->loop, node->program_fd, on_check_due,
                                               on_check_done, schedule};

    if (schedule != NULL) {
        schedule->task = backup_task_create(&backups);
        schedule->archive.task = backup_task_create(&segments);
        schedule->check.task = backup_task_create(&checks);
    }
    if (schedule == NULL || schedule->task == NULL || schedule->archive.task == NULL ||
        schedule->check.task == NULL) {
        backup_schedule_destroy(schedule);
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the backup schedule");
    }
    schedule->node = *node;
    schedule->created_s = datadir_created_s(node->datadir);
    schedule->startup_ends_at = ms_clock_add_ms(ms_clock_now(), STARTUP_MS);
    *out = schedule;
    return configure(schedule, err);
}

void backup_schedule_on_serving(struct backup_schedule *schedule)
{
    schedule->is_serving = true;
}

int backup_schedule_reload(struct backup_schedule *schedule, struct ms_err *err)
{
    struct ms_err cause = {0};
    const int rc = configure(schedule, &cause);

    if (rc == MS_OK) {
        return MS_OK;
    }
    return ms_err_set(err, rc, 0, "%s: %s",
                      schedule->key.keys.count > 0 ? "the previous backup key stays in service"
                                                   : "scheduled backups fail until the next reload",
                      cause.text);
}

void backup_schedule_stop(struct backup_schedule *schedule, void (*resume)(void *ctx), void *ctx)
{
    if (schedule == NULL) {
        return;
    }
    schedule->is_stopped = true;
    schedule->resume_stop = resume;
    schedule->stop_ctx = ctx;
    backup_task_cancel(schedule->check.task);
    if (schedule->archive.interval_ms == 0 ||
        (schedule->archive.end.index != 0 && !check_gap(schedule))) {
        backup_task_cancel(schedule->task);
    } else if (schedule->must_find && !backup_task_is_running(schedule->task)) {
        start_helper(schedule, schedule->task, BACKUP_HELPER_FIND);
    }
}

bool backup_schedule_flush(struct backup_schedule *schedule)
{
    struct archive *archive = &schedule->archive;
    const struct ms_status_page *page = schedule->node.status_page;
    struct ms_raft_status status;
    struct ms_err err;

    if (archive->flush_ends_at.ns == 0) {
        archive->flush_ends_at = ms_clock_add_ms(ms_clock_now(), FLUSH_MS);
    }
    if (!backup_task_is_running(archive->task) && !backup_task_is_running(schedule->task)) {
        const raft_index applied = ms_status_get(&page->storaged.applied);

        /* A member that has not applied its log again yet would look like an older copy. */
        if (archive->is_flushing || archive->interval_ms == 0 || archive->end.index == 0 ||
            schedule->key.err.status != MS_OK || applied <= archive->end.index ||
            applied < archive->ahead.index) {
            return true;
        }
        /* Other voters may have acknowledged later writes, which the name must not claim. */
        archive->time_s = ms_status_page_read(page, true, &status) == MS_OK && status.sole_voter
                              ? ms_clock_wall_ms() / 1000
                              : MAX(archive->time_s, schedule->newest.time_s);
        archive->is_flushing = true;
        start_helper(schedule, archive->task, BACKUP_HELPER_ARCHIVE);
    } else if (ms_clock_now().ns >= archive->flush_ends_at.ns) {
        (void)ms_err_set(&err, MS_ETIMEDOUT, 0, "%s did not respond in time", schedule->dir);
        record_failure("stopping without archiving the last writes", &err);
        return true;
    }
    backup_task_schedule(schedule->check.task, CHECK_MS);
    return false;
}

void backup_schedule_destroy(struct backup_schedule *schedule)
{
    if (schedule != NULL) {
        backup_task_destroy(schedule->task);
        backup_task_destroy(schedule->check.task);
        backup_task_destroy(schedule->archive.task);
        explicit_bzero(schedule, sizeof(*schedule));
        free(schedule);
    }
}
