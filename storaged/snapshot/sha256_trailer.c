/*
 * Locates and verifies the padding and SHA-256 at the end of a snapshot saved through the etcd API.
 */
#include "storaged/snapshot/sha256_trailer.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/evp.h>

#include "common/file.h"
#include "storaged/snapshot/chunk.h"

/*
 * etcd's tools consider a file complete if its length is (n * UNIT_BYTES) + the size of a SHA-256
 * hash, for some integer n.
 */
#define UNIT_BYTES 512

#define CHUNK_BYTES 65536

uint64_t snapshot_padded_bytes(uint64_t size_bytes)
{
    return (size_bytes + 2 * UNIT_BYTES - 1) / UNIT_BYTES * UNIT_BYTES;
}

/*
 * Walks from one chunk header to the next and returns the offset of the zero padding after the last
 * chunk. Returns 0 if there is no padding.
 */
static uint64_t find_padding(int fd)
{
    uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES];
    uint64_t at = 0;
    size_t length;

    while (ms_file_read_at(fd, header, sizeof(header), (off_t)at) == (ssize_t)sizeof(header)) {
        length = snapshot_chunk_length(header);
        if (length == 0) {
            return ms_le_get_u32(header) == 0 ? at : 0;
        }
        at += sizeof(header) + length;
    }
    return 0;
}

/*
 * Returns the offset at which the snapshot ends and the trailer begins, or 0 if the file has no
 * trailer.
 */
static uint64_t find_end(int fd, bool *has_sum)
{
    const uint64_t end = find_padding(fd);
    struct stat found;

    if (end == 0 || fstat(fd, &found) != 0) {
        return 0;
    }
    *has_sum = (uint64_t)found.st_size == snapshot_padded_bytes(end) + SNAPSHOT_SHA256_BYTES;
    return *has_sum || (uint64_t)found.st_size == snapshot_padded_bytes(end) ? end : 0;
}

void snapshot_sha256_trailer_skip(struct snapshot_source *source)
{
    bool has_sum;

    source->end_bytes = find_end(source->fd, &has_sum);
}

/* Adds all remaining bytes of source to the hash. */
static int hash_source(struct snapshot_source *source, EVP_MD_CTX *sum, struct ms_err *err)
{
    uint8_t chunk[CHUNK_BYTES];
    size_t got = 0;
    int rc;

    do {
        rc = snapshot_source_read(source, chunk, sizeof(chunk), &got, err);
        if (rc == MS_OK && EVP_DigestUpdate(sum, chunk, got) != 1) {
            rc =
                ms_err_set(err, MS_ENOMEM, 0, "out of memory while computing a snapshot's SHA-256");
        }
    } while (rc == MS_OK && got > 0);
    return rc;
}

/* Checks that the SHA-256 stored at offset `at` matches all preceding bytes. */
static int compare_sum(struct snapshot_source *source, uint64_t at, const char *name,
                       struct ms_err *err)
{
    uint8_t expected[SNAPSHOT_SHA256_BYTES];
    uint8_t found[EVP_MAX_MD_SIZE];
    EVP_MD_CTX *sum = EVP_MD_CTX_new();
    int rc =
        sum != NULL && EVP_DigestInit_ex(sum, EVP_sha256(), NULL) == 1
            ? MS_OK
            : ms_err_set(err, MS_ENOMEM, 0, "out of memory while computing a snapshot's SHA-256");

    source->end_bytes = at;
    if (rc == MS_OK) {
        rc = hash_source(source, sum, err);
    }
    if (rc == MS_OK && (EVP_DigestFinal_ex(sum, found, NULL) != 1 ||
                        ms_file_read_at(source->fd, expected, sizeof(expected), (off_t)at) !=
                            (ssize_t)sizeof(expected))) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot read the checksum of %s", name);
    }
    if (rc == MS_OK && memcmp(found, expected, sizeof(expected)) != 0) {
        rc = ms_err_set(err, MS_ECORRUPT, 0, "snapshot %s: SHA-256 checksum mismatch", name);
    }
    EVP_MD_CTX_free(sum);
    return rc;
}

int snapshot_sha256_trailer_check(struct snapshot_source *source, const char *name,
                                  struct ms_err *err)
{
    bool has_sum = false;
    const uint64_t end = find_end(source->fd, &has_sum);
    int rc = MS_OK;

    if (end != 0 && has_sum) {
        rc = compare_sum(source, snapshot_padded_bytes(end), name, err);
        source->read_bytes = 0;
        if (rc == MS_OK && lseek(source->fd, 0, SEEK_SET) != 0) {
            rc = ms_err_set(err, MS_EIO, errno, "cannot seek to the start of %s", name);
        }
    }
    source->end_bytes = end;
    return rc;
}
