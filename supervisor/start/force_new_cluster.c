/*
 * Implements --force-new-cluster in a way that survives a crash. The new cluster's files are first
 * written to the directory BUILDING_NAME. Renaming that directory to BUILT_NAME commits the change.
 * Its files then replace the old ones in the data directory, in steps that are safe to repeat.
 */
#include "supervisor/start/force_new_cluster.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/config/initial_cluster.h"
#include "common/memdb/dirs.h"
#include "common/node/files.h"
#include "common/os/file.h"
#include "supervisor/datadir/directories.h"
#include "supervisor/datadir/log_owner.h"
#include "supervisor/datadir/members_file.h"
#include "supervisor/datadir/outdated.h"
#include "supervisor/datadir/removal.h"
#include "supervisor/datadir/succession.h"
#include "supervisor/datadir/wal_dir.h"
#include "supervisor/worker/helper.h"

#define MARKER_NAME   "force-new-cluster"
#define BUILDING_NAME MARKER_NAME ".tmp"
#define BUILT_NAME    MARKER_NAME ".new"

static int set_exists(const struct start_context *start, const char *name, bool *out,
                      struct ms_err *err)
{
    struct stat st;

    *out = fstatat(start->datadir->dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0;
    return *out || errno == ENOENT ? MS_OK
                                   : ms_err_set(err, MS_EIO, errno, "cannot access %s/%s",
                                                start->config->node_dir, name);
}

static int remove_entry(const struct start_context *start, const char *name, struct ms_err *err)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/%s", start->config->node_dir, name);
    return directories_remove(path, err);
}

static int rename_entry(const struct start_context *start, const char *from, const char *to,
                        struct ms_err *err)
{
    if (renameat(start->datadir->dir_fd, from, start->datadir->dir_fd, to) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot rename %s/%s", start->config->node_dir, from);
    }
    return datadir_sync(start->config->node_dir, err);
}

static int create_marker(const struct start_context *start, struct ms_err *err)
{
    const int fd = openat(start->datadir->dir_fd, MARKER_NAME,
                          O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);

    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create %s/" MARKER_NAME,
                          start->config->node_dir);
    }
    (void)close(fd);
    return datadir_sync(start->config->node_dir, err);
}

/*
 * Writes this node's peer URLs for the new cluster to dst.
 *
 * Operators often omit the usual options when they force a new cluster, so the advertised URL may
 * be just etcd's default. In that case, the node keeps the URLs that it was first started with.
 */
static int own_urls(const struct ms_config *config, char dst[static MS_PEER_URL_BYTES],
                    struct ms_err *err)
{
    const bool is_default = strcmp(config->advertise_peer_urls, MS_ETCD_PEER_URL) == 0;
    struct ms_config_member member;

    for (uint64_t i = 0; is_default && ms_config_member_at(config, i, &member) == MS_OK; i++) {
        if (member.id == config->id) {
            memcpy(dst, member.peer_urls, strlen(member.peer_urls) + 1);
            return MS_OK;
        }
    }
    return ms_config_own_urls(config, dst) == MS_OK
               ? MS_OK
               : ms_err_set(err, MS_EINVAL, 0, "this node has no peer URL");
}

/* ---- building the new files ---- */

/* Makes this node the only member of the new cluster in `request`. */
static int describe_cluster(struct ms_offline_request *request, struct ms_err *err)
{
    struct ms_conf_member *self = &request->conf.members[0];

    request->conf.member_count = 1;
    *self = (struct ms_conf_member){.id = request->config.id, .flags = MS_CONF_VOTER};
    return own_urls(&request->config, self->peer_url, err);
}

static int run_step(const struct start_context *start, struct ms_offline_request *request,
                    int backup_fd, struct ms_offline_response *done, struct ms_err *err)
{
    if (lseek(backup_fd, 0, SEEK_SET) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot seek in a file in %s",
                          start->config->node_dir);
    }
    return helper_run(start->program_fd, request, backup_fd, done, err);
}

/* Writes a backup of the data directory to backup_fd, and restores that backup into `work_dir`. */
static int copy_data(const struct start_context *start, struct ms_offline_request *request,
                     int backup_fd, const char work_dir[static MS_CONFIG_PATH_BYTES],
                     struct ms_err *err)
{
    struct ms_offline_response done = {0};
    int rc;

