/*
 * Tests that a send queue keeps the order and the byte counts of the chunks that it packs.
 */
#include "apid/http/send_queue.h"

#include <criterion/criterion.h>
#include <stdint.h>

static struct http_tally total;
static struct http_tally connection = {.total = &total};
static struct http_send_queue queue = {.tally = &connection};
static size_t written_bytes;
static size_t read_bytes;

static char byte_at(size_t offset)
{
    return (char)(offset % 127);
}

static void pack(size_t len_bytes)
{
    struct http_chunk *chunk = http_chunk_create(len_bytes + 3);

    for (size_t i = 0; i < len_bytes; i++) {
        chunk->buf[i] = byte_at(written_bytes++);
    }
    http_send_queue_pack(&queue, chunk, len_bytes);
}

static void read_and_check(size_t capacity_bytes)
{
    char buf[2048];
    const size_t moved_bytes = http_send_queue_read(&queue, buf, capacity_bytes);
    size_t wrong = 0;

    for (size_t i = 0; i < moved_bytes; i++) {
        wrong += buf[i] != byte_at(read_bytes++);
    }
    cr_assert_eq(wrong, 0);
    cr_assert_eq(queue.len_bytes, written_bytes - read_bytes);
    cr_assert_eq(connection.bytes, total.bytes);
}

Test(send_queue, packed_data_is_read_in_order)
{
    for (size_t i = 0; i < 2000; i++) {
        pack(1 + i * 37 % 600);
        read_and_check(i * 53 % (i < 1000 ? 500 : 900));
    }
    while (queue.first != NULL) {
        read_and_check(2048);
    }
    cr_assert_eq(read_bytes, written_bytes);
    cr_assert_eq(total.bytes, 0);
}

Test(send_queue, small_messages_share_chunks_and_are_not_split)
{
    size_t chunks = 0;

    for (size_t i = 0; i < 1000; i++) {
        pack(100);
    }
    for (const struct http_chunk *chunk = queue.first; chunk != NULL; chunk = chunk->next) {
        cr_assert_eq(chunk->len_bytes % 100, 0);
        chunks++;
    }
    cr_assert_lt(chunks, 20);
    cr_assert(total.bytes >= written_bytes && total.bytes < written_bytes + 16384);
    http_send_queue_clear(&queue);
    cr_assert_eq(total.bytes, 0);
    cr_assert_eq(connection.bytes, 0);
}
