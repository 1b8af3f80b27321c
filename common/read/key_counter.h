/*
 * Counts the keys of a range without reading their values, and if possible without visiting them.
 *
 * The count can often be derived from a number that is already known:
 *
 *   - An earlier page has cached the count from a different start key (common/read/count_cache.h).
 *     Only the keys between that start key and the current one need to be counted.
 *   - The store knows its total number of keys. Only the keys outside the range need to be counted.
 *
 * It is not known in advance whether such an indirect count is faster than counting the range
 * directly. The counter therefore alternates between the two methods, until one of them finishes.
 */
#ifndef METASTORE_COMMON_READ_KEY_COUNTER_H
#define METASTORE_COMMON_READ_KEY_COUNTER_H

#include "common/read/count_cache.h"

struct ms_key_counter;

struct ms_key_counter_options {
    const struct ms_op *op; /* the range read; must stay valid until the counter is destroyed */
    struct ms_count_cache *cache; /* borrowed */
    /*
     * The part of the range that remains to be counted. Its start and end keys are borrowed until
     * the counter is destroyed.
     */
    struct ms_scan rest;
    uint64_t counted; /* number of keys in the range that precede `rest` */
};

/* Creates a counter. Returns NULL if out of memory. */
struct ms_key_counter *ms_key_counter_create(const struct ms_key_counter_options *options);

/* Frees a counter, which may be NULL. */
void ms_key_counter_destroy(struct ms_key_counter *counter);

/*
 * Sets *keys to the number of keys in the whole range. Removes the cache entry that it used if an
 * earlier page of the same read probably stored that entry. Any error comes from `reader`. After
 * MS_EAGAIN, call this function again to resume.
 */
int ms_key_counter_run(struct ms_key_counter *counter, const struct ms_kv_reader *reader,
                       uint64_t *keys);

#endif
