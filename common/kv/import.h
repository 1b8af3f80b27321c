/*
 * A batch of keys or leases that is copied from another store: the body of MS_COMMAND_IMPORT.
 *
 * The command first raises the store's revision to `floor`, and compacts the history below `floor`.
 * The floor is higher than every revision of the other store. A client that comes from that store
 * therefore sees only higher revisions, and its old watches fail as compacted.
 *
 * The command then writes its keys in one revision, or changes its leases. A key keeps its create
 * revision, which decides who holds a lock and is the holder's fencing token.
 *
 * From cluster version 3, a batch can have a mirror action, which changes the state of a standby
 * (common/kv/standby.h). Only such a batch has the mirror section, which follows the header.
 *
 * Batches are stored on disk and sent to peers, so the encoding is explicitly little-endian. Fields
 * are listed as "offset size name". A batch has keys or leases, but not both:
 *
 *   header  0 7 floor, 7 1 enum ms_mirror_action, 8 4 number of keys, 12 4 number of leases
 *   mirror  0 8 epoch, 8 8 time, 16 4 part, 20 2 position length, 22 2 auth change length,
 *           24 . position and auth change (common/kv/auth_change.h)
 *   key     0 4 key length, 4 4 value length, 8 8 create revision, 16 8 version, 24 8 lease,
 *           32 . key and value
 *   lease   0 8 id, 8 8 TTL in seconds, 16 4 hold in seconds, 20 4 enum ms_import_action
 *
 * Keys and lease ids are in strictly ascending order. A key with version 0 is a deletion.
 */
#ifndef METASTORE_COMMON_KV_IMPORT_H
#define METASTORE_COMMON_KV_IMPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/kv/auth_change.h"
#include "common/kv/kv.h"
#include "common/kv/result_code.h"
#include "common/kv/standby.h"

#define MS_IMPORT_HEADER_BYTES 16
#define MS_IMPORT_MIRROR_BYTES 24 /* excluding the position and the auth change */
#define MS_IMPORT_KEY_BYTES    32 /* excluding the key and the value */
#define MS_IMPORT_LEASE_BYTES  24

/* Maximum number of keys or leases in a batch. */
#define MS_IMPORT_ITEMS_MAX 4096

/*
 * Upper limit for a floor and a version. The state machine stores revisions in 56 bits, and both
 * writes and restores must be able to raise the revision further.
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
     * If hold_s exceeds ttl_s, the lease lives for hold_s seconds. The next ordinary renewal
     * restores the TTL.
     */
    uint32_t hold_s;
    uint32_t action; /* enum ms_import_action */
};

/*
 * These numbers are stored on disk. WRITE, STAGE and AUTH require the standby's current epoch. The
 * result of each other action is the standby's encoded state.
 */
enum ms_mirror_action {
    MS_MIRROR_NONE = 0, /* an ordinary import, which a standby rejects */
    MS_MIRROR_READ = 1, /* changes nothing */
    /*
     * Starts a new epoch for the mirror and the source in `position`, if `epoch` is still the
     * current one. A cluster without keys that has never been a standby becomes one.
     */
    MS_MIRROR_ATTACH = 2,
    MS_MIRROR_WRITE = 3, /* writes a batch of leases, or a batch of keys and the progress */
    MS_MIRROR_STAGE = 4, /* stores the keys for a later MS_MIRROR_WRITE */
    MS_MIRROR_AUTH = 5,  /* changes a user or a role, and sets MS_STANDBY_COPYING_USERS */
    /* makes any cluster a standby without a source, and keeps its data */
    MS_MIRROR_DEMOTE = 6,
    /* makes a consistent standby writable, at a revision above the floor and above the source's */
    MS_MIRROR_PROMOTE = 7,
    MS_MIRROR_FORCE_PROMOTE = 8, /* also promotes an inconsistent standby */
};
#define MS_MIRROR_ACTION_MAX MS_MIRROR_FORCE_PROMOTE

/* Upper limit for ms_import_mirror.time_ms, which is reached in the year 2109. */
#define MS_IMPORT_TIME_MS_MAX (UINT64_C(1) << 42)

struct ms_import_mirror {
    enum ms_mirror_action action;
    uint64_t epoch;
    /*
     * Unix time by the proposing member's clock. For MS_MIRROR_WRITE, it is the new value of
     * ms_standby.synced_ms, or 0 to keep the old one.
     */
    uint64_t time_ms;
    uint32_t part; /* the number of staged parts that precede these keys */
    struct ms_standby_position position;
    struct ms_auth_change auth_change; /* only for MS_MIRROR_AUTH; it points into the batch */
};

/* The header of a batch, and the position of the next item. */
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
 * Returns true if an encoded batch can add keys or leases. All other batches are accepted in a full
 * store, so that a full standby can be promoted.
 */
bool ms_import_grows_store(const uint8_t *data, size_t len_bytes);

/* Encodes the header and the mirror section of a batch, and returns the address after them. */
uint8_t *ms_import_put_header(const struct ms_import *import, uint8_t *dst);

/* Encodes a key without its mod revision, and returns the address after it. */
uint8_t *ms_import_put_key(const struct ms_kv *kv, uint8_t *dst);

/* Encodes a lease, and returns the address after it. */
uint8_t *ms_import_put_lease(const struct ms_import_lease *lease, uint8_t *dst);

/*
 * Validates a whole batch and decodes its header. Returns MS_RESULT_OK, MS_RESULT_EMPTY_KEY,
 * MS_RESULT_KEY_TOO_LONG, MS_RESULT_LEASE_TTL, MS_RESULT_TOO_MANY_OPS or MS_RESULT_INVALID.
 */
enum ms_result_code ms_import_decode(const uint8_t *data, size_t len_bytes, struct ms_import *out);

/* Returns the next key of a decoded batch, which must have one. It points into the batch. */
struct ms_kv ms_import_next_key(struct ms_import *import);

/* Returns the next lease of a decoded batch, which must have one. */
struct ms_import_lease ms_import_next_lease(struct ms_import *import);

#endif
