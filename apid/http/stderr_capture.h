/*
 * Converts text that libraries print to stderr into log records.
 *
 * Such text, especially a failed assertion, is worth logging. The text is converted to the normal
 * log format because other programs parse apid's log output.
 */
#ifndef METASTORE_APID_HTTP_STDERR_CAPTURE_H
#define METASTORE_APID_HTTP_STDERR_CAPTURE_H

#include "common/base/err.h"

/*
 * Replaces the C library's stderr stream with one that logs each line. The logger and the
 * sanitizers are unaffected, because they write directly to the file descriptor. Call it once per
 * process. Returns MS_ENOMEM, with stderr unchanged, on failure.
 */
int stderr_capture_start(void);

#endif
