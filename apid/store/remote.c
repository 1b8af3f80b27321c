/*
 * Reads performed by storaged, which is the only process that can open RocksDB and that tracks
 * leases.
 *
 * A single-key lookup is one round trip. A range with a visitor is fetched in pages at one
 * revision, with one round trip per page, so that storaged is never busy for long. Any other
 * operation is one request, and its result may arrive in parts.
 *
 * Each request carries the applied index that storaged must wait for. If storaged restarts, pending
 * reads return to the read barrier, which determines a new index.
 */
#include <stdlib.h>
#include <string.h>

#include "apid/store/private.h"
#include "common/ipc/list_codec.h"
#include "common/kv/events_page.h"
#include "common/kv/range.h"

struct store_pages {
    uint64_t revision;       /* revision of all pages; 0 before the first page */
    uint64_t store_revision; /* store revision at the time of the first page */
    uint64_t visited;        /* number of keys that the visitor has accepted */
    /* the value of the key in `after` is too large for a page and is fetched separately */
    bool needs_value;
    size_t after_bytes;
    uint8_t after[MS_KEY_BYTES_MAX]; /* the next page starts after this key */
};

static struct store_read_request *request_of(struct inflight_op *inflight)
{
    return inflight == NULL ? NULL : MS_QUEUE_OWNER(inflight, struct store_read_request, inflight);
}

struct store_read_request *remote_find(struct store *store, uint64_t request)
{
    return request_of(inflight_find(&store->remote, request));
}

int remote_init(struct store *store)
{
    _Static_assert(MS_EVENTS_BODY_MAX <= MS_READ_BODY_MAX,
                   "event pages must fit in the read reassembly buffer");

    store->read_reassembly.body_max = MS_READ_BODY_MAX;
    ms_queue_init(&store->paged_waiting);
    return inflight_init(&store->remote, STORE_CALLS_MAX);
}

void remote_fini(struct store *store)
{
    inflight_fini(&store->remote);
    ms_result_reassembly_fini(&store->read_reassembly);
    free(store->page);
}

/*
 * Returns true if the read can be fetched in pages with the same result. In that case, sets *bounds
 * to its range.
 */
static bool is_paged(const struct store_read_request *req, struct ms_scan *bounds)
{
    const struct ms_op *op = req->op;

    if (req->visitor == NULL) { /* also covers lease and history reads, whose op is NULL */
        return false;
    }
    return op->kind == MS_OP_RANGE && !ms_key_range_is_single(&op->range) &&
           (op->flags & MS_OP_COUNT_ONLY) == 0 && op->get.limit == 0 &&
           op->get.target == MS_SORT_KEY && op->get.order != MS_ORDER_DESCEND &&
           !ms_range_filter_is_set(&op->get.filter) && ms_range_bounds(&op->range, bounds);
}

/* ---- requests -------------------------------------------------------------------------------- */

static int send_get(struct store *store, const struct store_read_request *req, const uint8_t *key,
                    size_t key_bytes, uint64_t revision)
{
    const struct ms_store_get body = {
        .request = req->inflight.seq, .index = req->gate.index, .revision = revision};

    return ms_link_send_payload(&store->storaged.link, MS_IPC_STORE_GET, &body, key, key_bytes);
}

static int send_list(struct store *store, const struct store_read_request *req)
{
    const struct store_pages *pages = req->pages;
    struct ms_scan bounds;
    struct ms_store_list *body;
    void *fixed;
    void *payload;
    int rc;

    (void)is_paged(req, &bounds);
    if (pages->revision != 0) {
        bounds.from = pages->after;
        bounds.from_bytes = pages->after_bytes;
        bounds.after = true;
    }
    rc = ms_link_begin(&store->storaged.link, MS_IPC_STORE_LIST,
                       bounds.from_bytes + bounds.to_bytes, &fixed, &payload);
    if (rc != MS_OK) {
        return rc;
    }
    body = fixed;
    body->request = req->inflight.seq;
    body->index = req->gate.index;
    body->revision = pages->revision != 0 ? pages->revision : req->op->get.revision;
    body->from_bytes = (uint32_t)bounds.from_bytes;
    body->to_bytes = (uint32_t)bounds.to_bytes;
    body->after = bounds.after;
    body->limit =
        req->keys_max > pages->visited ? req->keys_max - (uint32_t)pages->visited : UINT32_MAX;
    memcpy(payload, bounds.from, bounds.from_bytes);
    if (bounds.to_bytes > 0) {
        memcpy((uint8_t *)payload + bounds.from_bytes, bounds.to, bounds.to_bytes);
    }
    ms_link_commit(&store->storaged.link);
    return MS_OK;
}

