/*
 * Finds the newest usable snapshot or RocksDB state in a data directory, and writes a backup that
 * contains this state and the log entries after it.
 */
#include "storaged/offline/extract.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/node/quorum.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/quarantine.h"
#include "storaged/log/commit_hint.h"
#include "storaged/offline/check_private.h"
#include "storaged/snapshot/log_suffix.h"
#include "storaged/snapshot/writer.h"
#include "storaged/startup/corrupt_log.h"
#include "storaged/startup/replay_log.h"

/* Maximum entry data fetched by one log read. */
#define READ_BYTES (UINT64_C(1) << 20)

struct extract {
    const struct extract_source *source;
    struct snapshot_writer *writer;
    struct engine_sink sink; /* Sink of the writer. */
    int fd;
    off_t written;
};

static int write_out(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct extract *extract = ctx;
    const struct check_events *events = extract->source->events;

    if (!ms_file_write_at(extract->fd, data, len_bytes, extract->written)) {
        return DISK_IO_ERROR(err, "cannot write the copy of the node's data");
    }
    extract->written += (off_t)len_bytes;
    events->progress(events->ctx, "copying", (uint64_t)extract->written, 0);
    return MS_OK;
}

/* Sets *out to an index up to which the log is committed, or to 0. */
static int find_committed(const struct extract_source *source,
                          const struct engine_snapshot_info *info, raft_index *out,
                          struct ms_err *err)
{
    *out = MAX(source->committed, commit_hint_index(source->hint, source->log));
    return replay_log_raise_commit(source->log, source->member, info, out, err);
}

/* Sets *source->quorum as extract_run() describes. */
static int find_quorum(const struct extract_source *source, const struct engine_snapshot_info *info,
                       struct ms_err *err)
{
    struct ms_conf_state conf;
    uint32_t voter_count = 0;
    bool is_voter = false;
    bool is_joint = false;
    raft_index index;

    MS_TRY(replay_log_newest_conf(source->log, info, &conf, &index, err));
    for (const struct ms_conf_member *at = conf.members; at < conf.members + conf.member_count;
         at++) {
        voter_count += (at->flags & MS_CONF_VOTER) != 0 ? 1 : 0;
        is_voter |= (at->flags & MS_CONF_VOTER) != 0 && at->id == source->member;
        is_joint |= (at->flags & MS_CONF_VOTER_OUTGOING) != 0;
    }
    *source->quorum = is_voter && !is_joint ? ms_quorum(voter_count) : 0;
    return MS_OK;
}

/* Omits the log suffix of a state that is itself a backup. */
static int copy_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                       size_t value_bytes, struct ms_err *err)
{
    const struct engine_sink *sink = ctx;

    return snapshot_log_suffix_is_record(name)
               ? MS_OK
               : sink->record(sink->ctx, name, name_bytes, value, value_bytes, err);
}

static int copy_key(void *ctx, const uint8_t *key, size_t key_bytes, const struct engine_rev *revs,
                    size_t count, struct ms_err *err)
{
    const struct engine_sink *sink = ctx;

    return sink->key(sink->ctx, key, key_bytes, revs, count, err);
}

static int copy_change(void *ctx, const struct engine_change *change, struct ms_err *err)
{
    const struct engine_sink *sink = ctx;

    return sink->change(sink->ctx, change, err);
}

/*
 * Writes the snapshot header and the log suffix (the log entries after the state's applied index).
 * Sets *next to the sink that receives the state's content.
 */
static int begin(void *ctx, const struct snapshot_summary *summary, struct engine_sink *next,
                 struct ms_err *err)
{
    struct extract *extract = ctx;
    struct engine_snapshot_info info = summary->info;
    raft_index committed;

    MS_TRY(find_committed(extract->source, &info, &committed, err));
    if (extract->source->quorum != NULL) {
        MS_TRY(find_quorum(extract->source, &info, err));
    }
    MS_TRY(snapshot_log_suffix_base(extract->source->log, &info, err));
    MS_TRY(snapshot_writer_begin(extract->writer, &info, summary->engine_name, err));
    snapshot_writer_sink(extract->writer, &extract->sink);
    *next = (struct engine_sink){
        .record = copy_record, .key = copy_key, .change = copy_change, .ctx = &extract->sink};
    return snapshot_log_suffix_write(extract->source->log, &info, committed, &extract->sink, err);
}

