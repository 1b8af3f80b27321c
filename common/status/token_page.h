/*
 * The token page: the extended expiry times of authentication tokens, in shared memory.
 *
 * A token contains its first expiry time, and use extends it. apid records each extension here.
 * raftd exchanges the page with the other members (raftd/reports/token_gossip.h), and the
 * supervisor saves it (supervisor/node/token_file.h). An expiry time only ever rises, so copies can
 * be merged in any order and any number of times. If an extension is lost, its client must log in
 * again.
 *
 * The page is a hash table without locks. A token's ID selects a bucket and supplies a tag. Each
 * slot is one atomic word, which holds the tag above the expiry time. No slot depends on another,
 * so all accesses are relaxed, and no contents can harm a reader. A full bucket drops the token
 * that expires first, which is unlikely with fewer than 50,000 extended tokens.
 */
#ifndef METASTORE_COMMON_STATUS_TOKEN_PAGE_H
#define METASTORE_COMMON_STATUS_TOKEN_PAGE_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

#define MS_TOKEN_BUCKETS      4096u
#define MS_TOKEN_BUCKET_SLOTS 32u
#define MS_TOKEN_SLOTS        ((size_t)MS_TOKEN_BUCKETS * MS_TOKEN_BUCKET_SLOTS)
#define MS_TOKEN_RECORD_BYTES 10u

/* The page rounds expiry times up to a multiple of this. */
#define MS_TOKEN_RESOLUTION_MS 128u

struct ms_token_page {
    /* The number of changes. While it is 0, nobody reads the slots, so they take no memory. */
    _Atomic uint64_t changes;
    /* One bit for each bucket, set before its first slot. An export reads only these buckets. */
    _Atomic uint64_t used[MS_TOKEN_BUCKETS / 64];
    _Atomic uint64_t slots[MS_TOKEN_SLOTS];
};

/* Creates an empty page. The caller owns *out_fd. Returns MS_ENOMEM or MS_EIO on failure. */
int ms_token_page_create(int *out_fd, struct ms_err *err);

/* Maps the page for reading and writing, as ms_shm_map() does. The caller keeps fd. */
int ms_token_page_map(int fd, struct ms_token_page **out, struct ms_err *err);

/* Unmaps the page. `page` may be NULL. */
void ms_token_page_unmap(struct ms_token_page *page);

/*
 * Returns the time that an extension may take to reach the other members and the disk, for tokens
 * that may be idle for ttl_ms. apid extends each token that much earlier than it must.
 */
uint64_t ms_token_margin_ms(uint64_t ttl_ms);

/* Returns the Unix time until which the token with this random ID was extended, or 0. */
uint64_t ms_token_page_expiry_ms(const struct ms_token_page *page, uint64_t id);

/* Extends a token to the Unix time expiry_ms, unless it already expires later. */
void ms_token_page_extend(struct ms_token_page *page, uint64_t id, uint64_t expiry_ms);

/*
 * Writes the records of the tokens that are valid at the Unix time now_ms to dst, and returns their
 * size. Starts at slot *cursor, and advances it. *cursor becomes MS_TOKEN_SLOTS if all records fit.
 */
size_t ms_token_page_export(const struct ms_token_page *page, uint64_t now_ms, size_t *cursor,
                            uint8_t *dst, size_t dst_bytes);

/* Merges records into the page. Returns false, and changes nothing, if any is malformed. */
bool ms_token_page_merge(struct ms_token_page *page, const uint8_t *records, size_t len_bytes);

#endif
