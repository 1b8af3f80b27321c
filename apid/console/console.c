#include "apid/console/console.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <xxhash.h>

#include "apid/console/files.h"

#define BARE_ROOT "/ui"
#define ROOT      BARE_ROOT "/"

/* Text in index.html that is replaced with the version hash. */
#define VERSION_PLACEHOLDER "VERSION-OF-FILES"
static_assert(sizeof(VERSION_PLACEHOLDER) - 1 == CONSOLE_VERSION_DIGITS,
              "the placeholder must be as long as the version hash");

/*
 * Content-Security-Policy of the console. It keeps untrusted keys and values from becoming markup
 * or code, even if a console script has a bug. require-trusted-types-for lets scripts insert markup
 * or code only through Trusted Types objects, and trusted-types 'none' forbids creating those
 * objects.
 */
static const char policy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'; trusted-types 'none'";

void console_init(struct console *console)
{
    uint64_t hash = 0;

    for (size_t i = 0; i < console_file_count; i++) {
        const struct ms_bytes content = console_files[i].content;

        hash = XXH3_64bits_withSeed(content.data, content.len_bytes, hash);
    }
    (void)snprintf(console->version, sizeof(console->version), "%0*" PRIx64, CONSOLE_VERSION_DIGITS,
                   hash);
}

bool console_matches_request(const struct request_input *input)
{
    struct ms_bytes target = input->target;

    /* Check the prefix first, so that most requests skip the search for '?'. */
    return ms_bytes_starts_with(target, BARE_ROOT) &&
           request_is_console_path(ms_bytes_split(&target, '?')) &&
           input->framing == FRAMING_VALID && !input->is_too_large &&
           (ms_bytes_equal_text(input->method, "GET") ||
            ms_bytes_equal_text(input->method, "HEAD"));
}

static struct response response_of(const struct console_file *file)
{
    return (struct response){.status = 200,
                             .type = file->type,
                             .body = file->content.data,
                             .body_bytes = file->content.len_bytes,
                             .body_is_stable = true,
                             .is_immutable = file != &console_page,
                             .security_policy = policy};
}

static struct response page_response(const struct console *console, struct http_exchange *exchange)
{
    struct response response = response_of(&console_page);
    char *page = http_alloc(exchange, response.body_bytes);
    char *placeholder;

    memcpy(page, response.body, response.body_bytes);
    while ((placeholder = memmem(page, response.body_bytes, VERSION_PLACEHOLDER,
                                 CONSOLE_VERSION_DIGITS)) != NULL) {
        memcpy(placeholder, console->version, CONSOLE_VERSION_DIGITS);
    }
    response.body = page;
    return response;
}

static struct response file_response(const struct console *console, struct ms_bytes path)
{
    if (ms_bytes_skip(&path, ROOT) && ms_bytes_skip(&path, console->version) &&
        ms_bytes_skip(&path, "/")) {
        for (size_t i = 0; i < console_file_count; i++) {
            if (ms_bytes_equal_text(path, console_files[i].name)) {
                return response_of(&console_files[i]);
            }
        }
    }
    return response_error(API_ERROR_NOT_FOUND);
}

/*
 * Redirects /ui to /ui/ with the same query. The location is relative, so that it is also correct
 * behind a proxy that serves the node under a path prefix.
 */
static struct response redirect_response(struct http_exchange *exchange, struct ms_bytes query)
{
    static const char relative_root[] = "." ROOT;
    char *location = http_alloc(exchange, sizeof(relative_root) + 1 + 3 * query.len_bytes);
    char *at = stpcpy(location, relative_root);

    if (query.len_bytes > 0) {
        *at++ = '?';
    }
    for (size_t i = 0; i < query.len_bytes; i++) {
        const uint8_t byte = query.data[i];

        if (byte > ' ' && byte <= '~') {
            *at++ = (char)byte;
        } else {
            at += snprintf(at, sizeof("%00"), "%%%02X", byte);
        }
    }
    *at = '\0';
    return (struct response){.status = 301, .location = location};
}

void console_on_request(const struct console *console, struct http_exchange *exchange,
                        const struct request_input *input)
{
    struct ms_bytes query = input->target;
    /* Accept any query string, because mail and chat programs add parameters to links. */
    const struct ms_bytes path = ms_bytes_split(&query, '?');
    struct response response;

    if (ms_bytes_equal_text(path, BARE_ROOT)) {
        response = redirect_response(exchange, query);
    } else if (ms_bytes_equal_text(path, ROOT)) {
        response = page_response(console, exchange);
    } else {
        response = file_response(console, path);
    }
    http_respond(exchange, &response);
}
