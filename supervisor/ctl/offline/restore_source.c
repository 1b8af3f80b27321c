#include "supervisor/ctl/offline/restore_source.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/node/files.h"
#include "common/os/file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/backup/verifier.h"
#include "supervisor/ctl/cli/progress.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/offline/restore_quorum.h"
#include "supervisor/datadir/datadir.h"
#include "supervisor/datadir/layout.h"
#include "supervisor/datadir/log_owner.h"

int restore_source_init(struct restore_source_env *env, const struct arguments *arguments,
                        const char *scratch_dir, struct ms_err *err)
{
    const char *key_file = arguments->text[OPTION_BACKUP_KEY_FILE];

    *env = (struct restore_source_env){
        .arguments = arguments,
        .scratch_dir = scratch_dir,
        .salvages = arguments_has(arguments, OPTION_SALVAGE),
        .monitor = {progress_callback, &env->progress, .cancel_fd = -1}};
    progress_begin(&env->progress);
    if (key_file != NULL) {
        MS_TRY(backup_keys_load(key_file, false, &env->keys, err));
    }
    MS_TRY(ctl_signals_open(&env->monitor.cancel_fd, err));
    return offline_start(&env->offline, err);
}

void restore_source_fini(struct restore_source_env *env)
{
    progress_end(&env->progress);
    if (env->offline.pid != 0) {
        offline_stop(&env->offline);
    }
    s3_destroy(env->s3);
    ms_file_close(env->monitor.cancel_fd);
    explicit_bzero(&env->keys, sizeof(env->keys));
}

static void on_progress(void *ctx, const struct ms_offline_response *event)
{
    struct restore_source_env *env = ctx;

    progress_show(&env->progress, event->text, event->done_bytes, event->total_bytes);
}

/*
 * Reports corrupt files in the data directory that is being restored from. The restore continues
 * without those files. Also reports the warnings about etcd's data.
 */
static void on_finding(void *ctx, const struct ms_offline_response *event)
{
    struct restore_source_env *env = ctx;

    if (event->state == MS_OFFLINE_CORRUPT) {
        progress_end(&env->progress);
        (void)fprintf(stderr, "corrupt: %s: %s\n", event->name, event->text);
    } else if (event->state == MS_OFFLINE_NOTICE &&
               strcmp(event->part, MS_OFFLINE_PART_ETCD) == 0) {
        progress_end(&env->progress);
        (void)fprintf(stderr, "warning: %s\n", event->text);
    }
}

int restore_source_run(struct restore_source_env *env, const struct ms_offline_request *request,
                       int fd, struct ms_offline_response *done, struct ms_err *err)
{
    const struct offline_events events = {.progress = on_progress,
                                          .finding = on_finding,
                                          .ctx = env,
                                          .signal_fd = env->monitor.cancel_fd};
    int rc;

    progress_begin(&env->progress);
    rc = offline_run(&env->offline, request, fd, &events, done, err);
    progress_end(&env->progress);
    return rc;
}

int restore_source_scratch(const struct restore_source_env *env, int *out_fd, struct ms_err *err)
{
    *out_fd = ms_file_open_temporary(env->scratch_dir);
    return *out_fd >= 0
               ? MS_OK
               : ms_err_set(err, MS_EIO, errno, "cannot create a file in %s", env->scratch_dir);
}

/* Infers a directory's options from its files. Returns false if it has no files of storaged. */
static bool infer_identity(const char *node_dir, struct datadir_info *out)
{
    const bool has_rocks_log = layout_has_entry(node_dir, MS_NODE_DIR_ROCKS_LOG);
    const bool has_rocks_state = layout_has_entry(node_dir, MS_NODE_DIR_ROCKS_STATE);

    *out =
        (struct datadir_info){.lock_fd = -1,
                              .storage = has_rocks_state ? MS_STORAGE_ROCKSDB : MS_STORAGE_MEMORY,
                              .raft_log = has_rocks_log ? MS_RAFT_LOG_ROCKSDB : MS_RAFT_LOG_WAL,
                              .was_used = true};
    return has_rocks_log || has_rocks_state || layout_has_entry(node_dir, MS_NODE_DIR_WAL) ||
           layout_has_entry(node_dir, MS_NODE_DIR_SNAPSHOTS) ||
           layout_has_entry(node_dir, MS_NODE_FILE_SHUTDOWN_COPY);
}

