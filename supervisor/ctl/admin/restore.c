/*
 * The command `metastorectl restore`.
 *
 * The command opens the new data directory (restore_target.h) and the sources (restore_source.h).
 * The offline helper (offline.h) then writes the storage files.
 */
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/exit_codes.h"
#include "common/os/file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/ctl/admin/commands.h"
#include "supervisor/ctl/admin/private.h"
#include "supervisor/ctl/admin/restore_config.h"
#include "supervisor/ctl/admin/restore_members.h"
#include "supervisor/ctl/admin/restore_source.h"
#include "supervisor/ctl/admin/restore_target.h"
#include "supervisor/ctl/cli/progress.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/worker/offline.h"

/* Tolerated clock difference between machines. */
#define CLOCK_SLACK_S 60

struct restore {
    const struct arguments *arguments;
    const char *token;
    struct ms_config config; /* Configuration of the new node. */
    struct restore_target target;
    struct source source;
    struct ms_cluster_keys keys; /* From --backup-key-file. */
    int signal_fd;
    struct offline offline;
    struct progress progress;
    struct ms_offline_request request;
    struct ms_offline_response event;
};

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
 * Selects the backup file or data directory to restore from. Verifies all of that source's
 * contents.
 */
static int open_source(struct restore *restore, struct ms_err *err)
{
    const struct restore_source_env work = {
        .run = run_request,
        .ctx = restore,
        .scratch_dir = restore->config.node_dir,
        .salvages = arguments_has(restore->arguments, OPTION_SALVAGE),
        .skips_hash_check = arguments_has(restore->arguments, OPTION_SKIP_HASH_CHECK),
        .keys = &restore->keys,
        .signal_fd = restore->signal_fd,
        .etcd_wal_dir = arguments_has(restore->arguments, OPTION_ETCD_WAL_DIR)
                            ? restore->arguments->text[OPTION_ETCD_WAL_DIR]
                            : NULL};
    int rc;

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

/* Returns the revision that --min-revision and --bump-revision ask the new cluster to exceed. */
static uint64_t min_revision(const struct restore *restore)
{
    const uint64_t *number = restore->arguments->number;
    const struct ms_offline_response *info = &restore->source.info;
    /* Each recovered log entry can add a revision. */
    const uint64_t last = info->revision + (info->last_index - info->index);

    return MAX(number[OPTION_MIN_REVISION],
               number[OPTION_BUMP_REVISION] > 0 ? last + number[OPTION_BUMP_REVISION] : 0);
}

static int write_data(struct restore *restore, struct ms_err *err)
{
    struct ms_offline_request *request = &restore->request;
    int rc = restore_target_prepare(&restore->target, err);

    request->work = MS_OFFLINE_RESTORE;
    request->config = restore->config;
    (void)snprintf(request->file, sizeof(request->file), "%s", restore->source.name);
    (void)snprintf(request->token, sizeof(request->token), "%s", restore->token);
    request->digest = restore->source.info.digest;
    request->commit_index = restore->source.info.commit_index;
    request->commit_term = restore->source.info.commit_term;
    request->min_revision = min_revision(restore);
    request->keep_revision = arguments_has(restore->arguments, OPTION_KEEP_REVISION);
    if (rc == MS_OK) {
        rc = run_request(restore, request, restore->source.fd, &restore->event, err);
    }
    return rc == MS_OK ? restore_target_commit(&restore->target, err) : rc;
}

static int build_data_dir(struct restore *restore, struct ms_err *err)
{
    int rc = restore_target_open(&restore->target, &restore->config, err);

    if (rc == MS_OK) {
        rc = offline_start(&restore->offline, err);
    }
    if (rc == MS_OK) {
        rc = open_source(restore, err);
        rc = rc == MS_OK ? write_data(restore, err) : rc;
        offline_stop(&restore->offline);
    }
    restore_target_close(&restore->target, rc);
    return rc;
}

/* ---- the result ------------------------------------------------------------------------------ */

/* Describes a restore with log entries. Its final revision and key count are not known yet. */
static int print_recovered_entries(const struct restore *restore, const char *cluster)
{
    const struct ms_offline_response *info = &restore->event;
    int done = printf(
        "restored node %" PRIu64 " in %s: index %" PRIu64 ", term %" PRIu64 ", new cluster id %s\n"
        "entries %" PRIu64 " to %" PRIu64 " were recovered from the log of %s; the "
        "node applies them at its first start, to a state with %" PRIu64 " keys\n",
        restore->config.id, restore->config.node_dir, info->last_index, info->last_term, cluster,
        info->index + 1, info->last_index, restore->source.name, info->keys);

    if (done >= 0 && info->commit_index < info->last_index) {
        done = printf("entries %" PRIu64 " to %" PRIu64 " are not known to be committed, but may "
                      "have been acknowledged; their writes are kept%s\n",
                      info->commit_index + 1, info->last_index,
                      restore->request.keep_revision != 0 ? "" : " and get new revisions");
    }
    return done;
}

/* Returns the index of the last entry that a salvage knows to be lost, or 0. */
static uint64_t last_lost_index(const struct ms_offline_response *info)
{
    const struct ms_log_position end = {.term = info->last_term, .index = info->last_index};

    /* Lost entries of a later term can have replaced recovered ones, and end before them. */
    return ms_log_position_before(end, info->salvage.stored) ? info->salvage.stored.index : 0;
}

/* Prints which writes the new cluster may lack. */
static int print_missing(const struct restore *restore)
{
    const struct ms_offline_response *info = &restore->source.info;
    const uint64_t lost = last_lost_index(info);
    int done = 0;

    if (!arguments_has(restore->arguments, OPTION_SALVAGE)) {
        return info->last_index == info->index
                   ? 0
                   : printf(
                         "any later writes are lost, unless another surviving member has them\n");
    }
    if (lost != 0) {
        done =
            printf("missing: the writes in entries %" PRIu64 " to %" PRIu64
                   ", which may have been acknowledged\n",
                   lost > info->last_index ? info->last_index + 1 : info->commit_index + 1, lost);
    }
    if (done >= 0 && info->salvage.is_uncertain != 0) {
        done = printf("possibly missing: any writes after entry %" PRIu64
                      ", because the end of a source is unreadable\n",
                      MAX(lost, info->last_index));
    } else if (done >= 0 && lost == 0) {
        done = printf("no write that reached one of the sources is missing\n");
    }
    return done;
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
    const char *write_out = restore->arguments->text[OPTION_WRITE_OUT];
    char cluster[32];
    json_t *info;
    int done;

    warn_about_reused_revisions(restore);
    (void)snprintf(cluster, sizeof(cluster), "%016" PRIx64, event->cluster_id);
    if (arguments_has(restore->arguments, OPTION_JSON) ||
        (write_out != NULL && strcmp(write_out, "json") == 0)) {
        info = json_pack(
            "{s:I, s:o, s:o, s:I, s:I, s:I, s:I, s:I, s:s}", "id", (json_int_t)restore->config.id,
            "dir", ctl_json_name(restore->config.node_dir), "source",
            ctl_json_name(restore->source.name), "index", (json_int_t)event->index, "last_index",
            (json_int_t)event->last_index, "term", (json_int_t)event->term, "revision",
            (json_int_t)event->revision, "keys", (json_int_t)event->keys, "cluster_id", cluster);
        if (info != NULL && arguments_has(restore->arguments, OPTION_SALVAGE) &&
            json_object_set_new(info, "salvage",
                                json_pack("{s:I, s:b}", "last_lost_index",
                                          (json_int_t)last_lost_index(&restore->source.info),
                                          "is_end_unknown",
                                          restore->source.info.salvage.is_uncertain != 0)) != 0) {
            json_decref(info);
            info = NULL;
        }
        done = ctl_json_print(info);
        json_decref(info);
    } else {
        done = event->last_index > event->index
                   ? print_recovered_entries(restore, cluster)
                   : printf("restored node %" PRIu64 " in %s: index %" PRIu64 ", term %" PRIu64 ", "
                            "revision %" PRIu64 ", %" PRIu64 " keys, new cluster id %s\n",
                            restore->config.id, restore->config.node_dir, event->index, event->term,
                            event->revision, event->keys, cluster);
        done = done >= 0 ? print_missing(restore) : done;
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
    if (rc == MS_OK && arguments_has(restore->arguments, OPTION_BACKUP_KEY_FILE)) {
        rc = backup_keys_load(restore->arguments->text[OPTION_BACKUP_KEY_FILE], false,
                              &restore->keys, err);
    }
    if (rc == MS_OK) {
        rc = ctl_signals_open(&restore->signal_fd, err);
    }
    if (rc == MS_OK) {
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

    if ((arguments->given & (OPTION(DATA_DIR) | OPTION(NODE_DIR))) == 0 &&
        !restore_config_is_for_etcd(arguments)) {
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
    if ((arguments->number[OPTION_BUMP_REVISION] > 0) !=
        arguments_has(arguments, OPTION_MARK_COMPACTED)) {
        return arguments_usage_error(
            arguments, "--mark-compacted and a --bump-revision above 0 require each other");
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
    ms_file_close(restore->source.fd);
    ms_file_close(restore->signal_fd);
    explicit_bzero(&restore->keys, sizeof(restore->keys));
    free(restore);
    if (rc == MS_EUSAGE) {
        return arguments_usage_error(arguments, err.text);
    }
    return rc == MS_OK ? MS_EXIT_OK : ctl_failure(&err);
}
