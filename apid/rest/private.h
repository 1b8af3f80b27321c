/*
 * rest, inside: a request that has no answer yet, and how the files share the work.
 *
 *   rest.c     hands each request to one of the next four
 *   reads.c    GET
 *   writes.c   PUT, DELETE, PATCH
 *   members.c  changes of the membership
 *   watch.c    server-sent events
 *   call.c     what they all need: waiting, and answers
 */
#ifndef METASTORE_APID_REST_PRIVATE_H
#define METASTORE_APID_REST_PRIVATE_H

#include "apid/rest/rest.h"

/* The first part of whatever waits. */
struct call {
    struct rest *rest;
    struct http_exchange exchange;
    struct api_request request;
    struct ms_instant started;
};

/* Answers the request, and counts it. */
void call_respond(const struct call *call, const struct response *response);
void call_reject(const struct call *call, enum api_error error);

/* The same when the store has no answer. */
void call_reject_status(const struct call *call, enum store_status status);

/*
 * Memory for a request that waits, as long as it is not answered; it begins with *call, the rest is
 * zero.
 */
void *call_attach(const struct call *call, size_t size_bytes, void (*on_gone)(void *memory));

/* What the store has to know of it. */
struct store_call call_to_store_call(const struct call *call, store_done *done, void *ctx);

/* Each takes over a request of its kind; call is borrowed. */
void reads_start(const struct call *call);
void writes_start(const struct call *call);
void members_start(const struct call *call);
void watch_start(const struct call *call);

#endif
