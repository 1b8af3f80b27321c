/*
 * past: how much room the past takes, and since when.
 *
 * What a change replaces is history from then on, and can be let go once the store is compacted to
 * the revision of that change. The marks say how many bytes became history up to which revision.
 * They lie in side records, written with the changes they count, so they are the same on every node
 * and after every start.
 */
#ifndef METASTORE_STORAGED_APPLY_HISTORY_SIZE_H
#define METASTORE_STORAGED_APPLY_HISTORY_SIZE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/engine/engine.h"

#define HISTORY_SIZE_BUCKETS_MAX 64
/* A mark is complete with so many bytes. */
#define HISTORY_SIZE_BUCKET_BYTES (UINT64_C(256) << 10)
/* What a version takes in a snapshot besides its key and value. */
#define HISTORY_SIZE_VERSION_BYTES 56

struct history_size_bucket {
    uint64_t revision; /* changes up to here, from the mark before on, ... */
    uint64_t bytes;    /* ... have replaced so much */
};

struct history_size {
    size_t count;
    struct history_size_bucket buckets[HISTORY_SIZE_BUCKETS_MAX]; /* complete, ascending */
    struct history_size_bucket open;                  /* the newest, which still grows */
    uint64_t bytes;                         /* of all marks */
    uint64_t dropped_bytes;                 /* of all that were dropped since the start */
    uint64_t stored_bytes;                  /* of all versions that were written since the start */
    bool buckets_changed;                     /* since they were written last */
    bool open_changed;
};

/* Reads the records, if there are any. MS_ECORRUPT, or as the engine says. */
int history_size_load(struct history_size *history_size, struct engine *engine, struct ms_err *err);

/* Writes what has changed, in the engine's open batch. */
int history_size_store(struct history_size *history_size, struct engine *engine, struct ms_err *err);

/* A change of that revision, the newest, has turned so many bytes into history. */
void history_size_add(struct history_size *history_size, uint64_t revision, uint64_t bytes);

/* All that has become history, whether it is still there or was dropped since the start. */
static inline uint64_t history_size_replaced_bytes(const struct history_size *history_size)
{
    return history_size->bytes + history_size->dropped_bytes;
}

/* The store was compacted to a revision. */
void history_size_drop(struct history_size *history_size, uint64_t revision);

/*
 * The lowest revision to compact to for no more than so many bytes to be left; 0: none is needed.
 */
uint64_t history_size_compaction_target(const struct history_size *history_size, uint64_t bytes_max);

#endif
