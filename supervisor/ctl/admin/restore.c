/*
 * The command `metastorectl restore`.
 *
 * The command builds the data directory under a temporary name next to its final location, and
 * holds the same lock that a node would hold. The directory is renamed once it is complete and
 * durable. The offline helper (see offline.h) writes the storage files.
 *
 * A target directory that already exists may be a mount point. The files are then built in a
 * subdirectory of it and moved up.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/dir.h"
#include "common/exit_codes.h"
#include "common/file.h"
#include "common/identity_file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/ctl/admin/commands.h"
#include "supervisor/ctl/admin/file_owner.h"
#include "supervisor/ctl/admin/offline.h"
#include "supervisor/ctl/admin/private.h"
#include "supervisor/ctl/admin/restore_config.h"
#include "supervisor/ctl/admin/restore_members.h"
#include "supervisor/ctl/admin/restore_source.h"
#include "supervisor/ctl/cli/progress.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/datadir/datadir.h"
#include "supervisor/datadir/directories.h"
#include "supervisor/datadir/members_file.h"
#include "supervisor/etcd/data_files.h"

/* Tolerated clock difference between machines. */
#define CLOCK_SLACK_S 60

struct restore {
    const struct arguments *arguments;
    const char *token;
    /*
     * Configuration of the new node. It contains the final name of the data directory, not the
     * temporary name.
     */
    struct ms_config config;
    struct source source;
    struct ms_cluster_keys keys; /* From --backup-key-file. */
    int signal_fd;
    struct offline offline;
    struct progress progress;
    struct ms_offline_request request;
    struct ms_offline_response event;
    /* Temporary directory in which the new node's data directory is built. */
    char work_dir[MS_CONFIG_PATH_BYTES];
    char parent[MS_CONFIG_PATH_BYTES]; /* Absolute path of --data-dir. */
    /*
     * Length of the longest prefix of `parent` that names a directory that already existed before
     * the restore.
     */
    size_t present_bytes;
    /*
     * True if work_dir is inside the node's directory. In that case, `parent` holds the path of the
     * node's directory.
     */
    bool is_inside;
    struct stat owner; /* Holds the user and group that will own the restored data directory. */
};

/* ---- configuration and target directory ------------------------------------------------------ */

static int check_build(const struct ms_config *config, struct ms_err *err)
{
#if MS_ROCKSDB
    (void)config;
    (void)err;
    return MS_OK;
#else
    bool wanted = config->storage == MS_STORAGE_ROCKSDB || config->raft_log == MS_RAFT_LOG_ROCKSDB;

    return wanted ? ms_err_set(err, MS_EUNAVAILABLE, 0,
                               "cannot use --storage rocksdb or --raft-log rocksdb: this build "
                               "does not include RocksDB")
                  : MS_OK;
#endif
}

/* Checks that the target directory is missing or empty. */
static int check_empty(const char *node_dir, struct ms_err *err)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, node_dir);
    int rc = MS_OK;

    if (dir.error == ENOENT) {
        return MS_OK;
    }
    while (rc == MS_OK && ms_dir_next(&dir)) {
        if (strcmp(dir.name, "lost+found") == 0 || strcmp(dir.name, DATADIR_RESTORE_NAME) == 0) {
            continue;
        }
        rc = ms_err_set(err, MS_EEXIST, 0,
                        "%s exists and is not empty; restore can only create a new data directory",
                        node_dir);
    }
    return ms_dir_close(&dir, rc, node_dir, err);
}

/*
 * Determines the owner of the restored files. The files get the owner of the node's directory,
 * DIR/N. If that directory does not exist, they get the owner of its nearest existing ancestor.
 */
static int find_owner(struct restore *restore, struct ms_err *err)
{
    char present[MS_CONFIG_PATH_BYTES];

    (void)snprintf(present, sizeof(present), "%.*s", (int)restore->present_bytes, restore->parent);
    if (stat(restore->config.node_dir, &restore->owner) != 0 &&
        stat(present, &restore->owner) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot determine the owner of %s", present);
    }
    return MS_OK;
}

/*
 * Derives two paths from the node's directory DIR/N, where N is the member id: the parent directory
 * DIR and the temporary directory DIR/.N.restore.
 */
