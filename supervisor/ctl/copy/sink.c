#include "supervisor/ctl/copy/sink.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/kv/command.h"

/* Maximum size of the keys and values in one write. This is below the default request limit. */
#define WRITE_BYTES_MAX ((size_t)1 << 20)

/* Changes are collected for this many writes, so that most writes are full. */
#define PENDING_WRITES 4

/* Maximum length of a key in an error message. */
#define SHOWN_BYTES_MAX 200

/*
 * Sends only a request that is larger than all before it, or has a larger value. Its epoch is 0,
 * which a standby rejects after it has made its other checks.
 */
static int try_request(const struct copy_sink *sink, const struct v3_import_request *request,
                       struct ms_err *err)
{
    struct copy_trial *trial = sink->trial;
    uint64_t size_bytes = MS_IMPORT_HEADER_BYTES;
    size_t value_bytes = 0;
    int rc = MS_EPEER;

    for (size_t i = 0; i < request->kvs.count; i++) {
        size_bytes += MS_IMPORT_KEY_BYTES + request->kvs.items[i].key.len_bytes +
                      request->kvs.items[i].value.len_bytes;
        value_bytes = MAX(value_bytes, request->kvs.items[i].value.len_bytes);
    }
    if (size_bytes > trial->accepted_bytes || value_bytes > trial->accepted_value_bytes) {
        rc = client_invoke(sink->client, CLIENT_IDEMPOTENT, V3_CALL_MIRROR, request, err);
    }
    if (rc != MS_EPEER) {
        return rc;
    }
    trial->accepted_bytes = MAX(trial->accepted_bytes, size_bytes);
    trial->accepted_value_bytes = MAX(trial->accepted_value_bytes, value_bytes);
    trial->added_bytes += size_bytes;
    return MS_OK;
}

/* Completes and sends a request. Its position is at the revision of its last key, if any. */
static int send_request(struct copy_sink *sink, struct v3_import_request request,
                        struct v3_import_mirror mirror, struct ms_err *err)
{
    struct ms_standby_position position = sink->position;
    uint8_t encoded[MS_STANDBY_POSITION_BYTES_MAX];
    int rc;

    if (request.kvs.count > 0) {
        position.revision = (uint64_t)request.kvs.items[request.kvs.count - 1].mod_revision;
    }
    mirror.epoch = sink->trial == NULL ? sink->epoch : 0;
    mirror.position = (struct ms_bytes){encoded, ms_standby_position_encode(&position, encoded)};
    request.floor = sink->compact_revision;
    request.mirror = &mirror;
    /*
     * Never retry this request. A duplicate could arrive after a later request, and move the
     * standby's position backward.
     */
    rc = sink->trial == NULL
             ? client_invoke(sink->client, CLIENT_ONCE, V3_CALL_MIRROR, &request, err)
             : try_request(sink, &request, err);
    if (rc == MS_OK && mirror.action == MS_MIRROR_WRITE) {
        sink->position.revision = position.revision;
    }
    return rc == MS_EPERM && err->reason == V3_ERROR_PERMISSION_DENIED
               ? ms_err_reword(err, rc, "permission denied: the target's user needs the root role")
               : rc;
}

int copy_sink_report(struct copy_sink *sink, uint64_t lag_ms, struct ms_err *err)
{
    const struct v3_import_mirror mirror = {
        .action = MS_MIRROR_WRITE, .has_lag = lag_ms != COPY_SINK_LAG_UNKNOWN, .lag_ms = lag_ms};

    return send_request(sink, (struct v3_import_request){0}, mirror, err);
}

int copy_sink_store(struct copy_sink *sink, struct ms_err *err)
{
    return copy_sink_report(sink, COPY_SINK_LAG_UNKNOWN, err);
}

/* ---- keys ---- */

uint64_t copy_sink_revision(const struct copy_sink *sink)
{
    return sink->pending.count > 0 ? sink->pending.at[sink->pending.count - 1].mod_revision
                                   : sink->position.revision;
}

