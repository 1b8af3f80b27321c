/*
 * Tests for the snapshot reader: compressed and uncompressed chunks, old and unknown formats, and
 * corruption.
 */
#include "storaged/snapshot/reader.h"

#include <fcntl.h>
#include <zstd.h>

#include "common/base/le.h"
#include "storaged/snapshot/chunk.h"
#include "storaged/snapshot/compress.h"
#include "tests/support/engine_hash.h"
#include "tests/unit/storaged/snapshot/fixture.h"

/* ---- corruption ---- */

static int ignore_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                         size_t value_bytes, struct ms_err *err)
{
    (void)ctx;
    (void)name;
    (void)name_bytes;
    (void)value;
    (void)value_bytes;
    (void)err;
    return MS_OK;
}

static int ignore_key(void *ctx, const uint8_t *key, size_t key_bytes,
                      const struct engine_rev *revs, size_t count, struct ms_err *err)
{
    (void)ctx;
    (void)key;
    (void)key_bytes;
    (void)revs;
    (void)count;
    (void)err;
    return MS_OK;
}

static int ignore_change(void *ctx, const struct engine_change *change, struct ms_err *err)
{
    (void)ctx;
    (void)change;
    (void)err;
    return MS_OK;
}

struct bytes {
    const uint8_t *data;
    size_t bytes;
    size_t position;
};

static int read_bytes(void *ctx, uint8_t *dst, size_t len_bytes, size_t *got, struct ms_err *err)
{
    struct bytes *bytes = ctx;
    size_t rest = bytes->bytes - bytes->position;

    (void)err;
    *got = len_bytes < rest ? len_bytes : rest;
    memcpy(dst, bytes->data + bytes->position, *got);
    bytes->position += *got;
    return MS_OK;
}

/* Parses a whole snapshot from memory, checking only its format. */
static int read_through(const uint8_t *data, size_t len_bytes, struct ms_err *cause)
{
    static struct engine_snapshot_info info;
    struct bytes bytes = {.data = data, .bytes = len_bytes};
    const struct snapshot_input input = {.read = read_bytes, .ctx = &bytes, .name = "test"};
    const struct engine_sink sink = {
        .record = ignore_record, .key = ignore_key, .change = ignore_change, .ctx = NULL};
    struct snapshot_reader *reader;
    int rc;

    MUST(snapshot_reader_create(&input, &reader, err));
    rc = snapshot_reader_header(reader, &info, cause);
    if (rc == MS_OK) {
        rc = snapshot_reader_run(reader, &sink, cause);
    }
    snapshot_reader_destroy(reader);
    return rc;
}

static uint8_t *load_file(const struct world *world, const struct snapshot_file *file)
{
    char name[SNAPSHOT_NAME_BYTES];
    char path[400];
    uint8_t *data = malloc(file->size_bytes + 16);
    int fd;

    snapshot_files_name(file, name);
    (void)snprintf(path, sizeof(path), "%s/%s", world->snap, name);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    cr_assert_geq(fd, 0);
    cr_assert_not_null(data);
    cr_assert_eq(read(fd, data, file->size_bytes), (ssize_t)file->size_bytes);
    (void)close(fd);
    return data;
}

/*
 * Truncation, trailing data and bit flips are detected at any offset, and the error includes an
 * offset.
 */
