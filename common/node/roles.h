/*
 * Process roles. One executable runs as the supervisor or as any worker, and each role has a name
 * and an entry point.
 */
#ifndef METASTORE_COMMON_NODE_ROLES_H
#define METASTORE_COMMON_NODE_ROLES_H

enum ms_role {
    MS_ROLE_SUPERVISOR = 0,
    MS_ROLE_RAFTD = 1,
    MS_ROLE_STORAGED = 2,
    MS_ROLE_APID = 3,
};
#define MS_ROLE_COUNT 4

/* Returns the process name of a role: "metastore", "raftd", "storaged" or "apid". */
const char *ms_role_name(enum ms_role role);

/*
 * Runs the Raft worker, controlled through MS_FD_CONTROL, until it stops. Returns an enum ms_exit.
 */
int raftd_main(void);

/*
 * Runs the storage worker, controlled through MS_FD_CONTROL, until it stops. Returns an enum
 * ms_exit.
 */
int storaged_main(void);

/* Runs an API worker, controlled through MS_FD_CONTROL, until it stops. Returns an enum ms_exit. */
int apid_main(void);

/*
 * Runs the offline helper, a subprocess that accesses the data files for metastorectl
 * (common/ipc/offline.h). It serves requests on MS_FD_CONTROL until that socket is closed.
 */
int offline_main(void);

/*
 * Runs the lookup helper, a subprocess that talks to the peers while no raftd runs. It serves one
 * request (common/ipc/offline.h) on MS_FD_CONTROL.
 */
int lookup_main(void);

#endif
