/*
 * files: what lies in web/, as part of the program.
 */
#ifndef METASTORE_APID_CONSOLE_FILES_H
#define METASTORE_APID_CONSOLE_FILES_H

#include <stddef.h>

#include "apid/http/response.h"

struct console_file {
    const char *name;
    enum response_type type;
    const char *begin;
    const char *end;
};

/* The page, and all that it loads. */
extern const struct console_file console_page;
extern const struct console_file console_files[];
extern const size_t console_file_count;

#endif