/* Describes the data directory `name` in *request. The caller must close *lock_fd. */
static int open_directory(struct restore_source_env *env, const char *name,
                          struct ms_offline_request *request, int *lock_fd, struct ms_err *err)
{
    struct datadir_info info = {.lock_fd = -1};
    char member[MS_CONFIG_PATH_BYTES];
    const char *node_dir = layout_node_dir(name, member);
    int rc = datadir_inspect(node_dir, &info, err);

    if ((rc == MS_ENOENT || rc == MS_ECORRUPT || rc == MS_EIO) && infer_identity(node_dir, &info)) {
        if (env->salvages) {
            (void)fprintf(stderr, "corrupt: %s\n", err->text);
        }
        rc = env->salvages ? MS_OK : MS_ECORRUPT;
    } else if (rc == MS_ENOENT) {
        rc = ms_err_set(err, MS_EINVAL, 0,
                        "%s is not a node directory (expected a path such as data/1)", name);
    }
    *lock_fd = info.lock_fd;
    MS_TRY(rc);
    request->data_was_used = info.was_used;
    request->data_id = info.data_id;
    request->config.id = info.id;
    request->config.storage = info.storage;
    request->config.raft_log = info.raft_log;
    (void)snprintf(request->config.node_dir, sizeof(request->config.node_dir), "%s", node_dir);
    return log_owner_check(node_dir, err);
}

/*
 * Converts a data directory to a backup in a temporary file. The directory is locked during the
 * conversion.
 */
static int extract(struct restore_source_env *env, struct ms_offline_request *request,
                   struct source *source, struct ms_err *err)
{
    int lock_fd;
    int rc;

    MS_TRY_GOTO(out, open_directory(env, source->name, request, &lock_fd, err));
    MS_TRY_GOTO(out, restore_source_scratch(env, &source->fd, err));
    request->work = MS_OFFLINE_EXTRACT;
    MS_TRY_GOTO(out, restore_source_run(env, request, source->fd, &source->info, err));
    source->quorum = source->info.quorum;
    source->member = request->config.id;
out:
    ms_file_close(lock_fd);
    return rc;
}

/* Converts etcd's data to a backup in a temporary file. */
static int convert_etcd(struct restore_source_env *env, struct ms_offline_request *request,
                        struct source *source, struct ms_err *err)
{
    MS_TRY(restore_source_scratch(env, &source->fd, err));
    request->work = MS_OFFLINE_READ_ETCD;
    request->skips_hash_check = arguments_has(env->arguments, OPTION_SKIP_HASH_CHECK);
    if (env->arguments->text[OPTION_ETCD_WAL_DIR] != NULL) {
        (void)snprintf(request->etcd_wal_dir, sizeof(request->etcd_wal_dir), "%s",
                       env->arguments->text[OPTION_ETCD_WAL_DIR]);
    }
    return restore_source_run(env, request, source->fd, &source->info, err);
}

struct decryption {
    struct restore_source_env *env;
    int fd; /* The temporary file, or -1 until the first bytes have been decrypted. */
    struct progress progress;
    uint64_t done_bytes;
    uint64_t total_bytes;
};

static int on_plaintext(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct decryption *decryption = ctx;
    const char *dir = decryption->env->scratch_dir;

    if (backup_is_canceled(&decryption->env->monitor, 0)) {
        return ms_err_set(err, MS_EAGAIN, 0, "interrupted");
    }
    if (decryption->fd < 0 &&
        restore_source_scratch(decryption->env, &decryption->fd, err) != MS_OK) {
        return MS_EIO;
    }
    if (!ms_file_write_at(decryption->fd, data, len_bytes, (off_t)decryption->done_bytes)) {
        return ms_err_set(err, MS_EIO, errno, "cannot write the decrypted backup to %s", dir);
    }
    decryption->done_bytes += len_bytes;
    progress_show(&decryption->progress, "decrypting", decryption->done_bytes,
                  decryption->total_bytes);
    return MS_OK;
}

int restore_source_decrypt(struct restore_source_env *env, const char *name, int *fd,
                           struct ms_err *err)
{
    struct decryption decryption = {.env = env, .fd = -1};
    const struct backup_sink sink = {.write = on_plaintext, .ctx = &decryption};
    struct stat st;
    int rc;

