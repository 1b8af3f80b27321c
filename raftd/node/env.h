/*
 * The environment of the node's modules: the options, the time, the Raft core and the first fatal
 * error. State that belongs to one module is in that module's own struct.
 */
#ifndef METASTORE_RAFTD_NODE_ENV_H
#define METASTORE_RAFTD_NODE_ENV_H

#include "raftd/node/node.h"

struct raftd_env {
    struct raftd_node_options options; /* options.config is NULL. Use `config` instead. */
    struct ms_config config;
    uint64_t election_ticks;
    bool listening; /* True if the node has a listening socket for peers. */
    struct ms_instant now;

    struct raft *raft;                   /* NULL until startup has created the core. */
    struct raft_basic_status basic;      /* The core's latest status. */
    struct raft_hard_state initial_hard; /* The hard state with which the core was created. */
    struct ms_instant started;           /* Time at which the core was created. */

    /* The first fatal error. Its status is MS_OK as long as the node has not failed. */
    struct ms_err failure;
};

/* Returns true if startup is complete, so that the core exists. */
static inline bool raftd_has_core(const struct raftd_env *env)
{
    return env->raft != NULL;
}

/* Returns true if the core exists and the node has not failed. */
static inline bool raftd_is_running(const struct raftd_env *env)
{
    return raftd_has_core(env) && env->failure.status == MS_OK;
}

/*
 * Records a fatal error unless one is already recorded. Returns the status of the first fatal
 * error.
 */
int raftd_fail(struct raftd_env *env, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/*
 * Records rc as a fatal error, described by `what`, unless rc is MS_OK. Returns MS_OK only if rc is
 * MS_OK.
 */
int raftd_check(struct raftd_env *env, int rc, const char *what);

/*
 * Checks rc, which raft_step returned for `message`. Returns MS_OK, or records a fatal error and
 * returns its status.
 */
int raftd_check_step(struct raftd_env *env, const struct raft_message *message, int rc);

/*
 * Returns MS_OK if the node has not failed. Otherwise copies the fatal error to *err and returns
 * its status.
 */
int raftd_failure_status(const struct raftd_env *env, struct ms_err *err);

#endif
