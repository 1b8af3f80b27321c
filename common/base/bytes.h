/*
 * Byte strings: keys, values, names and other data that may contain any bytes.
 */
#ifndef METASTORE_COMMON_BASE_BYTES_H
#define METASTORE_COMMON_BASE_BYTES_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* A borrowed byte string without a terminator. `data` may be NULL if len_bytes is 0. */
struct ms_bytes {
    const uint8_t *data;
    size_t len_bytes;
};

/* The bytes of a string literal, without its terminator. */
#define MS_BYTES_LITERAL(literal) \
    ((struct ms_bytes){.data = (const uint8_t *)("" literal), .len_bytes = sizeof(literal) - 1})

/* Borrows len_bytes bytes at `data`. */
static inline struct ms_bytes ms_bytes_of(const void *data, size_t len_bytes)
{
    return (struct ms_bytes){.data = data, .len_bytes = len_bytes};
}

/* Borrows a C string, without its terminator. */
static inline struct ms_bytes ms_bytes_of_text(const char *text)
{
    return ms_bytes_of(text, strlen(text));
}

/* Returns the bytes for a function that takes characters and a length. Never returns NULL. */
static inline const char *ms_bytes_chars(struct ms_bytes bytes)
{
    return bytes.data != NULL ? (const char *)bytes.data : "";
}

/* Returns true if two byte strings have the same content. */
static inline bool ms_bytes_equal(struct ms_bytes a, struct ms_bytes b)
{
    return a.len_bytes == b.len_bytes &&
           (b.len_bytes == 0 || memcmp(a.data, b.data, b.len_bytes) == 0);
}

/* Returns true if the bytes equal a C string, without its terminator. */
static inline bool ms_bytes_equal_text(struct ms_bytes bytes, const char *text)
{
    return ms_bytes_equal(bytes, ms_bytes_of_text(text));
}

/* Compares bytewise, like memcmp(). A string sorts before the longer ones that start with it. */
static inline int ms_bytes_compare(struct ms_bytes a, struct ms_bytes b)
{
    const size_t common_bytes = a.len_bytes < b.len_bytes ? a.len_bytes : b.len_bytes;
    const int order = common_bytes == 0 ? 0 : memcmp(a.data, b.data, common_bytes);

    return order != 0 ? order : (a.len_bytes > b.len_bytes) - (a.len_bytes < b.len_bytes);
}

/* Returns true if `bytes` begins with `prefix`. */
static inline bool ms_bytes_has_prefix(struct ms_bytes bytes, struct ms_bytes prefix)
{
    return bytes.len_bytes >= prefix.len_bytes &&
           ms_bytes_equal(ms_bytes_of(bytes.data, prefix.len_bytes), prefix);
}

/* Returns true if the bytes start with the C string `prefix`, which must not be empty. */
static inline bool ms_bytes_starts_with(struct ms_bytes bytes, const char *prefix)
{
    return bytes.len_bytes >= strlen(prefix) && memcmp(bytes.data, prefix, strlen(prefix)) == 0;
}

/* If *bytes starts with `prefix`, which must not be empty, removes the prefix and returns true. */
static inline bool ms_bytes_skip(struct ms_bytes *bytes, const char *prefix)
{
    if (!ms_bytes_starts_with(*bytes, prefix)) {
        return false;
    }
    bytes->data += strlen(prefix);
    bytes->len_bytes -= strlen(prefix);
    return true;
}

/*
 * Returns the part of *bytes before the first `separator`, and advances *bytes past that separator.
 * If there is none, returns all of *bytes and leaves it empty. bytes->data must not be NULL.
 */
static inline struct ms_bytes ms_bytes_split(struct ms_bytes *bytes, char separator)
{
    const uint8_t *at = memchr(bytes->data, separator, bytes->len_bytes);
    const struct ms_bytes part =
        ms_bytes_of(bytes->data, at != NULL ? (size_t)(at - bytes->data) : bytes->len_bytes);
    const size_t used_bytes = part.len_bytes + (at != NULL);

    bytes->data += used_bytes;
    bytes->len_bytes -= used_bytes;
    return part;
}

#endif
