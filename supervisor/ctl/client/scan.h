/*
 * scan: reads keys. A scan goes through any number of them in pages, in their order and all at one
 * revision. The pages grow and shrink with the values.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_SCAN_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_SCAN_H

#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/client/record.h"

/* The answer to one range request. Begins as all zero; records_fini ends it. */
struct page {
    struct records records;
    uint64_t revision; /* the store's, whatever was asked for */
    uint64_t total;    /* keys in the range, whatever its limit and filters */
    uint64_t cluster_id;
    bool has_more;
};

/* Takes request, and replaces *page. Errors as client_call. */
int scan_page(struct client *client, json_t *request, struct page *page, struct ms_err *err);

struct scan {
    struct client *client;
    json_t *request;
    struct page page;
    size_t position;    /* of the next record in the page */
    uint64_t page_keys; /* the next page's limit */
    uint64_t revision;  /* these two are known after the first scan_next */
    uint64_t total;
};

/* Takes request, which is for a range. */
void scan_init(struct scan *scan, struct client *client, json_t *request);
void scan_fini(struct scan *scan);

/* *out is valid until the next call; NULL behind the last key. Errors as client_call. */
int scan_next(struct scan *scan, const struct record **out, struct ms_err *err);

#endif
