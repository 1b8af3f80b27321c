/*
 * Intrusive hash table for millions of entries.
 *
 * The table grows by one bucket at a time (linear hashing; Litwin, VLDB 1980), so no insertion has
 * to rehash the whole table. Nodes are embedded in the caller's objects. Several nodes may have the
 * same hash, and the caller compares the keys.
 */
#ifndef METASTORE_APID_WATCH_HASH_TABLE_H
#define METASTORE_APID_WATCH_HASH_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct hash_table_node {
    struct hash_table_node *next; /* Next node in the same bucket, or NULL. */
    /* Previous node in the bucket. Makes removal O(1) even when many nodes share a hash. */
    struct hash_table_node *prev;
};

struct hash_table {
    uint64_t (*hash_of)(const struct hash_table_node *node);
    struct hash_table_node **buckets; /* Owned. */
    size_t capacity;                  /* Allocated number of buckets. */
    size_t base;  /* Number of buckets at the start of this doubling round; a power of two. */
    size_t split; /* Number of buckets split in this round. base + split buckets are in use. */
    size_t count; /* Number of nodes. */
};

/* Initializes an empty table. hash_of returns the hash of a node. */
void hash_table_init(struct hash_table *table,
                     uint64_t (*hash_of)(const struct hash_table_node *node));

/* Frees the buckets. The nodes are not freed. */
void hash_table_fini(struct hash_table *table);

/* Inserts a node. Can fail, with MS_ENOMEM, only if the table is empty. */
int hash_table_add(struct hash_table *table, struct hash_table_node *node);

/* Removes a node, which must be in the table. */
void hash_table_remove(struct hash_table *table, struct hash_table_node *node);

/*
 * Returns the first node in the bucket for this hash, or NULL. The caller follows `next` and
 * compares keys.
 */
struct hash_table_node *hash_table_find(const struct hash_table *table, uint64_t hash);

#endif
