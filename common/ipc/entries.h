/*
 * entries: log entries in the tails of messages (struct ms_ipc_entry), written and read.
 *
 * Both ends of a link go by this one codec. The reader trusts nothing: the far end may be broken,
 * and may change the bytes while they are read.
 */
#ifndef METASTORE_COMMON_IPC_ENTRIES_H
#define METASTORE_COMMON_IPC_ENTRIES_H

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/ipc/catalog.h"

/* Bytes that an entry with so much data takes in a tail. */
size_t ms_entry_bytes(size_t data_bytes);

/* Writes an entry with head->len_bytes of data to dst; returns its ms_entry_bytes. */
size_t ms_entry_put(uint8_t *dst, const struct ms_ipc_entry *header, const void *data);

/* A walk over a tail. */
struct ms_entries {
    const uint8_t *payload; /* borrowed */
    size_t payload_bytes;
    size_t offset;
};

/*
 * The next entry: a checked copy of its head, and where its data begins. MS_ENOENT: the tail ends
 * here; MS_EPROTO: what follows is no entry.
 */
int ms_entries_next(struct ms_entries *entries, struct ms_ipc_entry *header, const uint8_t **data);

#endif
