/*
 * Converts a metastore snapshot to an etcd database while reading it. The snapshot lists its
 * changes in revision order, which is also the order of etcd's bucket `key`. Changes and leases are
 * therefore written as they are read. Only the users and roles are collected in memory, because
 * they must be sorted.
 */
#include "storaged/etcd/export.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/auth/state.h"
#include "common/base/array.h"
#include "common/base/be.h"
#include "common/kv/standby.h"
#include "storaged/engine/discard.h"
#include "storaged/etcd/schema.h"
#include "storaged/state_machine/lease_table.h"

static_assert(MS_AUTH_NAME_BYTES_MAX <= BOLT_WRITER_KEY_BYTES_MAX, "names are used as keys");

#define VARINT_BYTES_MAX 10
#define WIRE_VARINT      0
#define WIRE_BYTES       2

/* A protobuf message that is being encoded. */
struct message {
    uint8_t *data;
    size_t len_bytes;
    size_t capacity;
    bool has_failed; /* true if memory ran out, so that the message is incomplete */
};

struct exporter {
    struct bolt_writer *writer;
    struct etcd_export_summary *summary;
    struct engine_snapshot_info info;
    struct ms_auth auth;
    struct ms_standby standby;
    struct message message;
    struct message nested;  /* a message that becomes a field of `message` */
    uint64_t last_revision; /* revision of the last change so far, or 0 */
    bool has_lease_bucket;  /* true once the bucket `lease` is complete */
};

static int out_of_memory(struct ms_err *err)
{
    return ms_err_set(err, MS_ENOMEM, 0, "out of memory while converting a snapshot for etcd");
}

/* ---- protobuf ---- */

static void add_raw(struct message *message, const void *data, size_t len_bytes)
{
    if (MS_ARRAY_RESERVE(&message->data, &message->capacity, message->len_bytes + len_bytes) !=
        MS_OK) {
        message->has_failed = true;
    } else if (len_bytes > 0) {
        memcpy(message->data + message->len_bytes, data, len_bytes);
        message->len_bytes += len_bytes;
    }
}

/* Adds a tag, which must fit in one byte, and a variable-length integer. */
static void add_tagged(struct message *message, unsigned tag, uint64_t number)
{
    uint8_t encoded[1 + VARINT_BYTES_MAX] = {(uint8_t)tag};
    size_t len_bytes = 1;

    for (; number >= 0x80; number >>= 7) {
        encoded[len_bytes++] = (uint8_t)(number | 0x80);
    }
    encoded[len_bytes++] = (uint8_t)number;
    add_raw(message, encoded, len_bytes);
}

/* Adds an integer field. As etcd does, this omits a field that has its default value. */
static void add_number(struct message *message, unsigned field, uint64_t number)
{
    if (number != 0) {
        add_tagged(message, field << 3 | WIRE_VARINT, number);
    }
}

/* Adds a field of bytes, unless it is empty. */
static void add_bytes(struct message *message, unsigned field, struct ms_bytes bytes)
{
    if (bytes.len_bytes > 0) {
        add_tagged(message, field << 3 | WIRE_BYTES, bytes.len_bytes);
        add_raw(message, bytes.data, bytes.len_bytes);
    }
}

/*
 * Appends exporter->nested to exporter->message as field number `field`, and clears
 * exporter->nested. An empty nested message is appended too.
 */
static void add_nested(struct exporter *exporter, unsigned field)
{
    add_tagged(&exporter->message, field << 3 | WIRE_BYTES, exporter->nested.len_bytes);
    add_raw(&exporter->message, exporter->nested.data, exporter->nested.len_bytes);
    exporter->nested.len_bytes = 0;
}

/* Stores exporter->message under a key of the current bucket, and starts a new message. */
static int put_message(struct exporter *exporter, const void *key, size_t key_bytes,
                       struct ms_err *err)
{
    const size_t len_bytes = exporter->message.len_bytes;

    if (exporter->message.has_failed || exporter->nested.has_failed) {
        return out_of_memory(err);
    }
    exporter->message.len_bytes = 0;
    return bolt_writer_put(exporter->writer, key, key_bytes, exporter->message.data, len_bytes,
                           err);
}

/* ---- leases ---- */

static int put_lease(struct exporter *exporter, const struct lease *lease, struct ms_err *err)
{
    uint8_t key[sizeof(uint64_t)];

    ms_be_put_u64(key, lease->node.id);
    add_number(&exporter->message, ETCD_LEASE_ID, lease->node.id);
    add_number(&exporter->message, ETCD_LEASE_TTL, lease->ttl_s);
    /*
     * Store the remaining TTL only for a lease that belongs to a REST key, because clients never
     * renew such a lease. Any other lease could expire early: unless lease checkpoints are enabled,
     * etcd renews a lease to its stored remaining TTL instead of its full TTL.
     */
    if (lease->is_key_owned) {
        add_number(&exporter->message, ETCD_LEASE_REMAINING_TTL, lease->remaining_s);
    }
    return put_message(exporter, key, sizeof(key), err);
}

