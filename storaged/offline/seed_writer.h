/*
 * Writes the contents of a store in the formats of MS_OFFLINE_EXTRACT_SEED and
 * MS_OFFLINE_EXTRACT_KEYS.
 */
#ifndef METASTORE_STORAGED_OFFLINE_SEED_WRITER_H
#define METASTORE_STORAGED_OFFLINE_SEED_WRITER_H

#include <stdio.h>

#include "common/ipc/offline.h"
#include "common/kv/command.h"
#include "storaged/engine/engine.h"
#include "storaged/offline/check.h"

/* The fields are private. */
struct seed_writer {
    FILE *file;
    uint64_t revision;
    /* The revisions of one key can arrive in several calls, so the key is written later. */
    struct ms_offline_change base;
    bool changes_next;
    uint8_t key[MS_KEY_BYTES_MAX];
};

/* Sets *sink to write to the borrowed fd, for a standby at `revision`. Returns MS_EIO. */
int seed_writer_open(struct seed_writer *writer, int fd, uint64_t revision,
                     struct engine_sink *sink, struct ms_err *err);

/* Completes the file. Returns `status` if that is an error, and otherwise MS_OK or MS_EIO. */
int seed_writer_close(struct seed_writer *writer, int status, struct ms_err *err);

/*
 * Implements MS_OFFLINE_EXTRACT_KEYS. fd is borrowed. Returns MS_ERANGE if the engine's history
 * does not have the revision, or MS_EIO.
 */
int seed_writer_keys(struct engine *engine, const struct ms_offline_request *request,
                     const struct check_events *events, int fd, struct ms_err *err);

#endif
