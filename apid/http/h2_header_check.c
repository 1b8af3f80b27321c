#include "apid/http/h2_header_check.h"

#include <string.h>
#include <strings.h>

#include <nghttp2/nghttp2.h>

#include "apid/http/request.h"
#include "common/base/decimal.h"
#include "common/base/le.h"

/* Maximum number of digits in Content-Length, which keeps the value below 2^63. */
#define LENGTH_DIGITS_MAX 18

/* Flag bits for the headers that are allowed at most once in a request. */
#define METHOD    1u
#define SCHEME    2u
#define PATH      4u
#define AUTHORITY 8u
#define HOST      16u
#define LENGTH    32u
#define ONCE      (METHOD | SCHEME | PATH | AUTHORITY | HOST | LENGTH)
/* Flag bits that record special properties of a request during header validation. */
#define REGULAR   64u  /* A regular header was seen, so no pseudo-header may follow. */
#define CONNECT   128u /* The method is CONNECT. */
#define OPTIONS   256u
#define ASTERISK  512u  /* The path is "*", which is valid only with OPTIONS. */
#define TE        1024u /* The TE header, whose only valid value is "trailers". */
#define FORBIDDEN 2048u /* A connection-specific HTTP/1 header, which HTTP/2 forbids. */
#define COMMON    4096u /* A frequent header, whose name then needs no other check. */

static unsigned flag_for_name(const uint8_t *name, size_t name_bytes)
{
#define ROW(name_, part_)                                                 \
    {                                                                     \
        .name = (name_), .name_bytes = sizeof(name_) - 1, .flag = (part_) \
    }
    static const struct {
        const char *name;
        size_t name_bytes;
        unsigned flag;
    } rows[] = {
        ROW(":method", METHOD),
        ROW(":scheme", SCHEME),
        ROW(":path", PATH),
        ROW(":authority", AUTHORITY),
        ROW("content-type", COMMON),
        ROW("user-agent", COMMON),
        ROW("grpc-timeout", COMMON),
        ROW("host", HOST),
        ROW("content-length", LENGTH),
        ROW("te", TE),
        ROW("connection", FORBIDDEN),
        ROW("keep-alive", FORBIDDEN),
        ROW("proxy-connection", FORBIDDEN),
        ROW("transfer-encoding", FORBIDDEN),
        ROW("upgrade", FORBIDDEN),
    };
#undef ROW

    /* Unrolling gives each memcmp() a constant length, so the compiler can inline it. */
#pragma GCC unroll 16
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (rows[i].name_bytes == name_bytes &&
            memcmp(rows[i].name, name, rows[i].name_bytes) == 0) {
            return rows[i].flag;
        }
    }
    return 0;
}

/*
 * Returns the length of a start of the text whose characters lie between `lowest` and '~'. Every
 * request may repeat a long token, so this checks eight at a time, and leaves the rest to nghttp2.
 */
static size_t skip_plain(const uint8_t *value, size_t value_bytes, uint8_t lowest)
{
    const uint64_t ones = UINT64_MAX / 0xff;
    size_t at = 0;

    for (; at + sizeof(uint64_t) <= value_bytes; at += sizeof(uint64_t)) {
        const uint64_t word = ms_le_get_u64(value + at);

        /* A byte's high bit ends up set if the byte is below `lowest` or above '~'. */
        if ((((word - ones * lowest) | (word + ones) | word) & ones * 0x80) != 0) {
            break;
        }
    }
    return at;
}

static bool read_value(struct h2_header_check *check, unsigned flag, const uint8_t *value,
                       size_t value_bytes)
{
    const struct ms_bytes text = ms_bytes_of(value, value_bytes);
    size_t at;

    switch (flag) {
    case METHOD:
        check->flags |= ms_bytes_equal_text(text, "CONNECT") ? CONNECT : 0;
        check->flags |= ms_bytes_equal_text(text, "OPTIONS") ? OPTIONS : 0;
        return nghttp2_check_method(value, value_bytes) != 0;
    case PATH:
        check->flags |= ms_bytes_equal_text(text, "*") ? ASTERISK : 0;
        at = skip_plain(value, value_bytes, '!');
        return value_bytes > 0 && nghttp2_check_path(value + at, value_bytes - at) != 0 &&
               (value[0] == '/' || (check->flags & ASTERISK) != 0);
    case LENGTH:
        check->has_length =
            value_bytes <= LENGTH_DIGITS_MAX &&
            ms_decimal_parse((const char *)value, value_bytes, &check->length_bytes);
        return check->has_length;
    case TE:
        return ms_bytes_equal_text(text, "trailers") ||
               (value_bytes == 8 && strncasecmp((const char *)value, "trailers", 8) == 0);
    case FORBIDDEN:
        return false;
    default:
        at = skip_plain(value, value_bytes, ' ');
        return nghttp2_check_header_value(value + at, value_bytes - at) != 0;
    }
}

static bool may_add(const struct h2_header_check *check, unsigned flag, bool is_pseudo)
{
    return (flag & ONCE & check->flags) == 0 &&
           (!is_pseudo || (flag != 0 && (check->flags & REGULAR) == 0));
}

void h2_header_check_add(struct h2_header_check *check, const uint8_t *name, size_t name_bytes,
                         const uint8_t *value, size_t value_bytes)
{
    const unsigned flag = flag_for_name(name, name_bytes);
    const bool is_pseudo = name_bytes > 0 && name[0] == ':';

    if ((flag == 0 && nghttp2_check_header_name(name, name_bytes) == 0) ||
        !may_add(check, flag, is_pseudo) || !read_value(check, flag, value, value_bytes)) {
        check->is_malformed = true;
    }
    check->flags |= flag | (is_pseudo ? 0 : REGULAR);
}

bool h2_header_check_finish(struct h2_header_check *check)
{
    const unsigned flags = check->flags;

    check->flags |= REGULAR;
    if (check->is_malformed) {
        return false;
    }
    if ((flags & CONNECT) != 0) {
        return (flags & (AUTHORITY | SCHEME | PATH)) == AUTHORITY;
    }
    return (flags & METHOD) != 0 && (flags & SCHEME) != 0 && (flags & PATH) != 0 &&
           (flags & (AUTHORITY | HOST)) != 0 && (flags & (ASTERISK | OPTIONS)) != ASTERISK;
}