    if (env->keys.count == 0 && !backup_is_encrypted(*fd)) {
        return MS_OK;
    }
    if (fstat(*fd, &st) == 0) {
        decryption.total_bytes = (uint64_t)st.st_size;
    }
    progress_begin(&decryption.progress);
    rc = backup_decode(*fd, name, &env->keys, sink, err);
    progress_end(&decryption.progress);
    (void)close(*fd);
    *fd = decryption.fd;
    return rc;
}

static int download(struct restore_source_env *env, const char *url, int *fd, struct ms_err *err)
{
    int rc;

    MS_TRY(restore_source_scratch(env, fd, err));
    if (env->s3 == NULL) {
        MS_TRY(s3_create(&env->monitor, &env->s3, err));
    }
    progress_begin(&env->progress);
    rc = s3_download(env->s3, url, *fd, err);
    progress_end(&env->progress);
    return rc;
}

int restore_source_fetch(struct restore_source_env *env, const char *name, int *fd,
                         struct ms_err *err)
{
    if (s3_is_url(name)) {
        const int rc = download(env, name, fd, err);

        return rc == MS_ENOENT
                   ? ms_err_set(err, MS_EINVAL, 0,
                                "%s is neither an object nor a prefix with backups", name)
                   : rc;
    }
    *fd = ms_file_open(AT_FDCWD, name, O_RDONLY);
    if (*fd >= 0) {
        return MS_OK;
    }
    return errno == EISNAM || errno == EISDIR
               ? ms_err_set(err, MS_EINVAL, 0, "%s is not a regular file", name)
               : ms_err_set(err, errno == ENOENT || errno == EACCES ? MS_EINVAL : MS_EIO, errno,
                            "cannot open %s", name);
}

int restore_source_check(struct restore_source_env *env, const char *name, int fd,
                         struct ms_offline_response *info, struct ms_err *err)
{
    struct verifier verifier = {.name = name, .monitor = &env->monitor};
    int rc;

    /* The running helper saves a process for each of thousands of segments. */
    if (env->keys.count == 0 && !backup_is_encrypted(fd)) {
        struct ms_offline_request request = {.work = MS_OFFLINE_CHECK_FILE};

        (void)snprintf(request.file, sizeof(request.file), "%s", name);
        return restore_source_run(env, &request, fd, info, err);
    }
    progress_begin(&env->progress);
    rc = verifier_check_file(&verifier, fd, &env->keys, err);
    progress_end(&env->progress);
    *info = verifier.info;
    return rc;
}

void restore_source_name_descriptor(struct ms_offline_request *request, int fd)
{
    (void)snprintf(request->file, sizeof(request->file), "/proc/%d/fd/%d", (int)getpid(), fd);
}

/* Converts the source if it is etcd's data, and otherwise leaves it alone. */
static int try_etcd(struct restore_source_env *env, struct ms_offline_request *request,
                    struct source *source, struct ms_err *err)
{
    const int downloaded_fd = source->fd;
    int rc;

    if (downloaded_fd >= 0) {
        restore_source_name_descriptor(request, downloaded_fd);
    }
    request->work = MS_OFFLINE_RECOGNIZE_ETCD;
    rc = restore_source_run(env, request, -1, &source->info, err);
    if (rc != MS_OK) {
        return rc == MS_ENOENT ? MS_OK : rc;
    }
    source->is_etcd = true;
    rc = convert_etcd(env, request, source, err);
    ms_file_close(downloaded_fd);
    return rc;
}

/*
 * Opens the source as a backup file and sets source->fd. If the source is etcd's data or a
 * directory, first converts it to a backup. A salvage converts its directories later, together.
 */
static int open_backup(struct restore_source_env *env, struct ms_offline_request *request,
                       struct source *source, struct ms_err *err)
{
    const char *name = source->name;
    struct stat st;

    if (s3_is_url(name)) {
        MS_TRY(restore_source_fetch(env, name, &source->fd, err));
    }
    /*
     * Accept etcd's data or a data directory only if no backup key was given. These sources are not
     * encrypted, so someone without the key could have forged them.
     */
    if (env->keys.count == 0) {
        MS_TRY(try_etcd(env, request, source, err));
        if (source->is_etcd) {
            return MS_OK;
        }
        source->is_dir = source->fd < 0 && stat(name, &st) == 0 && S_ISDIR(st.st_mode);
        if (source->is_dir) {
            return env->salvages ? MS_OK : extract(env, request, source, err);
        }
    }
    if (source->fd < 0) {
        MS_TRY(restore_source_fetch(env, name, &source->fd, err));
    }
    return restore_source_decrypt(env, name, &source->fd, err);
}

