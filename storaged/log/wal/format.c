/*
 * Encodes and decodes WAL segments. The format is documented in format.h.
 */
#include "storaged/log/wal/format.h"

#include <assert.h>
#include <string.h>

#include <xxhash.h>

#include "common/base/le.h"
#include "storaged/disk/checksum.h"

#define WAL_SEGMENT_MAGIC    UINT64_C(0x4745534c4157534d) /* "MSWALSEG" */
#define WAL_BATCH_MAGIC      0x4257534du                  /* "MSWB" */
#define WAL_CHECKSUM_BYTES   8u
#define WAL_SUMMARY_BYTES    104u
#define WAL_HARD_STATE_BYTES 24u
#define WAL_CONF_BYTES       8u
#define WAL_POSITION_BYTES   16u

/* ---- segment headers ---- */

/* A segment header before validation. Its fields can be read even if the checksum is wrong. */
struct stored_header {
    uint64_t magic;
    uint32_t format;
    uint32_t recycled;
    struct wal_header header;
};

static void wire_header(struct ms_wire *wire, struct stored_header *stored)
{
    MS_WIRE_U64(wire, &stored->magic);
    MS_WIRE_U32(wire, &stored->format);
    MS_WIRE_U32(wire, &stored->recycled);
    MS_WIRE_U64(wire, &stored->header.sequence);
    MS_WIRE_U64(wire, &stored->header.salt);
    MS_WIRE_U64(wire, &stored->header.size_bytes);
    disk_wire_checksum(wire, 0);
    ms_wire_padding(wire, ms_wire_left_bytes(wire));
}

void wal_header_encode(const struct wal_header *header, uint8_t *block)
{
    struct stored_header stored = {WAL_SEGMENT_MAGIC, WAL_FORMAT, header->recycled, *header};
    struct ms_wire wire = ms_wire_writer(block, WAL_BLOCK_BYTES);

    wire_header(&wire, &stored);
}

int wal_header_decode(const uint8_t *block, struct wal_header *out, struct ms_err *err)
{
    struct ms_wire wire = ms_wire_reader(block, WAL_BLOCK_BYTES);
    struct stored_header stored = {0};
    const struct wal_header *header = &stored.header;

    wire_header(&wire, &stored);
    if (stored.magic != WAL_SEGMENT_MAGIC) {
        return ms_err_set(err, MS_EINVAL, 0, "not a log segment (offset 0)");
    }
    if (stored.format != WAL_FORMAT) {
        return ms_err_set(err, MS_EINVAL, 0, "unsupported log format version %u (expected %d)",
                          stored.format, WAL_FORMAT);
    }
    if (wire.has_failed) {
        return ms_err_set(err, MS_ECORRUPT, 0, "corrupt segment header (offset 0)");
    }
    if (stored.recycled > 1 || header->sequence == 0 || header->size_bytes % WAL_BLOCK_BYTES != 0 ||
        header->size_bytes < 2 * WAL_BLOCK_BYTES) {
        return ms_err_set(err, MS_ECORRUPT, 0, "invalid segment header (offset 0)");
    }
    *out = *header;
    out->recycled = stored.recycled == 1;
    return MS_OK;
}

uint64_t wal_header_salt(const uint8_t *block)
{
    struct ms_wire wire = ms_wire_reader(block, WAL_BLOCK_BYTES);
    struct stored_header stored = {0};

    wire_header(&wire, &stored);
    return stored.header.salt;
}

/* ---- batches ---- */

struct batch_header {
    uint32_t magic;
    uint32_t payload_bytes;
    uint64_t sequence; /* Sequence number of the segment. */
    uint64_t number;   /* Number of the batch in the log. */
};

static MS_WIRE_INLINE void wire_batch_header(struct ms_wire *wire, struct batch_header *header)
{
    ms_wire_skip(wire, WAL_CHECKSUM_BYTES); /* The checksum of the rest of the batch. */
    MS_WIRE_U32(wire, &header->magic);
    MS_WIRE_U32(wire, &header->payload_bytes);
    MS_WIRE_U64(wire, &header->sequence);
    MS_WIRE_U64(wire, &header->number);
}

static MS_WIRE_INLINE struct batch_header get_batch_header(const uint8_t *batch)
{
    struct ms_wire wire = ms_wire_reader(batch, WAL_BATCH_HEADER_BYTES);
    struct batch_header header;

    wire_batch_header(&wire, &header);
    return header;
}

static MS_WIRE_INLINE void put_batch_header(uint8_t *batch, struct batch_header header)
{
    struct ms_wire wire = ms_wire_writer(batch, WAL_BATCH_HEADER_BYTES);

    wire_batch_header(&wire, &header);
}

