/*
 * A chained hash table that uses linear hashing: it grows by splitting one bucket at a time. The
 * buckets are split in order, and table->split is the next bucket to split. Buckets that have been
 * split use one more bit of the hash than the others. When all buckets have been split, the table
 * has doubled, and splitting starts again at bucket 0.
 */
#include "common/base/hash_table.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/random.h>

#include <sodium.h>

#include "common/base/array.h"
#include "common/base/le.h"

#define BUCKETS_MIN 64

void ms_hash_table_init(struct ms_hash_table *table, ms_hash_of *hash_of)
{
    static_assert(sizeof(table->secret) == crypto_shorthash_KEYBYTES, "SipHash key size");

    *table = (struct ms_hash_table){.hash_of = hash_of};
    /*
     * Retry until getrandom() succeeds. For a buffer this small, it fails only if a signal
     * interrupts its wait for entropy.
     */
    while (getrandom(table->secret, sizeof(table->secret), 0) < 0) {
        assert(errno == EINTR);
    }
}

void ms_hash_table_fini(struct ms_hash_table *table)
{
    free(table->buckets);
    table->buckets = NULL;
    table->capacity = table->base = table->split = table->count = 0;
    table->is_reserved = false;
}

uint64_t ms_hash_table_hash(const struct ms_hash_table *table, const void *key, size_t key_bytes)
{
    uint8_t hash[crypto_shorthash_BYTES];

    (void)crypto_shorthash(hash, key, key_bytes, table->secret);
    return ms_le_get_u64(hash);
}

static struct ms_hash_node **bucket_of(const struct ms_hash_table *table, uint64_t hash)
{
    size_t at = hash & (table->base - 1);

    if (at < table->split) {
        at = hash & (2 * table->base - 1);
    }
    return &table->buckets[at];
}

static void push(struct ms_hash_node **bucket, struct ms_hash_node *node)
{
    *node = (struct ms_hash_node){.next = *bucket};
    if (node->next != NULL) {
        node->next->prev = node;
    }
    *bucket = node;
}

static int allocate_buckets(struct ms_hash_table *table, size_t wanted)
{
    size_t count = BUCKETS_MIN;

    assert(table->buckets == NULL);
    while (count < wanted) {
        count *= 2;
    }
    table->buckets = calloc(count, sizeof(struct ms_hash_node *));
    if (table->buckets == NULL) {
        return MS_ENOMEM;
    }
    table->capacity = count;
    table->base = count;
    return MS_OK;
}

int ms_hash_table_reserve(struct ms_hash_table *table, size_t count)
{
    table->is_reserved = true;
    return allocate_buckets(table, count);
}

/*
 * Grows the table by one bucket, by splitting the bucket at index table->split in two. If
 * allocation fails, the table keeps working with longer chains.
 */
static void grow(struct ms_hash_table *table)
{
    const size_t fresh = table->base + table->split;
    struct ms_hash_node *node;

    if (MS_ARRAY_RESERVE(&table->buckets, &table->capacity, fresh + 1) != MS_OK) {
        return;
    }
    node = table->buckets[table->split];
    table->buckets[table->split] = NULL;
    table->buckets[fresh] = NULL;
    if (++table->split == table->base) {
        table->base *= 2;
        table->split = 0;
    }
    while (node != NULL) {
        struct ms_hash_node *next = node->next;

        push(bucket_of(table, table->hash_of(table, node)), node);
        node = next;
    }
}

int ms_hash_table_add(struct ms_hash_table *table, struct ms_hash_node *node)
{
    if (table->buckets == NULL && allocate_buckets(table, BUCKETS_MIN) != MS_OK) {
        return MS_ENOMEM;
    }
    if (table->count >= table->base + table->split) {
        grow(table);
    }
    push(bucket_of(table, table->hash_of(table, node)), node);
    table->count++;
    return MS_OK;
}

void ms_hash_table_remove(struct ms_hash_table *table, struct ms_hash_node *node)
{
    if (node->prev != NULL) {
        node->prev->next = node->next;
    } else {
        *bucket_of(table, table->hash_of(table, node)) = node->next;
    }
    if (node->next != NULL) {
        node->next->prev = node->prev;
    }
    if (--table->count == 0 && !table->is_reserved) {
        /* The table is now empty, so free its bucket array, which may be large. */
        ms_hash_table_fini(table);
    }
}

struct ms_hash_node *ms_hash_table_find(const struct ms_hash_table *table, uint64_t hash)
{
    return table->count > 0 ? *bucket_of(table, hash) : NULL;
}

void ms_hash_table_each(const struct ms_hash_table *table,
                        void (*visit)(void *ctx, struct ms_hash_node *node), void *ctx)
{
    for (size_t i = 0; i < table->base + table->split; i++) {
        for (struct ms_hash_node *node = table->buckets[i], *next; node != NULL; node = next) {
            next = node->next;
            visit(ctx, node);
        }
    }
}

uint64_t ms_hash_of_id(const struct ms_hash_table *table, const struct ms_hash_node *node)
{
    return ms_hash_table_hash(table, &((const struct ms_id_node *)node)->id, sizeof(uint64_t));
}

uint64_t ms_hash_of_sequential_id(const struct ms_hash_table *table,
                                  const struct ms_hash_node *node)
{
    /* Fibonacci hashing (Knuth, TAOCP, section 6.4) also spreads ids that have a common stride. */
    (void)table;
    return ((const struct ms_id_node *)node)->id * UINT64_C(0x9e3779b97f4a7c15) >> 32;
}

struct ms_id_node *ms_hash_table_find_id(const struct ms_hash_table *table, uint64_t id)
{
    const struct ms_id_node wanted = {.id = id};
    struct ms_hash_node *node = ms_hash_table_find(table, table->hash_of(table, &wanted.link));

    while (node != NULL && ((struct ms_id_node *)node)->id != id) {
        node = node->next;
    }
    return (struct ms_id_node *)node;
}
