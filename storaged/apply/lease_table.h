/*
 * leases: all leases, and the keys that are attached to them.
 *
 * Part of the replicated state, without any clock: what a lease was granted, how much of that was
 * left when somebody last looked, and which entry of the log renewed it. When it runs out is the
 * lessor's affair (lessor.h).
 *
 * The leases are held in memory and written through to side records of the engine; what is attached
 * to them is only there, for it can be as much as the keys are:
 *
 *   lease      name   'l', 8 lease, big-endian
 *              value  0 1 LEASES_FORMAT, 1 1 flag: it is a key's own, 2 6 zero,
 *                     8 8 TTL in seconds, 16 8 remaining seconds (0: all of the TTL),
 *                     24 8 stamp; little-endian
 *   attached   name   'k', 8 lease, 8 mod revision of the key, 4 sub; big-endian
 *              value  the key
 *
 * A version of a key is named by its mod revision and sub, so that what is attached needs no search
 * to be detached.
 */
#ifndef METASTORE_STORAGED_APPLY_LEASE_TABLE_H
#define METASTORE_STORAGED_APPLY_LEASE_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/kv/kv.h"
#include "common/types.h"
#include "storaged/apply/id_table.h"
#include "storaged/engine/engine.h"

#define LEASE_RECORD_FORMAT 1

/* Leases at a time: so that memory is bounded, and a start is quick. */
#define LEASES_MAX 1000000

struct lease {
    struct id_node node; /* its id */
    uint64_t ttl_s;
    uint64_t remaining_s; /* as of the last checkpoint; 0: all of it */
    raft_index renewal_index;     /* of the entry that granted or last renewed it */
    bool is_key_owned;          /* it has one key, and ends with it: MS_OP_OWN_LEASE */
};

struct lease_table;

/* Hears what becomes of leases: when it is decided, before it is committed. */
struct lease_table_listener {
    void (*changed)(void *ctx, const struct lease *lease); /* granted, renewed, checkpointed */
    void (*removed)(void *ctx, uint64_t id);
    void *ctx;
};

int lease_table_create(struct lease_table **out);
void lease_table_destroy(struct lease_table *lease_table);

/* Fills an empty table from the engine's records. MS_ECORRUPT: they are not what is written. */
int lease_table_load(struct lease_table *lease_table, struct engine *engine, struct ms_err *err);

/* Borrowed; NULL: nobody listens. */
void lease_table_set_listener(struct lease_table *lease_table, const struct lease_table_listener *listener);

size_t lease_table_count(const struct lease_table *lease_table);

/* NULL: there is none. Valid until it is revoked. */
const struct lease *lease_table_find(const struct lease_table *lease_table, uint64_t id);

void lease_table_each(const struct lease_table *lease_table, void (*visit)(void *ctx, const struct lease *lease),
                 void *ctx);

/*
 * The up to max lowest ids above `after`, ascending; how many there are. MS_ENOMEM.
 */
int lease_table_list(const struct lease_table *lease_table, uint64_t after, uint64_t *ids, size_t max,
                size_t *count);

/* ---- in the engine's open batch ------------------------------------------------------------- */

/* A new lease; there must be room for it, and none with that id (assert). */
int lease_table_grant(struct lease_table *lease_table, struct engine *engine, const struct lease *lease,
                 struct ms_err *err);

/* All of the TTL again. */
int lease_table_renew(struct lease_table *lease_table, struct engine *engine, uint64_t id, raft_index renewal_index,
                 struct ms_err *err);
int lease_table_checkpoint(struct lease_table *lease_table, struct engine *engine, uint64_t id,
                      uint64_t remaining_s, struct ms_err *err);

/* Forgets the lease; what is attached to it is the caller's affair. */
int lease_table_revoke(struct lease_table *lease_table, struct engine *engine, uint64_t id, struct ms_err *err);

/* The version of a key belongs, or no longer belongs, to its lease, which is not 0. */
int lease_table_attach(struct engine *engine, const struct ms_kv *kv, struct ms_err *err);
int lease_table_detach(struct engine *engine, const struct ms_kv *kv, struct ms_err *err);

/* ---- reading, as of the newest commit ------------------------------------------------------- */

/*
 * Calls visit for each attached key from a place on (all zero: the first), in the order of their
 * mod revisions, until visit returns false. Of the kv only key, lease, mod revision and sub are
 * set. visit must not call the engine. MS_ECORRUPT.
 */
int lease_table_keys(struct engine *engine, uint64_t id, const struct ms_history_pos *from,
                bool (*visit)(void *ctx, const struct ms_kv *kv), void *ctx, struct ms_err *err);

#endif
