/*
 * Verifies, opens and rebuilds the Raft log.
 */
#include "storaged/startup/log_recovery.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/node/event.h"
#include "common/status/member_names.h"
#include "storaged/disk/dir.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/librocksdb/torn_write_repair.h"
#include "storaged/log/wal/prealloc.h"
#include "storaged/log/wal/tail.h"
#include "storaged/log/wal/wal.h"
#include "storaged/startup/corrupt_log.h"
#include "storaged/startup/rocks_setup.h"
#include "storaged/startup/shortage.h"

/* The uncertain term that 0.3.0 records if it has no mark, and so does not know its term. */
#define ANY_TERM UINT64_MAX

static bool is_in_rocks(const struct ms_config *config)
{
    return config->raft_log == MS_RAFT_LOG_ROCKSDB;
}

static int log_path(const struct ms_config *config, char path[MS_CONFIG_PATH_BYTES],
                    struct ms_err *err)
{
    return node_dirs_path(config, corrupt_log_store_name(config), path, err);
}

/* Returns true if reading the log may have failed with `rc` because of corruption. */
static bool may_be_corruption(int rc)
{
    return rc == MS_ECORRUPT || rc == MS_EINVAL || rc == MS_EIO;
}

static int check_reaches_mark(const char *path, struct ms_log_position end,
                              const struct log_mark *mark, struct ms_err *err)
{
    if (!ms_log_position_before(end, mark->record.end)) {
        return MS_OK;
    }
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "%s ends at entry %" PRIu64 ", but it has held entry %" PRIu64, path,
                      end.index, mark->record.end.index);
}

/* ---- verifying ------------------------------------------------------------------------------- */

static int verify_wal(const char *path, const struct log_mark *mark, struct log_verification *out,
                      struct ms_err *err)
{
    /* Each segment records its own size, so segment_bytes only limits a buffer here. */
    const struct wal_options options = {.directory = path,
                                        .segment_bytes = WAL_SEGMENT_BYTES_MIN,
                                        .verify_all = true,
                                        .read_only = true,
                                        .min_end = mark->record.end};
    struct log_store *store = NULL;
    struct wal_report report;
    struct log_state state;

    MS_TRY(wal_open(&options, &store, &report, err));
    log_store_state(store, &state);
    log_store_destroy(store);
    out->end = log_state_end(&state);
    out->has_invalid_tail = report.tail_truncated;
    out->is_tail_torn = report.is_tail_torn;
    out->tail_offset = report.tail_offset;
    (void)snprintf(out->tail_file, sizeof(out->tail_file), "%s", report.tail_file);
    return MS_OK;
}

static int verify_rocks(const char *path, const struct log_mark *mark, struct log_verification *out,
                        struct ms_err *err)
{
    const struct log_salvage_source source = {.read = rocks_setup_read_log, .directory = path};
    const struct log_salvage_options options = {.sources = &source, .source_count = 1};
    struct log_salvage_result result;
    struct rocks_torn_writes torn = {0};
    int rc = log_salvage_run(&options, &result, err);

    out->end = result.source_end;
    MS_TRY(rc);
    if (result.corruption.status == MS_OK || (out->end.index == 0 && mark->record.term == 0)) {
        /* If nothing was ever stored, RocksDB decides whether it can create the database. */
        return MS_OK;
    }
    rc = rocks_torn_write_detect(path, ROCKS_TORN_WRITE_SINGLE, &torn, err);
    out->has_invalid_tail = torn.log[0] != '\0' || torn.manifest[0] != '\0';
    out->is_tail_torn = !torn.is_corrupt;
    (void)snprintf(out->tail_file, sizeof(out->tail_file), "%s",
                   torn.log[0] != '\0' ? torn.log : torn.manifest);
    MS_TRY(rc);
    if (torn.manifest[0] != '\0') {
        out->end = mark->record.end; /* Unknown until the MANIFEST is truncated. */
    } else if (!out->has_invalid_tail || ms_log_position_before(out->end, mark->record.end)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "%s", result.corruption.text);
    }
    return MS_OK;
}

