#include "supervisor/backup/cipher.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/wire.h"
#include "common/os/file.h"

#define MAGIC       "MSCRYPT\n"
#define MAGIC_BYTES 8
#define FORMAT      1

#define HASH_BYTES     16
#define TAG_FINAL      crypto_secretstream_xchacha20poly1305_TAG_FINAL
#define OVERHEAD_BYTES (BACKUP_MESSAGE_BYTES - BACKUP_CHUNK_BYTES)

/* Size limit for reading a key file. Every valid key file is smaller. */
#define KEY_FILE_BYTES_MAX 4096

static_assert(MS_CLUSTER_KEY_BYTES == crypto_kdf_KEYBYTES, "a key must have libsodium's size");

struct header {
    uint32_t format;
    uint8_t stream[crypto_secretstream_xchacha20poly1305_HEADERBYTES];
};

enum subkey {
    SUBKEY_STREAM = 1,
    SUBKEY_CHECK = 2,
};

/* ---- keys ------------------------------------------------------------------------------------ */

int backup_keys_load(const char *path, bool is_for_writing, struct ms_cluster_keys *out,
                     struct ms_err *err)
{
    uint8_t text[KEY_FILE_BYTES_MAX];
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    const ssize_t got = fd < 0 ? -1 : ms_file_read(fd, text, sizeof(text));
    int rc = MS_OK;

    if (got < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot read backup key file %s", path);
    } else if (is_for_writing && ms_cluster_key_check_mode(fd, path, NULL) != MS_OK) {
        rc = ms_err_set(err, MS_EPERM, 0,
                        "backup key file %s is accessible to other users; run chmod 600 on it",
                        path);
    } else if (got == KEY_FILE_BYTES_MAX) {
        rc = ms_err_set(err, MS_EINVAL, 0, "backup key file %s must be smaller than %d bytes", path,
                        KEY_FILE_BYTES_MAX);
    } else {
        rc = ms_cluster_key_parse(text, (size_t)got, path, out, err);
    }
    explicit_bzero(text, sizeof(text));
    ms_file_close(fd);
    return rc;
}

static int init_library(struct ms_err *err)
{
    return sodium_init() >= 0 ? MS_OK : ms_err_set(err, MS_EIO, 0, "cannot initialize libsodium");
}

/* The libsodium functions below can fail only if a length is invalid. */
static void derive(const uint8_t *key, enum subkey id, uint8_t dst[static MS_CLUSTER_KEY_BYTES])
{
    (void)crypto_kdf_derive_from_key(dst, MS_CLUSTER_KEY_BYTES, id, "msbackup", key);
}

/* A BLAKE2b of the preceding bytes, with an optional key. Returns false on a mismatch. */
static bool wire_hash(struct ms_wire *wire, const uint8_t *key, size_t key_bytes)
{
    uint8_t computed[HASH_BYTES];
    uint8_t stored[HASH_BYTES];

    (void)crypto_generichash(computed, HASH_BYTES, wire->is_reader ? wire->input : wire->output,
                             wire->used_bytes, key, key_bytes);
    memcpy(stored, computed, HASH_BYTES);
    ms_wire_array(wire, stored, HASH_BYTES);
    return sodium_memcmp(stored, computed, HASH_BYTES) == 0;
}

/* Returns whether the key check matches `key`. A reader fails if the checksum is wrong. */
static bool wire_header(struct ms_wire *wire, struct header *header, const uint8_t *key)
{
    uint8_t subkey[MS_CLUSTER_KEY_BYTES];
    bool is_right_key;

    derive(key, SUBKEY_CHECK, subkey);
    ms_wire_magic(wire, MAGIC, MAGIC_BYTES);
    MS_WIRE_U32(wire, &header->format);
    ms_wire_array(wire, header->stream, sizeof(header->stream));
    is_right_key = wire_hash(wire, subkey, sizeof(subkey));
    ms_wire_require(wire, wire_hash(wire, NULL, 0));
    explicit_bzero(subkey, sizeof(subkey));
    return is_right_key;
}

/* ---- encrypting ------------------------------------------------------------------------------ */

int backup_encoder_init(struct backup_encoder *encoder, const struct ms_cluster_keys *keys,
                        struct backup_sink sink, struct ms_err *err)
{
    struct ms_wire wire = ms_wire_writer(encoder->header, sizeof(encoder->header));
    struct header header = {.format = FORMAT};
    uint8_t subkey[MS_CLUSTER_KEY_BYTES];

