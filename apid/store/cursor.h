/*
 * A cursor reads the keys of large ranges one page at a time, all at the same revision.
 *
 * The caller first reads an outline of the result (common/read/outline.h). That read is
 * linearizable if the client asked for it, and it determines the revision. Each page is then an
 * ordinary read at that revision. The engine keeps no state between pages, so a cursor survives a
 * restart of storaged. The user's permissions are checked again for each page.
 *
 * An open cursor protects its revision from automatic compaction. If the revision is compacted
 * anyway, the next page fails with MS_RESULT_COMPACTED.
 */
#ifndef METASTORE_APID_STORE_CURSOR_H
#define METASTORE_APID_STORE_CURSOR_H

#include "apid/store/store.h"
#include "common/read/outline.h"

/* One page of keys. It points into the result of a read. */
struct store_page {
    size_t count; /* number of keys in the page */
    bool is_last; /* true if the range has no further page */
    /* The remaining fields are private to the cursor. */
    struct ms_kv_list kvs;
    struct ms_result_list lookups;
};

/* Decodes the next key of a page. Returns false at the end of the page. */
bool store_page_next(struct store_page *page, struct ms_kv *out);

/*
 * Receives a page, which is valid until the callback returns. If the read failed, `page` is NULL
 * and `result` gives the reason. The callback may close and free the cursor.
 */
typedef void store_page_done(void *ctx, const struct store_result *result, struct store_page *page);

/* The caller sets the public fields and zeroes the others. An open cursor must not be moved. */
struct store_cursor {
    struct store *store;
    store_page_done *done;
    void *ctx;
    const struct audit_origin *origin; /* see struct store_call */
    struct http_exchange *client;      /* see struct store_call */
    uint32_t user;
    bool accepts_partial; /* see struct store_read_request */
    uint64_t timeout_ms;  /* maximum time that the read of a page waits to start */
    uint64_t revision;    /* revision for the ranges that do not name their own */
    /* The remaining fields are private to the cursor. */
    struct store_hold hold;
    struct store_read_request request;
    struct ms_op rest;       /* the part of the current range that has not been read yet */
    struct ms_kv_list order; /* the unread keys of a sorted range */
    uint64_t keys_left;      /* number of unread keys, or UINT64_MAX if it is unknown */
    struct ms_op page_op;    /* the operation that reads the current page */
    struct ms_op *lookups;   /* owned array of single-key reads for a sorted range, or NULL */
    uint8_t next_key[MS_RANGE_END_BYTES_MAX];
};

/*
 * Keeps automatic compaction from removing the revision at which the cursor will read `range`. The
 * protection lasts until the cursor is closed. Call this function for every range as soon as the
 * outline of the result (common/read/outline.h) has arrived.
 */
void store_cursor_hold(struct store_cursor *cursor, const struct ms_op *range);

/*
 * Moves the cursor to the start of `range`. `outline` (common/read/outline.h) must describe a
 * result with at least one key. It may be NULL only if the range has no limit and is in ascending
 * key order. The range and the outline's keys must stay valid until the last page has been read.
 */
void store_cursor_seek(struct store_cursor *cursor, const struct ms_op *range,
                       const struct ms_outline *outline);

/*
 * Reads the next page. Keys are added until the page has at least page_bytes, so the page can be
 * larger than that by up to one key and its value. The `done` callback may run before this function
 * returns.
 */
void store_cursor_read(struct store_cursor *cursor, size_t page_bytes);

/* Cancels the pending read, if any, releases the revision and frees the cursor's buffers. */
void store_cursor_close(struct store_cursor *cursor);

#endif