bool copy_sink_is_full(const struct copy_sink *sink)
{
    return sink->pending.count >= (size_t)PENDING_WRITES * MS_IMPORT_ITEMS_MAX ||
           sink->pending_bytes >= PENDING_WRITES * WRITE_BYTES_MAX;
}

static struct v3_key_value key_value_of(const struct record *change)
{
    struct v3_key_value kv = {.key = change->key, .mod_revision = (int64_t)change->mod_revision};

    if (!change->is_deletion) {
        kv.value = change->value;
        kv.create_revision = (int64_t)change->create_revision;
        kv.version = (int64_t)change->version;
        kv.lease = (int64_t)change->lease;
    }
    return kv;
}

int copy_sink_add(struct copy_sink *sink, const struct record *change, struct ms_err *err)
{
    const struct v3_key_value kv = key_value_of(change);

    if (change->key.len_bytes > MS_KEY_BYTES_MAX) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "cannot copy the key that starts with %.*s: it is longer than %d bytes; "
                          "delete it in the source, and compact the history",
                          SHOWN_BYTES_MAX, ms_bytes_chars(change->key), MS_KEY_BYTES_MAX);
    }
    sink->pending_bytes += change->key.len_bytes + change->value.len_bytes;
    return records_add(&sink->pending, &kv, change->is_deletion, err);
}

int copy_sink_differs(struct ms_bytes key, uint64_t revision, struct ms_err *err)
{
    return ms_err_set(err, MS_ECORRUPT, 0, "the key %.*s differs at revision %" PRIu64,
                      (int)MIN(key.len_bytes, SHOWN_BYTES_MAX / 2), ms_bytes_chars(key), revision);
}

static int by_key(const void *left, const void *right)
{
    return ms_bytes_compare(((const struct v3_key_value *)left)->key,
                            ((const struct v3_key_value *)right)->key);
}

