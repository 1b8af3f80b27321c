/*
 * Request handlers of the etcd v3 services. common/v3/calls.def names the one for each method.
 */
#ifndef METASTORE_APID_V3_SERVICES_SERVICES_H
#define METASTORE_APID_V3_SERVICES_SERVICES_H

#include "apid/v3/rpc/requests.h"
#include "apid/v3/rpc/rpc.h"

/* Handlers of the KV service (kv.c). */
rpc_handler v3_kv_range, v3_kv_put, v3_kv_delete_range, v3_kv_txn, v3_kv_compact;

/* Handler of the Watch service (watch.c). */
rpc_handler v3_watch;

/* Handler of the RangeStream stream (range_stream.c). */
rpc_handler v3_kv_range_stream;

/* Handlers of the Lease service (lease.c). */
rpc_handler v3_lease_grant, v3_lease_revoke, v3_lease_time_to_live, v3_lease_leases;

/* Handler of the LeaseKeepAlive stream (keep_alive.c). */
rpc_handler v3_lease_keep_alive;

/*
 * Handlers of the Lock service and of the Election service's Campaign method (lock.c). Campaign
 * acquires a lock and stores a value in the lock's key.
 */
rpc_handler v3_lock, v3_unlock, v3_election_campaign;

/* Handlers of the Election service, except Campaign (election.c). */
rpc_handler v3_election_proclaim, v3_election_leader, v3_election_observe, v3_election_resign;

/* Handlers of the Cluster service (cluster.c). */
rpc_handler v3_cluster_add, v3_cluster_remove, v3_cluster_update, v3_cluster_list,
    v3_cluster_promote;

/* Handlers of the Maintenance service, except Snapshot (maintenance.c). */
rpc_handler v3_maintenance_alarm, v3_maintenance_hash, v3_maintenance_status,
    v3_maintenance_defragment, v3_maintenance_move_leader, v3_maintenance_downgrade;

/* Handlers of the Snapshot stream and of the Backup service (snapshot.c). */
rpc_handler v3_maintenance_snapshot;
rpc_handler v3_backup_download;

/* Handlers of the Auth service (auth.c). */
rpc_handler v3_auth_authenticate, v3_auth_enable, v3_auth_disable, v3_auth_status, v3_auth_user_add,
    v3_auth_user_get, v3_auth_user_list, v3_auth_user_delete, v3_auth_user_change_password,
    v3_auth_user_grant_role, v3_auth_user_revoke_role, v3_auth_role_add, v3_auth_role_get,
    v3_auth_role_list, v3_auth_role_delete, v3_auth_role_grant_permission,
    v3_auth_role_revoke_permission;

/* Handler of the Events call (events.c). */
rpc_handler v3_admin_events;

/* Handlers of the calls RevisionTimes and HoldHistory (times.c). */
rpc_handler v3_admin_revision_times, v3_admin_hold_history;

/* Handlers of the calls DecideRevert and Describe (revert.c). */
rpc_handler v3_admin_decide_revert, v3_admin_describe;

/* Handlers of the DiskUsage, Top, Clients and Timeline calls (usage.c). */
rpc_handler v3_admin_disk_usage, v3_admin_top, v3_admin_clients, v3_admin_timeline;

/* Handlers of the Admin service's Identify, ClusterStatus and ChangeMember methods (admin.c). */
rpc_handler v3_admin_identify, v3_admin_cluster_status, v3_admin_change_member;

/* Handlers of the calls Tenants and ChangeTenant (tenants.c). */
rpc_handler v3_admin_tenants, v3_admin_change_tenant;

/* Handler of all calls of the Migration service (import.c). */
rpc_handler v3_import;

/* Handlers of the gRPC health checking protocol (health.c). */
rpc_handler v3_health_check, v3_health_watch;

/* Handler of gRPC server reflection (reflection.c). */
rpc_handler v3_reflection_info;

#endif
