#include "apid/store/view.h"

#include "apid/store/private.h"
#include "common/read/kv_reader.h"
#include "common/read/read_txn.h"

int view_open(struct view *view, const char *directory, uint64_t epoch, struct ms_err *err)
{
    int rc;

    if (view_is_open(view) && view->epoch == epoch) {
        return MS_OK;
    }
    /* close the old view first, because LMDB cannot open a file twice in one process */
    view_close(view);
    rc = ms_memdb_open(directory, &view->db, err);
    if (rc != MS_OK) {
        view->db = NULL;
        return rc;
    }
    rc = ms_memdb_read_create(view->db, &view->read, err);
    if (rc != MS_OK) {
        ms_memdb_close(view->db);
        view->db = NULL;
        return rc;
    }
    view->epoch = epoch;
    view->auth_checked_commit = 0;
    return MS_OK;
}

void view_close(struct view *view)
{
    view_release(view);
    if (view->db != NULL) {
        ms_memdb_read_destroy(view->read);
        ms_memdb_close(view->db);
        view->read = NULL;
        view->db = NULL;
    }
    ms_result_writer_fini(&view->result);
    /*
     * Clear the cache of key counts, because the store might be repaired before it is opened again.
     * After a repair, a range can hold a different number of keys at the same revision.
     */
    ms_read_scheduler_clear(&view->scheduler);
}

bool view_is_open(const struct view *view)
{
    return view->db != NULL;
}

bool view_file_is_current(const struct view *view)
{
    return view_is_open(view) && ms_memdb_is_in_place(view->db);
}

void view_release(struct view *view)
{
    if (view->has_idle_transaction) {
        ms_memdb_read_end(view->read);
        view->has_idle_transaction = false;
    }
}

/*
 * Returns true if an earlier read left a transaction open that still shows the latest commit. If
 * that transaction is out of date, ends it and returns false.
 */
static bool has_current_transaction(struct view *view)
{
    if (view->has_idle_transaction && !ms_memdb_read_is_current(view->read)) {
        view_release(view);
    }
    return view->has_idle_transaction;
}

int view_meta(struct view *view, struct ms_store_meta *out)
{
    int rc;

    if (!view_is_open(view)) {
        return MS_EUNAVAILABLE;
    }
    if (view->in_transaction || has_current_transaction(view)) {
        return ms_memdb_read_meta(view->read, out);
    }
    MS_TRY(ms_memdb_read_begin(view->read));
    rc = ms_memdb_read_meta(view->read, out);
    ms_memdb_read_end(view->read);
    return rc;
}

/* ---- single-key lookups ---------------------------------------------------------------------- */

static int read_key(struct view *view, const struct store_read_request *req, size_t *read_bytes)
{
    const struct ms_op *op = req->op;
    struct ms_store_meta meta = {.revision = 0};
    struct ms_kv kv;
    int rc = ms_memdb_get(view->read, op->range.key, op->range.key_bytes, op->get.revision, &kv);
    int found = rc;

    if (rc == MS_OK || rc == MS_ENOENT || rc == MS_ECOMPACTED || rc == MS_EINVAL) {
        rc = req->wants_revision ? ms_memdb_read_meta(view->read, &meta) : MS_OK;
    }
    if (rc == MS_OK) {
        *read_bytes += MS_KEY_COST_BYTES + (found == MS_OK ? kv.value_bytes : 0);
        read_result_finish_key(req, found, &kv, meta.revision);
    }
    return rc;
}

/* ---- history --------------------------------------------------------------------------------- */

static int read_history(struct view *view, const struct store_read_request *req, size_t *read_bytes)
{
    const struct ms_kv_reader reader = ms_kv_reader_from_memdb(view->read);
    const struct store_history *history = req->history;
    struct ms_events_page page;
    int rc = ms_events_read(&reader, &history->request, history->emit, req->call.ctx, &page);

    if (rc == MS_OK || rc == MS_ECOMPACTED) {
        *read_bytes += MS_KEY_COST_BYTES * (size_t)page.scanned;
        read_result_finish_history(req, rc, &page);
        rc = MS_OK;
    }
    return rc;
}

/* ---- other operations ------------------------------------------------------------------------ */

static int read_op(struct view *view, const struct store_read_request *req, size_t *read_bytes)
{
    const struct ms_kv_reader reader = ms_kv_reader_from_memdb(view->read);
    enum ms_result_code code;

    MS_TRY(ms_read_scheduler_try(&view->scheduler, &reader, req->op, &view->result, &code,
                                 read_bytes));
    return read_result_finish_body(req, code, &view->result);
}

/* ---- transactions ---- */

/*
 * Returns VIEW_AUTH_IS_NEWER if apid's copy of the users and roles is older than the version in the
 * open read transaction.
 */
static int check_auth_index(struct view *view)
{
    static const uint8_t header_name[MS_AUTH_RECORD_NAME_BYTES] = {MS_AUTH_RECORD_TAG};
    const uint64_t commit = ms_memdb_read_commit_id(view->read);
    const uint8_t *header = NULL;
    size_t header_bytes = 0;
    int rc;

    if (commit == view->auth_checked_commit) {
        return MS_OK;
    }
    rc = ms_memdb_read_record(view->read, header_name, sizeof(header_name), &header, &header_bytes);
    if (rc != MS_OK && rc != MS_ENOENT) {
        return rc;
    }
    if (ms_auth_header_index(header, header_bytes) > view->auth_index) {
        return VIEW_AUTH_IS_NEWER;
    }
    view->auth_checked_commit = commit;
    return MS_OK;
}

static int begin_read(struct view *view)
{
    int rc = MS_OK;

    if (!has_current_transaction(view)) {
        rc = view_is_open(view) ? ms_memdb_read_begin(view->read) : MS_EUNAVAILABLE;
    }
    view->has_idle_transaction = false;
    MS_TRY(rc);
    rc = check_auth_index(view);
    if (rc != MS_OK) {
        ms_memdb_read_end(view->read);
    }
    return rc;
}

int view_check_auth(struct view *view)
{
    MS_TRY(begin_read(view));
    ms_memdb_read_end(view->read);
    return MS_OK;
}

int view_step(struct view *view, struct ms_long_read *read)
{
    const struct ms_kv_reader reader = ms_kv_reader_from_memdb(view->read);
    int rc = begin_read(view);

    if (rc != MS_OK) {
        return rc == VIEW_AUTH_IS_NEWER ? MS_EAGAIN : rc;
    }
    rc = ms_read_scheduler_step(&view->scheduler, read, &reader);
    ms_memdb_read_end(view->read);
    return rc;
}

int view_read(struct view *view, const struct store_read_request *req, size_t *read_bytes)
{
    bool is_reusable = false;
    int rc;

    MS_TRY(begin_read(view));
    view->in_transaction = true;
    if (req->history != NULL) {
        rc = read_history(view, req, read_bytes);
    } else if (read_is_single_key(req)) {
        rc = read_key(view, req, read_bytes);
        is_reusable = rc == MS_OK;
    } else {
        rc = read_op(view, req, read_bytes);
    }
    view->in_transaction = false;
    view->has_idle_transaction = true;
    if (!is_reusable) {
        view_release(view);
    }
    return rc;
}
