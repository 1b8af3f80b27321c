/*
 * Intrusive hash table for up to millions of entries.
 *
 * The table grows by one bucket at a time (linear hashing; Litwin, VLDB 1980), so no insertion has
 * to rehash the whole table. Nodes are embedded in the caller's objects. Several nodes may have the
 * same hash, and the caller compares the keys.
 *
 * A key that a client can choose must be hashed with ms_hash_table_hash(). Otherwise the client
 * could send keys that all collide and make every lookup linear (hash flooding). Hash values differ
 * between tables and between runs. Replicated or persisted data must therefore never depend on a
 * hash value or on the order of iteration.
 */
#ifndef METASTORE_COMMON_BASE_HASH_TABLE_H
#define METASTORE_COMMON_BASE_HASH_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

struct ms_hash_table;

struct ms_hash_node {
    struct ms_hash_node *next; /* Next node in the same bucket, or NULL. */
    /* Previous node in the bucket. Makes removal O(1) even when many nodes share a hash. */
    struct ms_hash_node *prev;
};

/* Returns the hash of a node's key. The hash must not change while the node is in the table. */
typedef uint64_t ms_hash_of(const struct ms_hash_table *table, const struct ms_hash_node *node);

struct ms_hash_table {
    ms_hash_of *hash_of;
    struct ms_hash_node **buckets; /* Owned. */
    size_t capacity;               /* Allocated number of buckets. */
    /*
     * The table doubles in size gradually, one bucket at a time. This is the number of buckets that
     * it had when the current doubling began. Always a power of two.
     */
    size_t base;
    /*
     * Number of buckets that have been split in the current round of doubling. The number of
     * buckets in use is `base` + `split`.
     */
    size_t split;
    size_t count; /* Number of nodes. */
    /*
     * True after ms_hash_table_reserve(). If false, the buckets are freed whenever the table
     * becomes empty.
     */
    bool is_reserved;
    uint8_t secret[16]; /* Random key of the hash function. */
};

/*
 * Initializes an empty table and generates the random key of its hash function. Does not allocate
 * memory.
 */
void ms_hash_table_init(struct ms_hash_table *table, ms_hash_of *hash_of);

/* Frees the buckets, but not the nodes. The table is empty afterwards and can be used again. */
void ms_hash_table_fini(struct ms_hash_table *table);

/*
 * Allocates buckets for `count` nodes in a newly initialized table. Returns MS_ENOMEM on failure.
 *
 * After a successful call, no insertion fails until ms_hash_table_fini(), even if the table grows
 * beyond `count` nodes. While the table holds at most `count` nodes, insertions allocate no memory.
 */
int ms_hash_table_reserve(struct ms_hash_table *table, size_t count);

/* Returns the SipHash-2-4 hash of a key, using the table's random secret as the SipHash key. */
uint64_t ms_hash_table_hash(const struct ms_hash_table *table, const void *key, size_t key_bytes);

/*
 * Inserts a node. Returns MS_ENOMEM on failure, which is possible only if the table is empty and
 * ms_hash_table_reserve() was not called.
 */
int ms_hash_table_add(struct ms_hash_table *table, struct ms_hash_node *node);

/* Removes a node, which must be in the table. */
void ms_hash_table_remove(struct ms_hash_table *table, struct ms_hash_node *node);

/*
 * Returns the first node in the bucket for this hash, or NULL. The caller follows `next` and
 * compares keys.
 */
struct ms_hash_node *ms_hash_table_find(const struct ms_hash_table *table, uint64_t hash);

/*
 * Calls `visit` for each node in an unpredictable order. `visit` must not modify the table. `visit`
 * is allowed to free the node only if ms_hash_table_fini() is called right after this function.
 */
void ms_hash_table_each(const struct ms_hash_table *table,
                        void (*visit)(void *ctx, struct ms_hash_node *node), void *ctx);

/* ---- tables keyed by a 64-bit id ---- */

struct ms_id_node {
    /* Pass this node to ms_hash_table_add() and ms_hash_table_remove(). */
    struct ms_hash_node link;
    uint64_t id;
};

/*
 * The hash function (ms_hash_of) for a table of struct ms_id_node. It is safe for ids that clients
 * choose, because the hash depends on the table's random secret.
 */
uint64_t ms_hash_of_id(const struct ms_hash_table *table, const struct ms_hash_node *node);

/* A much cheaper hash function, for ids that the server assigns in sequence. */
uint64_t ms_hash_of_sequential_id(const struct ms_hash_table *table,
                                  const struct ms_hash_node *node);

/* Returns the node with this id, or NULL. The table must use one of the two functions above. */
struct ms_id_node *ms_hash_table_find_id(const struct ms_hash_table *table, uint64_t id);

#endif
