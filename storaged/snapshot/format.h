/*
 * snapshot_format: a snapshot as bytes, the same for every engine, on disk, to peers and as backup.
 *
 * A sequence of chunks, all little-endian:
 *
 *   0  4  length of what follows the head, 1 .. SNAPSHOT_CHUNK_BYTES; the top bit: it is packed
 *   4  4  number of the chunk, from 0
 *   8  8  XXH3-64 of what follows the head, seeded with the number, plus 2^32 if it is packed
 *  16  .  payload; packed: one zstd frame, which unpacks to a payload of at most
 *         SNAPSHOT_CHUNK_BYTES; a payload that gets no smaller is stored as it is
 *
 * The payloads together are a stream that starts with a header:
 *
 *   0  8  SNAPSHOT_MAGIC
 *   8  4  SNAPSHOT_FORMAT; streams of format 1 have no packed chunks and no name of an engine
 *  12  4  length of the encoded configuration
 *  16  8  applied index
 *  24  8  its term
 *  32  8  revision of the store
 *  40  8  compact revision
 *  48  8  revision up to which history is thinned out
 *  56  8  live keys
 *  64  8  name of the engine it came from, padded with zeros; not in format 1
 *  72  .  configuration (common/conf_state.h)
 *
 * After it come items, each behind a one-byte tag: all records by name, all keys in byte order, all
 * changes by revision, and the end. An item may go on in the next chunk.
 *
 *   'R' record   0 1 name length, 1 4 value length, name, value
 *   'K' key      0 2 key length, 2 4 number of stamps, key, stamps; a key with more than
 *                ENGINE_STAMPS_MAX stamps comes several times
 *                stamp: 0 8 revision, 8 4 sub; the top bit marks a tombstone
 *   'C' change   0 1 1 for a tombstone, else 0; 1 2 key length, 3 4 value length, 7 4 sub,
 *                11 8 revision, 19 8 create revision, 27 8 version, 35 8 lease, key, value
 *   'E' end      0 8 records, 8 8 stamps, 16 8 changes, 24 8 XXH3-64 of the stream before the tag;
 *                nothing follows
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_FORMAT_H
#define METASTORE_STORAGED_SNAPSHOT_FORMAT_H

#define SNAPSHOT_MAGIC  "MSSNAP\r\n"
#define SNAPSHOT_FORMAT 2

/* Still read, not written any more. */
#define SNAPSHOT_FORMAT_UNCOMPRESSED 1

#define SNAPSHOT_CHUNK_BYTES      (256 * 1024)
#define SNAPSHOT_CHUNK_HEADER_BYTES 16
#define SNAPSHOT_COMPRESSED_BIT       UINT32_C(0x80000000)
#define SNAPSHOT_HEADER_BYTES     64 /* of format 1; what came later follows it */
#define SNAPSHOT_ENGINE_NAME_BYTES     8

#define SNAPSHOT_TAG_RECORD 'R'
#define SNAPSHOT_TAG_KEY    'K'
#define SNAPSHOT_TAG_CHANGE 'C'
#define SNAPSHOT_TAG_END    'E'

/* Fixed parts behind the tag. */
#define SNAPSHOT_RECORD_BYTES 5
#define SNAPSHOT_KEY_BYTES    6
#define SNAPSHOT_REV_BYTES  12
#define SNAPSHOT_CHANGE_BYTES 43
#define SNAPSHOT_END_BYTES    32

#define SNAPSHOT_TOMBSTONE_BIT UINT32_C(0x80000000)

#endif
