/*
 * Tests the trees that the bbolt writer builds, against the rules that bbolt itself relies on.
 */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/be.h"
#include "common/base/le.h"
#include "storaged/etcd/bolt_format.h"
#include "storaged/etcd/bolt_writer.h"

/* bbolt's offsets, so that the test does not depend on the description that it checks. */
#define BOLT_PAGE_ID_AT          0
#define BOLT_PAGE_FLAGS_AT       8
#define BOLT_PAGE_COUNT_AT       10
#define BOLT_PAGE_OVERFLOW_AT    12
#define BOLT_META_ROOT_AT        16
#define BOLT_META_FREELIST_AT    32
#define BOLT_META_PAGES_AT       40
#define BOLT_META_CHECKSUM_AT    56
#define BOLT_BRANCH_POSITION_AT  0
#define BOLT_BRANCH_CHILD_AT     8
#define BOLT_LEAF_POSITION_AT    4
#define BOLT_LEAF_VALUE_BYTES_AT 12

/* With the longest keys, a branch page has space for this many children. */
#define FANOUT 15

/* Two values of this size do not fit in one leaf. */
#define LARGE_BYTES 33000

struct content {
    uint32_t keys;
    size_t value_bytes;
};

struct file {
    uint8_t *data;
    size_t len_bytes;
    size_t capacity;
};

static int collect(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct file *file = ctx;

    (void)err;
    if (MS_ARRAY_RESERVE(&file->data, &file->capacity, file->len_bytes + len_bytes) != MS_OK) {
        return MS_ENOMEM;
    }
    memcpy(file->data + file->len_bytes, data, len_bytes);
    file->len_bytes += len_bytes;
    return MS_OK;
}

/* Writes the bucket "b", whose keys and values start with their number, and an empty bucket "a". */
static int write_pass(const struct snapshot_output *output, struct bolt_layout *layout,
                      struct content content)
{
    static uint8_t bytes[LARGE_BYTES];
    struct bolt_writer *writer = NULL;
    int rc;

    cr_assert_eq(bolt_writer_create(output, layout, &writer, NULL), MS_OK);
    for (uint32_t i = 0; i < content.keys; i++) {
        ms_be_put_u32(bytes, i);
        cr_assert_eq(bolt_writer_put(writer, bytes, BOLT_WRITER_KEY_BYTES_MAX, bytes,
                                     content.value_bytes, NULL),
                     MS_OK);
    }
    cr_assert_eq(bolt_writer_end_bucket(writer, "b", NULL), MS_OK);
    cr_assert_eq(bolt_writer_end_bucket(writer, "a", NULL), MS_OK);
    rc = bolt_writer_finish(writer, NULL);
    bolt_writer_destroy(writer);
    return rc;
}

struct walk {
    const struct file *file;
    size_t value_bytes;
    uint32_t keys;
    uint64_t pages;
};

static const uint8_t *visit_page(struct walk *walk, uint64_t number)
{
    const uint8_t *page = walk->file->data + number * BOLT_PAGE_BYTES;

    cr_assert_lt(number * BOLT_PAGE_BYTES, walk->file->len_bytes);
    cr_assert_eq(ms_le_get_u64(page + BOLT_PAGE_ID_AT), number);
    walk->pages += 1 + ms_le_get_u32(page + BOLT_PAGE_OVERFLOW_AT);
    return page;
}

static const uint8_t *element_at(const uint8_t *page, size_t index)
{
    return page + BOLT_PAGE_HEADER_BYTES + index * BOLT_ELEMENT_BYTES;
}

static const uint8_t *leaf_key(const uint8_t *element)
{
    return element + ms_le_get_u32(element + BOLT_LEAF_POSITION_AT);
}

static void check_leaf_element(struct walk *walk, const uint8_t *element)
{
    cr_assert_eq(ms_be_get_u32(leaf_key(element)), walk->keys);
    cr_assert_eq(ms_be_get_u32(leaf_key(element) + BOLT_WRITER_KEY_BYTES_MAX), walk->keys);
    cr_assert_eq(ms_le_get_u32(element + BOLT_LEAF_VALUE_BYTES_AT), walk->value_bytes);
    walk->keys++;
}

