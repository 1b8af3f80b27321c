/*
 * Formats single-line responses for the admin socket. Each response is followed by an empty line.
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_RESPONSE_H
#define METASTORE_SUPERVISOR_ADMIN_RESPONSE_H

#include <jansson.h>
#include <stdint.h>

#include "common/ipc/control.h"

/*
 * Returns "TEXT", or "TEXT; NOTICES" if notices is not empty. Unprintable bytes become '?', because
 * both strings may come from a worker. The caller frees the result. Returns NULL if out of memory.
 */
char *admin_response_text(const char *text, const char *notices);

/* Like admin_response_text(), but prefixes the response with "error: ". */
char *admin_response_error(const char *text, const char *notices);

/* Like admin_response_text(), for the result of `snapshot` or `backup`. In JSON, it names key_file
 * unless that is "". */
char *admin_response_snapshot(const struct ms_control_snapshot_taken *taken, bool json,
                              const char *key_file);

/*
 * Returns a new JSON value for a number that may be a member id: an integer up to
 * MS_JSON_EXACT_MAX, and a decimal string above it. Returns NULL if out of memory.
 */
json_t *admin_response_number(uint64_t number);

#endif
