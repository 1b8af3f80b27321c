/*
 * On-disk format of a WAL segment, with its encoders and decoders. This module does no I/O.
 *
 * A segment is a file of fixed size. The first block holds the segment header. Batches follow, each
 * starting at a block boundary. A batch consists of a header, a payload of records, and zeros up to
 * the next block. A record consists of a header, a body, and zeros up to a multiple of 8 bytes. The
 * wire_*() functions in format.c list the fields.
 *
 * Checksums are XXH3-64. Batch checksums are seeded with the segment's salt, so stale data in a
 * recycled file is never mistaken for a valid batch. Each batch is written with one write and one
 * sync. The zero padding after the payload is not checked.
 *
 * The first batch of a segment contains only a SUMMARY record. That record summarizes all
 * earlier segments, so startup has to read only the last segment in full.
 *
 * Records take effect in log order. ENTRY replaces the entry at its index and truncates all later
 * entries. COMPACT removes the entries up to its index. RESET removes all entries and restarts the
 * log after its index. SNAPSHOT, COMPACT and RESET are called position records, because their body
 * is a log position (index and term).
 */
#ifndef METASTORE_STORAGED_LOG_WAL_FORMAT_H
#define METASTORE_STORAGED_LOG_WAL_FORMAT_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/disk/io.h"
#include "storaged/log/store.h"

#define WAL_FORMAT              1
#define WAL_BLOCK_BYTES         DISK_BLOCK_BYTES
#define WAL_BATCH_HEADER_BYTES  32u
#define WAL_RECORD_HEADER_BYTES 8u
#define WAL_ENTRY_BYTES         24u

struct wal_header {
    uint64_t sequence;
    uint64_t salt;
    uint64_t size_bytes;
    /*
     * True if the file was reused from an older segment, so that stale data may follow the last
     * batch.
     */
    bool recycled;
};

enum wal_record_type {
    WAL_RECORD_SUMMARY = 1,
    WAL_RECORD_ENTRY = 2,
    WAL_RECORD_HARD_STATE = 3,
    WAL_RECORD_CONF = 4,
    WAL_RECORD_SNAPSHOT = 5,
    WAL_RECORD_COMPACT = 6,
    WAL_RECORD_RESET = 7,
};

/* Body of a SUMMARY record. */
struct wal_segment_summary {
    /* Sequence number of the previous segment, or 0 if there is none. */
    uint64_t previous_sequence;
    uint64_t previous_end; /* Offset after the last batch of the previous segment. */
    /*
     * Lowest log index of any entry in the previous segment, or 0 if that segment has no entries.
     */
    raft_index previous_lowest;
    uint64_t previous_confs; /* Number of CONF records in the previous segment. */
    /*
     * State of the Raft log (index range, hard state and snapshot) at the end of the previous
     * segment.
     */
    struct log_state state;
};

struct wal_conf {
    raft_index index;
    const uint8_t *data;
    size_t data_bytes;
};

struct wal_position {
    raft_index index;
    raft_term term;
};

/* A decoded WAL record. Its pointers refer to the payload of the batch that contains the record. */
struct wal_record {
    enum wal_record_type type;
    union {
        struct wal_segment_summary summary;
        struct log_entry entry;
        struct ms_hard_state hard_state;
        struct wal_conf conf;
        struct wal_position position; /* Body of SNAPSHOT, COMPACT and RESET records. */
    };
};

/* Rounds len_bytes up to a multiple of WAL_BLOCK_BYTES. */
static inline uint64_t wal_round_to_blocks(uint64_t len_bytes)
{
    return (len_bytes + WAL_BLOCK_BYTES - 1) / WAL_BLOCK_BYTES * WAL_BLOCK_BYTES;
}

/* Returns the size of a record, including header and padding, whose body has body_bytes bytes. */
static inline size_t wal_record_bytes(size_t body_bytes)
{
    return WAL_RECORD_HEADER_BYTES + (body_bytes + 7) / 8 * 8;
}

/* Encodes a segment header into `block`, which must be WAL_BLOCK_BYTES long. */
void wal_header_encode(const struct wal_header *header, uint8_t *block);

/*
 * Decodes a segment header. Returns MS_EINVAL if the block is not a segment header or has an
 * unsupported format version, and MS_ECORRUPT if the header is corrupt. The message in `err` does
 * not include the file name.
 */
int wal_header_decode(const uint8_t *block, struct wal_header *out, struct ms_err *err);

/* Returns the salt field of a segment header, without verifying the header. */
uint64_t wal_header_salt(const uint8_t *block);

/*
 * Encodes a SUMMARY record at `dst` and returns its size. Like all wal_put_*() functions, this
 * requires wal_record_bytes(body size) bytes at `dst`.
 */
size_t wal_put_summary(uint8_t *dst, const struct wal_segment_summary *summary);

/* Encodes an ENTRY record at `dst` and returns its size. */
size_t wal_put_entry(uint8_t *dst, const struct log_entry *entry) __attribute__((nonnull));

/* Encodes a HARD_STATE record at `dst` and returns its size. */
size_t wal_put_hard_state(uint8_t *dst, const struct ms_hard_state *hard_state)
    __attribute__((nonnull));

/* Encodes a CONF record at `dst` and returns its size. */
size_t wal_put_conf(uint8_t *dst, raft_index index, const uint8_t *conf, size_t conf_bytes);

/* Encodes a SNAPSHOT, COMPACT or RESET record at `dst` and returns its size. */
size_t wal_put_position(uint8_t *dst, enum wal_record_type type, raft_index index, raft_term term);

/*
 * Completes a batch whose payload starts at batch + WAL_BATCH_HEADER_BYTES: writes the header and
 * checksum, and pads the last block with zeros. Returns the padded length in bytes. The buffer must
 * be at least that long.
 */
size_t wal_batch_finish(uint8_t *batch, size_t payload_bytes, const struct wal_header *segment,
                        uint64_t number) __attribute__((nonnull));

/*
 * Returns true if the WAL_BATCH_HEADER_BYTES bytes at `start` look like a batch header of this
 * segment. In that case, stores the batch's number and its length, including the header. The caller
 * must still verify the checksum with wal_batch_valid().
 */
bool wal_batch_peek(const uint8_t *start, const struct wal_header *segment, uint64_t *number,
                    size_t *len_bytes);

/*
 * Returns true if the bytes at `start` look like the header of batch `number` of this segment, even
 * if one of its fields is corrupt. A header from an earlier use of the file does not.
 */
bool wal_batch_resembles(const uint8_t *start, const struct wal_header *segment, uint64_t number);

/*
 * Returns true if the batch's checksum is correct. len_bytes is the length of header plus payload.
 */
bool wal_batch_valid(const uint8_t *batch, size_t len_bytes, const struct wal_header *segment);

/*
 * Returns true if the checksum of an invalid batch is correct for the length that its records have,
 * so that only its length field is corrupt. Reads at most max_bytes, which must include the header.
 * Modifies that field, and then restores it.
 */
bool wal_batch_has_wrong_length(uint8_t *batch, size_t max_bytes, const struct wal_header *segment);

/*
 * Decodes the record at *offset in a batch's payload and advances *offset past the record. Returns
 * MS_ENOENT at the end of the payload, and MS_ECORRUPT for an unknown or malformed record.
 */
int wal_record_next(const uint8_t *payload, size_t payload_bytes, size_t *offset,
                    struct wal_record *out);

#endif
