/*
 * Checks that a state machine could be created from a snapshot. The check runs apply_create() on a
 * minimal engine that provides only the snapshot's metadata records.
 */
#include "storaged/state_machine/loadable.h"

#include <string.h>

#include "common/kv/op.h"
#include "storaged/engine/content_check.h"
#include "storaged/state_machine/apply.h"
#include "storaged/state_machine/lease_table.h"
#include "storaged/state_machine/revision_times.h"

struct records_engine {
    struct engine base;
    const struct engine *source;
    struct engine_snapshot *snapshot;
};

/*
 * Reads the snapshot's metadata records, but skips the lease records to save memory: loading them
 * would build a second lease table. check_record() validates the lease records separately.
 */
static int read_records(struct engine *base, const struct engine_record_range *range,
                        engine_record_visitor *visit, void *ctx, struct ms_err *err)
{
    const struct records_engine *engine = (const struct records_engine *)base;

    if (range->prefix_bytes > 0 && range->from[0] == ENGINE_RECORD_LEASE) {
        return MS_OK;
    }
    return engine_snapshot_records(engine->source, engine->snapshot, range, visit, ctx, err);
}

static void read_meta(const struct engine *base, struct ms_store_meta *out)
{
    const struct records_engine *engine = (const struct records_engine *)base;
    struct engine_snapshot_info info;

    engine_snapshot_info(engine->source, engine->snapshot, &info);
    *out = info.meta;
}

struct last_name {
    size_t len_bytes;
    uint8_t data[ENGINE_RECORD_NAME_MAX];
};

/*
 * Validates leases and time spans, and checks that all metadata records are sorted by name. The
 * order matters because a search by prefix can miss a record that is out of order.
 */
static int check_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                        size_t value_bytes, struct ms_err *err)
{
    struct last_name *last = ctx;
    struct ms_time_span span = {0};
    struct lease lease;

    MS_TRY(content_check_record(name, name_bytes, err));
    if (ms_key_compare(name, name_bytes, last->data, last->len_bytes) <= 0) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the metadata records are not in order");
    }
    memcpy(last->data, name, name_bytes);
    last->len_bytes = name_bytes;
    if (name[0] == ENGINE_RECORD_TIME_SPAN) {
        return revision_times_decode(&span, name, name_bytes, value, value_bytes, err);
    }
    return name[0] == ENGINE_RECORD_LEASE
               ? lease_table_decode_record(name, name_bytes, value, value_bytes, &lease, err)
               : MS_OK;
}

int loadable_check(const struct engine *engine, struct engine_snapshot *snapshot,
                   struct ms_err *err)
{
    static const struct engine_ops ops = {
        .name = "snapshot records", .meta = read_meta, .records = read_records};
    struct records_engine records = {.base = {.ops = &ops}, .source = engine, .snapshot = snapshot};
    struct last_name last = {.len_bytes = 0};
    struct apply *apply = NULL;
    int rc;

    MS_TRY_GOTO(out, engine_snapshot_records(engine, snapshot, &(struct engine_record_range){0},
                                             check_record, &last, err));
    rc = apply_create(&records.base, &apply, err);
out:
    apply_destroy(apply);
    /*
     * MS_EVERSION means here that the cluster version record is corrupt. The snapshot is a copy of
     * the state that this build is running, so this build must support the real version.
     */
    return rc == MS_EVERSION
               ? ms_err_set(err, MS_ECORRUPT, 0, "the cluster version record is invalid")
               : rc;
}