static int send_op(struct store *store, const struct store_read_request *req)
{
    const struct ms_store_read body = {.request = req->inflight.seq,
                                       .index = req->gate.index,
                                       .deadline_ns = req->call.deadline.ns};
    void *payload;
    int rc = ms_link_begin_payload(&store->storaged.link, MS_IPC_STORE_READ, &body,
                                   ms_op_encoded_bytes(req->op), &payload);

    if (rc == MS_OK) {
        ms_op_encode(req->op, payload);
        ms_link_commit(&store->storaged.link);
    }
    return rc;
}

static int send_lease_read(struct store *store, const struct store_read_request *req)
{
    struct ms_lease_read body = *req->leases;

    body.request = req->inflight.seq;
    body.index = req->gate.index;
    return ms_link_send(&store->storaged.link, MS_IPC_LEASE_READ, &body);
}

static int send_history_read(struct store *store, const struct store_read_request *req)
{
    const struct ms_events_request *request = &req->history->request;
    const struct ms_key_range *range = &request->range;
    const struct ms_store_events body = {.request = req->inflight.seq,
                                         .index = req->gate.index,
                                         .from_revision = request->from.revision,
                                         .from_sub = request->from.sub,
                                         .key_bytes = (uint32_t)range->key_bytes,
                                         .prev_kv = request->prev_kv};
    void *payload;
    int rc = ms_link_begin_payload(&store->storaged.link, MS_IPC_STORE_EVENTS, &body,
                                   range->key_bytes + range->end_bytes, &payload);

    if (rc == MS_OK) {
        memcpy(payload, range->key, range->key_bytes);
        if (range->end_bytes > 0) {
            memcpy((uint8_t *)payload + range->key_bytes, range->end, range->end_bytes);
        }
        ms_link_commit(&store->storaged.link);
    }
    return rc;
}

static int send_request(struct store *store, const struct store_read_request *req)
{
    const struct store_pages *pages = req->pages;
    const struct ms_op *op = req->op;

    if (req->leases != NULL) {
        return send_lease_read(store, req);
    }
    if (req->history != NULL) {
        return send_history_read(store, req);
    }
    if (pages != NULL) {
        return pages->needs_value
                   ? send_get(store, req, pages->after, pages->after_bytes, pages->revision)
                   : send_list(store, req);
    }
    return read_is_single_key(req)
               ? send_get(store, req, op->range.key, op->range.key_bytes, op->get.revision)
               : send_op(store, req);
}

/* Starts waiting paged reads while fewer than STORE_PAGED_MAX are active. */
static void start_waiting(struct store *store)
{
    struct ms_queue_node *node;

    while (store->paged_count < STORE_PAGED_MAX &&
           (node = ms_queue_first(&store->paged_waiting)) != NULL) {
        ms_queue_remove(node);
        remote_start(store, MS_QUEUE_OWNER(node, struct store_read_request, node));
    }
}

void remote_send(struct store *store)
{
    struct store_read_request *req;

    start_waiting(store);
    while ((req = request_of(inflight_next_unsent(&store->remote))) != NULL) {
        int rc = send_request(store, req);

        if (rc == MS_OK) {
            inflight_mark_sent(&store->remote, &req->inflight, (struct ms_instant){0});
        } else if (rc == MS_ERANGE) {
            call_fail(&req->call, STORE_TOO_LARGE);
        } else {
            worker_link_on_send_error(&store->storaged, rc);
            return;
        }
    }
}

void remote_start(struct store *store, struct store_read_request *req)
{
    struct ms_scan bounds;

    if (is_paged(req, &bounds)) {
        if (store->paged_count == STORE_PAGED_MAX) {
            ms_queue_append(&store->paged_waiting, &req->node);
            return;
        }
        req->pages = malloc(sizeof(*req->pages));
        if (req->pages == NULL) {
            call_fail(&req->call, STORE_BUSY);
            return;
        }
        store->paged_count++;
        req->pages->revision = 0;
        req->pages->visited = 0;
        req->pages->needs_value = false;
        req->visitor->begin(req->call.ctx);
    }
    /* cannot fail: the table holds STORE_CALLS_MAX entries */
    (void)inflight_add(&store->remote, &req->inflight);
    remote_send(store);
}

void remote_detach(struct store *store, struct store_read_request *req)
{
    if (ms_queue_is_linked(&req->node)) {
        ms_queue_remove(&req->node);
    }
    if (req->inflight.seq != 0) {
        inflight_remove(&store->remote, &req->inflight);
    }
    if (req->pages != NULL) {
        free(req->pages);
        req->pages = NULL;
        store->paged_count--;
    }
}

