/*
 * The Raft status is published under a sequence lock with one writer, many readers and two copies.
 * The lowest bit of the sequence number selects the published copy. The writer fills the other copy
 * and then increments the number. Readers therefore find a complete copy even if the writer is
 * preempted, stopped or killed during a write.
 *
 * The data is copied with atomic operations, because a plain copy would be a data race in C. The
 * writer uses release stores, so a reader that sees new data also sees the changed sequence number.
 * The reader uses acquire loads, so it reads the data before it rechecks the sequence number.
 * Fences are avoided, because ThreadSanitizer does not support them.
 */
#include "common/status/status_page.h"
#include "common/base/ascii.h"
#include "common/base/clock.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include <xxhash.h>

/*
 * Size of the status header, which is the part of struct ms_raft_status before members[]. Most
 * writes copy only the header.
 */
#define HEADER_BYTES offsetof(struct ms_raft_status, members)
#define HEADER_WORDS (HEADER_BYTES / sizeof(uint64_t))
#define STATUS_WORDS (sizeof(struct ms_raft_status) / sizeof(uint64_t))
static_assert(HEADER_BYTES % sizeof(uint64_t) == 0,
              "the status header must be a whole number of words");
static_assert(sizeof(struct ms_raft_status) % sizeof(uint64_t) == 0,
              "the status must be a whole number of words");

/*
 * A reader retries only if a write completed while it was copying. The limit protects it from a
 * faulty writer that never pauses.
 */
#define READ_TRIES_MAX 256

static_assert(offsetof(struct ms_status_page, raftd) == MS_ROLE_RAFTD * MS_ROLE_PART_BYTES &&
                  offsetof(struct ms_status_page, storaged) ==
                      MS_ROLE_STORAGED * MS_ROLE_PART_BYTES &&
                  offsetof(struct ms_status_page, apids) == MS_ROLE_APID * MS_ROLE_PART_BYTES &&
                  sizeof(struct ms_status_page) == MS_ROLE_PAGE_BYTES,
              "each role's fields must be in that role's part");

static const struct ms_role_page_kind kind = {"status", UINT64_C(0x4547415053544154)};

int ms_status_page_create(enum ms_role writer, int *out_fds, struct ms_status_page **out,
                          struct ms_err *err)
{
    void *page = NULL;
    const int rc = ms_role_page_create(&kind, writer, out_fds, &page, err);

    *out = page;
    return rc;
}

int ms_status_page_map(enum ms_role writer, const int fds[static MS_ROLE_COUNT],
                       struct ms_status_page **out, struct ms_err *err)
{
    void *page = NULL;
    const int rc = ms_role_page_map(&kind, writer, fds, &page, err);

    *out = page;
    return rc;
}

void ms_status_page_unmap(struct ms_status_page *page)
{
    ms_role_page_unmap(page);
}

enum ms_outage ms_status_page_outage(const struct ms_status_page *page)
{
    const uint64_t outage = ms_status_get(&page->apids[0].outage);

    return outage < MS_OUTAGE_COUNT ? (enum ms_outage)outage : MS_OUTAGE_NONE;
}

uint64_t ms_status_page_archive_lag_s(const struct ms_status_page *page)
{
    const struct ms_instant archived_at = {ms_status_get(&page->supervisor.archived_at_ns)};

    /* A time before the machine booted has wrapped around, which the subtraction undoes. */
    return ms_status_get(&page->supervisor.archive_interval_s) == 0
               ? 0
               : (ms_clock_now().ns - archived_at.ns) / MS_CLOCK_NS_PER_MS / 1000;
}

uint64_t ms_status_page_local_hold(const struct ms_status_page *page)
{
    uint64_t lowest = UINT64_MAX;

    for (size_t i = 0; i < MS_API_WORKERS_MAX; i++) {
        const uint64_t hold = ms_status_get_hold(&page->apids[i].hold);

        lowest = MIN(lowest, hold);
    }
    return lowest;
}

