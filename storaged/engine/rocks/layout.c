/*
 * Encodes and decodes the RocksDB engine's keys and values. The format is documented in layout.h.
 */
#include "storaged/engine/rocks/layout.h"

#include <assert.h>
#include <string.h>

#include "common/base/be.h"
#include "common/base/err.h"
#include "common/base/le.h"

/* In an encoded user key, this byte is inserted after each 00 byte of the original key. */
#define ESCAPED   0xff
#define END       0x01
#define AFTER_END 0x02

/*
 * Value of the meta record's second field while a large batch is committed but not yet fully
 * written. The batch is stored in parts, some of which may still have to be executed (see
 * staging.c).
 */
#define PUBLISHING 2

/*
 * Values of the first byte of a row in the versions column family. Rows in the history column
 * family also use TOMBSTONE, as a flag bit.
 */
#define INLINE    0
#define TOMBSTONE 1
#define SEPARATED 2

/* Flags of a row in the history column family. */
#define UNKNOWN_PREV 2
#define SMALL_PREV   4

void rocks_layout_encode_meta(const struct rocks_layout_meta *meta,
                              uint8_t dst[ROCKS_LAYOUT_META_BYTES])
{
    ms_le_put_u32(dst, ROCKS_LAYOUT_VERSION);
    ms_le_put_u32(dst + 4, meta->is_publishing ? PUBLISHING : meta->complete);
    ms_le_put_u64(dst + 8, meta->meta.applied);
    ms_le_put_u64(dst + 16, meta->meta.applied_term);
    ms_le_put_u64(dst + 24, meta->meta.revision);
    ms_le_put_u64(dst + 32, meta->meta.compact_revision);
    ms_le_put_u64(dst + 40, meta->meta.keys);
    ms_le_put_u64(dst + 48, meta->compacted_to);
}

int rocks_layout_decode_meta(const uint8_t *src, size_t bytes, struct rocks_layout_meta *out)
{
    if (bytes != ROCKS_LAYOUT_META_BYTES || ms_le_get_u32(src) != ROCKS_LAYOUT_VERSION ||
        ms_le_get_u32(src + 4) > PUBLISHING) {
        return MS_ECORRUPT;
    }
    *out = (struct rocks_layout_meta){
        .complete = ms_le_get_u32(src + 4) != 0,
        .is_publishing = ms_le_get_u32(src + 4) == PUBLISHING,
        .meta = {.applied = ms_le_get_u64(src + 8),
                 .applied_term = ms_le_get_u64(src + 16),
                 .revision = ms_le_get_u64(src + 24),
                 .compact_revision = ms_le_get_u64(src + 32),
                 .keys = ms_le_get_u64(src + 40)},
        .compacted_to = ms_le_get_u64(src + 48),
    };
    return MS_OK;
}

void rocks_layout_escape_key(struct rocks_layout_key *dst, const uint8_t *key, size_t key_bytes)
{
    uint8_t *at = dst->data;

    assert(key_bytes <= MS_KEY_BYTES_MAX);
    if (key_bytes > 0 && memchr(key, 0, key_bytes) == NULL) {
        memcpy(at, key, key_bytes);
        dst->prefix_bytes = key_bytes;
        return;
    }
    for (size_t i = 0; i < key_bytes; i++) {
        *at++ = key[i];
        if (key[i] == 0) {
            *at++ = ESCAPED;
        }
    }
    dst->prefix_bytes = (size_t)(at - dst->data);
}

void rocks_layout_set_key(struct rocks_layout_key *dst, const uint8_t *key, size_t key_bytes)
{
    rocks_layout_escape_key(dst, key, key_bytes);
    dst->data[dst->prefix_bytes++] = 0;
    dst->data[dst->prefix_bytes++] = END;
}

void rocks_layout_set_rev(struct rocks_layout_key *dst, uint64_t revision, uint32_t sub)
{
    ms_be_put_u64(dst->data + dst->prefix_bytes, ~revision);
    ms_be_put_u32(dst->data + dst->prefix_bytes + 8, ~sub);
}

void rocks_layout_skip_key(struct rocks_layout_key *dst)
{
    assert(dst->prefix_bytes >= ROCKS_LAYOUT_END_BYTES);
    dst->data[dst->prefix_bytes - 1] = AFTER_END;
}

int rocks_layout_rev_of(const uint8_t *src, size_t bytes, uint64_t *revision, uint32_t *sub)
{
    if (bytes < ROCKS_LAYOUT_END_BYTES + ROCKS_LAYOUT_REV_BYTES) {
        return MS_ECORRUPT;
    }
    *revision = ~ms_be_get_u64(src + bytes - ROCKS_LAYOUT_REV_BYTES);
    *sub = ~ms_be_get_u32(src + bytes - ROCKS_LAYOUT_REV_BYTES + 8);
    return MS_OK;
}

int rocks_layout_split(const uint8_t *src, size_t bytes, uint8_t *dst, size_t *key_bytes)
{
    size_t end = bytes - ROCKS_LAYOUT_REV_BYTES - ROCKS_LAYOUT_END_BYTES;
    size_t written = 0;

    if (bytes < ROCKS_LAYOUT_REV_BYTES + ROCKS_LAYOUT_END_BYTES || src[end] != 0 ||
        src[end + 1] != END) {
        return MS_ECORRUPT;
    }
    if (end > 0 && end <= MS_KEY_BYTES_MAX && memchr(src, 0, end) == NULL) {
        /*
         * Fast path for the common case of a key without escaped bytes. Speed matters, because a
         * scan decodes every key.
         */
        memcpy(dst, src, end);
        *key_bytes = end;
        return MS_OK;
    }
    for (size_t i = 0; i < end; i++) {
        if (written == MS_KEY_BYTES_MAX) {
            return MS_ECORRUPT;
        }
        dst[written++] = src[i];
        if (src[i] == 0 && (++i == end || src[i] != ESCAPED)) {
            return MS_ECORRUPT;
        }
    }
    *key_bytes = written;
    return written > 0 ? MS_OK : MS_ECORRUPT;
}

