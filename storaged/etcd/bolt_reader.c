/*
 * Walks the B+ trees of a bbolt file depth first. The file is read with pread() and is not mapped,
 * so that an I/O error or a file that shrinks causes an error instead of a signal.
 */
#include "storaged/etcd/bolt_reader.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/le.h"
#include "common/kv/op.h"
#include "common/os/file.h"
#include "storaged/etcd/bolt_format.h"

#define PAGE_BYTES_MIN 512
#define PAGE_BYTES_MAX 65536

/*
 * Maximum depth of a B+ tree. Each branch page has at least two children, so a valid tree cannot
 * reach this depth.
 */
#define DEPTH_MAX 40

/*
 * Maximum number of bytes that are read at once from the start of a struct node, into its `head`.
 * This size covers the page header and the largest possible array of elements. Keys and values
 * beyond it are read one at a time.
 */
#define HEAD_BYTES_MAX (BOLT_PAGE_HEADER_BYTES + UINT16_MAX * BOLT_ELEMENT_BYTES)

#define META_PAGE_BYTES (BOLT_PAGE_HEADER_BYTES + BOLT_META_BYTES)

/* A page together with its overflow pages, or the page of an inline bucket. */
struct node {
    uint64_t page;
    uint64_t size_bytes;
    struct ms_bytes head; /* the part of the node that is in memory */
};

/* The state of a scan of one tree. */
struct scan {
    const struct bolt_reader *reader;
    uint8_t *visited;    /* one bit for each page of the file */
    uint32_t leaf_flags; /* the flags that every leaf element must have */
    bolt_visitor *visit;
    void *ctx;
    struct ms_err *err;
    size_t last_key_bytes;
    uint8_t last_key[BOLT_KEY_BYTES_MAX];
};

static int read_exactly(int fd, uint8_t *dst, size_t len_bytes, uint64_t offset, struct ms_err *err)
{
    const ssize_t got = ms_file_read_at(fd, dst, len_bytes, (off_t)offset);

    if (got < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read at byte %" PRIu64, offset);
    }
    return (size_t)got == len_bytes
               ? MS_OK
               : ms_err_set(err, MS_ECORRUPT, 0, "the file is truncated before byte %" PRIu64,
                            offset + len_bytes);
}

/* ---- meta pages ---- */

static bool has_magic(int fd, off_t page_offset)
{
    uint8_t magic[sizeof(uint32_t)];

    return ms_file_read_at(fd, magic, sizeof(magic), page_offset + BOLT_PAGE_HEADER_BYTES) ==
               (ssize_t)sizeof(magic) &&
           ms_le_get_u32(magic) == BOLT_MAGIC;
}

bool bolt_reader_recognizes(int fd)
{
    return has_magic(fd, 0) || has_magic(fd, BOLT_PAGE_BYTES);
}

/* Reads the meta page at `offset`, and sets *txid to its transaction ID. */
static int read_meta(int fd, uint64_t offset, struct bolt_reader *out, uint64_t *txid,
                     struct ms_err *err)
{
    uint8_t page[META_PAGE_BYTES] = {0};
    struct ms_wire wire = ms_wire_reader(page + BOLT_PAGE_HEADER_BYTES, BOLT_META_BYTES);
    struct bolt_meta meta;

    MS_TRY(read_exactly(fd, page, sizeof(page), offset, err));
    bolt_wire_meta(&wire, &meta);
    if (wire.has_failed) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the meta page at byte %" PRIu64 " has a wrong checksum", offset);
    }
    if (meta.version != BOLT_VERSION) {
        return ms_err_set(err, MS_EVERSION, 0,
                          "the file has version %" PRIu32 " of the bbolt format, but only version "
                          "%d is supported",
                          meta.version, BOLT_VERSION);
    }
    *out = (struct bolt_reader){
        .fd = fd, .page_bytes = meta.page_bytes, .pages = meta.pages, .root = meta.root_page};
    *txid = meta.txid;
    if (out->page_bytes < PAGE_BYTES_MIN || out->page_bytes > PAGE_BYTES_MAX ||
        !powerof2(out->page_bytes)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the page size %" PRIu32 " is invalid",
                          out->page_bytes);
    }
    return MS_OK;
}

int bolt_reader_init(struct bolt_reader *reader, int fd, uint64_t size_bytes, struct ms_err *err)
{
    struct bolt_reader metas[BOLT_META_PAGES] = {{0}};
    uint64_t txids[BOLT_META_PAGES] = {0};
    const struct bolt_reader *newest;

    /*
     * Both meta pages must be valid. bbolt itself accepts a file with only one valid meta page. If
     * that page is the older one, the last transaction is silently lost.
     */
    MS_TRY(read_meta(fd, 0, &metas[0], &txids[0], err));
    MS_TRY(read_meta(fd, metas[0].page_bytes, &metas[1], &txids[1], err));
    newest = &metas[txids[1] > txids[0]];
    if (newest->pages > size_bytes / newest->page_bytes || size_bytes % newest->page_bytes != 0) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the file is truncated or has extra bytes: it has %" PRIu64
                          " bytes, and the database has %" PRIu64 " pages of %" PRIu32 " bytes",
                          size_bytes, newest->pages, newest->page_bytes);
    }
    *reader = *newest;
    return MS_OK;
}

