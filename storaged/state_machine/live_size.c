/*
 * Tracks the size of the current versions of all keys. The size is stored as an 8-byte
 * little-endian number.
 */
#include "storaged/state_machine/live_size.h"

#include <string.h>

#include "common/base/le.h"
#include "common/kv/op.h"
#include "storaged/state_machine/history_size.h"

static const uint8_t record_name[] = {ENGINE_RECORD_LIVE_SIZE};

static int on_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    struct live_size *size = ctx;

    (void)name;
    if (name_bytes != sizeof(record_name) || value_bytes != sizeof(size->bytes)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the stored database size");
    }
    size->bytes = ms_le_get_u64(value);
    size->is_complete = true;
    size->is_stored = true;
    return MS_OK;
}

int live_size_load(struct live_size *size, struct engine *engine, struct ms_err *err)
{
    *size = (struct live_size){.bytes = 0};
    return engine_records_with_prefix(engine, record_name, sizeof(record_name), on_record, size,
                                      err);
}

int live_size_store(struct live_size *size, struct engine *engine, struct ms_err *err)
{
    uint8_t value[sizeof(size->bytes)];

    if (size->is_stored || !size->is_complete) {
        return MS_OK;
    }
    size->is_stored = true;
    ms_le_put_u64(value, size->bytes);
    return engine_record_put(engine, record_name, sizeof(record_name), value, sizeof(value), err);
}

void live_size_change(struct live_size *size, const struct engine_change *change,
                      const struct ms_kv *old)
{
    const struct ms_kv *kv = &change->kv;
    const uint64_t overhead = kv->key_bytes + HISTORY_SIZE_VERSION_BYTES;
    const uint64_t added = change->tombstone ? 0 : overhead + kv->value_bytes;
    const uint64_t removed = old == NULL ? 0 : overhead + old->value_bytes;

    size->puts += !change->tombstone;
    size->tombstone_bytes += change->tombstone ? overhead : 0;
    if (added != removed && (size->is_complete || ms_key_compare(kv->key, kv->key_bytes, size->last,
                                                                 size->last_bytes) <= 0)) {
        size->bytes += added - removed;
        size->peak_bytes = size->bytes > size->peak_bytes ? size->bytes : size->peak_bytes;
        size->is_stored = false;
    }
}

struct count_step {
    uint64_t bytes;
    size_t keys;
    /*
     * length of `last`, the key at which this step stopped; 0 if the step reached the end of the
     * store
     */
    size_t last_bytes;
    uint8_t last[MS_KEY_BYTES_MAX];
};

static bool count_key(void *ctx, const struct ms_kv *kv)
{
    struct count_step *step = ctx;

    if (kv->mod_revision != 0) {
        step->bytes += kv->key_bytes + kv->value_bytes + HISTORY_SIZE_VERSION_BYTES;
    }
    if ((++step->keys < LIVE_SIZE_STEP_KEYS && step->bytes < LIVE_SIZE_STEP_BYTES) ||
        kv->key_bytes > sizeof(step->last)) {
        return true;
    }
    memcpy(step->last, kv->key, kv->key_bytes);
    step->last_bytes = kv->key_bytes;
    return false;
}

int live_size_count_step(struct live_size *size, struct engine *engine, struct ms_err *err)
{
    /* Include deleted keys, so that they count toward the limit on keys per step. */
    const struct ms_scan scan = {.from = size->last_bytes > 0 ? size->last : NULL,
                                 .from_bytes = size->last_bytes,
                                 .after = size->last_bytes > 0,
                                 .without_values = true,
                                 .include_deleted = true};
    struct count_step step = {.bytes = 0};

    MS_TRY(engine_range(engine, &scan, count_key, &step, err));
    size->bytes += step.bytes;
    size->is_complete = step.last_bytes == 0;
    size->last_bytes = step.last_bytes;
    memcpy(size->last, step.last, step.last_bytes);
    return MS_OK;
}