size_t rocks_layout_encode_header(const struct ms_kv *kv, bool tombstone,
                                  uint8_t dst[ROCKS_LAYOUT_HEADER_BYTES])
{
    dst[0] = tombstone ? TOMBSTONE : INLINE;
    if (tombstone) {
        return 1;
    }
    ms_le_put_u64(dst + 1, kv->create_revision);
    ms_le_put_u64(dst + 9, kv->version);
    ms_le_put_u64(dst + 17, kv->lease);
    return ROCKS_LAYOUT_HEADER_BYTES;
}

void rocks_layout_encode_reference(const struct ms_kv *kv,
                                   uint8_t dst[ROCKS_LAYOUT_REFERENCE_BYTES])
{
    assert(kv->value_bytes >= ROCKS_LAYOUT_LARGE_BYTES && kv->value_bytes <= UINT32_MAX);
    (void)rocks_layout_encode_header(kv, false, dst);
    dst[0] = SEPARATED;
    ms_le_put_u32(dst + ROCKS_LAYOUT_HEADER_BYTES, (uint32_t)kv->value_bytes);
}

int rocks_layout_decode_version(const uint8_t *src, size_t bytes, struct ms_kv *out,
                                bool *tombstone)
{
    if (bytes == 1 && src[0] == TOMBSTONE) {
        *out = (struct ms_kv){0};
        *tombstone = true;
        return MS_OK;
    }
    if (bytes < ROCKS_LAYOUT_HEADER_BYTES || (src[0] != INLINE && src[0] != SEPARATED)) {
        return MS_ECORRUPT;
    }
    *out = (struct ms_kv){
        .value = src + ROCKS_LAYOUT_HEADER_BYTES,
        .value_bytes = bytes - ROCKS_LAYOUT_HEADER_BYTES,
        .create_revision = ms_le_get_u64(src + 1),
        .version = ms_le_get_u64(src + 9),
        .lease = ms_le_get_u64(src + 17),
    };
    *tombstone = false;
    if (src[0] == SEPARATED) {
        if (bytes != ROCKS_LAYOUT_REFERENCE_BYTES) {
            return MS_ECORRUPT;
        }
        out->value = NULL;
        out->value_bytes = ms_le_get_u32(src + ROCKS_LAYOUT_HEADER_BYTES);
        return out->value_bytes >= ROCKS_LAYOUT_LARGE_BYTES ? MS_OK : MS_ECORRUPT;
    }
    return MS_OK;
}

void rocks_layout_encode_prev(const struct rocks_layout_prev *prev,
                              uint8_t dst[ROCKS_LAYOUT_PREV_BYTES])
{
    dst[0] = (uint8_t)((prev->tombstone ? TOMBSTONE : 0) | (prev->is_known ? 0 : UNKNOWN_PREV) |
                       (prev->is_small ? SMALL_PREV : 0));
    ms_le_put_u64(dst + 1, prev->is_known ? prev->revision : 0);
    ms_le_put_u32(dst + 9, prev->is_known ? prev->sub : 0);
}

int rocks_layout_decode_prev(const uint8_t *src, size_t bytes, struct rocks_layout_prev *out,
                             const uint8_t **key, size_t *key_bytes)
{
    if (bytes <= ROCKS_LAYOUT_PREV_BYTES || bytes - ROCKS_LAYOUT_PREV_BYTES > MS_KEY_BYTES_MAX ||
        src[0] > (TOMBSTONE | UNKNOWN_PREV | SMALL_PREV)) {
        return MS_ECORRUPT;
    }
    *out = (struct rocks_layout_prev){
        .tombstone = (src[0] & TOMBSTONE) != 0,
        .is_known = (src[0] & UNKNOWN_PREV) == 0,
        .is_small = (src[0] & SMALL_PREV) != 0,
        .revision = ms_le_get_u64(src + 1),
        .sub = ms_le_get_u32(src + 9),
    };
    *key = src + ROCKS_LAYOUT_PREV_BYTES;
    *key_bytes = bytes - ROCKS_LAYOUT_PREV_BYTES;
    return MS_OK;
}

void rocks_layout_history_key(uint64_t revision, uint32_t sub, uint8_t dst[ROCKS_LAYOUT_REV_BYTES])
{
    ms_be_put_u64(dst, revision);
    ms_be_put_u32(dst + 8, sub);
}

int rocks_layout_decode_history_key(const uint8_t *src, size_t bytes, uint64_t *revision,
                                    uint32_t *sub)
{
    if (bytes != ROCKS_LAYOUT_REV_BYTES) {
        return MS_ECORRUPT;
    }
    *revision = ms_be_get_u64(src);
    *sub = ms_be_get_u32(src + 8);
    return MS_OK;
}

int rocks_layout_compare(const uint8_t *a, size_t a_bytes, const uint8_t *b, size_t b_bytes)
{
    return memcmp(a, b, a_bytes < b_bytes ? a_bytes : b_bytes);
}
