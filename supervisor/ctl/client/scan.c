#include "supervisor/ctl/client/scan.h"

#include <sys/param.h>

#include "supervisor/ctl/client/message.h"

#define PAGE_KEYS_FIRST   64
#define PAGE_KEYS_MAX     8192
#define PAGE_GROWTH       8
#define PAGE_BYTES_WANTED ((uint64_t)2 << 20)

int scan_page(struct client *client, struct query query, struct page *page, struct ms_err *err)
{
    const enum client_call kind = query.request.serializable ? CLIENT_LOCAL : CLIENT_IDEMPOTENT;
    const struct v3_range_response *response;
    struct v3_arena arena;
    int rc;

    v3_arena_init(&arena, SIZE_MAX);
    MS_TRY_GOTO(out, query_resolve(&query, &arena, err));
    MS_TRY_GOTO(out, client_invoke(client, kind, V3_CALL_RANGE, &query.request, err));
    response = client->response.fields;
    page->revision = message_header_revision(response->header);
    page->cluster_id = response->header != NULL ? response->header->cluster_id : 0;
    page->member_id = response->header != NULL ? response->header->member_id : 0;
    page->total = (uint64_t)response->count;
    page->has_more = response->more;
    rc = records_of_range(&page->records, response, err);
out:
    v3_arena_fini(&arena);
    return rc;
}

void scan_init(struct scan *scan, struct client *client, struct query query)
{
    *scan = (struct scan){.client = client,
                          .query = query,
                          .page.has_more = true,
                          .page_keys = PAGE_KEYS_FIRST,
                          .revision = (uint64_t)query.request.revision};
}

void scan_fini(struct scan *scan)
{
    records_fini(&scan->page.records);
    record_free_bytes(&scan->next_key);
}

static int plan_next_page(struct scan *scan, struct ms_err *err)
{
    const struct records *records = &scan->page.records;
    const struct ms_bytes last = records->at[records->count - 1].key;
    /*
     * The next page starts at the last key of this page with a NUL byte appended, which is the next
     * possible key.
     */
    const struct ms_bytes after_last = {last.data, last.len_bytes + 1};
    uint64_t page_bytes = 1;

    MS_TRY(record_copy_bytes(&scan->next_key, after_last, err));
    for (size_t i = 0; i < records->count; i++) {
        page_bytes += records->at[i].key.len_bytes + records->at[i].value.len_bytes;
    }
    scan->page_keys = MIN(scan->page_keys * PAGE_GROWTH, PAGE_KEYS_MAX);
    scan->page_keys = MIN(scan->page_keys, records->count * PAGE_BYTES_WANTED / page_bytes + 1);
    scan->query.request.key = scan->next_key;
    return MS_OK;
}

int scan_next_page(struct scan *scan, struct ms_err *err)
{
    int rc;

    scan->query.request.revision = (int64_t)scan->revision;
    for (;;) {
        scan->query.request.limit = (int64_t)scan->page_keys;
        rc = scan_page(scan->client, scan->query, &scan->page, err);
        if (rc != MS_ERANGE || scan->page_keys == 1) {
            break;
        }
        scan->page_keys = howmany(scan->page_keys, PAGE_GROWTH);
    }
    MS_TRY(rc);
    scan->position = 0;
    scan->total = MAX(scan->total, scan->page.total);
    if (scan->revision == 0) {
        scan->revision = scan->page.revision;
    }
    if (scan->page.records.count > 0) {
        return plan_next_page(scan, err);
    }
    if (scan->page.has_more) {
        return ms_err_set(err, MS_EPROTO, 0,
                          "the server returned an empty page but reported more keys");
    }
    return MS_OK;
}

int scan_next(struct scan *scan, const struct record **out, struct ms_err *err)
{
    const struct records *records = &scan->page.records;

    if (scan->position == records->count && scan->page.has_more) {
        MS_TRY(scan_next_page(scan, err));
    }
    *out = scan->position < records->count ? &records->at[scan->position++] : NULL;
    return MS_OK;
}