Test(snapshot_reader, corruption_is_detected_at_any_offset)
{
    struct snapshot_file file;
    struct world world;
    struct ms_err cause;
    uint8_t *data;

    world_init(&world, "corruption_is_detected_at_any_offset");
    set_conf(&world);
    write_some(&world, 60);
    file = take_snapshot(&world);
    data = load_file(&world, &file);
    cr_assert_eq(read_through(data, file.size_bytes, &cause), MS_OK, "%s", cause.text);
    for (size_t length = 0; length < file.size_bytes;
         length += length < 300 ? 1 : 1 + fixture_below(&world.random, 200)) {
        cr_assert_eq(read_through(data, length, &cause), MS_ECORRUPT, "truncated at %zu", length);
        cr_assert_not_null(strstr(cause.text, "test: at byte"), "%s", cause.text);
    }
    data[file.size_bytes] = 0;
    cr_assert_eq(read_through(data, file.size_bytes + 1, &cause), MS_ECORRUPT);
    for (size_t at = 0; at < file.size_bytes;
         at += at < 300 ? 1 : 1 + fixture_below(&world.random, 100)) {
        uint8_t mask = (uint8_t)(1U << fixture_below(&world.random, 8));

        data[at] ^= mask;
        cr_assert_eq(read_through(data, file.size_bytes, &cause), MS_ECORRUPT,
                     "bit flipped in byte %zu", at);
        data[at] ^= mask;
    }
    free(data);
    world_fini(&world);
}

Test(snapshot_reader, only_the_trailer_of_etcdctl_snapshot_save_may_follow_the_end)
{
    struct snapshot_file file;
    struct world world;
    struct ms_err cause;
    size_t saved_bytes;
    uint8_t *data;

    world_init(&world, "only_the_trailer_of_etcdctl_snapshot_save_may_follow_the_end");
    write_some(&world, 3);
    file = take_snapshot(&world);
    data = realloc(load_file(&world, &file), file.size_bytes + 2048);
    cr_assert_not_null(data);
    memset(data + file.size_bytes, 0, 2048);
    saved_bytes = (file.size_bytes + 1023) / 512 * 512 + 32;
    for (size_t length = file.size_bytes + 1; length <= file.size_bytes + 2048; length++) {
        cr_assert_eq(read_through(data, length, &cause),
                     length == saved_bytes ? MS_OK : MS_ECORRUPT, "%zu bytes after the end",
                     length - (size_t)file.size_bytes);
    }
    free(data);
    world_fini(&world);
}

/* ---- chunk encodings ---- */

/* Returns the concatenated, decompressed payloads of all chunks. The caller frees the result. */
static uint8_t *stream_of(const uint8_t *data, size_t len_bytes, size_t *stream_bytes,
                          size_t *compressed_chunks)
{
    struct snapshot_decompressor *decompressor;
    uint8_t *stream = NULL;
    size_t capacity = 0;

    *stream_bytes = 0;
    *compressed_chunks = 0;
    MUST(snapshot_decompressor_create(&decompressor, err));
    for (size_t at = 0; at < len_bytes;) {
        size_t length = ms_le_get_u32(data + at) & INT32_MAX;
        const uint8_t *stored = data + at + SNAPSHOT_CHUNK_HEADER_BYTES;
        size_t payload_bytes = length;

        capacity += SNAPSHOT_CHUNK_BYTES;
        stream = realloc(stream, capacity);
        cr_assert_not_null(stream);
        if (ms_le_get_u32(data + at) > INT32_MAX) {
            cr_assert_eq(snapshot_decompress(decompressor, stored, length, stream + *stream_bytes,
                                             &payload_bytes),
                         MS_OK);
            (*compressed_chunks)++;
        } else {
            memcpy(stream + *stream_bytes, stored, length);
        }
        *stream_bytes += payload_bytes;
        at += SNAPSHOT_CHUNK_HEADER_BYTES + length;
    }
    snapshot_decompressor_destroy(decompressor);
    return stream;
}

/* Compressible content is stored compressed and can be read back. */
Test(snapshot_reader, chunks_are_compressed_where_that_makes_them_smaller)
{
    struct snapshot_file file;
    struct world world;
    size_t stream_bytes;
    size_t compressed_chunks;
    uint8_t *data;

    world_init(&world, "chunks_are_compressed_where_that_makes_them_smaller");
    for (uint64_t i = 0; i < 20000; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/service/%08llu", (unsigned long long)i);
        (void)fixture_apply(world.engine, world.apply,
                            &(struct ms_command){.kind = MS_COMMAND_PUT,
                                                 .key = (const uint8_t *)key,
                                                 .key_bytes = strlen(key),
                                                 .value = (const uint8_t *)key,
                                                 .value_bytes = strlen(key)});
    }
    file = take_snapshot(&world);
    data = load_file(&world, &file);
    free(stream_of(data, file.size_bytes, &stream_bytes, &compressed_chunks));
    cr_assert_gt(compressed_chunks, 5);
    cr_assert_lt(file.size_bytes, stream_bytes / 3);
    cr_assert_eq(read_through(data, file.size_bytes, NULL), MS_OK);
    free(data);
    world_fini(&world);
}

