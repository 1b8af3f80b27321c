/*
 * events_page: a page of events as bytes, for processes that cannot read the engine themselves.
 *
 * It never leaves the machine:
 *
 *   0  .  struct ms_events_page_head
 *      .  entries, each as a key of a result (common/kv/result.h)
 *
 * An entry without a version is a delete. One with a lower mod revision than the entry in front of
 * it is no event, but what was there before that one.
 */
#ifndef METASTORE_COMMON_KV_EVENTS_PAGE_H
#define METASTORE_COMMON_KV_EVENTS_PAGE_H

#include "common/kv/events.h"
#include "common/kv/result.h"

/*
 * More than two of the longest values, which a page may have to hold: a change and the one before.
 */
#define MS_EVENTS_BODY_MAX (160u * 1024u * 1024u)

struct ms_events_page_header {
    uint64_t next_revision;
    uint32_t next_sub;
    uint32_t more;
    uint64_t revision;
    uint64_t compact_revision;
    uint64_t applied;
    uint64_t count; /* of entries */
};

/*
 * Reads a page from the source and appends it to the writer. MS_ECOMPACTED: a page without entries,
 * which says from where on events can be read; others, and *out, as ms_events_read.
 */
int ms_events_page_write(const struct ms_kv_reader *reader, const struct ms_events_request *request,
                         struct ms_result_writer *writer, struct ms_events_page *out);

/*
 * Calls emit for each event, as ms_events_read does. MS_ECORRUPT: it is no such page, and emit was
 * not called; else what emit says.
 */
int ms_events_page_read(const uint8_t *body, size_t len_bytes, ms_event_emit *emit, void *ctx,
                        struct ms_events_page *out);

#endif
