#include "supervisor/ctl/copy/sink.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/kv/command.h"
#include "common/kv/revision_jump.h"
#include "supervisor/ctl/copy/auth_calls.h"

/* A target that is this far ahead of the source has made its revision jump in an earlier run. */
#define RESUME_LEAD_MIN UINT64_C(1000000000)

/* Maximum size of the keys and values in one write. This is below the default request limit. */
#define WRITE_BYTES_MAX ((size_t)1 << 20)

/* Maximum length of a key in an error message. */
#define SHOWN_BYTES_MAX 200

void copy_sink_resume(struct copy_sink *sink, uint64_t source_revision, uint64_t target_revision)
{
    /* The earlier floor is unknown, but a lower one has no effect. */
    if (target_revision > source_revision + RESUME_LEAD_MIN) {
        sink->floor = source_revision + (target_revision - source_revision) / 2;
    }
}

void copy_sink_stay_above(struct copy_sink *sink, uint64_t source_revision)
{
    if (sink->floor <= source_revision) {
        sink->floor = ms_revision_jump(ms_revision_clock_ms(ms_clock_wall_ms()), source_revision);
    }
}

static const struct ms_standby_position *position_to_store(const struct copy_sink *sink,
                                                           size_t key_count)
{
    const uint32_t flags = sink->position.flags & (MS_STANDBY_COPYING_KEYS | MS_STANDBY_DIVERGED);

    return sink->keeps_complete && key_count == 0 && flags == MS_STANDBY_COPYING_KEYS
               ? &sink->complete
               : &sink->position;
}

/* Completes a request and sends it. `mirror` is used only for a standby. */
static int send_request(struct copy_sink *sink, struct v3_import_request request,
                        struct v3_import_mirror mirror, struct ms_err *err)
{
    const struct ms_standby_position *stored = position_to_store(sink, request.kvs.count);
    uint8_t position[MS_STANDBY_POSITION_BYTES_MAX];

    /* If this write fails, the mirror attaches again, and learns whether it was applied. */
    sink->keeps_complete &= request.kvs.count == 0;
    request.floor = sink->floor;
    if (!sink->is_mirror) {
        return client_invoke(sink->client, request.kvs.count > 0 ? CLIENT_ONCE : CLIENT_IDEMPOTENT,
                             V3_CALL_IMPORT, &request, err);
    }
    mirror.epoch = sink->epoch;
    mirror.position = (struct v3_span){position, ms_standby_position_encode(stored, position)};
    request.mirror = &mirror;
    /*
     * Never retry this request. A duplicate could arrive after a later request, and move the
     * standby's position backward.
     */
    return client_invoke(sink->client, CLIENT_ONCE, V3_CALL_MIRROR, &request, err);
}

int copy_sink_report(struct copy_sink *sink, uint64_t lag_ms, struct ms_err *err)
{
    const struct v3_import_request request = {.floor = 0};
    const struct v3_import_mirror mirror = {
        .action = MS_MIRROR_WRITE, .has_lag = lag_ms != COPY_SINK_LAG_UNKNOWN, .lag_ms = lag_ms};

    assert(sink->pending.count == 0);
    return send_request(sink, request, mirror, err);
}

int copy_sink_raise(struct copy_sink *sink, struct ms_err *err)
{
    const int rc = copy_sink_report(sink, COPY_SINK_LAG_UNKNOWN, err);

    if (rc == MS_EVERSION || (rc == MS_EINVAL && message_error_has(err, "not capable"))) {
        return ms_err_set(err, MS_EVERSION, 0,
                          "the target does not support imports from a running cluster; it "
                          "must be a metastore cluster at cluster version 2 or later");
    }
    return rc == MS_EPERM && message_error_has(err, "permission denied")
               ? ms_err_set(err, rc, 0, "permission denied: the target's user needs the root role")
               : rc;
}

/* ---- keys ---- */

int copy_sink_check_key(struct bytes key, struct ms_err *err)
{
    if (key.len_bytes <= MS_KEY_BYTES_MAX) {
        return MS_OK;
    }
    return ms_err_set(err, MS_EINVAL, 0,
                      "cannot copy the key that starts with %.*s: it is longer than %d bytes; "
                      "delete or rename it in the source",
                      SHOWN_BYTES_MAX, key.data, MS_KEY_BYTES_MAX);
}

