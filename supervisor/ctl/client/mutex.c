#include "supervisor/ctl/client/mutex.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "supervisor/ctl/client/message.h"

static struct query by_create_revision(const char *prefix, enum v3_sort_order order, int64_t limit)
{
    struct query query = query_prefix(ms_bytes_of_text(prefix));

    query.request.sort_target = V3_SORT_BY_CREATE;
    query.request.sort_order = (int32_t)order;
    query.request.limit = limit;
    return query;
}

int client_mutex_read_holder(struct client *client, const char *prefix, struct page *page,
                             struct ms_err *err)
{
    return scan_page(client, by_create_revision(prefix, V3_SORT_ASCEND, 1), page, err);
}

/*
 * Creates this client's key in the mutex's wait queue, unless the key exists. The request is safe
 * to retry. A retry cannot recreate a key whose lease has expired, because a put with an expired
 * lease fails.
 */
static int make_key(struct client_mutex *mutex, struct ms_bytes value, struct ms_err *err)
{
    struct v3_compare is_absent = message_compare_revision(ms_bytes_of_text(mutex->key), 0);
    struct v3_put_request put = {
        .key = is_absent.key, .value = value, .lease = (int64_t)mutex->lease.id};
    struct v3_range_request get = {.key = is_absent.key};
    struct v3_request_op success = {.which = V3_REQUEST_PUT, .request_put = &put};
    struct v3_request_op failure = {.which = V3_REQUEST_RANGE, .request_range = &get};
    const struct v3_txn_request request = {
        .compare = {&is_absent, 1}, .success = {&success, 1}, .failure = {&failure, 1}};
    const struct v3_txn_response *response;
    const struct v3_range_response *found;

    MS_TRY(client_invoke(mutex->client, CLIENT_IDEMPOTENT, V3_CALL_TXN, &request, err));
    response = mutex->client->response.fields;
    found = message_txn_range(response, 0);
    mutex->revision = found->kvs.count > 0 ? (uint64_t)found->kvs.items[0].create_revision
                                           : message_header_revision(response->header);
    return MS_OK;
}

int client_mutex_enqueue(struct client_mutex *mutex, struct ms_bytes value, struct ms_err *err)
{
    MS_TRY(client_lease_grant(&mutex->lease, mutex->client, err));
    if (asprintf(&mutex->key, "%s%" PRIx64, mutex->prefix, mutex->lease.id) < 0) {
        mutex->key = NULL;
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    return make_key(mutex, value, err);
}

/*
 * Reads this client's key and the preceding key in the mutex's wait queue, and then watches the
 * preceding key. If there is no preceding key, this client holds the mutex and watches its own key.
 */
static int find_position(struct client_mutex *mutex, struct ms_err *err)
{
    struct query query = by_create_revision(mutex->prefix, V3_SORT_DESCEND, 2);
    struct page page = {0};
    const struct records *queue = &page.records;
    int rc;

    query.request.max_create_revision = (int64_t)mutex->revision;
    rc = scan_page(mutex->client, query, &page, err);
    if (queue->count > 0 && queue->at[0].create_revision == mutex->revision) {
        mutex->is_holder = queue->count == 1;
        mutex->position_known = true;
        client_watcher_fini(&mutex->watcher);
        client_watcher_init(&mutex->watcher, mutex->client,
                            query_key(queue->at[queue->count - 1].key), page.revision + 1);
        /* The lease is not renewed while a connection is opened. */
        mutex->watcher.shares_connection = true;
        records_fini(&mutex->queue);
        mutex->queue = page.records;
        return rc;
    }
    records_fini(&page.records);
    MS_TRY(rc);
    return ms_err_set(err, MS_ENOENT, 0, "this client's key in the wait queue was deleted");
}

static int do_next(struct client_mutex *mutex, struct ms_instant until, struct ms_err *err)
{
    int rc;

    if (client_has_passed(mutex->lease.renew_at)) {
        return client_lease_renew(&mutex->lease, mutex->client, err);
    }
    if (!mutex->position_known) {
        return find_position(mutex, err);
    }
    rc = client_watcher_next(&mutex->watcher, client_earlier(until, mutex->lease.renew_at), err);
    mutex->position_known = rc != MS_OK && rc != MS_ECOMPACTED;
    return rc == MS_EAGAIN || rc == MS_ECOMPACTED ? MS_OK : rc;
}

int client_mutex_poll(struct client_mutex *mutex, struct ms_instant until, struct ms_err *err)
{
    struct ms_err why;
    int rc;

    if (mutex->position_known && client_has_passed(until)) {
        return ms_err_set(err, MS_EAGAIN, 0, "timed out waiting for the lock");
    }
    /*
     * If this client holds the mutex, it must report a failure before its lease expires. Its
     * requests therefore time out at lease.give_up_at, some time before the expiry. A client that
     * is still waiting for the mutex can use the full request timeout.
     */
    mutex->client->not_after = mutex->is_holder ? mutex->lease.give_up_at : CLIENT_NEVER;
    rc = do_next(mutex, until, &why);
    mutex->client->not_after = CLIENT_NEVER;
    if (rc == MS_EUNAVAILABLE && !client_has_passed(mutex->lease.give_up_at)) {
        return MS_OK;
    }
    if (rc == MS_OK && mutex->is_holder && client_has_passed(mutex->lease.give_up_at)) {
        return ms_err_set(err, MS_EPEER, 0, "lost %s: its lease was not renewed in time",
                          mutex->key);
    }
    if (rc == MS_ENOENT || (rc != MS_OK && rc != MS_EINTR && mutex->is_holder)) {
        return ms_err_set(err, MS_EPEER, 0, "lost %s: %s", mutex->key, why.text);
    }
    return rc == MS_OK ? MS_OK : ms_err_set(err, rc, 0, "%s", why.text);
}

int client_mutex_release(struct client_mutex *mutex, struct ms_err *err)
{
    int rc = MS_OK;

    client_watcher_fini(&mutex->watcher);
    records_fini(&mutex->queue);
    if (mutex->key != NULL) {
        mutex->client->not_after = mutex->lease.expires_at;
        rc = client_lease_revoke(&mutex->lease, mutex->client, err);
        mutex->client->not_after = CLIENT_NEVER;
    }
    free(mutex->key);
    return rc;
}
