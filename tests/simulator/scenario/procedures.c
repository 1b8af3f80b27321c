#include "tests/simulator/scenario/procedures.h"

#include <string.h>

#include "supervisor/ctl/client/lease.h"
#include "tests/simulator/scenario/membership.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/roster.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

enum {
    TRANSFERS = 7
};

void procedure_enable_auth(void)
{
    static const char *const commands[] = {
        ("user add " RPC_ROOT_LOGIN),
        ("user add tester:" CONFIG_PASSWORD),
        ("user add guest:" CONFIG_PASSWORD),
        "role add tester",
        "role grant-permission tester readwrite ! ~",
        "user grant-role tester tester",
        "user grant-role root root",
        "auth enable",
    };

    for (size_t i = 0; i < COUNT_OF(commands); i++) {
        check_that(RPC_CLUSTER_CTL("%s", commands[i]), "a command failed: %s", commands[i]);
    }
}

/* ---- leadership and upgrades ---- */

void procedure_await_promotion(int host)
{
    while ((roster_get().voters & HOST_BIT(host)) == 0) {
        task_sleep_ms(RPC_RETRY_MS);
    }
}

bool procedure_transfer(struct step *step)
{
    const uint64_t id = roster_get().ids[step->host];

    return id != 0 && RPC_CLUSTER_CTL("leader transfer %" PRIu64, id);
}

bool procedure_keep_transferring(struct step *step)
{
    struct client_lease lease = {.ttl_s = 2};
    struct client client;
    struct ms_err err;
    uint64_t ttl_s;
    bool is_calm;

    rpc_init(&client, step->hosts, "root");
    is_calm = client_lease_grant(&lease, &client, &err) == MS_OK;
    for (unsigned i = 0; is_calm && i < TRANSFERS; i++) {
        is_calm = RPC_CLUSTER_CTL("%s", "leader transfer") &&
                  !monitor_is_allowed(monitor_leader(), SYMPTOM_DEATH);
        task_sleep_ms(RPC_RETRY_MS);
    }
    check_that(!is_calm || monitor_is_allowed(step->host, SYMPTOM_LOST_LEASE) ||
                   client_lease_get_ttl(&client, lease.id, &ttl_s, &err) != MS_OK || ttl_s == 0,
               "an abandoned lease does not expire: %" PRIu64, lease.id);
    client_fini(&client);
    return is_calm;
}

bool procedure_set_priority(struct step *step)
{
    const struct machine *machine = &machines[step->host];
    const unsigned priority = ONE_OF_NUMBERS(&step->random, 0, 50, 100);
    char line[32];

    monitor_note_priority(step->host, priority);
    files_path(line, sizeof(line), "leader-priority = %u\n", priority);
    files_write(machine->config_file, line, strlen(line));
    while (machine->role != ROLE_UNUSED && !process_ctl("-S %s reload", machine->dir)) {
        task_sleep_ms(RPC_RETRY_MS);
    }
    monitor_note_reload(step->host);
    return true;
}

bool procedure_upgrade(struct step *step)
{
    bool has_upgraded = false;

    FOR_EACH_HOST(host, machine_hosts(ROLE_VOTER)) {
        if (machines[host].is_old) {
            step_await_thaw();
            machine_hold(host, HOLD_STOPPED);
            membership_await_exit(step, host);
            machines[host].is_old = false;
            machine_release(host, HOLD_STOPPED);
            rpc_await_serving(host);
            task_sleep_ms(test_random_below(&step->random, 5000));
            has_upgraded = true;
        }
    }
    return has_upgraded;
}

/* ---- other commands ---- */

bool procedure_inspect(struct step *step)
{
    static const char *const commands[] = {"status",        "events",          "du",
                                           "export /lock/", "history /bank/0", "lease list"};
    struct client client;

    (void)RPC_CTL(step->hosts, "%s",
                  commands[test_random_below(&step->random, COUNT_OF(commands))]);
    (void)process_ctl("-S %s %s", machines[step->host].dir,
                      task_one_in(&step->random, 3) ? "status" : "snapshot");
    rpc_init(&client, step->hosts, "root");
    (void)rpc_call(&client, V3_CALL_DEFRAGMENT, &(struct v3_defragment_request){});
    client_fini(&client);
    return true;
}

/* Returns true if a new write of the key reaches the watch, which this frees. */
static bool delivers_write(struct rest_watch *watch, const char *key)
{
    struct client client;

    rpc_init(&client, RPC_ANY_MEMBER, "tester");
    if (rpc_send_once(&client, V3_CALL_PUT,
                      &(struct v3_put_request){.key = ms_bytes_of_text(key)})) {
        task_note("count: 1 writes after a revocation");
    }
    client_fini(&client);
    return rest_finish_watch(watch);
}

bool procedure_revoke(struct step *step)
{
    const struct v3_range_request request = {.key = ms_bytes_of_text("/bank/0")};
    struct client client;
    struct rest_watch *watch;
    char user[16];
    char key[32];
    bool is_revoked;

    files_path(user, sizeof(user), "user%u", step->number);
    if (!config.has_auth || !RPC_CLUSTER_CTL("user add %s:" CONFIG_PASSWORD, user) ||
        !RPC_CLUSTER_CTL("user grant-role %s tester", user)) {
        return false;
    }
    rpc_init(&client, step->hosts, user);
    (void)rpc_call(&client, V3_CALL_RANGE, &request);
    files_path(key, sizeof(key), "/%s/secret", user);
    watch = rest_open_watch(step->host, user, key);
    step_wait(step);
    is_revoked = task_one_in(&step->random, 2)
                     ? RPC_CLUSTER_CTL("user delete %s", user)
                     : RPC_CLUSTER_CTL("user revoke-role %s tester", user);
    check_that(!is_revoked || rpc_call(&client, V3_CALL_RANGE, &request) == NULL,
               "a client without permission was served: %s on host %d", user, step->host);
    check_that(watch == NULL || !delivers_write(watch, key) || !is_revoked,
               "a client without permission was served: the watch of %s", user);
    client_fini(&client);
    return is_revoked;
}
