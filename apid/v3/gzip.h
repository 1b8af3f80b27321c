/*
 * gzip: what clients have compressed, as it was. Pure; fuzzed by tests/fuzz/gzip_fuzz.c.
 */
#ifndef METASTORE_APID_V3_GZIP_H
#define METASTORE_APID_V3_GZIP_H

#include <stddef.h>
#include <stdint.h>

#include "apid/v3/messages.h"

/*
 * Unpacks gzip's format (RFC 1952), of one member or several, whose contents follow each other. A
 * kilobyte may become a megabyte, so the caller says how long the outcome may be.
 *
 *   MS_OK        *out has *out_bytes, and is the caller's to free
 *   MS_ECORRUPT  it is not in that format, or damaged
 *   MS_EFULL     it would become longer than max_bytes
 *   MS_ENOMEM
 */
int v3_gunzip(struct v3_span compressed, size_t max_bytes, uint8_t **out, size_t *out_bytes);

#endif
