#include "supervisor/ctl/client/trial.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/clock.h"

#define BATCH_BYTES ((size_t)1 << 20)

/*
 * What a version of a key and a lease add to the database size, besides the key and the value. To
 * admit a transaction, a node asks for ADMISSION_BYTES more for each put.
 */
#define VERSION_BYTES   56
#define LEASE_BYTES     64
#define ADMISSION_BYTES 200

#define PACE_PAUSE_MS   50
#define PACE_TIMEOUT_MS 60000

int client_trial_blame(struct ms_bytes key, uint64_t line, struct ms_err *err)
{
    char place[32] = "";
    char shown[100];

    if (line != 0) {
        (void)snprintf(place, sizeof(place), "line %" PRIu64 ": ", line);
    }
    return ms_err_reword(err, err->status, "%scannot write the key %s%s: %s", place,
                         ms_ascii_copy(shown, sizeof(shown), key, '?'),
                         key.len_bytes >= sizeof(shown) ? "..." : "", err->text);
}

bool client_txn_is_too_large(int status, const struct ms_err *err)
{
    return status == MS_ERANGE || (status == MS_EINVAL && err->reason == V3_ERROR_TOO_MANY_OPS);
}

/* ---- space ---- */

static int read_space(struct client_trial *trial, struct ms_err *err)
{
    const int rc = client_invoke(trial->client, CLIENT_IDEMPOTENT, V3_CALL_STATUS,
                                 &(struct v3_status_request){}, err);
    const struct v3_status_response *status = trial->client->response.fields;

    if (rc == MS_OK) {
        trial->used_bytes = (uint64_t)status->db_size;
        trial->quota_bytes = (uint64_t)status->db_size_quota;
    }
    return rc == MS_EPERM ? MS_OK : rc; /* etcd may show its status only to root. */
}

/* Returns true if the node is known to compact its history when the writes need that space. */
static bool compacts_for_space(struct client_trial *trial)
{
    struct client *client = trial->client;
    const struct v3_cluster_status_response *status;
    struct ms_err ignored;

    if (client_invoke(client, CLIENT_LOCAL, V3_CALL_CLUSTER_STATUS,
                      &(struct v3_cluster_status_request){}, &ignored) != MS_OK) {
        return false;
    }
    status = client->response.fields;
    /* Without a quota, the node reports its engine's capacity as one, and makes puts wait. */
    for (size_t i = 0; i < status->options.count; i++) {
        if (ms_bytes_equal_text(status->options.items[i].name, "quota-backend-bytes") &&
            ms_bytes_equal_text(status->options.items[i].value, "0")) {
            return true;
        }
    }
    if (trial->can_pace && status->node != NULL && status->node->history != NULL) {
        const uint64_t limit_bytes = status->node->history->limit_bytes;
        const uint64_t history_bytes = MIN(status->node->history->size_bytes, trial->used_bytes);

        trial->live_bytes = trial->used_bytes - history_bytes;
        trial->needs_pacing = limit_bytes != 0 && limit_bytes < trial->quota_bytes &&
                              trial->live_bytes < trial->quota_bytes - limit_bytes;
    }
    return trial->needs_pacing;
}

static uint64_t free_bytes(const struct client_trial *trial)
{
    return trial->quota_bytes - MIN(trial->used_bytes, trial->quota_bytes);
}

int client_trial_pace(struct client *client, const struct record *first, size_t *out,
                      struct ms_err *err)
{
    const struct ms_instant deadline = ms_clock_add_ms(ms_clock_now(), PACE_TIMEOUT_MS);
    const uint64_t overhead_bytes =
        (uint64_t)MS_TXN_OPS_DEFAULT * (VERSION_BYTES + ADMISSION_BYTES);
    const uint64_t first_bytes =
        first->key.len_bytes + first->value.len_bytes + VERSION_BYTES + ADMISSION_BYTES;
    struct client_trial trial = {.client = client};

    MS_TRY(read_space(&trial, err));
    while (!first->is_deletion && first_bytes >= free_bytes(&trial)) {
        if (client_has_passed(deadline)) {
            return ms_err_set(err, MS_EINVAL, 0,
                              "the database has reached its quota or capacity of %" PRIu64
                              " bytes; free some space, or raise the limit",
                              trial.quota_bytes);
        }
        MS_TRY(client_pause(client, ms_clock_add_ms(ms_clock_now(), PACE_PAUSE_MS), err));
        MS_TRY(read_space(&trial, err));
    }
    /* The reported size can lag behind, and other clients need space too. */
    *out = MAX(free_bytes(&trial) / 4, overhead_bytes) - overhead_bytes;
    return MS_OK;
}