    request->config = *start->config;
    request->data_was_used = start->datadir->was_used;
    memcpy(request->file, start->config->node_dir, sizeof(request->file));
    MS_TRY(describe_cluster(request, err));
    request->work = MS_OFFLINE_EXTRACT;
    request->data_id = start->datadir->data_id;
    rc = run_step(start, request, backup_fd, &done, err);
    if (rc == MS_ECORRUPT) {
        const struct ms_err cause = *err;

        return ms_err_set(
            err, rc, 0,
            "cannot force a new cluster: %s; `metastorectl restore --salvage` recovers what is readable",
            cause.text);
    }
    MS_TRY(rc);
    request->work = MS_OFFLINE_CHECK_FILE;
    MS_TRY(run_step(start, request, backup_fd, &done, err));
    request->work = MS_OFFLINE_RESTORE;
    request->digest = done.digest;
    memcpy(request->config.node_dir, work_dir, sizeof(request->config.node_dir));
    MS_TRY(run_step(start, request, backup_fd, &done, err));
    if (done.is_ahead_of_clock != 0) {
        ms_log_plain(MS_LOG_WARN,
                     "the revision or term of the data is ahead of this machine's "
                     "clock, so revisions that only the old members had may be reused");
    }
    return predecessor_record(work_dir, &done, err);
}

static int build(const struct start_context *start, struct ms_err *err)
{
    struct ms_offline_request *request = calloc(1, sizeof(*request));
    char work_dir[MS_CONFIG_PATH_BYTES] = "";
    const int len =
        snprintf(work_dir, sizeof(work_dir), "%s/" BUILDING_NAME, start->config->node_dir);
    int backup_fd = -1;
    int rc;

    ms_log_plain(MS_LOG_WARN, "forcing a new cluster with this node as its only member");
    if (request != NULL && (size_t)len < sizeof(work_dir) && mkdir(work_dir, 0700) == 0) {
        backup_fd = ms_file_open_temporary(work_dir);
    }
    if (backup_fd < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot create a file in %s", work_dir);
    } else {
        rc = copy_data(start, request, backup_fd, work_dir, err);
    }
    ms_file_close(backup_fd);
    free(request);
    if (rc != MS_OK) {
        goto fail;
    }
    MS_TRY_GOTO(fail, datadir_sync(work_dir, err));
    return rename_entry(start, BUILDING_NAME, BUILT_NAME, err);
fail:
    /* Free the disk space. If this fails, the next start tries again. */
    (void)remove_entry(start, BUILDING_NAME, NULL);
    return rc;
}

/* ---- replacing the old files ---- */

/*
 * Fails if BUILT_NAME/name exists and is not a real directory. storaged could have put a symbolic
 * link there. If that link were moved into the data directory, the sandbox would give storaged
 * access to the link's target.
 */
static int check_built(const struct start_context *start, const char *name, struct ms_err *err)
{
    const int flags = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    const int built_fd = openat(start->datadir->dir_fd, BUILT_NAME, flags);
    const int fd = built_fd < 0 ? -1 : openat(built_fd, name, flags);
    int rc = MS_OK;

    if (fd < 0 && errno != ENOENT) {
        rc = ms_err_set(err, MS_EIO, errno,
                        "cannot install %s/" BUILT_NAME "/%s, which must be a directory and not a "
                        "link; unless you forced a new cluster, delete " BUILT_NAME,
                        start->config->node_dir, name);
    }
    ms_file_close(fd);
    ms_file_close(built_fd);
    return rc;
}

/*
 * Moves BUILT_NAME/`name` into the node's directory, replacing the old file or directory of that
 * name. Does nothing if BUILT_NAME/`name` does not exist, for example because it was already moved.
 */
static int replace_entry(const struct start_context *start, const char *name, struct ms_err *err)
{
    char built[NAME_MAX];
    char path[PATH_MAX];
    char old_log[PATH_MAX];
    bool has_old_log;
    bool exists = false;

    (void)snprintf(built, sizeof(built), BUILT_NAME "/%s", name);
    MS_TRY(set_exists(start, built, &exists, err));
    if (!exists) {
        return MS_OK;
    }
    /*
     * With --wal-dir, the old log is a symbolic link. Resolve it now, but delete its target only
     * after the new log is in place.
     */
    (void)snprintf(path, sizeof(path), "%s/%s", start->config->node_dir, name);
    has_old_log = log_owner_resolve(path, old_log);
    MS_TRY(remove_entry(start, name, err));
    MS_TRY(rename_entry(start, built, name, err));
    return has_old_log ? log_owner_remove_log(old_log, err) : MS_OK;
}