static int name_directories(struct restore *restore, struct ms_err *err)
{
    const char *node_dir = restore->config.node_dir;
    const char *slash = strrchr(node_dir, '/'); /* node_dir is absolute, so it contains a slash. */
    int parent_bytes = (int)(slash - node_dir);
    struct stat st;

    /* The alternative path inside the node's directory has the same length. */
    if (!datadir_restore_path(node_dir, restore->work_dir)) {
        return ms_err_set(err, MS_EUSAGE, 0, "--data-dir: %s is too long", node_dir);
    }
    restore->is_inside = stat(node_dir, &st) == 0;
    if (restore->is_inside) {
        parent_bytes = (int)strlen(node_dir);
        (void)snprintf(restore->work_dir, sizeof(restore->work_dir), "%.*s/" DATADIR_RESTORE_NAME,
                       parent_bytes, node_dir);
    }
    (void)snprintf(restore->parent, sizeof(restore->parent), "%.*s",
                   parent_bytes > 0 ? parent_bytes : 1, node_dir);
    /*
     * Find the nearest ancestor directory that already exists. If the restore fails, the cleanup
     * must not remove that directory.
     */
    restore->present_bytes = strlen(restore->parent);
    while (restore->present_bytes > 1) {
        char path[MS_CONFIG_PATH_BYTES];

        (void)snprintf(path, sizeof(path), "%.*s", (int)restore->present_bytes, restore->parent);
        if (lstat(path, &st) == 0) {
            break;
        }
        slash = strrchr(path, '/');
        restore->present_bytes = slash > path ? (size_t)(slash - path) : 1;
    }
    return find_owner(restore, err);
}

/* ---- restoring ------------------------------------------------------------------------------- */

static void on_progress(void *ctx, const struct ms_offline_response *event)
{
    struct restore *restore = ctx;

    progress_show(&restore->progress, event->text, event->done_bytes, event->total_bytes);
}

/*
 * Reports corrupt files in the data directory that is being restored from. The restore continues
 * without those files. Also reports the warnings about etcd's data.
 */
static void on_finding(void *ctx, const struct ms_offline_response *event)
{
    struct restore *restore = ctx;

    if (event->state == MS_OFFLINE_CORRUPT) {
        progress_end(&restore->progress);
        (void)fprintf(stderr, "corrupt: %s: %s\n", event->name, event->text);
    } else if (event->state == MS_OFFLINE_NOTICE &&
               strcmp(event->part, MS_OFFLINE_PART_ETCD) == 0) {
        progress_end(&restore->progress);
        (void)fprintf(stderr, "warning: %s\n", event->text);
    }
}

static int run_request(void *ctx, const struct ms_offline_request *request, int fd,
                       struct ms_offline_response *done, struct ms_err *err)
{
    struct restore *restore = ctx;
    const struct offline_events events = {.progress = on_progress,
                                          .finding = on_finding,
                                          .ctx = restore,
                                          .signal_fd = restore->signal_fd};
    int rc;

    progress_begin(&restore->progress);
    rc = offline_run(&restore->offline, request, fd, &events, done, err);
    progress_end(&restore->progress);
    return rc;
}

/*
 * Warns if the system clock is earlier than the modification time of the restore source or of this
 * executable. A restored cluster derives its new revisions from the current time, so a clock that
 * is behind could make it reuse revisions of the old cluster.
 */
static void warn_if_clock_behind(const struct source *source)
{
    const time_t limit = (time_t)(ms_clock_wall_ms() / 1000) + CLOCK_SLACK_S;
    struct stat file;

    if (((source->is_decrypted ? stat(source->name, &file) : fstat(source->fd, &file)) == 0 &&
         file.st_mtime > limit) ||
        (stat("/proc/self/exe", &file) == 0 && file.st_mtime > limit)) {
        (void)fprintf(stderr,
                      "warning: this machine's clock is behind, so revisions from an earlier "
                      "restore may be reused; set the clock and restore again\n");
    }
}

/*
 * Selects the backup file or data directory to restore from. Verifies all of that source's contents
 * before the restore creates anything.
 */