/* Publishes a struct of whole words, followed by a checksum that reveals a partial write. */
static inline void set_checked(struct ms_status_value *fields, const void *value, size_t len_bytes)
{
    for (size_t i = 0; i < len_bytes / sizeof(uint64_t); i++) {
        uint64_t word;

        memcpy(&word, (const uint8_t *)value + i * sizeof(word), sizeof(word));
        ms_status_set(&fields[i], word);
    }
    ms_status_set(&fields[len_bytes / sizeof(uint64_t)], XXH3_64bits(value, len_bytes));
}

/* Reads what set_checked() has published. Returns false if the copy is not consistent. */
static bool get_checked(const struct ms_status_value *fields, void *copy, size_t len_bytes)
{
    for (size_t i = 0; i < len_bytes / sizeof(uint64_t); i++) {
        const uint64_t word = ms_status_get(&fields[i]);

        memcpy((uint8_t *)copy + i * sizeof(word), &word, sizeof(word));
    }
    return ms_status_get(&fields[len_bytes / sizeof(uint64_t)]) == XXH3_64bits(copy, len_bytes);
}

void ms_status_page_set_running_hash(struct ms_status_page *page,
                                     const struct ms_running_hash *hash)
{
    set_checked(page->storaged.running_hash, hash, sizeof(*hash));
}

void ms_status_page_get_running_hash(const struct ms_status_page *page, struct ms_running_hash *out)
{
    struct ms_running_hash copy;

    if (get_checked(page->storaged.running_hash, &copy, sizeof(copy))) {
        *out = copy;
    }
}

void ms_status_page_set_slow_totals(struct ms_apid_status *apid,
                                    const struct ms_slow_totals *totals)
{
    set_checked(apid->slow_totals, totals, sizeof(*totals));
}

static void sanitize_source(struct ms_slow_source *source)
{
    source->client[MS_SLOW_NAME_BYTES - 1] = '\0';
    source->prefix[MS_SLOW_NAME_BYTES - 1] = '\0';
    ms_ascii_sanitize(source->client);
    ms_ascii_sanitize(source->prefix);
}

void ms_status_page_get_slow_totals(const struct ms_apid_status *apid, struct ms_slow_totals *out)
{
    struct ms_slow_totals copy;

    if (get_checked(apid->slow_totals, &copy, sizeof(copy))) {
        sanitize_source(&copy.source);
        sanitize_source(&copy.replay_source);
        *out = copy;
    }
}

/* Returns the size, in words, of the status header plus member_count members. */
static size_t whole_words(uint32_t member_count)
{
    size_t members = member_count < MS_STATUS_MEMBERS_MAX ? member_count : MS_STATUS_MEMBERS_MAX;

    return HEADER_WORDS + members * sizeof(struct ms_status_member) / sizeof(uint64_t);
}

/* Writes the first `count` words of `status` to the unpublished copy, and publishes that copy. */
static void publish(struct ms_status_page *page, const struct ms_raft_status *status, size_t count)
{
    const uint64_t next = atomic_load_explicit(&page->raftd.sequence, memory_order_relaxed) + 1;
    const uint8_t *from = (const uint8_t *)status;

    for (size_t i = 0; i < count; i++) {
        uint64_t word;

        memcpy(&word, from + i * sizeof(word), sizeof(word));
        atomic_store_explicit(&page->raftd.words[next & 1][i], word, memory_order_release);
    }
    atomic_store_explicit(&page->raftd.sequence, next, memory_order_release);
}

void ms_status_page_write(struct ms_status_page *page, const struct ms_raft_status *status,
                          bool members_changed)
{
    const size_t count = members_changed ? whole_words(status->member_count) : HEADER_WORDS;

    /*
     * Store the commit index before the rest of the status. No process may learn of a new commit
     * index before that index is visible in the status page.
     */
    if (status->commit > atomic_load_explicit(&page->raftd.commit, memory_order_relaxed)) {
        atomic_store_explicit(&page->raftd.commit, status->commit, memory_order_release);
    }
    publish(page, status, count);
    if (members_changed) {
        /* Both copies need the member list, because later writes copy only the header. */
        publish(page, status, count);
    }
}

