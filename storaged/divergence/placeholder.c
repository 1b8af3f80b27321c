/*
 * Describes, creates and removes the empty state that stands in for a corrupt one.
 */
#include "storaged/divergence/placeholder.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/le.h"
#include "common/base/log.h"
#include "common/base/wire.h"
#include "common/node/conf_state.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/engine/state_epochs.h"
#include "storaged/engine/version_record.h"

#define CHECKSUM_BYTES 8
#define HEADER_BYTES   48
#define TRAILER_BYTES  16
#define RECORD_BYTES   (HEADER_BYTES + MS_CONF_STATE_BYTES_MAX + TRAILER_BYTES)

/* The offsets of the summary's two records. Release 0.3.0 uses only the first. */
#define STATE_OFFSET    0
#define RECEIVED_OFFSET RECORD_BYTES

/* ---- the summary ---- */

/* A record starts with an XXH3-64 of these fields. */
static void wire_summary(struct ms_wire *wire, struct engine_snapshot_info *info)
{
    MS_WIRE_U64(wire, &info->meta.applied);
    MS_WIRE_U64(wire, &info->meta.applied_term);
    MS_WIRE_U64(wire, &info->meta.revision);
    MS_WIRE_U64(wire, &info->meta.compact_revision);
    MS_WIRE_U32(wire, &info->cluster_version);
    MS_WIRE_U32(wire, &info->conf_bytes);
    if (ms_wire_require(wire, info->conf_bytes <= sizeof(info->conf))) {
        ms_wire_array(wire, info->conf, info->conf_bytes);
    }
}

/*
 * The trailer follows those fields. Release 0.3.0 neither reads nor overwrites it, so its checksum
 * is separate, and covers the whole `record`, which is the buffer of `wire`.
 */
static void wire_trailer(struct ms_wire *wire, const uint8_t *record, raft_index *flushed)
{
    MS_WIRE_U64(wire, flushed);
    ms_wire_constant(wire, XXH3_64bits(record, wire->used_bytes), CHECKSUM_BYTES);
}

static int write_summary(const struct ms_config *config, const uint8_t *data, size_t len_bytes,
                         off_t offset, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    int rc = MS_OK;
    int fd;

    MS_TRY(node_dirs_path(config, MS_NODE_FILE_SUMMARY, path, err));
    /* Overwriting needs no free space. */
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
    if (fd < 0 || !ms_file_write_at(fd, data, len_bytes, offset)) {
        rc = DISK_IO_ERROR(err, "cannot write %s", path);
    }
    ms_file_close(fd);
    return rc;
}

