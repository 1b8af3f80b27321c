/*
 * Encodes and decodes log entries (struct ms_ipc_entry) in message payloads.
 *
 * The decoder validates a private copy of each header, because a faulty sender could modify the
 * shared bytes while they are being read.
 */
#ifndef METASTORE_COMMON_IPC_ENTRIES_H
#define METASTORE_COMMON_IPC_ENTRIES_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/ipc/catalog.h"

/* Returns the encoded size of an entry with data_bytes of data, including header and padding. */
size_t ms_entry_bytes(size_t data_bytes);

/* Encodes an entry with header->len_bytes of data into dst. Returns its encoded size. */
size_t ms_entry_put(uint8_t *dst, const struct ms_ipc_entry *header, const void *data);

/* Iterator over the entries in a payload. */
struct ms_entries {
    const uint8_t *payload; /* not owned */
    size_t payload_bytes;
    size_t offset;
};

/*
 * Decodes the next entry. Sets *header to a validated copy and *data to the entry's data within the
 * payload. Returns MS_ENOENT at the end of the payload, or MS_EPROTO if the entry is malformed.
 */
int ms_entries_next(struct ms_entries *entries, struct ms_ipc_entry *header, const uint8_t **data);

#endif
