#include "supervisor/datadir/cluster_key.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file.h"
#include "common/hex.h"

#define HEX_BYTES (2 * MS_CLUSTER_KEY_BYTES)

/*
 * Buffer size for reading the cluster key file. The buffer is larger than the longest valid file,
 * so that an oversized file is detected.
 */
#define FILE_BYTES_MAX (HEX_BYTES + 8)

static int check_file(int fd, const char *path, struct ms_err *err)
{
    struct stat st;
    mode_t forbidden;

    if (fstat(fd, &st) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot stat cluster key file %s", path);
    }
    forbidden = st.st_uid == 0 ? S_IRWXO | S_IWGRP | S_IXGRP : S_IRWXO | S_IRWXG;
    if ((st.st_mode & forbidden) != 0) {
        return ms_err_set(err, MS_EPERM, 0,
                          "cluster key file %s has mode %04o and is accessible to other users; "
                          "run chmod 600 on it",
                          path, st.st_mode & 07777u);
    }
    return MS_OK;
}

static int decode(const char *text, size_t len_bytes, uint8_t key[static MS_CLUSTER_KEY_BYTES])
{
    if (len_bytes == MS_CLUSTER_KEY_BYTES) {
        memcpy(key, text, MS_CLUSTER_KEY_BYTES);
        return MS_OK;
    }
    if (len_bytes > HEX_BYTES && text[len_bytes - 1] == '\n') {
        len_bytes--;
    }
    if (len_bytes > HEX_BYTES && text[len_bytes - 1] == '\r') {
        len_bytes--;
    }
    return len_bytes == HEX_BYTES && ms_hex_decode(text, key, MS_CLUSTER_KEY_BYTES) ? MS_OK
                                                                                    : MS_EINVAL;
}

int cluster_key_read(const char *path, uint8_t key[static MS_CLUSTER_KEY_BYTES], struct ms_err *err)
{
    char text[FILE_BYTES_MAX];
    uint8_t decoded[MS_CLUSTER_KEY_BYTES];
    ssize_t len;
    int rc;
    int fd;

    fd = ms_file_open(AT_FDCWD, path, O_RDONLY);
    if (fd < 0 && (errno == EISDIR || errno == EISNAM)) {
        return ms_err_set(err, MS_EINVAL, 0, "cluster key file %s is not a regular file", path);
    }
    if (fd < 0) {
        return ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EIO, errno,
                          "cannot open cluster key file %s", path);
    }
    rc = check_file(fd, path, err);
    if (rc != MS_OK) {
        goto out;
    }
    len = ms_file_read_at(fd, text, sizeof(text), 0);
    if (len < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot read cluster key file %s", path);
        goto out;
    }
    rc = decode(text, (size_t)len, decoded);
    if (rc != MS_OK) {
        rc = ms_err_set(err, rc, 0,
                        "cluster key file %s must contain exactly %d bytes or %d hex digits", path,
                        MS_CLUSTER_KEY_BYTES, HEX_BYTES);
        goto out;
    }
    memcpy(key, decoded, sizeof(decoded));

out:
    explicit_bzero(text, sizeof(text));
    explicit_bzero(decoded, sizeof(decoded));
    (void)close(fd);
    return rc;
}
