/*
 * services: the handlers of the calls, by file. v3.c says which call goes to which.
 */
#ifndef METASTORE_APID_V3_SERVICES_H
#define METASTORE_APID_V3_SERVICES_H

#include "apid/v3/requests.h"
#include "apid/v3/rpc.h"

/* kv.c */
rpc_handler v3_kv_range, v3_kv_put, v3_kv_delete_range, v3_kv_txn, v3_kv_compact;

/* watch.c */
rpc_handler v3_watch;

/* lease.c */
rpc_handler v3_lease_grant, v3_lease_revoke, v3_lease_time_to_live, v3_lease_leases;

/* keep_alive.c: of the service Lease, too */
rpc_handler v3_lease_keep_alive;

/* lock.c: the service Lock, and a campaign, which is a lock with a value */
rpc_handler v3_lock, v3_unlock, v3_election_campaign;

/* election.c */
rpc_handler v3_election_proclaim, v3_election_leader, v3_election_observe, v3_election_resign;

/* cluster.c */
rpc_handler v3_cluster_add, v3_cluster_remove, v3_cluster_update, v3_cluster_list,
    v3_cluster_promote;

/* maintenance.c */
rpc_handler v3_maintenance_alarm, v3_maintenance_hash, v3_maintenance_status,
    v3_maintenance_defragment, v3_maintenance_move_leader, v3_maintenance_downgrade;

/* snapshot.c: of the service Maintenance, too */
rpc_handler v3_maintenance_snapshot;

/* auth.c */
rpc_handler v3_auth_authenticate, v3_auth_disable, v3_auth_status;

/* health.c: gRPC's health checking */
rpc_handler v3_health_check, v3_health_watch;

/* reflection.c: gRPC's server reflection */
rpc_handler v3_reflection_info;

#endif
