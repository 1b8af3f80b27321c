#include "supervisor/ctl/offline/restore_point.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/ipc/time_span.h"
#include "common/os/file.h"
#include "supervisor/ctl/cli/target_time.h"
#include "supervisor/ctl/offline/restore_history.h"

struct search {
    struct restore_source_env *env;
    struct restore_point *point;
    const struct restore_group *group; /* NULL for a single member. */
    struct backup_dir dir;
    size_t history_count; /* The number of files at the start of `dir` that may be used. */
    size_t count;         /* The first `count` files in `dir` have not been tried. */
    /* True once a backup with the target revision may be used, which is the last resort. */
    bool accepts_target_revision;
    struct ms_offline_target target;
    char target_text[MS_CLOCK_TIME_BYTES];
    /* Without a later entry, a state with this index and this revision counts as the target. */
    raft_index sufficient_index;
    uint64_t sufficient_revision;
    raft_index dated_index; /* No applied entry after this one is a write or a timestamp. */
    bool has_skipped;
    raft_index skipped_index; /* The furthest that an unreadable file would have reached. */
    struct ms_err skipped; /* The reason for the last file that is unreadable, but not corrupt. */
    struct ms_offline_request request;
    struct ms_offline_response response;
};

int restore_point_list(struct restore_source_env *env, const char *path, struct backup_dir *dir,
                       struct ms_err *err)
{
    int rc;

    MS_TRY_GOTO(out, backup_dir_open(dir, path, &env->monitor, err));
    /* Reading one object must not need the permission to list the bucket. */
    if (dir->s3 != NULL && strchr(dir->path + strlen("s3://"), '/') != NULL) {
        rc = s3_find(dir->s3, dir->path, err);
        if (rc == MS_OK) {
            return MS_OK;
        }
        if (rc == MS_EAGAIN || s3_is_unresponsive(dir->s3)) {
            goto out;
        }
    }
    rc = backup_dir_list(dir, "", true, err);
out:
    progress_end(&env->progress);
    if (rc == MS_OK || (!s3_is_url(path) && dir->count == 0)) {
        return MS_OK;
    }
    return rc == MS_EAGAIN ? rc : MS_EINVAL;
}

/* Sets the target to --to-time, unless the operator or another machine could read it differently.
 */
static int read_time(struct search *search, const char *text, struct ms_err *err)
{
    MS_TRY(target_time_parse(text, &search->target.time_s, err));
    (void)ms_clock_format_time(search->target.time_s, search->target_text);
    if (target_time_is_age(text) && search->group != NULL) {
        return ms_err_set(
            err, MS_EUSAGE, 0,
            "an age would be another time on each machine; pass --to-time %s on all of them",
            search->target_text);
    }
    return MS_OK;
}

static int read_target(struct search *search, struct ms_err *err)
{
    const struct arguments *arguments = search->env->arguments;
    struct ms_offline_target *target = &search->target;

    if (arguments_has(arguments, OPTION_TO_TIME)) {
        return read_time(search, arguments->text[OPTION_TO_TIME], err);
    }
    target->revision = arguments->number[OPTION_TO_REVISION];
    if (target->revision != 0) {
        (void)snprintf(search->target_text, sizeof(search->target_text), "revision %" PRIu64,
                       target->revision);
    } else {
        (void)snprintf(search->target_text, sizeof(search->target_text), "the newest state");
    }
    return MS_OK;
}

/* Finds the end of the first file that was written after the target time, or of the last file. */
static void find_sufficient_state(struct search *search)
{
    const struct ms_offline_target *target = &search->target;

    search->sufficient_index = target->time_s != 0 || target->revision != 0 ? UINT64_MAX : 0;
    for (size_t i = 0; i < search->count && target->revision == 0; i++) {
        const struct backup_name *file = &search->dir.files[i];

        if (target->time_s == 0) {
            search->sufficient_index = MAX(search->sufficient_index, file->index);
            search->sufficient_revision = MAX(search->sufficient_revision, file->revision);
        } else if (file->time_s >= target->time_s && file->index != 0) {
            search->sufficient_index = MIN(search->sufficient_index, file->index);
        }
    }
}

