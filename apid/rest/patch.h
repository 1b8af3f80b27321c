/*
 * patch: the body of a PATCH: names below a prefix with their new values, as one JSON object.
 *
 *   {"host": "db1.example", "port": "5432", "old/name": null}
 *
 * A merge patch (RFC 7396) for a document that is flat and has only strings; null deletes. Pure.
 * It reads the JSON itself: building a tree of a megabyte first would take so long that a few dozen
 * such bodies at a time could pass for a hang.
 */
#ifndef METASTORE_APID_REST_PATCH_H
#define METASTORE_APID_REST_PATCH_H

#include <stddef.h>

#include "apid/http/response.h"
#include "apid/rest/request.h"
#include "common/err.h"
#include "common/kv/op.h"

/* Names in one patch. Nested transactions hold them all, see ms_op_check. */
#define PATCH_NAMES_MAX 1000

/* Bytes that patch_read needs for the request, if its body is a patch. */
size_t patch_buffer_bytes(const struct api_request *request);

/*
 * Makes the operations that the patch stands for. room is aligned for any type; it must live as
 * long as *out is used, and so must the request. MS_EINVAL: *error says what to answer.
 */
int patch_parse(const struct api_request *request, void *buf, struct ms_op_list *out,
               enum api_error *error);

#endif
