#include "supervisor/ctl/copy/lease_mirror.h"

#include <string.h>

#include "supervisor/ctl/client/message.h"

static int schedule(struct lease_mirror *leases, const struct client_lease *lease,
                    struct ms_err *err)
{
    if (leases->due == NULL) {
        leases->due = json_object();
    }
    if (json_object_setn_new_nocheck(leases->due, (const char *)&lease->id, sizeof(lease->id),
                                     message_number(lease->renew_at.ns)) != 0) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    leases->next_due = client_earlier(leases->next_due, lease->renew_at);
    return MS_OK;
}

int lease_mirror_ensure(struct lease_mirror *leases, struct client_lease lease, struct ms_err *err)
{
    if (lease.id == 0 ||
        json_object_getn(leases->due, (const char *)&lease.id, sizeof(lease.id)) != NULL) {
        return MS_OK;
    }
    MS_TRY(client_lease_grant(&lease, leases->target, err));
    return schedule(leases, &lease, err);
}

static int renew(struct lease_mirror *leases, uint64_t id, struct ms_err *err)
{
    struct client_lease lease = {.id = id};

    MS_TRY(client_lease_renew(&lease, leases->target, err));
    return schedule(leases, &lease, err);
}

int lease_mirror_renew(struct lease_mirror *leases, struct ms_err *err)
{
    if (!client_has_passed(leases->next_due)) {
        return MS_OK;
    }
    leases->next_due = CLIENT_NEVER;
    for (void *at = json_object_iter(leases->due); at != NULL;) {
        const struct ms_instant due = {
            .ns = (uint64_t)json_integer_value(json_object_iter_value(at))};
        uint64_t id;

        memcpy(&id, json_object_iter_key(at), sizeof(id));
        at = json_object_iter_next(leases->due, at);
        if (client_has_passed(due)) {
            MS_TRY(renew(leases, id, err));
        } else {
            leases->next_due = client_earlier(leases->next_due, due);
        }
    }
    return MS_OK;
}

void lease_mirror_fini(struct lease_mirror *leases)
{
    json_decref(leases->due);
}