int restore_source_verify(struct restore_source_env *env, struct ms_offline_request *request,
                          struct source *source, struct ms_err *err)
{
    request->work = MS_OFFLINE_CHECK_FILE;
    (void)snprintf(request->file, sizeof(request->file), "%s", source->name);
    if (lseek(source->fd, 0, SEEK_SET) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read %s", source->name);
    }
    MS_TRY(restore_source_run(env, request, source->fd, &source->info, err));
    if (source->info.is_segment != 0) {
        return ms_err_set(
            err, MS_EINVAL, 0,
            "%s is an archive segment; name the whole backup directory, and choose a state with --to-time or --to-revision",
            source->name);
    }
    return MS_OK;
}

/* Opens one backup file or data directory as a restore source, and verifies all of its contents. */
static int open_source(struct restore_source_env *env, struct ms_offline_request *request,
                       const char *name, struct source *out, struct ms_err *err)
{
    int rc;

    *out = (struct source){.name = name, .fd = -1};
    (void)snprintf(request->file, sizeof(request->file), "%s", name);
    MS_TRY_GOTO(fail, open_backup(env, request, out, err));
    /* The conversion of etcd's data has already verified it. */
    if (out->fd >= 0 && !out->is_etcd) {
        MS_TRY_GOTO(fail, restore_source_verify(env, request, out, err));
    }
    return MS_OK;
fail:
    ms_file_close(out->fd);
    out->fd = -1;
    return rc;
}

static bool is_more_up_to_date(const struct source *source, const struct source *than)
{
    const struct ms_offline_response *a = &source->info;
    const struct ms_offline_response *b = &than->info;

    return a->last_term > b->last_term ||
           (a->last_term == b->last_term && a->last_index > b->last_index);
}

/*
 * Returns true if both sources may come from the same cluster. An etcd snapshot has no cluster ID
 * (0), so it matches any other etcd source.
 */
static bool is_same_cluster(const struct source *a, const struct source *b)
{
    const uint64_t a_id = a->info.cluster_id;
    const uint64_t b_id = b->info.cluster_id;

    return a->is_etcd == b->is_etcd && (a_id == b_id || (a->is_etcd && (a_id == 0 || b_id == 0)));
}

/*
 * Compares the sources *next and *best, stores the more up-to-date source in *best, and closes the
 * other. best->fd is -1 before the first call.
 */
static int compare(struct source *next, struct source *best, struct ms_err *err)
{
    int rc = MS_OK;

    if (best->fd >= 0 && !is_same_cluster(next, best)) {
        rc = ms_err_set(err, MS_EINVAL, 0, "%s and %s belong to different clusters", best->name,
                        next->name);
    } else if (best->fd < 0 || is_more_up_to_date(next, best)) {
        struct source worse = *best;

        *best = *next;
        *next = worse;
    }
    /* A source with a shorter log can still know of more committed entries. */
    if (next->info.commit_index > best->info.commit_index) {
        best->info.commit_index = next->info.commit_index;
        best->info.commit_term = next->info.commit_term;
    }
    ms_file_close(next->fd);
    return rc;
}

/* The state of restore_source_open_best(). */
struct selection {
    struct restore_source_env *env;
    struct ms_offline_request request;
    struct source next;
    struct source best;
    bool has_several;
    struct restore_quorum quorum;
    /* Only for a salvage: */
    const char *directories; /* The name of the combined directories, or NULL if there are none. */
    struct ms_offline_salvage known;
    size_t lock_count;
    int lock_fds[]; /* One for each source at most. */
};

static int consider_next(struct selection *selection, struct ms_err *err)
{
    const struct source *next = &selection->next;

    if (selection->has_several) {
        (void)fprintf(stderr, "%s ends with index %" PRIu64 ", term %" PRIu64 "\n", next->name,
                      next->info.last_index, next->info.last_term);
    }
    restore_quorum_add(
        &selection->quorum, next->member, next->quorum,
        (struct ms_log_position){.term = next->info.last_term, .index = next->info.last_index});
    return compare(&selection->next, &selection->best, err);
}

