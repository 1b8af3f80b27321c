/*
 * Fuzzes the decryption of backups, and the parsers for their file names and for S3 responses. A
 * fuzzer cannot forge a checksum, so the input also describes a change to a valid backup, which
 * must then be rejected.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/le.h"
#include "common/os/file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/backup/s3_xml.h"
#include "supervisor/backup/series.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct ms_cluster_keys keys = {.count = 1};

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

static int append(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    (void)err;
    require(write(*(const int *)ctx, data, len_bytes) == (ssize_t)len_bytes);
    return MS_OK;
}

/* The plaintext of the valid backup is all zeros, so nothing else may ever be delivered. */
static int expect_zeros(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    (void)ctx;
    (void)err;
    require(sodium_is_zero(data, len_bytes) == 1);
    return MS_OK;
}

static int decode(int fd)
{
    const struct backup_sink sink = {.write = expect_zeros};
    struct ms_err err;

    return backup_decode(fd, "input", &keys, sink, &err);
}

/* The input holds the size of the plaintext, an offset, and the bytes to XOR there. */
static void change_valid_backup(int fd, const uint8_t *data, size_t size)
{
    static struct backup_encoder encoder;
    static const uint8_t zeros[2 * BACKUP_CHUNK_BYTES + 2];
    const struct backup_sink sink = {.write = append, .ctx = &fd};
    bool is_changed = false;
    off_t at;

    require(ftruncate(fd, 0) == 0 && lseek(fd, 0, SEEK_SET) == 0);
    require(backup_encoder_init(&encoder, &keys, sink, NULL) == MS_OK);
    require(backup_encoder_write(&encoder, zeros, ms_le_get_u32(data) % sizeof(zeros), NULL) ==
            MS_OK);
    require(backup_encoder_finish(&encoder, NULL) == MS_OK);
    at = ms_le_get_u32(data + 4) % (lseek(fd, 0, SEEK_END) + 1);
    if (size == 8) {
        is_changed = at < lseek(fd, 0, SEEK_END);
        require(ftruncate(fd, at) == 0);
    }
    for (size_t i = 8; i < size && i < 64; i++, at++) {
        uint8_t byte = 0;

        is_changed = ms_file_read_at(fd, &byte, 1, at) != 1 || data[i] != 0 || is_changed;
        byte ^= data[i];
        require(ms_file_write_at(fd, &byte, 1, at));
    }
    require((decode(fd) != MS_OK) == is_changed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int fd = memfd_create("backup", MFD_CLOEXEC);
    char *text = strndup((const char *)data, size);
    struct backup_name name;
    char code[16];

    require(fd >= 0 && text != NULL);
    require(!backup_name_parse(text, &name) || name.sequence > 0);
    require(s3_xml_find(text, "Code", code, sizeof(code)) ? strlen(code) < sizeof(code)
                                                          : code[0] == '\0');
    (void)append(&fd, data, size, NULL);
    require(decode(fd) != MS_OK);
    if (size >= 8) {
        change_valid_backup(fd, data, size);
    }
    free(text);
    (void)close(fd);
    return 0;
}
