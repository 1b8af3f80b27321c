/*
 * The Maintenance service: alarms, status, hashes, defragmentation, leadership transfer and
 * downgrade.
 */
#include <string.h>
#include <sys/param.h>

#include <xxhash.h>

#include "apid/rest/rest.h"
#include "apid/v3/services/services.h"
#include "common/base/clock.h"
#include "common/kv/alarm.h"
#include "common/node/etcd_version.h"

/* ---- alarms ------------------------------------------------------------------------------ */

/*
 * Returns true if this member is out of disk space or memory. The member then reports a NOSPACE
 * alarm of its own.
 */
static bool is_out_of_space(const struct store_health *health)
{
    return health->is_full || (health->has_raft && health->raft.log_full != 0);
}

static bool add_alarm(struct rpc *rpc, struct v3_list *alarms, const struct ms_alarm *alarm)
{
    struct v3_alarm_member *converted = v3_list_add(&rpc->arena, alarms, sizeof(*converted));

    if (converted != NULL) {
        *converted = (struct v3_alarm_member){.member_id = alarm->member,
                                              .alarm = (enum v3_alarm_type)alarm->kind};
    }
    return converted != NULL;
}

static struct v3_response_header *current_header(struct rpc *rpc)
{
    /* The status page alone can be behind the read barrier that a call has waited for. */
    store_refresh_revision(rpc->v3->store);
    return rpc_header(rpc, store_known_revision(rpc->v3->store));
}

/*
 * Responds with the alarms that clients have activated. If this member is out of space, the
 * response to the GET action also includes a NOSPACE alarm for this member.
 */
static void on_alarms(struct rpc *rpc, const struct store_result *result)
{
    const struct v3_alarm_request *request = rpc->request;
    const struct ms_alarm local_alarm = {.member = rpc_raft_status(rpc->v3)->self,
                                         .kind = MS_ALARM_NO_SPACE};
    struct v3_alarm_response response = {.header = current_header(rpc)};
    struct v3_list alarms = {0};
    struct store_health health;
    bool ok = true;
    bool add_local_alarm;

    store_get_health(rpc->v3->store, ms_clock_now(), &health);
    add_local_alarm = request->action == V3_ALARM_GET && request->alarm != V3_ALARM_CORRUPT &&
                      is_out_of_space(&health);
    for (size_t at = 0; ok && result->body_bytes - at >= MS_ALARM_BYTES; at += MS_ALARM_BYTES) {
        const struct ms_alarm alarm = ms_alarm_decode(result->body + at);

        add_local_alarm = add_local_alarm &&
                          (alarm.member != local_alarm.member || alarm.kind != local_alarm.kind);
        ok = add_alarm(rpc, &alarms, &alarm);
    }
    if (!ok || (add_local_alarm && !add_alarm(rpc, &alarms, &local_alarm))) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    response.alarms.items = alarms.items;
    response.alarms.count = alarms.count;
    rpc_respond(rpc, &response);
}

void v3_maintenance_alarm(struct rpc *rpc)
{
    const struct v3_alarm_request *request = rpc->request;
    const struct ms_command command = {
        .kind = MS_COMMAND_ALARM,
        .alarm_action = (enum ms_alarm_action)request->action,
        .alarm = {.member = request->member_id, .kind = (uint64_t)request->alarm}};

    if ((unsigned)request->action > MS_ALARM_ACTION_MAX ||
        (unsigned)request->alarm > MS_ALARM_KIND_MAX) {
        /* Respond with an empty list of alarms if the action or the alarm type is unknown. */
        rpc_respond(rpc, &(const struct v3_alarm_response){.header = current_header(rpc)});
    } else {
        rpc_propose(rpc, &command, on_alarms);
    }
}

/* ---- status ------------------------------------------------------------------------------ */

static const struct ms_storaged_status *storaged_status(const struct rpc *rpc)
{
    return &rpc->v3->status_page->storaged;
}

/*
 * Adds a string for each active alarm to `errors`, in etcd's format. Returns false if the arena is
 * full.
 */
static bool add_alarm_errors(struct rpc *rpc, const struct store_health *health,
                             struct v3_list *errors)
{
    static const struct ms_bytes texts[] = {
        [MS_ALARM_NO_SPACE] = MS_BYTES_LITERAL("alarm:NOSPACE "),
        [MS_ALARM_CORRUPT] = MS_BYTES_LITERAL("alarm:CORRUPT ")};
    const uint32_t alarms =
        health->alarms | (is_out_of_space(health) ? MS_ALARM_BIT(MS_ALARM_NO_SPACE) : 0) |
        (store_outage(rpc->v3->store) == MS_OUTAGE_CORRUPT ? MS_ALARM_BIT(MS_ALARM_CORRUPT) : 0);

    for (unsigned kind = MS_ALARM_NO_SPACE; kind <= MS_ALARM_KIND_MAX; kind++) {
        if ((alarms & MS_ALARM_BIT(kind)) != 0) {
            struct ms_bytes *error = v3_list_add(&rpc->arena, errors, sizeof(*error));

            if (error == NULL) {
                return false;
            }
            *error = texts[kind];
        }
    }
    return true;
}