/* Returns false after logging a failure. */
static bool write_info(const struct ms_config *config, struct engine_snapshot_info *info,
                       raft_index flushed, off_t offset)
{
    uint8_t data[RECORD_BYTES];
    struct ms_wire wire = ms_wire_writer(data + CHECKSUM_BYTES, sizeof(data) - CHECKSUM_BYTES);
    struct ms_err err;

    wire_summary(&wire, info);
    ms_le_put_u64(data, XXH3_64bits(wire.output, wire.used_bytes));
    wire_trailer(&wire, wire.output, &flushed);
    if (write_summary(config, data, CHECKSUM_BYTES + wire.used_bytes, offset, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot save the summary of the state", &err);
        return false;
    }
    return true;
}

void placeholder_write_summary(const struct ms_config *config, struct engine *engine)
{
    struct engine_snapshot_info info;
    struct engine_stats stats = {.durable_applied = 0};

    /* A new state has no membership yet, and a corrupt one must not spoil the last summary. */
    if (engine_conf(engine, info.conf, &info.conf_bytes, NULL) != MS_OK || info.conf_bytes == 0 ||
        version_record_load(engine, &info.cluster_version, NULL) != MS_OK) {
        return;
    }
    engine_meta(engine, &info.meta);
    if (engine_is_on_disk(engine)) {
        engine_stats(engine, &stats);
    }
    (void)write_info(config, &info, stats.durable_applied, STATE_OFFSET);
}

bool placeholder_save_header(const struct ms_config *config, struct engine_snapshot_info *header)
{
    return write_info(config, header, 0, RECEIVED_OFFSET) &&
           node_dirs_sync_summary(config->node_dir);
}

void placeholder_save_summary(const struct ms_config *config, struct engine *engine)
{
    placeholder_write_summary(config, engine);
    (void)node_dirs_sync_summary(config->node_dir);
}

/* `flushed` may be NULL, and is left unchanged if the record has no valid trailer. */
static bool read_info(const struct ms_config *config, struct engine_snapshot_info *out,
                      raft_index *flushed, off_t offset)
{
    uint8_t data[RECORD_BYTES];
    char path[MS_CONFIG_PATH_BYTES];
    const int fd = node_dirs_path(config, MS_NODE_FILE_SUMMARY, path, NULL) == MS_OK
                       ? ms_file_open(AT_FDCWD, path, O_RDONLY | O_NOFOLLOW)
                       : -1;
    const ssize_t got = fd < 0 ? -1 : ms_file_read_at(fd, data, sizeof(data), offset);
    struct engine_snapshot_info info = {0};
    raft_index trailer = 0;
    struct ms_wire wire;

    ms_file_close(fd);
    if (got < HEADER_BYTES) {
        return false;
    }
    wire = ms_wire_reader(data + CHECKSUM_BYTES, (size_t)got - CHECKSUM_BYTES);
    wire_summary(&wire, &info);
    if (wire.has_failed || ms_le_get_u64(data) != XXH3_64bits(wire.input, wire.used_bytes)) {
        return false;
    }
    *out = info;
    wire_trailer(&wire, wire.input, &trailer);
    if (flushed != NULL && !wire.has_failed) {
        *flushed = trailer;
    }
    return true;
}

bool placeholder_read_summary(const struct ms_config *config, struct engine_snapshot_info *out)
{
    return read_info(config, out, NULL, STATE_OFFSET);
}

raft_index placeholder_read_flushed(const struct ms_config *config)
{
    struct engine_snapshot_info ignored;
    raft_index flushed = 0;

    (void)read_info(config, &ignored, &flushed, STATE_OFFSET);
    return flushed;
}

/* Returns false if neither the summary nor the newest snapshot fits the log. */
static bool describe(const struct ms_config *config, struct log_store *log,
                     const struct snapshot_files *snapshots, struct engine_snapshot_info *out)
{
    struct snapshot_file file;

    if (placeholder_read_summary(config, out) &&
        quarantine_fits_log(log, out->meta.applied, out->meta.applied_term)) {
        return true;
    }
    if (read_info(config, out, NULL, RECEIVED_OFFSET) &&
        quarantine_fits_log(log, out->meta.applied, out->meta.applied_term)) {
        /* The repair's snapshot will overwrite that record, perhaps before the log reaches it. */
        (void)write_info(config, out, out->meta.applied, STATE_OFFSET);
        (void)node_dirs_sync_summary(config->node_dir);
        return true;
    }
    return snapshot_files_get(snapshots, 0, &file) == MS_OK &&
           quarantine_fits_log(log, file.index, file.term) &&
           snapshot_files_info(snapshots, &file, out, NULL) == MS_OK;
}

int placeholder_describe(const struct ms_config *config, struct log_store *log,
                         struct snapshot_files *snapshots, struct engine_snapshot_info *out,
                         struct ms_err *err)
{
    struct log_state state;

    log_store_state(log, &state);
    MS_TRY(snapshot_files_reinstate(snapshots, state.first_index - 1, state.last_index, err));
    if (describe(config, log, snapshots, out)) {
        return MS_OK;
    }
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "the state is corrupt, and so is %s/" MS_NODE_FILE_SUMMARY
                      ", which its repair needs; replace this member or restore a backup",
                      config->node_dir);
}

/* ---- the placeholder ---- */

