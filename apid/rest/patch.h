/*
 * Parses the body of a PATCH request: a JSON object that maps names under a prefix to their new
 * values.
 *
 *   {"host": "db1.example", "port": "5432", "old/name": null}
 *
 * The format is a JSON merge patch (RFC 7396), restricted to a flat object with string values. A
 * null value deletes the key. The body is scanned in place with common/base/json.h, without
 * building a JSON tree. Building trees for a few dozen 1 MB bodies would block the event loop so
 * long that apid would appear hung.
 */
#ifndef METASTORE_APID_REST_PATCH_H
#define METASTORE_APID_REST_PATCH_H

#include <stddef.h>

#include "apid/http/response.h"
#include "apid/rest/request.h"
#include "common/base/err.h"
#include "common/kv/op.h"

/*
 * Maximum number of names in one patch. Large patches are split into nested transactions to satisfy
 * ms_op_check().
 */
#define PATCH_NAMES_MAX 1000

/* Returns the size of the buffer that patch_parse() needs for `request`. */
size_t patch_buffer_bytes(const struct api_request *request);

/*
 * Converts the body of a PATCH request to a list of operations. `buf` must have the size that
 * patch_buffer_bytes() returns and be aligned for any type. Both `buf` and the request must stay
 * valid while *out is in use. On failure, returns MS_EINVAL and stores the error for the client in
 * *error.
 */
int patch_parse(const struct api_request *request, void *buf, struct ms_op_list *out,
                enum api_error *error);

#endif