Test(snapshot_reader, format_version_is_enforced)
{
    static const struct {
        uint32_t format;
        const char *text;
    } cases[] = {{1, "open it with release 0.2.0"}, {78, "requires cluster version 77"}};
    uint8_t header[SNAPSHOT_HEADER_BYTES] = SNAPSHOT_MAGIC;

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint8_t chunk[SNAPSHOT_CHUNK_HEADER_BYTES + sizeof(header)];
        struct ms_err cause;

        ms_le_put_u32(header + 8, cases[i].format);
        snapshot_chunk_encode_header(chunk, 0, false, header, sizeof(header));
        memcpy(chunk + SNAPSHOT_CHUNK_HEADER_BYTES, header, sizeof(header));
        cr_assert_eq(read_through(chunk, sizeof(chunk), &cause), MS_EVERSION);
        cr_assert_not_null(strstr(cause.text, cases[i].text), "%s", cause.text);
    }
}

/* A small chunk that would decompress to more than SNAPSHOT_CHUNK_BYTES is rejected. */
Test(snapshot_reader, decompression_bomb_is_rejected)
{
    static const size_t sizes[] = {SNAPSHOT_CHUNK_BYTES + 1, 64 << 20};
    struct ms_err cause;

    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        uint8_t *zeros = calloc(1, sizes[i]);
        uint8_t *bomb = malloc(SNAPSHOT_CHUNK_HEADER_BYTES + ZSTD_compressBound(sizes[i]));
        size_t compressed_bytes;

        cr_assert(zeros != NULL && bomb != NULL);
        compressed_bytes = ZSTD_compress(bomb + SNAPSHOT_CHUNK_HEADER_BYTES,
                                         ZSTD_compressBound(sizes[i]), zeros, sizes[i], 1);
        cr_assert_not(ZSTD_isError(compressed_bytes));
        cr_assert_leq(compressed_bytes, SNAPSHOT_CHUNK_BYTES);
        snapshot_chunk_encode_header(bomb, 0, true, bomb + SNAPSHOT_CHUNK_HEADER_BYTES,
                                     compressed_bytes);
        cr_assert_eq(read_through(bomb, SNAPSHOT_CHUNK_HEADER_BYTES + compressed_bytes, &cause),
                     MS_ECORRUPT);
        cr_assert_not_null(strstr(cause.text, "cannot decompress chunk"), "%s", cause.text);
        free(bomb);
        free(zeros);
    }
}

/* Values larger than a chunk survive a round trip. */
Test(snapshot_reader, items_may_span_chunks)
{
    static uint8_t value[900000];
    struct snapshot_file file;
    struct world world;
    struct engine *copy = NULL;
    uint64_t left = 0;
    uint64_t right = 1;

    world_init(&world, "items_may_span_chunks");
    for (size_t i = 0; i < sizeof(value); i++) {
        value[i] = (uint8_t)fixture_next(&world.random);
    }
    for (uint64_t i = 0; i < 4; i++) {
        (void)fixture_apply(world.engine, world.apply,
                            &(struct ms_command){.kind = MS_COMMAND_PUT,
                                                 .key = (const uint8_t *)&i,
                                                 .key_bytes = sizeof(i),
                                                 .value = value,
                                                 .value_bytes = sizeof(value) - i});
    }
    file = take_snapshot(&world);
    MUST(install(&world, &file, &copy, err));
    MUST(engine_hash(world.engine, 0, &left, err));
    MUST(engine_hash(copy, 0, &right, err));
    cr_assert_eq(left, right);
    engine_close(copy);
    world_fini(&world);
}
