#include "storaged/node/state_reread.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/node/event.h"
#include "common/os/file.h"
#include "common/status/member_names.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/engine/state_epochs.h"
#include "storaged/offline/saved_state.h"

/* The pause after a failed attempt, as a multiple of its duration. */
#define PAUSE_FACTOR 4

/*
 * A state can verify and still fail when it is used. After such a relapse, or if only the startup
 * can verify the state, the member leaves the repair to a healthy leader. Without one, this pause
 * keeps it below the default restart limit.
 */
#define RELAPSE_PAUSE_MS 13000

static int read_state(struct state_reread *reread, const char *name, struct snapshot_summary *out)
{
    const struct snapshot_verify_options options = {.allows_checkpoint = true};
    struct saved_state state;
    struct ms_err err;

    MS_TRY(saved_state_locate(&reread->config, name, &state, &err));
    state.cancel = &reread->thread.cancel;
    return saved_state_read(&state, &options, out, &err);
}

/* Verifies a database or a snapshot. Returns false if the startup would not choose it. */
static bool examine(struct state_reread *reread, const char *name)
{
    struct snapshot_summary summary = {.format = 0};
    const int rc = read_state(reread, name, &summary);

    /* Only the startup can read a database whose last write was interrupted. */
    if (rc != MS_EUNAVAILABLE && summary.info.meta.applied < reread->min_index) {
        return false;
    }
    reread->is_readable = rc == MS_OK || (rc == MS_EUNAVAILABLE && reread->may_try);
    return true;
}

static bool examine_database(struct state_reread *reread)
{
    char path[MS_CONFIG_PATH_BYTES];
    const int fd = node_dirs_path(&reread->config, NODE_DIR_ROCKS_STATE, path, NULL) == MS_OK
                       ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                       : -1;
    uint64_t epoch = 0;
    const bool exists = fd >= 0 && state_epochs_scan(fd, false, 0, &epoch, NULL) == MS_OK;

    ms_file_close(fd);
    (void)snprintf(path, sizeof(path), NODE_DIR_ROCKS_STATE "/" STATE_EPOCH_FORMAT, epoch);
    return exists && examine(reread, path);
}

static void read_files(void *ctx)
{
    const struct ms_instant began = ms_clock_now();
    char name[sizeof(NODE_DIR_SNAPSHOTS) + SNAPSHOT_NAME_BYTES] = NODE_DIR_SNAPSHOTS "/";
    struct state_reread *reread = ctx;

    if (!examine_database(reread)) {
        snapshot_files_name(&reread->snapshot, name + sizeof(NODE_DIR_SNAPSHOTS));
        (void)examine(reread, name);
    }
    reread->duration_ms = ms_clock_elapsed_ms(began, ms_clock_now());
}

static bool has_healthy_leader(const struct ms_status_page *page)
{
    struct ms_raft_status status;
    const size_t count =
        ms_status_page_read(page, true, &status) == MS_OK ? status.member_count : 0;

    for (size_t i = 0; i < count; i++) {
        if (status.members[i].id == status.leader && status.leader != status.self) {
            return (status.members[i].health.report.problems & MS_PROBLEM_QUARANTINED) == 0;
        }
    }
    return false;
}

int state_reread_init(struct state_reread *reread, const struct recovery_options *options,
                      const struct recovered *parts, struct ms_err *err)
{
    const struct quarantine *quarantine = &parts->quarantine;

    if (!quarantine->is_unread && !placeholder_hides_unreadable(quarantine)) {
        return MS_OK;
    }
    reread->parts = parts;
    reread->config = *options->config;
    reread->has_relapsed = quarantine->is_copy && options->previous_end == MS_END_CRASHED;
    reread->try_at = ms_clock_add_ms(ms_clock_now(), RELAPSE_PAUSE_MS);
    return ms_work_thread_init(&reread->thread, read_files, reread, err);
}

void state_reread_fini(struct state_reread *reread)
{
    ms_work_thread_fini(&reread->thread);
}

static int end_quarantine(const struct ms_config *config, struct ms_err *err)
{
    const struct ms_node_event event = {
        .kind = MS_EVENT_QUARANTINE, .cause = "repaired", .member = config->id};
    struct quarantine ended; /* This process holds the placeholder, and must stay in quarantine. */

    MS_TRY(quarantine_end(config, &ended, err));
    ms_event_record(&event, "the quarantine of member %s ended: its files are readable again",
                    MS_MEMBER(config->id));
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "the state is readable again; restarting to use it");
}

int state_reread_tick(struct state_reread *reread, const struct ms_status_page *page,
                      struct ms_instant now, struct ms_err *err)
{
    struct quarantine stored;
    struct log_state log;

    if (reread->parts == NULL) {
        return MS_OK;
    }
    if (reread->parts->quarantine.is_unread) {
        return quarantine_load(&reread->config, &stored, NULL) != MS_OK || stored.is_unread
                   ? MS_OK
                   : ms_err_set(err, MS_EUNAVAILABLE, 0,
                                "the quarantine file is readable again; restarting to use it");
    }
    if (ms_work_thread_collect(&reread->thread)) {
        reread->due_at = ms_clock_add_ms(now, PAUSE_FACTOR * reread->duration_ms);
        return reread->is_readable ? end_quarantine(&reread->config, err) : MS_OK;
    }
    if (reread->thread.busy || now.ns < reread->due_at.ns) {
        return MS_OK;
    }
    reread->may_try = now.ns >= reread->try_at.ns && !has_healthy_leader(page);
    if (reread->may_try || !reread->has_relapsed) {
        log_store_state(reread->parts->store, &log);
        reread->min_index = MAX(log.snapshot_index, reread->parts->min_applied);
        /* If there is no snapshot, opening it fails. */
        (void)snapshot_files_get(reread->parts->files, 0, &reread->snapshot);
        ms_work_thread_start(&reread->thread);
    }
    return MS_OK;
}
