/*
 * table: see table.h.
 */
#include "apid/watch/table.h"

#include <stdlib.h>

#include "common/err.h"

#define BUCKETS_MIN 64

void table_init(struct table *table, uint64_t (*hash_of)(const struct table_node *node))
{
    *table = (struct table){.hash_of = hash_of};
}

void table_fini(struct table *table)
{
    free(table->buckets);
    table_init(table, table->hash_of);
}

static struct table_node **bucket_of(const struct table *table, uint64_t hash)
{
    size_t at = hash & (table->base - 1);

    if (at < table->split) {
        at = hash & (2 * table->base - 1);
    }
    return &table->buckets[at];
}

static void push(struct table_node **bucket, struct table_node *node)
{
    *node = (struct table_node){.next = *bucket};
    if (node->next != NULL) {
        node->next->prev = node;
    }
    *bucket = node;
}

static int begin(struct table *table)
{
    table->buckets = calloc(BUCKETS_MIN, sizeof(struct table_node *));
    if (table->buckets == NULL) {
        return MS_ENOMEM;
    }
    table->capacity = BUCKETS_MIN;
    table->base = BUCKETS_MIN;
    return MS_OK;
}

/* Splits the next bucket in two. Without memory chains become longer, and nothing else happens. */
static void grow(struct table *table)
{
    const size_t fresh = table->base + table->split;
    struct table_node *node;

    if (fresh == table->capacity) {
        struct table_node **buckets =
            realloc(table->buckets, 2 * table->capacity * sizeof(struct table_node *));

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
        struct table_node *next = node->next;

        push(bucket_of(table, table->hash_of(node)), node);
        node = next;
    }
}

int table_add(struct table *table, struct table_node *node)
{
    if (table->buckets == NULL && begin(table) != MS_OK) {
        return MS_ENOMEM;
    }
    if (table->count >= table->base + table->split) {
        grow(table);
    }
    push(bucket_of(table, table->hash_of(node)), node);
    table->count++;
    return MS_OK;
}

void table_remove(struct table *table, struct table_node *node)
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
        table_fini(table); /* after very many there is much to give back */
    }
}

struct table_node *table_find(const struct table *table, uint64_t hash)
{
    return table->count > 0 ? *bucket_of(table, hash) : NULL;
}