int log_recovery_verify(const struct ms_config *config, const char *path,
                        const struct log_mark *mark, struct log_verification *out,
                        struct ms_err *err)
{
    *out = (struct log_verification){0};
    if ((mark->record.flags & (LOG_MARK_CORRUPT | LOG_MARK_REBUILDING)) != 0) {
        return ms_err_set(err, MS_ECORRUPT, 0, "an earlier read of %s has failed", path);
    }
    if (access(path, F_OK) == 0 || errno != ENOENT) {
        MS_TRY(is_in_rocks(config) ? verify_rocks(path, mark, out, err)
                                   : verify_wal(path, mark, out, err));
    }
    if (out->has_invalid_tail && !out->is_tail_torn && !mark->is_exact) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the last write in %s/%s is corrupt, and may have been acknowledged",
                          path, out->tail_file);
    }
    return check_reaches_mark(path, out->end, mark, err);
}

/* ---- opening --------------------------------------------------------------------------------- */

/* Fails unless the log reaches min_end. reserve_bytes is as in struct wal_options. */
static int open_store(const struct ms_config *config, const char *path,
                      struct ms_log_position min_end, uint64_t reserve_bytes,
                      struct log_store **out, struct ms_err *err)
{
    struct wal_options wal = {.directory = path,
                              .segment_bytes = wal_segment_bytes_for(config->max_request_bytes),
                              .reserve_bytes = reserve_bytes,
                              .min_end = min_end};
    struct wal_report report;
    int rc;

    if (is_in_rocks(config)) {
        return rocks_setup_open_log(config, path, out, err);
    }
    rc = wal_open(&wal, out, &report, err);
    if (rc != MS_OK && err->sys_errno == EROFS) {
        /* Keep serving reads. The operator must fix the disk, and restart storaged or the node. */
        ms_log_err(MS_LOG_ERROR, "the disk is read-only; starting in read-only mode", err);
        wal.read_only = true;
    } else if (shortage_has_begun(SHORTAGE_LOG) && (rc == MS_OK || rc == MS_ENOSPC)) {
        /* The attempt was still needed, because it makes the last write durable. */
        log_store_destroy(rc == MS_OK ? *out : NULL);
        shortage_watch(SHORTAGE_LOG, path, 0);
        wal.read_only = true;
    }
    if (wal.read_only) {
        rc = wal_open(&wal, out, &report, err);
    }
    MS_TRY(rc);
    if (report.tail_truncated) {
        ms_log(MS_LOG_WARN, "truncated a torn write at the end of the log", MS_F_STR("dir", path),
               MS_F_STR("file", report.tail_file), MS_F_U64("offset", report.tail_offset));
    }
    ms_log(MS_LOG_DEBUG, "log opened", MS_F_U64("segments", report.segments),
           MS_F_U64("read_bytes", report.read_bytes),
           MS_F_STR("writes", report.direct ? "direct" : "synced"));
    return MS_OK;
}

/*
 * Does not create a new, empty log if a log of the other --raft-log type exists. The node's
 * identity file normally catches a change of that option, but the file may be missing.
 */
static int check_kind(const struct ms_config *config, const char *path, struct ms_err *err)
{
    char other[MS_CONFIG_PATH_BYTES];

    MS_TRY(node_dirs_path(config, is_in_rocks(config) ? NODE_DIR_WAL : NODE_DIR_ROCKS_LOG, other,
                          err));
    if (access(path, F_OK) != 0 && access(other, F_OK) == 0) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "found an existing log in %s; this node was created with --raft-log %s",
                          other, is_in_rocks(config) ? "wal" : "rocksdb");
    }
    return MS_OK;
}

/*
 * Reports a torn write, because corruption can have the same shape. Also keeps a WAL's torn write
 * aside, which is truncated when the WAL is opened.
 */
static int handle_torn_write(const struct ms_config *config, const char *path,
                             struct log_mark *mark, const struct log_verification *found,
                             struct ms_err *err)
{
    struct ms_node_event event = {
        .kind = MS_EVENT_QUARANTINE, .severity = MS_EVENT_WARNING, .member = config->id};
    const char *outcome;
    bool is_corrected = false;
    int rc =
        is_in_rocks(config) ? MS_OK : corrupt_log_keep(config, mark, found->tail_file, false, err);