/* ---- replaying ---- */

/* Returns the value of a file as the next step: the higher the better, and 0 if it does not fit. */
static uint64_t rank(const struct search *search, const struct backup_name *file)
{
    const raft_index index = search->response.replay.index;

    if (index != 0) {
        return file->is_segment && file->sequence <= index + 1 && file->index > index ? file->index
                                                                                      : 0;
    }
    if (!restore_history_may_be_base(&search->target, file)) {
        return 0;
    }
    if (file->revision == search->target.revision) {
        return search->accepts_target_revision ? UINT64_MAX - file->index : 0;
    }
    /* The revision and the sequence number order the backups that have no index. */
    return search->accepts_target_revision
               ? 0
               : file->revision + (file->index != 0 ? file->index : file->sequence);
}

/* Removes the best next file from the list, and writes its path. Returns false if there is none. */
static bool take_next(struct search *search, char path[static PATH_MAX])
{
    struct backup_name *best = NULL;

    for (size_t i = 0; i < search->count; i++) {
        if (rank(search, &search->dir.files[i]) >= (best != NULL ? rank(search, best) : 1)) {
            best = &search->dir.files[i];
        }
    }
    if (best != NULL) {
        const struct backup_name taken = *best;

        (void)backup_dir_path(&search->dir, &taken, path);
        *best = search->dir.files[--search->count];
        search->dir.files[search->count] = taken;
    }
    return best != NULL;
}

/* Passes the file just taken to the helper. Skips it if it is unusable but has changed nothing. */
static int apply_file(struct search *search, enum ms_offline_work work, const char *path,
                      struct ms_err *err)
{
    const bool is_base = work == MS_OFFLINE_REPLAY_BASE;
    const struct ms_offline_replay before = search->response.replay;
    const struct ms_offline_replay *after = &search->response.replay;
    int fd = -1;
    int rc;

    search->request.work = work;
    (void)snprintf(search->request.file, sizeof(search->request.file), "%.*s",
                   (int)sizeof(search->request.file) - 1, path);
    MS_TRY_GOTO(out, restore_source_fetch(search->env, path, &fd, err));
    MS_TRY_GOTO(out, restore_source_decrypt(search->env, path, &fd, err));
    MS_TRY_GOTO(out, restore_source_run(search->env, &search->request, fd, &search->response, err));
    search->point->segments += !is_base;
    if (is_base || after->time_s != before.time_s || after->revision != before.revision) {
        search->dated_index = after->index;
    }
out:
    ms_file_close(fd);
    if (restore_history_may_skip(rc, err) && (is_base || search->response.replay.index != 0)) {
        (void)fprintf(stderr, "warning: %s\n", err->text);
        search->has_skipped = true;
        search->skipped_index = MAX(search->skipped_index, search->dir.files[search->count].index);
        search->skipped = rc != MS_ECORRUPT ? *err : search->skipped;
        return MS_OK;
    }
    return rc == MS_ERANGE && is_base ? MS_OK : rc;
}

/* Returns true if a name shows that all applied writes precede the target. `writer` may be NULL. */
static bool is_confirmed(const struct search *search, const struct backup_name *writer)
{
    for (size_t i = 0; i < search->history_count; i++) {
        const struct backup_name *file = &search->dir.files[i];

        if (file->index >= search->dated_index && file->time_s < search->target.time_s &&
            (writer == NULL || backup_name_same_series(file, writer)) &&
            !restore_history_is_backdated(file, search->dir.files, search->history_count)) {
            return true;
        }
    }
    return false;
}

