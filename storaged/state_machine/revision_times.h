/*
 * Revision times: the second in which each revision of the history was written.
 *
 * The leader logs a timestamp before the first write of each second, so the revisions between two
 * timestamps form a span with one time. A span is an ENGINE_RECORD_TIME_SPAN that is named after
 * its last revision. The newest span is open: it ends at the store's revision, so a write need not
 * update it. A revision that is in no span has no known time.
 *
 * Release 0.3.0 keeps these records, but does not update them. The open span therefore counts only
 * while its timestamp is the newest of the timeline, and its term has not ended. Members can lack
 * different spans, depending on when they were upgraded, but never have different times for a
 * revision.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_REVISION_TIMES_H
#define METASTORE_STORAGED_STATE_MACHINE_REVISION_TIMES_H

#include "common/ipc/time_span.h"
#include "storaged/state_machine/timeline.h"

/* Each timestamp adds at most one span, and removes up to this many that have been compacted. */
#define REVISION_TIMES_PRUNE_MAX 8

/* The engine writes with which one span is ended and the next is begun, and their size. */
#define REVISION_TIMES_OPERATIONS 3
#define REVISION_TIMES_BYTES      96

struct revision_times {
    struct ms_time_span open; /* zeroed if there is none */
    uint64_t pruned_to;       /* no stored span ends before this revision */
};

/* Decodes a record into *span. Returns MS_ECORRUPT if it is invalid. */
int revision_times_decode(struct ms_time_span *span, const uint8_t *name, size_t name_bytes,
                          const uint8_t *value, size_t value_bytes, struct ms_err *err);

/* Loads the open span, without reading the others. Returns MS_ECORRUPT or an engine error. */
int revision_times_load(struct revision_times *times, const struct timeline *timeline,
                        struct engine *engine, struct ms_err *err);

/* Ends the open span, if there is one, at `revision`. Writes to the engine's open batch. */
int revision_times_end(struct revision_times *times, uint64_t revision, struct engine *engine,
                       struct ms_err *err);

/* Opens a span for the revisions after `revision`. Call revision_times_end() first. */
int revision_times_begin(struct revision_times *times, uint64_t revision, uint64_t time_ms,
                         raft_term term, struct engine *engine, struct ms_err *err);

/*
 * Removes the span that ends at `revision`, if there is one, in the engine's open batch. No time
 * between the adjacent spans then resolves to a revision. Call revision_times_end() first.
 */
int revision_times_forget(uint64_t revision, struct engine *engine, struct ms_err *err);

/* Removes some of the spans that end before compact_revision, in the engine's open batch. */
int revision_times_prune(struct revision_times *times, uint64_t compact_revision,
                         struct engine *engine, struct ms_err *err);

/*
 * Copies the committed spans that `query` selects to `out`, which must hold query->limit spans, and
 * sets *count. Compacted revisions are left out. Returns MS_ECORRUPT or an engine error.
 */
int revision_times_read(struct engine *engine, const struct ms_time_query *query,
                        struct ms_time_span *out, size_t *count, struct ms_err *err);

#endif
