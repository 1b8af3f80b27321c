/*
 * table: finds things by a hash, among millions.
 *
 * It grows by one bucket at a time (linear hashing: Litwin, VLDB 1980), so no insertion takes long.
 * A node is part of the thing that is found; several may have one hash, and the caller compares.
 */
#ifndef METASTORE_APID_WATCH_TABLE_H
#define METASTORE_APID_WATCH_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct table_node {
    struct table_node *next; /* another one whose hash may be the same, or NULL */
    struct table_node *prev; /* any number may have one hash: none is searched for to be removed */
};

struct table {
    uint64_t (*hash_of)(const struct table_node *node);
    struct table_node **buckets; /* owned */
    size_t capacity;                 /* for buckets */
    size_t base;                 /* a power of two; as many buckets there were before ... */
    size_t split;                /* ... as many of those were split in two: base + split now */
    size_t count;                /* nodes */
};

void table_init(struct table *table, uint64_t (*hash_of)(const struct table_node *node));

/* The nodes stay their owners'. */
void table_fini(struct table *table);

/* MS_ENOMEM: it is not in the table. Only the first one can fail so. */
int table_add(struct table *table, struct table_node *node);
void table_remove(struct table *table, struct table_node *node);

/* The first of those that may have this hash; NULL: there is none. */
struct table_node *table_find(const struct table *table, uint64_t hash);

#endif
