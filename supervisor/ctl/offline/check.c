/*
 * The command `metastorectl check`.
 *
 * The command finds the node directories and locks them, so that no node can start during the
 * check. A child process, the offline helper, then reads the storage files (see offline.h), and the
 * command prints its findings. Nothing is modified.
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
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/exit_codes.h"
#include "common/node/identity_file.h"
#include "common/os/file.h"
#include "common/status/member_names.h"
#include "supervisor/ctl/cli/result.h"
#include "supervisor/ctl/offline/commands.h"
#include "supervisor/ctl/offline/restore_point.h"
#include "supervisor/datadir/datadir.h"
#include "supervisor/datadir/layout.h"
#include "supervisor/datadir/log_owner.h"
#include "supervisor/datadir/members_file.h"
#include "supervisor/datadir/outdated.h"

#define ROW "%-10s %-52s %-9s %s\n"

struct check {
    bool json;
    bool corrupt;
    struct restore_source_env env;
    struct ms_offline_request request;
    struct ms_offline_response event;
    json_t *nodes;    /* With --json, the results for all nodes. */
    json_t *findings; /* With --json, the findings for the current node. */
    bool incomplete;  /* True if part of the JSON output was lost for lack of memory. */
};

/* ---- output ---------------------------------------------------------------------------------- */

static const char *state_name(uint32_t state)
{
    switch ((enum ms_offline_state)state) {
    case MS_OFFLINE_OK:
        return "ok";
    case MS_OFFLINE_NOTICE:
        return "note";
    case MS_OFFLINE_CORRUPT:
        break;
    }
    return "CORRUPT";
}

/*
 * Appends the item to the array and takes over the caller's reference to the item. A NULL item
 * marks the output as incomplete.
 */
static void add(struct check *check, json_t *array, json_t *item)
{
    check->incomplete = json_array_append_new(array, item) != 0 || check->incomplete;
}

static void show(struct check *check, uint32_t state, const char *part, const char *name,
                 const char *text)
{
    check->corrupt = check->corrupt || state == MS_OFFLINE_CORRUPT;
    progress_end(&check->env.progress);
    if (!check->json) {
        (void)printf(ROW, part, name, state_name(state), text);
        return;
    }
    add(check, check->findings,
        json_pack("{s:s, s:o, s:s, s:o}", "part", part, "name", ctl_json_name(name), "state",
                  state == MS_OFFLINE_CORRUPT ? "corrupt" : state_name(state), "detail",
                  ctl_json_name(text)));
}

/* Starts the output for one checked path: prints a table heading, or begins a new JSON object. */
static void begin_rows(struct check *check, const char *path)
{
    if (check->json) {
        json_decref(check->findings);
        check->findings = json_array();
        add(check, check->nodes,
            json_pack("{s:o, s:O}", "dir", ctl_json_name(path), "findings", check->findings));
    } else {
        (void)printf("%s\n" ROW, path, "PART", "NAME", "STATE", "DETAIL");
    }
}

static void on_progress(void *ctx, const struct ms_offline_response *event)
{
    struct check *check = ctx;

    progress_show(&check->env.progress, event->text, event->done_bytes, event->total_bytes);
}

static void on_finding(void *ctx, const struct ms_offline_response *event)
{
    show(ctx, event->state, event->part, event->name, event->text);
}

static int run_request(struct check *check, enum ms_offline_work work, struct ms_err *err)
{
    const struct offline_events events = {.progress = on_progress,
                                          .finding = on_finding,
                                          .ctx = check,
                                          .signal_fd = check->env.monitor.cancel_fd};
    int rc;

    check->request.work = (uint32_t)work;
    progress_begin(&check->env.progress);
    rc = offline_run(&check->env.offline, &check->request, -1, &events, &check->event, err);
    progress_end(&check->env.progress);
    return rc;
}

/* ---- checking one directory or file ---------------------------------------------------------- */