/* Makes the node forget the peer URLs of the old members. */
static int forget_members(struct ms_config *config, struct ms_err *err)
{
    struct ms_config_member self = {.id = config->id};

    MS_TRY(own_urls(config, self.peer_urls, err));
    if (!config->finds_id) {
        return MS_OK;
    }
    memset(config->members, 0, sizeof(config->members));
    (void)ms_config_add_member(config, &self); /* One member always fits. */
    config->join = 0;
    config->join_index = 0;
    return members_file_write(config, err);
}

static int install(const struct start_context *start, struct ms_err *err)
{
    static const char *const obsolete[] = {
        MS_MEMDB_FALLBACK_DIR,      MS_NODE_DIR_ROCKS_STATE, MS_NODE_DIR_PLACEHOLDER,
        MS_NODE_FILE_SHUTDOWN_COPY, MS_NODE_FILE_QUARANTINE, MS_NODE_FILE_COPIED,
        MS_NODE_FILE_SUMMARY,       MS_NODE_FILE_LOG_MARK,   MS_NODE_DIR_CORRUPT_LOG,
        MS_NODE_FILE_LOG_LOSS,      OUTDATED_FILE_NAME,      OUTDATED_COPY_NAME,
        REMOVAL_FILE_NAME,          SUPERSEDED_FILE_NAME};
    static const char *const replaced[] = {MS_NODE_DIR_SNAPSHOTS, MS_NODE_DIR_WAL,
                                           MS_NODE_DIR_ROCKS_LOG};

    for (size_t i = 0; i < sizeof(replaced) / sizeof(replaced[0]); i++) {
        MS_TRY(check_built(start, replaced[i], err));
    }
    MS_TRY(create_marker(start, err));
    for (size_t i = 0; i < sizeof(obsolete) / sizeof(obsolete[0]); i++) {
        MS_TRY(remove_entry(start, obsolete[i], err));
    }
    for (size_t i = 0; i < sizeof(replaced) / sizeof(replaced[0]); i++) {
        MS_TRY(replace_entry(start, replaced[i], err));
    }
    MS_TRY(replace_entry(start, PREDECESSOR_FILE_NAME, err));
    MS_TRY(datadir_renew_data_id(start->datadir, start->config, err));
    MS_TRY(forget_members(start->config, err));
    MS_TRY(rename_entry(start, BUILT_NAME, BUILDING_NAME, err));
    MS_TRY(remove_entry(start, BUILDING_NAME, err));
    return wal_dir_link(start->datadir, start->config, err);
}

int force_new_cluster_run(const struct start_context *start, struct ms_err *err)
{
    bool is_built = false;
    bool was_forced = false;
    bool has_data = false;

    MS_TRY(remove_entry(start, BUILDING_NAME, err));
    MS_TRY(set_exists(start, BUILT_NAME, &is_built, err));
    if (is_built) {
        MS_TRY(install(start, err));
    }
    MS_TRY(set_exists(start, MARKER_NAME, &was_forced, err));
    /*
     * The node counts as having data if storaged has created files or datadir.was_used is set.
     * was_used is not enough, because it is recorded only some time after the first data is
     * written.
     */
    MS_TRY(set_exists(start, MS_NODE_DIR_SNAPSHOTS, &has_data, err));
    if (!has_data) {
        MS_TRY(set_exists(start, MS_NODE_FILE_LOG_MARK, &has_data, err));
    }
    if (!start->config->force_new_cluster) {
        return was_forced ? remove_entry(start, MARKER_NAME, err) : MS_OK;
    }
    if (was_forced) {
        ms_log_plain(MS_LOG_WARN,
                     "ignoring --force-new-cluster, because the previous start had it too; remove "
                     "the option. To force a new cluster again, first start once without it");
        return MS_OK;
    }
    if (!has_data && !start->datadir->was_used) {
        ms_log_plain(MS_LOG_WARN, "ignoring --force-new-cluster, because this node has no data");
        return create_marker(start, err);
    }
    MS_TRY(build(start, err));
    return install(start, err);
}
