/*
 * The metadata record that holds the cluster version (common/node/version.h), as 4 little-endian
 * bytes. A state without this record has version 1.
 */
#ifndef METASTORE_STORAGED_ENGINE_VERSION_RECORD_H
#define METASTORE_STORAGED_ENGINE_VERSION_RECORD_H

#include <stdint.h>

#include "storaged/engine/engine.h"

/*
 * Reads the cluster version as of the last engine commit. Returns MS_ECORRUPT for an invalid
 * record, or an engine error.
 */
int version_record_load(struct engine *engine, uint32_t *out, struct ms_err *err);

/* Writes the cluster version in the open engine batch. */
int version_record_store(struct engine *engine, uint32_t version, struct ms_err *err);

/* Writes the record for a version to a sink. Returns the sink's error on failure. */
int version_record_export(const struct engine_sink *sink, uint32_t version, struct ms_err *err);

#endif