    if (rc == MS_ENOSPC) {
        ms_log_err(MS_LOG_WARN, "cannot keep a copy of the torn write", err);
    } else if (rc != MS_OK) {
        return rc;
    }
    if (!is_in_rocks(config)) {
        MS_TRY(wal_tail_correct(path, found->tail_file, found->tail_offset, &is_corrected, err));
    }
    (void)snprintf(event.cause, sizeof(event.cause), "%s",
                   is_corrected ? "log_corrupt" : "torn_write");
    outcome = is_corrected ? "it had a flipped bit, which was corrected; check the disk"
                           : "it looks torn, as after a power failure, and was set aside";
    ms_log(MS_LOG_WARN, "the last write to the Raft log is invalid", MS_F_STR("outcome", outcome),
           MS_F_STR("file", found->tail_file));
    ms_event_record(&event, "the last write to the Raft log of member %s is invalid: %s",
                    MS_MEMBER(config->id), outcome);
    return MS_OK;
}

/* Writes the mark's term and vote to the log, if the log has lost them. */
static int restore_vote(struct log_store *store, const struct log_mark *mark, struct ms_err *err)
{
    struct log_state state;
    struct ms_hard_state *hard = &state.hard_state;

    log_store_state(store, &state);
    if (mark->record.term < hard->term ||
        (mark->record.term == hard->term && (hard->vote != 0 || mark->record.vote == 0))) {
        return MS_OK;
    }
    ms_log(MS_LOG_WARN, "the Raft log has lost the term or the vote; restoring them",
           MS_F_U64("term", mark->record.term));
    hard->term = mark->record.term;
    hard->vote = mark->record.vote;
    log_store_reserve(store, 0);
    MS_TRY(log_store_append(store, NULL, 0, hard, err));
    return log_salvage_sync(store, err);
}

/* Like log_recovery_verify(), but believes a failure only if a second reading confirms it. */
static bool verifies(const struct ms_config *config, const char *path, const struct log_mark *mark,
                     struct log_verification *out, struct ms_err *corruption)
{
    if (log_recovery_verify(config, path, mark, out, corruption) == MS_OK &&
        !out->has_invalid_tail) {
        return true;
    }
    *corruption = (struct ms_err){.status = MS_OK};
    return log_recovery_verify(config, path, mark, out, corruption) == MS_OK;
}

/* Returns the result of reading the log in *found and *corruption, and any other failure. */
static int verify_and_truncate(const struct ms_config *config, const char *path,
                               struct log_mark *mark, struct log_verification *found,
                               struct ms_err *corruption, struct ms_err *err)
{
    /* Nothing is truncated on a read-only disk, so the next start finds the same write. */
    if (!verifies(config, path, mark, found, corruption) || !found->has_invalid_tail ||
        disk_dir_is_read_only(path)) {
        return MS_OK;
    }
    if (is_in_rocks(config)) {
        struct log_verification left;
        struct rocks_torn_writes torn;

        MS_TRY(rocks_torn_write_repair(path, ROCKS_TORN_WRITE_SINGLE, &torn, err));
        /* Opening the database deletes files, so first see what the truncation has left. */
        if (!verifies(config, path, mark, &left, corruption)) {
            return rocks_torn_write_undo(path, &torn, err);
        }
    }
    return handle_torn_write(config, path, mark, found, err);
}

/* Returns true if opening the log could drop its last writes before the mark is consulted. */
static bool may_drop_tail(const struct ms_config *config, const char *path)
{
    struct rocks_torn_writes torn;

    return is_in_rocks(config) &&
           (rocks_torn_write_detect(path, ROCKS_TORN_WRITE_SINGLE, &torn, NULL) != MS_OK ||
            torn.log[0] != '\0' || torn.manifest[0] != '\0');
}

