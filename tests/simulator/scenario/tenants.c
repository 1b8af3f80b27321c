#include "tests/simulator/scenario/tenants.h"

#include "common/kv/tenant.h"
#include "storaged/state_machine/history_size.h"
#include "supervisor/ctl/client/scan.h"
#include "tests/simulator/scenario/copies.h"
#include "tests/simulator/scenario/disk_files.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

#define EXPORT_FILE SIM_ROOT "/tenant-export"

enum {
    GREEDY,
    MODEST,
    TENANTS
};

enum {
    QUOTA_BYTES = 4000,
    QUOTA_KEYS = 6,
    QUOTA_LEASES = 2,
    TTL_S = 3,
    CHURN_VALUE_BYTES = 60000,
    CHURN_PUTS_MAX = 100,
    OWNER_SHIFT = 32 /* The upper half of a lease ID is its tenant's position plus 1. */
};

static const uint8_t zeros[CHURN_VALUE_BYTES];

static struct tenant {
    const char *name;
    const char *prefix;
    unsigned keys; /* How many different keys it writes. */
    unsigned value_bytes_max;
    unsigned quota_leases;
    pthread_t thread;
    uint64_t random;
    int64_t lease;     /* The last one that it has asked for. */
    int64_t owns_from; /* Earlier leases may be those of a plain user, which anybody can use. */
    bool exists;
} tenants[TENANTS] = {
    [GREEDY] = {.name = "greedy",
                .prefix = "/greedy/",
                .keys = 2 * QUOTA_KEYS,
                .value_bytes_max = QUOTA_BYTES / 3,
                .quota_leases = QUOTA_LEASES},
    [MODEST] = {.name = "modest",
                .prefix = "/modest/",
                .keys = QUOTA_KEYS,
                .value_bytes_max = QUOTA_BYTES / QUOTA_KEYS / 2,
                .quota_leases = 1000},
};

static unsigned recounts;
static unsigned rejections;

/* ---- recounts ---- */

static bool look_up(struct client *client, const struct tenant *self, struct v3_tenant *out)
{
    const struct v3_tenants_response *response =
        rpc_call(client, V3_CALL_TENANTS,
                 &(struct v3_tenants_request){.name = ms_bytes_of_text(self->name)});

    if (response != NULL) {
        *out = response->tenants.items[0];
    }
    return response != NULL;
}

/* Compares the keys with the counters, unless the tenant is missing or changes meanwhile. */
static void recount(struct client *client, const struct tenant *self)
{
    const uint64_t failovers = client->failovers;
    struct v3_tenant before;
    struct v3_tenant after;
    struct page page = {0};
    struct ms_err err;
    uint64_t bytes = 0;

    if (look_up(client, self, &before) &&
        scan_page(client, query_prefix(ms_bytes_of_text(self->prefix)), &page, &err) == MS_OK &&
        look_up(client, self, &after) && client->failovers == failovers &&
        after.history_bytes == before.history_bytes && after.size_bytes == before.size_bytes) {
        for (size_t i = 0; i < page.records.count; i++) {
            bytes += page.records.at[i].key.len_bytes + page.records.at[i].value.len_bytes +
                     HISTORY_SIZE_VERSION_BYTES;
        }
        check_that(after.keys == page.records.count && after.size_bytes == bytes,
                   "a tenant's counters differ from a recount: %s", self->name);
        check_that(after.keys <= QUOTA_KEYS && bytes <= QUOTA_BYTES + QUOTA_BYTES / 10 &&
                       after.leases <= self->quota_leases,
                   "a tenant exceeds its quota: %s", self->name);
        check_that(self == &tenants[GREEDY] || after.rejected == 0,
                   "a tenant below its quota is rejected");
        recounts++;
    }
    records_fini(&page.records);
}

void tenants_recount(int host)
{
    struct client client;

    if (!config.has_auth) {
        return;
    }
    rpc_init(&client, HOST_BIT(host), "root");
    for (size_t i = 0; i < TENANTS; i++) {
        recount(&client, &tenants[i]);
    }
    client_fini(&client);
}