/* ---- single-key responses -------------------------------------------------------------------- */

/*
 * Returns true for a compacted or future revision error. Such errors are valid only if the request
 * named a revision.
 */
static bool is_revision_error(int status, uint64_t revision)
{
    return revision != 0 && (status == MS_ECOMPACTED || status == MS_EINVAL);
}

static bool on_value(struct store_read_request *req, const struct ms_store_value *value,
                     const uint8_t *payload, size_t payload_bytes)
{
    struct ms_kv kv;

    if (value->status != MS_OK && value->status != MS_ENOENT &&
        !is_revision_error(value->status, req->op->get.revision)) {
        return false;
    }
    kv = (struct ms_kv){
        .key = req->op->range.key,
        .key_bytes = req->op->range.key_bytes,
        .value = payload,
        .value_bytes = payload_bytes,
        .create_revision = value->create_revision,
        .mod_revision = value->mod_revision,
        .version = value->version,
        .lease = value->lease,
    };
    call_unlink(&req->call);
    read_result_finish_key(req, value->status, &kv, value->store_revision);
    return true;
}

/* ---- paged responses ------------------------------------------------------------------------- */

/*
 * Copies a page out of the ring, because storaged could modify shared memory while it is decoded.
 * Returns false if out of memory.
 */
static bool copy_page(struct store *store, const uint8_t *payload, size_t payload_bytes)
{
    if (payload_bytes > store->page_capacity) {
        /* bounded by the ring's maximum record size */
        uint8_t *grown = realloc(store->page, payload_bytes);

        if (grown == NULL) {
            return false;
        }
        store->page = grown;
        store->page_capacity = payload_bytes;
    }
    if (payload_bytes > 0) {
        memcpy(store->page, payload, payload_bytes);
    }
    return true;
}

enum page_end {
    PAGE_STOPPED, /* the visitor stopped the read */
    PAGE_DONE,    /* this was the last page */
    PAGE_NEXT,    /* another page may follow */
    PAGE_INVALID,
};

/* Passes the entries of a page to the visitor and records where the next page starts. */
static enum page_end visit_page(const uint8_t *page, size_t page_bytes,
                                const struct ms_store_keys *keys,
                                const struct store_read_request *req)
{
    struct store_pages *pages = req->pages;
    bool wants_more = true;
    size_t at = 0;

    for (uint32_t i = 0; i < keys->count; i++) {
        struct ms_kv kv;

        if (ms_list_codec_entry_next(page, page_bytes, &at, &kv) != MS_OK) {
            return PAGE_INVALID;
        }
        if ((req->op->flags & MS_OP_KEYS_ONLY) != 0) {
            kv.value_bytes = 0;
        }
        wants_more = wants_more && req->visitor->visit(req->call.ctx, &kv);
        pages->visited += wants_more;
    }
    if (keys->next_bytes != page_bytes - at || keys->next_bytes > MS_KEY_BYTES_MAX ||
        (keys->next_bytes > 0 && keys->revision == 0)) {
        return PAGE_INVALID;
    }
    if (pages->revision == 0) {
        pages->store_revision = keys->store_revision;
    }
    if (!wants_more) {
        return PAGE_STOPPED;
    }
    pages->revision = keys->revision;
    pages->after_bytes = keys->next_bytes;
    if (keys->next_bytes > 0) { /* `page` may be NULL if the store is empty */
        memcpy(pages->after, page + at, keys->next_bytes);
    }
    return keys->next_bytes > 0 ? PAGE_NEXT : PAGE_DONE;
}

/* Sends the next request of a paged read, under a new request id. */
static void request_next_page(struct store *store, struct store_read_request *req)
{
    inflight_remove(&store->remote, &req->inflight);
    (void)inflight_add(&store->remote, &req->inflight);
    remote_send(store);
}

/*
 * Restarts a read at the latest revision, because the revision that it was using has been
 * compacted.
 */
static void restart_pages(struct store *store, struct store_read_request *req)
{
    req->pages->revision = 0;
    req->pages->visited = 0;
    req->pages->needs_value = false;
    req->visitor->begin(req->call.ctx);
    request_next_page(store, req);
}

static void finish_pages(struct store_read_request *req, bool stopped_early)
{
    const struct ms_op_result op = {.kind = MS_OP_RANGE,
                                    .flags = stopped_early ? MS_OP_RESULT_MORE : 0,
                                    .revision = req->pages->store_revision,
                                    .keys = stopped_early ? 0 : req->pages->visited};

    call_unlink(&req->call);
    read_result_finish(req, MS_RESULT_OK, &op);
}

