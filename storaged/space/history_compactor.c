#include "storaged/space/history_compactor.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "common/base/log.h"
#include "common/kv/command.h"
#include "common/kv/standby.h"
#include "common/node/event.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/state_machine/live_size.h"
#include "storaged/state_machine/revision_times.h"

/* Minimum interval between two reads of the time at which the history starts. */
#define DATE_INTERVAL_MS 1000

static_assert(HISTORY_SIZE_PREFIX_BYTES == MS_SLOW_NAME_BYTES &&
                  HISTORY_SIZE_BUCKETS_MAX + 2 == MS_STATUS_SPARES_MAX,
              "the status page must have space for a prefix, and for every bucket");

static const struct {
    struct ms_node_event event;
    const char *reason;
} shortages[] = {
#define ROW(space, name, reason) \
    [space] = {{.kind = MS_EVENT_HISTORY, .severity = MS_EVENT_WARNING, .cause = name}, reason}
    ROW(RETENTION_OPTION, "limit", "the history is larger than --history-max-bytes"),
    ROW(RETENTION_ENGINE, "engine", "the storage engine is short of space"),
    ROW(RETENTION_DISK, "disk", "the disk is short of space"),
    ROW(RETENTION_QUOTA, "quota", "the database is close to --quota-backend-bytes"),
    ROW(RETENTION_FOLLOWER, "follower", "another member is out of space"),
#undef ROW
};

/* Returns the oldest revision that a reader on any member still needs, or UINT64_MAX for none. */
static uint64_t oldest_hold(const struct ms_status_page *page)
{
    const uint64_t local = ms_status_page_local_hold(page);
    const uint64_t peers = ms_status_get_hold(&page->raftd.peer_hold);

    return MIN(local, peers);
}

static void report_forced(struct history_compactor *compactor, const struct retention_input *input,
                          struct retention_decision decision)
{
    struct ms_history_status *status = &compactor->page->storaged.history;
    const char *reason = shortages[decision.space].reason;
    char prefix[HISTORY_SIZE_PREFIX_BYTES];

    history_size_main_prefix(input->size, prefix);
    ms_status_set_text(status->early_prefix, MS_SLOW_NAME_BYTES, ms_bytes_of_text(prefix));
    ms_status_set(&status->early_time_s, ms_clock_wall_ms() / 1000);
    if (compactor->metrics != NULL) {
        ms_metrics_add(compactor->metrics, MS_METRIC_HISTORY_FORCED, 1);
    }
    if (input->now.ns < compactor->log_at.ns) {
        return;
    }
    compactor->log_at = ms_clock_add_ms(input->now, HISTORY_COMPACTOR_LOG_MS);
    /* Whoever reads the log or the event may have no permission to see the prefix. */
    ms_log(MS_LOG_WARN, "compacting history early", MS_F_STR("reason", reason),
           MS_F_U64("compact_revision", decision.revision), MS_F_U64("revision", input->revision),
           MS_F_U64("history_bytes", input->size->bytes),
           MS_F_U64("limit_bytes", decision.limit_bytes));
    ms_event_record(&shortages[decision.space].event,
                    "compacting the history early, up to revision %ju of %ju, because %s%s",
                    (uintmax_t)decision.revision, (uintmax_t)input->revision, reason,
                    prefix[0] != '\0' ? "; `metastorectl status` names the busiest prefix" : "");
}

static void propose(struct history_compactor *compactor, const struct retention_input *input,
                    struct retention_decision decision)
{
    const struct ms_command command = {.kind = MS_COMMAND_COMPACT, .revision = decision.revision};
    const struct ms_internal_proposal proposal = {.may_forward = !input->is_leader};
    uint8_t encoded[MS_COMMAND_HEADER_BYTES];