static int open_source(struct restore *restore, struct ms_err *err)
{
    char scratch_dir[MS_CONFIG_PATH_BYTES];
    const struct restore_source_env work = {
        .run = run_request,
        .ctx = restore,
        .scratch_dir = scratch_dir,
        .keys = &restore->keys,
        .signal_fd = restore->signal_fd,
        .etcd_wal_dir = arguments_has(restore->arguments, OPTION_ETCD_WAL_DIR)
                            ? restore->arguments->text[OPTION_ETCD_WAL_DIR]
                            : NULL};
    int rc;

    (void)snprintf(scratch_dir, sizeof(scratch_dir), "%.*s", (int)restore->present_bytes,
                   restore->parent);
    rc = restore_source_open_best(&work, restore->arguments->operands,
                                  (int)restore->arguments->operand_count, &restore->source, err);
    if (rc == MS_OK && restore->source.is_dir && restore->request.conf.member_count > 1) {
        rc = ms_err_set(err, MS_EUSAGE, 0,
                        "--cluster must list only one member when restoring from the data dir "
                        "%s; add the other members afterwards",
                        restore->source.name);
    }
    if (rc == MS_OK && restore->source.is_etcd) {
        rc = restore_members_check(restore->arguments, &restore->source,
                                   restore->request.conf.member_count, err);
    }
    /*
     * The warning applies only to an etcd data directory, not to an etcd snapshot file. A snapshot
     * file is recognized by its cluster ID of 0.
     */
    if (rc == MS_OK && restore->source.is_etcd && restore->source.info.cluster_id != 0 &&
        restore->request.conf.member_count > 1) {
        (void)fprintf(stderr, "warning: restore all members from copies of this one etcd member's "
                              "data; members that are restored from different data get different "
                              "cluster ids and cannot form a cluster\n");
    }
    if (rc == MS_OK && !arguments_has(restore->arguments, OPTION_KEEP_REVISION)) {
        warn_if_clock_behind(&restore->source);
    }
    return rc;
}

/*
 * Removes the temporary directory left by an interrupted restore. Returns MS_EBUSY if that restore
 * is still running.
 */
static int remove_leftover(const char *work_dir, struct ms_err *err)
{
    struct datadir_info info = {.lock_fd = -1};
    int rc = datadir_inspect(work_dir, &info, err);

    ms_file_close(info.lock_fd);
    if (rc == MS_EBUSY) {
        return ms_err_set(err, MS_EBUSY, 0, "another restore is running in %s", work_dir);
    }
    return directories_remove(work_dir, err);
}

/* Removes the parent directories that this restore created, if they are empty. */
static void remove_parents(const struct restore *restore)
{
    char path[MS_CONFIG_PATH_BYTES];

    memcpy(path, restore->parent, sizeof(path));
    while (strlen(path) > restore->present_bytes && rmdir(path) == 0) {
        *strrchr(path, '/') = '\0';
    }
}

static int move_up(const struct restore *restore, const char *name, struct ms_err *err)
{
    char from[MS_CONFIG_PATH_BYTES + NAME_MAX + 1];
    char to[MS_CONFIG_PATH_BYTES + NAME_MAX + 1];

    (void)snprintf(from, sizeof(from), "%s/%s", restore->work_dir, name);
    (void)snprintf(to, sizeof(to), "%s/%s", restore->parent, name);
    return rename(from, to) == 0 ? datadir_sync(restore->parent, err)
                                 : ms_err_set(err, MS_EIO, errno, "cannot rename %s", from);
}

/*
 * Moves the restored files from work_dir to its parent. The identity file is moved last, because a
 * node rejects the directory as unfinished until that file is present.
 */
static int move_all_up(const struct restore *restore, struct ms_err *err)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, restore->work_dir);
    int rc = check_empty(restore->parent, err);

    while (rc == MS_OK && ms_dir_next(&dir)) {
        if (strcmp(dir.name, MS_IDENTITY_FILE_NAME) != 0) {
            rc = move_up(restore, dir.name, err);
        }
    }
    rc = ms_dir_close(&dir, rc, restore->work_dir, err);
    if (rc == MS_OK) {
        rc = move_up(restore, MS_IDENTITY_FILE_NAME, err);
    }
    return rc == MS_OK ? directories_remove(restore->work_dir, err) : rc;
}

static int rename_into_place(const struct restore *restore, struct ms_err *err)
{
    int rc = datadir_sync(restore->work_dir, err);

    if (rc != MS_OK) {
        return rc;
    }
    if (restore->is_inside) {
        return move_all_up(restore, err);
    }
    if (rename(restore->work_dir, restore->config.node_dir) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot rename %s to %s", restore->work_dir,
                          restore->config.node_dir);
    }
    return datadir_sync(restore->parent, err);
}

