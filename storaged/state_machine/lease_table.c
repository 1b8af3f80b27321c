/*
 * In-memory lease table with write-through to the engine.
 */
#include "storaged/state_machine/lease_table.h"

#include <assert.h>
#include <stdlib.h>

#include "common/base/queue.h"
#include "common/base/wire.h"
#include "common/kv/command.h"
#include "common/kv/tenant.h"

#define LEASE_NAME_BYTES  9
#define LEASE_VALUE_BYTES 32

struct lease_table {
    struct ms_hash_table by_id;
    const struct lease_table_listener *listener;
    uint32_t counts[MS_TENANT_SLOTS]; /* by owner */
};

int lease_table_create(struct lease_table **out)
{
    struct lease_table *lease_table = calloc(1, sizeof(*lease_table));

    if (lease_table == NULL) {
        return MS_ENOMEM;
    }
    ms_hash_table_init(&lease_table->by_id, ms_hash_of_id);
    *out = lease_table;
    return MS_OK;
}

static void free_lease(void *ctx, struct ms_hash_node *node)
{
    (void)ctx;
    free(MS_CONTAINER_OF(node, struct lease, node.link));
}

void lease_table_destroy(struct lease_table *lease_table)
{
    if (lease_table != NULL) {
        ms_hash_table_each(&lease_table->by_id, free_lease, NULL);
        ms_hash_table_fini(&lease_table->by_id);
        free(lease_table);
    }
}

void lease_table_set_listener(struct lease_table *lease_table,
                              const struct lease_table_listener *listener)
{
    lease_table->listener = listener;
}

size_t lease_table_count(const struct lease_table *lease_table)
{
    return lease_table->by_id.count;
}

size_t lease_table_count_owned(const struct lease_table *lease_table, uint32_t owner)
{
    return lease_table->counts[owner];
}

static struct lease *find(const struct lease_table *lease_table, uint64_t id)
{
    struct ms_id_node *node = ms_hash_table_find_id(&lease_table->by_id, id);

    return node == NULL ? NULL : MS_CONTAINER_OF(node, struct lease, node);
}

void lease_table_set_writer(struct lease_table *lease_table, uint64_t id,
                            struct lease_writer writer)
{
    find(lease_table, id)->writer = writer;
}

const struct lease *lease_table_find(const struct lease_table *lease_table, uint64_t id)
{
    return find(lease_table, id);
}

struct each {
    void (*visit)(void *ctx, const struct lease *lease);
    void *ctx;
};

static void on_each(void *ctx, struct ms_hash_node *node)
{
    const struct each *each = ctx;

    each->visit(each->ctx, MS_CONTAINER_OF(node, struct lease, node.link));
}

void lease_table_each(const struct lease_table *lease_table,
                      void (*visit)(void *ctx, const struct lease *lease), void *ctx)
{
    struct each each = {visit, ctx};

    ms_hash_table_each(&lease_table->by_id, on_each, &each);
}

/* ---- records ------------------------------------------------------------------------------- */

static MS_WIRE_INLINE void wire_lease_name(struct ms_wire *wire, uint64_t *id)
{
    (void)ms_wire_le(wire, ENGINE_RECORD_LEASE, 1);
    MS_WIRE_BE64(wire, id);
}

static MS_WIRE_INLINE void wire_lease(struct ms_wire *wire, struct lease *lease)
{
    ms_wire_constant(wire, LEASE_RECORD_FORMAT, 1);
    ms_wire_bool(wire, &lease->is_key_owned, 1);
    MS_WIRE_U16(wire, &lease->owner);
    ms_wire_require(wire, lease->owner <= MS_TENANTS_MAX);
    ms_wire_constant(wire, 0, 4);
    MS_WIRE_U64(wire, &lease->ttl_s);
    MS_WIRE_U64(wire, &lease->remaining_s);
    MS_WIRE_U64(wire, &lease->renewal_index);
}

static MS_WIRE_INLINE void wire_attachment_name(struct ms_wire *wire, struct ms_kv *kv)
{
    (void)ms_wire_le(wire, ENGINE_RECORD_ATTACHED, 1);
    MS_WIRE_BE64(wire, &kv->lease);
    MS_WIRE_BE64(wire, &kv->mod_revision);
    MS_WIRE_BE32(wire, &kv->sub);
}

static void lease_name(uint64_t id, uint8_t dst[LEASE_NAME_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, LEASE_NAME_BYTES);

    wire_lease_name(&wire, &id);
}

void lease_table_attachment_name(const struct ms_kv *kv, uint8_t dst[LEASE_ATTACHMENT_NAME_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, LEASE_ATTACHMENT_NAME_BYTES);

    wire_attachment_name(&wire, (struct ms_kv *)kv);
}