/* Returns a file whose name contradicts the timestamps at the end of the replay, or NULL. */
static const struct backup_name *find_contradiction(const struct search *search)
{
    const struct ms_offline_replay *replay = &search->response.replay;
    const struct backup_name *latest = NULL; /* Of the files that precede the last write. */

    for (size_t i = 0; i < search->history_count; i++) {
        const struct backup_name *file = &search->dir.files[i];

        /* This segment cannot have been written before the entry that ended the replay. */
        if (file->is_segment && file->index > replay->index &&
            file->time_s + RESTORE_HISTORY_SLACK_S <
                MAX(replay->next_time_s, search->target.time_s) &&
            !restore_history_is_backdated(file, search->dir.files, search->history_count)) {
            return file;
        }
        if (file->revision < replay->revision &&
            (latest == NULL || file->time_s > latest->time_s)) {
            latest = file;
        }
    }
    /* A write that is dated long before an earlier file may well have followed the target. */
    return latest != NULL && replay->time_s != 0 &&
                   latest->time_s > replay->time_s + RESTORE_HISTORY_SLACK_S &&
                   !is_confirmed(search, latest)
               ? latest
               : NULL;
}

/* Checks that the timestamps can be trusted to have stopped the replay at the right entry. */
static int check_timestamps(const struct search *search, uint64_t base_revision, struct ms_err *err)
{
    const struct ms_offline_replay *replay = &search->response.replay;
    const struct backup_name *file = find_contradiction(search);

    if (replay->time_s == 0 && replay->revision != base_revision) {
        return ms_err_set(
            err, MS_ERANGE, 0,
            "cannot restore %s: the log has no times before cluster version 3; use --to-revision",
            search->target_text);
    }
    if (replay->time_s == MS_TIME_CLOCK_SET_MS / 1000 && !is_confirmed(search, NULL)) {
        return ms_err_set(
            err, MS_ERANGE, 0,
            "cannot restore %s: the leader's clock was set forward after revision %" PRIu64
            ", so the writes up to it may be later; use --to-revision",
            search->target_text, replay->revision);
    }
    if (file != NULL) {
        return ms_err_set(err, MS_ERANGE, 0,
                          "cannot restore %s: near revision %" PRIu64
                          ", a clock jumped, or those of the leader and of %s disagree; use "
                          "--to-revision, or the --series of a member whose clock was right",
                          search->target_text, replay->revision, file->source);
    }
    return MS_OK;
}

static bool has_archive(const struct search *search)
{
    for (size_t i = 0; i < search->history_count; i++) {
        if (search->dir.files[i].is_segment) {
            return true;
        }
    }
    return false;
}

/* Explains why the replay has ended before the target. */
static int fail_short(const struct search *search, struct ms_err *err)
{
    const struct ms_offline_replay *replay = &search->response.replay;
    const bool has_cause = search->skipped.status != MS_OK;
    char gap[MS_ERR_TEXT_BYTES];

    if (replay->index == 0) {
        return ms_err_set(err, MS_ERANGE, 0, "cannot restore %s: %s", search->target_text,
                          has_cause ? search->skipped.text : "there is no valid earlier backup");
    }
    if (search->target.time_s != 0 && search->sufficient_index == UINT64_MAX) {
        return ms_err_set(
            err, MS_ERANGE, 0,
            "cannot restore %s: that is after the end of the archive in %s; " RESTORE_HISTORY_HINT,
            search->target_text, search->dir.path);
    }
    if (!search->has_skipped && !has_archive(search)) {
        return ms_err_set(
            err, MS_ERANGE, 0,
            "cannot restore %s: there is no archive of the writes between the backups; "
            "restore the file %s, which has revision %" PRIu64,
            search->target_text, search->point->base, replay->revision);
    }
    (void)snprintf(gap, sizeof(gap),
                   "the archive segment with entry %" PRIu64 " is missing or corrupt",
                   replay->index + 1);
    return ms_err_set(err, MS_ERANGE, 0,
                      "cannot restore %s: %s; --to-revision %" PRIu64 " restores what precedes it",
                      search->target_text,
                      has_cause && search->skipped_index > replay->index ? search->skipped.text
                                                                         : gap,
                      replay->revision);
}

static int load_base(struct search *search, struct ms_err *err)
{
    while (search->response.replay.index == 0) {
        if (!take_next(search, search->point->base)) {
            return fail_short(search, err);
        }
        MS_TRY(apply_file(search, MS_OFFLINE_REPLAY_BASE, search->point->base, err));
    }
    return MS_OK;
}

