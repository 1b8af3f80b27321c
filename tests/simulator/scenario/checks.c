#include "tests/simulator/scenario/checks.h"

#include "storaged/snapshot/files.h"
#include "supervisor/ctl/client/lease.h"
#include "tests/simulator/scenario/disk_files.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"

enum {
    /* The recovery of a log saves one more, and only the next snapshot deletes older ones. */
    SNAPSHOTS_MAX = SNAPSHOT_FILES_KEPT + 1
};

static bool has_expired(struct client *client, uint64_t lease)
{
    struct ms_err err;
    uint64_t ttl_s;

    return client_lease_get_ttl(client, lease, &ttl_s, &err) == MS_OK &&
           (ttl_s == 0 || ttl_s == CONFIG_LONG_TTL_S);
}

static void await_expiry(struct client *client, uint64_t lease)
{
    TASK_AWAIT(has_expired(client, lease), CONFIG_RECOVERY_MS,
               "an abandoned lease does not expire: %" PRIu64, lease);
}

void checks_lease_expires(unsigned hosts)
{
    struct client_lease lease = {.ttl_s = 2};
    struct client client;
    struct ms_err err;

    rpc_init(&client, hosts, "root");
    TASK_AWAIT(client_lease_grant(&lease, &client, &err) == MS_OK, CONFIG_RECOVERY_MS,
               "no lease is granted: %s", err.text);
    await_expiry(&client, lease.id);
    client_fini(&client);
}

static void check_all_leases_expire(void)
{
    const struct v3_lease_leases_response *list;
    struct message response = {0};
    struct client client;
    struct ms_err err;

    rpc_init(&client, machine_hosts(ROLE_VOTER), "root");
    check_that(client_read(&client, V3_CALL_LEASE_LEASES, &(struct v3_lease_leases_request){},
                           &response, &err) == MS_OK,
               "cannot list the leases: %s", err.text);
    list = response.fields;
    check_that(list->leases.count > 0, "the leases of the last liveness check are missing");
    for (size_t i = 0; i < list->leases.count; i++) {
        await_expiry(&client, (uint64_t)list->leases.items[i].id);
    }
    message_fini(&response);
    client_fini(&client);
}

/* The keys and the history of a member. */
struct state {
    uint64_t revision;
    uint64_t compact_revision;
    uint32_t hash;
};

static struct state state_of(int host)
{
    const struct v3_hash_kv_response *response;
    struct client client;
    struct state state;

    rpc_init(&client, HOST_BIT(host), "root");
    response = rpc_call(&client, V3_CALL_HASH_KV, &(struct v3_hash_kv_request){0});
    check_that(response != NULL, "a member does not hash its state: host %d", host);
    state = (struct state){
        message_header_revision(response->header),
        response->compact_revision > 0 ? (uint64_t)response->compact_revision : 0, response->hash};
    client_fini(&client);
    return state;
}

static bool have_same_state(int host, int other)
{
    const struct state a = state_of(host);
    const struct state b = state_of(other);

    if (a.revision != b.revision || a.compact_revision != b.compact_revision) {
        return false;
    }
    check_that(a.hash == b.hash, "the states differ: hosts %d and %d", host, other);
    return true;
}

static bool has_compacted(int host)
{
    const struct state state = state_of(host);

    return state.revision - state.compact_revision <= 2 * (uint64_t)config.history;
}

void checks_at_rest(void)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);
    const int first = __builtin_ctz(voters);

    check_all_leases_expire();
    TASK_AWAIT(has_compacted(first), CONFIG_RECOVERY_MS, "the history is not compacted");
    FOR_EACH_HOST(host, voters) {
        TASK_AWAIT(have_same_state(host, first), CONFIG_RECOVERY_MS,
                   "a member does not catch up: host %d or %d", host, first);
        TASK_AWAIT(disk_files_count(host, "*/node/snap/*.@(snap|tmp|part)") <= SNAPSHOTS_MAX,
                   CONFIG_RECOVERY_MS, "old snapshots are not deleted: host %d", host);
        TASK_AWAIT(disk_files_count(host, "*/@(memory?/*/data.mdb|node/state-*/CURRENT)") == 1,
                   CONFIG_RECOVERY_MS, "old states are not deleted: host %d", host);
    }
}
