/*
 * The file format of bbolt, the database in which etcd stores its state. An etcd snapshot is a
 * bbolt file followed by its SHA-256. schema.h describes what etcd stores in the file.
 *
 * A file is an array of pages of equal size. bbolt writes integers in the byte order of the host.
 * metastore supports the files of little-endian hosts. Every page starts with a header.
 *
 * Pages 0 and 1 are meta pages. The one with the higher transaction ID is current.
 *
 * A bucket is a B+ tree whose keys are in byte order. In branch and leaf pages, an array of
 * elements follows the page header, and the keys and values follow the array.
 *
 * The root bucket maps names to buckets. Its elements have the flag BOLT_LEAF_BUCKET, and each
 * value is a bucket header. In an inline bucket, its single leaf page follows, with page number 0.
 */
#ifndef METASTORE_STORAGED_ETCD_BOLT_FORMAT_H
#define METASTORE_STORAGED_ETCD_BOLT_FORMAT_H

#include "common/base/wire.h"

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

#define BOLT_PAGE_HEADER_BYTES   16
#define BOLT_META_BYTES          64
#define BOLT_ELEMENT_BYTES       16
#define BOLT_BUCKET_HEADER_BYTES 16

/* The longest key that bbolt accepts. */
#define BOLT_KEY_BYTES_MAX 32768

struct bolt_page {
    uint64_t number;
    uint16_t flags;    /* one of BOLT_PAGE_* */
    uint16_t count;    /* of elements */
    uint32_t overflow; /* number of following pages that belong to this one and have no header */
};

struct bolt_meta {
    uint32_t version;
    uint32_t page_bytes;
    uint64_t root_page;
    uint64_t freelist_page; /* or BOLT_NO_FREELIST */
    uint64_t pages;         /* the file may be longer */
    uint64_t txid;          /* a transaction writes the meta page with the number txid % 2 */
};

struct bolt_element {
    uint32_t flags;    /* only in a leaf */
    uint32_t position; /* of the key, from the start of this element */
    uint32_t key_bytes;
    uint32_t value_bytes; /* only in a leaf; the value follows the key */
    uint64_t child;       /* only in a branch; the key is the lowest key of this page */
};

/* Returns the FNV-1a-64 of a meta page. `meta` points to the fields after the page header. */
static inline uint64_t bolt_meta_checksum(const uint8_t *meta)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);

    for (size_t i = 0; i < BOLT_META_BYTES - sizeof(hash); i++) {
        hash = (hash ^ meta[i]) * UINT64_C(0x100000001b3);
    }
    return hash;
}

/* The header of a page. */
static MS_WIRE_INLINE void bolt_wire_page(struct ms_wire *wire, struct bolt_page *page)
{
    MS_WIRE_U64(wire, &page->number);
    MS_WIRE_U16(wire, &page->flags);
    MS_WIRE_U16(wire, &page->count);
    MS_WIRE_U32(wire, &page->overflow);
}

/* The header of a bucket. The root page of an inline bucket is 0. */
static inline void bolt_wire_bucket(struct ms_wire *wire, uint64_t *root_page)
{
    MS_WIRE_U64(wire, root_page);
    ms_wire_padding(wire, 8); /* sequence number, which etcd does not use */
}

/* The fields of a meta page after its header. The cursor must have BOLT_META_BYTES left. */
static inline void bolt_wire_meta(struct ms_wire *wire, struct bolt_meta *meta)
{
    const uint8_t *start = (wire->is_reader ? wire->input : wire->output) + wire->used_bytes;

    ms_wire_constant(wire, BOLT_MAGIC, 4);
    MS_WIRE_U32(wire, &meta->version);
    MS_WIRE_U32(wire, &meta->page_bytes);
    ms_wire_padding(wire, 4); /* flags */
    bolt_wire_bucket(wire, &meta->root_page);
    MS_WIRE_U64(wire, &meta->freelist_page);
    MS_WIRE_U64(wire, &meta->pages);
    MS_WIRE_U64(wire, &meta->txid);
    ms_wire_constant(wire, bolt_meta_checksum(start), 8);
}

/* An element of a leaf or of a branch. */
static MS_WIRE_INLINE void bolt_wire_element(struct ms_wire *wire, bool is_leaf,
                                             struct bolt_element *element)
{
    if (is_leaf) {
        MS_WIRE_U32(wire, &element->flags);
    }
    MS_WIRE_U32(wire, &element->position);
    MS_WIRE_U32(wire, &element->key_bytes);
    if (is_leaf) {
        MS_WIRE_U32(wire, &element->value_bytes);
    } else {
        MS_WIRE_U64(wire, &element->child);
    }
}

#endif
