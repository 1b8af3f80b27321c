#include "common/status/token_page.h"

#include <sys/mman.h>
#include <sys/param.h>

#include "common/base/le.h"
#include "common/os/shm.h"

/* The expiry time takes the low bits of a slot. They last until the year 2248. */
#define TIME_MASK ((UINT64_C(1) << 36) - 1)

#define MARGIN_MIN_MS 200
#define MARGIN_MAX_MS 30000

int ms_token_page_create(int *out_fd, struct ms_err *err)
{
    const uint64_t changes = 0;

    return ms_shm_create("metastore-tokens", sizeof(struct ms_token_page), &changes,
                         sizeof(changes), out_fd, err);
}

int ms_token_page_map(int fd, struct ms_token_page **out, struct ms_err *err)
{
    void *memory;

    MS_TRY(ms_shm_map(fd, sizeof(**out), true, &memory, err));
    *out = memory;
    return MS_OK;
}

void ms_token_page_unmap(struct ms_token_page *page)
{
    if (page != NULL) {
        (void)munmap(page, sizeof(*page));
    }
}

uint64_t ms_token_margin_ms(uint64_t ttl_ms)
{
    return MIN(MAX(ttl_ms / 16, MARGIN_MIN_MS), MARGIN_MAX_MS);
}

static uint64_t load(const _Atomic uint64_t *word)
{
    return atomic_load_explicit(word, memory_order_relaxed);
}

static bool has_same_tag(uint64_t a, uint64_t b)
{
    return ((a ^ b) & ~TIME_MASK) == 0;
}

static uint64_t expiry_ms_of(uint64_t word)
{
    return (word & TIME_MASK) * MS_TOKEN_RESOLUTION_MS;
}

uint64_t ms_token_page_expiry_ms(const struct ms_token_page *page, uint64_t id)
{
    const _Atomic uint64_t *slots = &page->slots[id % MS_TOKEN_BUCKETS * MS_TOKEN_BUCKET_SLOTS];
    uint64_t latest_ms = 0;

    if (load(&page->changes) == 0) {
        return 0;
    }
    /* Two processes that add a token at the same moment may each take a slot. */
    for (size_t i = 0; i < MS_TOKEN_BUCKET_SLOTS; i++) {
        const uint64_t word = load(&slots[i]);

        if (has_same_tag(word, id)) {
            latest_ms = MAX(latest_ms, expiry_ms_of(word));
        }
    }
    return latest_ms;
}

/* Stores `word` in the slot that has its tag, or else in the one that expires first. */
static void store(struct ms_token_page *page, size_t bucket, uint64_t word)
{
    _Atomic uint64_t *slots = &page->slots[bucket * MS_TOKEN_BUCKET_SLOTS];
    size_t chosen;
    uint64_t old;

    do {
        chosen = 0;
        old = load(&slots[0]);
        for (size_t i = 1; i < MS_TOKEN_BUCKET_SLOTS && !has_same_tag(old, word); i++) {
            const uint64_t other = load(&slots[i]);

            if (has_same_tag(other, word) || expiry_ms_of(other) < expiry_ms_of(old)) {
                chosen = i;
                old = other;
            }
        }
        if (expiry_ms_of(old) >= expiry_ms_of(word)) {
            return;
        }
    } while (!atomic_compare_exchange_strong_explicit(&slots[chosen], &old, word,
                                                      memory_order_relaxed, memory_order_relaxed));
    /* Whoever sees the new count must also see the slot. */
    atomic_fetch_add_explicit(&page->changes, 1, memory_order_release);
}

void ms_token_page_extend(struct ms_token_page *page, uint64_t id, uint64_t expiry_ms)
{
    const uint64_t time = howmany(expiry_ms, MS_TOKEN_RESOLUTION_MS);

    store(page, id % MS_TOKEN_BUCKETS, (id & ~TIME_MASK) | MIN(time, TIME_MASK));
}

size_t ms_token_page_export(const struct ms_token_page *page, uint64_t now_ms, size_t *cursor,
                            uint8_t *dst, size_t dst_bytes)
{
    size_t slot = atomic_load(&page->changes) != 0 ? *cursor : MS_TOKEN_SLOTS;
    size_t at = 0;

    for (; slot < MS_TOKEN_SLOTS && at + MS_TOKEN_RECORD_BYTES <= dst_bytes; slot++) {
        const uint64_t word = load(&page->slots[slot]);

        if (expiry_ms_of(word) > now_ms) {
            ms_le_put_u16(dst + at, (uint16_t)(slot / MS_TOKEN_BUCKET_SLOTS));
            ms_le_put_u64(dst + at + sizeof(uint16_t), word);
            at += MS_TOKEN_RECORD_BYTES;
        } else if (word == 0) {
            slot |= MS_TOKEN_BUCKET_SLOTS - 1; /* A bucket fills from its start. */
        }
    }
    *cursor = slot;
    return at;
}

bool ms_token_page_merge(struct ms_token_page *page, const uint8_t *records, size_t len_bytes)
{
    if (len_bytes % MS_TOKEN_RECORD_BYTES != 0) {
        return false;
    }
    for (size_t at = 0; at < len_bytes; at += MS_TOKEN_RECORD_BYTES) {
        if (ms_le_get_u16(records + at) >= MS_TOKEN_BUCKETS) {
            return false;
        }
    }
    for (size_t at = 0; at < len_bytes; at += MS_TOKEN_RECORD_BYTES) {
        store(page, ms_le_get_u16(records + at), ms_le_get_u64(records + at + sizeof(uint16_t)));
    }
    return true;
}
