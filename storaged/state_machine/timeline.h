/*
 * The timeline: what the state remembers of the timestamps in the log.
 *
 * The newest timestamp tells when the state was last written. The first one tells apart two
 * clusters that have the same ID. The hash of all timestamps tells apart a cluster and an older
 * copy of it that was started again. It is a sum, so the entries of an archive segment and the hash
 * at its end reveal the hash at its start.
 *
 * The record ENGINE_RECORD_TIMELINE holds the three fields as little-endian numbers.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_TIMELINE_H
#define METASTORE_STORAGED_STATE_MACHINE_TIMELINE_H

#include "storaged/engine/engine.h"

/* All fields are 0 until the first timestamp. The times are Unix times. */
struct timeline {
    uint64_t time_ms;
    uint64_t hash;
    uint64_t origin_ms;
};

/* Returns the time in an encoded command, or 0 if the command is not a timestamp. */
uint64_t timeline_time_of(const uint8_t *data, size_t len_bytes);

/* Adds the timestamp of the entry at `index`. */
void timeline_advance(struct timeline *timeline, raft_index index, uint64_t time_ms);

/* Decodes the record into the struct timeline at ctx. Returns MS_ECORRUPT if it is invalid. */
engine_record_visitor timeline_decode;

/* Reads the engine's record, if it has one. Returns MS_ECORRUPT or an engine error. */
int timeline_load(struct timeline *timeline, struct engine *engine, struct ms_err *err);

/* Writes the record in the engine's open batch. */
int timeline_store(const struct timeline *timeline, struct engine *engine, struct ms_err *err);

/* Writes the record to a sink, and returns the sink's status. */
int timeline_export(const struct timeline *timeline, const struct engine_sink *sink,
                    struct ms_err *err);

#endif