void ms_status_page_expire_health(struct ms_status_page *page)
{
    const size_t word = offsetof(struct ms_raft_status, health_expires_ns) / sizeof(uint64_t);
    const uint64_t sequence = atomic_load_explicit(&page->raftd.sequence, memory_order_relaxed);

    /*
     * Changing a single word is atomic, so it is done in the published copy. The sequence number
     * advances by two, so that readers stay with that copy but refresh their caches.
     */
    atomic_store_explicit(&page->raftd.words[sequence & 1][word], 0, memory_order_release);
    (void)atomic_fetch_add_explicit(&page->raftd.sequence, 2, memory_order_release);
}

static uint32_t member_count_in(const uint64_t *header)
{
    uint32_t count;

    memcpy(&count, (const uint8_t *)header + offsetof(struct ms_raft_status, member_count),
           sizeof(count));
    return count;
}

/*
 * Limits the member count and NUL-terminates the strings in `status`, so that bad data from raftd
 * cannot cause an out-of-bounds access.
 */
static void make_safe(struct ms_raft_status *status, bool with_members)
{
    if (status->member_count > MS_STATUS_MEMBERS_MAX) {
        status->member_count = MS_STATUS_MEMBERS_MAX;
    }
    for (uint32_t i = 0; with_members && i < status->member_count; i++) {
        status->members[i].peer_url[MS_PEER_URL_BYTES - 1] = '\0';
        status->members[i].health.report.version[MS_RELEASE_VERSION_BYTES - 1] = '\0';
        status->members[i].name[MS_MEMBER_NAME_BYTES - 1] = '\0';
        status->members[i].client_urls[MS_CLIENT_URLS_BYTES - 1] = '\0';
        status->members[i].placement.zone[MS_ZONE_BYTES - 1] = '\0';
        status->members[i].health.report.placement.zone[MS_ZONE_BYTES - 1] = '\0';
    }
}

/* Not inlined, because its large stack frame would slow down ms_status_page_current(). */
__attribute__((noinline)) int ms_status_page_read(const struct ms_status_page *page,
                                                  bool with_members, struct ms_raft_status *out)
{
    for (int tries = 0; tries < READ_TRIES_MAX; tries++) {
        uint64_t words[STATUS_WORDS];
        uint64_t before = atomic_load_explicit(&page->raftd.sequence, memory_order_acquire);
        size_t count = HEADER_WORDS;

        for (size_t i = 0; i < count; i++) {
            words[i] =
                atomic_load_explicit(&page->raftd.words[before & 1][i], memory_order_acquire);
            if (with_members && i + 1 == HEADER_WORDS) {
                count = whole_words(member_count_in(words));
            }
        }
        if (atomic_load_explicit(&page->raftd.sequence, memory_order_relaxed) == before) {
            memcpy(out, words, count * sizeof(words[0]));
            make_safe(out, with_members);
            return MS_OK;
        }
    }
    return MS_EAGAIN;
}

const struct ms_raft_status *ms_status_page_current(const struct ms_status_page *page,
                                                    struct ms_status_cache *cache)
{
    const uint64_t sequence = atomic_load_explicit(&page->raftd.sequence, memory_order_acquire);

    if (sequence != cache->sequence) {
        /*
         * raftd may update the page after `sequence` was loaded. That is harmless: the next call
         * sees a different sequence number and copies the page again.
         */
        if (ms_status_page_read(page, false, &cache->status) != MS_OK) {
            return NULL;
        }
        cache->sequence = sequence;
    }
    return &cache->status;
}

raft_index ms_status_page_commit(const struct ms_status_page *page)
{
    return atomic_load_explicit(&page->raftd.commit, memory_order_acquire);
}

void ms_status_member_name(const struct ms_status_member *member,
                           char dst[static MS_MEMBER_NAME_BYTES])
{
    const size_t name_bytes = strnlen(member->name, sizeof(member->name));

    if (name_bytes > 0 && ms_member_name_is_valid(member->name, name_bytes)) {
        memcpy(dst, member->name, name_bytes + 1);
    } else if (member->client_urls[0] != '\0') {
        (void)snprintf(dst, MS_MEMBER_NAME_BYTES, "node%" PRIu64, member->id);
    } else {
        dst[0] = '\0';
    }
}
