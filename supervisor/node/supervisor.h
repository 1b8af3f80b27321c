/*
 * The supervisor runs one node, from startup to exit.
 *
 * The supervisor owns everything that must outlive a worker: the data directory lock, the listening
 * sockets, the shared memory pages, the admin socket and the child processes. The supervisor never
 * reads IPC rings, keys or the Raft log, so a bug in a worker cannot corrupt the supervisor.
 */
#ifndef METASTORE_SUPERVISOR_NODE_SUPERVISOR_H
#define METASTORE_SUPERVISOR_NODE_SUPERVISOR_H

#include "common/base/exit_codes.h"
#include "common/config/config.h"

struct etcd_command;

struct supervisor_options {
    /* Command line and environment. They are borrowed, and parsed again on every reload. */
    int argc;
    char *const *argv;
    char *const *environment;
    const struct etcd_command *etcd; /* NULL unless argv is etcd's command line. */
    struct ms_config config;         /* The configuration loaded from argv and environment. */
};

/*
 * Runs the node in the calling thread and returns the exit status. The node runs until it is asked
 * to stop (SIGTERM, SIGINT or the admin socket), cannot run, or reaches the worker restart limit.
 *
 * Installs handlers for SIGTERM, SIGINT, SIGHUP and SIGCHLD, and reaps all children of the process.
 * Workers are started by executing this program with PROCESS_WORKER_FLAG, so main() must handle
 * that argument.
 */
enum ms_exit supervisor_run(const struct supervisor_options *options);

/*
 * Blocks SIGTERM, SIGINT and SIGHUP until supervisor_run() has installed its handlers. Call this
 * first, so that a stop signal received while the configuration is loading causes a graceful
 * shutdown with exit status 0.
 */
void supervisor_block_signals(void);

#endif
