/*
 * Creates and removes the empty state that stands in for a corrupt one.
 */
#include "storaged/recovery/placeholder.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/conf_state.h"
#include "common/file.h"
#include "common/log.h"
#include "common/version.h"
#include "storaged/disk/io.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/engine/state_epochs.h"
#include "storaged/engine/version_record.h"
#include "storaged/rocks/setup.h"

static bool has_other_voter(const struct engine_snapshot_info *info, node_id self)
{
    struct ms_conf_state conf;

    if (ms_conf_state_decode(info->conf, info->conf_bytes, &conf) != MS_OK) {
        return false;
    }
    for (uint32_t i = 0; i < conf.member_count; i++) {
        if (conf.members[i].id != self && (conf.members[i].flags & MS_CONF_VOTER) != 0) {
            return true;
        }
    }
    return false;
}

int placeholder_install(struct engine *engine, const struct engine_snapshot_info *info,
                        struct ms_err *err)
{
    struct engine_snapshot_info empty = *info;
    struct engine_sink sink;
    int rc = engine_install_begin(engine, &sink, err);

    empty.meta.keys = 0;
    empty.compacted_to = empty.meta.compact_revision;
    if (rc == MS_OK) {
        rc = version_record_export(&sink, info->cluster_version, err);
    }
    return rc == MS_OK ? engine_install_finish(engine, &empty, err) : rc;
}

static int create(const struct ms_config *config, const struct engine_snapshot_info *info,
                  struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    struct state_dir *dir = NULL;
    struct engine *engine = NULL;
    int rc = node_dirs_path(config, NODE_DIR_PLACEHOLDER, path, err);

    if (rc == MS_OK) {
        rc = rocks_setup_open_state_dir(config, path, &dir, err);
    }
    if (rc == MS_OK) {
        rc = state_dir_reset(dir, &engine, err);
    }
    if (rc == MS_OK) {
        rc = placeholder_install(engine, info, err);
    }
    engine_close(engine);
    state_dir_close(dir, false);
    return rc;
}

void placeholder_describe(struct engine *corrupt, uint32_t cluster_version,
                          struct engine_snapshot_info *out)
{
    *out = (struct engine_snapshot_info){.cluster_version = cluster_version};
    engine_meta(corrupt, &out->meta);
    if (engine_conf(corrupt, out->conf, &out->conf_bytes, NULL) != MS_OK) {
        out->conf_bytes = 0;
    }
}

bool placeholder_is_used(const struct quarantine *quarantine)
{
    return quarantine->has_placeholder && quarantine->index == 0;
}

bool placeholder_begin(const struct ms_config *config, const struct engine_snapshot_info *corrupt,
                       struct quarantine *quarantine, const struct ms_err *cause)
{
    const struct quarantine next = {
        .is_active = true, .has_placeholder = true, .is_copy = quarantine->is_copy};
    struct ms_err err = {.status = MS_OK};

    if (placeholder_is_used(quarantine) || corrupt->cluster_version < MS_CLUSTER_VERSION_2 ||
        !has_other_voter(corrupt, config->id)) {
        return false;
    }
    if ((config->storage != MS_STORAGE_MEMORY && create(config, corrupt, &err) != MS_OK) ||
        quarantine_store(config, &next, &err) != MS_OK) {
        ms_log_err(MS_LOG_ERROR, "cannot begin the repair of the corrupt state", &err);
        return false;
    }
    *quarantine = next;
    ms_log_err(MS_LOG_ERROR,
               "this member's state is corrupt; it stops serving and will be rebuilt from the "
               "leader's snapshot",
               cause);
    return true;
}

int placeholder_remove(const struct ms_config *config, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    uint64_t newest;
    int dir_fd;
    int rc = node_dirs_path(config, NODE_DIR_PLACEHOLDER, path, err);

    if (rc != MS_OK) {
        return rc;
    }
    dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0) {
        return errno == ENOENT ? MS_OK : DISK_IO_ERROR(err, "cannot open %s", path);
    }
    rc = state_epochs_scan(dir_fd, true, 0, &newest, err);
    ms_file_close(dir_fd);
    return rc == MS_OK && rmdir(path) != 0 ? DISK_IO_ERROR(err, "cannot remove %s", path) : rc;
}
