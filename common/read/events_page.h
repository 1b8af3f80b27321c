/*
 * Serializes a page of events for processes that cannot read the storage engine directly. The
 * encoding is used only within one machine:
 *
 *   struct ms_events_page_header
 *   entries, each encoded like a key-value pair in a result (common/kv/result.h)
 *
 * An entry with version 0 is a delete. An event can be followed by an extra entry that holds the
 * key's previous version (prev_kv). Events are in revision order, so an entry with a lower mod
 * revision than the preceding event must be such an extra entry.
 */
#ifndef METASTORE_COMMON_READ_EVENTS_PAGE_H
#define METASTORE_COMMON_READ_EVENTS_PAGE_H

#include "common/kv/result.h"
#include "common/read/events.h"

/*
 * Maximum size of an encoded page of events. It is large enough for one event whose new value and
 * previous value both have the maximum size.
 */
#define MS_EVENTS_BODY_MAX (160u * 1024u * 1024u)

struct ms_events_page_header {
    uint64_t next_revision;
    uint32_t next_sub;
    uint32_t more;
    uint64_t revision;
    uint64_t compact_revision;
    uint64_t applied;
    uint64_t count; /* number of entries after the header */
};

/*
 * Reads a page of events, as ms_events_read() does, and appends its encoding to writer, whose limit
 * it sets. Returns MS_OK also for compacted history: *code is then MS_RESULT_COMPACTED, and the
 * page has only the compact revision.
 */
int ms_events_page_write(const struct ms_kv_reader *reader, const struct ms_events_request *request,
                         struct ms_result_writer *writer, enum ms_result_code *code,
                         struct ms_events_page *out);

/*
 * Decodes a page of events and calls `emit` for each event. If the page is malformed, returns
 * MS_ECORRUPT without calling `emit`. If `emit` returns an error, stops and returns that error.
 */
int ms_events_page_read(const uint8_t *body, size_t len_bytes, ms_event_emit *emit, void *ctx,
                        struct ms_events_page *out);

#endif
