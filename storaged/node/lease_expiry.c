#include "storaged/node/lease_expiry.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/ipc/lease_info.h"
#include "common/kv/command.h"
#include "common/kv/standby.h"
#include "storaged/state_machine/lease_table.h"
#include "storaged/state_machine/lessor.h"

/*
 * Longest normal interval between two checks of this node's Raft role (sync_role()). A longer
 * interval means that this process was suspended or could not apply entries. The code then assumes
 * that clients could not renew their leases during that time.
 */
#define SYNC_GAP_MAX_MS 2000

/*
 * Maximum number of lessor_take_due() calls in one check for expired leases. Each call returns a
 * limited number of leases, which can include unexpired ones that only need a lease checkpoint.
 * Finding the expired leases can therefore take several calls.
 */
#define BATCHES_MAX 32

/* The time in which this node applies the entries that its log had at `began`. */
struct round {
    struct ms_instant began;
    struct ms_instant earliest_end;
    raft_index last_index;
};

struct lease_expiry {
    struct lease_expiry_options options;
    struct lessor *lessor;
    struct lease_table_listener listener;
    bool failed;           /* true if allocating a lease timer has failed */
    raft_term term;        /* term in which this node is the leader; 0 if it is not the leader */
    raft_term leader_term; /* term of the last leader that this node has known */
    /* time of the last sync_role() call, or the time when the leases were loaded */
    struct ms_instant synced_at;
    /* true if clients were able to renew leases at the time synced_at */
    bool was_renewable;
    /*
     * time for which clients have been unable to renew leases, for example because there is no
     * leader
     */
    uint64_t paused_ms;
    /*
     * true once the lease timers have been restored from the times that the previous storaged
     * process recorded
     */
    bool has_resumed;
    /* log index of the last standby promotion for which the lease timers were restarted */
    raft_index promoted_index;
    raft_index last_index; /* end of the log at the time synced_at */
    bool has_followers;
    struct round round;
    struct ms_instant horizon; /* only timers that were due by this time are acted on */
    struct ms_instant next_check;
    struct lessor_due due[LEASE_EXPIRY_BATCH_MAX];
};

/*
 * Reads the Raft status from the status page, and tells the lessor whether this node is the leader
 * and whether the leader has changed. The lessor reports expired leases only on the leader.
 */
static void sync_role(struct lease_expiry *expiry, struct ms_instant now)
{
    struct ms_raft_status status;
    struct ms_instant after_read;
    uint64_t elapsed_ms;

    if (ms_status_page_read(expiry->options.page, false, &status) != MS_OK) {
        return; /* the next call checks again */
    }
    /* `now` may precede the election, until which the previous leader could renew leases. */
    after_read = ms_clock_now();
    now.ns = MAX(now.ns, after_read.ns);
    elapsed_ms = ms_clock_elapsed_ms(expiry->synced_at, now);
    if (!expiry->was_renewable || elapsed_ms > SYNC_GAP_MAX_MS) {
        expiry->paused_ms += elapsed_ms;
    }
    if (status.leader != 0 && status.term != expiry->leader_term) {
        const struct lessor_leader_change change = {.term = status.term,
                                                    .extend_ms =
                                                        expiry->options.config->election_timeout_ms,
                                                    .paused_ms = expiry->paused_ms};

        expiry->leader_term = status.term;
        expiry->paused_ms = 0;
        lessor_change_leader(expiry->lessor, &change, now);
    }
    expiry->synced_at = now;
    expiry->last_index = status.last_index;
    expiry->has_followers = status.member_count > 1;
    expiry->was_renewable = status.leader != 0 && status.quorum_stalled == 0;
    if (expiry->was_renewable) {
        expiry->paused_ms = 0;
    }
    if (status.role != MS_RAFT_LEADER) {
        expiry->term = 0;
        lessor_demote(expiry->lessor);
    } else if (status.term != expiry->term) {
        expiry->term = status.term;
        lessor_promote(expiry->lessor, status.last_index, now);
    }
}

