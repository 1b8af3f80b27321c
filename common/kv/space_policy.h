/*
 * Decides which commands may run when disk space is low. Commands that grow the store are rejected.
 * Other commands still run, because they free space or keep existing leases alive.
 */
#ifndef METASTORE_COMMON_KV_SPACE_POLICY_H
#define METASTORE_COMMON_KV_SPACE_POLICY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/*
 * Returns true if an encoded command could increase the size of the store: a put, a lease grant, or
 * a transaction that contains a put. Also returns true if the command cannot be decoded.
 */
bool ms_command_grows_store(const uint8_t *data, size_t len_bytes);

#endif
