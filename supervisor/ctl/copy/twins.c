/*
 * twins: see twins.h.
 */
#include "supervisor/ctl/copy/twins.h"

#include <string.h>

#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/tenure.h"

/* For a key whose lease has ended at the source since: its deletion is on the way. */
#define ENDED_TTL_S 30

static int schedule(struct twins *twins, const struct tenure *lease, struct ms_err *err)
{
    if (twins->due == NULL) {
        twins->due = json_object();
    }
    if (json_object_setn_new_nocheck(twins->due, (const char *)&lease->id, sizeof(lease->id),
                                     message_number(lease->renew_at.ns)) != 0) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    twins->next_due = client_earlier(twins->next_due, lease->renew_at);
    return MS_OK;
}

int twins_need(struct twins *twins, uint64_t id, const uint64_t *ttl_s, struct ms_err *err)
{
    struct tenure lease = {.id = id, .ttl_s = ttl_s != NULL ? *ttl_s : 0};
    int rc;

    if (id == 0 || json_object_getn(twins->due, (const char *)&id, sizeof(id)) != NULL) {
        return MS_OK;
    }
    rc = ttl_s == NULL ? tenure_look_up(twins->source, id, &lease.ttl_s, err) : MS_OK;
    if (rc == MS_OK) {
        lease.ttl_s = lease.ttl_s != 0 ? lease.ttl_s : ENDED_TTL_S;
        rc = tenure_grant(&lease, twins->target, err);
    }
    return rc == MS_OK ? schedule(twins, &lease, err) : rc;
}

static int renew(struct twins *twins, uint64_t id, struct ms_err *err)
{
    struct tenure lease = {.id = id};
    int rc = tenure_renew(&lease, twins->target, err);

    if (rc == MS_OK && twins->source != NULL) {
        rc = tenure_look_up(twins->source, id, &lease.ttl_s, err);
    }
    if (rc == MS_OK && lease.ttl_s != 0) {
        return schedule(twins, &lease, err);
    }
    (void)json_object_deln(twins->due, (const char *)&id, sizeof(id));
    return rc;
}

int twins_tend(struct twins *twins, struct ms_err *err)
{
    int rc = MS_OK;

    if (!client_has_passed(twins->next_due)) {
        return MS_OK;
    }
    twins->next_due = CLIENT_NEVER;
    for (void *at = json_object_iter(twins->due); rc == MS_OK && at != NULL;) {
        const struct ms_instant due = {
            .ns = (uint64_t)json_integer_value(json_object_iter_value(at))};
        uint64_t id;

        memcpy(&id, json_object_iter_key(at), sizeof(id));
        at = json_object_iter_next(twins->due, at); /* before this one is perhaps removed */
        if (client_has_passed(due)) {
            rc = renew(twins, id, err);
        } else {
            twins->next_due = client_earlier(twins->next_due, due);
        }
    }
    return rc;
}

void twins_fini(struct twins *twins)
{
    json_decref(twins->due);
}
