/*
 * head: is the head of a request over HTTP/2 what RFC 9113 8.2 and 8.3 allow?
 *
 * libnghttp2 could tell, but it also refuses an :authority that is no host. Clients of etcd have
 * the URL there that they were given (http://127.0.0.1:9121), and some a word of their own. Nobody
 * here asks for whom a request is, so that one rule goes, and the others are here. Pure: no h2o.
 */
#ifndef METASTORE_APID_HTTP_H2_HEADER_CHECK_H
#define METASTORE_APID_HTTP_H2_HEADER_CHECK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Zeroed before the first header. */
struct h2_header_check {
    unsigned flags; /* what there was */
    bool is_malformed;
    bool has_length;
    uint64_t length_bytes; /* of the body, with has_length */
};

/* Looks at one header after the other. */
void h2_header_check_add(struct h2_header_check *check, const uint8_t *name, size_t name_bytes, const uint8_t *value,
              size_t value_bytes);

/* All headers have come: whether they make a request. Those that follow are trailers. */
bool h2_header_check_finish(struct h2_header_check *check);

#endif