static int add_space(struct client_trial *trial, const struct client_trial_write *write,
                     bool has_new_lease, struct ms_err *err)
{
    const struct ms_bytes key = write->record.key;
    size_t common_bytes = 0;

    if (trial->count++ == 0) {
        MS_TRY(read_space(trial, err));
        MS_TRY(record_copy_bytes(&trial->prefix, key, err));
    }
    while (common_bytes < MIN(trial->prefix.len_bytes, key.len_bytes) &&
           trial->prefix.data[common_bytes] == key.data[common_bytes]) {
        common_bytes++;
    }
    trial->prefix.len_bytes = common_bytes;
    trial->added_bytes +=
        key.len_bytes + write->value_bytes + VERSION_BYTES + (has_new_lease ? LEASE_BYTES : 0);
    if (trial->quota_bytes == 0 || write->record.is_deletion || trial->overflow.status != MS_OK ||
        trial->used_bytes + trial->added_bytes +
                ADMISSION_BYTES * MIN(trial->count, MS_TXN_OPS_DEFAULT) <
            trial->quota_bytes) {
        return MS_OK;
    }
    (void)ms_err_set(&trial->overflow, MS_EINVAL, 0,
                     "the database would exceed its quota or capacity of %" PRIu64
                     " bytes, of which it uses %" PRIu64 "; free some space, or raise the limit",
                     trial->quota_bytes, trial->used_bytes);
    trial->overflow.reason = V3_ERROR_NO_SPACE;
    (void)client_trial_blame(key, write->line, &trial->overflow);
    if (compacts_for_space(trial)) {
        return MS_OK;
    }
    *err = trial->overflow;
    return err->status;
}

static int read_live_bytes(struct client *client, struct ms_bytes prefix, uint64_t *out,
                           struct ms_err *err)
{
    const struct v3_usage_response *usage;

    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_DISK_USAGE,
                         &(struct v3_usage_request){.prefix = prefix, .limit = 1}, err));
    usage = client->response.fields;
    *out = usage->total != NULL ? usage->total->live_bytes : 0;
    return MS_OK;
}

/* Fails if the writes do not fit even without history, and in place of all keys of their prefix. */
static int check_compacted_space(const struct client_trial *trial, struct ms_err *err)
{
    uint64_t all_bytes = trial->live_bytes;
    uint64_t replaced_bytes = 0;

    if (!trial->needs_pacing) {
        MS_TRY(read_live_bytes(trial->client, ms_bytes_of_text(""), &all_bytes, err));
    }
    MS_TRY(read_live_bytes(trial->client, trial->prefix, &replaced_bytes, err));
    if (all_bytes + trial->added_bytes < trial->quota_bytes + replaced_bytes) {
        return MS_OK;
    }
    *err = trial->overflow;
    return err->status;
}

/* ---- limits and permissions ---- */

static int send_txn(const struct client_trial *trial, const struct client_trial_write *writes,
                    size_t count, const uint8_t *zeros, struct ms_err *err)
{
    struct v3_compare compares[MS_TXN_OPS_DEFAULT];
    struct v3_request_op operations[MS_TXN_OPS_DEFAULT];
    struct v3_put_request puts[MS_TXN_OPS_DEFAULT];
    struct v3_delete_range_request deletes[MS_TXN_OPS_DEFAULT];
    /* A comparison needs the permission to read. Without any, the condition is true. */
    const struct v3_txn_request request =
        trial->compares_keys
            ? (struct v3_txn_request){.compare = {compares, count}, .success = {operations, count}}
            : (struct v3_txn_request){.failure = {operations, count}};

    for (size_t i = 0; i < count; i++) {
        const struct record *record = &writes[i].record;

        compares[i] = message_compare_revision(record->key, UINT64_MAX);
        deletes[i] = (struct v3_delete_range_request){.key = record->key};
        puts[i] = (struct v3_put_request){
            .key = record->key,
            .value = ms_bytes_of(zeros, writes[i].tries_value ? writes[i].value_bytes : 0),
            .lease = (int64_t)record->lease};
        operations[i] =
            record->is_deletion
                ? (struct v3_request_op){.which = V3_REQUEST_DELETE_RANGE,
                                         .request_delete_range = &deletes[i]}
                : (struct v3_request_op){.which = V3_REQUEST_PUT, .request_put = &puts[i]};
    }
    return client_invoke(trial->client, CLIENT_IDEMPOTENT, V3_CALL_TXN, &request, err);
}