int log_recovery_open(const struct ms_config *config, bool must_verify, struct log_mark *mark,
                      struct log_store **out, struct ms_err *corruption, struct ms_err *err)
{
    struct log_verification found = {.end = mark->record.end};
    char path[MS_CONFIG_PATH_BYTES];
    struct log_store *store = NULL;
    struct log_state state;
    int rc = MS_OK;

    *out = NULL;
    *corruption = (struct ms_err){.status = MS_OK};
    MS_TRY(log_path(config, path, err));
    MS_TRY(check_kind(config, path, err));
    if (must_verify || (mark->record.flags & (LOG_MARK_CORRUPT | LOG_MARK_REBUILDING)) != 0 ||
        may_drop_tail(config, path)) {
        MS_TRY(verify_and_truncate(config, path, mark, &found, corruption, err));
    }
    /* The reclaimer does not know yet how much disk space must stay free for other files. */
    if (corruption->status == MS_OK && open_store(config, path, found.end, WAL_PREALLOC_RESERVE_ALL,
                                                  &store, corruption) == MS_OK) {
        log_store_state(store, &state);
        *corruption = (struct ms_err){.status = MS_OK};
        if (check_reaches_mark(path, log_state_end(&state), mark, corruption) == MS_OK) {
            MS_TRY_GOTO(fail, restore_vote(store, mark, err));
        }
    }
    if (corruption->status == MS_OK) {
        *out = store;
        return MS_OK;
    }
    if (!may_be_corruption(corruption->status)) {
        *err = *corruption;
        rc = err->status;
    }
fail:
    log_store_destroy(store);
    return rc;
}

int log_recovery_check_used(const struct ms_config *config, struct log_store *store,
                            const struct log_mark *mark, struct ms_err *err)
{
    const struct ms_log_loss *loss = &mark->record.loss;
    struct log_state state;

    log_store_state(store, &state);
    if (state.last_index > 0 || state.snapshot_index > 0 ||
        (loss->end.index != 0 && state.hard_state.term >= loss->end.term)) {
        return MS_OK;
    }
    return ms_err_set(
        err, MS_ECORRUPT, 0,
        "data directory %s has been used, but its log is empty; put the log files back, replace "
        "the member, or restore a backup",
        config->node_dir);
}

/* ---- rebuilding ------------------------------------------------------------------------------ */

bool log_recovery_has_peers(const struct ms_config *config, struct log_mark *mark)
{
    struct engine_snapshot_info summary;

    if (!mark->is_known) {
        /* A wrong guess is safe, because a mark without a term never accepts a loss. */
        log_mark_set_flag(mark, LOG_MARK_HAS_PEERS, true);
        if (placeholder_read_summary(config, &summary)) {
            log_mark_set_conf(mark, config->id, summary.conf, summary.conf_bytes);
        }
    }
    return (mark->record.flags & LOG_MARK_HAS_PEERS) != 0;
}

bool log_recovery_assess(const struct log_mark *mark, const struct log_salvage_result *salvaged,
                         struct ms_log_loss *out)
{
    const struct log_mark_record *record = &mark->record;
    const struct ms_log_position end = salvaged->end;
    const struct ms_log_position highest =
        ms_log_position_max(ms_log_position_max(end, salvaged->source_end), record->end);
    /* A mark that is behind the state or the log has missed writes. */
    const bool is_exact = mark->is_exact && !ms_log_position_before(record->end, end);
    const bool is_whole =
        !salvaged->ends_with_gap && !ms_log_position_before(salvaged->source_end, highest);

    *out = record->loss;
    if (is_exact ? !ms_log_position_before(end, record->end)
                 : is_whole && !ms_log_position_before(end, highest)) {
        return true;
    }
    out->end = ms_log_position_max(out->end, highest);
    if (!is_exact && !is_whole) {
        out->uncertain_term = MAX(out->uncertain_term, record->term);
    }
    return mark->is_known && out->uncertain_term != ANY_TERM && record->term >= out->end.term;
}

