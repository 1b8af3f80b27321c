/*
 * Reads and writes the quarantine file, and saves a diverged state for the operator. quarantine.h
 * describes the steps.
 */
#include "storaged/divergence/quarantine.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/wire.h"
#include "common/node/disk_policy.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/dir.h"
#include "storaged/disk/io.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/engine/state_epochs.h"
#include "storaged/snapshot/writer.h"

#define FILE_BYTES 32

enum {
    FLAG_STATE_KEPT = 1,
    FLAG_PLACEHOLDER = 2,
    FLAG_ONLY_UNREADABLE = 8, /* Release 0.3.0 never sets this. */
};

static int open_node_dir(const struct ms_config *config, int *out_fd, struct ms_err *err)
{
    *out_fd = open(config->node_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return *out_fd < 0 ? DISK_IO_ERROR(err, "cannot open %s", config->node_dir) : MS_OK;
}

static int sync_node_dir(const struct ms_config *config, int dir_fd, struct ms_err *err)
{
    return fsync(dir_fd) != 0 ? DISK_IO_ERROR(err, "cannot fsync %s", config->node_dir) : MS_OK;
}

/* ---- the quarantine file ---- */

/* `bytes` is the buffer of `wire`. */
static void wire_file(struct ms_wire *wire, const uint8_t *bytes, struct quarantine *quarantine)
{
    uint64_t flags = (quarantine->is_state_kept ? FLAG_STATE_KEPT : 0) |
                     (quarantine->has_placeholder ? FLAG_PLACEHOLDER : 0) |
                     (quarantine->is_only_unreadable ? FLAG_ONLY_UNREADABLE : 0);

    MS_WIRE_U64(wire, &flags);
    MS_WIRE_U64(wire, &quarantine->index);
    MS_WIRE_U64(wire, &quarantine->term);
    ms_wire_constant(wire, XXH3_64bits(bytes, wire->used_bytes), 8);
    if (wire->is_reader) {
        quarantine->is_state_kept = (flags & FLAG_STATE_KEPT) != 0;
        quarantine->has_placeholder = (flags & FLAG_PLACEHOLDER) != 0;
        quarantine->is_only_unreadable = (flags & FLAG_ONLY_UNREADABLE) != 0;
    }
}

static struct quarantine read_file(int fd)
{
    struct quarantine loaded = {.is_active = true};
    uint8_t bytes[FILE_BYTES];
    const ssize_t len_bytes = ms_file_read_at(fd, bytes, sizeof(bytes), 0);
    struct ms_wire wire = ms_wire_reader(bytes, len_bytes > 0 ? (size_t)len_bytes : 0);

    wire_file(&wire, bytes, &loaded);
    return ms_wire_is_complete(&wire) ? loaded
                                      : (struct quarantine){.is_active = true, .is_unread = true};
}

int quarantine_load(const struct ms_config *config, struct quarantine *out, struct ms_err *err)
{
    bool is_copy;
    int dir_fd;
    int fd;
    int rc = MS_OK;

    MS_TRY(open_node_dir(config, &dir_fd, err));
    is_copy = faccessat(dir_fd, NODE_FILE_COPIED, F_OK, 0) == 0 || errno != ENOENT;
    fd = ms_file_open(dir_fd, NODE_FILE_QUARANTINE, O_RDONLY);
    if (fd < 0 && errno != ENOENT) {
        rc = DISK_IO_ERROR(err, "cannot read %s/" NODE_FILE_QUARANTINE, config->node_dir);
    } else {
        *out = fd >= 0 ? read_file(fd) : (struct quarantine){.is_active = false};
        out->is_copy = is_copy;
    }
    ms_file_close(fd);
    ms_file_close(dir_fd);
    return rc;
}

int quarantine_store(const struct ms_config *config, const struct quarantine *quarantine,
                     struct ms_err *err)
{
    uint8_t bytes[FILE_BYTES] = {0};
    struct ms_wire wire = ms_wire_writer(bytes, sizeof(bytes));
    int dir_fd;
    int rc = MS_OK;

    if (quarantine->is_unread && quarantine->index == 0) {
        return MS_OK;
    }
    MS_TRY(open_node_dir(config, &dir_fd, err));
    wire_file(&wire, bytes, (struct quarantine *)quarantine);
    if (!ms_file_replace(dir_fd, NODE_FILE_QUARANTINE, bytes, sizeof(bytes))) {
        rc = DISK_IO_ERROR(err, "cannot write %s/" NODE_FILE_QUARANTINE, config->node_dir);
    }
    ms_file_close(dir_fd);
    return rc;
}

int quarantine_end(const struct ms_config *config, struct quarantine *quarantine,
                   struct ms_err *err)
{
    int dir_fd;
    int rc;

    MS_TRY(open_node_dir(config, &dir_fd, err));
    if (renameat(dir_fd, NODE_FILE_QUARANTINE, dir_fd, NODE_FILE_COPIED) != 0) {
        rc = DISK_IO_ERROR(err, "cannot rename %s/" NODE_FILE_QUARANTINE, config->node_dir);
        goto out;
    }
    MS_TRY_GOTO(out, sync_node_dir(config, dir_fd, err));
    *quarantine = (struct quarantine){.is_copy = true};
out:
    ms_file_close(dir_fd);
    return rc;
}

int quarantine_set_copy(const struct ms_config *config, bool is_copy, struct ms_err *err)
{
    int dir_fd;
    int rc;

    MS_TRY(open_node_dir(config, &dir_fd, err));
    if (is_copy) {
        const int fd = openat(dir_fd, NODE_FILE_COPIED, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

        if (fd < 0) {
            rc = DISK_IO_ERROR(err, "cannot create %s/" NODE_FILE_COPIED, config->node_dir);
            goto out;
        }
        ms_file_close(fd);
    } else if (unlinkat(dir_fd, NODE_FILE_COPIED, 0) != 0 && errno != ENOENT) {
        rc = DISK_IO_ERROR(err, "cannot remove %s/" NODE_FILE_COPIED, config->node_dir);
        goto out;
    }
    rc = sync_node_dir(config, dir_fd, err);
out:
    ms_file_close(dir_fd);
    return rc;
}

bool quarantine_fits_log(struct log_store *log, raft_index index, raft_term term)
{
    struct log_state state;
    raft_term found = 0;

    log_store_state(log, &state);
    if (index == state.snapshot_index) {
        return term == state.snapshot_term;
    }
    return index > state.snapshot_index && log_store_term(log, index, &found, NULL) == MS_OK &&
           found == term;
}

/* ---- the diverged state ---- */

/* Context argument for produce_dump(). */
struct dump {
    const struct engine *engine;
    struct engine_snapshot *snapshot;
};

static int produce_dump(void *ctx, const struct snapshot_output *output, uint64_t *content_bytes,
                        struct ms_err *err)
{
    const struct dump *dump = ctx;

    return snapshot_writer_dump(dump->engine, dump->snapshot, output, content_bytes, err);
}

static int write_snapshot(const char *path, const struct engine *engine,
                          struct engine_snapshot *snapshot, const atomic_bool *cancel,
                          struct ms_err *err)
{
    struct snapshot_files *files = NULL;
    struct dump dump = {.engine = engine, .snapshot = snapshot};
    struct engine_snapshot_info info;
    struct snapshot_file file;
    int rc;

    MS_TRY(snapshot_files_open(path, &files, err));
    engine_snapshot_info(engine, snapshot, &info);
    file = (struct snapshot_file){.index = info.meta.applied, .term = info.meta.applied_term};
    rc = snapshot_files_put(files, &file, cancel, produce_dump, &dump, err);
    snapshot_files_close(files);
    return rc;
}

int quarantine_discard_kept(const struct ms_config *config, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    uint64_t newest;
    int dir_fd = -1;
    int rc;

    MS_TRY(node_dirs_path(config, NODE_DIR_DIVERGED, path, err));
    MS_TRY(disk_dir_open(path, &dir_fd, err));
    MS_TRY_GOTO(out, state_epochs_scan(dir_fd, true, 0, &newest, err));
    rc = ms_dir_remove_files(dir_fd, NULL, path, err);
out:
    ms_file_close(dir_fd);
    return rc;
}

int quarantine_keep_state(const struct ms_config *config, const struct engine *engine,
                          struct engine_snapshot *snapshot, uint64_t state_bytes,
                          const atomic_bool *cancel, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    int dir_fd = -1;
    int rc;

    MS_TRY(node_dirs_path(config, NODE_DIR_DIVERGED, path, err));
    MS_TRY(disk_dir_open(path, &dir_fd, err));
    if (!ms_disk_fits(MS_DISK_STATE_COPY, state_bytes, disk_dir_free_bytes(dir_fd))) {
        rc = ms_err_set(err, MS_ENOSPC, 0, "not enough disk space in %s", path);
    } else {
        rc = write_snapshot(path, engine, snapshot, cancel, err);
    }
    ms_file_close(dir_fd);
    return rc;
}

int quarantine_keep_file(const struct ms_config *config, const struct snapshot_file *file,
                         struct ms_err *err)
{
    char name[SNAPSHOT_NAME_BYTES];
    char from[sizeof(NODE_DIR_SNAPSHOTS) + SNAPSHOT_NAME_BYTES];
    char to[sizeof(NODE_DIR_DIVERGED) + SNAPSHOT_NAME_BYTES];
    int dir_fd;
    int rc = MS_OK;

    MS_TRY(open_node_dir(config, &dir_fd, err));
    snapshot_files_name(file, name);
    (void)snprintf(from, sizeof(from), NODE_DIR_SNAPSHOTS "/%s", name);
    (void)snprintf(to, sizeof(to), NODE_DIR_DIVERGED "/%s", name);
    if (linkat(dir_fd, from, dir_fd, to, 0) != 0) {
        rc = DISK_IO_ERROR(err, "cannot create %s/%s", config->node_dir, to);
    }
    ms_file_close(dir_fd);
    return rc;
}

int quarantine_keep_database(const struct ms_config *config, const char *path, struct ms_err *err)
{
    char to[sizeof(NODE_DIR_DIVERGED) + NAME_MAX + 1];
    int dir_fd;
    int rc;

    MS_TRY(quarantine_discard_kept(config, err));
    MS_TRY(open_node_dir(config, &dir_fd, err));
    (void)snprintf(to, sizeof(to), NODE_DIR_DIVERGED "%s", strrchr(path, '/'));
    if (renameat(AT_FDCWD, path, dir_fd, to) != 0) {
        rc = DISK_IO_ERROR(err, "cannot move %s to %s", path, to);
    } else {
        rc = sync_node_dir(config, dir_fd, err);
    }
    ms_file_close(dir_fd);
    return rc;
}

static int remove_states(int dir_fd, struct ms_err *err)
{
    const int fd = openat(dir_fd, NODE_DIR_ROCKS_STATE, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    uint64_t newest;
    int rc;

    if (fd < 0) {
        return DISK_IO_ERROR(err, "cannot open %s", NODE_DIR_ROCKS_STATE);
    }
    MS_TRY_GOTO(out, state_epochs_scan(fd, true, 0, &newest, err));
    if (fsync(fd) != 0) {
        rc = DISK_IO_ERROR(err, "cannot fsync %s", NODE_DIR_ROCKS_STATE);
    }
out:
    ms_file_close(fd);
    return rc;
}

int quarantine_move_state(const struct ms_config *config, struct ms_err *err)
{
    int dir_fd;
    int rc;

    MS_TRY(open_node_dir(config, &dir_fd, err));
    if (renameat(dir_fd, NODE_DIR_ROCKS_STATE, dir_fd, NODE_DIR_DIVERGED) != 0) {
        if (errno == ENOTEMPTY || errno == EEXIST) {
            MS_TRY_GOTO(out, remove_states(dir_fd, err));
        } else if (errno != ENOENT) {
            rc = DISK_IO_ERROR(err, "cannot rename %s/" NODE_DIR_ROCKS_STATE, config->node_dir);
            goto out;
        }
    }
    rc = sync_node_dir(config, dir_fd, err);
out:
    ms_file_close(dir_fd);
    return rc;
}
