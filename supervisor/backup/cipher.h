/*
 * Encrypts and decrypts backups with libsodium's secretstream (XChaCha20-Poly1305), in constant
 * memory. Without a key, the same functions pass the bytes through unchanged.
 *
 * An encrypted backup starts with a header. If its checksum is valid and its key check is not, the
 * key is wrong. Messages follow, encrypted with subkey 1 and with the header as additional data.
 * Each message holds BACKUP_CHUNK_BYTES of plaintext. Only the last one may be shorter, and it has
 * the final tag. The subkeys come from crypto_kdf_derive_from_key(), with the context "msbackup".
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_CIPHER_H
#define METASTORE_SUPERVISOR_BACKUP_CIPHER_H

#include <sodium.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/tls/cluster_key.h"

#define BACKUP_HEADER_BYTES  68
#define BACKUP_CHUNK_BYTES   65536
#define BACKUP_MESSAGE_BYTES (BACKUP_CHUNK_BYTES + crypto_secretstream_xchacha20poly1305_ABYTES)

/*
 * Reads a key file, which has the format of a cluster key file. Its first key encrypts, and any of
 * its keys decrypts. If is_for_writing is true, a file that other users can read is rejected with
 * MS_EPERM. Also returns MS_EIO or MS_EINVAL. The caller must wipe *out after use.
 */
int backup_keys_load(const char *path, bool is_for_writing, struct ms_cluster_keys *out,
                     struct ms_err *err);

/* Receives a stream of bytes. An error ends the stream and is passed on. */
struct backup_sink {
    int (*write)(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err);
    void *ctx;
};

/* The fields are private. The owner must wipe the struct after use. */
struct backup_encoder {
    struct backup_sink sink;
    bool is_encrypted;
    bool has_written_header;
    size_t used_bytes;
    crypto_secretstream_xchacha20poly1305_state state;
    uint8_t header[BACKUP_HEADER_BYTES];
    uint8_t plain[BACKUP_CHUNK_BYTES];
    uint8_t message[BACKUP_MESSAGE_BYTES];
};

/*
 * Starts a backup that is encrypted with the first of `keys`, or not at all if there are none.
 * Writes nothing yet. Returns MS_EIO if libsodium cannot be initialized.
 */
int backup_encoder_init(struct backup_encoder *encoder, const struct ms_cluster_keys *keys,
                        struct backup_sink sink, struct ms_err *err);

/* Returns the size of the output for an input of plain_bytes, which must be positive. */
uint64_t backup_encoder_size_bytes(const struct backup_encoder *encoder, uint64_t plain_bytes);

/*
 * Adds data to the backup. The last byte is not written until backup_encoder_finish(), so that
 * unfinished output cannot be mistaken for a complete backup.
 */
int backup_encoder_write(struct backup_encoder *encoder, const uint8_t *data, size_t len_bytes,
                         struct ms_err *err);

/* Writes the rest of the output. */
int backup_encoder_finish(struct backup_encoder *encoder, struct ms_err *err);

/* Returns true if the regular file `fd` starts with the magic number of an encrypted backup. */
bool backup_is_encrypted(int fd);

/* Returns true if the regular file `fd` starts with the header of a backup that `key` encrypted. */
bool backup_has_key(int fd, const uint8_t key[static MS_CLUSTER_KEY_BYTES]);

/*
 * Passes the plaintext of the regular file `fd` to the sink. Every byte is authenticated before the
 * sink gets it, but only MS_OK shows that the file is complete. `name` is used in error messages.
 *
 *   MS_EPERM     The key is wrong or missing, or there is a key but the file is not encrypted.
 *   MS_ECORRUPT  The file is truncated or was modified.
 *   MS_EVERSION  A later release wrote the file.
 *   MS_EIO       The file cannot be read.
 */
int backup_decode(int fd, const char *name, const struct ms_cluster_keys *keys,
                  struct backup_sink sink, struct ms_err *err);

#endif
