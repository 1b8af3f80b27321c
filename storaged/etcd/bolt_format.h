/*
 * The file format of bbolt, the database in which etcd stores its state. An etcd snapshot is a
 * bbolt file followed by its SHA-256. schema.h describes what etcd stores in the file.
 *
 * A file is an array of pages of equal size. bbolt writes integers in the byte order of the host.
 * metastore supports the files of little-endian hosts. The tables give the offset and size of each
 * field in bytes. Every page starts with a header:
 *
 *   0  8  page number
 *   8  2  flags: one of BOLT_PAGE_*
 *  10  2  number of elements
 *  12  4  overflow: the number of following pages that belong to this page and have no header
 *
 * Pages 0 and 1 are meta pages. The one with the higher transaction ID is current. Each has these
 * fields after its page header:
 *
 *   0  4  BOLT_MAGIC
 *   4  4  BOLT_VERSION
 *   8  4  page size
 *  12  4  flags, always 0
 *  16 16  bucket header of the root bucket
 *  32  8  page number of the list of free pages, or BOLT_NO_FREELIST
 *  40  8  number of pages in the database; the file may be longer
 *  48  8  transaction ID; a transaction writes the meta page with the number ID % 2
 *  56  8  FNV-1a-64 of the preceding 56 bytes
 *
 * A bucket is a B+ tree whose keys are in byte order. In branch and leaf pages, an array of
 * elements follows the page header, and the keys and values follow the array. A position is an
 * offset from the start of the element that contains it.
 *
 *   branch element  0 4 position of the key, 4 4 key length, 8 8 page number of the child;
 *                   the key is the lowest key of the child
 *   leaf element    0 4 flags, 4 4 position of the key, 8 4 key length, 12 4 value length;
 *                   the value follows the key
 *
 * The root bucket maps names to buckets. Its elements have the flag BOLT_LEAF_BUCKET, and each
 * value is a bucket header:
 *
 *   0  8  page number of the root of the tree, or 0 for an inline bucket
 *   8  8  sequence number, which etcd does not use
 *  16  .  only in an inline bucket: its single leaf page, with the page number 0
 */
#ifndef METASTORE_STORAGED_ETCD_BOLT_FORMAT_H
#define METASTORE_STORAGED_ETCD_BOLT_FORMAT_H

#include <stddef.h>
#include <stdint.h>

#define BOLT_MAGIC       UINT32_C(0xED0CDAED)
#define BOLT_VERSION     2
#define BOLT_NO_FREELIST UINT64_MAX
#define BOLT_META_PAGES  2

/* A file has the page size of the host that created it. This is the size on most hosts. */
#define BOLT_PAGE_BYTES 4096

#define BOLT_PAGE_BRANCH   0x01
#define BOLT_PAGE_LEAF     0x02
#define BOLT_PAGE_META     0x04
#define BOLT_PAGE_FREELIST 0x10

#define BOLT_LEAF_BUCKET 0x01

/* Offsets in the page header, and its size. */
#define BOLT_PAGE_ID_AT        0
#define BOLT_PAGE_FLAGS_AT     8
#define BOLT_PAGE_COUNT_AT     10
#define BOLT_PAGE_OVERFLOW_AT  12
#define BOLT_PAGE_HEADER_BYTES 16

/* Offsets of the fields of a meta page, counted from the end of the page header. */
#define BOLT_META_MAGIC_AT      0
#define BOLT_META_VERSION_AT    4
#define BOLT_META_PAGE_BYTES_AT 8
#define BOLT_META_ROOT_AT       16
#define BOLT_META_FREELIST_AT   32
#define BOLT_META_PAGES_AT      40
#define BOLT_META_TXID_AT       48
#define BOLT_META_CHECKSUM_AT   56
#define BOLT_META_BYTES         64 /* total size of these fields */

/* Offsets in branch and leaf elements. Both kinds have the same size. */
#define BOLT_BRANCH_POSITION_AT  0
#define BOLT_BRANCH_KEY_BYTES_AT 4
#define BOLT_BRANCH_CHILD_AT     8
#define BOLT_LEAF_FLAGS_AT       0
#define BOLT_LEAF_POSITION_AT    4
#define BOLT_LEAF_KEY_BYTES_AT   8
#define BOLT_LEAF_VALUE_BYTES_AT 12
#define BOLT_ELEMENT_BYTES       16

#define BOLT_BUCKET_HEADER_BYTES 16

/* The longest key that bbolt accepts. */
#define BOLT_KEY_BYTES_MAX 32768

/* Returns the checksum of a meta page. `meta` points to the fields after the page header. */
static inline uint64_t bolt_meta_checksum(const uint8_t *meta)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);

    for (size_t i = 0; i < BOLT_META_CHECKSUM_AT; i++) {
        hash = (hash ^ meta[i]) * UINT64_C(0x100000001b3);
    }
    return hash;
}

#endif