static void encode_lease(const struct lease *lease, uint8_t dst[LEASE_VALUE_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, LEASE_VALUE_BYTES);

    wire_lease(&wire, (struct lease *)lease);
}

int lease_table_export(const struct engine_sink *sink, const struct lease *lease,
                       struct ms_err *err)
{
    uint8_t name[LEASE_NAME_BYTES];
    uint8_t value[LEASE_VALUE_BYTES];

    lease_name(lease->node.id, name);
    encode_lease(lease, value);
    return sink->record(sink->ctx, name, sizeof(name), value, sizeof(value), err);
}

static int store(struct lease_table *lease_table, struct engine *engine, const struct lease *lease,
                 struct ms_err *err)
{
    uint8_t name[LEASE_NAME_BYTES];
    uint8_t value[LEASE_VALUE_BYTES];

    lease_name(lease->node.id, name);
    encode_lease(lease, value);
    if (lease_table->listener != NULL) {
        lease_table->listener->changed(lease_table->listener->ctx, lease);
    }
    return engine_record_put(engine, name, sizeof(name), value, sizeof(value), err);
}

int lease_table_decode_record(const uint8_t *name, size_t name_bytes, const uint8_t *value,
                              size_t value_bytes, struct lease *out, struct ms_err *err)
{
    struct ms_wire name_wire = ms_wire_reader(name, name_bytes);
    struct ms_wire value_wire = ms_wire_reader(value, value_bytes);
    struct lease lease = {0};

    wire_lease_name(&name_wire, &lease.node.id);
    wire_lease(&value_wire, &lease);
    if (!ms_wire_is_complete(&name_wire) || !ms_wire_is_complete(&value_wire)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode a lease record");
    }
    *out = lease;
    if (out->node.id == 0 || out->ttl_s == 0 || out->ttl_s > MS_LEASE_TTL_MAX_S ||
        out->remaining_s > MS_LEASE_TTL_MAX_S) {
        return ms_err_set(err, MS_ECORRUPT, 0, "a lease record has an invalid id or TTL");
    }
    return MS_OK;
}

static int load_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                       size_t value_bytes, struct ms_err *err)
{
    struct lease_table *lease_table = ctx;
    struct lease decoded;
    struct lease *lease;

    MS_TRY(lease_table_decode_record(name, name_bytes, value, value_bytes, &decoded, err));
    if (lease_table->by_id.count == LEASES_MAX) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the store contains more than the maximum number of leases");
    }
    lease = malloc(sizeof(*lease));
    if (lease == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "lease table: out of memory");
    }
    *lease = decoded;
    if (ms_hash_table_add(&lease_table->by_id, &lease->node.link) != MS_OK) {
        free(lease);
        return ms_err_set(err, MS_ENOMEM, 0, "lease table: out of memory");
    }
    lease_table->counts[lease->owner]++;
    return MS_OK;
}

int lease_table_load(struct lease_table *lease_table, struct engine *engine, struct ms_err *err)
{
    static const uint8_t tag = ENGINE_RECORD_LEASE;

    assert(lease_table->by_id.count == 0);
    return engine_records_with_prefix(engine, &tag, sizeof(tag), load_record, lease_table, err);
}

/* ---- changes ------------------------------------------------------------------------------- */

int lease_table_grant(struct lease_table *lease_table, struct engine *engine,
                      const struct lease *lease, struct ms_err *err)
{
    struct lease *copy = malloc(sizeof(*copy));

    assert(lease_table->by_id.count < LEASES_MAX && lease->node.id != 0);
    assert(find(lease_table, lease->node.id) == NULL);
    if (copy == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "lease table: out of memory");
    }
    *copy = *lease;
    if (ms_hash_table_add(&lease_table->by_id, &copy->node.link) != MS_OK) {
        free(copy);
        return ms_err_set(err, MS_ENOMEM, 0, "lease table: out of memory");
    }
    lease_table->counts[copy->owner]++;
    return store(lease_table, engine, copy, err);
}

int lease_table_renew(struct lease_table *lease_table, struct engine *engine, uint64_t id,
                      raft_index renewal_index, struct ms_err *err)
{
    struct lease *lease = find(lease_table, id);

    assert(lease != NULL);
    lease->remaining_s = 0;
    lease->renewal_index = renewal_index;
    return store(lease_table, engine, lease, err);
}

int lease_table_replace(struct lease_table *lease_table, struct engine *engine,
                        const struct lease *wanted, struct ms_err *err)
{
    struct lease *lease = find(lease_table, wanted->node.id);

    assert(lease != NULL);
    lease->ttl_s = wanted->ttl_s;
    lease->remaining_s = wanted->remaining_s;
    lease->renewal_index = wanted->renewal_index;
    lease->is_key_owned = wanted->is_key_owned;
    lease_table->counts[lease->owner]--;
    lease->owner = wanted->owner;
    lease_table->counts[lease->owner]++;
    return store(lease_table, engine, lease, err);
}

