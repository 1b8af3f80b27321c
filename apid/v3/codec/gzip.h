/*
 * Decompresses gzip data from clients. Fuzzed by tests/fuzz/gzip_fuzz.c.
 */
#ifndef METASTORE_APID_V3_CODEC_GZIP_H
#define METASTORE_APID_V3_CODEC_GZIP_H

#include <stddef.h>
#include <stdint.h>

#include "common/v3/messages.h"

/*
 * Decompresses gzip data (RFC 1952), concatenating the contents if there are several gzip members.
 * max_bytes limits the output, because a kilobyte of input can expand to a megabyte.
 *
 *   MS_OK        *out holds *out_bytes of data, and the caller must free it.
 *   MS_ECORRUPT  The input is not valid gzip data.
 *   MS_EFULL     The output would exceed max_bytes.
 *   MS_ENOMEM    Memory is exhausted.
 */
int v3_gunzip(struct ms_bytes compressed, size_t max_bytes, uint8_t **out, size_t *out_bytes);

#endif