static int reject(bool is_vote_safe, const struct log_salvage_result *salvaged,
                  const struct ms_err *corruption, struct ms_err *err)
{
    return ms_err_set(
        err, corruption->status, 0,
        "%.200s; the entries after %" PRIu64 " may be lost, and %s recover the "
        "remaining data with `metastorectl restore --salvage`, or restore a backup",
        corruption->text, salvaged->end.index,
        is_vote_safe ? "no other voter has them;"
                     : MS_NODE_FILE_LOG_MARK
            " is missing or outdated; replace this member, or if it is the only one,");
}

/* Returns true if lost entries may follow `end`. */
static bool may_end_before(struct ms_log_position end, const struct ms_log_loss *loss)
{
    return loss->uncertain_term != 0 ? !ms_log_position_before(loss->end, end)
                                     : ms_log_position_before(end, loss->end);
}

/* Fills an empty log. `options` describes the salvage, whose result is `salvaged`. */
static int fill_store(const struct log_mark *mark, const struct engine_snapshot_info *base,
                      struct log_salvage_options *options,
                      const struct log_salvage_result *salvaged, struct ms_err *err)
{
    const struct log_store_install install = {
        .index = base->meta.applied,
        .term = base->meta.applied_term,
        .hard_state = {.term = salvaged->hard_state.term, .vote = salvaged->hard_state.vote},
        .conf = base->conf,
        .conf_bytes = base->conf_bytes};
    struct log_salvage_result result;

    if (install.index > 0) {
        MS_TRY(log_store_install(options->target, &install, err));
    }
    /*
     * After a loss, the salvaged entries may include some that the lost ones had overwritten. Keep
     * only those that are known to be committed, because shared memory may call the rest committed.
     */
    options->target_index_max = may_end_before(salvaged->end, &mark->record.loss)
                                    ? salvaged->hard_state.commit
                                    : UINT64_MAX;
    MS_TRY(log_salvage_run(options, &result, err));
    if (ms_log_position_before(result.end, salvaged->end) ||
        result.hard_state.commit < salvaged->hard_state.commit) {
        return ms_err_set(err, MS_EIO, 0, "more of the log became unreadable while it was rebuilt");
    }
    MS_TRY(log_store_append(options->target, NULL, 0, &salvaged->hard_state, err));
    MS_TRY(log_salvage_sync(options->target, err));
    return restore_vote(options->target, mark, err);
}

/* Builds the new log from the files that are kept aside, and moves the mark to it. */
static int replace_store(const struct ms_config *config, struct log_mark *mark,
                         const struct engine_snapshot_info *base,
                         struct log_salvage_options *options,
                         const struct log_salvage_result *salvaged, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    struct log_state state;
    int rc;

    MS_TRY(log_path(config, path, err));
    MS_TRY(corrupt_log_replace(config, NULL, err));
    MS_TRY_GOTO(out,
                open_store(config, path, (struct ms_log_position){0}, 0, &options->target, err));
    rc = fill_store(mark, base, options, salvaged, err);
    log_store_state(options->target, &state);
    log_store_destroy(options->target);
out:
    if (rc == MS_EAGAIN) {
        return ms_err_set(err, MS_ENOSPC, 0, "not enough disk space to rebuild %s", path);
    }
    MS_TRY(rc);
    mark->record.end = log_state_end(&state);
    log_mark_set_flag(mark, LOG_MARK_CORRUPT, false);
    log_mark_set_flag(mark, LOG_MARK_REBUILDING, false);
    return log_mark_sync(mark, err);
}

static void report(const struct ms_config *config, const struct log_mark *mark, const char *kept,
                   const struct ms_err *corruption)
{
    const struct ms_log_loss *loss = &mark->record.loss;
    const struct ms_node_event event = {.kind = MS_EVENT_QUARANTINE,
                                        .severity = MS_EVENT_ERROR,
                                        .cause = "log_corrupt",
                                        .member = config->id};
    const char *outcome = loss->end.index != 0
                              ? "the member will fetch the lost entries from the leader"
                          : loss->uncertain_term != 0 ? "it was rebuilt up to its last valid write"
                                                      : "it was rebuilt without loss";
    char text[160];

    (void)snprintf(text, sizeof(text), "the Raft log is corrupt; %s; check the disk", outcome);
    ms_log(MS_LOG_ERROR, text, MS_F_STR("corruption", corruption->text), MS_F_STR("kept_in", kept),
           MS_F_U64("last_index", mark->record.end.index), MS_F_U64("lost_index", loss->end.index));
    ms_event_record(&event, "the Raft log of member %s is corrupt; %s", MS_MEMBER(config->id),
                    outcome);
}

