#include "common/status/token_page.h"

#include <sys/mman.h>
#include <sys/param.h>

#include "common/base/wire.h"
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
        atomic_fetch_or_explicit(&page->used[bucket / 64], UINT64_C(1) << bucket % 64,
                                 memory_order_relaxed);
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

/* A token outside the page. */
struct record {
    size_t bucket;
    uint64_t word;
};

static MS_WIRE_INLINE void wire_record(struct ms_wire *wire, struct record *record)
{
    MS_WIRE_U16(wire, &record->bucket);
    MS_WIRE_U64(wire, &record->word);
    ms_wire_require(wire, record->bucket < MS_TOKEN_BUCKETS);
}

size_t ms_token_page_export(const struct ms_token_page *page, uint64_t now_ms, size_t *cursor,
                            uint8_t *dst, size_t dst_bytes)
{
    size_t slot = atomic_load(&page->changes) != 0 ? *cursor : MS_TOKEN_SLOTS;
    struct ms_wire wire = ms_wire_writer(dst, dst_bytes);

    for (; slot < MS_TOKEN_SLOTS && ms_wire_left_bytes(&wire) >= MS_TOKEN_RECORD_BYTES; slot++) {
        const size_t bucket = slot / MS_TOKEN_BUCKET_SLOTS;
        const uint64_t used = load(&page->used[bucket / 64]) >> bucket % 64;
        const uint64_t word = (used & 1) != 0 ? load(&page->slots[slot]) : 0;

        if (expiry_ms_of(word) > now_ms) {
            wire_record(&wire, &(struct record){bucket, word});
        } else if (used == 0) {
            slot |= 64 * MS_TOKEN_BUCKET_SLOTS - 1;
        } else if (word == 0) {
            slot |= MS_TOKEN_BUCKET_SLOTS - 1; /* A bucket fills from its start. */
        }
    }
    *cursor = slot;
    return wire.used_bytes;
}

bool ms_token_page_merge(struct ms_token_page *page, const uint8_t *records, size_t len_bytes)
{
    struct ms_wire check = ms_wire_reader(records, len_bytes);
    struct ms_wire wire = check;
    struct record record = {0};

    while (ms_wire_left_bytes(&check) > 0) {
        wire_record(&check, &record);
    }
    while (!check.has_failed && ms_wire_left_bytes(&wire) > 0) {
        wire_record(&wire, &record);
        store(page, record.bucket, record.word);
    }
    return !check.has_failed;
}
