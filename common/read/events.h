/*
 * Reads the historical events that a filter selects, starting at a revision. Watches are served
 * from these events. A value is loaded only for an event that is returned.
 *
 * The code works on any struct ms_kv_reader (common/read/kv_reader.h). Events are returned in pages
 * of bounded size and cost. A page may end in the middle of a revision, and it reports where the
 * next page starts.
 */
#ifndef METASTORE_COMMON_READ_EVENTS_H
#define METASTORE_COMMON_READ_EVENTS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/kv/op.h"
#include "common/read/key_filter.h"
#include "common/read/kv_reader.h"

/* A page ends with the event that brings its keys and values, old and new, to this size. */
#define MS_EVENTS_PAGE_BYTES (256u * 1024u)

/*
 * Maximum number of rows, wanted or not, in one scan of the history or of the index by key. A page
 * lists less than three times as many.
 */
#define MS_EVENTS_SCAN_MAX 4096u

struct ms_events_request {
    const struct ms_key_filter *keys; /* NULL selects all changes */
    /*
     * position at which to start: a revision with sub-revision 0, or the `next` field of the
     * previous page
     */
    struct ms_history_pos from;
    /*
     * stands for MS_WANT_PREV_KV if `keys` is NULL: each event includes the key's previous version,
     * unless that version has been compacted
     */
    bool prev_kv;
    bool is_long; /* a hint that the page is part of a long replay, which must not delay writes */
    /* Optional, and ignored by storaged. Returns false if no events of a key are wanted. */
    bool (*filter)(void *ctx, const uint8_t *key, size_t key_bytes);
};

/* A put or delete event. Its pointers are valid only during the emit callback. */
struct ms_event {
    struct ms_kv kv; /* for a delete, only key, mod_revision and sub are set */
    bool deleted;
    bool has_prev; /* always false if the event created the key */
    struct ms_kv prev;
};

struct ms_events_page {
    struct ms_history_pos next; /* position at which the next page starts */
    /*
     * true if this page ended at a size or scan limit; more events might then be available
     * immediately
     */
    bool more;
    /* current store revision; if `more` is false, history was scanned up to this revision */
    uint64_t revision;
    uint64_t compact_revision; /* oldest revision from which events can be read */
    raft_index applied;        /* applied index of the store at the time of the read */
    unsigned scanned;          /* number of rows listed, including unwanted ones */
};

typedef int ms_event_emit(void *ctx, const struct ms_event *event);

/*
 * Reads one page of events and calls `emit` for each event, in order. `emit` must not use `reader`.
 * If emit returns an error, the read stops and returns that error.
 *
 * Returns MS_ECOMPACTED if request->from is below out->compact_revision. *out is set on MS_OK and
 * on MS_ECOMPACTED. May also return MS_ENOMEM or an error from the reader.
 */
int ms_events_read(const struct ms_kv_reader *reader, const struct ms_events_request *request,
                   ms_event_emit *emit, void *ctx, struct ms_events_page *out);

#endif
