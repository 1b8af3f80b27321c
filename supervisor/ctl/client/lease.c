#include "supervisor/ctl/client/lease.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/random.h>

#include "common/base/clock.h"
#include "common/kv/command.h"

/* Updates the lease's deadlines from the TTL in the response to a request sent at sent_at. */
static int extend(struct client_lease *lease, struct ms_instant sent_at, uint64_t ttl_s,
                  struct ms_err *err)
{
    const uint64_t quarter_ms = ttl_s * 1000 / 4;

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

static int grant(struct client_lease *lease, struct client *client, struct ms_err *err)
{
    const struct v3_lease_grant_request request = {.id = (int64_t)lease->id,
                                                   .ttl = (int64_t)lease->ttl_s};
    const struct ms_instant sent_at = ms_clock_now();
    const struct v3_lease_grant_response *response;

    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_GRANT, &request, err));
    response = client->response.fields;
    return extend(lease, sent_at, (uint64_t)response->ttl, err);
}

int client_lease_grant(struct client_lease *lease, struct client *client, struct ms_err *err)
{
    int rc;

    /*
     * Find a working node before requesting the lease. The client counts the TTL from the moment
     * that it starts the request, so time spent on trying dead nodes would shorten the lease.
     */
    if (!client->endpoint_verified) {
        MS_TRY(client_find_node(client, err));
    }
    while (lease->id == 0) {
        if (getrandom(&lease->id, sizeof(lease->id), 0) != sizeof(lease->id)) {
            return ms_err_set(err, MS_EIO, errno, "cannot generate a random lease id");
        }
        lease->id &= INT64_MAX;
    }
    rc = grant(lease, client, err);
    return rc == MS_EEXIST ? client_lease_renew(lease, client, err) : rc;
}

int client_lease_renew(struct client_lease *lease, struct client *client, struct ms_err *err)
{
    const struct v3_lease_keep_alive_request request = {.id = (int64_t)lease->id};
    const struct ms_instant sent_at = ms_clock_now();
    const struct v3_lease_keep_alive_response *response;

    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_KEEP_ALIVE, &request, err));
    response = client->response.fields;
    return extend(lease, sent_at, (uint64_t)response->ttl, err);
}

int client_lease_revoke(const struct client_lease *lease, struct client *client, struct ms_err *err)
{
    const struct v3_lease_revoke_request request = {.id = (int64_t)lease->id};
    const int rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_REVOKE, &request, err);

    return rc == MS_ENOENT ? MS_OK : rc;
}

int client_lease_get_ttl(struct client *client, uint64_t id, uint64_t *ttl_s, struct ms_err *err)
{
    const struct v3_lease_time_to_live_request request = {.id = (int64_t)id};
    const struct v3_lease_time_to_live_response *response;

    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_TIME_TO_LIVE, &request, err));
    response = client->response.fields;
    *ttl_s = (uint64_t)response->granted_ttl;
    return MS_OK;
}

int client_lease_has_ended(struct client *client, struct client_lease_cache *cache, uint64_t id,
                           bool *out, struct ms_err *err)
{
    if (id != 0 && id != cache->id) {
        MS_TRY(client_lease_get_ttl(client, id, &cache->ttl_s, err));
        cache->id = id;
    }
    *out = id != 0 && cache->ttl_s == 0;
    return MS_OK;
}
