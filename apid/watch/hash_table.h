/*
 * table: finds things by a hash, among millions.
 *
 * It grows by one bucket at a time (linear hashing: Litwin, VLDB 1980), so no insertion takes long.
 * A node is part of the thing that is found; several may have one hash, and the caller compares.
 */
#ifndef METASTORE_APID_WATCH_HASH_TABLE_H
#define METASTORE_APID_WATCH_HASH_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct hash_table_node {
    struct hash_table_node *next; /* another one whose hash may be the same, or NULL */
    struct hash_table_node *prev; /* any number may have one hash: none is searched for to be removed */
};

struct hash_table {
    uint64_t (*hash_of)(const struct hash_table_node *node);
    struct hash_table_node **buckets; /* owned */
    size_t capacity;                 /* for buckets */
    size_t base;                 /* a power of two; as many buckets there were before ... */
    size_t split;                /* ... as many of those were split in two: base + split now */
    size_t count;                /* nodes */
};

void hash_table_init(struct hash_table *table, uint64_t (*hash_of)(const struct hash_table_node *node));

/* The nodes stay their owners'. */
void hash_table_fini(struct hash_table *table);

/* MS_ENOMEM: it is not in the table. Only the first one can fail so. */
int hash_table_add(struct hash_table *table, struct hash_table_node *node);
void hash_table_remove(struct hash_table *table, struct hash_table_node *node);

/* The first of those that may have this hash; NULL: there is none. */
struct hash_table_node *hash_table_find(const struct hash_table *table, uint64_t hash);

#endif
