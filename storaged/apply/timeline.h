/*
 * The timeline: what the state remembers of the timestamps in the log.
 *
 * The newest timestamp tells when the state was last written. The hash of all timestamps tells
 * apart two logs that have the same cluster ID and indexes, such as those of a cluster and of an
 * older copy that was started again. A point-in-time restore needs both.
 *
 * The record ENGINE_RECORD_TIMELINE holds the two fields as little-endian numbers.
 */
#ifndef METASTORE_STORAGED_APPLY_TIMELINE_H
#define METASTORE_STORAGED_APPLY_TIMELINE_H

#include "storaged/engine/engine.h"

/* Both fields are 0 until the first timestamp. */
struct timeline {
    uint64_t time_ms; /* Unix time */
    uint64_t hash;
};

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
