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
 * Batches are stored on disk and sent to peers, so the encoding is explicitly little-endian. Fields
 * are listed as "offset size name". A batch has keys or leases, but not both:
 *
 *   header  0 8 floor, 8 4 number of keys, 12 4 number of leases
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

#include "common/kv/kv.h"
#include "common/kv/result_code.h"

#define MS_IMPORT_HEADER_BYTES 16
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

/* The header of a batch, and the position of the next item. */
struct ms_import {
    uint64_t floor;
    uint32_t key_count;
    uint32_t lease_count;
    const uint8_t *next; /* not used for encoding */
};

/* Encodes the header of a batch, and returns the address after it. */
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