static bool has_other_voter(const struct engine_snapshot_info *info, node_id self)
{
    struct ms_conf_state conf;

    return ms_conf_state_decode(info->conf, info->conf_bytes, &conf) == MS_OK &&
           ms_conf_state_has_other_voter(&conf, self);
}

int placeholder_install(struct engine *engine, const struct engine_snapshot_info *info,
                        struct ms_err *err)
{
    struct engine_snapshot_info empty = *info;
    struct engine_sink sink;

    empty.meta.keys = 0;
    empty.compacted_to = empty.meta.compact_revision;
    MS_TRY(engine_install_begin(engine, &sink, err));
    MS_TRY(version_record_export(&sink, info->cluster_version, err));
    return engine_install_finish(engine, &empty, err);
}

bool placeholder_is_unnecessary(const struct ms_config *config, struct log_store *log)
{
    struct log_state state;

    log_store_state(log, &state);
    return config->storage == MS_STORAGE_ROCKSDB && state.first_index == 1;
}

/* Returns why this member's state cannot be repaired, or NULL if it can. */
static const char *find_obstacle(const struct ms_config *config, struct log_store *log,
                                 const struct snapshot_files *snapshots)
{
    struct engine_snapshot_info info;

    if (placeholder_is_unnecessary(config, log)) {
        return NULL;
    }
    if (!describe(config, log, snapshots, &info)) {
        return "the file " MS_NODE_FILE_SUMMARY " is missing, corrupt or out of date";
    }
    return has_other_voter(&info, config->id) ? NULL : "the cluster has no other voter";
}

bool placeholder_is_used(const struct quarantine *quarantine)
{
    return quarantine->has_placeholder && quarantine->index == 0;
}

bool placeholder_hides_unreadable(const struct quarantine *quarantine)
{
    return placeholder_is_used(quarantine) && quarantine->is_only_unreadable;
}

bool placeholder_begin(const struct ms_config *config, struct log_store *log,
                       const struct snapshot_files *snapshots, struct quarantine *quarantine,
                       const struct ms_err *cause)
{
    const struct quarantine next = {.is_active = true,
                                    .has_placeholder = true,
                                    .is_only_unreadable =
                                        !quarantine->is_active || quarantine->index != 0,
                                    .is_unread = quarantine->is_unread,
                                    .is_copy = quarantine->is_copy};
    const char *obstacle = placeholder_is_used(quarantine) ? "the placeholder is corrupt too"
                                                           : find_obstacle(config, log, snapshots);
    struct ms_err err = {.status = MS_OK};

    if (obstacle != NULL) {
        ms_log(MS_LOG_ERROR,
               "the corrupt state cannot be repaired automatically; if the other members have a "
               "quorum, replace this member; otherwise restore a backup, or recover what is "
               "readable with `metastorectl restore --salvage`",
               MS_F_STR("reason", obstacle), MS_F_STR("dir", config->node_dir));
        return false;
    }
    if (quarantine_store(config, &next, &err) != MS_OK) {
        ms_log_err(MS_LOG_ERROR, "cannot begin the repair of the corrupt state", &err);
        return false;
    }
    *quarantine = next;
    ms_log_err(MS_LOG_ERROR,
               "this member's state is corrupt; it stops serving until its files are readable "
               "again, or it is rebuilt from its log or the leader's snapshot",
               cause);
    return true;
}

int placeholder_remove(const struct ms_config *config, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    uint64_t newest;
    int dir_fd;
    int rc;

    MS_TRY(node_dirs_path(config, NODE_DIR_PLACEHOLDER, path, err));
    dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0) {
        return errno == ENOENT ? MS_OK : DISK_IO_ERROR(err, "cannot open %s", path);
    }
    rc = state_epochs_scan(dir_fd, true, 0, &newest, err);
    ms_file_close(dir_fd);
    MS_TRY(rc);
    return rmdir(path) != 0 ? DISK_IO_ERROR(err, "cannot remove %s", path) : MS_OK;
}
