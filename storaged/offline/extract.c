/*
 * Finds the newest usable snapshot or RocksDB state in a data directory, and writes a backup that
 * contains this state and the log entries after it.
 */
#include "storaged/offline/extract.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "storaged/disk/io.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/offline/check_private.h"
#include "storaged/recovery/quarantine.h"
#include "storaged/snapshot/log_suffix.h"
#include "storaged/snapshot/writer.h"

/* Maximum entry data fetched by one log read. */
#define READ_BYTES (UINT64_C(1) << 20)

struct extract {
    struct check check;
    struct snapshot_writer *writer;
    int fd;
    off_t written;
};

static int write_out(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct extract *extract = ctx;
    const struct check_events *events = &extract->check.options->events;

    if (!ms_file_write_at(extract->fd, data, len_bytes, extract->written)) {
        return DISK_IO_ERROR(err, "cannot write the copy of the node's data");
    }
    extract->written += (off_t)len_bytes;
    events->progress(events->ctx, "copying", (uint64_t)extract->written, 0);
    return MS_OK;
}

/* Returns true if member `self` commits entries without any other member. */
static bool is_sole_voter(const struct ms_conf_state *conf, node_id self)
{
    bool is_voter = false;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        if ((conf->members[i].flags & (MS_CONF_VOTER | MS_CONF_VOTER_OUTGOING)) != 0) {
            if (conf->members[i].id != self) {
                return false;
            }
            is_voter = true;
        }
    }
    return is_voter;
}

struct commit_scan {
    raft_index last;
    bool found_conf_change;
};

static bool scan_entry(void *ctx, const struct log_entry *entry)
{
    struct commit_scan *scan = ctx;

    scan->last = entry->index;
    scan->found_conf_change = entry->type != MS_ENTRY_NORMAL;
    return !scan->found_conf_change;
}

/*
 * Sets *out to an index up to which the log is committed, or to 0. The commit index in the log can
 * lag. The entries of a sole voter, however, are committed as soon as they are durable, up to the
 * next membership change. `info` describes the state that the log continues.
 */
static int find_committed(const struct check *check, const struct engine_snapshot_info *info,
                          raft_index *out, struct ms_err *err)
{
    struct commit_scan scan = {.last = 0};
    uint8_t encoded[MS_CONF_STATE_BYTES_MAX];
    struct ms_conf_state conf;
    size_t conf_bytes = 0;
    int rc = log_store_conf(check->log, check->state.last_index, encoded, sizeof(encoded),
                            &conf_bytes, &scan.last, err);

    *out = 0;
    if (rc == MS_ENOENT || (rc == MS_OK && scan.last < check->base)) {
        scan.last = check->base;
        rc = ms_conf_state_decode(info->conf, info->conf_bytes, &conf);
    } else if (rc == MS_OK) {
        rc = ms_conf_state_decode(encoded, conf_bytes, &conf);
    } else {
        return rc;
    }
    if (rc != MS_OK || !is_sole_voter(&conf, check->options->config->id)) {
        return MS_OK; /* A node that has only begun to join has no configuration. */
    }
    while (rc == MS_OK && !scan.found_conf_change && scan.last < check->state.last_index) {
        const struct log_store_range range = {
            .low = scan.last + 1, .high = check->state.last_index + 1, .max_bytes = READ_BYTES};

        rc = log_store_entries(check->log, &range, scan_entry, &scan, err);
    }
    *out = scan.last;
    return rc;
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
    int rc = find_committed(&extract->check, &info, &committed, err);

    if (rc == MS_OK) {
        rc = snapshot_log_suffix_base(extract->check.log, &info, err);
    }
    if (rc == MS_OK) {
        rc = snapshot_writer_begin(extract->writer, &info, summary->engine_name, err);
    }
    snapshot_writer_sink(extract->writer, next);
    return rc == MS_OK ? snapshot_log_suffix_write(extract->check.log, &info, committed, next, err)
                       : rc;
}

/*
 * Writes a backup that consists of an empty state and the whole log. The log must still have all
 * entries, starting at index 1.
 */
