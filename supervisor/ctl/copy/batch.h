/*
 * batch: many writes in few transactions, in their order. Errors are those of client_call.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_BATCH_H
#define METASTORE_SUPERVISOR_CTL_COPY_BATCH_H

#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/client/record.h"

/* Begins as all zero but for its client. */
struct batch {
    struct client *client;
    uint64_t written;   /* changes that the store has confirmed */
    json_t *operations; /* that wait; NULL: none */
    json_t *keys;       /* of those, as a set: a transaction changes a key only once */
    size_t size_bytes;
};

/*
 * Adds changes of different keys, perhaps after writing what waits. They stay in one transaction,
 * unless they are too many or too large for one.
 */
int batch_add(struct batch *batch, const struct record *changes, size_t count, struct ms_err *err);

/* Writes what waits. Also after an error nothing waits any more. */
int batch_flush(struct batch *batch, struct ms_err *err);

/* Drops what waits; the batch can be used again. */
void batch_fini(struct batch *batch);

#endif
