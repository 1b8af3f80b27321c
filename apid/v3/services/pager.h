/*
 * Flow control for calls that send a large read result in pages (apid/store/cursor.h).
 *
 * The calls wait in one queue and take turns, producing one page each. A call with two unsent pages
 * gets no turn, which limits the memory that a slow client can hold. No call gets a turn while too
 * many pages are being read, or while the memory for unsent stream data is used up.
 */
#ifndef METASTORE_APID_V3_SERVICES_PAGER_H
#define METASTORE_APID_V3_SERVICES_PAGER_H

#include "apid/store/cursor.h"
#include "apid/v3/rpc/rpc.h"

/* Maximum size of a page, not counting its last key and value. */
#define PAGER_PAGE_BYTES ((size_t)512 << 10)

/* Callbacks of a call that sends pages. Each one must send data or end the call. */
struct pager_events {
    /*
     * Called when the RPC may produce its next page. The callback can send the page itself, or call
     * pager_read() to have it read from the store.
     */
    void (*on_turn)(struct rpc *rpc);
    /* Receives the keys that pager_read() has read. They are valid until the callback returns. */
    void (*on_page)(struct rpc *rpc, const struct v3_range_response *page, bool is_last);
    /* Called instead of on_page if the page cannot be read. */
    void (*on_error)(struct rpc *rpc, enum v3_error error);
};

/* Paging state of one call. It must be the first member of the struct that rpc->state points to. */
struct pager {
    struct store_cursor cursor;
    /* The remaining fields are private to pager.c. */
    struct rpc *rpc;
    const struct pager_events *events;
    struct ms_queue_node waiting; /* Node in v3->pagers.waiting. */
    bool is_reading;
    bool has_unsent_page;
};

/*
 * Starts a paged call: allocates size_bytes of zeroed state, and queues the call to produce its
 * first page. `revision` is the revision at which the result's outline (common/read/outline.h) was
 * read. The pager is closed when the request ends. On failure, ends the call with an error and
 * returns NULL.
 */
void *pager_begin(struct rpc *rpc, size_t size_bytes, const struct pager_events *events,
                  uint64_t revision);

/*
 * Prepares to send the keys of `range`. Decodes the range's outline from `result` into *out, which
 * stays valid until the request ends. Protects the range's revision from automatic compaction.
 * Returns an error if the outline is invalid or there is no memory for it.
 */
enum v3_error pager_add_range(struct pager *pager, const struct ms_op *range,
                              const struct ms_op_result *result, struct ms_outline *out);

/* Returns the size of the next page. Pages get smaller as more calls send them at the same time. */
size_t pager_page_bytes(const struct v3 *v3);

/* Reads the cursor's next page, and passes it to on_page. Call it only from on_turn. */
void pager_read(struct pager *pager);

/* Gives a turn to a few of the waiting calls. Call it once per event loop iteration. */
void pagers_pump(struct v3 *v3);

/* Returns true if pagers_pump() has work to do. */
bool pagers_are_due(const struct v3 *v3);

#endif