static int reject_large_value(const struct v3_key_value *kv, struct ms_err *err)
{
    return ms_err_set(
        err, MS_EINVAL, 0,
        "cannot copy the key %.*s: its value of %zu bytes is too large for the "
        "target; raise --max-request-bytes on the target's members, and run the command again",
        (int)MIN(kv->key.len_bytes, SHOWN_BYTES_MAX), ms_bytes_chars(kv->key), kv->value.len_bytes);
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

static bool is_sorted(const struct v3_key_value *kvs, size_t count)
{
    for (size_t i = 1; i < count; i++) {
        if (by_key(&kvs[i - 1], &kvs[i]) > 0) {
            return false;
        }
    }
    return true;
}

/* Writes one revision in as many parts as necessary. The standby applies them with the last one. */
static int write_in_parts(struct copy_sink *sink, struct v3_key_value *kvs, size_t count,
                          struct ms_err *err)
{
    struct v3_import_mirror mirror = {.part = 0};
    size_t keys_max = MS_IMPORT_ITEMS_MAX;

    for (size_t done = 0; done < count;) {
        const struct v3_import_request request = {
            .kvs = {kvs + done, count_fitting(kvs + done, MIN(keys_max, count - done))}};
        int rc;

        mirror.action = done + request.kvs.count < count ? MS_MIRROR_STAGE : MS_MIRROR_WRITE;
        rc = send_request(sink, request, mirror, err);
        if (rc == MS_OK) {
            done += request.kvs.count;
            mirror.part++;
        } else if (rc == MS_ERANGE) {
            keys_max = request.kvs.count / 2;
            if (keys_max == 0) {
                return reject_large_value(&kvs[done], err);
            }
        } else {
            return rc;
        }
    }
    return MS_OK;
}

/* Writes the first revisions of `kvs`, and sets *written to the number of their changes. */
static int write_some(struct copy_sink *sink, struct v3_key_value *kvs, size_t count,
                      size_t *written, struct ms_err *err)
{
    const struct v3_import_mirror mirror = {.action = MS_MIRROR_WRITE};
    size_t first_count = 1;

    while (first_count < count && kvs[first_count].mod_revision == kvs[0].mod_revision) {
        first_count++;
    }
    for (*written = count_fitting(kvs, MIN(count, MS_IMPORT_ITEMS_MAX)); *written >= first_count;
         *written /= 2) {
        int rc;

        while (*written < count && kvs[*written].mod_revision == kvs[*written - 1].mod_revision) {
            --*written;
        }
        rc = send_request(sink, (struct v3_import_request){.kvs = {kvs, *written}}, mirror, err);
        if (rc != MS_ERANGE) {
            return rc;
        }
    }
    *written = first_count;
    if (!is_sorted(kvs, first_count)) {
        const int rc =
            first_count <= MS_IMPORT_ITEMS_MAX
                ? send_request(sink, (struct v3_import_request){.kvs = {kvs, first_count}}, mirror,
                               err)
                : MS_ERANGE;

        if (rc != MS_ERANGE) {
            return rc;
        }
        /* Parts must be sorted. Give up the history rather than keep it in the wrong order. */
        qsort(kvs, first_count, sizeof(*kvs), by_key);
        sink->compact_revision = MAX(sink->compact_revision, (uint64_t)kvs[0].mod_revision + 1);
    }
    return write_in_parts(sink, kvs, first_count, err);
}

int copy_sink_flush(struct copy_sink *sink, struct ms_err *err)
{
    const size_t count = sink->pending.count;
    struct v3_key_value *kvs = calloc(count + 1, sizeof(*kvs));
    int rc = MS_OK;

    if (kvs == NULL) {
        copy_sink_fini(sink);
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    for (size_t i = 0; i < count; i++) {
        kvs[i] = key_value_of(&sink->pending.at[i]);
    }
    for (size_t done = 0, written = 0; done < count; done += written) {
        MS_TRY_GOTO(out, write_some(sink, kvs + done, count - done, &written, err));
    }
out:
    if (rc == MS_EINVAL &&
        (err->reason == V3_ERROR_BAD_IMPORT || err->reason == V3_ERROR_TOO_MANY_OPS)) {
        rc = ms_err_set(err, MS_ERANGE, 0,
                        "a transaction after revision %" PRIu64
                        " is too large to copy, or changes a key twice",
                        sink->position.revision);
    }
    free(kvs);
    copy_sink_fini(sink);
    return rc;
}

void copy_sink_fini(struct copy_sink *sink)
{
    records_fini(&sink->pending);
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

    if (count > 0) {
        qsort(leases, count, sizeof(*leases), by_id);
    }
    for (size_t done = 0; done < count;) {
        const struct v3_import_request request = {
            .leases = {.items = leases + done, .count = MIN(part, count - done)}};
        const int rc = send_request(sink, request, mirror, err);

        if (rc == MS_OK) {
            done += request.leases.count;
        } else if (rc == MS_ERANGE && request.leases.count > 1) {
            part = request.leases.count / 2;
        } else {
            return rc;
        }
    }
    return MS_OK;
}

/* ---- users and roles ---- */

int copy_sink_write_auth(struct copy_sink *sink, const struct ms_auth_change *change,
                         struct ms_err *err)
{
    const struct v3_import_request request = {.floor = 0};
    struct v3_import_mirror mirror = {.action = MS_MIRROR_AUTH};
    uint8_t *encoded;
    int rc;

    encoded = malloc(ms_auth_change_encoded_bytes(change));
    if (encoded == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    ms_auth_change_encode(change, encoded);
    mirror.auth_change = (struct ms_bytes){encoded, ms_auth_change_encoded_bytes(change)};
    sink->position.flags |= MS_STANDBY_COPYING_USERS;
    rc = send_request(sink, request, mirror, err);
    free(encoded);
    return rc;
}