bool copy_sink_fits(const struct copy_sink *sink, const struct record *changes, size_t count)
{
    size_t size_bytes = sink->pending_bytes;

    for (size_t i = 0; i < count; i++) {
        /*
         * A key that is deleted and then created again needs two separate writes, so that its
         * version starts over.
         */
        if (json_object_getn(sink->deleted, changes[i].key.data, changes[i].key.len_bytes) !=
            NULL) {
            return false;
        }
        size_bytes += changes[i].key.len_bytes + changes[i].value.len_bytes;
    }
    return sink->pending.count + count <= MS_IMPORT_ITEMS_MAX && size_bytes <= WRITE_BYTES_MAX;
}

static struct v3_key_value key_value_of(const struct record *change)
{
    struct v3_key_value kv = {.key = bytes_to_span(change->key)};

    if (!change->is_deletion) {
        kv.value = bytes_to_span(change->value);
        kv.create_revision = (int64_t)change->create_revision;
        kv.version = (int64_t)change->version;
        kv.lease = (int64_t)change->lease;
    }
    return kv;
}

int copy_sink_add(struct copy_sink *sink, const struct record *change, struct ms_err *err)
{
    struct v3_key_value kv = key_value_of(change);
    const int rc = copy_sink_check_key(change->key, err);

    if (rc != MS_OK) {
        return rc;
    }
    if (change->is_deletion) {
        sink->deleted = sink->deleted != NULL ? sink->deleted : json_object();
        if (json_object_setn_new_nocheck(sink->deleted, change->key.data, change->key.len_bytes,
                                         json_true()) != 0) {
            return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
        }
    }
    kv.mod_revision = (int64_t)change->mod_revision;
    sink->pending_bytes += change->key.len_bytes + change->value.len_bytes;
    return records_add(&sink->pending, &kv, change->is_deletion, err);
}

/* Orders pointers to pending changes by key, and the changes of one key from oldest to newest. */
static int by_key(const void *left, const void *right)
{
    const struct record *one = *(const struct record *const *)left;
    const struct record *other = *(const struct record *const *)right;
    const int order = bytes_compare(one->key, other->key);

    return order != 0 ? order : (one > other) - (one < other);
}

static int reject_large_value(const struct copy_sink *sink, const struct v3_key_value *kv,
                              struct ms_err *err)
{
    return ms_err_set(err, MS_EINVAL, 0,
                      "cannot copy the key %.*s: its value of %zu bytes is too large for the "
                      "target; raise --max-request-bytes on the target's members, and run the "
                      "%s",
                      (int)MIN(kv->key.len_bytes, SHOWN_BYTES_MAX), (const char *)kv->key.data,
                      kv->value.len_bytes,
                      sink->is_mirror ? "mirror again" : "import again with --replace");
}

/* Returns how many of the keys, but at least one, fit in one write. */
static size_t count_fitting(const struct v3_key_value *kvs, size_t count)
{
    size_t size_bytes = kvs[0].key.len_bytes + kvs[0].value.len_bytes;
    size_t fitting = 1;

    for (; fitting < count; fitting++) {
        size_bytes += kvs[fitting].key.len_bytes + kvs[fitting].value.len_bytes;
        if (size_bytes > WRITE_BYTES_MAX) {
            break;
        }
    }
    return fitting;
}

/*
 * Writes sorted keys, in as many requests as necessary. If the target rejects a request as too
 * large, retries with fewer keys. A standby applies the keys of all the requests atomically when
 * the last request arrives.
 */
static int write_keys(struct copy_sink *sink, struct v3_key_value *kvs, size_t count,
                      struct ms_err *err)
{
    struct v3_import_mirror mirror = {.part = 0};
    size_t keys_max = MS_IMPORT_ITEMS_MAX;
    int rc = MS_OK;

    for (size_t done = 0; rc == MS_OK && done < count;) {
        const struct v3_import_request request = {
            .kvs = {.items = kvs + done,
                    .count = count_fitting(kvs + done, MIN(keys_max, count - done))}};

        mirror.action = done + request.kvs.count < count ? MS_MIRROR_STAGE : MS_MIRROR_WRITE;
        rc = send_request(sink, request, mirror, err);
        if (rc == MS_OK) {
            done += request.kvs.count;
            mirror.part++;
        } else if (rc == MS_ERANGE) {
            keys_max = request.kvs.count / 2;
            rc = keys_max > 0 ? MS_OK : reject_large_value(sink, &kvs[done], err);
        }
    }
    return rc;
}

