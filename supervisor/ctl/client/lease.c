#include "supervisor/ctl/client/lease.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/random.h>

#include "common/clock.h"
#include "common/kv/command.h"
#include "supervisor/ctl/client/message.h"

json_t *client_lease_request(uint64_t id)
{
    return message_with(json_object(), "ID", message_number(id));
}

/*
 * Sends a grant or keep-alive request and updates the lease's deadlines from the TTL in the
 * response.
 */
static int extend(struct client_lease *lease, struct client *client, enum v3_call_id method,
                  json_t *request, struct ms_err *err)
{
    const struct ms_instant sent_at = ms_clock_now();
    json_t *response = NULL;
    const int rc = client_call(client, CLIENT_IDEMPOTENT, method, request, &response, err);
    const uint64_t ttl_s = message_get(response, "TTL");
    const uint64_t quarter_ms = ttl_s * 1000 / 4;

    json_decref(response);
    if (rc != MS_OK) {
        return rc;
    }
    if (ttl_s == 0 || ttl_s > MS_LEASE_TTL_MAX_S) {
        return ms_err_set(err, MS_ENOENT, 0, "lease %016" PRIx64 " has expired or does not exist",
                          lease->id);
    }
    lease->ttl_s = ttl_s;
    lease->renew_at = ms_clock_add_ms(sent_at, quarter_ms);
    lease->give_up_at = ms_clock_add_ms(sent_at, 3 * quarter_ms);
    lease->expires_at = ms_clock_add_ms(sent_at, 4 * quarter_ms);
    return MS_OK;
}

int client_lease_grant(struct client_lease *lease, struct client *client, struct ms_err *err)
{
    /*
     * Find a working node before requesting the lease. The client counts the TTL from the moment
     * that it starts the request, so time spent on trying dead nodes would shorten the lease.
     */
    int rc = client->endpoint_verified ? MS_OK : client_find_node(client, err);

    if (rc != MS_OK) {
        return rc;
    }
    while (lease->id == 0) {
        if (getrandom(&lease->id, sizeof(lease->id), 0) != sizeof(lease->id)) {
            return ms_err_set(err, MS_EIO, errno, "cannot generate a random lease id");
        }
        lease->id &= INT64_MAX;
    }
    rc = extend(lease, client, V3_CALL_LEASE_GRANT,
                message_with(client_lease_request(lease->id), "TTL", message_number(lease->ttl_s)),
                err);
    return rc == MS_EEXIST ? client_lease_renew(lease, client, err) : rc;
}

int client_lease_renew(struct client_lease *lease, struct client *client, struct ms_err *err)
{
    return extend(lease, client, V3_CALL_LEASE_KEEP_ALIVE, client_lease_request(lease->id), err);
}

int client_lease_revoke(const struct client_lease *lease, struct client *client, struct ms_err *err)
{
    int rc = client_call(client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_REVOKE,
                         client_lease_request(lease->id), NULL, err);

    return rc == MS_ENOENT ? MS_OK : rc;
}

int client_lease_get_ttl(struct client *client, uint64_t id, uint64_t *ttl_s, struct ms_err *err)
{
    json_t *response = NULL;
    int rc = client_call(client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_TIME_TO_LIVE,
                         client_lease_request(id), &response, err);

    if (rc == MS_OK) {
        *ttl_s = message_get(response, "grantedTTL");
    }
    json_decref(response);
    return rc;
}