static int end_leases(struct exporter *exporter, struct ms_err *err)
{
    if (exporter->has_lease_bucket) {
        return MS_OK;
    }
    exporter->has_lease_bucket = true;
    return bolt_writer_end_bucket(exporter->writer, ETCD_BUCKET_LEASE, err);
}

/* ---- keys ---- */

static void encode_revision(uint64_t revision, uint64_t sub, uint8_t dst[ETCD_REVISION_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, ETCD_REVISION_BYTES);

    etcd_wire_revision(&wire, &revision, &sub);
}

static int on_change(void *ctx, const struct engine_change *change, struct ms_err *err)
{
    struct exporter *exporter = ctx;
    struct message *message = &exporter->message;
    const struct ms_kv *kv = &change->kv;
    uint8_t key[ETCD_REVISION_BYTES + 1] = {[ETCD_REVISION_BYTES] = ETCD_TOMBSTONE_MARK};

    MS_TRY(end_leases(exporter, err));
    exporter->last_revision = kv->mod_revision;
    encode_revision(kv->mod_revision, change->sub, key);
    add_bytes(message, ETCD_KV_KEY, (struct ms_bytes){kv->key, kv->key_bytes});
    if (change->tombstone) {
        return put_message(exporter, key, sizeof(key), err);
    }
    add_number(message, ETCD_KV_CREATE_REVISION, kv->create_revision);
    add_number(message, ETCD_KV_MOD_REVISION, kv->mod_revision);
    add_number(message, ETCD_KV_VERSION, kv->version);
    add_bytes(message, ETCD_KV_VALUE, (struct ms_bytes){kv->value, kv->value_bytes});
    add_number(message, ETCD_KV_LEASE, kv->lease);
    return put_message(exporter, key, ETCD_REVISION_BYTES, err);
}

/*
 * Completes etcd's bucket named "key".
 *
 * etcd's tools take the store's revision from the last entry of this bucket. That entry can be
 * older than the store's revision, for example if compaction removed a final delete. In that case,
 * this function appends a dummy entry at the store's revision: a tombstone for the empty key, which
 * no client can read or watch.
 */
static int end_keys(struct exporter *exporter, struct ms_err *err)
{
    const struct engine_change marker = {.kv.mod_revision = exporter->info.meta.revision,
                                         .tombstone = true};

    MS_TRY(end_leases(exporter, err));
    if (marker.kv.mod_revision > 1 && marker.kv.mod_revision > exporter->last_revision) {
        MS_TRY(on_change(exporter, &marker, err));
    }
    return bolt_writer_end_bucket(exporter->writer, ETCD_BUCKET_KEY, err);
}

/* ---- users and roles ---- */

static int auth_failed(int rc, struct ms_err *err)
{
    return ms_err_set(err, rc, 0, "cannot load the users and roles of a snapshot: %s",
                      ms_status_text(rc));
}

static void note_argon2_user(struct etcd_export_summary *summary, struct ms_bytes name)
{
    const size_t used_bytes = strlen(summary->argon2_names);
    const size_t free_bytes = sizeof(summary->argon2_names) - used_bytes;

    summary->argon2_users++;
    if (sizeof(",") + name.len_bytes <= free_bytes) {
        (void)snprintf(summary->argon2_names + used_bytes, free_bytes, "%s%.*s",
                       used_bytes > 0 ? "," : "", (int)name.len_bytes, (const char *)name.data);
    }
}

/*
 * Encodes a user as etcd's User message. An Argon2id password hash is copied unchanged, although
 * etcd cannot verify it. The user cannot log in to etcd until the password is changed, but the old
 * password works again if the file is restored into metastore.
 */
static void encode_user(struct exporter *exporter, const struct ms_auth_change *user)
{
    const struct ms_auth_rows roles =
        ms_auth_named(&exporter->auth, MS_AUTH_GRANT_ROLE, user->name);
    const struct ms_bytes hash = user->argument;

    if (hash.len_bytes > 0 && strncmp((const char *)hash.data, "$2", 2) != 0) {
        note_argon2_user(exporter->summary, user->name);
    }
    add_bytes(&exporter->message, ETCD_USER_NAME, user->name);
    add_bytes(&exporter->message, ETCD_USER_PASSWORD, hash);
    for (size_t i = 0; i < roles.count; i++) {
        add_bytes(&exporter->message, ETCD_USER_ROLES, roles.items[i]->value.argument);
    }
    add_number(&exporter->nested, ETCD_USER_OPTIONS_NO_PASSWORD, hash.len_bytes == 0);
    add_nested(exporter, ETCD_USER_OPTIONS);
}