static int write_log_only(struct extract *extract, struct ms_err *err)
{
    struct snapshot_summary *summary = calloc(1, sizeof(*summary));
    struct engine_sink sink;
    raft_index index;
    int rc;

    if (summary == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while copying the log");
    }
    rc = log_store_conf(extract->check.log, extract->check.state.last_index, summary->info.conf,
                        sizeof(summary->info.conf), &summary->info.conf_bytes, &index, err);
    if (rc == MS_OK || rc == MS_ENOENT) {
        rc = begin(extract, summary, &sink, err);
    }
    free(summary);
    return rc;
}

static int read_file(const char *path, const struct snapshot_verify_options *options,
                     struct snapshot_source *source, struct snapshot_summary *summary,
                     struct ms_err *err)
{
    int rc;

    source->fd = ms_file_open(AT_FDCWD, path, O_RDONLY | O_NOFOLLOW);
    if (source->fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot open %s", path);
    }
    rc = snapshot_verify(options, summary, err);
    (void)close(source->fd);
    return rc;
}

/*
 * Writes a backup of the state at `path`, including the log entries after the state's applied
 * index.
 */
static int write_state(struct extract *extract, const char *path, struct ms_err *err)
{
    struct snapshot_source source = {.fd = -1};
    const struct snapshot_input input = {
        .read = snapshot_source_read, .ctx = &source, .name = path};
    const struct snapshot_verify_options options = {
        .input = &input, .on_header = begin, .ctx = extract};
    struct snapshot_summary *summary = calloc(1, sizeof(*summary));
    int rc;

    if (summary == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while copying the state");
    }
#if MS_ROCKSDB
    if (strncmp(extract->check.base_name, NODE_DIR_ROCKS_STATE, strlen(NODE_DIR_ROCKS_STATE)) ==
        0) {
        rc = check_read_rocks_state(path, &options, summary, err);
        free(summary);
        return rc;
    }
#endif
    rc = read_file(path, &options, &source, summary, err);
    free(summary);
    return rc;
}

static int write_content(struct extract *extract, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    int rc;

    if (extract->check.base == 0) {
        return write_log_only(extract, err);
    }
    rc = node_dirs_path(extract->check.options->config, extract->check.base_name, path, err);
    return rc == MS_OK ? write_state(extract, path, err) : rc;
}

static int write_all(struct extract *extract, struct ms_err *err)
{
    const struct snapshot_output output = {.write = write_out, .ctx = extract};
    uint64_t content_bytes;
    int rc = snapshot_writer_create(&output, &extract->writer, err);

    if (rc == MS_OK) {
        rc = write_content(extract, err);
    }
    if (rc == MS_OK) {
        rc = snapshot_writer_finish(extract->writer, &content_bytes, err);
    }
    snapshot_writer_destroy(extract->writer);
    return rc;
}

int extract_run(const struct check_options *options, int fd, struct ms_err *err)
{
    struct extract extract = {.check = {.options = options}, .fd = fd};
    const struct check *check = &extract.check;
    struct quarantine quarantine;
    int rc = quarantine_load(options->config, &quarantine, err);

    if (rc == MS_OK && quarantine.is_active) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the state in %s has diverged from the other members; use another "
                          "member's directory, or delete the file " NODE_FILE_QUARANTINE
                          " in it to use this state anyway",
                          options->config->node_dir);
    }
    if (rc == MS_OK) {
        rc = check_parts(&extract.check, err);
    }
    if (rc == MS_OK && check->log == NULL) {
        rc = ms_err_set(err, MS_ECORRUPT, 0,
                        "%s has no readable log; the files in its " NODE_DIR_SNAPSHOTS
                        " directory can be used as backups instead",
                        options->config->node_dir);
    } else if (rc == MS_OK && check->base + 1 < check->state.first_index) {
        rc = ms_err_set(err, MS_ECORRUPT, 0,
                        "the log in %s begins at index %" PRIu64 ", but no valid snapshot or "
                        "state covers the earlier entries",
                        options->config->node_dir, check->state.first_index);
    }
    if (rc == MS_OK) {
        rc = write_all(&extract, err);
    }
    log_store_destroy(check->log);
    return rc;
}