/* Writes a backup that consists of an empty state and the whole log. */
static int write_log_only(struct extract *extract, struct snapshot_summary *summary,
                          struct ms_err *err)
{
    struct engine_sink sink;
    struct log_state log;
    raft_index index;
    int rc;

    log_store_state(extract->source->log, &log);
    rc = log_store_conf(extract->source->log, log.last_index, summary->info.conf,
                        sizeof(summary->info.conf), &summary->info.conf_bytes, &index, err);
    if (rc != MS_OK && rc != MS_ENOENT) {
        return rc;
    }
    return begin(extract, summary, &sink, err);
}

static int write_content(struct extract *extract, struct ms_err *err)
{
    const struct extract_source *source = extract->source;
    const struct snapshot_verify_options options = {.on_header = begin, .ctx = extract};
    struct snapshot_summary *summary = calloc(1, sizeof(*summary));
    int rc;

    if (summary == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while copying the state");
    }
    rc = source->state->kind == SAVED_STATE_NONE
             ? write_log_only(extract, summary, err)
             : saved_state_read(source->state, &options, summary, err);
    free(summary);
    return rc;
}

int extract_write(const struct extract_source *source, int fd, struct ms_err *err)
{
    struct extract extract = {.source = source, .fd = fd};
    const struct snapshot_output output = {.write = write_out, .ctx = &extract};
    uint64_t content_bytes;
    int rc;

    MS_TRY(snapshot_writer_create(&output, &extract.writer, err));
    MS_TRY_GOTO(out, write_content(&extract, err));
    rc = snapshot_writer_finish(extract.writer, &content_bytes, err);
out:
    snapshot_writer_destroy(extract.writer);
    return rc;
}

/* Returns MS_ECORRUPT unless the checked directory holds every entry that the node has stored. */
static int check_complete(const struct check *check, struct ms_err *err)
{
    const char *node_dir = check->options->config->node_dir;
    struct corrupt_log_sources known = {.count = 0};
    int rc;

    if (check->log == NULL) {
        return ms_err_set(err, MS_ECORRUPT, 0, "%s has no readable log", node_dir);
    }
    if (check->base + 1 < check->state.first_index) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the log in %s begins at index %" PRIu64 ", but no valid snapshot or "
                          "state covers the earlier entries",
                          node_dir, check->state.first_index);
    }
    MS_TRY_GOTO(
        out, corrupt_log_sources_add(&known, check->options->config, CORRUPT_LOG_UNREPAIRED, err));
    if (check->min_last_index > check->state.last_index ||
        ms_log_position_before(log_state_end(&check->state), known.stored)) {
        rc = ms_err_set(err, MS_ECORRUPT, 0,
                        "the log in %s has lost the entries after index %" PRIu64, node_dir,
                        check->state.last_index);
    }
out:
    corrupt_log_sources_fini(&known);
    return rc;
}

int extract_run(const struct check_options *options, int fd, uint64_t *quorum, struct ms_err *err)
{
    struct check check = {.options = options};
    struct saved_state state = {.kind = SAVED_STATE_NONE};
    struct extract_source source = {
        .state = &state, .member = options->config->id, .events = &options->events};
    struct quarantine quarantine;
    int rc;

    MS_TRY(quarantine_load(options->config, &quarantine, err));
    if (quarantine.is_active) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the state in %s has diverged from the other members; use another "
                          "member's directory, or delete the file " NODE_FILE_QUARANTINE
                          " in it to use this state anyway",
                          options->config->node_dir);
    }
    MS_TRY_GOTO(out, check_parts(&check, err));
    MS_TRY_GOTO(out, check_complete(&check, err));
    if (check.base != 0) {
        MS_TRY_GOTO(out, saved_state_locate(options->config, check.base_name, &state, err));
    }
    source.log = check.log;
    source.quorum = quorum;
    source.hint = commit_hint_read(options->config->node_dir, options->data_id);
    rc = extract_write(&source, fd, err);
out:
    log_store_destroy(check.log);
    return rc;
}