static enum etcd_permission_type permission_type(unsigned access)
{
    if (access == MS_AUTH_READ_WRITE) {
        return ETCD_PERMISSION_READWRITE;
    }
    return access == MS_AUTH_WRITE ? ETCD_PERMISSION_WRITE : ETCD_PERMISSION_READ;
}

static void encode_role(struct exporter *exporter, const struct ms_auth_change *role)
{
    const struct ms_auth_rows permissions =
        ms_auth_named(&exporter->auth, MS_AUTH_GRANT_PERMISSION, role->name);

    add_bytes(&exporter->message, ETCD_ROLE_NAME, role->name);
    for (size_t i = 0; i < permissions.count; i++) {
        const struct ms_auth_change *permission = &permissions.items[i]->value;

        add_number(&exporter->nested, ETCD_PERMISSION_TYPE, permission_type(permission->access));
        add_bytes(&exporter->nested, ETCD_PERMISSION_KEY, permission->argument);
        add_bytes(&exporter->nested, ETCD_PERMISSION_RANGE_END, permission->range_end);
        add_nested(exporter, ETCD_ROLE_PERMISSIONS);
    }
}

/*
 * Writes all users or all roles to etcd's bucket `bucket`. `action` is MS_AUTH_ADD_USER for users,
 * or MS_AUTH_ADD_ROLE for roles.
 */
static int write_rows(struct exporter *exporter, enum ms_auth_action action,
                      void (*encode)(struct exporter *exporter, const struct ms_auth_change *row),
                      const char *bucket, struct ms_err *err)
{
    const struct ms_auth_rows rows = ms_auth_all(&exporter->auth, action);

    for (size_t i = 0; i < rows.count; i++) {
        const struct ms_auth_change *row = &rows.items[i]->value;

        encode(exporter, row);
        MS_TRY(put_message(exporter, row->name.data, row->name.len_bytes, err));
    }
    return bolt_writer_end_bucket(exporter->writer, bucket, err);
}

static int put_named(struct exporter *exporter, const char *name, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    return bolt_writer_put(exporter->writer, name, strlen(name), value, value_bytes, err);
}

static int put_integer(struct exporter *exporter, const char *name, uint64_t number,
                       struct ms_err *err)
{
    uint8_t value[sizeof(number)];

    ms_be_put_u64(value, number);
    return put_named(exporter, name, value, sizeof(value), err);
}

static int write_auth(struct exporter *exporter, struct ms_err *err)
{
    int rc = ms_auth_load_finish(&exporter->auth);
    const uint8_t is_enabled = exporter->auth.is_enabled;

    if (rc != MS_OK) {
        return auth_failed(rc, err);
    }
    MS_TRY(put_named(exporter, ETCD_AUTH_ENABLED, &is_enabled, sizeof(is_enabled), err));
    MS_TRY(put_integer(exporter, ETCD_AUTH_REVISION, exporter->auth.revision, err));
    MS_TRY(bolt_writer_end_bucket(exporter->writer, ETCD_BUCKET_AUTH, err));
    MS_TRY(write_rows(exporter, MS_AUTH_ADD_USER, encode_user, ETCD_BUCKET_USERS, err));
    return write_rows(exporter, MS_AUTH_ADD_ROLE, encode_role, ETCD_BUCKET_ROLES, err);
}

/* ---- the whole snapshot ---- */

static int export_lease(struct exporter *exporter, const uint8_t *name, size_t name_bytes,
                        const uint8_t *value, size_t value_bytes, struct ms_err *err)
{
    struct lease lease;

    MS_TRY(lease_table_decode_record(name, name_bytes, value, value_bytes, &lease, err));
    return put_lease(exporter, &lease, err);
}

static int collect_auth(struct exporter *exporter, const uint8_t *name, size_t name_bytes,
                        const uint8_t *value, size_t value_bytes, struct ms_err *err)
{
    struct ms_wire wire = ms_wire_reader(name, name_bytes);
    uint32_t id;
    int rc;

    ms_auth_wire_record_name(&wire, &id);
    rc = ms_wire_is_complete(&wire) ? ms_auth_load_record(&exporter->auth, id, value, value_bytes)
                                    : MS_ECORRUPT;
    return rc == MS_OK ? MS_OK : auth_failed(rc, err);
}