/* ---- the clients ---- */

static int invoke(struct client *client, enum v3_call_id method, const void *request)
{
    struct ms_err err;
    const int rc = client_invoke(client, CLIENT_ONCE, method, request, &err);

    rejections += rc == MS_EINVAL && err.reason == V3_ERROR_NO_SPACE;
    (void)rpc_note(client, v3_calls[method].grpc_path, rc, &err);
    return rc;
}

static bool create(struct client *root, const struct tenant *self, uint64_t quota_bytes)
{
    const struct ms_bytes name = ms_bytes_of_text(self->name);
    int rc = invoke(root, V3_CALL_USER_ADD,
                    &(struct v3_auth_user_add_request){
                        .name = name, .password = ms_bytes_of_text(CONFIG_PASSWORD)});

    if (rc == MS_OK || rc == MS_EEXIST) {
        rc = invoke(root, V3_CALL_CHANGE_TENANT,
                    &(struct v3_change_tenant_request){.action = V3_TENANT_ADD_TENANT,
                                                       .name = name,
                                                       .prefix = ms_bytes_of_text(self->prefix),
                                                       .user = name,
                                                       .quota_bytes = quota_bytes,
                                                       .quota_keys = QUOTA_KEYS,
                                                       .quota_leases = self->quota_leases});
    }
    return rc == MS_OK || rc == MS_EEXIST;
}

static struct ms_bytes draw_key(struct tenant *self, char key[static 32])
{
    files_path(key, 32, "%s%" PRIu64, self->prefix, test_random_below(&self->random, self->keys));
    return ms_bytes_of_text(key);
}

static struct v3_put_request draw_put(struct tenant *self, char key[static 32])
{
    return (struct v3_put_request){
        .key = draw_key(self, key),
        .value = ms_bytes_of(zeros, test_random_below(&self->random, self->value_bytes_max)),
        .lease = task_one_in(&self->random, 4) ? self->lease : 0};
}

static void change_keys(struct tenant *self, struct client *client)
{
    char keys[3][32];
    struct v3_put_request puts[] = {draw_put(self, keys[0]), draw_put(self, keys[1])};
    struct v3_delete_range_request removal = {.key = draw_key(self, keys[2])};
    struct v3_request_op operations[] = {
        {.which = V3_REQUEST_PUT, .request_put = &puts[0]},
        {.which = V3_REQUEST_PUT, .request_put = &puts[1]},
        {.which = V3_REQUEST_DELETE_RANGE, .request_delete_range = &removal}};

    (void)invoke(client, V3_CALL_PUT, &puts[1]);
    (void)invoke(
        client, V3_CALL_TXN,
        &(struct v3_txn_request){.success = {operations, 1 + test_random_below(&self->random, 3)}});
    if (task_one_in(&self->random, 3)) {
        (void)invoke(client, V3_CALL_DELETE_RANGE, &removal);
    }
}

static void grant(struct tenant *self, struct client *client)
{
    (void)invoke(client, V3_CALL_LEASE_GRANT,
                 &(struct v3_lease_grant_request){.ttl = TTL_S, .id = ++self->lease});
}

