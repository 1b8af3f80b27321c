#include "storaged/offline/salvage.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/os/file.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/quarantine.h"
#include "storaged/log/commit_hint.h"
#include "storaged/log/wal/wal.h"
#include "storaged/offline/check_private.h"
#include "storaged/offline/extract.h"

/* The first guess for the largest entry. */
#define ENTRY_BYTES_GUESS (UINT64_C(2) << 20)

/* The entries that create a cluster, one for each member. Their configurations hold its id. */
#define BOOTSTRAP_ENTRIES MS_STATUS_MEMBERS_MAX

/* ---- a temporary log ---- */

struct scratch_log {
    char directory[MS_CONFIG_PATH_BYTES];
    struct log_store *store; /* NULL if the log is closed. */
    struct log_salvage_result result;
};

static void close_log(struct scratch_log *log)
{
    if (log->store != NULL) {
        log_store_destroy(log->store);
        log->store = NULL;
    }
    saved_state_remove_scratch(log->directory);
}

/* Creates a WAL for entries of up to entry_bytes in log->directory, and salvages logs into it. */
static int fill_log(struct log_salvage_options options, uint64_t entry_bytes,
                    struct scratch_log *log, struct ms_err *err)
{
    const struct log_store_install install = {
        .index = options.base.index, .term = options.base.term, .conf = (const uint8_t *)""};
    const struct wal_options wal = {.directory = log->directory,
                                    .segment_bytes = wal_segment_bytes_for(entry_bytes)};

    log->store = NULL;
    MS_TRY(wal_open(&wal, &log->store, NULL, err));
    if (install.index > 0) {
        MS_TRY(log_store_install(log->store, &install, err));
    }
    options.target = log->store;
    return log_salvage_run(&options, &log->result, err);
}

/* Salvages logs into a temporary WAL. On success, the caller must call close_log(). */
static int build_log(struct log_salvage_options options, const char *scratch_dir,
                     struct scratch_log *log, struct ms_err *err)
{
    int rc = MS_ERANGE;

    /* The old cluster's --max-request-bytes is unknown, so try again if an entry does not fit. */
    for (uint64_t bytes = ENTRY_BYTES_GUESS;
         rc == MS_ERANGE && bytes / 4 < MS_CONFIG_REQUEST_BYTES_MAX; bytes *= 4) {
        MS_TRY(saved_state_make_scratch(scratch_dir, log->directory, err));
        rc = fill_log(options, MIN(bytes, MS_CONFIG_REQUEST_BYTES_MAX), log, err);
        if (rc != MS_OK) {
            close_log(log);
        }
    }
    return rc == MS_EAGAIN ? MS_ENOSPC : rc;
}

/* ---- collecting the sources ---- */

/* Compares the cluster id in an encoded configuration with that of the earlier sources. */
static bool note_cluster(struct salvage *salvage, const uint8_t *encoded, size_t len_bytes)
{
    struct ms_conf_state conf;

    if (ms_conf_state_decode(encoded, len_bytes, &conf) != MS_OK || conf.cluster_id == 0) {
        return false;
    }
    salvage->has_other_cluster |=
        salvage->cluster_id != 0 && salvage->cluster_id != conf.cluster_id;
    salvage->cluster_id = conf.cluster_id;
    return true;
}

static int check_cluster(const struct salvage *salvage, const char *name, struct ms_err *err)
{
    return salvage->has_other_cluster
               ? ms_err_set(err, MS_EINVAL, 0, "%s and another source belong to different clusters",
                            name)
               : MS_OK;
}

static void close_state(const struct salvage *salvage)
{
    if (salvage->state.kind != SAVED_STATE_NONE) {
        ms_file_close(salvage->state.fd);
    }
}

/* Keeps the state if it is the newest so far. Takes ownership of its descriptor. */
static void take_state(struct salvage *salvage, const struct saved_state *state,
                       const struct ms_store_meta *meta)
{
    if (meta->applied <= salvage->base.index) {
        ms_file_close(state->fd);
        return;
    }
    close_state(salvage);
    salvage->state = *state;
    salvage->base = (struct ms_log_position){.term = meta->applied_term, .index = meta->applied};
}

