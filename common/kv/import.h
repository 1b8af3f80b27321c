/*
 * A batch of keys or leases that is copied from another store: the body of MS_COMMAND_IMPORT.
 *
 * A batch has a mirror action, which changes the state of a standby (common/kv/standby.h). Its keys
 * are changes in the order of the source's history, and keep their revisions and versions. The
 * store then continues at the revision of the batch's position, and is compacted up to `floor`.
 *
 * Release 0.2.0 logs batches without an action, which have no mirror section and no mod revisions.
 * Such a batch raises the revision to `floor`, compacts the history, and writes its keys, which are
 * sorted, in the next revision.
 *
 * Batches are stored on disk and sent to peers. A batch is a header and a mirror section, followed
 * by either keys or leases.
 *
 * Lease ids are in strictly ascending order. A key with version 0 is a deletion.
 */
#ifndef METASTORE_COMMON_KV_IMPORT_H
#define METASTORE_COMMON_KV_IMPORT_H

#include <stddef.h>
#include <stdint.h>

#include "common/kv/auth_change.h"
#include "common/kv/kv.h"
#include "common/kv/result_code.h"
#include "common/kv/standby.h"

#define MS_IMPORT_HEADER_BYTES 16
#define MS_IMPORT_KEY_BYTES    40 /* excluding the key and the value */
#define MS_IMPORT_LEASE_BYTES  24

/* Maximum number of keys or leases in a batch. */
#define MS_IMPORT_ITEMS_MAX 4096

/*
 * Upper limit for a batch's `floor` revision and for a key's version. Revisions are stored in 56
 * bits, so this limit leaves space for later writes and restores to raise the revision.
 */
#define MS_IMPORT_NUMBER_MAX (UINT64_C(1) << 53)

/* These numbers are stored on disk. */
enum ms_import_action {
    MS_IMPORT_GRANT = 0,  /* creates the lease, or renews it if it exists */
    MS_IMPORT_RENEW = 1,  /* renews the lease; the command fails if the lease does not exist */
    MS_IMPORT_REMOVE = 2, /* removes the lease, unless it has keys */
};

struct ms_import_lease {
    uint64_t id;
    uint64_t ttl_s;
    /*
     * If hold_s is greater than ttl_s, the imported lease first expires after hold_s seconds. Once
     * a client renews the lease, ttl_s applies again.
     */
    uint32_t hold_s;
    uint32_t action; /* enum ms_import_action */
    uint32_t owner;  /* the ID of a tenant, or 0 */
};

/*
 * The actions that read or change the state of a standby (common/kv/standby.h). These numbers are
 * stored on disk.
 *
 * WRITE, STAGE and AUTH are rejected unless they carry the standby's current epoch. The other
 * actions return the standby's encoded state as their result.
 */
enum ms_mirror_action {
    MS_MIRROR_NONE = 0, /* an import by release 0.2.0, which a standby rejects */
    MS_MIRROR_READ = 1, /* changes nothing */
    /*
     * Attaches a mirror process to the standby, and starts a new epoch. If the cluster is empty and
     * has never been a standby, it becomes one. `position` identifies the mirror and its source
     * cluster. Fails unless `epoch` is the current epoch.
     */
    MS_MIRROR_ATTACH = 2,
    /* writes either leases, or keys together with the standby's new position */
    MS_MIRROR_WRITE = 3,
    /* stores a sorted part of the one revision that a later MS_MIRROR_WRITE completes */
    MS_MIRROR_STAGE = 4,
    MS_MIRROR_AUTH = 5, /* changes a user or a role, and sets MS_STANDBY_COPYING_USERS */
    /*
     * Turns any cluster into a standby, and keeps its data. Only a mirror of the source cluster in
     * `position` can then attach. If that source ID is 0, no mirror can attach. With
     * MS_STANDBY_FENCING in `position`, it fails unless `epoch` is the current epoch.
     */
    MS_MIRROR_DEMOTE = 6,
    /*
     * Makes a consistent standby writable. Its revision is raised above `floor` and above the
     * revision of the source cluster.
     */
    MS_MIRROR_PROMOTE = 7,
    MS_MIRROR_FORCE_PROMOTE = 8, /* also promotes an inconsistent or superseded standby */
    /*
     * Makes a standby writable at its present revision. Fails unless `epoch` is the current epoch,
     * and the standby has MS_STANDBY_DRAINED or is a demoted primary.
     */
    MS_MIRROR_TAKE_OVER = 9,
    /*
     * Writes leases or sorted keys of a tenant that is being imported to an ordinary cluster.
     * `epoch` is the tenant's ID, and the revision of the position and of the keys is its first
     * revision. The keys get the next revision instead, and keep their create revisions and
     * versions.
     */
    MS_MIRROR_TENANT = 10,
};
#define MS_MIRROR_ACTION_MAX MS_MIRROR_TENANT

