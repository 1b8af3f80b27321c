/*
 * The value of --to-time.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_TARGET_TIME_H
#define METASTORE_SUPERVISOR_CTL_CLI_TARGET_TIME_H

#include <stdint.h>

#include "common/base/err.h"

/* Returns true if the text is an age, such as "15m". */
bool target_time_is_age(const char *text);

/*
 * Converts the text to a Unix time, and prints that on standard error. Returns MS_EUSAGE if the
 * text is invalid, or if the operator could have meant another time.
 */
int target_time_parse(const char *text, uint64_t *out_s, struct ms_err *err);

#endif