static uint64_t batch_checksum(const uint8_t *batch, size_t len_bytes, uint64_t salt)
{
    return XXH3_64bits_withSeed(batch + WAL_CHECKSUM_BYTES, len_bytes - WAL_CHECKSUM_BYTES, salt);
}

size_t wal_batch_finish(uint8_t *batch, size_t payload_bytes, const struct wal_header *segment,
                        uint64_t number)
{
    size_t len_bytes = WAL_BATCH_HEADER_BYTES + payload_bytes;
    size_t total = wal_round_to_blocks(len_bytes);

    assert(payload_bytes <= UINT32_MAX);
    put_batch_header(batch, (struct batch_header){WAL_BATCH_MAGIC, (uint32_t)payload_bytes,
                                                  segment->sequence, number});
    memset(batch + len_bytes, 0, total - len_bytes);
    ms_le_put_u64(batch, batch_checksum(batch, len_bytes, segment->salt));
    return total;
}

bool wal_batch_peek(const uint8_t *start, const struct wal_header *segment, uint64_t *number,
                    size_t *len_bytes)
{
    const struct batch_header header = get_batch_header(start);
    const uint64_t payload_bytes = header.payload_bytes;

    if (header.magic != WAL_BATCH_MAGIC || header.sequence != segment->sequence ||
        payload_bytes % 8 != 0 || payload_bytes == 0 || payload_bytes > segment->size_bytes) {
        return false;
    }
    *number = header.number;
    *len_bytes = WAL_BATCH_HEADER_BYTES + payload_bytes;
    return true;
}

bool wal_batch_resembles(const uint8_t *start, const struct wal_header *segment, uint64_t number)
{
    const struct batch_header header = get_batch_header(start);
    const int matches = (header.magic == WAL_BATCH_MAGIC) + (header.sequence == segment->sequence) +
                        (number != 0 && header.number == number);

    return matches >= 2;
}

bool wal_batch_valid(const uint8_t *batch, size_t len_bytes, const struct wal_header *segment)
{
    assert(len_bytes >= WAL_BATCH_HEADER_BYTES);
    return ms_le_get_u64(batch) == batch_checksum(batch, len_bytes, segment->salt);
}

bool wal_batch_has_wrong_length(uint8_t *batch, size_t max_bytes, const struct wal_header *segment)
{
    const struct batch_header stored = get_batch_header(batch);
    struct batch_header corrected = stored;
    size_t len_bytes = WAL_BATCH_HEADER_BYTES;
    struct wal_record record;
    bool is_valid;

    while (wal_record_next(batch, max_bytes, &len_bytes, &record) == MS_OK) {
    }
    corrected.payload_bytes = (uint32_t)(len_bytes - WAL_BATCH_HEADER_BYTES);
    put_batch_header(batch, corrected);
    is_valid = wal_batch_valid(batch, len_bytes, segment);
    put_batch_header(batch, stored);
    return is_valid;
}

/* ---- records ---- */

static MS_WIRE_INLINE void wire_record_header(struct ms_wire *wire, uint32_t *type,
                                              uint32_t *body_bytes)
{
    MS_WIRE_U32(wire, type);
    MS_WIRE_U32(wire, body_bytes);
}

static MS_WIRE_INLINE void wire_summary(struct ms_wire *wire, struct wal_segment_summary *summary)
{
    MS_WIRE_U64(wire, &summary->previous_sequence);
    MS_WIRE_U64(wire, &summary->previous_end);
    MS_WIRE_U64(wire, &summary->previous_lowest);
    MS_WIRE_U64(wire, &summary->previous_confs);
    log_wire_state(wire, &summary->state);
}

static MS_WIRE_INLINE void wire_entry(struct ms_wire *wire, struct log_entry *entry)
{
    size_t data_bytes = wire->is_reader ? 0 : entry->data_bytes;

    MS_WIRE_U64(wire, &entry->term);
    MS_WIRE_U64(wire, &entry->index);
    MS_WIRE_U32(wire, &entry->type);
    ms_wire_padding(wire, 4);
    ms_wire_rest(wire, &entry->data, &data_bytes);
    if (wire->is_reader) {
        entry->data_bytes = (uint32_t)data_bytes;
    }
    ms_wire_require(wire, entry->index > 0);
}

static MS_WIRE_INLINE void wire_conf(struct ms_wire *wire, struct wal_conf *conf)
{
    MS_WIRE_U64(wire, &conf->index);
    ms_wire_rest(wire, &conf->data, &conf->data_bytes);
    ms_wire_require(wire, conf->data_bytes <= LOG_STORE_CONF_BYTES_MAX);
}

