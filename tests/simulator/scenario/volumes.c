#include "tests/simulator/scenario/volumes.h"

#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

#define MEMBERS (HOST_BIT(HOST_LAST_ROLLED_BACK + 1) - HOST_BIT(HOST_FIRST_ROLLED_BACK))

enum {
    LOST_WRITES = 40,
    OBSERVE_MS = 9000 /* Longer than it takes a member to call itself lagging. */
};

static void await_ready(unsigned hosts)
{
    FOR_EACH_HOST(host, hosts) {
        TASK_AWAIT(rest_get(host, "/readyz") == 200, CONFIG_RECOVERY_MS,
                   "a separate cluster does not start: host %d", host);
    }
}

static void put_many(int host, const char *key, unsigned count)
{
    const struct v3_put_request request = {.key = ms_bytes_of_text(key)};
    struct client client;

    rpc_init(&client, HOST_BIT(host), NULL);
    for (unsigned i = 0; i < count; i++) {
        check_that(rpc_send_once(&client, V3_CALL_PUT, &request),
                   "a separate cluster rejects a write: host %d", host);
    }
    client_fini(&client);
}

static void copy_path(int host, char dst[static FILES_PATH_BYTES])
{
    files_path(dst, FILES_PATH_BYTES, SIM_ROOT "/volume%d", host);
}

static void take_copy(int host)
{
    char path[FILES_PATH_BYTES];

    copy_path(host, path);
    machine_hold(host, HOLD_PAUSED);
    files_copy_tree(machines[host].dir, path);
    machine_release(host, HOLD_PAUSED);
}

/* The host must be off. */
static void put_copy_back(int host)
{
    char path[FILES_PATH_BYTES];

    copy_path(host, path);
    check_that(files_remove_tree(machines[host].dir), "cannot remove %s", machines[host].dir);
    files_copy_tree(path, machines[host].dir);
}

static void check_undisturbed(unsigned majority, int newest)
{
    const int server = __builtin_ctz(majority);
    struct rest_watch *watch = rest_open_watch(server, "root", "/watched/");

    check_that(watch != NULL, "a separate cluster starts no watch");
    machine_release(newest, HOLD_KILLED);
    for (unsigned i = 0; i < OBSERVE_MS / TASK_POLL_MS; i++) {
        task_sleep_ms(TASK_POLL_MS);
        FOR_EACH_HOST(host, majority) {
            check_that(rest_get(host, "/health") == 200,
                       "one member's claim takes another out of service: host %d", host);
        }
    }
    put_many(server, "/watched/key", 1);
    check_that(rest_finish_watch(watch), "one member's claim ends a watch on another");
}

bool volumes_roll_back_majority(struct step *step)
{
    static bool has_run;
    const int newest = machine_any(MEMBERS, &step->random);
    const unsigned majority = MEMBERS & ~HOST_BIT(newest);

    if (has_run) {
        return false;
    }
    has_run = true;
    monitor_allow(MEMBERS, SYMPTOM_ELECTION);
    FOR_EACH_HOST(host, MEMBERS) {
        machine_install(host, ROLE_OUTSIDER, "--id %d --cluster %s",
                        host - HOST_FIRST_ROLLED_BACK + 1,
                        machine_urls(MEMBERS, CONFIG_PEER_PORT).text);
    }
    await_ready(MEMBERS);
    FOR_EACH_HOST(host, majority) {
        take_copy(host);
    }
    put_many(newest, "/lost", LOST_WRITES);
    machine_hold(newest, HOLD_KILLED);
    FOR_EACH_HOST(host, majority) {
        machine_hold(host, HOLD_OFF);
    }
    FOR_EACH_HOST(host, majority) {
        put_copy_back(host);
        machine_release(host, HOLD_OFF);
    }
    await_ready(majority);
    /* The new leader's log may become the longer one. */
    put_many(__builtin_ctz(majority), "/later",
             ONE_OF_NUMBERS(&step->random, 0, 0, 2 * LOST_WRITES));
    check_undisturbed(majority, newest);
    /* A snapshot from the leader replaces its log unseen, and it then serves. */
    check_that(rest_get(newest, "/readyz") == 200 ||
                   rest_metric(newest, "metastore_outage{reason=\"forked\"}") == 1,
               "a member with writes that the leader lacks does not say so");
    FOR_EACH_HOST(host, MEMBERS) {
        machine_erase(host);
    }
    monitor_forbid(MEMBERS, SYMPTOM_ELECTION);
    return true;
}
