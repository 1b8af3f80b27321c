/*
 * Builds the REST response for a completed read, independently of the storage engine.
 */
#ifndef METASTORE_APID_REST_READ_RESPONSE_H
#define METASTORE_APID_REST_READ_RESPONSE_H

#include "apid/http/response.h"
#include "apid/rest/list.h"
#include "apid/rest/request.h"
#include "common/kv/kv.h"

#define READ_RESPONSE_ETAG_BYTES sizeof("\"18446744073709551615-18446744073709551615\"")

/*
 * Returns the response to a GET that found the key. The status is 200, unless the request's
 * conditions call for 304 or 412 (RFC 9110 13.2.2). The response borrows the value of `kv`.
 */
struct response read_response_for_key(const struct api_request *request, const struct ms_kv *kv);

/*
 * Returns the response to a GET of a missing key: 404, or 412 if the request has an If-Match
 * condition.
 */
struct response read_response_not_found(const struct api_request *request);

/*
 * Returns the response for a listing on which list_finish() has been called. The response borrows
 * the listing's text, and `etag`, to which the tag is written. The request's conditions may call
 * for 304 or 412.
 */
struct response read_response_for_list(const struct api_request *request, const struct list *list,
                                       struct list_tag tag,
                                       char etag[static READ_RESPONSE_ETAG_BYTES]);

#endif