/* Checks a subtree and returns its height. */
static unsigned check_tree(struct walk *walk, uint64_t number)
{
    const uint8_t *page = visit_page(walk, number);
    const size_t count = ms_le_get_u16(page + BOLT_PAGE_COUNT_AT);
    unsigned height = 0;

    if (ms_le_get_u16(page + BOLT_PAGE_FLAGS_AT) == BOLT_PAGE_LEAF) {
        for (size_t i = 0; i < count; i++) {
            check_leaf_element(walk, element_at(page, i));
        }
        return 1;
    }
    cr_assert_geq(count, 2, "bbolt panics on a branch with one child");
    for (size_t i = 0; i < count; i++) {
        const uint8_t *element = element_at(page, i);
        unsigned below;

        cr_assert_eq(ms_be_get_u32(element + ms_le_get_u32(element + BOLT_BRANCH_POSITION_AT)),
                     walk->keys, "a branch must have the lowest key of its child");
        below = check_tree(walk, ms_le_get_u64(element + BOLT_BRANCH_CHILD_AT));
        cr_assert(i == 0 || below == height, "all leaves must have the same depth");
        height = below;
    }
    return height + 1;
}

/* Writes and checks a file. Returns the height of the bucket "b". */
static unsigned check_file(struct content content)
{
    struct file file = {0};
    struct walk walk = {.file = &file, .value_bytes = content.value_bytes};
    struct bolt_layout layout;
    const uint8_t *meta;
    const uint8_t *root;
    unsigned height = 0;

    cr_assert_eq(write_pass(NULL, &layout, content), MS_OK);
    cr_assert_eq(write_pass(&(struct snapshot_output){collect, &file}, &layout, content), MS_OK);
    (void)visit_page(&walk, 0);
    meta = visit_page(&walk, 1) + BOLT_PAGE_HEADER_BYTES;
    cr_assert_eq(ms_le_get_u64(meta + BOLT_META_CHECKSUM_AT), bolt_meta_checksum(meta));
    (void)visit_page(&walk, ms_le_get_u64(meta + BOLT_META_FREELIST_AT));
    root = visit_page(&walk, ms_le_get_u64(meta + BOLT_META_ROOT_AT));
    for (size_t i = 0; i < 2; i++) {
        const uint8_t *name = leaf_key(element_at(root, i));

        cr_assert_eq(name[0], "ab"[i]);
        height = check_tree(&walk, ms_le_get_u64(name + 1));
    }
    cr_assert_eq(walk.keys, content.keys);
    cr_assert_eq(walk.pages, ms_le_get_u64(meta + BOLT_META_PAGES_AT), "a page is unreachable");
    cr_assert_eq(walk.pages * BOLT_PAGE_BYTES, file.len_bytes);
    free(file.data);
    return height;
}

Test(bolt_writer, trees_are_valid_around_every_page_boundary)
{
    for (uint32_t leaves = 0; leaves <= 2 * FANOUT + 2; leaves++) {
        const unsigned height = check_file((struct content){leaves, LARGE_BYTES});

        cr_assert_eq(height, 1U + (leaves > 1) + (leaves > FANOUT));
    }
    cr_assert_eq(check_file((struct content){(FANOUT + 1) * FANOUT, LARGE_BYTES}), 4);
    cr_assert_eq(check_file((struct content){1000, sizeof(uint32_t)}), 2);
}

Test(bolt_writer, keys_must_ascend)
{
    struct bolt_writer *writer = NULL;
    struct bolt_layout layout;

    cr_assert_eq(bolt_writer_create(NULL, &layout, &writer, NULL), MS_OK);
    cr_assert_eq(bolt_writer_put(writer, "b", 1, NULL, 0, NULL), MS_OK);
    cr_assert_eq(bolt_writer_put(writer, "b", 1, NULL, 0, NULL), MS_ECORRUPT);
    cr_assert_eq(bolt_writer_put(writer, "a", 1, NULL, 0, NULL), MS_ECORRUPT);
    bolt_writer_destroy(writer);
}

Test(bolt_writer, both_passes_must_agree)
{
    struct file file = {0};
    struct bolt_layout layout;

    cr_assert_eq(write_pass(NULL, &layout, (struct content){1, LARGE_BYTES}), MS_OK);
    cr_assert_eq(write_pass(&(struct snapshot_output){collect, &file}, &layout,
                            (struct content){2, LARGE_BYTES}),
                 MS_ECORRUPT);
    free(file.data);
}