/* Reports on the identity file and its copy. `summary` describes the identity. */
static void show_identity(struct check *check, const struct datadir_info *info, const char *summary)
{
    char text[MS_ERR_TEXT_BYTES + 64];

    if (info->corruption.status != MS_OK) {
        (void)snprintf(text, sizeof(text), "%s; the next startup restores it from the copy",
                       info->corruption.text);
        show(check, MS_OFFLINE_CORRUPT, "identity", MS_IDENTITY_FILE_NAME, text);
        show(check, MS_OFFLINE_OK, "identity", MS_IDENTITY_COPY_NAME, summary);
        return;
    }
    show(check, MS_OFFLINE_OK, "identity", MS_IDENTITY_FILE_NAME, summary);
    if (info->is_copy_corrupt) {
        show(check, MS_OFFLINE_CORRUPT, "identity", MS_IDENTITY_COPY_NAME,
             "unreadable or wrong checksum; the next startup replaces it");
    }
}

static int check_node_dir(struct check *check, const char *path, struct ms_err *err)
{
    struct ms_config *config = &check->request.config;
    struct datadir_info info;
    struct ms_err fault = {0};
    char text[128];
    int rc = datadir_inspect(path, &info, &fault);

    if (rc == MS_EBUSY || rc == MS_EIO || rc == MS_EVERSION) {
        return ms_err_set(err, rc, fault.sys_errno, "%s", fault.text);
    }
    begin_rows(check, path);
    if (rc != MS_OK) {
        /*
         * Stop here. The other checks need the storage engine and the log type, which are recorded
         * in the identity file.
         */
        show(check, MS_OFFLINE_CORRUPT, "identity", "identity", fault.text);
        return MS_OK;
    }
    (void)snprintf(text, sizeof(text), "node %s, data id %016" PRIx64 ", storage %s, raft-log %s%s",
                   MS_MEMBER(info.id), info.data_id,
                   info.storage == MS_STORAGE_ROCKSDB ? "rocksdb" : "memory",
                   info.raft_log == MS_RAFT_LOG_ROCKSDB ? "rocksdb" : "wal",
                   info.was_used ? ", with data" : ", new");
    show_identity(check, &info, text);
    rc = members_file_check(path, &fault);
    if (rc != MS_OK && rc != MS_ENOENT) {
        show(check, MS_OFFLINE_CORRUPT, "identity", "members", fault.text);
    }
    if (outdated_check(path, info.data_id, &fault) != MS_OK) {
        show(check, MS_OFFLINE_CORRUPT, "identity", OUTDATED_FILE_NAME, fault.text);
    }
    check->request.data_id = info.data_id;
    (void)snprintf(config->node_dir, sizeof(config->node_dir), "%s", path);
    config->storage = info.storage;
    config->raft_log = info.raft_log;
    check->request.data_was_used = info.was_used;
    MS_TRY_GOTO(out, log_owner_check(path, err));
    rc = run_request(check, MS_OFFLINE_CHECK_NODE, err);
out:
    ms_file_close(info.lock_fd);
    return rc;
}

/* Checks a backup or a segment. `row` is its name in a backup directory, or NULL. */
static int check_backup(struct check *check, const char *path, const char *row, int fd,
                        struct ms_err *err)
{
    const struct ms_offline_response *event = &check->event;
    struct ms_err fault = {0};
    char log[64] = "";
    char text[320];
    const int rc = restore_source_check(&check->env, path, fd, &check->event, &fault);

    if (rc != MS_OK && rc != MS_ECORRUPT) {
        return ms_err_set(err, rc, 0, "%s", fault.text);
    }
    if (row == NULL) {
        begin_rows(check, path);
        row = ".";
    }
    if (rc == MS_ECORRUPT) {
        show(check, MS_OFFLINE_CORRUPT, "backup", row, fault.text);
        return MS_OK;
    }
    if (event->is_segment != 0) {
        (void)snprintf(text, sizeof(text), "up to index %" PRIu64 ", revision %" PRIu64,
                       event->index, event->revision);
        show(check, MS_OFFLINE_OK, "segment", row, text);
        return MS_OK;
    }
    if (event->last_index > event->index) {
        (void)snprintf(log, sizeof(log), ", and the log to index %" PRIu64, event->last_index);
    }
    (void)snprintf(text, sizeof(text),
                   "index %" PRIu64 ", term %" PRIu64 ", revision %" PRIu64 ", %" PRIu64
                   " keys%s, format %" PRIu32 "%s%s, cluster %016" PRIx64 "%s",
                   event->index, event->term, event->revision, event->keys, log, event->format,
                   event->engine[0] != '\0' ? ", from " : "", event->engine, event->cluster_id,
                   check->env.keys.count > 0 ? ", encrypted" : "");
    show(check, MS_OFFLINE_OK, "backup", row, text);
    return MS_OK;
}

