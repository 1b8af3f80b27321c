/*
 * library_log: what libraries print to standard error becomes log lines.
 *
 * What a library prints, a failed assertion above all, is worth a line, and has to be one: others
 * read the log.
 */
#ifndef METASTORE_APID_HTTP_STDERR_CAPTURE_H
#define METASTORE_APID_HTTP_STDERR_CAPTURE_H

#include "common/err.h"

/*
 * From now on what is printed to stderr, the C library's stream, goes through here. Log lines and
 * sanitizers' reports do not: they write to the descriptor. Once per process. MS_ENOMEM: nothing is
 * changed.
 */
int stderr_capture_start(void);

#endif
