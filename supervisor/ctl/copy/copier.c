#include "supervisor/ctl/copy/copier.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "supervisor/ctl/copy/auth_state.h"

/* Changes are collected for this long, because each write also costs the source some requests. */
#define BATCH_MS 50

/* Under any load, the caller regains control after this time. */
#define BUSY_MS_MAX 500

/* A watch that stays behind and silent for this many times --timeout has skipped a revision. */
#define SILENT_TIMEOUTS 3

/* The pause between two listings of the leases is a multiple of the last one's duration. */
#define REFRESH_MS_MIN 1000
#define REFRESH_FACTOR 10

void copier_init(struct copier *copier, const struct copy_source *source, struct client *target)
{
    *copier = (struct copier){.source = *source, .sink.client = target};
    target->accepts_partial = true;
    copy_leases_init(&copier->leases, &copier->source, &copier->sink);
}

void copier_fini(struct copier *copier)
{
    client_watcher_fini(&copier->watcher);
    copier->watcher = (struct client_watcher){.client = NULL};
    copy_leases_fini(&copier->leases);
    copy_sink_fini(&copier->sink);
}

int copier_read_revision(struct copier *copier, uint64_t at_least, struct ms_err *err)
{
    struct page now;

    MS_TRY(copy_source_probe(&copier->source, &now, err));
    if (now.revision < at_least) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "it is at revision %" PRIu64 ", but the source at %" PRIu64, at_least,
                          now.revision);
    }
    copier->sink.position.source_revision = now.revision;
    return MS_OK;
}

static int count_keys(struct client *client, struct query query, uint64_t revision, uint64_t *count,
                      struct ms_err *err)
{
    struct page page = {0};
    int rc;

    query.request.count_only = true;
    query.request.revision = (int64_t)revision;
    rc = scan_page(client, query, &page, err);
    *count = page.total;
    records_fini(&page.records);
    return rc;
}

int copier_check_readable(struct client *client, uint64_t revision, struct ms_err *err)
{
    uint64_t count;

    return count_keys(client, query_key(MS_BYTES_LITERAL("\0")), revision, &count, err);
}

int copier_compare_counts(struct copier *copier, struct ms_err *err)
{
    const uint64_t revision = copier->sink.position.revision;
    const struct query all = query_prefix(ms_bytes_of_text(""));
    uint64_t expected = 0;
    uint64_t found = 0;

    MS_TRY(count_keys(copier->source.client, all, revision, &expected, err));
    MS_TRY(count_keys(copier->sink.client, all, revision, &found, err));
    if (found != expected) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "it has %" PRIu64 " keys instead of %" PRIu64 " at revision %" PRIu64,
                          found, expected, revision);
    }
    return MS_OK;
}

/* ---- changes ---- */

/*
 * If a watch has fallen behind, older releases of etcd omit the deletions of the compact revision
 * from it. So if that revision is among the pending ones, the number of keys must add up. If it is
 * a later one, nothing can prove that the changes are complete, and the count fails.
 */
static int check_deletions(const struct copier *copier, struct ms_err *err)
{
    const struct copy_sink *sink = &copier->sink;
    const struct query all = query_prefix(ms_bytes_of_text(""));
    uint64_t expected = 0;
    uint64_t count = 0;
    const int rc = copier_check_readable(copier->source.client, sink->position.revision, err);

    if (rc != MS_ECOMPACTED) {
        return rc;
    }
    MS_TRY(count_keys(copier->source.client, all, copy_sink_revision(sink), &expected, err));
    MS_TRY(count_keys(sink->client, all, sink->position.revision, &count, err));
    for (size_t i = 0; i < sink->pending.count; i++) {
        const struct record *change = &sink->pending.at[i];

        count = change->is_deletion ? count - 1 : count + (change->version == 1);
    }
    if (count != expected) {
        return ms_err_set(err, MS_ECOMPACTED, 0, "the source's watch skipped a deletion");
    }
    return MS_OK;
}

static int flush(struct copier *copier, struct ms_err *err)
{
    struct copy_sink *sink = &copier->sink;

    if (sink->pending.count > 0) {
        MS_TRY(copier->before_write(copier->ctx, copy_sink_revision(sink), err));
        MS_TRY(check_deletions(copier, err));
    }
    MS_TRY(copy_leases_ensure(&copier->leases, &sink->pending, err));
    return copy_sink_flush(sink, err);
}

static int reject_gap(const struct copier *copier, struct ms_err *err)
{
    return ms_err_set(err, MS_ECOMPACTED, 0, "the source's watch skipped revision %" PRIu64,
                      copy_sink_revision(&copier->sink) + 1);
}

/* Continues after the revisions that the source has skipped for a tenant, or else fails. */
static int cross_gap(struct copier *copier, struct ms_err *err)
{
    struct copy_sink *sink = &copier->sink;
    uint64_t revision = 0;

    if (!copier->source.is_etcd) {
        MS_TRY(
            copy_auth_find_jump(copier->source.client, copy_sink_revision(sink), &revision, err));
    }
    if (revision == 0) {
        return reject_gap(copier, err);
    }
    MS_TRY(flush(copier, err));
    sink->position.revision = revision;
    return sink->trial == NULL ? copy_sink_store(sink, err) : MS_OK;
}

/* Makes sure that the sink has all revisions before `revision`. */
static int reach(struct copier *copier, uint64_t revision, struct ms_err *err)
{
    while (revision > copy_sink_revision(&copier->sink) + 1) {
        MS_TRY(cross_gap(copier, err));
    }
    return MS_OK;
}