/* Rejects an incomplete copy, which etcd would serve as a complete store. */
static int collect_standby(struct exporter *exporter, const uint8_t *, size_t, const uint8_t *value,
                           size_t value_bytes, struct ms_err *err)
{
    const struct ms_standby *standby = &exporter->standby;

    if (!ms_standby_decode(value, value_bytes, &exporter->standby)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the standby record");
    }
    if (standby->role == MS_STANDBY_ACTIVE &&
        (standby->position.flags & MS_STANDBY_INCONSISTENT) != 0) {
        return ms_err_set(err, MS_EBUSY, 0, "this standby does not have a complete copy yet");
    }
    return MS_OK;
}

static int on_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    switch (name[0]) {
#define EXPORTED(convert) convert(ctx, name, name_bytes, value, value_bytes, err)
#define NOT_EXPORTED      MS_OK
#define RECORD(id, tag, hashed, restored, exported, ...) \
    case tag:                                            \
        return exported;
#include "common/kv/records.def"
    }
    return MS_OK;
}

static int put_standby(struct exporter *exporter, struct ms_err *err)
{
    struct ms_standby standby = exporter->standby;
    uint8_t value[sizeof(uint64_t) + MS_STANDBY_BYTES_MAX];

    /* Staged keys are not exported. The mirror sends them again. */
    standby.staged_parts = 0;
    standby.staged_keys = standby.staged_bytes = 0;
    ms_be_put_u64(value, exporter->info.meta.applied);
    return put_named(exporter, ETCD_META_STANDBY, value,
                     sizeof(uint64_t) + ms_standby_encode(&standby, value + sizeof(uint64_t)), err);
}

static int write_meta(struct exporter *exporter, struct ms_err *err)
{
    const struct ms_store_meta *meta = &exporter->info.meta;
    uint8_t compacted[ETCD_REVISION_BYTES];

    MS_TRY(put_integer(exporter, ETCD_META_CONSISTENT_INDEX, meta->applied, err));
    if (meta->compact_revision > 0) {
        encode_revision(meta->compact_revision, 0, compacted);
        MS_TRY(put_named(exporter, ETCD_META_FINISHED_COMPACT, compacted, sizeof(compacted), err));
    }
    if (exporter->info.conf_bytes > 0) {
        MS_TRY(put_named(exporter, ETCD_META_MEMBERS, exporter->info.conf,
                         exporter->info.conf_bytes, err));
    }
    if (exporter->standby.role == MS_STANDBY_ACTIVE) {
        MS_TRY(put_standby(exporter, err));
    }
    if (meta->compact_revision > 0) {
        MS_TRY(put_named(exporter, ETCD_META_SCHEDULED_COMPACT, compacted, sizeof(compacted), err));
    }
    return bolt_writer_end_bucket(exporter->writer, ETCD_BUCKET_META, err);
}

static int convert(struct exporter *exporter, struct snapshot_reader *reader, struct ms_err *err)
{
    static const char *const empty_buckets[] = {ETCD_BUCKET_ALARM, ETCD_BUCKET_CLUSTER,
                                                ETCD_BUCKET_MEMBERS, ETCD_BUCKET_MEMBERS_REMOVED};
    /* etcd's database has no index by key, so it does not need the keys' lists of revisions. */
    const struct engine_sink sink = {
        .record = on_record, .key = engine_discard_key, .change = on_change, .ctx = exporter};

    MS_TRY(snapshot_reader_header(reader, &exporter->info, err));
    MS_TRY(snapshot_reader_run(reader, &sink, err));
    MS_TRY(end_keys(exporter, err));
    MS_TRY(write_auth(exporter, err));
    MS_TRY(write_meta(exporter, err));
    for (size_t i = 0; i < sizeof(empty_buckets) / sizeof(empty_buckets[0]); i++) {
        MS_TRY(bolt_writer_end_bucket(exporter->writer, empty_buckets[i], err));
    }
    return bolt_writer_finish(exporter->writer, err);
}

int etcd_export(const struct snapshot_input *input, const struct snapshot_output *output,
                struct etcd_export_summary *summary, struct ms_err *err)
{
    struct exporter *exporter = calloc(1, sizeof(*exporter));
    struct snapshot_reader *reader = NULL;
    int rc;

    if (exporter == NULL) {
        return out_of_memory(err);
    }
    summary->argon2_users = 0;
    summary->argon2_names[0] = '\0';
    exporter->summary = summary;
    ms_auth_init(&exporter->auth);
    MS_TRY_GOTO(out, snapshot_reader_create(input, &reader, err));
    MS_TRY_GOTO(out, bolt_writer_create(output, &summary->layout, &exporter->writer, err));
    rc = convert(exporter, reader, err);
out:
    snapshot_reader_destroy(reader);
    bolt_writer_destroy(exporter->writer);
    ms_auth_fini(&exporter->auth);
    free(exporter->message.data);
    free(exporter->nested.data);
    free(exporter);
    return rc;
}
