/*
 * console: serves the web console.
 *
 *   /ui/               the page; a browser asks for it each time
 *   /ui/VERSION/NAME   what it loads; a browser keeps that for good
 *
 * VERSION is a hash of the files, so that those of two builds never meet in one page. A name is
 * looked up in a table and reaches no file system. Nothing here knows the store: the page is a
 * client of the public API like any other.
 */
#ifndef METASTORE_APID_CONSOLE_CONSOLE_H
#define METASTORE_APID_CONSOLE_CONSOLE_H

#include <stdbool.h>

#include "apid/http/http.h"

#define CONSOLE_VERSION_DIGITS 16

struct console {
    char version[CONSOLE_VERSION_DIGITS + 1];
};

void console_init(struct console *console);

/* A sound GET or HEAD below /ui/. All other requests for those names are REST's to refuse. */
bool console_matches_request(const struct request_input *input);

/* Answers such a request at once. */
void console_on_request(const struct console *console, struct http_exchange exchange,
                        const struct request_input *input);

#endif