    assert(ms_command_encoded_bytes(&command) == sizeof(encoded));
    ms_command_encode(&command, encoded);
    if (!applier_send(compactor->applier, MS_IPC_INTERNAL_PROPOSAL, &proposal, encoded,
                      sizeof(encoded))) {
        return; /* the proposal was not sent; a later call proposes the compaction again */
    }
    /* For a standby, the size limit is the usual reason to compact, and is not worth a warning. */
    if (decision.is_forced && (!input->is_standby || input->is_full) &&
        decision.revision > compactor->proposed_revision) {
        report_forced(compactor, input, decision);
    }
    compactor->proposed_revision = decision.revision;
    /*
     * Make the history appear to have grown from 0 bytes. history_compactor_run() then skips its
     * usual interval, and considers the next compaction as soon as this one is applied.
     */
    compactor->bytes_at_decision = 0;
    compactor->retry_at = ms_clock_add_ms(input->now, HISTORY_COMPACTOR_RETRY_MS);
}

/* Looks up the time of the oldest revision that has one, unless that is known already. */
static void publish_start(struct history_compactor *compactor, const struct retention_input *input)
{
    const struct ms_time_query oldest = {.limit = 1};
    struct ms_err err = {.status = MS_OK};
    struct ms_time_span span = {0};
    size_t count = 0;

    if (compactor->dated_revision >= MAX(input->compact_revision, 1) ||
        ms_clock_elapsed_ms(compactor->dated_at, input->now) < DATE_INTERVAL_MS) {
        return;
    }
    compactor->dated_at = input->now;
    if (revision_times_read(applier_engine(compactor->applier), &oldest, &span, &count, &err) !=
        MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot read the time at which the history starts", &err);
    }
    span = count > 0 ? span : (struct ms_time_span){0};
    compactor->dated_revision = span.first_revision;
    ms_status_set(&compactor->page->storaged.history.start_time_s, span.time_ms / 1000);
    if (compactor->metrics != NULL) {
        ms_metrics_set(compactor->metrics, MS_METRIC_HISTORY_START, span.time_ms / 1000);
    }
}

static void publish_size(struct history_compactor *compactor, const struct retention_input *input,
                         uint64_t limit_bytes)
{
    struct ms_history_status *status = &compactor->page->storaged.history;
    const struct history_size *size = input->size;
    uint64_t older_bytes = 0;

    ms_status_set(&status->spare[0].bytes, retention_spare_bytes(input, 0));
    for (size_t i = 0; i <= size->count; i++) {
        const struct history_size_bucket *bucket =
            i < size->count ? &size->buckets[i] : &size->open;

        older_bytes += bucket->bytes;
        ms_status_set(&status->spare[i + 1].revision, bucket->revision);
        ms_status_set(&status->spare[i + 1].bytes, retention_spare_bytes(input, older_bytes));
    }
    ms_status_set(&status->spare_count, size->count + 2);
    ms_status_set(&status->bytes, size->bytes);
    ms_status_set(&status->limit_bytes, limit_bytes);
    if (compactor->metrics != NULL) {
        ms_metrics_set(compactor->metrics, MS_METRIC_HISTORY_BYTES, size->bytes);
        ms_metrics_set(compactor->metrics, MS_METRIC_HISTORY_LIMIT_BYTES, limit_bytes);
    }
}

static void measure_space(struct history_compactor *compactor, struct retention_input *input)
{
    struct disk_budget *budget = compactor->budget;
    const struct space_limits limits = disk_budget_limits(budget);
    const struct engine_stats *engine = &budget->input.engine;
    /* A full engine may have run out below its limit, and needs a margin to accept puts again. */
    const uint64_t full_at_bytes = MIN(engine->limit_bytes, engine->used_bytes);
    const bool is_disk_full =
        budget->input.progress.log_full || (budget->is_on_disk && engine->memory_full);

    input->engine_bytes = space_sub(engine->used_bytes, limits.dead_bytes);
    input->engine_limit_bytes =
        engine->memory_full ? full_at_bytes - full_at_bytes / 32 : engine->limit_bytes;
    /* The disk still counts as full for a moment after inodes were freed. */
    compactor->lacks_inodes =
        is_disk_full && (compactor->lacks_inodes ||
                         node_dirs_shortage(compactor->config, ENOSPC) == MS_DISK_INODES);
    /* A compaction frees no inodes, and no write can add to the history meanwhile. */
    if (compactor->lacks_inodes) {
        input->engine_limit_bytes = input->disk_bytes = INT64_MAX;
        return;
    }
    /* How much a full disk lacks is unknown, and each attempt to find out rewrites the state. */
    input->disk_bytes = is_disk_full ? 0 : limits.history_bytes;
    input->is_full = is_disk_full || engine->memory_full;
}