    memset(encoder, 0, sizeof(*encoder));
    encoder->sink = sink;
    encoder->is_encrypted = keys->count > 0;
    if (!encoder->is_encrypted) {
        return MS_OK;
    }
    MS_TRY(init_library(err));
    derive(keys->keys[0], SUBKEY_STREAM, subkey);
    (void)crypto_secretstream_xchacha20poly1305_init_push(&encoder->state, header.stream, subkey);
    explicit_bzero(subkey, sizeof(subkey));
    (void)wire_header(&wire, &header, keys->keys[0]);
    return MS_OK;
}

uint64_t backup_encoder_size_bytes(const struct backup_encoder *encoder, uint64_t plain_bytes)
{
    const uint64_t messages = (plain_bytes + BACKUP_CHUNK_BYTES - 1) / BACKUP_CHUNK_BYTES;

    return encoder->is_encrypted ? BACKUP_HEADER_BYTES + plain_bytes + messages * OVERHEAD_BYTES
                                 : plain_bytes;
}

static int flush(struct backup_encoder *encoder, uint8_t tag, struct ms_err *err)
{
    const struct backup_sink *sink = &encoder->sink;
    const size_t len_bytes = encoder->used_bytes;

    encoder->used_bytes = 0;
    if (!encoder->is_encrypted) {
        return sink->write(sink->ctx, encoder->plain, len_bytes, err);
    }
    if (!encoder->has_written_header) {
        MS_TRY(sink->write(sink->ctx, encoder->header, BACKUP_HEADER_BYTES, err));
        encoder->has_written_header = true;
    }
    (void)crypto_secretstream_xchacha20poly1305_push(&encoder->state, encoder->message, NULL,
                                                     encoder->plain, len_bytes, encoder->header,
                                                     BACKUP_HEADER_BYTES, tag);
    return sink->write(sink->ctx, encoder->message, len_bytes + OVERHEAD_BYTES, err);
}

int backup_encoder_write(struct backup_encoder *encoder, const uint8_t *data, size_t len_bytes,
                         struct ms_err *err)
{
    while (len_bytes > 0) {
        const size_t part_bytes = MIN(len_bytes, BACKUP_CHUNK_BYTES - encoder->used_bytes);

        memcpy(encoder->plain + encoder->used_bytes, data, part_bytes);
        encoder->used_bytes += part_bytes;
        data += part_bytes;
        len_bytes -= part_bytes;
        if (len_bytes > 0) {
            MS_TRY(flush(encoder, crypto_secretstream_xchacha20poly1305_TAG_MESSAGE, err));
        }
    }
    return MS_OK;
}

int backup_encoder_finish(struct backup_encoder *encoder, struct ms_err *err)
{
    return flush(encoder, TAG_FINAL, err);
}

/* ---- decrypting ------------------------------------------------------------------------------ */

struct decoder {
    int fd;
    const char *name;
    struct backup_sink sink;
    uint64_t offset;
    crypto_secretstream_xchacha20poly1305_state state;
    uint8_t header[BACKUP_HEADER_BYTES];
    uint8_t plain[BACKUP_CHUNK_BYTES];
    uint8_t message[BACKUP_MESSAGE_BYTES];
};

bool backup_is_encrypted(int fd)
{
    char magic[MAGIC_BYTES];

    return ms_file_read_at(fd, magic, sizeof(magic), 0) == MAGIC_BYTES &&
           memcmp(magic, MAGIC, MAGIC_BYTES) == 0;
}

bool backup_has_key(int fd, const uint8_t key[static MS_CLUSTER_KEY_BYTES])
{
    uint8_t bytes[BACKUP_HEADER_BYTES];
    struct ms_wire wire = ms_wire_reader(bytes, sizeof(bytes));
    struct header header;

    return ms_file_read_at(fd, bytes, sizeof(bytes), 0) == sizeof(bytes) &&
           wire_header(&wire, &header, key);
}

/* Reads the next *len_bytes bytes, or fewer at the end of the file, and updates *len_bytes. */
static int read_next(struct decoder *decoder, uint8_t *dst, size_t *len_bytes, struct ms_err *err)
{
    const ssize_t got = ms_file_read_at(decoder->fd, dst, *len_bytes, (off_t)decoder->offset);

    if (got < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read %s", decoder->name);
    }
    *len_bytes = (size_t)got;
    decoder->offset += *len_bytes;
    return MS_OK;
}

static int copy_plaintext(struct decoder *decoder, struct ms_err *err)
{
    size_t len_bytes = sizeof(decoder->plain);

    while (len_bytes == sizeof(decoder->plain)) {
        MS_TRY(read_next(decoder, decoder->plain, &len_bytes, err));
        MS_TRY(decoder->sink.write(decoder->sink.ctx, decoder->plain, len_bytes, err));
    }
    return MS_OK;
}

