/*
 * Range reads. A scan reads any number of keys page by page, in key order and at a single revision.
 * The page size adapts to the size of the values.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_SCAN_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_SCAN_H

#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/client/query.h"
#include "supervisor/ctl/client/record.h"

/* The response to one range request. Zero-initialize it, and free it with records_fini(). */
struct page {
    struct records records;
    uint64_t revision; /* The store's current revision, regardless of the revision requested. */
    uint64_t total;    /* Number of keys in the range, ignoring limit and filters. */
    uint64_t cluster_id;
    uint64_t member_id;
    bool has_more;
};

/*
 * Sends one range request and replaces *page with the result. Returns the same errors as
 * client_invoke().
 */
int scan_page(struct client *client, struct query query, struct page *page, struct ms_err *err);

struct scan {
    struct client *client;
    struct query query;       /* The query for the next page. */
    struct ms_bytes next_key; /* Owned copy of the key at which the next page starts. */
    struct page page;
    size_t position;    /* Index of the next record to return from the current page. */
    uint64_t page_keys; /* Maximum number of keys to request for the next page. */
    /*
     * Store revision at which the scan reads. This field and `total` are valid after the first
     * scan_next().
     */
    uint64_t revision;
    uint64_t total;
};

/* Initializes a scan. It borrows the strings of `query` until scan_fini(). */
void scan_init(struct scan *scan, struct client *client, struct query query);

/* Frees the scan's memory. */
void scan_fini(struct scan *scan);

/*
 * Sets *out to the next record, or to NULL after the last key. The record is valid until the next
 * call. Returns the same errors as client_invoke().
 */
int scan_next(struct scan *scan, const struct record **out, struct ms_err *err);

/*
 * Reads the next page into scan->page, as an alternative to scan_next(). The caller may change
 * scan->revision between pages, and may try again after an error.
 */
int scan_next_page(struct scan *scan, struct ms_err *err);

#endif