static void serve_tenants(struct history_compactor *compactor, const struct retention_input *input,
                          struct retention_decision decision)
{
    const struct apply *apply = applier_state_machine(compactor->applier);
    const struct pacer_input pace = {.auth = apply_auth(apply),
                                     .usage = apply_tenant_usage(apply),
                                     .now = input->now,
                                     .period_ms = retention_period_ms(input),
                                     .recent_bytes =
                                         history_size_after(input->size, decision.aged_revision),
                                     .limit_bytes = decision.limit_bytes};

    tenant_history_pace(&compactor->tenants, &pace, &compactor->page->storaged);
    if (input->has_tenants && input->is_leader && apply_standby(apply)->role != MS_STANDBY_ACTIVE) {
        tenant_history_announce(&compactor->tenants, compactor->applier, input->now);
    }
}

void history_compactor_run(struct history_compactor *compactor, struct ms_instant now)
{
    const struct ms_store_meta *meta = applier_meta(compactor->applier);
    const struct history_size *size = applier_history_size(compactor->applier);
    const struct ms_auth *auth;
    struct retention_decision decision;
    struct retention_input input;
    struct ms_raft_status status;
    struct live_size *live;

    /*
     * Decide about a compaction at most once per interval. Decide sooner if the history has grown
     * quickly, because large values can push it over its limit within one interval.
     */
    if (now.ns < compactor->decide_at.ns &&
        size->bytes < compactor->bytes_at_decision + HISTORY_SIZE_BUCKET_BYTES) {
        return;
    }
    if (meta->compact_revision < compactor->proposed_revision && now.ns < compactor->retry_at.ns) {
        return;
    }
    live = apply_live_size(applier_state_machine(compactor->applier));
    auth = apply_auth(applier_state_machine(compactor->applier));
    input = (struct retention_input){
        .config = compactor->config,
        .size = size,
        .now = now,
        .revision = meta->revision,
        .compact_revision = meta->compact_revision,
        .hold = oldest_hold(compactor->page),
        .live_bytes = live->bytes,
        .peak_live_bytes = live->peak_bytes,
        .tombstone_bytes = live->tombstone_bytes,
        .has_full_follower = ms_status_get(&compactor->page->raftd.has_full_follower) != 0,
        .is_leader = ms_status_page_read(compactor->page, false, &status) == MS_OK &&
                     status.role == MS_RAFT_LEADER,
        .is_standby = applier_is_mirrored(compactor->applier),
        .has_tenants = auth->tenant_count > 0,
        .skipped_revisions =
            ms_tenants_skipped_revisions(auth, meta->revision, compactor->config->history)};
    measure_space(compactor, &input);
    decision = retention_decide(&compactor->retention, &input);
    compactor->decide_at = ms_clock_add_ms(now, HISTORY_COMPACTOR_INTERVAL_MS);
    compactor->bytes_at_decision = size->bytes;
    live->peak_bytes = live->bytes;
    compactor->budget->input.history_limit_bytes = decision.limit_bytes;
    publish_size(compactor, &input, decision.limit_bytes);
    publish_start(compactor, &input);
    serve_tenants(compactor, &input, decision);
    if (decision.revision != 0) {
        propose(compactor, &input, decision);
    }
}

void history_compactor_forget(struct history_compactor *compactor)
{
    compactor->retention.count = 0;
    compactor->dated_revision = 0;
}
