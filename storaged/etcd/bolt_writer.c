/*
 * Builds each B+ tree from the bottom up. A page is written as soon as it is full, and its first
 * key is added to the unfinished page one level above it.
 *
 * The file consists of the two meta pages, an empty list of free pages, the pages of each bucket,
 * and finally the root bucket.
 */
#include "storaged/etcd/bolt_writer.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/kv/op.h"
#include "storaged/etcd/bolt_format.h"

#define FREELIST_PAGE BOLT_META_PAGES

/*
 * Target size of a leaf. Each leaf is padded to a whole number of pages, so a leaf of many pages
 * wastes less space than several single-page leaves. Large leaves are harmless, because bbolt
 * splits a leaf when it first modifies it.
 */
#define LEAF_BYTES (16 * BOLT_PAGE_BYTES)

/*
 * Minimum number of children of a branch page. With fewer, bbolt panics when it deletes keys below
 * that page.
 */
#define CHILDREN_MIN 2

/*
 * Maximum height of a B+ tree. A full branch page has more than 12 children, so this is enough for
 * any file.
 */
#define LEVELS_MAX 16

/* An unfinished leaf or branch page. */
struct node {
    struct bolt_element *elements;
    size_t count;
    size_t capacity;
    uint8_t *data; /* the keys and values of the elements, concatenated */
    size_t data_bytes;
    size_t data_capacity;
};

struct bucket {
    const char *name;
    uint64_t root_page;
};

struct bolt_writer {
    const struct snapshot_output *output;
    struct bolt_layout *layout;
    uint64_t next_page;
    uint32_t leaf_flags;
    struct node levels[LEVELS_MAX]; /* the leaf is at level 0 */
    struct bucket buckets[BOLT_WRITER_BUCKETS_MAX];
    size_t bucket_count;
};

static int out_of_memory(struct ms_err *err)
{
    return ms_err_set(err, MS_ENOMEM, 0, "out of memory while writing a snapshot in etcd's format");
}

/* ---- pages ---- */

static int emit(const struct bolt_writer *writer, const uint8_t *data, size_t len_bytes,
                struct ms_err *err)
{
    return writer->output == NULL || len_bytes == 0
               ? MS_OK
               : writer->output->write(writer->output->ctx, data, len_bytes, err);
}

/* Ends a page of which len_bytes have been written, by padding it with zeros. */
static int end_page(struct bolt_writer *writer, size_t len_bytes, struct ms_err *err)
{
    static const uint8_t zeros[BOLT_PAGE_BYTES];
    const size_t pages = (len_bytes + BOLT_PAGE_BYTES - 1) / BOLT_PAGE_BYTES;

    writer->next_page += pages;
    return emit(writer, zeros, pages * BOLT_PAGE_BYTES - len_bytes, err);
}

/* Writes a meta page or the empty list of free pages, depending on the page number. */
static int write_fixed_page(struct bolt_writer *writer, struct ms_err *err)
{
    uint8_t page[BOLT_PAGE_HEADER_BYTES + BOLT_META_BYTES] = {0};
    struct ms_wire wire = ms_wire_writer(page, sizeof(page));
    const bool is_meta = writer->next_page != FREELIST_PAGE;
    struct bolt_page header = {.number = writer->next_page,
                               .flags = is_meta ? BOLT_PAGE_META : BOLT_PAGE_FREELIST};

    bolt_wire_page(&wire, &header);
    if (is_meta && writer->output != NULL) {
        bolt_wire_meta(&wire, &(struct bolt_meta){.version = BOLT_VERSION,
                                                  .page_bytes = BOLT_PAGE_BYTES,
                                                  .root_page = writer->layout->root_page,
                                                  .freelist_page = FREELIST_PAGE,
                                                  .pages = writer->layout->pages,
                                                  .txid = writer->next_page});
    }
    MS_TRY(emit(writer, page, sizeof(page), err));
    return end_page(writer, sizeof(page), err);
}

/* Returns the size of the keys and values of the node's first `count` elements. */
static size_t data_bytes_of(const struct node *node, size_t count)
{
    size_t bytes = node->data_bytes;

    for (size_t i = count; i < node->count; i++) {
        bytes -= (size_t)node->elements[i].key_bytes + node->elements[i].value_bytes;
    }
    return bytes;
}

