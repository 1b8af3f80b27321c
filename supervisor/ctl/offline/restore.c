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
#include "common/status/member_names.h"
#include "supervisor/ctl/cli/result.h"
#include "supervisor/ctl/offline/commands.h"
#include "supervisor/ctl/offline/restore_config.h"
#include "supervisor/ctl/offline/restore_members.h"
#include "supervisor/ctl/offline/restore_point.h"
#include "supervisor/ctl/offline/restore_target.h"
#include "supervisor/datadir/succession.h"

/* Tolerated clock difference between machines. */
#define CLOCK_SLACK_S 60

struct restore {
    const struct arguments *arguments;
    const char *token;
    struct ms_config config; /* Configuration of the new node. */
    struct restore_target target;
    struct source source;
    struct restore_point point;
    struct restore_source_env env;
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

/*
 * Warns if the system clock is earlier than the modification time of the restore source or of this
 * executable. A restored cluster derives its new revisions from the current time, so a clock that
 * is behind could make it reuse revisions of the old cluster.
 */
static void warn_if_clock_behind(const struct restore *restore)
{
    const time_t limit = (time_t)(ms_clock_wall_ms() / 1000) + CLOCK_SLACK_S;
    struct stat file;

    if ((time_t)restore->point.newest_time_s > limit ||
        (stat(restore->source.name, &file) == 0 && file.st_mtime > limit) ||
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
    const struct restore_group group = {&restore->request.conf, restore->config.id, restore->token};

    MS_TRY(restore_point_open(
        &restore->env, restore->arguments->operands, (int)restore->arguments->operand_count,
        group.conf->member_count > 1 ? &group : NULL, &restore->source, &restore->point, err));
    if (restore->source.is_dir && restore->request.conf.member_count > 1) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "--cluster must list only one member when restoring from the data dir "
                          "%s; add the other members afterwards",
                          restore->source.name);
    }
    if (restore->source.is_etcd) {
        MS_TRY(restore_members_check(restore->arguments, &restore->source,
                                     restore->request.conf.member_count, err));
    }
    /*
     * The warning applies only to an etcd data directory, not to an etcd snapshot file. A snapshot
     * file is recognized by its cluster ID of 0.
     */
    if (restore->source.is_etcd && restore->source.info.cluster_id != 0 &&
        restore->request.conf.member_count > 1) {
        (void)fprintf(stderr, "warning: restore all members from copies of this one etcd member's "
                              "data; members that are restored from different data get different "
                              "cluster ids and cannot form a cluster\n");
    }
    if (!arguments_has(restore->arguments, OPTION_KEEP_REVISION)) {
        warn_if_clock_behind(restore);
    }
    return MS_OK;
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

    MS_TRY(restore_target_prepare(&restore->target, err));
    request->work = MS_OFFLINE_RESTORE;
    request->config = restore->config;
    (void)snprintf(request->file, sizeof(request->file), "%s", restore->source.name);
    (void)snprintf(request->token, sizeof(request->token), "%s", restore->token);
    request->digest = restore->source.info.digest;
    request->commit_index = restore->source.info.commit_index;
    request->commit_term = restore->source.info.commit_term;
    request->min_revision = min_revision(restore);
    request->keep_revision = arguments_has(restore->arguments, OPTION_KEEP_REVISION);
    request->used_revision = request->keep_revision != 0 ? 0 : restore->point.highest_revision;
    MS_TRY(restore_source_run(&restore->env, request, restore->source.fd, &restore->event, err));
    MS_TRY(predecessor_record(restore->config.node_dir, &restore->event, err));
    return restore_target_commit(&restore->target, err);
}

static int build_data_dir(struct restore *restore, struct ms_err *err)
{
    int rc = restore_source_init(&restore->env, restore->arguments, restore->config.node_dir, err);

    if (rc != MS_OK) {
        restore_source_fini(&restore->env);
        return rc;
    }
    MS_TRY_GOTO(out, restore_target_open(&restore->target, &restore->config, err));
    MS_TRY_GOTO(out, open_source(restore, err));
    rc = write_data(restore, err);
out:
    restore_source_fini(&restore->env);
    restore_target_close(&restore->target, rc);
    return rc;
}

static int dry_run(struct restore *restore, struct ms_err *err)
{
    int rc;

    MS_TRY_GOTO(
        out, restore_source_init(&restore->env, restore->arguments, ms_file_temporary_dir(), err));
    rc = open_source(restore, err);
out:
    restore_source_fini(&restore->env);
    restore->event = restore->source.info;
    return rc;
}

/* ---- the result ------------------------------------------------------------------------------ */