/* Returns true if the salvage has found no gap, or only a last write that may be truncated. */
static bool is_intact(const struct ms_config *config, const char *path, const struct log_mark *mark,
                      const struct log_salvage_result *salvaged)
{
    struct log_verification found;
    struct ms_err ignored;

    return salvaged->corruption.status == MS_OK ||
           (log_recovery_verify(config, path, mark, &found, &ignored) == MS_OK &&
            found.has_invalid_tail);
}

/* Gets the directory of the corrupt log, which an interrupted rebuild has moved. */
static int source_path(const struct ms_config *config, const struct log_mark *mark,
                       char path[MS_CONFIG_PATH_BYTES], struct ms_err *err)
{
    return (mark->record.flags & LOG_MARK_REBUILDING) != 0
               ? corrupt_log_path(config, mark->record.generation, path, err)
               : log_path(config, path, err);
}

bool log_recovery_is_lossless(const struct ms_config *config, const struct log_mark *mark,
                              struct ms_log_position base)
{
    char path[MS_CONFIG_PATH_BYTES];
    const struct log_salvage_source source = {.read = corrupt_log_reader(config),
                                              .directory = path};
    const struct log_salvage_options options = {
        .sources = &source, .source_count = 1, .base = base};
    struct log_salvage_result salvaged;
    struct ms_log_loss loss;

    return source_path(config, mark, path, NULL) == MS_OK &&
           log_salvage_run(&options, &salvaged, NULL) == MS_OK &&
           log_recovery_assess(mark, &salvaged, &loss) && loss.end.index == 0;
}

int log_recovery_rebuild(const struct ms_config *config, struct log_mark *mark,
                         const struct engine_snapshot_info *base, const struct ms_err *corruption,
                         struct ms_err *err)
{
    const bool is_kept = (mark->record.flags & LOG_MARK_REBUILDING) != 0;
    char path[MS_CONFIG_PATH_BYTES];
    const struct log_salvage_source source = {.read = corrupt_log_reader(config),
                                              .directory = path};
    struct log_salvage_options options = {
        .sources = &source,
        .source_count = 1,
        .base = {.term = base->meta.applied_term, .index = base->meta.applied}};
    struct log_salvage_result salvaged;
    struct ms_log_loss loss;
    bool is_vote_safe;

    MS_TRY(source_path(config, mark, path, err));
    MS_TRY(log_salvage_run(&options, &salvaged, err));
    if (salvaged.corruption.status != MS_OK && (mark->record.flags & LOG_MARK_CORRUPT) != 0) {
        corruption = &salvaged.corruption;
    } else if (corruption->status == MS_EIO && is_intact(config, path, mark, &salvaged)) {
        /* A write has failed, or a read that succeeds now. */
        *err = *corruption;
        return err->status;
    }
    is_vote_safe = log_recovery_assess(mark, &salvaged, &loss);
    if (!is_vote_safe || (loss.end.index != 0 && (mark->record.flags & LOG_MARK_HAS_PEERS) == 0)) {
        return reject(is_vote_safe, &salvaged, corruption, err);
    }
    if (!is_kept) {
        MS_TRY(corrupt_log_keep(config, mark, NULL, loss.end.index != 0, err));
    }
    mark->record.loss = loss;
    log_mark_set_flag(mark, LOG_MARK_REBUILDING, true);
    /* An exact mark stays exact, even if the power fails before the log is in use again. */
    log_mark_set_flag(mark, LOG_MARK_CLOSED, mark->is_exact);
    MS_TRY(log_mark_sync(mark, err));
    MS_TRY(corrupt_log_path(config, mark->record.generation, path, err));
    MS_TRY(replace_store(config, mark, base, &options, &salvaged, err));
    report(config, mark, path, corruption);
    return MS_OK;
}
