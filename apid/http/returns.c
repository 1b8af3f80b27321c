#include "apid/http/returns.h"

#include <stdatomic.h>
#include <sys/param.h>

#include "common/base/clock.h"

/* The time in which a diverted client is expected to reconnect. */
#define RETURN_MS 1000

/* A bucket holds a count in its low bits, and above them the millisecond at which that expires. */
#define COUNT_BITS 16
#define COUNT_MAX  ((UINT64_C(1) << COUNT_BITS) - 1)

static uint64_t count_of(uint64_t word, struct ms_instant now)
{
    return now.ns / MS_CLOCK_NS_PER_MS < word >> COUNT_BITS ? word & COUNT_MAX : 0;
}

void http_returns_add(struct http_returns *returns, uint64_t hash, struct ms_instant now)
{
    _Atomic uint64_t *bucket = &returns->buckets[hash % HTTP_RETURN_BUCKETS];
    const uint64_t until_ms = now.ns / MS_CLOCK_NS_PER_MS + RETURN_MS;
    uint64_t word = atomic_load(bucket);
    uint64_t next;

    do {
        next = until_ms << COUNT_BITS | MIN(count_of(word, now) + 1, COUNT_MAX);
    } while (!atomic_compare_exchange_weak(bucket, &word, next));
}

bool http_returns_take(struct http_returns *returns, uint64_t hash, struct ms_instant now)
{
    _Atomic uint64_t *bucket = &returns->buckets[hash % HTTP_RETURN_BUCKETS];
    uint64_t word = atomic_load(bucket);

    while (count_of(word, now) > 0) {
        if (atomic_compare_exchange_weak(bucket, &word, word - 1)) {
            return true;
        }
    }
    return false;
}
