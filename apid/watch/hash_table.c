#include "apid/watch/hash_table.h"

#include <stdlib.h>

#include "common/err.h"

#define BUCKETS_MIN 64

void hash_table_init(struct hash_table *table,
                     uint64_t (*hash_of)(const struct hash_table_node *node))
{
    *table = (struct hash_table){.hash_of = hash_of};
}

void hash_table_fini(struct hash_table *table)
{
    free(table->buckets);
    hash_table_init(table, table->hash_of);
}

static struct hash_table_node **bucket_of(const struct hash_table *table, uint64_t hash)
{
    size_t at = hash & (table->base - 1);

    if (at < table->split) {
        at = hash & (2 * table->base - 1);
    }
    return &table->buckets[at];
}

static void push(struct hash_table_node **bucket, struct hash_table_node *node)
{
    *node = (struct hash_table_node){.next = *bucket};
    if (node->next != NULL) {
        node->next->prev = node;
    }
    *bucket = node;
}

static int allocate_buckets(struct hash_table *table)
{
    table->buckets = calloc(BUCKETS_MIN, sizeof(struct hash_table_node *));
    if (table->buckets == NULL) {
        return MS_ENOMEM;
    }
    table->capacity = BUCKETS_MIN;
    table->base = BUCKETS_MIN;
    return MS_OK;
}

/*
 * Splits the next bucket in two. If allocation fails, the table keeps working with longer chains.
 */
static void grow(struct hash_table *table)
{
    const size_t fresh = table->base + table->split;
    struct hash_table_node *node;

    if (fresh == table->capacity) {
        struct hash_table_node **buckets =
            realloc(table->buckets, 2 * table->capacity * sizeof(struct hash_table_node *));

        if (buckets == NULL) {
            return;
        }
        table->buckets = buckets;
        table->capacity *= 2;
    }
    node = table->buckets[table->split];
    table->buckets[table->split] = NULL;
    table->buckets[fresh] = NULL;
    if (++table->split == table->base) {
        table->base *= 2;
        table->split = 0;
    }
    while (node != NULL) {
        struct hash_table_node *next = node->next;

        push(bucket_of(table, table->hash_of(node)), node);
        node = next;
    }
}

int hash_table_add(struct hash_table *table, struct hash_table_node *node)
{
    if (table->buckets == NULL && allocate_buckets(table) != MS_OK) {
        return MS_ENOMEM;
    }
    if (table->count >= table->base + table->split) {
        grow(table);
    }
    push(bucket_of(table, table->hash_of(node)), node);
    table->count++;
    return MS_OK;
}

void hash_table_remove(struct hash_table *table, struct hash_table_node *node)
{
    if (node->prev != NULL) {
        node->prev->next = node->next;
    } else {
        *bucket_of(table, table->hash_of(node)) = node->next;
    }
    if (node->next != NULL) {
        node->next->prev = node->prev;
    }
    if (--table->count == 0) {
        hash_table_fini(table); /* Free the bucket array, which may be large. */
    }
}

struct hash_table_node *hash_table_find(const struct hash_table *table, uint64_t hash)
{
    return table->count > 0 ? *bucket_of(table, hash) : NULL;
}
