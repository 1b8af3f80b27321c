/*
 * Layout of the key-value state in RocksDB.
 *
 * There are five column families. Numbers in keys are big-endian, so that they sort correctly as
 * bytes. Numbers in values are little-endian. "sub" is the sub-revision.
 *
 *   meta       "meta" -> the meta record; "conf" -> the encoded cluster configuration;
 *              "batch", number (8) -> one part of a large batch (see staging.c);
 *              "separation" -> the progress of the conversion (see conversion.c)
 *   versions   key, revision, sub -> one version of a key (newest version first)
 *   history    revision, sub -> the key that changed
 *   records    name -> metadata record
 *   default    revision, sub -> a large user value (called the values column family)
 *
 *   meta record      0  4  layout version (1)
 *                    4  4  1 if complete; 0 (unusable) while a snapshot is being installed;
 *                          2 if complete once the stored parts have been published
 *                    8  8  applied index
 *                   16  8  term of the applied index
 *                   24  8  revision
 *                   32  8  compact revision
 *                   40  8  number of live keys
 *                   48  8  revision up to which physical compaction is complete
 *
 *   key in versions  0  .  the user key, with each 00 byte escaped as 00 ff
 *                    .  2  terminator 00 01
 *                    .  8  revision, with all bits inverted
 *                    .  4  sub, with all bits inverted
 *   value            0  1  0; 1 for a tombstone (which has no further fields); 2 if the user value
 *                          is separated, which means that it is in the values column family
 *                    1  8  create revision
 *                    9  8  version
 *                   17  8  lease
 *                   25  .  the user value, or its length (4) if it is separated
 *
 *   key in history   0  8  revision
 *                    8  4  sub
 *   value            0  1  flags: 1 = tombstone, 2 = the previous version is unknown,
 *                          4 = the previous version is too small to be separated
 *                    1  8  revision of the key's previous version, or 0 if there was none
 *                    9  4  sub of the key's previous version
 *                   13  .  the user key
 *
 * The terminator 00 01 sorts before any continuation of a key (00 ff, or a byte from 01 up).
 * Encoded keys therefore sort like user keys, and no encoded key is a prefix of another.
 *
 * Separated values and history flag 4 are written only from cluster version 3 on. The values are in
 * RocksDB's default column family, which every database has, and the layout version is unchanged.
 *
 * A row in versions is overwritten only to separate its value. Otherwise, only the meta and records
 * column families are updated in place.
 */
#ifndef METASTORE_STORAGED_ENGINE_ROCKS_LAYOUT_H
#define METASTORE_STORAGED_ENGINE_ROCKS_LAYOUT_H

#include <stddef.h>
#include <stdint.h>

#include "common/kv/command.h"
#include "common/kv/kv.h"

enum rocks_layout_cf {
    ROCKS_LAYOUT_VALUES,
    ROCKS_LAYOUT_META,
    ROCKS_LAYOUT_VERSIONS,
    ROCKS_LAYOUT_HISTORY,
    ROCKS_LAYOUT_RECORDS,
    ROCKS_LAYOUT_CF_COUNT,
};

#define ROCKS_LAYOUT_VERSION        1
#define ROCKS_LAYOUT_META_KEY       "meta"
#define ROCKS_LAYOUT_CONF_KEY       "conf"
#define ROCKS_LAYOUT_SEPARATION_KEY "separation"
#define ROCKS_LAYOUT_PART_PREFIX    "batch"
#define ROCKS_LAYOUT_META_BYTES     56

#define ROCKS_LAYOUT_REV_BYTES    12
#define ROCKS_LAYOUT_END_BYTES    2
#define ROCKS_LAYOUT_HEADER_BYTES 25
#define ROCKS_LAYOUT_KEY_BYTES_MAX \
    (2 * MS_KEY_BYTES_MAX + ROCKS_LAYOUT_END_BYTES + ROCKS_LAYOUT_REV_BYTES)

/*
 * Length of a row in the versions column family if its user value is stored in the values column
 * family instead.
 */
#define ROCKS_LAYOUT_REFERENCE_BYTES (ROCKS_LAYOUT_HEADER_BYTES + 4)

/*
 * User values of at least this size are separated: they are stored in the values column family.
 * Smaller values stay in their rows, because scanning past them is cheaper than an extra lookup.
 * Never change this limit, because decoding and physical compaction assume it for existing rows.
 */
#define ROCKS_LAYOUT_LARGE_BYTES 1024

struct rocks_layout_meta {
    struct ms_store_meta meta;
    uint64_t compacted_to;
    bool complete;
    /*
     * True while a large commit is being written in several parts, some of which may not have taken
     * effect yet (see staging.c).
     */
    bool is_publishing;
};

/* An encoded key of the versions column family, with or without the revision suffix. */
struct rocks_layout_key {
    size_t prefix_bytes; /* Length of the encoded key without the revision suffix. */
    uint8_t data[ROCKS_LAYOUT_KEY_BYTES_MAX];
};