static int replay_to_target(struct search *search, struct ms_err *err)
{
    const struct ms_offline_replay *replay = &search->response.replay;
    int rc = load_base(search, err);
    const uint64_t base_revision = replay->revision;
    struct progress progress;
    char path[PATH_MAX];

    progress_begin(&progress);
    MS_TRY(rc);
    while (!replay->is_at_target && take_next(search, path)) {
        rc = apply_file(search, MS_OFFLINE_REPLAY_SEGMENT, path, err);
        progress_show_count(&progress, "replaying", search->point->segments, 0, "segments");
        if (rc != MS_OK) {
            progress_end(&progress);
            return rc;
        }
    }
    progress_end(&progress);
    /* Another member, which can read the skipped file, might stop at a later entry. */
    if (!replay->is_at_target &&
        (replay->index < search->sufficient_index ||
         replay->revision < search->sufficient_revision ||
         (search->group != NULL && search->skipped_index > replay->index))) {
        return fail_short(search, err);
    }
    search->point->last_write_s =
        replay->time_s != MS_TIME_CLOCK_SET_MS / 1000 ? replay->time_s : 0;
    return search->target.time_s != 0 ? check_timestamps(search, base_revision, err) : MS_OK;
}

/* Replaces a replay that could not reach the target revision with a backup that has it. */
static int load_target_revision(struct search *search, struct ms_err *err)
{
    const struct ms_err first_err = *err;
    int rc;

    search->accepts_target_revision = true;
    search->response.replay.index = 0;
    search->point->segments = 0;
    rc = replay_to_target(search, err);
    if (rc == MS_ERANGE) {
        *err = first_err;
    }
    MS_TRY(rc);
    if (search->group != NULL && search->skipped_index != 0) {
        return ms_err_set(
            err, MS_ERANGE, 0,
            "a machine that can read more files might restore %s differently; restore the file %s on all of them",
            search->target_text, search->point->base);
    }
    return MS_OK;
}

/* Chooses a history and replays it. After MS_ERANGE, the search can still continue. */
static int replay_history(struct search *search, uint64_t started_id, struct ms_err *err)
{
    const int rc =
        restore_history_choose(search->env, &search->dir, &search->target, search->target_text,
                               started_id, &search->history_count, err);

    search->count = search->history_count;
    find_sufficient_state(search);
    MS_TRY(rc);
    return replay_to_target(search, err);
}

/* Leaves the target's state in the helper. */
static int load_state(struct search *search, uint64_t started_id, struct ms_err *err)
{
    struct ms_offline_request *request = &search->request;
    int rc;

    request->target = search->target;
    (void)snprintf(request->scratch_dir, sizeof(request->scratch_dir), "%s",
                   search->env->scratch_dir);
    rc = replay_history(search, started_id, err);
    return rc == MS_ERANGE ? load_target_revision(search, err) : rc;
}

static int open_state(struct search *search, struct source *source, struct ms_err *err)
{
    struct restore_source_env *env = search->env;
    struct ms_offline_request *request = &search->request;
    const uint64_t started_id =
        search->group != NULL ? restore_group_find_started(search->group, env, &search->dir) : 0;

    if (started_id != 0) {
        (void)fprintf(stderr, "other members have already started as cluster %016" PRIx64 "\n",
                      started_id);
    }
    for (size_t i = 0; i < search->dir.count; i++) {
        search->point->newest_time_s =
            MAX(search->point->newest_time_s, search->dir.files[i].time_s);
        if (search->dir.files[i].cluster_id != started_id) {
            search->point->highest_revision =
                MAX(search->point->highest_revision, search->dir.files[i].revision);
        }
    }
    MS_TRY(load_state(search, started_id, err));
    MS_TRY(restore_source_scratch(env, &source->fd, err));
    request->work = MS_OFFLINE_REPLAY_END;
    MS_TRY(restore_source_run(env, request, source->fd, &search->response, err));
    MS_TRY(restore_source_verify(env, request, source, err));
    /* They change without a new revision, so nothing tells whether they followed the target. */
    if (search->accepts_target_revision && source->info.has_leases_or_users != 0) {
        return ms_err_set(err, MS_ERANGE, 0,
                          "cannot restore %s: its write is not in the archive; %s has the same "
                          "keys with the leases and users of a later time, so restore that file if "
                          "you want those",
                          search->target_text, search->point->base);
    }
    if (search->group == NULL) {
        return MS_OK;
    }
    return restore_group_assign_id(search->group, env->arguments, &search->dir, &source->info,
                                   started_id, err);
}

