/*
 * Lease table: all leases and the keys attached to them.
 *
 * The table is part of the replicated state and uses no clock. For each lease it stores the granted
 * TTL, the remaining time at the last lease checkpoint, and the log index of the last renewal. The
 * lessor (lessor.h) decides when a lease expires.
 *
 * Leases are cached in memory and written through to the engine's metadata records. Key attachments
 * are stored only in the engine, because there can be as many of them as keys.
 *
 * An attachment is named after the key version's mod revision and sub-revision, so detaching a key
 * needs no search. Its value is the key.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_LEASE_TABLE_H
#define METASTORE_STORAGED_STATE_MACHINE_LEASE_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/hash_table.h"
#include "common/base/types.h"
#include "common/kv/kv.h"
#include "storaged/engine/engine.h"

#define LEASE_RECORD_FORMAT 1

/* Size of the name of the metadata record that attaches a key to a lease. */
#define LEASE_ATTACHMENT_NAME_BYTES 21

/* Maximum number of leases. The limit bounds memory use and startup time. */
#define LEASES_MAX 1000000

/*
 * A cached permission check: `user` was allowed to write all keys of a lease while the
 * revoked_revision of the users and roles was auth_revision.
 */
struct lease_writer {
    /* ID of the user that passed the permission check, or 0 if no check is cached */
    uint32_t user;
    uint32_t auth_revision;
};

struct lease {
    struct ms_id_node node; /* node.id is the lease id */
    uint64_t ttl_s;
    /*
     * Seconds that the lease had left at its last checkpoint, or 0 for the full TTL. For an
     * imported lease, this value can exceed the TTL (see hold_s in common/kv/import.h).
     */
    uint64_t remaining_s;
    raft_index renewal_index; /* log index of the grant or the last renewal */
    /* true if the lease belongs to a single key and ends with that key (MS_OP_OWN_LEASE) */
    bool is_key_owned;
    uint16_t owner; /* the ID of the tenant whose user granted the lease, or 0 */
    /*
     * caches the last successful permission check for the lease's keys; neither stored nor
     * replicated
     */
    struct lease_writer writer;
};

/* Returns the longest time for which a lease can live without another renewal. */
static inline uint64_t lease_table_lifetime_s(const struct lease *lease)
{
    return lease->remaining_s > lease->ttl_s ? lease->remaining_s : lease->ttl_s;
}

struct lease_table;

/* Callbacks for lease changes. They run when the change is made, before the engine commits it. */
struct lease_table_listener {
    /* called when a lease is granted, renewed or checkpointed */
    void (*changed)(void *ctx, const struct lease *lease);
    void (*removed)(void *ctx, uint64_t id);
    void *ctx;
};

/* Creates an empty lease table. Returns MS_ENOMEM if allocation fails. */
int lease_table_create(struct lease_table **out);

/* Frees the table and its leases. Accepts NULL. */
void lease_table_destroy(struct lease_table *lease_table);

/*
 * Loads the engine's lease records into an empty table. Returns MS_ECORRUPT if a record is invalid.
 */
int lease_table_load(struct lease_table *lease_table, struct engine *engine, struct ms_err *err);

/* Decodes a lease record. Returns MS_ECORRUPT if the record is invalid. */
int lease_table_decode_record(const uint8_t *name, size_t name_bytes, const uint8_t *value,
                              size_t value_bytes, struct lease *out, struct ms_err *err);

/* Writes the record of a lease to a sink. Returns the sink's error on failure. */
int lease_table_export(const struct engine_sink *sink, const struct lease *lease,
                       struct ms_err *err);

/* Encodes the name of the record that attaches the key version kv to the lease kv->lease. */
void lease_table_attachment_name(const struct ms_kv *kv, uint8_t dst[LEASE_ATTACHMENT_NAME_BYTES]);

/* Sets the listener, which is borrowed. Pass NULL to remove it. */
void lease_table_set_listener(struct lease_table *lease_table,
                              const struct lease_table_listener *listener);

/* Returns the number of leases. */
size_t lease_table_count(const struct lease_table *lease_table);

/* Returns the number of leases of the tenant with this ID. */
size_t lease_table_count_owned(const struct lease_table *lease_table, uint32_t owner);

/*
 * Returns the lease with the given id, or NULL if none exists. The pointer is valid until the lease
 * is revoked.
 */
const struct lease *lease_table_find(const struct lease_table *lease_table, uint64_t id);

/*
 * Calls visit for each lease. The order differs between members and between runs, so nothing that
 * is replicated or persisted may depend on it.
 */
void lease_table_each(const struct lease_table *lease_table,
                      void (*visit)(void *ctx, const struct lease *lease), void *ctx);

/* Sets the `writer` field of an existing lease. */
void lease_table_set_writer(struct lease_table *lease_table, uint64_t id,
                            struct lease_writer writer);

/* ---- changes, which require an open engine batch ---- */

/*
 * Adds a copy of `lease` to the table. Asserts that the id is unused and that the table holds fewer
 * than LEASES_MAX leases.
 */
int lease_table_grant(struct lease_table *lease_table, struct engine *engine,
                      const struct lease *lease, struct ms_err *err);

/* Resets an existing lease to its full TTL and records the log index of the renewal. */
int lease_table_renew(struct lease_table *lease_table, struct engine *engine, uint64_t id,
                      raft_index renewal_index, struct ms_err *err);

/*
 * Overwrites the stored fields of the existing lease wanted->id with those of `wanted`. The lease
 * keeps its attached keys.
 */
int lease_table_replace(struct lease_table *lease_table, struct engine *engine,
                        const struct lease *wanted, struct ms_err *err);

/* Records the remaining time of an existing lease. */
int lease_table_checkpoint(struct lease_table *lease_table, struct engine *engine, uint64_t id,
                           uint64_t remaining_s, struct ms_err *err);

/* Removes an existing lease. The caller is responsible for deleting the attached keys. */
int lease_table_revoke(struct lease_table *lease_table, struct engine *engine, uint64_t id,
                       struct ms_err *err);

/* Attaches the key version kv to the lease kv->lease, which must not be 0. */
int lease_table_attach(struct engine *engine, const struct ms_kv *kv, struct ms_err *err);

/* Detaches the key version kv from the lease kv->lease, which must not be 0. */
int lease_table_detach(struct engine *engine, const struct ms_kv *kv, struct ms_err *err);

/* ---- reads, as of the last commit ---- */

/*
 * Lists up to `max` lease ids in ascending order, starting after the id `after`. Writes them to
 * `ids` and their number to *count. Returns MS_ECORRUPT if a record is invalid.
 */
int lease_table_list(struct engine *engine, uint64_t after, uint64_t *ids, size_t max,
                     size_t *count, struct ms_err *err);

/*
 * Calls visit for each key attached to a lease, in mod revision order, until visit returns false.
 * Starts at `from`, or at the first key if `from` is zeroed. Only the key, lease, mod_revision and
 * sub fields of kv are set. visit must not call the engine. Returns MS_ECORRUPT if a record is
 * invalid.
 */
int lease_table_keys(struct engine *engine, uint64_t id, const struct ms_history_pos *from,
                     bool (*visit)(void *ctx, const struct ms_kv *kv), void *ctx,
                     struct ms_err *err);

#endif
