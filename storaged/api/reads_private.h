/*
 * api_reads, inside: what reads.c and reads_list.c share.
 */
#ifndef METASTORE_STORAGED_API_READS_PRIVATE_H
#define METASTORE_STORAGED_API_READS_PRIVATE_H

#include "storaged/api/reads.h"

/* Bytes of values that count like looking at one more key. */
#define WORK_BYTES 4096

/* The engine's error, for the node, which has to end the process. */
static inline int engine_failed(struct api_reads *reads, int rc, const struct ms_err *cause)
{
    reads->failure = *cause;
    reads->failure.status = rc;
    return MS_EUNAVAILABLE;
}

/* Those are the asker's business. */
static inline bool is_client_status(int rc)
{
    return rc == MS_OK || rc == MS_ENOENT || rc == MS_ECOMPACTED || rc == MS_EINVAL;
}

/* Answers a STORE_LIST whose state is there. As api_reads_handle. */
int api_reads_list(struct api_reads *reads, const struct ms_ipc_message *message,
                   struct ms_link *link, size_t *work);

#endif
