/*
 * Hash table with separate chaining.
 */
#include "storaged/apply/id_table.h"

#include <assert.h>
#include <stdlib.h>

#define BUCKETS_MIN 64

void id_table_fini(struct id_table *table)
{
    free(table->buckets);
    *table = (struct id_table){0};
}

/* Uses Fibonacci hashing, which spreads out consecutive and evenly spaced ids. */
static size_t bucket_of(const struct id_table *table, uint64_t id)
{
    return (size_t)((id * UINT64_C(0x9e3779b97f4a7c15)) >> 32) & (table->bucket_count - 1);
}

static int grow(struct id_table *table)
{
    struct id_table larger = {.bucket_count =
                                  table->bucket_count == 0 ? BUCKETS_MIN : 2 * table->bucket_count,
                              .count = table->count};

    larger.buckets = calloc(larger.bucket_count, sizeof(struct id_node *));
    if (larger.buckets == NULL) {
        return MS_ENOMEM;
    }
    for (size_t i = 0; i < table->bucket_count; i++) {
        struct id_node *node = table->buckets[i];

        while (node != NULL) {
            struct id_node *next = node->chain;
            size_t bucket = bucket_of(&larger, node->id);

            node->chain = larger.buckets[bucket];
            larger.buckets[bucket] = node;
            node = next;
        }
    }
    free(table->buckets);
    *table = larger;
    return MS_OK;
}

int id_table_add(struct id_table *table, struct id_node *node)
{
    size_t bucket;

    assert(id_table_find(table, node->id) == NULL);
    if (table->count >= table->bucket_count && grow(table) != MS_OK) {
        return MS_ENOMEM;
    }
    bucket = bucket_of(table, node->id);
    node->chain = table->buckets[bucket];
    table->buckets[bucket] = node;
    table->count++;
    return MS_OK;
}

void id_table_remove(struct id_table *table, struct id_node *node)
{
    struct id_node **at = &table->buckets[bucket_of(table, node->id)];

    while (*at != node) {
        assert(*at != NULL);
        at = &(*at)->chain;
    }
    *at = node->chain;
    table->count--;
}

struct id_node *id_table_find(const struct id_table *table, uint64_t id)
{
    struct id_node *node;

    if (table->count == 0) {
        return NULL;
    }
    node = table->buckets[bucket_of(table, id)];
    while (node != NULL && node->id != id) {
        node = node->chain;
    }
    return node;
}

void id_table_each(const struct id_table *table, void (*visit)(void *ctx, struct id_node *node),
                   void *ctx)
{
    for (size_t i = 0; i < table->bucket_count; i++) {
        struct id_node *node = table->buckets[i];

        while (node != NULL) {
            struct id_node *next = node->chain;

            visit(ctx, node);
            node = next;
        }
    }
}