/* Halves a transaction that is rejected, until it fits or one key is found to be the cause. */
static int try_writes(const struct client_trial *trial, const struct client_trial_write *writes,
                      size_t count, const uint8_t *zeros, struct ms_err *err)
{
    const int rc = send_txn(trial, writes, count, zeros, err);

    if (rc == MS_OK || (!client_txn_is_too_large(rc, err) && err->reason != V3_ERROR_KEY_TOO_LONG &&
                        err->reason != V3_ERROR_PERMISSION_DENIED)) {
        return rc;
    }
    if (count > 1) {
        MS_TRY(try_writes(trial, writes, count / 2, zeros, err));
        return try_writes(trial, writes + count / 2, count - count / 2, zeros, err);
    }
    if (rc == MS_ERANGE) {
        (void)ms_err_set(err, rc, 0,
                         "the request is too large, with a key of %zu bytes and a value of %zu; "
                         "raise --max-request-bytes",
                         writes->record.key.len_bytes, writes->value_bytes);
    }
    return client_trial_blame(writes->record.key, writes->line, err);
}

static void drop_pending(struct client_trial *trial)
{
    while (trial->pending_count > 0) {
        record_fini(&trial->pending[--trial->pending_count].record);
    }
    trial->pending_bytes = 0;
}

static int flush(struct client_trial *trial, struct ms_err *err)
{
    const struct client_trial_write *writes = trial->pending;
    uint8_t *zeros;
    int rc;

    /* This comes first, because even a trial raises the NOSPACE alarm if it exceeds the quota. */
    for (size_t i = 0; i < trial->pending_count; i++) {
        const uint64_t lease = writes[i].record.lease;

        MS_TRY(add_space(trial, &writes[i],
                         lease != 0 && (i == 0 || lease != writes[i - 1].record.lease), err));
    }
    if (trial->needs_pacing &&
        trial->pending_bytes + (VERSION_BYTES + ADMISSION_BYTES) * trial->pending_count >=
            free_bytes(trial)) {
        *err = trial->overflow;
        return err->status;
    }
    zeros = calloc(trial->pending_bytes, 1);
    if (zeros == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    rc = try_writes(trial, writes, trial->pending_count, zeros, err);
    free(zeros);
    drop_pending(trial);
    return rc;
}

static bool fits(const struct client_trial *trial, struct ms_bytes key)
{
    /* A transaction may modify each key only once. */
    for (size_t i = 0; i < trial->pending_count; i++) {
        if (ms_bytes_equal(trial->pending[i].record.key, key)) {
            return false;
        }
    }
    return trial->pending_count < MS_TXN_OPS_DEFAULT && trial->pending_bytes < BATCH_BYTES;
}

int client_trial_add(struct client_trial *trial, const struct record *record, uint64_t line,
                     struct ms_err *err)
{
    /* metastore limits the value, and etcd the whole request. */
    const size_t value_bytes = record->value.len_bytes;
    const size_t write_bytes = (trial->compares_keys ? 2 : 1) * record->key.len_bytes +
                               value_bytes + (record->lease != 0 ? sizeof(record->lease) : 0);
    struct client_trial_write write = {
        .record = {.lease = record->lease, .is_deletion = record->is_deletion},
        .value_bytes = value_bytes,
        .tries_value =
            value_bytes > trial->largest_value_bytes || write_bytes > trial->largest_write_bytes,
        .line = line};

    if (!fits(trial, record->key)) {
        MS_TRY(flush(trial, err));
    }
    MS_TRY(record_copy_bytes(&write.record.key, record->key, err));
    trial->pending[trial->pending_count++] = write;
    trial->pending_bytes += write.tries_value ? write_bytes : record->key.len_bytes;
    trial->largest_value_bytes = MAX(trial->largest_value_bytes, value_bytes);
    trial->largest_write_bytes = MAX(trial->largest_write_bytes, write_bytes);
    return MS_OK;
}

int client_trial_finish(struct client_trial *trial, struct ms_err *err)
{
    if (trial->pending_count > 0) {
        MS_TRY(flush(trial, err));
    }
    return trial->overflow.status != MS_OK ? check_compacted_space(trial, err) : MS_OK;
}

void client_trial_fini(struct client_trial *trial)
{
    drop_pending(trial);
    record_free_bytes(&trial->prefix);
}
