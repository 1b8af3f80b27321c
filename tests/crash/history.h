/*
 * Records clients' requests and responses, and checks that they are linearizable.
 */
#ifndef METASTORE_TESTS_CRASH_HISTORY_H
#define METASTORE_TESTS_CRASH_HISTORY_H

#include <stddef.h>
#include <stdint.h>

#include "tests/crash/connection.h"
#include "tests/sim/linearizability.h"

/*
 * The operations recorded by one client thread. The histories of all threads are concatenated after
 * the threads have exited.
 */
struct history {
    struct lin_operation *operations;
    size_t count;
    size_t capacity;
};

/* Description of a request. */
struct history_request {
    enum lin_kind kind;
    enum lin_condition condition;
    uint64_t key;
    uint64_t value;    /* Value to write, for LIN_PUT. */
    uint64_t expected; /* Expected revision, for LIN_IF_REVISION. */
    uint64_t client;
    uint64_t node; /* ID of the node that receives the request. */
};

/* Initializes an empty history. */
void history_init(struct history *history);

/* Frees the history's operations. */
void history_fini(struct history *history);

/*
 * Sends a request for the key at path, waits for the response, and records the operation. Returns
 * the HTTP status, or 0 if there was no response. Unsent requests and failed reads have no effect
 * and are not recorded.
 */
int history_send(struct history *history, struct connection *connection, const char *path,
                 const struct history_request *request, struct reply *reply);

/* Appends all operations of `other` to `history`. */
void history_append(struct history *history, const struct history *other);

/*
 * Checks linearizability, prints the result, and returns true if the history is linearizable. If
 * the history is not linearizable, writes the whole history to a file and prints the file's name.
 */
bool history_verify(const struct history *history);

#endif
