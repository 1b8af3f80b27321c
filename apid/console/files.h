/*
 * The files in apid/console/web/, embedded in the executable.
 */
#ifndef METASTORE_APID_CONSOLE_FILES_H
#define METASTORE_APID_CONSOLE_FILES_H

#include <stddef.h>

#include "apid/http/response.h"
#include "common/base/bytes.h"

struct console_file {
    const char *name;
    enum response_type type;
    struct ms_bytes content;
};

/* console_page is index.html. console_files holds all the files that the page loads. */
extern const struct console_file console_page;
extern const struct console_file console_files[];
extern const size_t console_file_count;

#endif
