/*
 * Exit codes of the supervisor and its worker processes.
 */
#ifndef METASTORE_COMMON_BASE_EXIT_CODES_H
#define METASTORE_COMMON_BASE_EXIT_CODES_H

enum ms_exit {
    MS_EXIT_OK = 0, /* stopped on request */
    /* a port is in use, the data directory is locked, or data is corrupt; do not restart */
    MS_EXIT_CANNOT_RUN = 1,
    MS_EXIT_USAGE = 2, /* invalid option, which the error message names */
    /* supervisor only: a worker crashed more often than the restart limit allows */
    MS_EXIT_RESTART_LIMIT = 3,

    /* The exit codes below are used only by worker processes. */
    MS_EXIT_INTERNAL = 70, /* internal error; the restart counts against --restart-intensity */
    MS_EXIT_ORPHANED = 71, /* the supervisor has exited */
    /* a write or fsync of the Raft log failed; the restarted worker rereads the log from disk */
    MS_EXIT_DISK = 72,
    /* storaged only: it needs a restart to rebuild or move the memory engine's files */
    MS_EXIT_MEMORY = 73,
    /* storaged only: out of space; the supervisor keeps restarting it until space is available */
    MS_EXIT_NO_SPACE = 74,
    /* a file that the worker needs was replaced, and only a new sandbox can grant access to it */
    MS_EXIT_SANDBOX = 75,
    /* raftd only: the log lacks entries that it has acknowledged; the node must not run again */
    MS_EXIT_OUTDATED = 76,
};

#endif