/* Encodes the meta record into `dst`. */
void rocks_layout_encode_meta(const struct rocks_layout_meta *meta,
                              uint8_t dst[ROCKS_LAYOUT_META_BYTES]);

/* Decodes the meta record. Returns MS_ECORRUPT if it is malformed or has another layout version. */
int rocks_layout_decode_meta(const uint8_t *src, size_t bytes, struct rocks_layout_meta *out);

/*
 * Encodes `key` without a terminator. The result is a prefix of the encoding of every key that
 * starts with `key`.
 */
void rocks_layout_escape_key(struct rocks_layout_key *dst, const uint8_t *key, size_t key_bytes);

/* Encodes `key` with its terminator. key_bytes must not exceed MS_KEY_BYTES_MAX. */
void rocks_layout_set_key(struct rocks_layout_key *dst, const uint8_t *key, size_t key_bytes);

/* Sets the revision suffix of a key encoded by rocks_layout_set_key(). May be called repeatedly. */
void rocks_layout_set_rev(struct rocks_layout_key *dst, uint64_t revision, uint32_t sub);

/*
 * Modifies an encoded key so that it sorts after every version of that key and before all greater
 * keys.
 */
void rocks_layout_skip_key(struct rocks_layout_key *dst);

/*
 * Returns the length of an encoded key, including the suffix that holds the revision and
 * sub-revision.
 */
static inline size_t rocks_layout_bytes(const struct rocks_layout_key *key)
{
    return key->prefix_bytes + ROCKS_LAYOUT_REV_BYTES;
}

/*
 * Decodes the user key from a key of the versions column family. `dst` must hold MS_KEY_BYTES_MAX
 * bytes. Returns MS_ECORRUPT if the key is malformed.
 */
int rocks_layout_split(const uint8_t *src, size_t bytes, uint8_t *dst, size_t *key_bytes);

/*
 * Decodes the revision and sub-revision from a key of the versions column family. Returns
 * MS_ECORRUPT if the key is too short.
 */
int rocks_layout_rev_of(const uint8_t *src, size_t bytes, uint64_t *revision, uint32_t *sub);

/* Encodes the header of a value in the versions column family, and returns the header's length. */
size_t rocks_layout_encode_header(const struct ms_kv *kv, bool tombstone,
                                  uint8_t dst[ROCKS_LAYOUT_HEADER_BYTES]);

/*
 * Encodes a row of the versions column family for a user value that is stored in the values column
 * family. The row contains only the header and the value's length.
 */
void rocks_layout_encode_reference(const struct ms_kv *kv,
                                   uint8_t dst[ROCKS_LAYOUT_REFERENCE_BYTES]);

/*
 * Returns true if the value of the decoded version `kv` is stored in the values column family and
 * has not been read yet.
 */
static inline bool rocks_layout_is_separated(const struct ms_kv *kv)
{
    return kv->value == NULL && kv->value_bytes > 0;
}

/*
 * Decodes a value of the versions column family. The key and mod revision of *out are not filled
 * in. If the user value is stored in the values column family, out->value is NULL, but
 * out->value_bytes is still set. Returns MS_ECORRUPT if the value is malformed.
 */
int rocks_layout_decode_version(const uint8_t *src, size_t bytes, struct ms_kv *out,
                                bool *tombstone);

/*
 * Header of a value in the history column family. It holds the tombstone flag and a reference to
 * the key's previous version.
 */
struct rocks_layout_prev {
    bool tombstone;
    bool is_known; /* False if the previous version is unknown. `revision` and `sub` are then 0. */
    bool is_small; /* True if the previous version's value is known to be stored inline. */
    uint64_t revision; /* Revision of the key's previous version, or 0 if there was none. */
    uint32_t sub;
};
#define ROCKS_LAYOUT_PREV_BYTES 13

/* Encodes the header of a history value into `dst`. */
void rocks_layout_encode_prev(const struct rocks_layout_prev *prev,
                              uint8_t dst[ROCKS_LAYOUT_PREV_BYTES]);
/*
 * Decodes a history value. *key points into `src`. Returns MS_ECORRUPT if the value is malformed.
 */
int rocks_layout_decode_prev(const uint8_t *src, size_t bytes, struct rocks_layout_prev *out,
                             const uint8_t **key, size_t *key_bytes);

/* Encodes a key of the history or values column family into `dst`. */
void rocks_layout_history_key(uint64_t revision, uint32_t sub, uint8_t dst[ROCKS_LAYOUT_REV_BYTES]);

/* Decodes a key of the history column family. Returns MS_ECORRUPT if the length is wrong. */
int rocks_layout_decode_history_key(const uint8_t *src, size_t bytes, uint64_t *revision,
                                    uint32_t *sub);

/*
 * Compares `a` and `b` like memcmp(), up to the length of the shorter string. Returns 0 if either
 * string is a prefix of the other.
 */
int rocks_layout_compare(const uint8_t *a, size_t a_bytes, const uint8_t *b, size_t b_bytes);

#endif