static void track_lease(struct lease_expiry *expiry, const struct lease *lease, raft_term term)
{
    expiry->failed =
        lessor_update(expiry->lessor, lease, term, ms_clock_now()) != MS_OK || expiry->failed;
}

static void load_lease(void *ctx, const struct lease *lease)
{
    struct lease_expiry *expiry = ctx;

    track_lease(expiry, lease, applier_meta(expiry->options.applier)->applied_term);
}

/*
 * Starts the timer of a lease that was granted, renewed or checkpointed.
 *
 * Any pending leader change is handled first. A leader change extends all running timers, and must
 * not extend a timer that starts after it.
 */
static void on_changed(void *ctx, const struct lease *lease)
{
    struct lease_expiry *expiry = ctx;

    sync_role(expiry, ms_clock_now());
    track_lease(expiry, lease, apply_entry_term(expiry->options.apply));
}

static void on_removed(void *ctx, uint64_t id)
{
    struct lease_expiry *expiry = ctx;

    lessor_remove(expiry->lessor, id);
}

static int lessor_status(const struct lease_expiry *expiry, struct ms_err *err)
{
    return expiry->failed ? ms_err_set(err, MS_ENOMEM, 0, "out of memory allocating a lease timer")
                          : MS_OK;
}

/* Loads all leases of the state machine into the lessor and subscribes to lease changes. */
static int load_leases(struct lease_expiry *expiry, struct ms_err *err)
{
    struct lease_table *leases = apply_leases(expiry->options.apply);

    lessor_clear(expiry->lessor);
    expiry->term = 0;
    expiry->leader_term = 0;
    expiry->synced_at = ms_clock_now();
    expiry->round = (struct round){.earliest_end = expiry->synced_at};
    expiry->was_renewable = false;
    expiry->paused_ms = 0;
    expiry->next_check = (struct ms_instant){0};
    expiry->promoted_index = apply_standby(expiry->options.apply)->promoted_index;
    lease_table_set_listener(leases, &expiry->listener);
    lease_table_each(leases, load_lease, expiry);
    return lessor_status(expiry, err);
}

/*
 * Returns true if this cluster is a standby. A standby never expires leases, because clients renew
 * them in the source cluster.
 */
static bool is_standby(const struct lease_expiry *expiry)
{
    return apply_standby(expiry->options.apply)->role == MS_STANDBY_ACTIVE;
}

/*
 * Restarts all lease timers if this cluster has been promoted from a standby since the timers were
 * started.
 */
static void sync_promotion(struct lease_expiry *expiry)
{
    if (apply_standby(expiry->options.apply)->promoted_index != expiry->promoted_index) {
        /* A failure stays in expiry->failed, and lease_expiry_run() reports it. */
        (void)load_leases(expiry, NULL);
    }
}

int lease_expiry_create(const struct lease_expiry_options *options, struct lease_expiry **out,
                        struct ms_err *err)
{
    struct lease_expiry *expiry = calloc(1, sizeof(*expiry));
    int rc;

    if (expiry == NULL || lessor_create(&expiry->lessor) != MS_OK) {
        free(expiry);
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory creating the table of lease timers");
    }
    expiry->options = *options;
    expiry->listener =
        (struct lease_table_listener){.changed = on_changed, .removed = on_removed, .ctx = expiry};
    rc = load_leases(expiry, err);
    if (rc != MS_OK) {
        lease_expiry_destroy(expiry);
        return rc;
    }
    *out = expiry;
    return MS_OK;
}

void lease_expiry_destroy(struct lease_expiry *expiry)
{
    if (expiry != NULL) {
        lease_table_set_listener(apply_leases(expiry->options.apply), NULL);
        lessor_destroy(expiry->lessor);
        free(expiry);
    }
}

int lease_expiry_switch(struct lease_expiry *expiry, struct engine *engine, struct apply *apply,
                        struct ms_err *err)
{
    lease_table_set_listener(apply_leases(expiry->options.apply), NULL);
    expiry->options.engine = engine;
    expiry->options.apply = apply;
    return load_leases(expiry, err);
}