/* Reads the header, and starts the stream with the key that matches it. `keys` is not empty. */
static int read_header(struct decoder *decoder, const struct ms_cluster_keys *keys,
                       struct ms_err *err)
{
    size_t len_bytes = sizeof(decoder->header);

    MS_TRY(read_next(decoder, decoder->header, &len_bytes, err));
    for (size_t i = 0; i < keys->count; i++) {
        struct ms_wire wire = ms_wire_reader(decoder->header, len_bytes);
        uint8_t subkey[MS_CLUSTER_KEY_BYTES];
        struct header header;
        const bool is_right_key = wire_header(&wire, &header, keys->keys[i]);

        if (wire.has_failed) {
            return ms_err_set(err, MS_ECORRUPT, 0,
                              "encrypted backup %s is corrupt or truncated: its header is invalid",
                              decoder->name);
        }
        if (header.format != FORMAT) {
            return ms_err_set(err, MS_EVERSION, 0,
                              "encrypted backup %s has format %" PRIu32
                              "; use a later release of metastore",
                              decoder->name, header.format);
        }
        if (is_right_key) {
            derive(keys->keys[i], SUBKEY_STREAM, subkey);
            (void)crypto_secretstream_xchacha20poly1305_init_pull(&decoder->state, header.stream,
                                                                  subkey);
            explicit_bzero(subkey, sizeof(subkey));
            return MS_OK;
        }
    }
    return ms_err_set(err, MS_EPERM, 0,
                      "wrong backup key: %s was encrypted with another key; pass that key with "
                      "--backup-key-file",
                      decoder->name);
}

static int reject_message(const struct decoder *decoder, uint64_t offset, struct ms_err *err)
{
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "encrypted backup %s is corrupt or truncated: the data at byte %" PRIu64
                      " is missing or was modified",
                      decoder->name, offset);
}

static int decrypt_messages(struct decoder *decoder, struct ms_err *err)
{
    size_t len_bytes = 0;
    uint8_t tag = 0;

    while (tag != TAG_FINAL) {
        const uint64_t offset = decoder->offset;

        len_bytes = sizeof(decoder->message);
        MS_TRY(read_next(decoder, decoder->message, &len_bytes, err));
        if (crypto_secretstream_xchacha20poly1305_pull(&decoder->state, decoder->plain, NULL, &tag,
                                                       decoder->message, len_bytes, decoder->header,
                                                       BACKUP_HEADER_BYTES) != 0) {
            return reject_message(decoder, offset, err);
        }
        MS_TRY(decoder->sink.write(decoder->sink.ctx, decoder->plain, len_bytes - OVERHEAD_BYTES,
                                   err));
    }
    len_bytes = 1;
    MS_TRY(read_next(decoder, decoder->message, &len_bytes, err));
    return len_bytes != 0 ? reject_message(decoder, decoder->offset - 1, err) : MS_OK;
}

static int decode(struct decoder *decoder, const struct ms_cluster_keys *keys, struct ms_err *err)
{
    const bool is_encrypted = backup_is_encrypted(decoder->fd);

    if (keys->count == 0) {
        return is_encrypted ? ms_err_set(err, MS_EPERM, 0,
                                         "%s is encrypted; pass its key with --backup-key-file",
                                         decoder->name)
                            : copy_plaintext(decoder, err);
    }
    /*
     * If there is a key, reject an unencrypted file. Otherwise an attacker without the key could
     * replace the backup with an unencrypted one.
     */
    if (!is_encrypted) {
        return ms_err_set(err, MS_EPERM, 0,
                          "%s is not encrypted, or its first bytes are corrupt; omit "
                          "--backup-key-file if you expect an unencrypted backup",
                          decoder->name);
    }
    MS_TRY(init_library(err));
    MS_TRY(read_header(decoder, keys, err));
    return decrypt_messages(decoder, err);
}

int backup_decode(int fd, const char *name, const struct ms_cluster_keys *keys,
                  struct backup_sink sink, struct ms_err *err)
{
    struct decoder *decoder = calloc(1, sizeof(*decoder));
    int rc;

    if (decoder == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate a buffer to read %s", name);
    }
    decoder->fd = fd;
    decoder->name = name;
    decoder->sink = sink;
    rc = decode(decoder, keys, err);
    explicit_bzero(decoder, sizeof(*decoder));
    free(decoder);
    return rc;
}