/* Describes a restore with log entries. Its final revision and key count are not known yet. */
static int print_recovered_entries(const struct restore *restore, const char *cluster)
{
    const struct ms_offline_response *info = &restore->event;
    int done = printf(
        "restored node %s in %s: index %" PRIu64 ", term %" PRIu64 ", new cluster id %s\n"
        "entries %" PRIu64 " to %" PRIu64 " were recovered from the log of %s; the "
        "node applies them at its first start, to a state with %" PRIu64 " keys\n",
        MS_MEMBER(restore->config.id), restore->config.node_dir, info->last_index, info->last_term,
        cluster, info->index + 1, info->last_index, restore->source.name, info->keys);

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

static int print_json(const struct restore *restore, const char *cluster)
{
    const struct ms_offline_response *event = &restore->event;
    const struct ms_offline_response *source = &restore->source.info;
    const struct restore_point *point = &restore->point;
    json_t *info =
        json_pack("{s:o, s:I, s:I, s:I, s:I, s:I}", "source", ctl_json_name(restore->source.name),
                  "index", (json_int_t)event->index, "last_index", (json_int_t)event->last_index,
                  "term", (json_int_t)event->term, "revision", (json_int_t)event->revision, "keys",
                  (json_int_t)event->keys);
    int done = 0;

    if (!arguments_has(restore->arguments, OPTION_DRY_RUN)) {
        done |= json_object_update_new(
            info, json_pack("{s:I, s:o, s:s}", "id", (json_int_t)restore->config.id, "dir",
                            ctl_json_name(restore->config.node_dir), "cluster_id", cluster));
    }
    if (point->base[0] != '\0') {
        done |= json_object_update_new(
            info, json_pack("{s:o, s:I, s:I}", "base", ctl_json_name(point->base), "segments",
                            (json_int_t)point->segments, "last_write_seconds",
                            (json_int_t)point->last_write_s));
    }
    if (arguments_has(restore->arguments, OPTION_SALVAGE)) {
        done |= json_object_set_new(info, "salvage",
                                    json_pack("{s:I, s:b}", "last_lost_index",
                                              (json_int_t)last_lost_index(source), "is_end_unknown",
                                              source->salvage.is_uncertain != 0));
    }
    done = done == 0 ? ctl_json_print(info) : done;
    json_decref(info);
    return done;
}

static int print_text(const struct restore *restore, const char *cluster)
{
    const struct ms_offline_response *event = &restore->event;
    const struct restore_point *point = &restore->point;
    char when[MS_CLOCK_TIME_BYTES];

    if (point->base[0] != '\0' &&
        printf("base backup: %s\narchive segments: %" PRIu64 "\nlast write: %s\n", point->base,
               point->segments,
               point->last_write_s != 0 ? ms_clock_format_time(point->last_write_s, when)
                                        : "unknown") < 0) {
        return -1;
    }
    if (arguments_has(restore->arguments, OPTION_DRY_RUN)) {
        return printf("would restore index %" PRIu64 ", revision %" PRIu64 ", %" PRIu64 " keys%s\n",
                      event->index, event->revision, event->keys,
                      event->last_index > event->index ? ", and the log entries that follow" : "");
    }
    return event->last_index > event->index
               ? print_recovered_entries(restore, cluster)
               : printf("restored node %s in %s: index %" PRIu64 ", term %" PRIu64 ", "
                        "revision %" PRIu64 ", %" PRIu64 " keys, new cluster id %s\n",
                        MS_MEMBER(restore->config.id), restore->config.node_dir, event->index,
                        event->term, event->revision, event->keys, cluster);
}

static int report(const struct restore *restore, struct ms_err *err)
{
    const char *write_out = restore->arguments->text[OPTION_WRITE_OUT];
    char cluster[32];
    int done;

    warn_about_reused_revisions(restore);
    (void)snprintf(cluster, sizeof(cluster), "%016" PRIx64, restore->event.cluster_id);
    if (arguments_has(restore->arguments, OPTION_JSON) ||
        (write_out != NULL && strcmp(write_out, "json") == 0)) {
        done = print_json(restore, cluster);
    } else {
        ms_member_names_add(restore->config.id, ms_bytes_of_text(restore->config.name), "");
        done = print_text(restore, cluster) >= 0 ? print_missing(restore) : -1;
    }
    if (done < 0 || fflush(stdout) != 0) {
        return ms_err_set(err, MS_EIO, errno,
                          "the restore succeeded, but printing the result failed");
    }
    return MS_OK;
}

static int run(struct restore *restore, struct ms_err *err)
{
    MS_TRY(restore_config_load(restore->arguments, &restore->config, &restore->request.conf, err));
    MS_TRY(check_build(&restore->config, err));
    MS_TRY(arguments_has(restore->arguments, OPTION_DRY_RUN) ? dry_run(restore, err)
                                                             : build_data_dir(restore, err));
    return report(restore, err);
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

    if ((arguments->given & (OPTION(DATA_DIR) | OPTION(NODE_DIR) | OPTION(DRY_RUN))) == 0 &&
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
    rc = run(restore, &err);
    ms_file_close(restore->source.fd);
    free(restore);
    if (rc == MS_EUSAGE) {
        return arguments_usage_error(arguments, err.text);
    }
    return rc == MS_OK ? MS_EXIT_OK : ctl_failure(&err);
}