/* Adds the description of the member's outage, if any. Returns false if the arena is full. */
static bool add_outage_error(struct rpc *rpc, struct v3_list *errors)
{
    const enum ms_outage outage = store_outage(rpc->v3->store);
    struct ms_bytes *error;

    if (outage == MS_OUTAGE_NONE) {
        return true;
    }
    error = v3_list_add(&rpc->arena, errors, sizeof(*error));
    if (error != NULL) {
        *error = ms_bytes_of_text(outage == MS_OUTAGE_NO_LEADER ? v3_error_text(V3_ERROR_NO_LEADER)
                                                                : ms_outage_text(outage));
    }
    return error != NULL;
}

void v3_maintenance_status(struct rpc *rpc)
{
    const int64_t size_bytes = (int64_t)ms_status_get(&storaged_status(rpc)->size_bytes);
    const struct ms_tenant *tenant = store_tenant(rpc->v3->store, rpc->user);
    struct v3_downgrade_info no_downgrade = {.enabled = false};
    struct v3_status_response response;
    struct store_health health;
    struct v3_list errors = {0};

    store_get_health(rpc->v3->store, ms_clock_now(), &health);
    if (!add_alarm_errors(rpc, &health, &errors) || !add_outage_error(rpc, &errors)) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    response = (struct v3_status_response){
        .header = current_header(rpc),
        .version = MS_BYTES_LITERAL(MS_ETCD_VERSION),
        .db_size = size_bytes,
        .leader = rpc->v3->raft.leader,
        .raft_index = rpc->v3->raft.commit,
        .raft_term = rpc->v3->raft.term,
        .raft_applied_index = health.applied,
        .db_size_in_use = size_bytes,
        .is_learner = rpc->v3->raft.is_learner != 0,
        .storage_version = MS_BYTES_LITERAL(MS_ETCD_VERSION),
        .db_size_quota = (int64_t)ms_status_get(&storaged_status(rpc)->quota_bytes),
        .downgrade_info = &no_downgrade,
    };
    if (tenant != NULL) {
        response.db_size = (int64_t)MAX(store_report_tenant(rpc->v3->store, tenant).used.bytes, 1);
        response.db_size_in_use = response.db_size; /* Tools treat a size of 0 as an error. */
        response.db_size_quota = (int64_t)tenant->settings.quota.bytes;
    }
    response.errors.items = errors.items;
    response.errors.count = errors.count;
    rpc_respond(rpc, &response);
}

/* ---- hashes ------------------------------------------------------------------------------ */

/*
 * Size limits for one page of keys to hash. Keys are hashed one page at a time, so that other
 * requests can run between pages.
 */
#define HASH_PAGE_BYTES ((size_t)2 << 20)
#define HASH_PAGE_KEYS  32768

struct hashing {
    uint64_t sum; /* Running hash. Each item is hashed with the previous value as the seed. */
    size_t next_bytes;
    uint8_t next[MS_RANGE_END_BYTES_MAX]; /* First key of the next page of keys to hash. */
};

static void add_to_hash(struct hashing *hashing, const struct ms_kv *kv)
{
    const uint64_t numbers[] = {kv->key_bytes,    kv->value_bytes, kv->create_revision,
                                kv->mod_revision, kv->version,     kv->lease};

    hashing->sum = XXH3_64bits_withSeed(numbers, sizeof(numbers), hashing->sum);
    hashing->sum = XXH3_64bits_withSeed(kv->key, kv->key_bytes, hashing->sum);
    hashing->sum = XXH3_64bits_withSeed(kv->value, kv->value_bytes, hashing->sum);
}

/*
 * Returns the compact revision for a HashKV response. As in etcd, the result is -1 if the history
 * was never compacted. The result never exceeds the revision that was hashed, even if the history
 * was compacted beyond that revision after the keys were read.
 */
static int64_t compact_revision(const struct rpc *rpc)
{
    const uint64_t compacted = ms_status_get(&storaged_status(rpc)->compact_revision);

    if (compacted == 0) {
        return -1;
    }
    return (int64_t)(compacted < rpc->op.get.revision ? compacted : rpc->op.get.revision);
}

static void on_hash_page(struct rpc *rpc, const struct store_result *result);

static void read_hash_page(struct rpc *rpc)
{
    static const uint8_t open_end;
    struct hashing *hashing = rpc->state;

    if (!rpc->has_client_deadline) {
        /*
         * Restart the request timeout, which applies to each page of keys rather than to the entire
         * hash computation.
         */
        rpc->started = ms_clock_now();
    }
    rpc->op.get.page_bytes = HASH_PAGE_BYTES;
    rpc->op.get.limit = HASH_PAGE_KEYS;
    rpc->op.range = (struct ms_key_range){
        .key = hashing->next, .key_bytes = hashing->next_bytes, .end = &open_end, .end_bytes = 1};
    rpc_operate(rpc, true, on_hash_page);
}

