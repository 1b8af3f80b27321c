#include "storaged/state_machine/timeline.h"

#include <xxhash.h>

#include "common/base/le.h"
#include "common/base/wire.h"
#include "common/kv/command.h"

#define RECORD_BYTES 24

static const uint8_t record_name[] = {ENGINE_RECORD_TIMELINE};

static void wire_timeline(struct ms_wire *wire, struct timeline *timeline)
{
    MS_WIRE_U64(wire, &timeline->time_ms);
    MS_WIRE_U64(wire, &timeline->hash);
    MS_WIRE_U64(wire, &timeline->origin_ms);
}

static const uint8_t *encode(const struct timeline *timeline, uint8_t dst[static RECORD_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, RECORD_BYTES);

    wire_timeline(&wire, (struct timeline *)timeline);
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
    struct ms_wire wire = ms_wire_reader(value, value_bytes);

    if (name_bytes != sizeof(record_name) || name[0] != ENGINE_RECORD_TIMELINE ||
        value_bytes != RECORD_BYTES) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the timeline record");
    }
    wire_timeline(&wire, ctx);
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
