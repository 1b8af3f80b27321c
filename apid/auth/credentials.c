#include "apid/auth/credentials.h"

#include <strings.h>

/*
 * If *text starts with `scheme` (compared case-insensitively), removes the scheme and the spaces
 * that follow it.
 */
static bool skip_scheme(struct ms_bytes *text, const char *scheme)
{
    size_t at = strlen(scheme);

    if (text->len_bytes < at || strncasecmp(ms_bytes_chars(*text), scheme, at) != 0) {
        return false;
    }
    while (at < text->len_bytes && text->data[at] == ' ') {
        at++;
    }
    text->data += at;
    text->len_bytes -= at;
    return true;
}

static bool parse_basic(struct ms_bytes text, struct credentials *out)
{
    const uint8_t *colon;
    size_t len_bytes;

    if (text.len_bytes > CREDENTIALS_BASIC_BYTES_MAX ||
        !ms_base64_decode(ms_bytes_chars(text), text.len_bytes, out->decoded, &len_bytes)) {
        return false;
    }
    colon = memchr(out->decoded, ':', len_bytes);
    if (colon == NULL) {
        return false;
    }
    out->name = (struct ms_bytes){out->decoded, (size_t)(colon - out->decoded)};
    out->password = (struct ms_bytes){colon + 1, len_bytes - out->name.len_bytes - 1};
    return out->name.len_bytes <= MS_AUTH_NAME_BYTES_MAX &&
           out->password.len_bytes <= MS_PASSWORD_BYTES_MAX;
}

void credentials_parse(struct ms_bytes header, struct credentials *out)
{
    if (header.len_bytes == 0) {
        out->kind = CREDENTIALS_NONE;
    } else if (skip_scheme(&header, "Basic ")) {
        out->kind = parse_basic(header, out) ? CREDENTIALS_PASSWORD : CREDENTIALS_MALFORMED;
    } else {
        (void)skip_scheme(&header, "Bearer ");
        out->kind = CREDENTIALS_TOKEN;
        out->token = header;
    }
}
