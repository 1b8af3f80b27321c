/*
 * Groups many writes into few transactions, preserving their order. The functions return the same
 * errors as client_invoke().
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_BATCH_H
#define METASTORE_SUPERVISOR_CTL_COPY_BATCH_H

#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/client/record.h"

/*
 * A batch of writes for one transaction. To initialize the struct, set the `client` field and zero
 * all other fields.
 */
struct batch {
    struct client *client;
    uint64_t written; /* Number of key changes that the target store has acknowledged. */
    struct records pending;
    size_t size_bytes;
};

/* Adds a put to the batch, first flushing the pending operations if necessary. */
int batch_add(struct batch *batch, const struct record *record, struct ms_err *err);

/* Writes the pending operations. The batch is empty afterwards, even on error. */
int batch_flush(struct batch *batch, struct ms_err *err);

/* Discards the pending operations. The batch can be reused. */
void batch_fini(struct batch *batch);

#endif
