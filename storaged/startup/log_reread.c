/*
 * Verifies the log files that were kept aside, and puts them back.
 */
#include "storaged/startup/log_reread.h"

#include <sys/param.h>

#include "common/base/log.h"
#include "common/node/event.h"
#include "common/status/member_names.h"
#include "storaged/startup/corrupt_log.h"
#include "storaged/startup/log_recovery.h"

/* An attempt reads a whole log, so the next one waits this many times as long as it took. */
#define PAUSE_FACTOR 4

/*
 * Returns true if the log in `source` has the entry at `position`, and so all that precede it, or
 * has committed that index. The entry may then be compacted.
 */
static bool includes(const struct log_salvage_source *source, struct ms_log_position position)
{
    const struct log_salvage_options options = {
        .sources = source, .source_count = 1, .base = position};
    struct log_salvage_result result;

    return log_salvage_run(&options, &result, NULL) == MS_OK &&
           (position.index <= result.source_commit ||
            (result.end.index == result.source_end.index &&
             result.end.term == result.source_end.term));
}

/* Returns true if the log in `source` is intact and has no entries. */
static bool is_empty(const struct log_salvage_source *source)
{
    const struct log_salvage_options options = {.sources = source, .source_count = 1};
    struct log_salvage_result result;

    return log_salvage_run(&options, &result, NULL) == MS_OK && result.corruption.status == MS_OK &&
           result.source_end.index == 0;
}

/* Returns true if the oldest of `logs` includes each log that was rebuilt and then lost again. */
static bool includes_lost_rebuilds(const struct ms_config *config, raft_term term,
                                   const struct corrupt_log_sources *logs)
{
    const struct log_salvage_source *oldest = &logs->items[logs->count - 1];
    const struct log_mark unknown = {.record.term = term};

    for (const struct log_salvage_source *log = logs->items + 1; log < oldest; log++) {
        struct log_verification found;
        struct ms_err ignored;

        if (log_recovery_verify(config, log->directory, &unknown, &found, &ignored) != MS_OK) {
            return false;
        }
        /* A log also seems to end at 0 if it was deleted, or if its MANIFEST is torn. */
        if (found.end.index == 0 ? !is_empty(log) : !includes(oldest, found.end)) {
            return false;
        }
    }
    return true;
}

/*
 * Returns the directory of the log as it was before the loss, if that log is intact and no log
 * since has held anything else. Returns NULL otherwise, or if that cannot be determined now. The
 * caller must free *logs, which owns the result.
 */
static const char *find_intact(const struct ms_config *config, const struct log_mark *mark,
                               struct corrupt_log_sources *logs, struct log_verification *found)
{
    const struct ms_log_loss *loss = &mark->record.loss;
    /* The mark as it would be if the log had never been rebuilt. */
    const struct log_mark original = {.record = {.term = mark->record.term, .end = loss->end},
                                      .is_exact = loss->uncertain_term == 0};
    const struct log_salvage_source *oldest;
    struct ms_err ignored;

    if (loss->end.index == 0 || !mark->is_exact ||
        corrupt_log_sources_add(logs, config, CORRUPT_LOG_UNREPAIRED, &ignored) != MS_OK ||
        logs->count < 2) {
        return NULL;
    }
    oldest = &logs->items[logs->count - 1];
    if (log_recovery_verify(config, oldest->directory, &original, found, &ignored) != MS_OK ||
        !includes(oldest, mark->record.end)) {
        return NULL;
    }
    /* An uncertain loss may end too early, or at an entry that was overwritten before the loss. */
    if (original.is_exact ? !includes(oldest, loss->end)
                          : !includes_lost_rebuilds(config, mark->record.term, logs)) {
        return NULL;
    }
    return oldest->directory;
}

static int put_back(const struct ms_config *config, struct log_mark *mark, const char *kept,
                    const struct log_salvage_source *log, struct ms_log_position end,
                    struct ms_err *err)
{
    const struct ms_node_event event = {
        .kind = MS_EVENT_QUARANTINE, .cause = "repaired", .member = config->id};

    /* The mark stays exact, so that the next start repeats this even after a power failure. */
    log_mark_set_flag(mark, LOG_MARK_CLOSED, true);
    MS_TRY(log_mark_sync(mark, err));
    MS_TRY(corrupt_log_replace(config, kept, err));
    /* If the log has moved to another file system, the files were copied, perhaps wrongly. */
    if (!includes(log, end)) {
        return ms_err_set(err, MS_EIO, 0, "%s became unreadable while it was put back", kept);
    }
    MS_TRY(corrupt_log_restore_state(config, err));
    mark->record.end = end;
    mark->record.loss = (struct ms_log_loss){0};
    mark->record.generation++; /* raftd must read the log again. */
    log_mark_set_flag(mark, LOG_MARK_CORRUPT, false);
    log_mark_set_flag(mark, LOG_MARK_REBUILDING, false);
    MS_TRY(log_mark_sync(mark, err));
    corrupt_log_discard(config);
    ms_log_plain(MS_LOG_WARN, "the Raft log is readable again, and has lost nothing");
    ms_event_record(&event, "the Raft log of member %s is readable again, and has lost nothing",
                    MS_MEMBER(config->id));
    return MS_OK;
}

int log_reread_restore(const struct ms_config *config, struct log_mark *mark, struct ms_err *err)
{
    struct corrupt_log_sources logs = {0};
    struct log_verification found;
    const char *kept = find_intact(config, mark, &logs, &found);
    const int rc =
        kept != NULL ? put_back(config, mark, kept, &logs.items[0], found.end, err) : MS_OK;

    corrupt_log_sources_fini(&logs);
    return rc;
}

/* Reads its own copy of the mark, because the log thread owns the other. */
static void attempt(void *ctx)
{
    const struct ms_instant began = ms_clock_now();
    struct log_reread *reread = ctx;
    struct corrupt_log_sources logs = {0};
    struct log_verification found;
    struct log_mark mark;
    struct ms_instant now;

    if (log_mark_load(reread->config.node_dir, 0, &mark, NULL) == MS_OK) {
        reread->can_restore = find_intact(&reread->config, &mark, &logs, &found) != NULL;
        corrupt_log_sources_fini(&logs);
        log_mark_close(&mark);
    }
    now = ms_clock_now();
    reread->due = ms_clock_add_ms(now, MAX(reread->config.election_timeout_ms,
                                           PAUSE_FACTOR * ms_clock_elapsed_ms(began, now)));
}

int log_reread_init(struct log_reread *reread, const struct ms_config *config,
                    const struct log_mark *mark, const struct ms_status_page *page,
                    struct ms_err *err)
{
    if (mark->record.loss.end.index == 0) {
        return MS_OK;
    }
    reread->page = page;
    reread->config = *config;
    reread->due = ms_clock_add_ms(ms_clock_now(), config->election_timeout_ms);
    return ms_work_thread_init_normal_priority(&reread->thread, attempt, reread, err);
}

bool log_reread_tick(struct log_reread *reread, struct ms_instant now)
{
    struct ms_raft_status status;

    if (reread->thread.busy) {
        return ms_work_thread_collect(&reread->thread) && reread->can_restore;
    }
    if (reread->page != NULL && now.ns >= reread->due.ns &&
        (ms_status_page_read(reread->page, false, &status) != MS_OK || status.leader == 0)) {
        ms_work_thread_start(&reread->thread);
    }
    return false;
}

void log_reread_fini(struct log_reread *reread)
{
    ms_work_thread_fini(&reread->thread);
}
