/*
 * gRPC clients for the workloads and the checks. Like etcd's client, they fail over between
 * members, log in again when a token expires, and repeat a write only if it was certainly not
 * applied.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_RPC_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_RPC_H

#include "supervisor/ctl/client/client.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/process.h"

/* The set of all hosts that can have a member. */
#define RPC_ANY_MEMBER (HOST_BIT(config.nodes + 2) - HOST_BIT(1))

#define RPC_ROOT_LOGIN "root:" CONFIG_PASSWORD
#define RPC_CTL_LOGIN  (config.has_auth ? "--user " RPC_ROOT_LOGIN : "")

/* Runs a metastorectl command as root against a set of hosts. Returns true if it succeeds. */
#define RPC_CTL(hosts, format, ...)                                                           \
    process_ctl("-e %s %s --timeout 4 " format, machine_urls(hosts, CONFIG_CLIENT_PORT).text, \
                RPC_CTL_LOGIN, __VA_ARGS__)

/* The same against all members. */
#define RPC_CLUSTER_CTL(...) RPC_CTL(machine_hosts(ROLES_MEMBER), __VA_ARGS__)

enum {
    RPC_RETRY_MS = 1000 /* The operator's pause before repeating a command. */
};

/* Initializes a client of a set of hosts. `user` may be NULL. Free it with client_fini(). */
void rpc_init(struct client *client, unsigned hosts, const char *user);

/* Adds a finished request to the time line. Returns true if `rc` is MS_OK. */
bool rpc_note(const struct client *client, const char *what, int rc, const struct ms_err *err);

/* Makes an idempotent call. Returns the response, which is valid until the next call, or NULL. */
const void *rpc_call(struct client *client, enum v3_call_id method, const void *request);

/* Waits without a time limit until the host serves a linearizable read. */
void rpc_await_serving(int host);

/* Sends a request without retries, and notes its outcome. Returns true if it has succeeded. */
bool rpc_send_once(struct client *client, enum v3_call_id method, const void *request);

#endif
