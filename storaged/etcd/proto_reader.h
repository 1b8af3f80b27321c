/*
 * Decodes the protobuf messages in etcd's files. Nothing is copied: all results point into the
 * encoded message.
 */
#ifndef METASTORE_STORAGED_ETCD_PROTO_READER_H
#define METASTORE_STORAGED_ETCD_PROTO_READER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Borrowed bytes. `data` is never NULL. */
struct etcd_bytes {
    const uint8_t *data;
    size_t len_bytes;
};

/*
 * One field of a protobuf message. Depending on the wire type, either `integer` or `bytes` holds
 * the value, and the other is 0 or empty.
 */
struct proto_field {
    uint64_t number;
    uint64_t integer;
    struct etcd_bytes bytes;
};

/* Returns true if `bytes` equals the text, without its terminating NUL. */
static inline bool etcd_bytes_equal(struct etcd_bytes bytes, const char *text)
{
    return bytes.len_bytes == strlen(text) && memcmp(bytes.data, text, bytes.len_bytes) == 0;
}

/*
 * Removes the first field from *message and stores it in *out. Returns false, and leaves *message
 * unchanged, if the message is empty or the field is malformed.
 */
bool proto_reader_next(struct etcd_bytes *message, struct proto_field *out);

/*
 * Stores each field whose number is less than `count` in fields[number]. For a missing field,
 * `number` and `integer` are 0, and `bytes` is empty. Returns false if the message is malformed.
 */
bool proto_reader_fields(struct etcd_bytes message, struct proto_field *fields, size_t count);

#endif
