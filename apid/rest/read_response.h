/*
 * found: what a read that was carried out answers, wherever it was.
 */
#ifndef METASTORE_APID_REST_READ_RESPONSE_H
#define METASTORE_APID_REST_READ_RESPONSE_H

#include "apid/http/response.h"
#include "apid/rest/list.h"
#include "apid/rest/request.h"
#include "common/kv/kv.h"

/* What the conditions of a GET make of the version that was found (RFC 9110 13.2.2). Borrows it. */
struct response read_response_for_key(const struct api_request *request, const struct ms_kv *kv);

/* The same when there is no such key. */
struct response read_response_not_found(const struct api_request *request);

/* For a listing that list_finish has closed. Borrows it. */
struct response read_response_for_list(const struct list *list);

#endif
