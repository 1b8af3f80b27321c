/*
 * The parser for points in time. Every command uses it, so a text means the same everywhere.
 */
#ifndef METASTORE_COMMON_BASE_TIME_TEXT_H
#define METASTORE_COMMON_BASE_TIME_TEXT_H

#include <stdint.h>

#include "common/base/err.h"

/* Maximum length of a time, without the spaces around it. */
#define MS_TIME_TEXT_BYTES_MAX 80

/*
 * Converts `text`, the value of the option `name`, to Unix milliseconds. The forms are:
 *
 *   15m, 1h30m                      an age before now_ms (common/base/value.h)
 *   10:04Z, 10:04:30+01             a time in the 12 hours before now_ms
 *   2026-11-21T10:04:30.5+01:00     RFC 3339, also with a space, and without the seconds or the
 * time 20261121T100430Z                as in the name of a backup Sat Nov 21 10:04:30 CET 2026 what
 * `date` prints in English 1795255470                      a Unix time in seconds
 *
 * A zone is Z, UTC, GMT, an offset, or the name of this machine's zone. It is optional only while
 * this machine's zone is UTC. Returns MS_EUSAGE, with a message for the user, if the text is
 * invalid or could mean several times.
 */
int ms_time_text_parse(const char *name, const char *text, uint64_t now_ms, uint64_t *out_ms,
                       struct ms_err *err);

#endif