static void try_the_others(struct tenant *self, struct client *client)
{
    const struct tenant *other = &tenants[self == &tenants[GREEDY] ? MODEST : GREEDY];
    const int64_t foreign = other->lease;
    const struct v3_lease_time_to_live_response *lease;
    const struct v3_lease_leases_response *list;
    const struct v3_tenants_response *names;
    char key[32];

    check_that(rpc_call(client, V3_CALL_RANGE,
                        &(struct v3_range_request){.key = ms_bytes_of_text(other->prefix)}) == NULL,
               "a tenant reads a foreign key");
    check_that(invoke(client, V3_CALL_PUT,
                      &(struct v3_put_request){.key = draw_key(self, key), .lease = foreign}) !=
                       MS_OK ||
                   foreign < other->owns_from,
               "a tenant uses a foreign lease");
    names = rpc_call(client, V3_CALL_TENANTS, &(struct v3_tenants_request){0});
    for (size_t i = 0; names != NULL && i < names->tenants.count; i++) {
        check_that(ms_bytes_equal_text(names->tenants.items[i].name, self->name),
                   "a tenant sees a foreign name");
    }
    lease = rpc_call(client, V3_CALL_LEASE_TIME_TO_LIVE,
                     &(struct v3_lease_time_to_live_request){.id = foreign});
    check_that(lease == NULL || lease->ttl == -1 || foreign < other->owns_from,
               "a tenant sees a foreign lease");
    if (self == &tenants[MODEST]) {
        /* Between its removal and its return, the other one is a plain user and sees more. */
        list = rpc_call(client, V3_CALL_LEASE_LEASES, &(struct v3_lease_leases_request){});
        for (size_t i = 0; list != NULL && i < list->leases.count; i++) {
            check_that(list->leases.items[i].id >> OWNER_SHIFT == MODEST + 1,
                       "a tenant lists a foreign lease");
        }
    }
}

static void *run_client(void *ctx)
{
    struct tenant *self = ctx;
    struct client client;
    struct client root;

    rpc_init(&client, RPC_ANY_MEMBER, self->name);
    rpc_init(&root, RPC_ANY_MEMBER, "root");
    while (!task_clients_stop) {
        if (!self->exists) {
            self->exists = create(&root, self, QUOTA_BYTES);
        } else if (task_one_in(&self->random, 4)) {
            try_the_others(self, &client);
            recount(&root, self);
            client_next_endpoint(&client);
        } else {
            grant(self, &client);
            change_keys(self, &client);
        }
        task_sleep_ms(test_random_below(&self->random, config.pause_max_ms));
    }
    client_fini(&root);
    client_fini(&client);
    return NULL;
}

void tenants_start(uint64_t random)
{
    for (size_t i = 0; config.has_auth && i < TENANTS; i++) {
        tenants[i].random = test_random(&random);
        tenants[i].lease = (int64_t)(i + 1) << OWNER_SHIFT;
        tenants[i].thread = task_start(run_client, &tenants[i]);
    }
}

void tenants_finish(void)
{
    if (!config.has_auth) {
        return;
    }
    for (size_t i = 0; i < TENANTS; i++) {
        (void)pthread_join(tenants[i].thread, NULL);
    }
    FOR_EACH_HOST(host, machine_hosts(ROLE_VOTER)) {
        tenants_recount(host);
    }
    task_note("count: %u recounts of tenants", recounts);
    task_note("count: %u rejections for a quota", rejections);
}

uint64_t tenants_count_announcements(void)
{
    const struct v3_range_request request = {.key = ms_bytes_of_text(MS_TENANT_COMPACT_KEY)};
    const struct v3_range_response *response;
    struct client client;
    uint64_t count;

    rpc_init(&client, machine_hosts(ROLE_VOTER), "root");
    response = rpc_call(&client, V3_CALL_RANGE, &request);
    check_that(response != NULL, "cannot read " MS_TENANT_COMPACT_KEY);
    count = response->kvs.count > 0 ? (uint64_t)response->kvs.items[0].version : 0;
    client_fini(&client);
    return count;
}

/* ---- steps ---- */

bool tenants_remove(struct step *step)
{
    struct tenant *self = &tenants[GREEDY];
    struct client root;
    int rc;

    if (!self->exists) {
        return false;
    }
    rpc_init(&root, step->hosts, "root");
    self->owns_from = INT64_MAX;
    rc = invoke(&root, V3_CALL_ROLE_DELETE,
                &(struct v3_auth_role_delete_request){.role = ms_bytes_of_text(self->name)});
    self->owns_from = self->lease + 1;
    self->exists = false;
    client_fini(&root);
    return rc == MS_OK;
}

