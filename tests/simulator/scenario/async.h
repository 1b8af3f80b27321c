/*
 * An event loop with gRPC calls and timers. With it, one thread keeps many calls in progress on all
 * members, and reacts to a response at once. A call is never repeated.
 *
 * Only async_wake() may be called from another thread.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_ASYNC_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_ASYNC_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/v3/messages.h"
#include "common/v3/schema.h"

struct async_call;

/* Receives a response of the host, which is valid until it returns. */
typedef void async_response_fn(int host, const void *response, const void *ctx);

/* What to do with the outcome of a call. If that is unknown, neither function runs. */
struct async_handler {
    async_response_fn *on_response;
    /* The call has had no effect. This function may be NULL. */
    void (*on_rejection)(int host, const struct ms_err *err, const void *ctx);
    size_t ctx_bytes;
};

/* Prepares the loop. `on_wake` runs in it after async_wake(). */
void async_init(void (*on_wake)(void), uint64_t random);

/* Interrupts the loop's wait. */
void async_wake(void);

/* Handles responses and timers for a while. */
void async_run(uint64_t duration_ms);

/* Returns true while a call other than a watch stream is in progress. */
bool async_is_busy(void);

/* Returns how many calls have failed because a member was unavailable or too slow. */
unsigned async_unserved_count(void);

/* Makes the loop call a function once, after a delay. This replaces its earlier timer. */
void async_after(uint64_t delay_us, void (*function)(void));

/* Connects to the members that respond quickly. Must not be called for a response. */
void async_connect(void);

/* Closes all connections, which ends their calls. Must not be called for a response. */
void async_disconnect(void);

/* Returns a connected host, if possible one other than `avoided`. Returns 0 if there is none. */
int async_any_host(int avoided);

/* Starts a call, unless the host is not connected. The handler gets a copy of `ctx`. */
void async_call(int host, enum v3_call_id method, const void *request,
                const struct async_handler *handler, const void *ctx);

/*
 * Opens a watch stream, or returns NULL if the host is not connected. When the stream has ended,
 * `on_response` runs with NULL, and the call is freed.
 */
struct async_call *async_watch(int host, const struct v3_watch_request *request,
                               async_response_fn *on_response);

/* Sends another request on a watch stream. */
void async_send(struct async_call *call, const struct v3_watch_request *request);

#endif
