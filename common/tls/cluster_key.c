#include "common/tls/cluster_key.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include <sodium.h>

#include "common/base/hex.h"

#define HEX_BYTES (2 * MS_CLUSTER_KEY_BYTES)

int ms_cluster_key_check_mode(int fd, const char *path, struct ms_err *err)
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

static bool is_line_end(char c)
{
    return c == '\n' || c == '\r';
}

/* Decodes one key from each line that is not empty. Returns false if the text is malformed. */
static bool decode_lines(const char *text, size_t len_bytes, struct ms_cluster_keys *out)
{
    size_t at = 0;

    while (at < len_bytes) {
        if (is_line_end(text[at])) {
            at++;
            continue;
        }
        if (out->count == MS_CLUSTER_KEYS_MAX || len_bytes - at < HEX_BYTES ||
            !ms_hex_decode(text + at, out->keys[out->count], MS_CLUSTER_KEY_BYTES)) {
            return false;
        }
        out->count++;
        at += HEX_BYTES;
        if (at < len_bytes && !is_line_end(text[at])) {
            return false;
        }
    }
    return out->count > 0;
}

/* Returns true for a JSON Web Token whose signature, its only secret part, is long enough. */
static bool is_signed_token(const uint8_t *data, size_t len_bytes)
{
    const uint8_t *last_dot = memrchr(data, '.', len_bytes);

    return last_dot != NULL && data + len_bytes - last_dot > HEX_BYTES &&
           memchr(data, '.', len_bytes) != last_dot && memcmp(data, "eyJ", 3) == 0;
}

int ms_cluster_key_parse(const uint8_t *data, size_t len_bytes, const char *path,
                         struct ms_cluster_keys *out, struct ms_err *err)
{
    struct ms_cluster_keys parsed = {0};
    int rc = MS_OK;

    if (len_bytes == MS_CLUSTER_KEY_BYTES) {
        memcpy(parsed.keys[parsed.count++], data, MS_CLUSTER_KEY_BYTES);
    } else if (len_bytes > 0 && is_signed_token(data, len_bytes)) {
        (void)crypto_hash_sha256(parsed.keys[parsed.count++], data, len_bytes);
    } else if (!decode_lines((const char *)data, len_bytes, &parsed)) {
        rc = ms_err_set(err, MS_EINVAL, 0,
                        "cluster key file %s must contain exactly %d bytes or %d hex digits, or "
                        "up to %d lines of %d hex digits",
                        path, MS_CLUSTER_KEY_BYTES, HEX_BYTES, MS_CLUSTER_KEYS_MAX, HEX_BYTES);
    }
    if (rc == MS_OK) {
        *out = parsed;
    }
    explicit_bzero(&parsed, sizeof(parsed));
    return rc;
}