/* Passes selection->next, a directory or a backup, to the helper's salvage. */
static int add_to_salvage(struct selection *selection, struct ms_err *err)
{
    struct restore_source_env *env = selection->env;
    const struct source *next = &selection->next;
    struct ms_offline_response done;

    if (next->is_dir) {
        selection->directories =
            selection->directories == NULL ? next->name : "the union of the directories";
        MS_TRY(open_directory(env, next->name, &selection->request,
                              &selection->lock_fds[selection->lock_count++], err));
    }
    selection->request.work = MS_OFFLINE_ADD_SALVAGE_SOURCE;
    return restore_source_run(env, &selection->request, next->fd, &done, err);
}

static int add_source(struct selection *selection, const char *name, struct ms_err *err)
{
    const bool salvages = selection->env->salvages;
    struct source *next = &selection->next;
    int rc = open_source(selection->env, &selection->request, name, next, err);

    if (rc == MS_ECORRUPT && !salvages && (next->is_dir || selection->has_several)) {
        const struct ms_err cause = *err;

        return ms_err_set(err, rc, 0, "%s; add --salvage to recover what is readable", cause.text);
    }
    /* A file cannot be used in part, because its content is consistent only as a whole. */
    if (rc == MS_ECORRUPT && salvages && selection->has_several) {
        (void)fprintf(stderr, "skipping %s: %s\n", name, err->text);
        selection->known.is_uncertain = 1;
        return MS_OK;
    }
    MS_TRY(rc);
    if (salvages && !next->is_etcd) {
        MS_TRY_GOTO(fail, add_to_salvage(selection, err));
    }
    return next->fd >= 0 ? consider_next(selection, err) : MS_OK;
fail:
    ms_file_close(next->fd);
    return rc;
}

/* Turns what is readable in the directories into one more source. */
static int salvage_directories(struct selection *selection, struct ms_err *err)
{
    struct restore_source_env *env = selection->env;
    struct source *next = &selection->next;
    int rc;

    *next = (struct source){.name = selection->directories, .fd = -1, .is_dir = true};
    (void)snprintf(selection->request.file, sizeof(selection->request.file), "%s", next->name);
    selection->request.work = MS_OFFLINE_SALVAGE;
    MS_TRY_GOTO(fail, restore_source_scratch(env, &next->fd, err));
    MS_TRY_GOTO(fail, restore_source_run(env, &selection->request, next->fd, &next->info, err));
    selection->known.stored = next->info.salvage.stored;
    selection->known.is_uncertain |= next->info.salvage.is_uncertain;
    MS_TRY_GOTO(fail, restore_source_verify(env, &selection->request, next, err));
    return consider_next(selection, err);
fail:
    ms_file_close(next->fd);
    return rc;
}

int restore_source_open_best(struct restore_source_env *env, char *const names[], int count,
                             struct source *out, struct ms_err *err)
{
    struct selection *selection = calloc(1, sizeof(*selection) + (size_t)count * sizeof(int));
    struct ms_log_position committed;
    int rc = MS_OK;

    if (selection == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    selection->env = env;
    selection->best.fd = -1;
    selection->has_several = count > 1;
    (void)snprintf(selection->request.scratch_dir, sizeof(selection->request.scratch_dir), "%s",
                   env->scratch_dir);
    for (int i = 0; i < count; i++) {
        MS_TRY_GOTO(out, add_source(selection, names[i], err));
    }
    if (selection->directories != NULL) {
        MS_TRY_GOTO(out, salvage_directories(selection, err));
    }
    if (selection->best.fd < 0) {
        rc = ms_err_set(err, MS_ECORRUPT, 0, "all sources are corrupt");
        goto out;
    }
    *out = selection->best;
    out->info.salvage = selection->known;
    committed = restore_quorum_committed(&selection->quorum);
    if (committed.index > out->info.commit_index) {
        out->info.commit_index = committed.index;
        out->info.commit_term = committed.term;
    }
    selection->best.fd = -1;
out:
    ms_file_close(selection->best.fd);
    for (size_t i = 0; i < selection->lock_count; i++) {
        ms_file_close(selection->lock_fds[i]);
    }
    free(selection);
    return rc;
}
