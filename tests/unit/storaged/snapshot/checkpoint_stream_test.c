/*
 * Tests that a checkpoint stream yields exactly the bytes that the snapshot writer produces.
 */
#include "storaged/snapshot/checkpoint_stream.h"

#include <fcntl.h>
#include <sys/param.h>

#include "common/os/file.h"
#include "storaged/snapshot/format.h"
#include "storaged/snapshot/writer.h"
#include "tests/unit/storaged/engine_fixture.h"

static const struct engine_snapshot_info info = {.meta = {.applied = 1, .applied_term = 1}};
static uint8_t content[3 * SNAPSHOT_CHUNK_BYTES];
static uint8_t expected[4 * SNAPSHOT_CHUNK_BYTES];
static uint8_t found[sizeof(expected)];
static size_t expected_bytes;
static char scratch[256];

static void begin(void)
{
    for (size_t i = 0; i < sizeof(content); i++) {
        content[i] = (uint8_t)(i % 251);
    }
}

static void finish(void)
{
    fixture_remove_dir(scratch);
}

static int collect(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    (void)ctx;
    (void)err;
    memcpy(expected + expected_bytes, data, len_bytes);
    expected_bytes += len_bytes;
    return MS_OK;
}

/* Writes files to `scratch`, and their snapshot to `expected`. */
static void make_files(size_t table_bytes)
{
    const char *const names[] = {"1.sst", "2.sst", "3.sst", "CURRENT"};
    const size_t sizes[] = {ENGINE_FILE_PART_MAX, 0, table_bytes, 3};
    const int dir_fd = open(scratch, O_RDONLY | O_CLOEXEC);
    struct snapshot_writer *writer;
    struct engine_sink sink;

    expected_bytes = 0;
    MUST(snapshot_writer_create(&(struct snapshot_output){.write = collect}, &writer, err));
    snapshot_writer_disable_compression(writer);
    snapshot_writer_sink(writer, &sink);
    MUST(snapshot_writer_begin(writer, &info, SNAPSHOT_ENGINE_CHECKPOINT, err));
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        cr_assert(ms_file_replace(dir_fd, names[i], content, sizes[i]));
        for (size_t at = 0; at < sizes[i]; at += ENGINE_FILE_PART_MAX) {
            MUST(sink.file(sink.ctx, names[i], content + at,
                           MIN(sizes[i] - at, ENGINE_FILE_PART_MAX), err));
        }
    }
    MUST(snapshot_writer_finish(writer, &(uint64_t){0}, err));
    snapshot_writer_destroy(writer);
    ms_file_close(dir_fd);
}

Test(checkpoint_stream, a_chunk_may_end_at_any_byte_of_the_last_items, .init = begin,
     .fini = finish)
{
    static atomic_bool is_canceled;
    const size_t two_chunks_bytes = 2 * (SNAPSHOT_CHUNK_HEADER_BYTES + SNAPSHOT_CHUNK_BYTES);
    size_t split_end_items = 0;

    for (size_t less = 150; less < 220; less++) {
        const size_t step_bytes = less * 41;
        struct checkpoint_stream *stream;
        uint64_t size_bytes;

        fixture_make_dir(scratch);
        make_files(2 * SNAPSHOT_CHUNK_BYTES - ENGINE_FILE_PART_MAX - less);
        MUST(checkpoint_stream_create(scratch, &info, &is_canceled, &stream, &size_bytes, err));
        cr_assert_eq(size_bytes, expected_bytes);
        memset(found, 0, sizeof(found));
        for (size_t i = howmany(size_bytes, step_bytes); i-- > 0;) {
            (void)checkpoint_stream_read(stream, found + i * step_bytes, step_bytes,
                                         i * step_bytes);
        }
        cr_assert_eq(memcmp(found, expected, expected_bytes), 0);
        for (size_t at = size_bytes - 100; at < size_bytes; at++) {
            cr_assert_eq(checkpoint_stream_read(stream, found, 1, at), 1);
            cr_assert_eq(found[0], expected[at]);
        }
        if (size_bytes > two_chunks_bytes &&
            size_bytes <= two_chunks_bytes + SNAPSHOT_CHUNK_HEADER_BYTES + SNAPSHOT_END_BYTES) {
            split_end_items++;
        }
        checkpoint_stream_destroy(stream);
    }
    cr_assert_eq(split_end_items, SNAPSHOT_END_BYTES, "the sizes miss a split of the end item");
}