static size_t page_bytes_of(const struct node *node, size_t count)
{
    return BOLT_PAGE_HEADER_BYTES + count * BOLT_ELEMENT_BYTES + data_bytes_of(node, count);
}

/* Writes the node's first `count` elements as the next page. */
static int write_page(struct bolt_writer *writer, const struct node *node, size_t count,
                      struct ms_err *err)
{
    const size_t len_bytes = page_bytes_of(node, count);
    const bool is_leaf = node == writer->levels;
    struct bolt_page header = {.number = writer->next_page,
                               .flags = is_leaf ? BOLT_PAGE_LEAF : BOLT_PAGE_BRANCH,
                               .count = (uint16_t)count,
                               .overflow = (uint32_t)((len_bytes - 1) / BOLT_PAGE_BYTES)};
    uint8_t encoded[BOLT_PAGE_HEADER_BYTES]; /* An element has the same size. */
    struct ms_wire wire = ms_wire_writer(encoded, sizeof(encoded));
    size_t at = 0;

    bolt_wire_page(&wire, &header);
    MS_TRY(emit(writer, encoded, wire.used_bytes, err));
    for (size_t i = 0; i < count; i++) {
        struct bolt_element element = node->elements[i];

        element.flags = writer->leaf_flags;
        element.position = (uint32_t)((count - i) * BOLT_ELEMENT_BYTES + at);
        wire = ms_wire_writer(encoded, sizeof(encoded));
        bolt_wire_element(&wire, is_leaf, &element);
        MS_TRY(emit(writer, encoded, wire.used_bytes, err));
        at += (size_t)element.key_bytes + element.value_bytes;
    }
    MS_TRY(emit(writer, node->data, at, err));
    return end_page(writer, len_bytes, err);
}

/* ---- trees ---- */

static int append(struct node *node, struct bolt_element element, const void *key,
                  const void *value, struct ms_err *err)
{
    const size_t end = node->data_bytes + element.key_bytes + element.value_bytes;

    if (MS_ARRAY_RESERVE(&node->elements, &node->capacity, node->count + 1) != MS_OK ||
        MS_ARRAY_RESERVE(&node->data, &node->data_capacity, end) != MS_OK) {
        return out_of_memory(err);
    }
    memcpy(node->data + node->data_bytes, key, element.key_bytes);
    if (element.value_bytes > 0) {
        memcpy(node->data + end - element.value_bytes, value, element.value_bytes);
    }
    node->elements[node->count++] = element;
    node->data_bytes = end;
    return MS_OK;
}

/* Moves the node's first `count` elements to a new page, and adds that page to the level above. */
static int move_to_page(struct bolt_writer *writer, struct node *node, size_t count,
                        struct ms_err *err)
{
    const struct bolt_element link = {.key_bytes = node->elements[0].key_bytes,
                                      .child = writer->next_page};
    const size_t moved_bytes = data_bytes_of(node, count);

    assert(node + 2 < writer->levels + LEVELS_MAX);
    MS_TRY(write_page(writer, node, count, err));
    MS_TRY(append(node + 1, link, node->data, NULL, err));
    node->count -= count;
    node->data_bytes -= moved_bytes;
    memmove(node->elements, node->elements + count, node->count * sizeof(*node->elements));
    memmove(node->data, node->data + moved_bytes, node->data_bytes);
    return MS_OK;
}

/*
 * Writes `node` as a page, and then each of its ancestors that has outgrown the page size. An
 * ancestor's last CHILDREN_MIN elements are saved for the next page on the same level. That page
 * then has enough children even if no more elements are added.
 */
static int flush(struct bolt_writer *writer, struct node *node, struct ms_err *err)
{
    MS_TRY(move_to_page(writer, node, node->count, err));
    for (node++; page_bytes_of(node, node->count) > BOLT_PAGE_BYTES; node++) {
        MS_TRY(move_to_page(writer, node, node->count - CHILDREN_MIN, err));
    }
    return MS_OK;
}