int lease_table_checkpoint(struct lease_table *lease_table, struct engine *engine, uint64_t id,
                           uint64_t remaining_s, struct ms_err *err)
{
    struct lease *lease = find(lease_table, id);

    assert(lease != NULL && remaining_s <= lease_table_lifetime_s(lease));
    lease->remaining_s = remaining_s;
    return store(lease_table, engine, lease, err);
}

int lease_table_revoke(struct lease_table *lease_table, struct engine *engine, uint64_t id,
                       struct ms_err *err)
{
    struct lease *lease = find(lease_table, id);
    uint8_t name[LEASE_NAME_BYTES];

    assert(lease != NULL);
    ms_hash_table_remove(&lease_table->by_id, &lease->node.link);
    lease_table->counts[lease->owner]--;
    free(lease);
    if (lease_table->listener != NULL) {
        lease_table->listener->removed(lease_table->listener->ctx, id);
    }
    lease_name(id, name);
    return engine_record_remove(engine, name, sizeof(name), err);
}

int lease_table_attach(struct engine *engine, const struct ms_kv *kv, struct ms_err *err)
{
    uint8_t name[LEASE_ATTACHMENT_NAME_BYTES];

    assert(kv->lease != 0);
    lease_table_attachment_name(kv, name);
    return engine_record_put(engine, name, sizeof(name), kv->key, kv->key_bytes, err);
}

int lease_table_detach(struct engine *engine, const struct ms_kv *kv, struct ms_err *err)
{
    uint8_t name[LEASE_ATTACHMENT_NAME_BYTES];

    assert(kv->lease != 0);
    lease_table_attachment_name(kv, name);
    return engine_record_remove(engine, name, sizeof(name), err);
}

/* ---- listings ---- */

struct listing {
    uint64_t after;
    uint64_t *ids;
    size_t max;
    size_t count;
};

static int on_listed(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    struct listing *listing = ctx;
    struct ms_wire wire = ms_wire_reader(name, name_bytes);
    uint64_t id;

    (void)value;
    (void)value_bytes;
    wire_lease_name(&wire, &id);
    if (!ms_wire_is_complete(&wire)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode a lease record");
    }
    if (listing->count == listing->max) {
        return MS_EAGAIN;
    }
    if (id > listing->after) {
        listing->ids[listing->count++] = id;
    }
    return MS_OK;
}

int lease_table_list(struct engine *engine, uint64_t after, uint64_t *ids, size_t max,
                     size_t *count, struct ms_err *err)
{
    struct listing listing = {.after = after, .max = max};
    uint8_t from[LEASE_NAME_BYTES];
    const struct engine_record_range range = {
        .from = from, .from_bytes = sizeof(from), .prefix_bytes = 1};
    int rc;

    listing.ids = ids;
    lease_name(after, from);
    rc = engine_records(engine, &range, on_listed, &listing, err);
    /* MS_EAGAIN means that the `ids` array is full, which is not an error */
    if (rc != MS_OK && rc != MS_EAGAIN) {
        return rc;
    }
    *count = listing.count;
    return MS_OK;
}

struct key_scan {
    bool (*visit)(void *ctx, const struct ms_kv *kv);
    void *ctx;
};

static int on_attached(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                       size_t value_bytes, struct ms_err *err)
{
    const struct key_scan *scan = ctx;
    struct ms_wire wire = ms_wire_reader(name, name_bytes);
    struct ms_kv kv = {.key = value, .key_bytes = value_bytes};

    if (name_bytes != LEASE_ATTACHMENT_NAME_BYTES || value_bytes == 0 ||
        value_bytes > MS_KEY_BYTES_MAX) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "cannot decode a record that attaches a key to a lease");
    }
    wire_attachment_name(&wire, &kv);
    return scan->visit(scan->ctx, &kv) ? MS_OK : MS_EAGAIN;
}

int lease_table_keys(struct engine *engine, uint64_t id, const struct ms_history_pos *from,
                     bool (*visit)(void *ctx, const struct ms_kv *kv), void *ctx,
                     struct ms_err *err)
{
    const struct ms_kv first = {.lease = id, .mod_revision = from->revision, .sub = from->sub};
    struct key_scan scan = {visit, ctx};
    uint8_t name[LEASE_ATTACHMENT_NAME_BYTES];
    const struct engine_record_range range = {
        .from = name, .from_bytes = sizeof(name), .prefix_bytes = LEASE_NAME_BYTES};
    int rc;

    lease_table_attachment_name(&first, name);
    rc = engine_records(engine, &range, on_attached, &scan, err);
    /* MS_EAGAIN means that the `visit` callback ended the scan */
    return rc == MS_EAGAIN ? MS_OK : rc;
}
