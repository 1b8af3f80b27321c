/*
 * Base64 encoding and decoding (RFC 4648).
 */
#ifndef METASTORE_COMMON_BASE_BASE64_H
#define METASTORE_COMMON_BASE_BASE64_H

#include <stddef.h>
#include <stdint.h>

/* Length of the padded base64 encoding of len_bytes bytes. */
#define MS_BASE64_ENCODED_BYTES(len_bytes) (((len_bytes) + 2) / 3 * 4)

/* Upper bound on the decoded size of len_bytes base64 characters. */
#define MS_BASE64_DECODED_BYTES(len_bytes) ((len_bytes) / 4 * 3 + (len_bytes) % 4)

/*
 * Encodes data into dst, with padding and without a terminating NUL. Returns the number of
 * characters written, which is MS_BASE64_ENCODED_BYTES(len_bytes).
 */
size_t ms_base64_encode(const uint8_t *data, size_t len_bytes, char *dst);

/*
 * Decodes base64 text into dst and sets *out_bytes to the decoded length. Accepts the standard and
 * URL-safe alphabets, with or without padding. Skips CR and LF, as Go's decoder does.
 *
 * dst must hold MS_BASE64_DECODED_BYTES(len_bytes) bytes and may be the same buffer as text.
 * Returns false on invalid input, in which case dst may hold partial output.
 */
bool ms_base64_decode(const char *text, size_t len_bytes, uint8_t *dst, size_t *out_bytes);

#endif