static int reject_point(const char *name, struct ms_err *err)
{
    struct stat file = {0};

    if (!s3_is_url(name) && stat(name, &file) != 0) {
        return ms_err_set(err, MS_EINVAL, errno, "cannot open %s", name);
    }
    return ms_err_set(err, MS_EINVAL, 0,
                      "a point in time needs one directory or S3 prefix with backups, and %s %s",
                      name, S_ISREG(file.st_mode) ? "is a single file" : "is not one");
}

int restore_point_open(struct restore_source_env *env, char *const names[], int count,
                       const struct restore_group *group, struct source *source,
                       struct restore_point *point, struct ms_err *err)
{
    struct search *search = calloc(1, sizeof(*search));
    int rc;

    *source = (struct source){.name = names[0], .fd = -1};
    memset(point, 0, sizeof(*point));
    if (search == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    search->env = env;
    search->point = point;
    search->group = group;
    MS_TRY_GOTO(out, read_target(search, err));
    if (count == 1) {
        MS_TRY_GOTO(out, restore_point_list(env, names[0], &search->dir, err));
    }
    if (search->dir.count > 0) {
        /* The cluster has probably used revisions after the end of its archive. */
        MS_TRY_GOTO(out, arguments_forbid(env->arguments, OPTION(KEEP_REVISION) | OPTION(SALVAGE),
                                          "a backup directory", err));
        rc = open_state(search, source, err);
    } else if (search->target.time_s != 0 || search->target.revision != 0 ||
               arguments_has(env->arguments, OPTION_SERIES)) {
        rc = reject_point(names[0], err);
    } else {
        rc = restore_source_open_best(env, names, count, source, err);
    }
out:
    backup_dir_close(&search->dir);
    free(search);
    return rc;
}

/* Loads a source that is not a --backup-dir. */
static int load_single(struct search *search, const char *name, struct ms_err *err)
{
    struct ms_offline_request *request = &search->request;
    struct restore_source_env *env = search->env;
    struct source source;
    int rc;

    if (search->target.time_s != 0 || arguments_has(env->arguments, OPTION_SERIES)) {
        return reject_point(name, err);
    }
    MS_TRY(restore_source_open_best(env, (char *[]){(char *)name}, 1, &source, err));
    if (source.info.last_index > source.info.index) {
        (void)fprintf(stderr, "warning: the log entries after index %" PRIu64 " are left out\n",
                      source.info.index);
    }
    request->work = MS_OFFLINE_REPLAY_BASE;
    (void)snprintf(request->file, sizeof(request->file), "%s", name);
    (void)snprintf(request->scratch_dir, sizeof(request->scratch_dir), "%s", env->scratch_dir);
    rc = restore_source_run(env, request, source.fd, &search->response, err);
    search->response.cluster_id = source.info.cluster_id;
    ms_file_close(source.fd);
    return rc;
}

int restore_point_load(struct restore_source_env *env, const char *name, uint64_t *revision,
                       uint64_t *cluster_id, struct ms_err *err)
{
    struct search *search = calloc(1, sizeof(*search));
    struct restore_point point = {0};
    int rc;

    if (search == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    search->env = env;
    search->point = &point;
    MS_TRY_GOTO(out, read_target(search, err));
    MS_TRY_GOTO(out, restore_point_list(env, name, &search->dir, err));
    MS_TRY_GOTO(out, search->dir.count > 0 ? load_state(search, 0, err)
                                           : load_single(search, name, err));
    *revision = search->response.replay.revision;
    *cluster_id = search->dir.count > 0 ? search->dir.files[search->count].cluster_id
                                        : search->response.cluster_id;
out:
    backup_dir_close(&search->dir);
    free(search);
    return rc;
}
