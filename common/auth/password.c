#include "common/auth/password.h"

#include <crypt.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <sodium.h>

#include "common/base/decimal.h"

/* What the OWASP Password Storage Cheat Sheet recommends for MS_PASSWORD_MEMORY_BYTES. */
#define ARGON2_PASSES 2

#define BCRYPT_HASH_BYTES 60
#define BCRYPT_SALT_BYTES 16

static_assert(MS_PASSWORD_HASH_BYTES == crypto_pwhash_argon2id_STRBYTES, "a hash must fit");

static const char *text_of(struct ms_bytes password)
{
    return password.len_bytes > 0 ? (const char *)password.data : "";
}

static bool has_nul(struct ms_bytes password)
{
    return memchr(text_of(password), '\0', password.len_bytes) != NULL;
}

bool ms_password_fits_bcrypt(struct ms_bytes password)
{
    return password.len_bytes <= MS_PASSWORD_BCRYPT_BYTES_MAX && !has_nul(password);
}

/* Computes a bcrypt hash with the cost and the salt at the start of `setting`. */
static int run_bcrypt(const char *setting, struct ms_bytes password,
                      char hash[MS_PASSWORD_HASH_BYTES])
{
    struct crypt_data *data = calloc(1, sizeof(*data));
    const char *computed;

    if (data == NULL) {
        return MS_ENOMEM;
    }
    /* bcrypt uses only the first 72 bytes, so truncating the password here changes nothing. */
    memcpy(data->input, text_of(password),
           password.len_bytes < sizeof(data->input) ? password.len_bytes : sizeof(data->input) - 1);
    computed = crypt_rn(data->input, setting, data, sizeof(*data));
    if (computed != NULL) {
        memcpy(hash, computed, BCRYPT_HASH_BYTES + 1);
    }
    sodium_memzero(data, sizeof(*data));
    free(data);
    return computed != NULL ? MS_OK : MS_ENOMEM;
}

int ms_password_hash(struct ms_bytes password, uint32_t bcrypt_cost,
                     char hash[MS_PASSWORD_HASH_BYTES])
{
    char setting[CRYPT_GENSALT_OUTPUT_SIZE];
    char salt[BCRYPT_SALT_BYTES];

    /* sodium_init() selects the fastest implementation. It may be called repeatedly. */
    if (sodium_init() < 0) {
        return MS_ENOMEM;
    }
    if (bcrypt_cost == 0) {
        return crypto_pwhash_argon2id_str(hash, text_of(password), password.len_bytes,
                                          ARGON2_PASSES, MS_PASSWORD_MEMORY_BYTES) == 0
                   ? MS_OK
                   : MS_ENOMEM;
    }
    randombytes_buf(salt, sizeof(salt));
    return crypt_gensalt_rn("$2a$", bcrypt_cost, salt, sizeof(salt), setting, sizeof(setting)) !=
                   NULL
               ? run_bcrypt(setting, password, hash)
               : MS_ENOMEM;
}

/* Recognizes "$2a$10$" and its variants, followed by the salt and the digest. */
static bool is_bcrypt(const char *hash)
{
    static const char alphabet[] =
        "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    uint64_t cost;

    return strlen(hash) == BCRYPT_HASH_BYTES && strncmp(hash, "$2", 2) == 0 &&
           strchr("aby", hash[2]) != NULL && hash[3] == '$' &&
           ms_decimal_parse(hash + 4 + (hash[4] == '0'), hash[4] == '0' ? 1 : 2, &cost) &&
           cost >= MS_BCRYPT_COST_MIN && cost <= MS_BCRYPT_COST_MAX && hash[6] == '$' &&
           hash[7 + strspn(hash + 7, alphabet)] == '\0';
}

static bool is_argon2id(const char *hash)
{
    return strncmp(hash, crypto_pwhash_argon2id_STRPREFIX,
                   strlen(crypto_pwhash_argon2id_STRPREFIX)) == 0 &&
           strstr(hash, ",p=1$") != NULL &&
           crypto_pwhash_argon2id_str_needs_rehash(hash, ARGON2_PASSES, MS_PASSWORD_MEMORY_BYTES) ==
               0;
}

int ms_password_digest(struct ms_bytes password, uint64_t salt, uint64_t *out)
{
    uint8_t padded[crypto_pwhash_argon2id_SALTBYTES] = {0};
    uint8_t digest[crypto_pwhash_argon2id_BYTES_MIN];
    struct ms_wire wire = ms_wire_writer(padded, sizeof(padded));

    MS_WIRE_U64(&wire, &salt);
    if (crypto_pwhash_argon2id(digest, sizeof(digest), text_of(password), password.len_bytes,
                               padded, ARGON2_PASSES, MS_PASSWORD_MEMORY_BYTES,
                               crypto_pwhash_argon2id_ALG_ARGON2ID13) != 0) {
        return MS_ENOMEM;
    }
    wire = ms_wire_reader(digest, sizeof(digest));
    MS_WIRE_U64(&wire, out);
    return MS_OK;
}

bool ms_password_hash_is_supported(struct ms_bytes hash)
{
    char text[MS_PASSWORD_HASH_BYTES] = "";

    if (hash.len_bytes == 0 || hash.len_bytes >= sizeof(text)) {
        return false;
    }
    memcpy(text, hash.data, hash.len_bytes);
    return strlen(text) == hash.len_bytes && (is_bcrypt(text) || is_argon2id(text));
}

static int verify_bcrypt(const char *hash, struct ms_bytes password)
{
    char computed[MS_PASSWORD_HASH_BYTES];

    MS_TRY(run_bcrypt(hash, password, computed));
    return sodium_memcmp(computed, hash, BCRYPT_HASH_BYTES) == 0 && !has_nul(password) ? MS_OK
                                                                                       : MS_EPERM;
}

int ms_password_verify(const char *hash, struct ms_bytes password, uint32_t bcrypt_cost)
{
    char unused[MS_PASSWORD_HASH_BYTES];

    if (is_bcrypt(hash)) {
        return verify_bcrypt(hash, password);
    }
    if (sodium_init() < 0 || !is_argon2id(hash)) {
        return ms_password_hash(password, bcrypt_cost, unused) == MS_OK ? MS_EPERM : MS_ENOMEM;
    }
    errno = 0;
    if (crypto_pwhash_argon2id_str_verify(hash, text_of(password), password.len_bytes) == 0) {
        return MS_OK;
    }
    return errno == ENOMEM ? MS_ENOMEM : MS_EPERM;
}
