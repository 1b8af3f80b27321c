#include "storaged/engine/version_record.h"

#include "common/base/le.h"
#include "common/node/version.h"

#define RECORD_BYTES 4

static const uint8_t record_name[] = {ENGINE_RECORD_CLUSTER_VERSION};

static int decode(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                  size_t value_bytes, struct ms_err *err)
{
    uint32_t *version = ctx;

    (void)name;
    if (name_bytes != sizeof(record_name) || value_bytes != RECORD_BYTES) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the cluster version record");
    }
    *version = ms_le_get_u32(value);
    return MS_OK;
}

int version_record_load(struct engine *engine, uint32_t *out, struct ms_err *err)
{
    *out = MS_CLUSTER_VERSION_1;
    return engine_records_with_prefix(engine, record_name, sizeof(record_name), decode, out, err);
}

int version_record_store(struct engine *engine, uint32_t version, struct ms_err *err)
{
    uint8_t value[RECORD_BYTES];

    ms_le_put_u32(value, version);
    return engine_record_put(engine, record_name, sizeof(record_name), value, sizeof(value), err);
}

int version_record_export(const struct engine_sink *sink, uint32_t version, struct ms_err *err)
{
    uint8_t value[RECORD_BYTES];

    ms_le_put_u32(value, version);
    return sink->record(sink->ctx, record_name, sizeof(record_name), value, sizeof(value), err);
}
