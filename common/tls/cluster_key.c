#include "common/tls/cluster_key.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include <sodium.h>

#include "common/base/hex.h"
#include "common/base/text.h"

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

/* Decodes one key from each line that has more than a comment. */
static int decode_lines(struct ms_bytes text, struct ms_cluster_keys *out, struct ms_err *err)
{
    struct ms_bytes line;

    MS_TRY(ms_text_begin(&text, "it", err));
    for (size_t number = 1; ms_text_take_line(&text, &line); number++) {
        line = ms_text_trim(ms_text_strip_comment(line, "#"));
        if (line.len_bytes > 0 &&
            (out->count == MS_CLUSTER_KEYS_MAX || line.len_bytes != HEX_BYTES ||
             !ms_hex_decode(ms_bytes_chars(line), out->keys[out->count++], MS_CLUSTER_KEY_BYTES))) {
            return ms_err_set(err, MS_EINVAL, 0, "line %zu does not", number);
        }
    }
    return out->count > 0 ? MS_OK : ms_err_set(err, MS_EINVAL, 0, "it has no key");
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
    struct ms_err why;
    int rc = MS_OK;

    if (len_bytes == MS_CLUSTER_KEY_BYTES) {
        memcpy(parsed.keys[parsed.count++], data, MS_CLUSTER_KEY_BYTES);
    } else if (len_bytes > 0 && is_signed_token(data, len_bytes)) {
        (void)crypto_hash_sha256(parsed.keys[parsed.count++], data, len_bytes);
    } else if (decode_lines(ms_bytes_of(data, len_bytes), &parsed, &why) != MS_OK) {
        rc = ms_err_set(err, MS_EINVAL, 0,
                        "key file %s must contain exactly %d bytes or %d hex digits, or up to %d "
                        "lines of %d hex digits, as from \"openssl rand -hex 32\", but %s",
                        path, MS_CLUSTER_KEY_BYTES, HEX_BYTES, MS_CLUSTER_KEYS_MAX, HEX_BYTES,
                        why.text);
    }
    if (rc == MS_OK) {
        *out = parsed;
    }
    explicit_bzero(&parsed, sizeof(parsed));
    return rc;
}
