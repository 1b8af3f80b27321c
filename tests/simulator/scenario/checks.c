#include "tests/simulator/scenario/checks.h"

#include <string.h>

#include "common/node/version.h"
#include "storaged/snapshot/files.h"
#include "supervisor/ctl/client/lease.h"
#include "supervisor/ctl/client/scan.h"
#include "tests/simulator/scenario/disk_files.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/roster.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"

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

static void check_key(struct client *client, const struct record *record)
{
    const struct v3_range_response *range;
    struct ms_err err;
    uint64_t ttl_s;

    if (strncmp(ms_bytes_chars(record->key), "/once/", strlen("/once/")) == 0) {
        check_that(record->version == 1, "a write was applied twice: %s",
                   ms_bytes_chars(record->key));
    } else if (record->lease != 0 &&
               client_lease_get_ttl(client, record->lease, &ttl_s, &err) == MS_OK && ttl_s == 0) {
        range = rpc_call(client, V3_CALL_RANGE, &(struct v3_range_request){.key = record->key});
        check_that(range != NULL && range->count == 0, "a key outlives its lease: %s",
                   ms_bytes_chars(record->key));
    }
}

static void check_keys(void)
{
    struct page page = {0};
    uint64_t writes = 0;
    struct client client;
    struct ms_err err;

    rpc_init(&client, machine_hosts(ROLE_VOTER), "root");
    check_that(scan_page(&client, query_prefix(ms_bytes_of_text("/")), &page, &err) == MS_OK,
               "cannot list the keys: %s", err.text);
    for (size_t i = 0; i < page.records.count; i++) {
        check_key(&client, &page.records.at[i]);
        if (strcmp(ms_bytes_chars(page.records.at[i].key), REST_WRITE_KEY) == 0) {
            writes = page.records.at[i].version;
        }
    }
    check_that(writes >= rest_writes.acknowledged && writes <= rest_writes.sent,
               "writes were lost or repeated: " REST_WRITE_KEY " has version %" PRIu64, writes);
    records_fini(&page.records);
    client_fini(&client);
}

/* Returns a response, which must begin with a header, as all of etcd's do. */
static const void *ask(struct client *client, enum v3_call_id method, const void *request)
{
    const struct v3_response_header *const *response = rpc_call(client, method, request);

    check_that(response != NULL && *response != NULL, "no valid response: %s",
               v3_calls[method].grpc_path);
    return response;
}

/* What a member has stored. */
struct state {
    uint64_t revision;
    uint64_t compact_revision;
    uint32_t hash;      /* Of the keys. */
    uint64_t lease_sum; /* Of the IDs. */
    uint64_t voter_sum;
    uint64_t auth_revision;
    size_t alarms;
};

static struct state state_of(int host)
{
    const struct v3_hash_kv_response *response;
    const struct v3_lease_leases_response *leases;
    const struct v3_member_list_response *members;
    const struct v3_auth_status_response *auth;
    const struct v3_alarm_response *alarms;
    struct client client;
    struct state state;

    rpc_init(&client, HOST_BIT(host), "root");
    response = ask(&client, V3_CALL_HASH_KV, &(struct v3_hash_kv_request){0});
    state = (struct state){.revision = message_header_revision(response->header),
                           .compact_revision = response->compact_revision > 0
                                                   ? (uint64_t)response->compact_revision
                                                   : 0,
                           .hash = response->hash};
    leases = ask(&client, V3_CALL_LEASE_LEASES, &(struct v3_lease_leases_request){});
    for (size_t i = 0; i < leases->leases.count; i++) {
        state.lease_sum += (uint64_t)leases->leases.items[i].id;
    }
    members = ask(&client, V3_CALL_MEMBER_LIST, &(struct v3_member_list_request){0});
    for (size_t i = 0; i < members->members.count; i++) {
        state.voter_sum += members->members.items[i].is_learner ? 0 : members->members.items[i].id;
    }
    auth = ask(&client, V3_CALL_AUTH_STATUS, &(struct v3_auth_status_request){});
    state.auth_revision = auth->auth_revision;
    alarms = ask(&client, V3_CALL_ALARM, &(struct v3_alarm_request){0});
    state.alarms = alarms->alarms.count;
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
    return a.lease_sum == b.lease_sum && a.voter_sum == b.voter_sum &&
           a.auth_revision == b.auth_revision;
}

static bool has_compacted(int host)
{
    const struct state state = state_of(host);

    return state.revision - state.compact_revision <= 2 * (uint64_t)config.history;
}

/* The archive and a snapshot that was sent hold entries back. RocksDB waits for its next flush. */
static bool must_compact_log(int host)
{
    return !config.has_scheduled_backups && !monitor_has_led(host) &&
           strstr(machines[host].backends, "--storage memory") != NULL;
}

static void check_log_is_compacted(int host)
{
    const uint64_t applied = rest_metric(host, "etcd_server_proposals_applied_total");

    check_that(process_ctl("-S %s snapshot", machines[host].dir), "a snapshot fails: host %d",
               host);
    TASK_AWAIT(rest_metric(host, "metastore_log_first_index") + config.catch_up_entries >= applied,
               CONFIG_RECOVERY_MS, "the log is not compacted: host %d", host);
}

void checks_at_rest(void)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);
    const int first = __builtin_ctz(voters);

    check_that(roster_equals(roster_get(), voters), "the voters differ from the declared ones");
    check_all_leases_expire();
    check_keys();
    TASK_AWAIT(state_of(first).alarms == 0, CONFIG_RECOVERY_MS, "an alarm remains");
    TASK_AWAIT(has_compacted(first), CONFIG_RECOVERY_MS, "the history is not compacted");
    FOR_EACH_HOST(host, voters) {
        TASK_AWAIT(host == first || have_same_state(host, first), CONFIG_RECOVERY_MS,
                   "the states do not converge: hosts %d and %d", host, first);
        check_that(machines[host].is_old ||
                       rest_metric(host, "metastore_cluster_version") >= MS_CLUSTER_VERSION_MIN,
                   "a member serves below the minimum cluster version: host %d", host);
        TASK_AWAIT(disk_files_count(host, "*/node/snap/*.@(snap|tmp|part)") <= SNAPSHOT_FILES_MAX,
                   CONFIG_RECOVERY_MS, "old snapshots are not deleted: host %d", host);
        TASK_AWAIT(disk_files_count(host, "*/@(memory?/*/data.mdb|node/state-*/CURRENT)") == 1,
                   CONFIG_RECOVERY_MS, "old states are not deleted: host %d", host);
        if (must_compact_log(host)) {
            check_log_is_compacted(host);
        }
    }
}