/* The directory that is being added. */
struct directory {
    struct check check; /* The first member, so that a callback can find the rest. */
    struct salvage *salvage;
    bool is_quarantined;
    bool has_cluster_id;
};

static void on_state(struct check *check, const char *name, const struct engine_snapshot_info *info)
{
    struct directory *directory = (struct directory *)check;
    struct saved_state state;

    directory->has_cluster_id |= note_cluster(directory->salvage, info->conf, info->conf_bytes);
    if (directory->is_quarantined) {
        check_report(
            check, MS_OFFLINE_CORRUPT, "state", name,
            "not used, because the member is quarantined; delete the file " NODE_FILE_QUARANTINE
            " to use it anyway");
    } else if (saved_state_locate(check->options->config, name, &state, NULL) == MS_OK) {
        state.data_id = check->options->data_id;
        take_state(directory->salvage, &state, &info->meta);
    }
}

static int read_state(const struct check_options *options, const char *name,
                      const char *scratch_dir, struct snapshot_summary *summary, struct ms_err *err)
{
    const struct snapshot_verify_options all = {.on_header = NULL};
    struct saved_state state;

    MS_TRY(saved_state_locate(options->config, name, &state, err));
    state.data_id = options->data_id;
    state.scratch_dir = scratch_dir;
    return saved_state_read(&state, &all, summary, err);
}

/* Adds a state that check_parts() does not read. If it is unreadable, that is only a finding. */
static int add_state(struct check *check, const char *name, const char *scratch_dir,
                     struct ms_err *err)
{
    struct snapshot_summary *summary = calloc(1, sizeof(*summary));
    struct ms_err cause = {.status = MS_OK};
    int rc = summary != NULL ? read_state(check->options, name, scratch_dir, summary, &cause)
                             : ms_err_set(&cause, MS_ENOMEM, 0, "out of memory");

    if (rc == MS_OK) {
        check_record_state(check, name, &summary->info);
        check_record_index(check, summary->info.meta.applied);
    } else if (rc == MS_ECORRUPT || rc == MS_EIO || rc == MS_ENOENT || rc == MS_EUNAVAILABLE) {
        check_report(check, MS_OFFLINE_CORRUPT, "state", name, "%s", cause.text);
        rc = MS_OK;
    }
    free(summary);
    return rc == MS_OK ? MS_OK : ms_err_set(err, rc, 0, "%s", cause.text);
}

/* Looks for the cluster id in the configurations of a valid log. */
static void identify_by_log(struct directory *directory, struct log_store *log)
{
    uint8_t conf[MS_CONF_STATE_BYTES_MAX];
    struct log_state state;
    size_t conf_bytes;
    raft_index index;

    log_store_state(log, &state);
    if (log_store_conf(log, state.last_index, conf, sizeof(conf), &conf_bytes, &index, NULL) ==
        MS_OK) {
        directory->has_cluster_id |= note_cluster(directory->salvage, conf, conf_bytes);
    }
}

/* Looks for the cluster id at the beginning of the directory's logs, which start at logs[first]. */
static int identify_by_corrupt_log(struct directory *directory, size_t first,
                                   const char *scratch_dir, struct ms_err *err)
{
    const struct corrupt_log_sources *logs = &directory->salvage->logs;
    const struct log_salvage_options options = {.sources = logs->items + first,
                                                .source_count = logs->count - first,
                                                .target_index_max = BOOTSTRAP_ENTRIES};
    struct scratch_log log;

    MS_TRY(build_log(options, scratch_dir, &log, err));
    identify_by_log(directory, log.store);
    close_log(&log);
    return MS_OK;
}

