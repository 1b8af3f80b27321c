/*
 * Validates HTTP/2 request headers against RFC 9113 8.2 and 8.3.
 *
 * This module replaces libnghttp2's validation, which requires :authority to be a valid host. Some
 * etcd clients send a URL (http://127.0.0.1:9121) or an arbitrary name there. This module enforces
 * every rule except that one, which is safe because apid does not route by :authority. It does not
 * depend on libh2o.
 */
#ifndef METASTORE_APID_HTTP_H2_HEADER_CHECK_H
#define METASTORE_APID_HTTP_H2_HEADER_CHECK_H

#include <stddef.h>
#include <stdint.h>

/* Validation state of one request. Zero it before the first header. */
struct h2_header_check {
    unsigned flags; /* Bit set that records which headers and special values have been seen. */
    bool is_malformed;
    bool has_length;
    uint64_t length_bytes; /* Value of Content-Length; valid only if has_length is set. */
};

/* Validates one header field and records it. Sets is_malformed if the field is not allowed. */
void h2_header_check_add(struct h2_header_check *check, const uint8_t *name, size_t name_bytes,
                         const uint8_t *value, size_t value_bytes);

/*
 * Ends the header section. Returns true if the headers form a valid request. Fields that are added
 * afterwards are validated as trailers.
 */
bool h2_header_check_finish(struct h2_header_check *check);

#endif