/* ---- expirations and checkpoints ---- */

static void propose_expiry(struct lease_expiry *expiry, const struct lessor_due *due)
{
    const struct ms_command command = {
        .kind = MS_COMMAND_LEASE_EXPIRE,
        .lease = {.lease = due->id, .renewal_index = due->renewal_index}};
    uint8_t encoded[MS_COMMAND_HEADER_BYTES + 16];

    assert(ms_command_encoded_bytes(&command) == sizeof(encoded));
    ms_command_encode(&command, encoded);
    /* If the proposal is lost, the lessor reports the lease again after LESSOR_RETRY_MS. */
    (void)applier_propose(expiry->options.applier, encoded, sizeof(encoded));
}

/* Lease checkpoints collected for one MS_COMMAND_LEASE_CHECKPOINT command. */
struct checkpoints {
    size_t count;
    uint8_t body[MS_COMMAND_CHECKPOINTS_MAX * MS_COMMAND_CHECKPOINT_BYTES];
};

static void propose_checkpoints(struct lease_expiry *expiry, struct checkpoints *checkpoints)
{
    const struct ms_command command = {.kind = MS_COMMAND_LEASE_CHECKPOINT,
                                       .body = checkpoints->body,
                                       .body_bytes =
                                           checkpoints->count * MS_COMMAND_CHECKPOINT_BYTES};
    uint8_t encoded[MS_COMMAND_HEADER_BYTES + sizeof(checkpoints->body)];

    if (checkpoints->count > 0) {
        ms_command_encode(&command, encoded);
        (void)applier_propose(expiry->options.applier, encoded, ms_command_encoded_bytes(&command));
        checkpoints->count = 0;
    }
}

static void add_checkpoint(struct lease_expiry *expiry, struct checkpoints *checkpoints,
                           const struct lessor_due *due)
{
    const struct ms_lease_checkpoint checkpoint = {
        .lease = due->id, .renewal_index = due->renewal_index, .remaining_s = due->remaining_s};

    if (checkpoints->count == MS_COMMAND_CHECKPOINTS_MAX) {
        propose_checkpoints(expiry, checkpoints);
    }
    ms_command_encode_checkpoint(&checkpoint, checkpoints->body +
                                                  checkpoints->count * MS_COMMAND_CHECKPOINT_BYTES);
    checkpoints->count++;
}

/*
 * Restores a lease's timer after a storaged restart. The new deadline is the time of the last
 * renewal plus the TTL plus one election timeout. The extra time is granted because the client
 * might have been unable to renew the lease during the restart.
 */
static void resume_timer(void *ctx, const struct lease *lease)
{
    struct lease_expiry *expiry = ctx;
    const uint64_t lifetime_ms =
        lease_table_lifetime_s(lease) * 1000 + expiry->options.config->election_timeout_ms;
    const uint64_t age_ms = apply_times_age_ms(expiry->options.apply_times, lease->node.id,
                                               MAX(lease->renewal_index, expiry->promoted_index));
    const struct ms_instant renewed = {.ns = ms_clock_now().ns - age_ms * MS_CLOCK_NS_PER_MS};

    lessor_shorten(expiry->lessor, lease->node.id, ms_clock_add_ms(renewed, lifetime_ms));
}

/*
 * On the leader, records the current time and applied index. After a storaged restart, the lease
 * timers are restored from these records. The first call on the leader performs that restore.
 */
static void update_apply_times(struct lease_expiry *expiry)
{
    struct apply_times *apply_times = expiry->options.apply_times;

    if (apply_times == NULL || expiry->term == 0) {
        return;
    }
    apply_times_set_term(apply_times, expiry->term);
    /*
     * Get a fresh timestamp. The main loop's timestamp is too early, because it was taken before
     * the last batch of entries was applied.
     */
    apply_times_record(apply_times, applier_meta(expiry->options.applier)->applied, ms_clock_now());
    if (!expiry->has_resumed) {
        expiry->has_resumed = true;
        lease_table_each(apply_leases(expiry->options.apply), resume_timer, expiry);
    }
}

