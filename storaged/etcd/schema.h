/*
 * The buckets and records that etcd 3.4 to 3.7 store in a bbolt file (bolt_format.h).
 *
 * Integers outside of protobuf messages have 8 bytes and are big-endian. The buckets, in byte
 * order, are:
 *
 *   Bucket           Key                        Value
 *   alarm            AlarmMember message        empty
 *   auth             authEnabled                one byte, 0 or 1
 *                    authRevision               integer that grows with each change
 *   authRoles        role name                  Role message
 *   authUsers        user name                  User message
 *   cluster          clusterVersion             text such as "3.5.0"
 *   key              revision, followed by 't'  KeyValue message; in a tombstone, only its key
 *                    for a tombstone            is set
 *   lease            lease ID                   Lease message
 *   members          member ID in hexadecimal   JSON
 *   members_removed  member ID in hexadecimal   the text "removed"
 *   meta             confState                  JSON; since etcd 3.5
 *                    consistent_index           index of the last applied Raft entry
 *                    finishedCompactRev         revision of the last completed compaction
 *                    metastoreMembers           ignored by etcd: the cluster that saved the
 *                                               snapshot (common/node/conf_state.h)
 *                    metastoreStandby           only from a standby, and ignored by etcd: its
 *                                               applied index, then its state (common/kv/standby.h)
 *                    scheduledCompactRev        revision of the last requested compaction
 *                    storageVersion             text such as "3.6.0"; since etcd 3.6
 *                    term                       term of consistent_index; since etcd 3.5
 *
 * The store's revision is not stored. It is the highest of 1, the last revision in the bucket `key`
 * and the two compaction revisions. The file has no index by key, because etcd builds that index in
 * memory when it starts.
 *
 * A snapshot is the bbolt file followed by ETCD_SNAPSHOT_SHA256_BYTES bytes, the SHA-256 of the
 * file. etcd's tools assume that the checksum is present if the total size modulo
 * ETCD_SNAPSHOT_ALIGN_BYTES equals the size of a SHA-256.
 */
#ifndef METASTORE_STORAGED_ETCD_SCHEMA_H
#define METASTORE_STORAGED_ETCD_SCHEMA_H

#include "common/base/wire.h"

#define ETCD_SNAPSHOT_SHA256_BYTES 32
#define ETCD_SNAPSHOT_ALIGN_BYTES  512

#define ETCD_BUCKET_ALARM           "alarm"
#define ETCD_BUCKET_AUTH            "auth"
#define ETCD_BUCKET_ROLES           "authRoles"
#define ETCD_BUCKET_USERS           "authUsers"
#define ETCD_BUCKET_CLUSTER         "cluster"
#define ETCD_BUCKET_KEY             "key"
#define ETCD_BUCKET_LEASE           "lease"
#define ETCD_BUCKET_MEMBERS         "members"
#define ETCD_BUCKET_MEMBERS_REMOVED "members_removed"
#define ETCD_BUCKET_META            "meta"

#define ETCD_AUTH_ENABLED           "authEnabled"
#define ETCD_AUTH_REVISION          "authRevision"
#define ETCD_CLUSTER_VERSION        "clusterVersion"
#define ETCD_META_CONF_STATE        "confState"
#define ETCD_META_CONSISTENT_INDEX  "consistent_index"
#define ETCD_META_FINISHED_COMPACT  "finishedCompactRev"
#define ETCD_META_MEMBERS           "metastoreMembers"
#define ETCD_META_STANDBY           "metastoreStandby"
#define ETCD_META_SCHEDULED_COMPACT "scheduledCompactRev"
#define ETCD_META_STORAGE_VERSION   "storageVersion"
#define ETCD_META_TERM              "term"

/* The size of a revision. A tombstone's key has ETCD_TOMBSTONE_MARK as an additional byte. */
#define ETCD_REVISION_BYTES 17
#define ETCD_TOMBSTONE_MARK 't'

/* A revision and its sub-revision. */
static MS_WIRE_INLINE void etcd_wire_revision(struct ms_wire *wire, uint64_t *revision,
                                              uint64_t *sub)
{
    MS_WIRE_BE64(wire, revision);
    ms_wire_constant(wire, '_', 1);
    MS_WIRE_BE64(wire, sub);
}

/* Field numbers of mvccpb.KeyValue. */
enum etcd_kv_field {
    ETCD_KV_KEY = 1,
    ETCD_KV_CREATE_REVISION = 2,
    ETCD_KV_MOD_REVISION = 3,
    ETCD_KV_VERSION = 4,
    ETCD_KV_VALUE = 5,
    ETCD_KV_LEASE = 6,
};

/* Field numbers of leasepb.Lease. Both TTLs are in seconds. */
enum etcd_lease_field {
    ETCD_LEASE_ID = 1,
    ETCD_LEASE_TTL = 2,
    ETCD_LEASE_REMAINING_TTL = 3, /* 0 unless etcd has recorded a checkpoint of the lease */
};

/* Field numbers of authpb.User. */
enum etcd_user_field {
    ETCD_USER_NAME = 1,
    ETCD_USER_PASSWORD = 2, /* a bcrypt hash */
    ETCD_USER_ROLES = 3,    /* repeated, sorted by name */
    ETCD_USER_OPTIONS = 4,  /* a message with the field ETCD_USER_OPTIONS_NO_PASSWORD */
};

#define ETCD_USER_OPTIONS_NO_PASSWORD 1

/* Field numbers of authpb.Role. */
enum etcd_role_field {
    ETCD_ROLE_NAME = 1,
    ETCD_ROLE_PERMISSIONS = 2, /* repeated Permission messages, sorted by key */
};

/* Field numbers of authpb.Permission. */
enum etcd_permission_field {
    ETCD_PERMISSION_TYPE = 1, /* enum etcd_permission_type */
    ETCD_PERMISSION_KEY = 2,
    ETCD_PERMISSION_RANGE_END = 3,
};

enum etcd_permission_type {
    ETCD_PERMISSION_READ = 0,
    ETCD_PERMISSION_WRITE = 1,
    ETCD_PERMISSION_READWRITE = 2,
};

/* Field numbers of etcdserverpb.AlarmMember. */
enum etcd_alarm_field {
    ETCD_ALARM_MEMBER_ID = 1,
    ETCD_ALARM_TYPE = 2, /* enum etcd_alarm_type */
};

enum etcd_alarm_type {
    ETCD_ALARM_NOSPACE = 1,
    ETCD_ALARM_CORRUPT = 2,
};

#endif