/* Builds the data directory and renames it into place. Cleans up on failure. */
static int build_data_dir(struct restore *restore, struct ms_err *err)
{
    struct ms_config *config = &restore->request.config;
    struct datadir datadir = {.dir_fd = -1, .lock_fd = -1, .log_lock_fd = -1};
    char sibling[MS_CONFIG_PATH_BYTES];
    struct stat st;
    int rc = remove_leftover(restore->work_dir, err);

    /* An interrupted restore worked next to the node's directory if that did not exist yet. */
    if (rc == MS_OK && restore->is_inside &&
        datadir_restore_path(restore->config.node_dir, sibling) && lstat(sibling, &st) == 0) {
        rc = remove_leftover(sibling, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    *config = restore->config;
    memcpy(config->node_dir, restore->work_dir, sizeof(config->node_dir));
    rc = datadir_open(config, &datadir, err);
    if (rc == MS_OK) {
        rc = datadir_write_used(&datadir, config, err);
    }
    if (rc == MS_OK && config->finds_id) {
        rc = members_file_write(config, err);
    }
    if (rc == MS_OK) {
        restore->request.work = MS_OFFLINE_RESTORE;
        rc = run_request(restore, &restore->request, restore->source.fd, &restore->event, err);
    }
    if (rc == MS_OK) {
        etcd_data_files_block(&restore->config, false, datadir.dir_fd);
        rc = file_owner_set(restore->work_dir, restore->present_bytes, &restore->owner, err);
    }
    if (rc == MS_OK) {
        rc = rename_into_place(restore, err);
    }
    if (rc != MS_OK) {
        /*
         * Stop the offline helper process before cleaning up, because the helper may still be
         * writing files.
         */
        offline_stop(&restore->offline);
        restore->offline.pid = 0;
        (void)directories_remove(restore->work_dir, NULL);
        remove_parents(restore);
    }
    datadir_close(&datadir);
    return rc;
}

/* Prints a note on the log entries that the node will apply when it starts. */
static int print_recovered_entries(const struct restore *restore)
{
    const struct ms_offline_response *info = &restore->event;
    int done = printf("entries %" PRIu64 " to %" PRIu64 " were recovered from the log of %s; the "
                      "node adds their writes to these keys when it starts\n",
                      info->index + 1, info->last_index, restore->source.name);

    if (done >= 0 && info->commit_index < info->last_index) {
        done = printf("entries %" PRIu64 " to %" PRIu64 " are not known to be committed, but may "
                      "have been acknowledged; their writes are kept%s\n",
                      info->commit_index + 1, info->last_index,
                      restore->request.keep_revision != 0 ? "" : " and get new revisions");
    }
    return done < 0
               ? done
               : printf("any later writes are lost, unless another surviving member has them\n");
}

static void warn_about_reused_revisions(const struct restore *restore)
{
    if (restore->request.min_revision == 0 && restore->request.keep_revision == 0 &&
        restore->event.is_ahead_of_clock != 0) {
        (void)fprintf(stderr,
                      "warning: the revision or term of %s is ahead of this machine's clock, so "
                      "revisions from an earlier restore may be reused; if this data was restored "
                      "before, restore it again with --min-revision set to the highest revision "
                      "that clients may have seen\n",
                      restore->source.name);
    }
}

static int report(const struct restore *restore, struct ms_err *err)
{
    const struct ms_offline_response *event = &restore->event;
    char cluster[32];
    json_t *info;
    int done;

    warn_about_reused_revisions(restore);
    (void)snprintf(cluster, sizeof(cluster), "%016" PRIx64, event->cluster_id);
    if (arguments_has(restore->arguments, OPTION_JSON)) {
        info = json_pack(
            "{s:I, s:o, s:o, s:I, s:I, s:I, s:I, s:I, s:s}", "id", (json_int_t)restore->config.id,
            "dir", ctl_json_name(restore->config.node_dir), "source",
            ctl_json_name(restore->source.name), "index", (json_int_t)event->index, "last_index",
            (json_int_t)event->last_index, "term", (json_int_t)event->term, "revision",
            (json_int_t)event->revision, "keys", (json_int_t)event->keys, "cluster_id", cluster);
        done = ctl_json_print(info);
        json_decref(info);
    } else {
        done = printf("restored node %" PRIu64 " in %s: index %" PRIu64 ", term %" PRIu64 ", "
                      "revision %" PRIu64 ", %" PRIu64 " keys, new cluster id %s\n",
                      restore->config.id, restore->config.node_dir, event->index, event->term,
                      event->revision, event->keys, cluster);
        if (done >= 0 && restore->source.info.last_index > event->index) {
            done = print_recovered_entries(restore);
        }
    }
    if (done < 0 || fflush(stdout) != 0) {
        return ms_err_set(err, MS_EIO, errno,
                          "the restore succeeded, but printing the result failed");
    }
    return MS_OK;
}

static int run(struct restore *restore, struct ms_err *err)
{
    int rc = restore_config_load(restore->arguments, &restore->config, &restore->request.conf, err);

    if (rc == MS_OK) {
        rc = check_build(&restore->config, err);
    }
    if (rc == MS_OK) {
        rc = name_directories(restore, err);
    }
    if (rc == MS_OK) {
        rc = check_empty(restore->config.node_dir, err);
    }
    if (rc == MS_OK && arguments_has(restore->arguments, OPTION_BACKUP_KEY_FILE)) {
        rc = backup_keys_load(restore->arguments->text[OPTION_BACKUP_KEY_FILE], false,
                              &restore->keys, err);
    }
    if (rc == MS_OK) {
        rc = ctl_signals_open(&restore->signal_fd, err);
    }
    if (rc == MS_OK) {
        rc = offline_start(&restore->offline, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    rc = open_source(restore, err);
    if (rc == MS_OK) {
        (void)snprintf(restore->request.file, sizeof(restore->request.file), "%s",
                       restore->source.name);
        (void)snprintf(restore->request.token, sizeof(restore->request.token), "%s",
                       restore->token);
        restore->request.digest = restore->source.info.digest;
        restore->request.commit_index = restore->source.info.commit_index;
        restore->request.commit_term = restore->source.info.commit_term;
        restore->request.min_revision = restore->arguments->number[OPTION_MIN_REVISION];
        restore->request.keep_revision = arguments_has(restore->arguments, OPTION_KEEP_REVISION);
        rc = build_data_dir(restore, err);
    }
    return rc == MS_OK ? report(restore, err) : rc;
}

/* ---- the command line ------------------------------------------------------------------------ */

int ctl_restore(const struct arguments *arguments)
{
    const enum option_id token_option =
        arguments_has(arguments, OPTION_INITIAL_TOKEN) ? OPTION_INITIAL_TOKEN : OPTION_TOKEN;
    const char *token = arguments_has(arguments, token_option) ? arguments->text[token_option] : "";
    struct restore *restore;
    struct ms_err err = {0};
    int rc;

    if (!arguments_has(arguments, OPTION_DATA_DIR) && !arguments_has(arguments, OPTION_NODE_DIR)) {
        return arguments_usage_error(arguments, "--data-dir is required");
    }
    if (strlen(token) >= MS_OFFLINE_TOKEN_BYTES) {
        return arguments_usage_error(arguments, "--token is too long");
    }
    if (arguments_has(arguments, OPTION_KEEP_REVISION) &&
        arguments_has(arguments, OPTION_MIN_REVISION)) {
        return arguments_usage_error(
            arguments, "--keep-revision and --min-revision contradict each other; give only one");
    }
    if (arguments_has(arguments, OPTION_ETCD_WAL_DIR) && arguments->operand_count > 1) {
        return arguments_usage_error(arguments, "--etcd-wal-dir allows only one source");
    }
    restore = calloc(1, sizeof(*restore));
    if (restore == NULL) {
        (void)ms_err_set(&err, MS_ENOMEM, 0, "out of memory");
        return ctl_failure(&err);
    }
    restore->arguments = arguments;
    restore->token = token;
    restore->source.fd = -1;
    restore->signal_fd = -1;
    rc = run(restore, &err);
    if (restore->offline.pid != 0) {
        offline_stop(&restore->offline);
    }
    ms_file_close(restore->source.fd);
    ms_file_close(restore->signal_fd);
    explicit_bzero(&restore->keys, sizeof(restore->keys));
    free(restore);
    if (rc == MS_EUSAGE) {
        return arguments_usage_error(arguments, err.text);
    }
    return rc == MS_OK ? MS_EXIT_OK : ctl_failure(&err);
}