/* Looks for states in the directory. An I/O error is only a finding. */
static int add_states(struct check *check, const char *scratch_dir, struct ms_err *err)
{
    const struct ms_config *config = check->options->config;
    struct ms_err cause = {.status = MS_OK};
    const int rc = check_parts(check, &cause);

    if (rc == MS_EIO) {
        check_report(check, MS_OFFLINE_CORRUPT, "overall", ".", "%s", cause.text);
    } else if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "%s", cause.text);
    }
    if (node_dirs_may_exist(config, NODE_DIR_KEPT_STATE)) {
        MS_TRY(add_state(check, NODE_DIR_KEPT_STATE, scratch_dir, err));
    } else if (node_dirs_may_exist(config, NODE_DIR_KEPT_QUARANTINED)) {
        check_report(check, MS_OFFLINE_CORRUPT, "state", NODE_DIR_KEPT_QUARANTINED,
                     "not used, because it was in quarantine; rename it to " NODE_DIR_KEPT_STATE
                     " to use it anyway");
    }
    return node_dirs_may_exist(config, NODE_FILE_SHUTDOWN_COPY)
               ? add_state(check, NODE_FILE_SHUTDOWN_COPY, scratch_dir, err)
               : MS_OK;
}

static int read_as_gap(const char *directory, struct log_salvage *salvage, struct ms_err *err)
{
    struct ms_err cause;

    (void)err;
    (void)ms_err_set(&cause, MS_EIO, 0, "cannot read %s", directory);
    log_salvage_gap(salvage, &cause);
    return MS_OK;
}

static void skip_log(const struct corrupt_log_sources *logs, const char *directory)
{
    for (size_t i = 0; i < logs->count; i++) {
        if (strcmp(logs->items[i].directory, directory) == 0) {
            logs->items[i].read = read_as_gap;
        }
    }
}

/* Adds the logs of the directory. An I/O error in kept files is only a finding. */
static int add_logs(struct salvage *salvage, const struct check *check, struct ms_err *err)
{
    const struct ms_config *config = check->options->config;
    const size_t first_kept = salvage->all_logs.count + 1;

    MS_TRY(corrupt_log_sources_add(&salvage->logs, config, CORRUPT_LOG_UNREPAIRED, err));
    MS_TRY(corrupt_log_sources_add(&salvage->all_logs, config, CORRUPT_LOG_ALL, err));
    for (size_t i = first_kept; i < salvage->all_logs.count; i++) {
        const struct log_salvage_source *kept = &salvage->all_logs.items[i];
        const struct log_salvage_options options = {.sources = kept, .source_count = 1};
        struct log_salvage_result result;
        struct ms_err cause;

        if (log_salvage_run(&options, &result, &cause) == MS_EIO) {
            check_report(check, MS_OFFLINE_CORRUPT, "log", MS_NODE_DIR_CORRUPT_LOG, "%s",
                         cause.text);
            skip_log(&salvage->logs, kept->directory);
            skip_log(&salvage->all_logs, kept->directory);
        }
    }
    return MS_OK;
}

int salvage_add_directory(struct salvage *salvage, const struct check_options *options,
                          const char *scratch_dir, struct ms_err *err)
{
    struct directory directory = {.check = {.options = options, .on_state = on_state},
                                  .salvage = salvage};
    const size_t first_log = salvage->logs.count;
    struct quarantine quarantine;
    int rc;

    directory.is_quarantined =
        quarantine_load(options->config, &quarantine, NULL) != MS_OK || quarantine.is_active;
    rc = add_states(&directory.check, scratch_dir, err);
    if (directory.check.log != NULL) {
        identify_by_log(&directory, directory.check.log);
    }
    log_store_destroy(directory.check.log);
    if (rc != MS_OK) {
        goto out;
    }
    MS_TRY_GOTO(out, add_logs(salvage, &directory.check, err));
    if (!directory.has_cluster_id) {
        MS_TRY_GOTO(out, identify_by_corrupt_log(&directory, first_log, scratch_dir, err));
    }
    if (!directory.has_cluster_id) {
        check_report(&directory.check, MS_OFFLINE_CORRUPT, "overall", options->config->node_dir,
                     "no file shows the cluster id; make sure that all sources are of one cluster");
    }
    rc = check_cluster(salvage, options->config->node_dir, err);
out:
    salvage->seen_index = MAX(salvage->seen_index, directory.check.min_last_index);
    salvage->hint = ms_log_position_max(
        salvage->hint, commit_hint_read(options->config->node_dir, options->data_id));
    salvage->member = options->config->id;
    salvage->directory_count++;
    return rc;
}