static void on_hash_page(struct rpc *rpc, const struct store_result *result)
{
    const bool has_more = (result->op->flags & MS_OP_RESULT_MORE) != 0;
    struct hashing *hashing = rpc->state;
    struct ms_kv_list kvs = result->op->kvs;
    struct ms_kv kv;

    while (ms_kv_list_next(&kvs, &kv)) {
        add_to_hash(hashing, &kv);
        /* Appending a zero byte gives the smallest key that sorts after this one. */
        memcpy(hashing->next, kv.key, kv.key_bytes);
        hashing->next[kv.key_bytes] = 0;
        hashing->next_bytes = kv.key_bytes + 1;
    }
    if (rpc->op.get.revision == 0) {
        /* Read all later pages at the same revision. */
        rpc->op.get.revision = result->op->revision;
    }
    if (has_more) {
        read_hash_page(rpc);
        return;
    }
    if (rpc->reply.call->id == V3_CALL_HASH_KV) {
        const struct v3_hash_kv_response response = {
            .header = rpc_header(rpc, result->op->revision),
            .hash = (uint32_t)hashing->sum,
            .compact_revision = compact_revision(rpc),
            .hash_revision = (int64_t)rpc->op.get.revision};

        rpc_respond(rpc, &response);
    } else {
        const struct v3_hash_response response = {.header = rpc_header(rpc, result->op->revision),
                                                  .hash = (uint32_t)hashing->sum};

        rpc_respond(rpc, &response);
    }
}

/*
 * Handles Hash and HashKV. Both hash all keys at one revision, so members with the same data return
 * the same hash.
 */
void v3_maintenance_hash(struct rpc *rpc)
{
    const struct v3_hash_kv_request *request = rpc->request;
    struct hashing *hashing = rpc_alloc_state(rpc, sizeof(*hashing));

    if (hashing == NULL) {
        return;
    }
    hashing->sum = 1; /* Start from a nonzero value, because clients interpret 0 as "no hash". */
    hashing->next_bytes = 1; /* Start at the smallest possible key, a single zero byte. */
    rpc->op = (struct ms_op){.kind = MS_OP_RANGE};
    if (rpc->reply.call->id == V3_CALL_HASH_KV && request->revision > 0) {
        rpc->op.get.revision = (uint64_t)request->revision;
    }
    read_hash_page(rpc);
}

/* ---- defragmentation, leadership transfer and downgrade ---- */

/*
 * Handles Defragment. The request succeeds without doing anything, because neither storage engine
 * needs manual defragmentation.
 */
void v3_maintenance_defragment(struct rpc *rpc)
{
    const struct v3_defragment_response response = {0};

    rpc_respond(rpc, &response);
}

static void on_moved(struct rpc *rpc, const struct store_result *result)
{
    const struct v3_move_leader_response response = {0};

    switch ((enum ms_member_code)result->code) {
    case MS_MEMBER_OK:
        rpc_respond(rpc, &response);
        return;
    case MS_MEMBER_INVALID:
    case MS_MEMBER_NOT_FOUND:
    case MS_MEMBER_CONFLICT:
    case MS_MEMBER_NOT_READY:
        rpc_reject(rpc, V3_ERROR_BAD_TRANSFEREE);
        return;
    case MS_MEMBER_NO_LEADER:
        rpc_reject(rpc, V3_ERROR_NO_LEADER);
        return;
    case MS_MEMBER_BUSY:
    case MS_MEMBER_UNKNOWN:
        break;
    }
    rpc_reject(rpc, V3_ERROR_TIMED_OUT);
}

void v3_maintenance_move_leader(struct rpc *rpc)
{
    const struct v3_move_leader_request *request = rpc->request;
    const struct ms_raft_status *raft = rpc_raft_status(rpc->v3);

    if (raft->leader != raft->self) {
        rpc_reject(rpc, V3_ERROR_NOT_LEADER);
    } else if (request->target_id == 0) {
        rpc_reject(rpc, V3_ERROR_BAD_TRANSFEREE);
    } else {
        rpc_change_member(rpc, MS_MEMBER_TRANSFER, request->target_id, (struct ms_bytes){0},
                          on_moved);
    }
}

/*
 * metastore does not support downgrades, so every target version is invalid. As in etcd, canceling
 * succeeds even though no downgrade is in progress.
 */
void v3_maintenance_downgrade(struct rpc *rpc)
{
    const struct v3_downgrade_request *request = rpc->request;

    if (request->action == V3_DOWNGRADE_CANCEL) {
        const struct v3_downgrade_response response = {
            .header = current_header(rpc),
            .version = MS_BYTES_LITERAL(MS_ETCD_VERSION),
        };

        rpc_respond(rpc, &response);
    } else {
        rpc_reject(rpc, V3_ERROR_NO_DOWNGRADE);
    }
}