/*
 * Checks the etcd data at request.file, which the user knows as `path`. Returns MS_ENOENT, and
 * prints nothing, if it is not etcd data.
 */
static int check_etcd(struct check *check, const char *path, struct ms_err *err)
{
    int rc;

    (void)snprintf(check->request.scratch_dir, sizeof(check->request.scratch_dir), "%s",
                   ms_file_temporary_dir());
    MS_TRY(run_request(check, MS_OFFLINE_RECOGNIZE_ETCD, err));
    begin_rows(check, path);
    rc = run_request(check, MS_OFFLINE_READ_ETCD, err);
    if (rc == MS_ECORRUPT) {
        show(check, MS_OFFLINE_CORRUPT, MS_OFFLINE_PART_ETCD, ".", err->text);
        return MS_OK;
    }
    return rc;
}

/* Checks a local backup, or any S3 object. `row` is as for check_backup(). */
static int check_file(struct check *check, const char *path, const char *row, struct ms_err *err)
{
    int fd = -1;
    int rc;

    MS_TRY_GOTO(out, restore_source_fetch(&check->env, path, &fd, err));
    restore_source_name_descriptor(&check->request, fd);
    rc = s3_is_url(path) && row == NULL && check->env.keys.count == 0 ? check_etcd(check, path, err)
                                                                      : MS_ENOENT;
    rc = rc == MS_ENOENT ? check_backup(check, path, row, fd, err) : rc;
out:
    ms_file_close(fd);
    return rc;
}

/* Checks every file in a --backup-dir. A gap is corruption unless a later backup has closed it. */
static int check_backup_dir(struct check *check, const struct backup_dir *dir, struct ms_err *err)
{
    raft_index end = 0;       /* How far the series reaches from its first backup. */
    raft_index backed_up = 0; /* The index of its newest backup. */
    char path[PATH_MAX];

    begin_rows(check, dir->path);
    for (size_t i = 0; i < dir->count; i++) {
        const struct backup_name *file = &dir->files[i];
        const char *row = backup_dir_path(dir, file, path) + strlen(dir->path) + 1;

        if (end == 0 || !backup_name_same_series(file, file - 1)) {
            end = backed_up = file->is_segment ? 0 : file->index;
        }
        if (file->is_segment && file->sequence > end + 1) {
            show(check, file->sequence > backed_up + 1 ? MS_OFFLINE_CORRUPT : MS_OFFLINE_NOTICE,
                 "segment", row, "the backup or the entries before this segment are missing");
        }
        end = file->is_segment ? MAX(end, file->index) : end;
        backed_up = file->is_segment ? backed_up : file->index;
        MS_TRY(check_file(check, path, row, err));
    }
    return MS_OK;
}

/* ---- finding node directories ---------------------------------------------------------------- */

/*
 * Returns true if `path` looks like a node's directory, which is named DIR/N for member id N. The
 * identity file does not need to exist.
 */
static bool is_node_dir(const char *path)
{
    return layout_has_entry(path, "identity") || layout_has_entry(path, "lock") ||
           layout_has_entry(path, "wal");
}

/* Filter for scandir() that accepts names that are node ids. */
static int is_id(const struct dirent *entry)
{
    size_t len = strlen(entry->d_name);

    return len > 0 && entry->d_name[0] != '0' && strspn(entry->d_name, "0123456789") == len;
}

static int check_data_dir(struct check *check, const char *path, struct ms_err *err)
{
    struct dirent **entries = NULL;
    int count = scandir(path, &entries, is_id, versionsort);
    int node_count = 0;
    int rc = MS_OK;

    if (count < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read directory %s", path);
    }
    for (int i = 0; i < count; i++) {
        char node_dir[MS_CONFIG_PATH_BYTES];
        int len = snprintf(node_dir, sizeof(node_dir), "%s/%s", path, entries[i]->d_name);

        if (len > 0 && (size_t)len < sizeof(node_dir) && is_node_dir(node_dir)) {
            node_count++;
            MS_TRY_GOTO(out, check_node_dir(check, node_dir, err));
        }
    }
    if (node_count == 0) {
        rc = ms_err_set(err, MS_ENOENT, 0, "%s is not a data directory and does not contain one",
                        path);
    }
out:
    for (int i = 0; i < count; i++) {
        free(entries[i]);
    }
    free(entries);
    return rc;
}

