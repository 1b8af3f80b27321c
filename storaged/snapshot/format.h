/*
 * The snapshot format. All engines use it for snapshot files, transfers to peers and backups.
 *
 * A snapshot is a sequence of chunks. All integers are little-endian. The tables give the offset
 * and size of each field in bytes. A chunk is:
 *
 *   0  4  stored length, 1 .. SNAPSHOT_CHUNK_BYTES; the top bit is set if it is compressed
 *   4  4  chunk number, starting at 0
 *   8  8  XXH3-64 of the stored bytes, seeded with the number (plus 2^32 if compressed)
 *  16  .  stored bytes: the payload itself, or one zstd frame that decompresses to at most
 *         SNAPSHOT_CHUNK_BYTES; a payload is compressed only if that makes it smaller
 *
 * The concatenated payloads form a stream that starts with a header:
 *
 *   0  8  SNAPSHOT_MAGIC
 *   8  4  format: the cluster version of the state plus 1, so that a build rejects the
 *         snapshots of later versions
 *  12  4  length of the encoded configuration
 *  16  8  applied index
 *  24  8  term of the applied index
 *  32  8  store revision
 *  40  8  compact revision
 *  48  8  revision up to which history is physically compacted
 *  56  8  number of live keys
 *  64  8  name of the source engine, padded with zeros
 *  72  .  configuration (common/node/conf_state.h)
 *
 * Items follow the header, each preceded by a one-byte tag. All records come first, sorted by name,
 * then all keys in byte order, then all changes by revision, and finally the end item. An item may
 * span chunks. As exceptions, a log suffix or the marker of a restore precedes the other records.
 *
 *   'R' record   0 1 name length, 1 4 value length, name, value
 *   'K' key      0 2 key length, 2 4 number of revisions, key, revisions; a key with more
 *                than ENGINE_REVS_MAX revisions is split into several items
 *                revision: 0 8 main, 8 4 sub; the top bit of sub marks a tombstone
 *   'C' change   0 1 1 for a tombstone, else 0; 1 2 key length, 3 4 value length, 7 4 sub,
 *                11 8 revision, 19 8 create revision, 27 8 version, 35 8 lease, key, value
 *   'E' end      0 8 record count, 8 8 revision count, 16 8 change count,
 *                24 8 XXH3-64 of the stream before the tag; nothing may follow
 *
 * A snapshot for another RocksDB member can instead hold a checkpoint. Its engine name is
 * SNAPSHOT_ENGINE_CHECKPOINT, and it has only these items before the end, which count as records:
 *
 *   'F' file     0 1 name length, 1 4 data length, name, data; sorted by name, and consecutive
 *                items with the same name are parts of one file
 *
 * An archive segment has the engine name SNAPSHOT_ENGINE_SEGMENT. Its items are consecutive,
 * committed log entries (log_suffix.h), and then the timeline (storaged/state_machine/timeline.h).
 * The timeline and the header's index, term and revision describe the state after the last entry.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_FORMAT_H
#define METASTORE_STORAGED_SNAPSHOT_FORMAT_H

#define SNAPSHOT_MAGIC "MSSNAP\r\n"

/* Snapshot format number that is written while the cluster version is 1. */
#define SNAPSHOT_FORMAT 2

#define SNAPSHOT_CHUNK_BYTES        (256 * 1024)
#define SNAPSHOT_CHUNK_HEADER_BYTES 16
#define SNAPSHOT_COMPRESSED_BIT     UINT32_C(0x80000000)
#define SNAPSHOT_HEADER_BYTES       72 /* without the configuration */
#define SNAPSHOT_ENGINE_NAME_AT     64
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

#define SNAPSHOT_TOMBSTONE_BIT UINT32_C(0x80000000)

#endif