/* Returns true for the actions that read or change the state of a standby. */
static inline bool ms_mirror_is_for_standby(enum ms_mirror_action action)
{
    return action != MS_MIRROR_NONE && action != MS_MIRROR_TENANT;
}

/* Returns true for the actions that make a standby writable. */
static inline bool ms_mirror_is_promotion(enum ms_mirror_action action)
{
    return action == MS_MIRROR_PROMOTE || action == MS_MIRROR_FORCE_PROMOTE ||
           action == MS_MIRROR_TAKE_OVER;
}

/* Upper limit for ms_import_mirror.time_ms. Unix time reaches this value in the year 2109. */
#define MS_IMPORT_TIME_MS_MAX (UINT64_C(1) << 42)

struct ms_import_mirror {
    enum ms_mirror_action action;
    uint64_t epoch;
    /*
     * A Unix time whose meaning depends on `action`. For MS_MIRROR_WRITE, it is the new value of
     * ms_standby.synced_ms, or 0 to keep the old value. For other actions, it is the current time
     * on the proposing member.
     */
    uint64_t time_ms;
    /* number of batches that MS_MIRROR_STAGE has stored before this batch, for the same write */
    uint32_t part;
    struct ms_standby_position position;
    struct ms_auth_change auth_change; /* only for MS_MIRROR_AUTH; it points into the batch */
};

/* A decoded import batch: its header, and a cursor for reading its keys or leases. */
struct ms_import {
    uint64_t floor;
    uint32_t key_count;
    uint32_t lease_count;
    const uint8_t *next; /* not used for encoding */
    struct ms_import_mirror mirror;
};

/* Returns the number of bytes that ms_import_put_header() writes. */
size_t ms_import_header_bytes(const struct ms_import *import);

/* Returns the mirror action of an encoded batch, without validating the batch or the action. */
enum ms_mirror_action ms_import_mirror_action(const uint8_t *data, size_t len_bytes);

/*
 * Returns true if an encoded batch can add keys or leases. A full store rejects only such batches,
 * so a standby can be promoted even if it is full.
 */
bool ms_import_grows_store(const uint8_t *data, size_t len_bytes);

/* Returns true if an encoded batch, which may be invalid, announces leases. */
bool ms_import_has_leases(const uint8_t *data, size_t len_bytes);

/* Encodes the header and the mirror section of a batch, and returns the address after them. */
uint8_t *ms_import_put_header(const struct ms_import *import, uint8_t *dst);

/* Encodes a key of the batch `import`, and returns the address after it. */
uint8_t *ms_import_put_key(const struct ms_import *import, const struct ms_kv *kv, uint8_t *dst);

/* Encodes a lease, and returns the address after it. */
uint8_t *ms_import_put_lease(const struct ms_import_lease *lease, uint8_t *dst);

/*
 * Validates a whole batch and decodes its header. Returns MS_RESULT_OK, MS_RESULT_EMPTY_KEY,
 * MS_RESULT_KEY_TOO_LONG, MS_RESULT_LEASE_TTL, MS_RESULT_TOO_MANY_OPS or MS_RESULT_INVALID.
 */
enum ms_result_code ms_import_decode(const uint8_t *data, size_t len_bytes, struct ms_import *out);

/*
 * Returns the next key of a decoded batch. At least one key must remain. The result points into the
 * batch.
 */
struct ms_kv ms_import_next_key(struct ms_import *import);

/* Returns the next lease of a decoded batch. At least one lease must remain. */
struct ms_import_lease ms_import_next_lease(struct ms_import *import);

#endif
