/*
 * Declarations shared by the files in apid/rest/.
 *
 *   rest.c     routes each request to its handler
 *   reads.c    GET of a key or a prefix
 *   writes.c   PUT, DELETE and PATCH
 *   members.c  membership changes
 *   probes.c   health probes
 *   watch.c    watches as server-sent events
 *   call.c     helpers for deferring and sending responses
 */
#ifndef METASTORE_APID_REST_PRIVATE_H
#define METASTORE_APID_REST_PRIVATE_H

#include "apid/rest/rest.h"

/* A REST request in progress. It is the first member of every handler's per-request state. */
struct call {
    struct rest *rest;
    struct http_exchange *exchange;
    struct api_request request;
    const char *method; /* The corresponding method of etcd, or NULL if there is none. */
    struct ms_instant started;
    uint32_t user;
    struct audit_origin *origin; /* NULL without --audit-log. */
    struct store_trace *trace;   /* NULL until call_attach(). */
};

/*
 * Sends a response and records it in the request metrics. Sends 503 instead if too much response
 * data is waiting to be sent.
 */
void call_respond(const struct call *call, const struct response *response);

/* Responds with `error` and records the response in the request metrics. */
void call_reject(const struct call *call, enum api_error error);

/*
 * Responds with an error and returns true in three cases: the store call failed, the requesting
 * user is unknown, or that user lacks a permission.
 */
bool call_reject_if_failed(const struct call *call, const struct store_result *result);

/* Returns the error for an enum ms_result_code value. */
enum api_error call_error_of_result(uint32_t code);

/*
 * Allocates size_bytes of state for a request whose response is deferred. The state starts with a
 * copy of *call, and the rest is zeroed. The state is freed when the request ends. on_gone is
 * called if the client cancels the request.
 */
void *call_attach(const struct call *call, size_t size_bytes, void (*on_gone)(void *memory));

/*
 * Returns a struct store_call that has the given completion callback and this REST request's
 * deadline. For a deferred request, `call` must be the copy that call_attach() made.
 */
struct store_call call_to_store_call(const struct call *call, store_done *done, void *ctx);

/* Handles a GET of a key or a prefix. `call` is borrowed. */
void reads_start(const struct call *call);

/* Handles a PUT, DELETE or PATCH of keys. `call` is borrowed. */
void writes_start(const struct call *call);

/* Handles a request to add or remove a member. `call` is borrowed. */
void members_start(const struct call *call);

/* Handles /health, /livez or /readyz. `call` is borrowed. */
void probes_start(const struct call *call);

/* Returns the keys that a watch request selects. They are valid until the request ends. */
struct ms_key_range watch_range_of(const struct call *call);

/* If the gate rejects watches, responds with 503 and the reason, and returns true. */
bool watch_reject_at_gate(const struct call *call);

/* Starts a watch that streams server-sent events. `call` is borrowed. */
void watch_start(const struct call *call);

#endif