static MS_WIRE_INLINE void wire_position(struct ms_wire *wire, struct wal_position *position)
{
    MS_WIRE_U64(wire, &position->index);
    MS_WIRE_U64(wire, &position->term);
}

/* Writes a record's header, zeros its padding, and returns a writer for its body. */
static MS_WIRE_INLINE struct ms_wire begin_record(uint8_t *dst, uint32_t type, size_t body_bytes)
{
    struct ms_wire wire = ms_wire_writer(dst, WAL_RECORD_HEADER_BYTES);
    uint32_t stored_bytes = (uint32_t)body_bytes;

    assert(body_bytes > 0 && body_bytes <= UINT32_MAX);
    memset(dst + wal_record_bytes(body_bytes) - 8, 0, 8);
    wire_record_header(&wire, &type, &stored_bytes);
    return ms_wire_writer(dst + wire.used_bytes, body_bytes);
}

size_t wal_put_summary(uint8_t *dst, const struct wal_segment_summary *summary)
{
    struct ms_wire body = begin_record(dst, WAL_RECORD_SUMMARY, WAL_SUMMARY_BYTES);

    wire_summary(&body, (struct wal_segment_summary *)summary);
    return wal_record_bytes(body.len_bytes);
}

size_t wal_put_entry(uint8_t *dst, const struct log_entry *entry)
{
    struct log_entry copy = *entry; /* A copy cannot alias `dst`, so no bounds check remains. */
    struct ms_wire body =
        begin_record(dst, WAL_RECORD_ENTRY, WAL_ENTRY_BYTES + (size_t)copy.data_bytes);

    wire_entry(&body, &copy);
    return wal_record_bytes(body.len_bytes);
}

size_t wal_put_hard_state(uint8_t *dst, const struct ms_hard_state *hard_state)
{
    struct ms_wire body = begin_record(dst, WAL_RECORD_HARD_STATE, WAL_HARD_STATE_BYTES);

    log_wire_hard_state(&body, (struct ms_hard_state *)hard_state);
    return wal_record_bytes(body.len_bytes);
}

size_t wal_put_conf(uint8_t *dst, raft_index index, const uint8_t *conf, size_t conf_bytes)
{
    struct ms_wire body = begin_record(dst, WAL_RECORD_CONF, WAL_CONF_BYTES + conf_bytes);

    wire_conf(&body, &(struct wal_conf){index, conf, conf_bytes});
    return wal_record_bytes(body.len_bytes);
}

size_t wal_put_position(uint8_t *dst, enum wal_record_type type, raft_index index, raft_term term)
{
    struct ms_wire body = begin_record(dst, type, WAL_POSITION_BYTES);

    assert(type == WAL_RECORD_SNAPSHOT || type == WAL_RECORD_COMPACT || type == WAL_RECORD_RESET);
    wire_position(&body, &(struct wal_position){index, term});
    return wal_record_bytes(body.len_bytes);
}

static bool decode_body(uint32_t type, const uint8_t *body, size_t body_bytes,
                        struct wal_record *out)
{
    struct ms_wire wire = ms_wire_reader(body, body_bytes);

    switch (type) {
    case WAL_RECORD_SUMMARY:
        out->summary.state.truncations = 0;
        wire_summary(&wire, &out->summary);
        break;
    case WAL_RECORD_ENTRY:
        wire_entry(&wire, &out->entry);
        break;
    case WAL_RECORD_HARD_STATE:
        log_wire_hard_state(&wire, &out->hard_state);
        break;
    case WAL_RECORD_CONF:
        wire_conf(&wire, &out->conf);
        break;
    case WAL_RECORD_SNAPSHOT:
    case WAL_RECORD_COMPACT:
    case WAL_RECORD_RESET:
        wire_position(&wire, &out->position);
        break;
    default: /* `type` was read from disk, and may have any value. */
        return false;
    }
    return ms_wire_is_complete(&wire);
}

int wal_record_next(const uint8_t *payload, size_t payload_bytes, size_t *offset,
                    struct wal_record *out)
{
    const size_t rest = payload_bytes - *offset;
    struct ms_wire wire = ms_wire_reader(payload + *offset, rest);
    uint32_t body_bytes;
    uint32_t type;

    assert(*offset <= payload_bytes);
    if (rest == 0) {
        return MS_ENOENT;
    }
    if (rest < WAL_RECORD_HEADER_BYTES) {
        return MS_ECORRUPT;
    }
    wire_record_header(&wire, &type, &body_bytes);
    if (wal_record_bytes(body_bytes) > rest ||
        !decode_body(type, wire.input + wire.used_bytes, body_bytes, out)) {
        return MS_ECORRUPT;
    }
    out->type = (enum wal_record_type)type;
    *offset += wal_record_bytes(body_bytes);
    return MS_OK;
}
