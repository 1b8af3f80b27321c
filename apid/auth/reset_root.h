/*
 * Sets the password of the user root on behalf of the admin socket, which needs no credentials.
 */
#ifndef METASTORE_APID_AUTH_RESET_ROOT_H
#define METASTORE_APID_AUTH_RESET_ROOT_H

#include "apid/store/store.h"

/* The state of the reset in progress. Only one runs at a time. Zero-initialize it. */
struct reset_root {
    struct ms_worker *worker;
    uint64_t request;
    struct store_proposal proposal;
    uint8_t change[MS_AUTH_CHANGE_HEADER_BYTES + sizeof("root") + MS_AUTH_HASH_BYTES_MAX];
};

/* Proposes the new password hash, and reports the outcome to the supervisor through `worker`. */
void reset_root_start(struct reset_root *reset, struct store *store, struct ms_worker *worker,
                      const struct ms_control_reset_root *request);

#endif
