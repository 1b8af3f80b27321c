/*
 * Private declarations shared by reads.c and reads_list.c.
 */
#ifndef METASTORE_STORAGED_API_READS_PRIVATE_H
#define METASTORE_STORAGED_API_READS_PRIVATE_H

#include "storaged/api/reads.h"

/* Number of value bytes that count as much work as examining one key. */
#define WORK_BYTES 4096

/* Saves a fatal engine error in reads->failure and returns MS_EUNAVAILABLE. */
static inline int engine_failed(struct api_reads *reads, int rc, const struct ms_err *cause)
{
    reads->failure = *cause;
    reads->failure.status = rc;
    return MS_EUNAVAILABLE;
}

/* Returns true if rc is a normal read outcome for the requester, rather than an engine failure. */
static inline bool is_client_status(int rc)
{
    return rc == MS_OK || rc == MS_ENOENT || rc == MS_ECOMPACTED || rc == MS_EINVAL;
}

/*
 * Responds to a STORE_LIST request whose index has been applied. Returns the same statuses as
 * api_reads_handle().
 */
int api_reads_list(struct api_reads *reads, const struct ms_ipc_message *message,
                   struct ms_link *link, size_t *work);

#endif