/*
 * Holds back expirations while applying is slow. Backpressure, or a login that waits for the
 * backlog, can then keep a timely renewal out of the log. A lease that runs out during a slow round
 * expires at the end of the next round, so sustained load does not keep it alive.
 */
static void advance_horizon(struct lease_expiry *expiry, struct ms_instant now)
{
    struct round *round = &expiry->round;
    const raft_index target = MIN(round->last_index, expiry->last_index); /* Logs can shrink. */

    if (applier_meta(expiry->options.applier)->applied >= target &&
        now.ns >= round->earliest_end.ns) {
        const bool was_slow = ms_clock_elapsed_ms(round->earliest_end, now) > SYNC_GAP_MAX_MS;
        const uint64_t delay_ms =
            expiry->has_followers
                ? MS_LEASE_EXPIRY_DELAY_MS(expiry->options.config->election_timeout_ms)
                : 0;

        expiry->horizon = was_slow ? round->began : now;
        expiry->horizon.ns -= MIN(expiry->horizon.ns, delay_ms * MS_CLOCK_NS_PER_MS);
        *round = (struct round){.began = now,
                                .earliest_end =
                                    ms_clock_add_ms(now, was_slow ? LEASE_EXPIRY_GRACE_MS : 0),
                                .last_index = expiry->last_index};
    }
}

int lease_expiry_run(struct lease_expiry *expiry, struct ms_instant now, struct ms_err *err)
{
    struct checkpoints checkpoints; /* Too large to zero on every wakeup. */
    size_t expired = 0;

    sync_promotion(expiry);
    if (now.ns < expiry->next_check.ns || expiry->failed) {
        return lessor_status(expiry, err);
    }
    expiry->next_check = ms_clock_add_ms(now, LEASE_EXPIRY_CHECK_MS);
    sync_role(expiry, now);
    update_apply_times(expiry);
    advance_horizon(expiry, now);
    if (is_standby(expiry)) {
        return MS_OK;
    }
    checkpoints.count = 0;
    /*
     * Limit the number of lease expirations per check. Lease checkpoints do not count toward the
     * limit: a new leader has many leases to checkpoint, and counting them would delay expirations.
     */
    for (size_t batch = 0; batch < BATCHES_MAX && expired < LEASE_EXPIRY_BATCH_MAX; batch++) {
        const size_t count = lessor_take_due(expiry->lessor, expiry->horizon, expiry->due,
                                             LEASE_EXPIRY_BATCH_MAX - expired);

        for (size_t i = 0; i < count; i++) {
            if (expiry->due[i].expired) {
                propose_expiry(expiry, &expiry->due[i]);
                expired++;
            } else {
                add_checkpoint(expiry, &checkpoints, &expiry->due[i]);
            }
        }
    }
    propose_checkpoints(expiry, &checkpoints);
    return MS_OK;
}

/* ---- lease queries from apid ---- */

/* Maximum number of leases whose keys one query reads, so that the query takes little time. */
#define LEASES_PER_KEY_QUERY 2048

/*
 * Brings the lease timers up to date before a lease query. Returns true if this node is the leader.
 * Only the leader's timers decide when leases expire.
 */
static bool update_leader_timers(struct lease_expiry *expiry)
{
    sync_promotion(expiry);
    sync_role(expiry, ms_clock_now());
    if (!expiry->has_resumed) {
        update_apply_times(expiry);
    }
    return lessor_is_primary(expiry->lessor);
}

/* Returns the lease with this id, or NULL if it does not exist for the user. */
static const struct lease *find_lease(const struct lease_expiry *expiry, uint32_t user, uint64_t id)
{
    struct apply *apply = expiry->options.apply;
    const struct lease *lease = lease_table_find(apply_leases(apply), id);

    return lease == NULL || lease->owner == 0 ||
                   ms_auth_sees_lease(apply_caller_of(apply, user), lease->owner)
               ? lease
               : NULL;
}