/* Handles an error status for a page. Returns false if the status is not valid for this request. */
static bool on_page_error(struct store *store, struct store_read_request *req, int status)
{
    uint64_t requested_revision = req->op->get.revision;

    if (is_revision_error(status, requested_revision)) {
        call_unlink(&req->call);
        read_result_finish_key(req, status, NULL, 0);
    } else if (is_revision_error(status, req->pages->revision)) {
        restart_pages(store, req);
    } else {
        return false;
    }
    return true;
}

/* Requests the next value with STORE_GET, because it is too large for a page. */
static bool request_large_value(struct store *store, struct store_read_request *req,
                                const struct ms_store_keys *keys, const uint8_t *payload,
                                size_t payload_bytes)
{
    struct store_pages *pages = req->pages;

    if (payload_bytes == 0 || payload_bytes > sizeof(pages->after) || keys->revision == 0) {
        return false;
    }
    if (pages->revision == 0) {
        pages->store_revision = keys->store_revision;
    }
    pages->revision = keys->revision;
    pages->needs_value = true;
    pages->after_bytes = payload_bytes;
    memcpy(pages->after, payload, payload_bytes);
    request_next_page(store, req);
    return true;
}

/* Handles the separately fetched value of a key that was too large for a page. */
static bool on_page_value(struct store *store, struct store_read_request *req,
                          const struct ms_store_value *value, const uint8_t *payload,
                          size_t payload_bytes)
{
    struct store_pages *pages = req->pages;
    const struct ms_kv kv = {
        .key = pages->after,
        .key_bytes = pages->after_bytes,
        .value = payload,
        .value_bytes = (req->op->flags & MS_OP_KEYS_ONLY) != 0 ? 0 : payload_bytes,
        .create_revision = value->create_revision,
        .mod_revision = value->mod_revision,
        .version = value->version,
        .lease = value->lease,
    };

    if (value->status != MS_OK) {
        return on_page_error(store, req, value->status);
    }
    pages->needs_value = false;
    if (req->visitor->visit(req->call.ctx, &kv)) {
        pages->visited++;
        request_next_page(store, req);
    } else {
        finish_pages(req, true);
    }
    return true;
}

bool remote_on_value(struct store *store, const struct ms_store_value *value,
                     const uint8_t *payload, size_t payload_bytes)
{
    struct store_read_request *req = remote_find(store, value->request);

    if (req == NULL) {
        return true; /* the call was canceled or timed out */
    }
    if (req->pages != NULL && req->pages->needs_value) {
        return on_page_value(store, req, value, payload, payload_bytes);
    }
    return read_is_single_key(req) && on_value(req, value, payload, payload_bytes);
}

bool remote_on_keys(struct store *store, const struct ms_store_keys *keys, const uint8_t *payload,
                    size_t payload_bytes)
{
    struct store_read_request *req = remote_find(store, keys->request);

    if (req == NULL) {
        return true; /* the call was canceled or timed out */
    }
    if (req->pages == NULL || req->pages->needs_value) {
        return false;
    }
    if (keys->status == MS_ERANGE) {
        return request_large_value(store, req, keys, payload, payload_bytes);
    }
    if (keys->status != MS_OK) {
        return on_page_error(store, req, keys->status);
    }
    if (!copy_page(store, payload, payload_bytes)) {
        call_fail(&req->call, STORE_BUSY);
        return true;
    }
    switch (visit_page(store->page, payload_bytes, keys, req)) {
    case PAGE_STOPPED:
        finish_pages(req, true);
        return true;
    case PAGE_DONE:
        finish_pages(req, false);
        return true;
    case PAGE_NEXT:
        request_next_page(store, req);
        return true;
    case PAGE_INVALID:
        break;
    }
    return false;
}

/* ---- storaged restart ------------------------------------------------------------------------ */

static void wait_for_store(struct store *store, struct store_read_request *req)
{
    remote_detach(store, req);
    barrier_add(&store->barrier, &req->gate, BARRIER_FOR_STORE, 0);
}

void remote_on_store_lost(struct store *store)
{
    struct ms_queue_node *node;

    if (store->options.storage != MS_STORAGE_MEMORY) {
        barrier_on_store_closed(&store->barrier);
    }
    while ((node = ms_queue_first(&store->remote.order)) != NULL) {
        wait_for_store(store, request_of(MS_QUEUE_OWNER(node, struct inflight_op, order)));
    }
    while ((node = ms_queue_first(&store->paged_waiting)) != NULL) {
        wait_for_store(store, MS_QUEUE_OWNER(node, struct store_read_request, node));
    }
}
