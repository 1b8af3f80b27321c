/*
 * Tests the encryption of backups.
 */
#include "supervisor/backup/cipher.h"

#include <criterion/criterion.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/os/file.h"

#define PLAIN_BYTES ((size_t)3 * BACKUP_CHUNK_BYTES)

struct stream {
    size_t len_bytes;
    uint8_t data[PLAIN_BYTES + 1024];
};

static const struct ms_cluster_keys no_keys = {.count = 0};
static const struct ms_cluster_keys key = {.count = 1, .keys = {{1}}};
static struct backup_encoder encoder;
static struct stream plain, encoded, decoded;
static struct ms_err err;

static int append(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *unused)
{
    struct stream *stream = ctx;

    (void)unused;
    cr_assert_leq(stream->len_bytes + len_bytes, sizeof(stream->data));
    memcpy(stream->data + stream->len_bytes, data, len_bytes);
    stream->len_bytes += len_bytes;
    return MS_OK;
}

static void encode(const struct ms_cluster_keys *keys, size_t len_bytes)
{
    const struct backup_sink sink = {.write = append, .ctx = &encoded};
    const size_t first_bytes = len_bytes / 3;

    encoded.len_bytes = 0;
    cr_assert_eq(backup_encoder_init(&encoder, keys, sink, &err), MS_OK);
    for (size_t i = 0; i < len_bytes; i++) {
        plain.data[i] = (uint8_t)(i % 251);
    }
    cr_assert_eq(backup_encoder_write(&encoder, plain.data, first_bytes, &err), MS_OK);
    cr_assert_eq(
        backup_encoder_write(&encoder, plain.data + first_bytes, len_bytes - first_bytes, &err),
        MS_OK);
    cr_assert_lt(encoded.len_bytes, backup_encoder_size_bytes(&encoder, len_bytes));
    cr_assert_eq(backup_encoder_finish(&encoder, &err), MS_OK);
    cr_assert_eq(encoded.len_bytes, backup_encoder_size_bytes(&encoder, len_bytes));
}

static int decode(const struct ms_cluster_keys *keys, size_t len_bytes)
{
    const struct backup_sink sink = {.write = append, .ctx = &decoded};
    const int fd = memfd_create("backup", MFD_CLOEXEC);
    int rc;

    decoded.len_bytes = 0;
    cr_assert(ms_file_write_at(fd, encoded.data, len_bytes, 0));
    rc = backup_decode(fd, "file", keys, sink, &err);
    (void)close(fd);
    return rc;
}

Test(cipher, sizes_around_a_chunk_boundary_survive_a_round_trip)
{
    const size_t sizes[] = {1, BACKUP_CHUNK_BYTES - 1, BACKUP_CHUNK_BYTES, BACKUP_CHUNK_BYTES + 1,
                            PLAIN_BYTES};

    for (size_t i = 0; i < 2 * sizeof(sizes) / sizeof(sizes[0]); i++) {
        const struct ms_cluster_keys *keys = i % 2 == 0 ? &key : &no_keys;

        encode(keys, sizes[i / 2]);
        cr_assert_eq(decode(keys, encoded.len_bytes), MS_OK, "%s", err.text);
        cr_assert_eq(decoded.len_bytes, sizes[i / 2]);
        cr_assert_arr_eq(decoded.data, plain.data, decoded.len_bytes);
    }
}

Test(cipher, a_wrong_or_missing_key_is_not_corruption)
{
    const struct ms_cluster_keys other = {.count = 1, .keys = {{2}}};
    const struct ms_cluster_keys both = {.count = 2, .keys = {{2}, {1}}};

    encode(&key, 100);
    cr_assert_null(memmem(encoded.data, encoded.len_bytes, plain.data, 16));
    cr_assert_eq(decode(&other, encoded.len_bytes), MS_EPERM);
    cr_assert_not_null(strstr(err.text, "wrong backup key"));
    cr_assert_eq(decode(&no_keys, encoded.len_bytes), MS_EPERM);
    cr_assert_not_null(strstr(err.text, "is encrypted"));
    cr_assert_eq(decode(&both, encoded.len_bytes), MS_OK);
    encode(&no_keys, 100);
    cr_assert_eq(decode(&key, encoded.len_bytes), MS_EPERM);
    cr_assert_not_null(strstr(err.text, "is not encrypted"));
}

Test(cipher, a_change_or_a_cut_at_any_byte_is_detected)
{
    encode(&key, 100);
    for (size_t at = 0; at < encoded.len_bytes; at++) {
        const int expected = at < 8 ? MS_EPERM : MS_ECORRUPT; /* The magic number has 8 bytes. */

        cr_assert_eq(decode(&key, at), expected, "cut at %zu", at);
        encoded.data[at] ^= 1;
        cr_assert_eq(decode(&key, encoded.len_bytes), expected, "changed at %zu", at);
        cr_assert_eq(decoded.len_bytes, 0);
        encoded.data[at] ^= 1;
    }
}

Test(cipher, missing_reordered_and_appended_messages_are_detected)
{
    uint8_t *first = encoded.data + BACKUP_HEADER_BYTES;

    encode(&key, PLAIN_BYTES);
    cr_assert_eq(decode(&key, encoded.len_bytes - BACKUP_MESSAGE_BYTES), MS_ECORRUPT);
    cr_assert_eq(decode(&key, encoded.len_bytes + 1), MS_ECORRUPT);
    memcpy(plain.data, first, BACKUP_MESSAGE_BYTES);
    memcpy(first, first + BACKUP_MESSAGE_BYTES, BACKUP_MESSAGE_BYTES);
    memcpy(first + BACKUP_MESSAGE_BYTES, plain.data, BACKUP_MESSAGE_BYTES);
    cr_assert_eq(decode(&key, encoded.len_bytes), MS_ECORRUPT);
}
