#include "storaged/state_machine/tenant_usage.h"

#include "common/base/wire.h"

#define NAME_BYTES  3
#define VALUE_BYTES 24

static void wire_name(struct ms_wire *wire, uint32_t *id)
{
    ms_wire_constant(wire, ENGINE_RECORD_TENANT_USAGE, 1);
    MS_WIRE_NUMBER(wire, id, ms_wire_be, 2);
    ms_wire_require(wire, *id != 0 && *id <= MS_TENANTS_MAX);
}

static void wire_counters(struct ms_wire *wire, struct tenant_counters *counters)
{
    MS_WIRE_U64(wire, &counters->bytes);
    MS_WIRE_U64(wire, &counters->keys);
    MS_WIRE_U64(wire, &counters->history_bytes);
}

static void encode_name(uint32_t id, uint8_t dst[static NAME_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, NAME_BYTES);

    wire_name(&wire, &id);
}

static int load_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                       size_t value_bytes, struct ms_err *err)
{
    struct tenant_usage *usage = ctx;
    struct ms_wire name_wire = ms_wire_reader(name, name_bytes);
    struct ms_wire value_wire = ms_wire_reader(value, value_bytes);
    struct tenant_counters counters = {0};
    uint32_t id = 0;

    wire_name(&name_wire, &id);
    wire_counters(&value_wire, &counters);
    if (!ms_wire_is_complete(&name_wire) || !ms_wire_is_complete(&value_wire)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the record of a tenant's usage");
    }
    usage->by_id[id] = counters;
    return MS_OK;
}

int tenant_usage_load(struct tenant_usage *usage, struct engine *engine, struct ms_err *err)
{
    static const uint8_t tag = ENGINE_RECORD_TENANT_USAGE;

    return engine_records_with_prefix(engine, &tag, sizeof(tag), load_record, usage, err);
}

int tenant_usage_store(struct tenant_usage *usage, struct engine *engine, struct ms_err *err)
{
    while (usage->changed_count > 0) {
        const uint32_t id = usage->changed[--usage->changed_count];
        uint8_t name[NAME_BYTES];
        uint8_t value[VALUE_BYTES];
        struct ms_wire wire = ms_wire_writer(value, sizeof(value));

        usage->by_id[id].has_changed = false;
        encode_name(id, name);
        wire_counters(&wire, &usage->by_id[id]);
        MS_TRY(engine_record_put(engine, name, sizeof(name), value, sizeof(value), err));
    }
    return MS_OK;
}

static bool count_key(void *ctx, const struct ms_kv *kv)
{
    struct tenant_counters *counters = ctx;

    counters->bytes += tenant_usage_bytes_of(kv);
    counters->keys++;
    return true;
}

int tenant_usage_count(struct engine *engine, struct ms_bytes prefix, struct tenant_counters *out,
                       struct ms_err *err)
{
    const struct ms_scan scan = {
        .prefix = prefix.data, .prefix_bytes = prefix.len_bytes, .without_values = true};

    *out = (struct tenant_counters){0};
    return engine_range(engine, &scan, count_key, out, err);
}

static struct tenant_counters *touch(struct tenant_usage *usage, uint32_t id)
{
    if (!usage->by_id[id].has_changed) {
        usage->by_id[id].has_changed = true;
        usage->changed[usage->changed_count++] = (uint16_t)id;
    }
    return &usage->by_id[id];
}

void tenant_usage_begin(struct tenant_usage *usage, uint32_t id,
                        const struct tenant_counters *counted)
{
    struct tenant_counters *counters = touch(usage, id);

    counters->bytes = counted->bytes;
    counters->keys = counted->keys;
    counters->history_bytes = 0;
    counters->put_bytes = 0;
    counters->generation++;
}

int tenant_usage_end(struct tenant_usage *usage, uint32_t id, struct engine *engine,
                     struct ms_err *err)
{
    uint8_t name[NAME_BYTES];

    /* The commit would write the record again if it counted as changed. */
    MS_TRY(tenant_usage_store(usage, engine, err));
    encode_name(id, name);
    return engine_record_remove(engine, name, sizeof(name), err);
}

void tenant_usage_change(struct tenant_usage *usage, const struct ms_auth *auth,
                         const struct engine_change *change, const struct ms_kv *old,
                         uint64_t history_bytes)
{
    const struct ms_kv *kv = &change->kv;
    const struct ms_tenant *tenant = ms_tenants_by_key(auth, ms_bytes_of(kv->key, kv->key_bytes));
    struct tenant_counters *counters;

    if (tenant == NULL) {
        return;
    }
    counters = touch(usage, tenant->settings.id);
    counters->history_bytes += history_bytes;
    if (old != NULL) {
        counters->bytes -= tenant_usage_bytes_of(
            &(struct ms_kv){.key_bytes = kv->key_bytes, .value_bytes = old->value_bytes});
        counters->keys--;
    }
    if (!change->tombstone) {
        counters->bytes += tenant_usage_bytes_of(kv);
        counters->put_bytes += tenant_usage_bytes_of(kv);
        counters->keys++;
    }
}