static int check_path(struct check *check, const char *path, struct ms_err *err)
{
    char absolute[PATH_MAX];
    char member[MS_CONFIG_PATH_BYTES];
    const char *node_dir;
    struct stat st;
    int rc;

    if (realpath(path, absolute) == NULL || stat(absolute, &st) != 0) {
        return ms_err_set(err, MS_EIO, errno, "%s", path);
    }
    if (strlen(absolute) >= MS_CONFIG_PATH_BYTES) {
        return ms_err_set(err, MS_EINVAL, 0, "the path %s is too long", absolute);
    }
    /*
     * If a backup key was given, accept only an encrypted backup file. Any other input could have
     * been forged without the key.
     */
    if (check->env.keys.count > 0) {
        return S_ISREG(st.st_mode)
                   ? check_file(check, absolute, NULL, err)
                   : ms_err_set(err, MS_EINVAL, 0, "%s is not a regular file", path);
    }
    memcpy(check->request.file, absolute, strlen(absolute) + 1);
    rc = check_etcd(check, absolute, err);
    if (rc != MS_ENOENT) {
        return rc;
    }
    if (S_ISREG(st.st_mode)) {
        return check_file(check, absolute, NULL, err);
    }
    node_dir = layout_node_dir(absolute, member);
    return is_node_dir(node_dir) ? check_node_dir(check, node_dir, err)
                                 : check_data_dir(check, absolute, err);
}

static int print_result(struct check *check, struct ms_err *err)
{
    int done;

    if (check->incomplete) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    if (check->json) {
        json_t *whole = json_pack("{s:b, s:O}", "valid", !check->corrupt, "nodes", check->nodes);

        done = ctl_json_print(whole);
        json_decref(whole);
    } else {
        done = printf("%s\n", check->corrupt ? "corrupt" : "valid");
    }
    if (done < 0 || fflush(stdout) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot write the output");
    }
    return MS_OK;
}

static int run(struct check *check, const struct arguments *arguments, struct ms_err *err)
{
    const char *path = arguments->operands[0];
    struct backup_dir dir = {.count = 0};
    int rc;

    MS_TRY_GOTO(out, restore_source_init(&check->env, arguments, ms_file_temporary_dir(), err));
    MS_TRY_GOTO(out, restore_point_list(&check->env, path, &dir, err));
    if (dir.count > 0) {
        rc = check_backup_dir(check, &dir, err);
    } else {
        rc = s3_is_url(path) ? check_file(check, path, NULL, err) : check_path(check, path, err);
    }
out:
    backup_dir_close(&dir);
    restore_source_fini(&check->env);
    MS_TRY(rc);
    return print_result(check, err);
}

int ctl_check(const struct arguments *arguments)
{
    struct check *check;
    struct ms_err err = {0};
    bool corrupt;
    int rc;

    check = calloc(1, sizeof(*check));
    if (check == NULL) {
        (void)ms_err_set(&err, MS_ENOMEM, 0, "out of memory");
        return ctl_failure(&err);
    }
    check->json = arguments_has(arguments, OPTION_JSON);
    if (arguments_has(arguments, OPTION_ETCD_WAL_DIR)) {
        (void)snprintf(check->request.etcd_wal_dir, sizeof(check->request.etcd_wal_dir), "%s",
                       arguments->text[OPTION_ETCD_WAL_DIR]);
    }
    check->nodes = json_array();
    rc = run(check, arguments, &err);
    corrupt = check->corrupt;
    json_decref(check->findings);
    json_decref(check->nodes);
    free(check);
    if (rc != MS_OK) {
        return ctl_failure(&err);
    }
    return corrupt ? MS_EXIT_CANNOT_RUN : MS_EXIT_OK;
}