/* Returns the remaining time of a lease, or 0 if the lease does not exist. */
static uint64_t remaining_ms(const struct lease_expiry *expiry, uint64_t id)
{
    const struct lease *lease = lease_table_find(apply_leases(expiry->options.apply), id);
    uint64_t left_ms = 0;

    if (lease != NULL && is_standby(expiry)) {
        return lease->ttl_s * 1000;
    }
    return lessor_remaining_ms(expiry->lessor, id, ms_clock_now(), &left_ms) ? left_ms : 0;
}

/* Renews a lease in memory. Returns its remaining time, or 0 if the renewal needs a log entry. */
static uint64_t renew(struct lease_expiry *expiry, const struct lessor_renewal *renewal)
{
    if (!lessor_renew(expiry->lessor, renewal, ms_clock_now())) {
        return 0;
    }
    if (expiry->options.apply_times != NULL) {
        apply_times_record_renewal(expiry->options.apply_times, renewal->id);
    }
    return lease_table_find(apply_leases(expiry->options.apply), renewal->id)->ttl_s * 1000;
}

/* Leaves whatever is unusual, such as a missing permission, to the command in the log. */
static void read_for_renewal(struct lease_expiry *expiry, const struct ms_lease_read *read,
                             struct ms_lease_info *info)
{
    const struct lease *lease = find_lease(expiry, read->user, read->lease);
    struct lessor_renewal renewal = {.id = read->lease,
                                     .term = applier_meta(expiry->options.applier)->applied_term};

    if (is_standby(expiry) || !apply_may_renew(expiry->options.apply, read->user, read->lease)) {
        return;
    }
    if (lease == NULL) {
        info->status = MS_ENOENT;
        return;
    }
    info->renewal_index = renewal.renewal_index = lease->renewal_index;
    if (update_leader_timers(expiry)) {
        info->remaining_ms = renew(expiry, &renewal);
    } else if (lease->remaining_s == 0) {
        info->renewal_term = renewal.term;
    }
}

struct response_payload {
    struct ms_lease_info *info;
    uint8_t *dst;
    size_t capacity_bytes;
    size_t used;
};

static bool on_key(void *ctx, const struct ms_kv *kv)
{
    struct response_payload *payload = ctx;
    uint32_t bytes = (uint32_t)kv->key_bytes;

    if (payload->capacity_bytes - payload->used < sizeof(bytes) + bytes) {
        payload->info->more = 1;
        payload->info->next_revision = kv->mod_revision;
        payload->info->next_sub = kv->sub;
        return false;
    }
    memcpy(payload->dst + payload->used, &bytes, sizeof(bytes));
    memcpy(payload->dst + payload->used + sizeof(bytes), kv->key, bytes);
    payload->used += sizeof(bytes) + bytes;
    payload->info->count++;
    return true;
}

static int read_one(struct lease_expiry *expiry, const struct ms_lease_read *read,
                    struct response_payload *payload, struct ms_err *err)
{
    const struct ms_history_pos from = {.revision = read->from_revision, .sub = read->from_sub};
    const struct lease *lease = find_lease(expiry, read->user, read->lease);

    if (lease == NULL) {
        payload->info->status = MS_ENOENT;
        return MS_OK;
    }
    payload->info->ttl_s = lease->ttl_s;
    payload->info->owner = lease->owner;
    payload->info->renewal_index = lease->renewal_index;
    payload->info->is_leader = update_leader_timers(expiry);
    payload->info->remaining_ms = remaining_ms(expiry, read->lease);
    return read->kind == MS_LEASE_READ_KEYS
               ? lease_table_keys(expiry->options.engine, read->lease, &from, on_key, payload, err)
               : MS_OK;
}

