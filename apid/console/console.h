/*
 * Serves the web console.
 *
 *   /ui                a redirect to /ui/
 *   /ui/               the HTML page, which browsers revalidate on every load
 *   /ui/VERSION/NAME   scripts, styles and images, which browsers cache indefinitely
 *
 * VERSION is a hash of the files, so a page never mixes files from two builds. Names are looked up
 * in a table, never in the file system. This module does not access the store: the page is an
 * ordinary client of the public API.
 */
#ifndef METASTORE_APID_CONSOLE_CONSOLE_H
#define METASTORE_APID_CONSOLE_CONSOLE_H

#include "apid/http/http.h"

#define CONSOLE_VERSION_DIGITS 16

struct console {
    char version[CONSOLE_VERSION_DIGITS + 1];
};

/* Computes the version hash of the embedded files. */
void console_init(struct console *console);

/*
 * Returns true for a well-formed GET or HEAD request for /ui or a path under /ui/. Any other
 * request for these paths goes to the REST API, which rejects it.
 */
bool console_matches_request(const struct request_input *input);

/* Responds immediately to a request for which console_matches_request() returned true. */
void console_on_request(const struct console *console, struct http_exchange *exchange,
                        const struct request_input *input);

#endif
