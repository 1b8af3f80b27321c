/*
 * tenure: see tenure.h.
 */
#include "supervisor/ctl/client/tenure.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/random.h>

#include "common/clock.h"
#include "common/kv/command.h"
#include "supervisor/ctl/client/message.h"

json_t *tenure_request(uint64_t id)
{
    return message_with(json_object(), "ID", message_number(id));
}

/* Makes a call whose answer tells the lease's time to live. */
static int extend(struct tenure *tenure, struct client *client, const char *path, json_t *request,
                  struct ms_err *err)
{
    const struct ms_instant sent_at = ms_clock_now();
    json_t *response = NULL;
    const int rc = client_call(client, CLIENT_REPEATABLE, path, request, &response, err);
    const uint64_t ttl_s = message_get(response, "TTL");
    const uint64_t quarter_ms = ttl_s * 1000 / 4;

    json_decref(response);
    if (rc != MS_OK) {
        return rc;
    }
    if (ttl_s == 0 || ttl_s > MS_LEASE_TTL_MAX_S) {
        return ms_err_set(err, MS_ENOENT, 0, "lease %016" PRIx64 " is gone", tenure->id);
    }
    tenure->ttl_s = ttl_s;
    tenure->renew_at = ms_clock_add_ms(sent_at, quarter_ms);
    tenure->give_up_at = ms_clock_add_ms(sent_at, 3 * quarter_ms);
    tenure->ends_at = ms_clock_add_ms(sent_at, 4 * quarter_ms);
    return MS_OK;
}

int tenure_grant(struct tenure *tenure, struct client *client, struct ms_err *err)
{
    /* The search for a node is not to count against the lease. */
    int rc = client->is_proven ? MS_OK : client_find_node(client, err);

    if (rc != MS_OK) {
        return rc;
    }
    while (tenure->id == 0) {
        if (getrandom(&tenure->id, sizeof(tenure->id), 0) != sizeof(tenure->id)) {
            return ms_err_set(err, MS_EIO, errno, "draw the id of a lease");
        }
        tenure->id &= INT64_MAX;
    }
    rc =
        extend(tenure, client, "lease/grant",
               message_with(tenure_request(tenure->id), "TTL", message_number(tenure->ttl_s)), err);
    return rc == MS_EEXIST ? tenure_renew(tenure, client, err) : rc;
}

int tenure_renew(struct tenure *tenure, struct client *client, struct ms_err *err)
{
    return extend(tenure, client, "lease/keepalive", tenure_request(tenure->id), err);
}

int tenure_end(const struct tenure *tenure, struct client *client, struct ms_err *err)
{
    int rc = client_call(client, CLIENT_REPEATABLE, "lease/revoke", tenure_request(tenure->id),
                         NULL, err);

    return rc == MS_ENOENT ? MS_OK : rc;
}

int tenure_look_up(struct client *client, uint64_t id, uint64_t *ttl_s, struct ms_err *err)
{
    json_t *response = NULL;
    int rc = client_call(client, CLIENT_REPEATABLE, "lease/timetolive", tenure_request(id), &response,
                         err);

    if (rc == MS_OK) {
        *ttl_s = message_get(response, "grantedTTL");
    }
    json_decref(response);
    return rc;
}