static int add_changes(struct copier *copier, struct ms_instant until, struct ms_err *err)
{
    const struct records *changes = &copier->watcher.changes;
    struct copy_sink *sink = &copier->sink;

    MS_TRY(client_watcher_next(&copier->watcher, until, err));
    for (size_t i = 0; i < changes->count; i++) {
        MS_TRY(reach(copier, changes->at[i].mod_revision, err));
        MS_TRY(copy_sink_add(sink, &changes->at[i], err));
    }
    MS_TRY(reach(copier, copier->watcher.next_revision, err));
    return copy_sink_is_full(sink) ? flush(copier, err) : MS_OK;
}

/* Adds the next changes to the sink. Returns MS_EAGAIN if none arrive in time. */
static int receive(struct copier *copier, struct ms_instant until, struct ms_err *err)
{
    const struct records *changes = &copier->watcher.changes;
    struct copy_sink *sink = &copier->sink;
    const int rc = add_changes(copier, until, err);

    if (changes->count > 0 || copy_sink_revision(sink) >= sink->position.source_revision) {
        copier->advanced_at = ms_clock_now();
    } else if (rc == MS_EAGAIN && ms_clock_elapsed_ms(copier->advanced_at, ms_clock_now()) >
                                      SILENT_TIMEOUTS * copier->source.client->options.timeout_ms) {
        copier->advanced_at = ms_clock_now();
        return cross_gap(copier, err);
    }
    return rc;
}

/* ---- everything else ---- */

/* Uses bisection, because no call returns the compact revision without reading history. */
int copier_read_floor(struct copier *copier, struct client *client, struct ms_err *err)
{
    uint64_t *known = &copier->sink.compact_revision;
    uint64_t highest = copier->sink.position.revision;

    for (uint64_t tried = MAX(*known, 1); tried != 0 && tried < highest;
         tried = *known + (highest - *known) / 2) {
        const int rc = copier_check_readable(client, tried, err);

        if (rc == MS_OK) {
            highest = tried;
        } else if (rc == MS_ECOMPACTED) {
            *known = tried + 1;
        } else {
            return rc;
        }
    }
    return MS_OK;
}

static int sync_records(struct copier *copier, struct ms_err *err)
{
#define MIRRORED_PERIODICALLY(call) MS_TRY(call);
#define MIRRORED_BEFORE_KEYS(call)
#define NOT_MIRRORED
#define RECORD(name, tag, hashed, restored, exported, mirrored, loaded) mirrored
#include "common/kv/records.def"
    return MS_OK;
}

/* Reads what the watch does not report. */
static int refresh(struct copier *copier, struct ms_err *err)
{
    const struct ms_instant began = ms_clock_now();
    struct ms_standby_position *position = &copier->sink.position;
    const struct v3_status_response *status = NULL;
    int rc;

    MS_TRY_GOTO(out, sync_records(copier, err));
    MS_TRY_GOTO(out, copier_read_floor(copier, copier->source.client, err));
    MS_TRY_GOTO(out, copy_source_status(&copier->source, &status, err));
    position->source_bytes = (uint64_t)status->db_size;
    position->source_index = MAX(position->source_index, status->raft_applied_index);
out:
    copier->refresh_at = ms_clock_add_ms(
        ms_clock_now(),
        MAX(REFRESH_MS_MIN, REFRESH_FACTOR * ms_clock_elapsed_ms(began, ms_clock_now())));
    return rc;
}

int copier_start(struct copier *copier, struct ms_err *err)
{
    int rc;

    MS_TRY_GOTO(out, copy_leases_adopt(&copier->leases, err));
    rc = refresh(copier, err);
out:
    client_watcher_init(&copier->watcher, copier->source.client, query_prefix(ms_bytes_of_text("")),
                        copier->sink.position.revision + 1);
    copier->advanced_at = ms_clock_now();
    return rc;
}

int copier_follow(struct copier *copier, struct ms_instant until, struct ms_err *err)
{
    const struct ms_instant began = ms_clock_now();

    while (!client_has_passed(ms_clock_add_ms(began, BUSY_MS_MAX))) {
        const int rc =
            receive(copier, client_earlier(until, ms_clock_add_ms(began, BATCH_MS)), err);

        if (rc == MS_EAGAIN) {
            break;
        }
        MS_TRY(rc);
    }
    MS_TRY(flush(copier, err));
    if (!client_has_passed(copier->refresh_at)) {
        return MS_OK;
    }
    MS_TRY(refresh(copier, err));
    return copy_leases_remove_ended(&copier->leases, copier->sink.position.revision, err);
}

int copier_catch_up(struct copier *copier, struct ms_err *err)
{
    const struct ms_standby_position *position = &copier->sink.position;
    int rc = MS_OK;

    MS_TRY(sync_records(copier, err));
    MS_TRY(copier_read_revision(copier, position->revision, err));
    while (copy_sink_revision(&copier->sink) < position->source_revision) {
        rc = receive(copier, ms_clock_add_ms(ms_clock_now(), BATCH_MS), err);
        if (rc != MS_OK && rc != MS_EAGAIN) {
            break;
        }
    }
    MS_TRY(rc);
    MS_TRY(flush(copier, err));
    MS_TRY(copier_read_floor(copier, copier->source.client, err));
    return copy_leases_remove_ended(&copier->leases, position->revision, err);
}