/*
 * Writes the last pending change of each key. `sorted` and `kvs` are scratch arrays with one
 * element per pending change.
 */
static int write_pending(struct copy_sink *sink, const struct record **sorted,
                         struct v3_key_value *kvs, struct ms_err *err)
{
    const struct records *pending = &sink->pending;
    size_t count = 0;

    if (sink->is_mirror &&
        sink->pending_bytes + pending->count * MS_IMPORT_KEY_BYTES > MS_STANDBY_STAGED_BYTES_MAX) {
        return ms_err_set(err, MS_ERANGE, 0,
                          "a transaction with %zu changes is too large to copy atomically",
                          pending->count);
    }
    for (size_t i = 0; i < pending->count; i++) {
        sorted[i] = &pending->at[i];
    }
    qsort((void *)sorted, pending->count, sizeof(const struct record *), by_key);
    for (size_t i = 0; i < pending->count; i++) {
        if (i + 1 == pending->count || bytes_compare(sorted[i]->key, sorted[i + 1]->key) != 0) {
            kvs[count++] = key_value_of(sorted[i]);
        }
    }
    return write_keys(sink, kvs, count, err);
}

int copy_sink_flush(struct copy_sink *sink, struct ms_err *err)
{
    const struct records *pending = &sink->pending;
    const struct record **sorted =
        (const struct record **)calloc(pending->count + 1, sizeof(const struct record *));
    struct v3_key_value *kvs = calloc(pending->count + 1, sizeof(*kvs));
    const int rc = sorted != NULL && kvs != NULL ? write_pending(sink, sorted, kvs, err)
                                                 : ms_err_set(err, MS_ENOMEM, 0, "out of memory");

    sink->written += rc == MS_OK ? pending->count : 0;
    free(kvs);
    free((void *)sorted);
    copy_sink_fini(sink);
    return rc;
}

void copy_sink_fini(struct copy_sink *sink)
{
    records_fini(&sink->pending);
    json_decref(sink->deleted);
    sink->deleted = NULL;
    sink->pending_bytes = 0;
}

/* ---- leases ---- */

static int by_id(const void *left, const void *right)
{
    const uint64_t one = (uint64_t)((const struct v3_import_lease *)left)->id;
    const uint64_t other = (uint64_t)((const struct v3_import_lease *)right)->id;

    return (one > other) - (one < other);
}

int copy_sink_write_leases(struct copy_sink *sink, struct v3_import_lease *leases, size_t count,
                           struct ms_err *err)
{
    const struct v3_import_mirror mirror = {.action = MS_MIRROR_WRITE};
    size_t part = MS_IMPORT_ITEMS_MAX;
    int rc = MS_OK;

    if (count > 0) {
        qsort(leases, count, sizeof(*leases), by_id);
    }
    for (size_t done = 0; rc == MS_OK && done < count;) {
        const struct v3_import_request request = {
            .leases = {.items = leases + done, .count = MIN(part, count - done)}};

        rc = send_request(sink, request, mirror, err);
        if (rc == MS_OK) {
            done += request.leases.count;
        } else if (rc == MS_ERANGE && request.leases.count > 1) {
            part = request.leases.count / 2;
            rc = MS_OK;
        }
    }
    return rc;
}

/* ---- users and roles ---- */

int copy_sink_write_auth(struct copy_sink *sink, const struct ms_auth_change *change,
                         struct ms_err *err)
{
    const struct v3_import_request request = {.floor = 0};
    struct v3_import_mirror mirror = {.action = MS_MIRROR_AUTH};
    uint8_t *encoded;
    int rc;

    if (!sink->is_mirror) {
        return copy_auth_call(sink->client, change, err);
    }
    encoded = malloc(ms_auth_change_encoded_bytes(change));
    if (encoded == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    ms_auth_change_encode(change, encoded);
    mirror.auth_change = (struct v3_span){encoded, ms_auth_change_encoded_bytes(change)};
    sink->position.flags |= MS_STANDBY_COPYING_USERS;
    rc = send_request(sink, request, mirror, err);
    free(encoded);
    return rc;
}