int salvage_add_backup(struct salvage *salvage, int fd, const char *name, struct ms_err *err)
{
    const struct snapshot_verify_options all = {.on_header = NULL};
    struct saved_state state = {.kind = SAVED_STATE_SNAPSHOT, .fd = fcntl(fd, F_DUPFD_CLOEXEC, 0)};
    struct snapshot_summary *summary = calloc(1, sizeof(*summary));
    int rc;

    (void)snprintf(state.path, sizeof(state.path), "%s", name);
    if (state.fd < 0 || summary == NULL) {
        rc = ms_err_set(err, MS_ENOMEM, errno, "cannot keep %s open", name);
        goto out;
    }
    MS_TRY_GOTO(out, saved_state_read(&state, &all, summary, err));
    (void)note_cluster(salvage, summary->info.conf, summary->info.conf_bytes);
    take_state(salvage, &state, &summary->info.meta);
    state.fd = -1;
    rc = check_cluster(salvage, name, err);
out:
    ms_file_close(state.fd);
    free(summary);
    return rc;
}

/* ---- the result ---- */

static bool try_logs(const struct corrupt_log_sources *logs, struct ms_log_position base,
                     struct log_salvage_result *out)
{
    const struct log_salvage_options options = {
        .sources = logs->items, .source_count = logs->count, .base = base};

    return log_salvage_run(&options, out, NULL) == MS_OK;
}

/*
 * A rebuilt log begins after its state. If that state is lost, the kept files may lead up to the
 * log. They are used only if they do, because otherwise they may end with overwritten entries.
 */
static const struct corrupt_log_sources *choose_logs(const struct salvage *salvage)
{
    struct log_salvage_result without;
    struct log_salvage_result with;

    if (salvage->all_logs.count > salvage->logs.count &&
        try_logs(&salvage->logs, salvage->base, &without) &&
        ms_log_position_before(without.end, without.source_end) &&
        try_logs(&salvage->all_logs, salvage->base, &with) &&
        with.end.index == without.source_end.index && with.end.term == without.source_end.term) {
        return &salvage->all_logs;
    }
    return &salvage->logs;
}

int salvage_write(struct salvage *salvage, const char *scratch_dir,
                  const struct check_events *events, int fd, struct ms_err *err)
{
    const struct corrupt_log_sources *logs = choose_logs(salvage);
    const struct log_salvage_options options = {.sources = logs->items,
                                                .source_count = logs->count,
                                                .base = salvage->base,
                                                .target_index_max = UINT64_MAX};
    struct extract_source source = {.state = &salvage->state,
                                    .hint = salvage->hint,
                                    .member = salvage->directory_count == 1 ? salvage->member : 0,
                                    .events = events};
    struct ms_log_position *stored = &salvage->result.stored;
    struct scratch_log log;
    int rc;

    MS_TRY(build_log(options, scratch_dir, &log, err));
    *stored = ms_log_position_max(log.result.end,
                                  ms_log_position_max(log.result.source_end, salvage->logs.stored));
    stored->index = MAX(stored->index, salvage->seen_index);
    salvage->result.is_uncertain = log.result.ends_with_gap && salvage->logs.is_uncertain;
    salvage->state.scratch_dir = scratch_dir;
    source.log = log.store;
    source.committed = log.result.hard_state.commit;
    rc =
        log.result.end.index > 0
            ? extract_write(&source, fd, err)
            : ms_err_set(
                  err, MS_ECORRUPT, 0,
                  "nothing can be salvaged: no source has a valid state or the beginning of the log");
    close_log(&log);
    return rc;
}

void salvage_fini(struct salvage *salvage)
{
    close_state(salvage);
    corrupt_log_sources_fini(&salvage->logs);
    corrupt_log_sources_fini(&salvage->all_logs);
}