/* ---- trees ---- */

static int corrupt_page(const struct scan *scan, uint64_t page, const char *problem)
{
    return ms_err_set(scan->err, MS_ECORRUPT, 0, "page %" PRIu64 " %s", page, problem);
}

static int out_of_memory(struct ms_err *err)
{
    return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
}

static int visit_item(struct scan *scan, const struct node *node, struct ms_bytes key,
                      size_t value_bytes)
{
    const struct ms_bytes value = {key.data + key.len_bytes, value_bytes};

    if (ms_key_compare(key.data, key.len_bytes, scan->last_key, scan->last_key_bytes) <= 0) {
        return corrupt_page(scan, node->page, "has a key that is out of order");
    }
    memcpy(scan->last_key, key.data, key.len_bytes);
    scan->last_key_bytes = key.len_bytes;
    return scan->visit(scan->ctx, key, value, scan->err);
}

/*
 * Visits the item of the leaf element at offset `at`. *end is the offset at which the previous item
 * ends, and is advanced to the end of this item.
 */
static int visit_element(struct scan *scan, const struct node *node,
                         const struct bolt_element *element, size_t at, uint64_t *end)
{
    const uint64_t start = (uint64_t)at + element->position;
    const size_t key_bytes = element->key_bytes;
    const size_t value_bytes = element->value_bytes;
    const uint64_t item_bytes = (uint64_t)key_bytes + value_bytes;
    uint8_t *item;
    int rc;

    if (start < *end || start + item_bytes > node->size_bytes || key_bytes == 0 ||
        key_bytes > BOLT_KEY_BYTES_MAX || item_bytes > BOLT_READER_ITEM_BYTES_MAX) {
        return corrupt_page(scan, node->page, "has an element with an impossible offset or length");
    }
    if (element->flags != scan->leaf_flags) {
        return corrupt_page(scan, node->page, "has an element with unexpected flags");
    }
    *end = start + item_bytes;
    if (*end <= node->head.len_bytes) {
        return visit_item(scan, node, (struct ms_bytes){node->head.data + start, key_bytes},
                          value_bytes);
    }
    item = malloc(item_bytes);
    if (item == NULL) {
        return out_of_memory(scan->err);
    }
    MS_TRY_GOTO(out, read_exactly(scan->reader->fd, item, item_bytes,
                                  node->page * scan->reader->page_bytes + start, scan->err));
    rc = visit_item(scan, node, (struct ms_bytes){item, key_bytes}, value_bytes);
out:
    free(item);
    return rc;
}

static int visit_page(struct scan *scan, uint64_t page, unsigned depth);

static struct bolt_page decode_page_header(const uint8_t *page)
{
    struct ms_wire wire = ms_wire_reader(page, BOLT_PAGE_HEADER_BYTES);
    struct bolt_page header;

    bolt_wire_page(&wire, &header);
    return header;
}

/*
 * Visits all items of a node and its descendants. At least the node's page header must already have
 * been read into node->head.
 */
static int visit_node(struct scan *scan, const struct node *node, unsigned depth)
{
    const struct bolt_page header = decode_page_header(node->head.data);
    const bool is_leaf = header.flags == BOLT_PAGE_LEAF;
    const size_t elements_end = BOLT_PAGE_HEADER_BYTES + (size_t)header.count * BOLT_ELEMENT_BYTES;
    uint64_t items_end = elements_end;

    if (!is_leaf && (header.flags != BOLT_PAGE_BRANCH || node->page == 0)) {
        return corrupt_page(scan, node->page, "is neither a branch nor a leaf");
    }
    if (elements_end > node->head.len_bytes || (!is_leaf && header.count == 0)) {
        return corrupt_page(scan, node->page, "has an impossible number of elements");
    }
    for (size_t at = BOLT_PAGE_HEADER_BYTES; at < elements_end; at += BOLT_ELEMENT_BYTES) {
        struct ms_wire wire = ms_wire_reader(node->head.data + at, BOLT_ELEMENT_BYTES);
        struct bolt_element element = {0};

        bolt_wire_element(&wire, is_leaf, &element);
        MS_TRY(is_leaf ? visit_element(scan, node, &element, at, &items_end)
                       : visit_page(scan, element.child, depth + 1));
    }
    return MS_OK;
}