static void start_spare(const char *options, struct client *root)
{
    const unsigned host = HOST_BIT(HOST_RESTORED);

    copies_start_spare(options);
    check_that(RPC_CTL(host, "user add %s", RPC_ROOT_LOGIN) &&
                   RPC_CTL(host, "user grant-role %s", "root root") &&
                   RPC_CTL(host, "auth %s", "enable"),
               "authentication cannot be enabled on a separate node");
    rpc_init(root, host, "root");
    TASK_AWAIT(create(root, &tenants[MODEST], QUOTA_BYTES), CONFIG_RECOVERY_MS,
               "no tenant can be created on a separate node");
}

static uint64_t put(struct client *client, const char *key, size_t value_bytes)
{
    const struct v3_put_request request = {.key = ms_bytes_of_text(key),
                                           .value = ms_bytes_of(zeros, value_bytes)};

    return invoke(client, V3_CALL_PUT, &request) == MS_OK
               ? message_header_revision(
                     ((struct v3_put_response *)client->response.fields)->header)
               : 0;
}

static void check_history_reaches(struct client *client, uint64_t revision)
{
    check_that(rpc_call(client, V3_CALL_RANGE,
                        &(struct v3_range_request){.key = ms_bytes_of_text("/modest/0"),
                                                   .revision = (int64_t)revision}) != NULL,
               "a tenant shortens the history of another");
}

bool tenants_move(struct step *step)
{
    const uint64_t source_revision = machine_newest_revision;
    const uint64_t began_ms = task_now_ms();
    struct client root;
    uint64_t revision;
    bool is_exported;

    if (!tenants[GREEDY].exists) {
        return false;
    }
    start_spare("--history-retention 1h", &root);
    revision = put(&root, "/modest/0", 1);
    is_exported = RPC_CTL(step->hosts, "tenant export greedy >%s", EXPORT_FILE) &&
                  !disk_files_was_diverged(began_ms);
    if (is_exported) {
        check_that(RPC_CTL(HOST_BIT(HOST_RESTORED), "tenant import %s", EXPORT_FILE),
                   "the import of a tenant fails");
        check_history_reaches(&root, revision);
        machine_restart(HOST_BIT(HOST_RESTORED), HOLD_OFF);
        copies_await_election(HOST_RESTORED);
        tenants_recount(HOST_RESTORED);
        TASK_AWAIT((revision = put(&root, "/modest/0", 1)) != 0, CONFIG_RECOVERY_MS,
                   "a node fails after the import of a tenant");
        check_that(revision > source_revision, "a moved tenant's revision goes back");
    }
    client_fini(&root);
    copies_erase_spare();
    return is_exported;
}

bool tenants_churn(struct step *)
{
    struct client clients[TENANTS];
    struct client root;
    uint64_t revision;
    unsigned puts = 0;

    if (!config.has_auth) {
        return false;
    }
    start_spare("--history-max-bytes 4M --history-retention 1h", &root);
    check_that(create(&root, &tenants[GREEDY], UINT64_C(2) * CHURN_VALUE_BYTES),
               "no tenant can be created on a separate node");
    for (size_t i = 0; i < TENANTS; i++) {
        rpc_init(&clients[i], HOST_BIT(HOST_RESTORED), tenants[i].name);
    }
    revision = put(&clients[MODEST], "/modest/0", 1);
    while (puts < CHURN_PUTS_MAX && put(&clients[GREEDY], "/greedy/0", CHURN_VALUE_BYTES) != 0) {
        task_sleep_ms(TASK_POLL_MS / 4);
        puts++;
    }
    check_that(puts * CHURN_VALUE_BYTES > 2 << 20, "a tenant is delayed although there is space");
    for (int i = 0; i < 3; i++) {
        check_that(put(&clients[MODEST], "/modest/0", 1) != 0, "a tenant delays another");
        task_sleep_ms(TASK_POLL_MS);
    }
    check_history_reaches(&clients[MODEST], revision);
    for (size_t i = 0; i < TENANTS; i++) {
        client_fini(&clients[i]);
    }
    client_fini(&root);
    copies_erase_spare();
    return true;
}
