/*
 * Parses the credentials in a request header.
 */
#ifndef METASTORE_APID_AUTH_CREDENTIALS_H
#define METASTORE_APID_AUTH_CREDENTIALS_H

#include "apid/http/request.h"
#include "common/auth/password.h"
#include "common/base/base64.h"

/* Maximum length of the base64 text of "user:password". */
#define CREDENTIALS_BASIC_BYTES_MAX \
    MS_BASE64_ENCODED_BYTES(MS_AUTH_NAME_BYTES_MAX + 1 + MS_PASSWORD_BYTES_MAX)

enum credentials_kind {
    CREDENTIALS_NONE,
    CREDENTIALS_TOKEN,
    CREDENTIALS_PASSWORD,
    CREDENTIALS_MALFORMED, /* HTTP Basic credentials that cannot be decoded */
};

struct credentials {
    enum credentials_kind kind;
    struct ms_bytes token; /* points into the header */
    struct ms_bytes name;  /* `name` and `password` point into `decoded` */
    struct ms_bytes password;
    uint8_t decoded[MS_BASE64_DECODED_BYTES(CREDENTIALS_BASIC_BYTES_MAX)];
};

/*
 * Parses "Basic BASE64" (RFC 7617), "Bearer TOKEN" (RFC 6750), or a token without a scheme, which
 * etcd's clients send. An absent or empty header has no credentials.
 */
void credentials_parse(struct ms_bytes header, struct credentials *out);

#endif