/* Validates the header of a page, and marks the page and its overflow pages as visited. */
static int claim_pages(struct scan *scan, uint64_t page, const struct bolt_page *header)
{
    const uint64_t last = page + header->overflow;

    if (header->number != page) {
        return corrupt_page(scan, page, "has a wrong page number in its header");
    }
    if (last >= scan->reader->pages) {
        return corrupt_page(scan, page, "extends beyond the end of the database");
    }
    for (uint64_t i = page; i <= last; i++) {
        if (isset(scan->visited, i)) {
            return corrupt_page(scan, i, "is referenced twice or is part of a cycle");
        }
        scan->visited[i / 8] |= (uint8_t)(1U << i % 8);
    }
    return MS_OK;
}

/* Reads the head of a node into *buffer, which the caller frees even after an error. */
static int read_node(struct scan *scan, struct node *node, uint8_t **buffer)
{
    const size_t page_bytes = scan->reader->page_bytes;
    const uint64_t offset = node->page * page_bytes;
    struct bolt_page header;
    size_t head_bytes;
    uint8_t *head;

    *buffer = malloc(page_bytes);
    if (*buffer == NULL) {
        return out_of_memory(scan->err);
    }
    MS_TRY(read_exactly(scan->reader->fd, *buffer, page_bytes, offset, scan->err));
    header = decode_page_header(*buffer);
    MS_TRY(claim_pages(scan, node->page, &header));
    node->size_bytes = ((uint64_t)header.overflow + 1) * page_bytes;
    head_bytes = MIN(node->size_bytes, HEAD_BYTES_MAX);
    head = realloc(*buffer, head_bytes);
    if (head == NULL) {
        return out_of_memory(scan->err);
    }
    *buffer = head;
    node->head = (struct ms_bytes){head, head_bytes};
    return read_exactly(scan->reader->fd, head + page_bytes, head_bytes - page_bytes,
                        offset + page_bytes, scan->err);
}

static int visit_page(struct scan *scan, uint64_t page, unsigned depth)
{
    struct node node = {.page = page};
    uint8_t *buffer = NULL;
    int rc;

    if (page < BOLT_META_PAGES || page >= scan->reader->pages) {
        return corrupt_page(scan, page, "is referenced, but is not a data page of the database");
    }
    if (depth > DEPTH_MAX) {
        return corrupt_page(scan, page, "is nested too deeply");
    }
    MS_TRY_GOTO(out, read_node(scan, &node, &buffer));
    rc = visit_node(scan, &node, depth);
out:
    free(buffer);
    return rc;
}

/* ---- buckets ---- */

struct bucket_search {
    const char *name;
    bool is_found;
    struct scan root;
    struct scan bucket;
};

/* Receives an item of the root bucket, and scans the bucket if it has the wanted name. */
static int on_bucket(void *ctx, struct ms_bytes name, struct ms_bytes value, struct ms_err *err)
{
    struct bucket_search *search = ctx;
    struct ms_wire wire = ms_wire_reader(value.data, value.len_bytes);
    struct node node = {.page = 0};

    if (!ms_bytes_equal_text(name, search->name)) {
        return MS_OK;
    }
    search->is_found = true;
    bolt_wire_bucket(&wire, &node.page);
    if (!wire.has_failed && node.page != 0) {
        return visit_page(&search->bucket, node.page, 0);
    }
    ms_wire_rest(&wire, &node.head.data, &node.head.len_bytes);
    if (node.head.len_bytes < BOLT_PAGE_HEADER_BYTES) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the header of the bucket \"%s\" is too short",
                          search->name);
    }
    node.size_bytes = node.head.len_bytes;
    return visit_node(&search->bucket, &node, 0);
}

static void init_scan(struct scan *scan, const struct bolt_reader *reader, uint8_t *visited,
                      struct ms_err *err)
{
    scan->reader = reader;
    scan->visited = visited;
    scan->err = err;
}

int bolt_reader_scan(const struct bolt_reader *reader, const char *bucket, bool is_required,
                     bolt_visitor *visit, void *ctx, struct ms_err *err)
{
    struct bucket_search *search = calloc(1, sizeof(*search));
    uint8_t *visited = calloc(reader->pages / CHAR_BIT + 1, 1);
    int rc;

    if (search == NULL || visited == NULL) {
        rc = out_of_memory(err);
        goto out;
    }
    search->name = bucket;
    init_scan(&search->root, reader, visited, err);
    search->root.leaf_flags = BOLT_LEAF_BUCKET;
    search->root.visit = on_bucket;
    search->root.ctx = search;
    init_scan(&search->bucket, reader, visited, err);
    search->bucket.visit = visit;
    search->bucket.ctx = ctx;
    MS_TRY_GOTO(out, visit_page(&search->root, reader->root, 0));
    if (is_required && !search->is_found) {
        rc = ms_err_set(err, MS_ECORRUPT, 0,
                        "the bucket \"%s\", which every etcd database has, is missing", bucket);
    }

out:
    free(visited);
    free(search);
    return rc;
}
