/*
 * The snapshot format. All engines use it for snapshot files, transfers to peers and backups.
 *
 * A snapshot is a sequence of chunks (chunk.h). Their concatenated payloads form a stream that
 * starts with a header and the cluster configuration (common/node/conf_state.h).
 *
 * Items follow the header, each preceded by a one-byte tag. All records come first, sorted by name,
 * then all keys in byte order, then all changes by revision, and finally the end item. An item may
 * span chunks. As exceptions, a log suffix or the marker of a restore precedes the other records.
 *
 * A snapshot for another RocksDB member can instead hold a checkpoint. Its engine name is
 * SNAPSHOT_ENGINE_CHECKPOINT, and it has only file items before the end, which count as records.
 * They are sorted by name, and consecutive items with the same name are parts of one file.
 *
 * An archive segment has the engine name SNAPSHOT_ENGINE_SEGMENT. Its items are consecutive,
 * committed log entries (log_suffix.h), and then the timeline (storaged/state_machine/timeline.h).
 * The timeline and the header's index, term and revision describe the state after the last entry.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_FORMAT_H
#define METASTORE_STORAGED_SNAPSHOT_FORMAT_H

#include "common/base/wire.h"
#include "common/kv/command.h"
#include "storaged/engine/engine.h"

#define SNAPSHOT_MAGIC "MSSNAP\r\n"

/* Snapshot format number that is written while the cluster version is 1. */
#define SNAPSHOT_FORMAT 2

#define SNAPSHOT_CHUNK_BYTES        (256 * 1024)
#define SNAPSHOT_CHUNK_HEADER_BYTES 16
#define SNAPSHOT_HEADER_BYTES       72 /* without the configuration */
#define SNAPSHOT_ENGINE_NAME_BYTES  8

#define SNAPSHOT_ENGINE_CHECKPOINT "sstfiles"
#define SNAPSHOT_ENGINE_SEGMENT    "log"

#define SNAPSHOT_TAG_RECORD 'R'
#define SNAPSHOT_TAG_KEY    'K'
#define SNAPSHOT_TAG_CHANGE 'C'
#define SNAPSHOT_TAG_FILE   'F'
#define SNAPSHOT_TAG_END    'E'

/* Size of the fixed-length part of each item, excluding the tag. */
#define SNAPSHOT_RECORD_BYTES 5
#define SNAPSHOT_KEY_BYTES    6
#define SNAPSHOT_REV_BYTES    12
#define SNAPSHOT_CHANGE_BYTES 43
#define SNAPSHOT_END_BYTES    32

struct snapshot_header {
    uint32_t format; /* the cluster version plus 1, so that a build rejects later versions */
    size_t conf_bytes;
    struct ms_store_meta meta;
    uint64_t compacted_to; /* revision up to which history is physically compacted */
    uint8_t engine_name[SNAPSHOT_ENGINE_NAME_BYTES]; /* padded with zeros */
};

struct snapshot_totals {
    uint64_t records;
    uint64_t revs;
    uint64_t changes;
    uint64_t digest; /* XXH3-64 of the stream before the tag of the end item */
};

/* A number of 31 bits, with a flag in the top bit. */
static MS_WIRE_INLINE void snapshot_wire_flagged(struct ms_wire *wire, uint32_t *number, bool *flag)
{
    const uint64_t both =
        ms_wire_le(wire, wire->is_reader ? 0 : *number | (uint32_t)*flag << 31, 4);

    if (wire->is_reader) {
        *number = both & INT32_MAX;
        *flag = both > INT32_MAX;
    }
}

/* The header. The configuration follows. */
static inline void snapshot_wire_header(struct ms_wire *wire, struct snapshot_header *header)
{
    ms_wire_magic(wire, SNAPSHOT_MAGIC, strlen(SNAPSHOT_MAGIC));
    MS_WIRE_U32(wire, &header->format);
    MS_WIRE_U32(wire, &header->conf_bytes);
    MS_WIRE_U64(wire, &header->meta.applied);
    MS_WIRE_U64(wire, &header->meta.applied_term);
    MS_WIRE_U64(wire, &header->meta.revision);
    MS_WIRE_U64(wire, &header->meta.compact_revision);
    MS_WIRE_U64(wire, &header->compacted_to);
    MS_WIRE_U64(wire, &header->meta.keys);
    ms_wire_array(wire, header->engine_name, sizeof(header->engine_name));
}

/* A record or a part of a file. The name and the value follow. */
static MS_WIRE_INLINE void snapshot_wire_named(struct ms_wire *wire, size_t *name_bytes,
                                               size_t *value_bytes)
{
    MS_WIRE_U8(wire, name_bytes);
    MS_WIRE_U32(wire, value_bytes);
}

/* A key. The key and `count` revisions follow. More than ENGINE_REVS_MAX take several items. */
static MS_WIRE_INLINE void snapshot_wire_key(struct ms_wire *wire, size_t *key_bytes, size_t *count)
{
    MS_WIRE_U16(wire, key_bytes);
    MS_WIRE_U32(wire, count);
    ms_wire_require(wire, *key_bytes > 0 && *key_bytes <= MS_KEY_BYTES_MAX);
    ms_wire_require(wire, *count > 0 && *count <= ENGINE_REVS_MAX);
}

/* One revision of a key. */
static MS_WIRE_INLINE void snapshot_wire_rev(struct ms_wire *wire, struct engine_rev *rev)
{
    MS_WIRE_U64(wire, &rev->revision);
    snapshot_wire_flagged(wire, &rev->sub, &rev->tombstone);
}

/* A change. The key and the value follow. */
static MS_WIRE_INLINE void snapshot_wire_change(struct ms_wire *wire, struct engine_change *change)
{
    struct ms_kv *kv = &change->kv;

    ms_wire_bool(wire, &change->tombstone, 1);
    MS_WIRE_U16(wire, &kv->key_bytes);
    MS_WIRE_U32(wire, &kv->value_bytes);
    MS_WIRE_U32(wire, &change->sub);
    MS_WIRE_U64(wire, &kv->mod_revision);
    MS_WIRE_U64(wire, &kv->create_revision);
    MS_WIRE_U64(wire, &kv->version);
    MS_WIRE_U64(wire, &kv->lease);
    ms_wire_require(wire, kv->key_bytes > 0 && kv->key_bytes <= MS_KEY_BYTES_MAX);
    ms_wire_require(wire, change->sub < ENGINE_SUB_MAX);
    ms_wire_require(wire, !change->tombstone || kv->value_bytes == 0);
}

/* The end item, which must repeat the totals of the stream. Nothing may follow. */
static inline void snapshot_wire_end(struct ms_wire *wire, const struct snapshot_totals *totals)
{
    ms_wire_constant(wire, totals->records, 8);
    ms_wire_constant(wire, totals->revs, 8);
    ms_wire_constant(wire, totals->changes, 8);
    ms_wire_constant(wire, totals->digest, 8);
}

#endif
