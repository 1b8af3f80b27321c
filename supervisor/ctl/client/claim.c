/*
 * claim: see claim.h.
 */
#include "supervisor/ctl/client/claim.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "supervisor/ctl/client/message.h"

static json_t *by_age(struct bytes prefix, const char *order, uint64_t limit)
{
    json_t *request = message_with(message_prefix(prefix), "sort_target", json_string("CREATE"));

    request = message_with(request, "sort_order", json_string(order));
    return message_with(request, "limit", message_number(limit));
}

int claim_read_holder(struct client *client, const char *prefix, struct page *page,
                      struct ms_err *err)
{
    return scan_page(client, by_age(bytes_of(prefix), "ASCEND", 1), page, err);
}

/* Can be repeated: a second copy finds the key, or no lease. */
static int make_key(struct claim *claim, struct bytes value, struct ms_err *err)
{
    const struct bytes key = bytes_of(claim->key);
    json_t *request = json_pack("{s[o] s[{so}] s[{so}]}", "compare", message_is_at(key, 0),
                                "success", "request_put", message_put(key, value, claim->lease.id),
                                "failure", "request_range", message_key(key));
    struct records found = {0};
    json_t *response = NULL;
    int rc = client_call(claim->client, CLIENT_REPEATABLE, "kv/txn", request, &response, err);

    if (rc == MS_OK) {
        rc = records_decode(&found, message_response(response, 0, "response_range"), err);
    }
    claim->revision = found.count > 0 ? found.at[0].create_revision : message_revision(response);
    records_fini(&found);
    json_decref(response);
    return rc;
}

int claim_enter(struct claim *claim, struct bytes value, struct ms_err *err)
{
    int rc = client_lease_grant(&claim->lease, claim->client, err);

    if (rc != MS_OK) {
        return rc;
    }
    if (asprintf(&claim->key, "%s%" PRIx64, claim->prefix, claim->lease.id) < 0) {
        claim->key = NULL;
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    return make_key(claim, value, err);
}

/* Reads the own key and the one before it, and watches the older of them from then on. */
static int find_position(struct claim *claim, struct ms_err *err)
{
    json_t *request = message_with(by_age(bytes_of(claim->prefix), "DESCEND", 2),
                                   "max_create_revision", message_number(claim->revision));
    struct page page = {0};
    const struct records *queue = &page.records;
    int rc = scan_page(claim->client, request, &page, err);

    if (queue->count > 0 && queue->at[0].create_revision == claim->revision) {
        claim->is_first = queue->count == 1;
        claim->knows_place = true;
        client_watcher_fini(&claim->watcher);
        client_watcher_init(&claim->watcher, claim->client, message_key(queue->at[queue->count - 1].key),
                  page.revision + 1);
    } else if (rc == MS_OK) {
        rc = ms_err_set(err, MS_ENOENT, 0, "the key was deleted");
    }
    records_fini(&page.records);
    return rc;
}

static int do_next(struct claim *claim, struct ms_instant until, struct ms_err *err)
{
    int rc;

    if (client_has_passed(claim->lease.renew_at)) {
        return client_lease_renew(&claim->lease, claim->client, err);
    }
    if (!claim->knows_place) {
        return find_position(claim, err);
    }
    rc = client_watcher_next(&claim->watcher, client_earlier(until, claim->lease.renew_at), err);
    claim->knows_place = rc != MS_OK && rc != MS_ECOMPACTED;
    return rc == MS_EAGAIN || rc == MS_ECOMPACTED ? MS_OK : rc;
}

int claim_tend(struct claim *claim, struct ms_instant until, struct ms_err *err)
{
    struct ms_err why;
    int rc;

    if (claim->knows_place && client_has_passed(until)) {
        return ms_err_set(err, MS_EAGAIN, 0, "not first in time");
    }
    /* One that waits endangers nobody: it may try for as long as any call. */
    claim->client->not_after = claim->is_first ? claim->lease.give_up_at : CLIENT_NEVER;
    rc = do_next(claim, until, &why);
    claim->client->not_after = CLIENT_NEVER;
    if (rc == MS_EUNAVAILABLE && !client_has_passed(claim->lease.give_up_at)) {
        return MS_OK;
    }
    if (rc == MS_OK && claim->is_first && client_has_passed(claim->lease.give_up_at)) {
        rc = ms_err_set(&why, MS_ENOENT, 0, "its lease was not renewed in time");
    }
    if (rc == MS_ENOENT || (rc != MS_OK && rc != MS_EINTR && claim->is_first)) {
        return ms_err_set(err, MS_EPEER, 0, "lost %s: %s", claim->key, why.text);
    }
    return rc == MS_OK ? MS_OK : ms_err_set(err, rc, 0, "%s", why.text);
}

int claim_release(struct claim *claim, struct ms_err *err)
{
    int rc = MS_OK;

    client_watcher_fini(&claim->watcher);
    if (claim->key != NULL) {
        claim->client->not_after = claim->lease.ends_at;
        rc = client_lease_revoke(&claim->lease, claim->client, err);
        claim->client->not_after = CLIENT_NEVER;
    }
    free(claim->key);
    return rc;
}
