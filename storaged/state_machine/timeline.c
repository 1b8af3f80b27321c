#include "storaged/state_machine/timeline.h"

#include <xxhash.h>

#include "common/base/le.h"
#include "common/kv/command.h"

#define RECORD_BYTES 24

static const uint8_t record_name[] = {ENGINE_RECORD_TIMELINE};

static const uint8_t *encode(const struct timeline *timeline, uint8_t dst[static RECORD_BYTES])
{
    ms_le_put_u64(dst, timeline->time_ms);
    ms_le_put_u64(dst + 8, timeline->hash);
    ms_le_put_u64(dst + 16, timeline->origin_ms);
    return dst;
}

uint64_t timeline_time_of(const uint8_t *data, size_t len_bytes)
{
    struct ms_command command;

    return len_bytes == MS_COMMAND_HEADER_BYTES + sizeof(command.time_ms) &&
                   ms_command_decode(data, len_bytes, &command) == MS_OK
               ? command.time_ms
               : 0;
}

void timeline_advance(struct timeline *timeline, raft_index index, uint64_t time_ms)
{
    uint8_t encoded[sizeof(time_ms)];

    ms_le_put_u64(encoded, time_ms);
    timeline->time_ms = time_ms;
    timeline->hash += XXH3_64bits_withSeed(encoded, sizeof(encoded), index);
    timeline->origin_ms = timeline->origin_ms != 0 ? timeline->origin_ms : time_ms;
}

int timeline_decode(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                    size_t value_bytes, struct ms_err *err)
{
    struct timeline *timeline = ctx;

    if (name_bytes != sizeof(record_name) || name[0] != ENGINE_RECORD_TIMELINE ||
        value_bytes != RECORD_BYTES) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the timeline record");
    }
    *timeline = (struct timeline){.time_ms = ms_le_get_u64(value),
                                  .hash = ms_le_get_u64(value + 8),
                                  .origin_ms = ms_le_get_u64(value + 16)};
    return MS_OK;
}

int timeline_load(struct timeline *timeline, struct engine *engine, struct ms_err *err)
{
    return engine_records_with_prefix(engine, record_name, sizeof(record_name), timeline_decode,
                                      timeline, err);
}

int timeline_store(const struct timeline *timeline, struct engine *engine, struct ms_err *err)
{
    uint8_t value[RECORD_BYTES];

    return engine_record_put(engine, record_name, sizeof(record_name), encode(timeline, value),
                             sizeof(value), err);
}

int timeline_export(const struct timeline *timeline, const struct engine_sink *sink,
                    struct ms_err *err)
{
    uint8_t value[RECORD_BYTES];

    return sink->record(sink->ctx, record_name, sizeof(record_name), encode(timeline, value),
                        sizeof(value), err);
}