static int read_list(struct lease_expiry *expiry, const struct ms_lease_read *read,
                     struct response_payload *payload, struct ms_err *err)
{
    const struct ms_auth_caller caller = apply_caller_of(expiry->options.apply, read->user);
    const struct lease_table *leases = apply_leases(expiry->options.apply);
    size_t max = payload->capacity_bytes / sizeof(struct ms_lease_list_entry);
    uint64_t *ids = malloc(max * sizeof(ids[0]));
    size_t count = 0;
    int rc;

    if (ids == NULL) {
        payload->info->status = MS_ENOMEM;
        return MS_OK;
    }
    rc = lease_table_list(expiry->options.engine, read->lease, ids, max, &count, err);
    for (size_t i = 0; i < count; i++) {
        const struct ms_lease_list_entry listed = {
            .id = ids[i], .deadline_ns = lessor_deadline(expiry->lessor, ids[i]).ns};
        const struct lease *lease = lease_table_find(leases, ids[i]);

        payload->info->lease = ids[i];
        if (caller.is_root || (lease != NULL && lease->owner == caller.tenant)) {
            memcpy(payload->dst + payload->used, &listed, sizeof(listed));
            payload->used += sizeof(listed);
            payload->info->count++;
        }
    }
    payload->info->more = count == max;
    free(ids);
    return rc;
}

static int read_all_keys(struct lease_expiry *expiry, const struct ms_lease_read *read,
                         struct response_payload *payload, struct ms_err *err)
{
    struct engine *engine = expiry->options.engine;
    struct ms_lease_info *info = payload->info;
    struct ms_history_pos from = {.revision = read->from_revision, .sub = read->from_sub};
    uint64_t ids[LEASES_PER_KEY_QUERY];
    size_t count = 0;

    MS_TRY(lease_table_list(engine, read->lease, ids, LEASES_PER_KEY_QUERY, &count, err));
    for (size_t i = 0; i < LEASES_PER_KEY_QUERY; i++) {
        if (find_lease(expiry, read->user, info->lease) != NULL) {
            MS_TRY(lease_table_keys(engine, info->lease, &from, on_key, payload, err));
        }
        if (info->more != 0 || i == count) {
            return MS_OK;
        }
        info->lease = ids[i];
        from = (struct ms_history_pos){0};
    }
    info->more = 1;
    return MS_OK;
}

int lease_expiry_read(struct lease_expiry *expiry, const struct ms_lease_read *read,
                      struct ms_lease_info *info, uint8_t *dst, size_t capacity_bytes, size_t *used,
                      struct ms_err *err)
{
    struct response_payload payload = {.info = info, .dst = dst, .capacity_bytes = capacity_bytes};
    int rc = MS_OK;

    *info = (struct ms_lease_info){.lease = read->lease,
                                   .revision = applier_meta(expiry->options.applier)->revision};
    switch (read->kind) {
    case MS_LEASE_READ_TIME:
    case MS_LEASE_READ_KEYS:
        rc = read_one(expiry, read, &payload, err);
        break;
    case MS_LEASE_READ_LIST:
        rc = read_list(expiry, read, &payload, err);
        break;
    case MS_LEASE_READ_ALL_KEYS:
        rc = read_all_keys(expiry, read, &payload, err);
        break;
    case MS_LEASE_READ_RENEW:
        read_for_renewal(expiry, read, info);
        break;
    default: /* the query kind comes from another process and may be invalid */
        info->status = MS_EINVAL;
        break;
    }
    *used = payload.used;
    return rc;
}

bool lease_expiry_measure(struct lease_expiry *expiry, struct ms_lease_time *time)
{
    const struct lessor_renewal renewal = {
        .id = time->lease, .renewal_index = time->renewal_index, .term = time->renewal_term};
    const bool is_leader = update_leader_timers(expiry);

    if (renewal.term != 0) {
        time->remaining_ms = renew(expiry, &renewal);
        return true;
    }
    if (!is_leader || applier_meta(expiry->options.applier)->applied < time->renewal_index) {
        return false;
    }
    time->remaining_ms = remaining_ms(expiry, time->lease);
    return true;
}