/* Writes the unfinished pages of all levels. The highest one is the root of the tree. */
static int end_tree(struct bolt_writer *writer, uint64_t *root_page, struct ms_err *err)
{
    struct node *node = writer->levels;

    for (; node[1].count > 0; node++) {
        MS_TRY(flush(writer, node, err));
    }
    *root_page = writer->next_page;
    MS_TRY(write_page(writer, node, node->count, err));
    node->count = 0;
    node->data_bytes = 0;
    return MS_OK;
}

static bool follows_last_key(const struct node *leaf, const void *key, size_t key_bytes)
{
    return leaf->count == 0 ||
           ms_key_compare(key, key_bytes, leaf->data + data_bytes_of(leaf, leaf->count - 1),
                          leaf->elements[leaf->count - 1].key_bytes) > 0;
}

int bolt_writer_put(struct bolt_writer *writer, const void *key, size_t key_bytes,
                    const void *value, size_t value_bytes, struct ms_err *err)
{
    const struct bolt_element element = {.key_bytes = (uint32_t)key_bytes,
                                         .value_bytes = (uint32_t)value_bytes};
    const size_t added_bytes = BOLT_ELEMENT_BYTES + key_bytes + value_bytes;
    struct node *leaf = writer->levels;

    assert(key_bytes > 0 && key_bytes <= BOLT_WRITER_KEY_BYTES_MAX && value_bytes <= INT32_MAX);
    if (!follows_last_key(leaf, key, key_bytes)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the keys of a bbolt bucket are not in order");
    }
    if (leaf->count > 0 && page_bytes_of(leaf, leaf->count) + added_bytes > LEAF_BYTES) {
        MS_TRY(flush(writer, leaf, err));
    }
    return append(leaf, element, key, value, err);
}

/* ---- buckets and the file ---- */

int bolt_writer_end_bucket(struct bolt_writer *writer, const char *name, struct ms_err *err)
{
    struct bucket *bucket;

    assert(writer->bucket_count < BOLT_WRITER_BUCKETS_MAX);
    bucket = &writer->buckets[writer->bucket_count++];
    bucket->name = name;
    return end_tree(writer, &bucket->root_page, err);
}

static int compare_buckets(const void *a, const void *b)
{
    return strcmp(((const struct bucket *)a)->name, ((const struct bucket *)b)->name);
}

int bolt_writer_finish(struct bolt_writer *writer, struct ms_err *err)
{
    if (writer->output != NULL && writer->next_page != writer->layout->root_page) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "cannot write a snapshot in etcd's format: its size differs from "
                          "the size computed in advance");
    }
    qsort(writer->buckets, writer->bucket_count, sizeof(*writer->buckets), compare_buckets);
    writer->leaf_flags = BOLT_LEAF_BUCKET;
    for (size_t i = 0; i < writer->bucket_count; i++) {
        struct bucket *bucket = &writer->buckets[i];
        uint8_t header[BOLT_BUCKET_HEADER_BYTES];
        struct ms_wire wire = ms_wire_writer(header, sizeof(header));

        bolt_wire_bucket(&wire, &bucket->root_page);
        MS_TRY(bolt_writer_put(writer, bucket->name, strlen(bucket->name), header, sizeof(header),
                               err));
    }
    MS_TRY(end_tree(writer, &writer->layout->root_page, err));
    writer->layout->pages = writer->next_page;
    return MS_OK;
}

int bolt_writer_create(const struct snapshot_output *output, struct bolt_layout *layout,
                       struct bolt_writer **out, struct ms_err *err)
{
    struct bolt_writer *writer = calloc(1, sizeof(*writer));
    int rc;

    if (writer == NULL) {
        return out_of_memory(err);
    }
    writer->output = output;
    writer->layout = layout;
    while (writer->next_page <= FREELIST_PAGE) {
        MS_TRY_GOTO(fail, write_fixed_page(writer, err));
    }
    *out = writer;
    return MS_OK;
fail:
    bolt_writer_destroy(writer);
    return rc;
}

void bolt_writer_destroy(struct bolt_writer *writer)
{
    if (writer == NULL) {
        return;
    }
    for (size_t i = 0; i < LEVELS_MAX; i++) {
        free(writer->levels[i].elements);
        free(writer->levels[i].data);
    }
    free(writer);
}
