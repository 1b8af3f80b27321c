/*
 * Encodes and decodes Raft entries in the IPC messages exchanged with storaged
 * (common/ipc/entries.h).
 */
#ifndef METASTORE_RAFTD_STORAGE_ENTRIES_H
#define METASTORE_RAFTD_STORAGE_ENTRIES_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"
#include "common/ipc/link.h"
#include "raftd/core/raft.h"

/*
 * Soft limit on the entry bytes in one IPC message. The ring allows larger messages, but storaged
 * cannot do other work while it handles a message.
 */
#define ENTRIES_MESSAGE_BYTES (256u * 1024u)

/*
 * Returns how many of the count entries fit in one message with a payload of at most payload_max
 * bytes. If count is nonzero, the result is at least 1, even for an oversized entry.
 */
size_t entries_fit(const struct raft_entry *entries, size_t count, size_t payload_max);

/*
 * Sends `count` entries in one message. `count` must be a value returned by entries_fit(). Returns
 * the same errors as ms_link_send_long().
 */
int entries_send(struct ms_link *link, enum ms_ipc_type type, const void *body,
                 const struct raft_entry *entries, size_t count);

/*
 * Decodes count entries into a new slice that is backed by one copy of the payload. The indexes
 * must be consecutive from first_index, and the terms must not decrease. Returns MS_EPROTO if the
 * payload violates these rules or has trailing bytes, or MS_ENOMEM.
 */
int entries_decode(const struct raft_alloc *alloc, const uint8_t *payload, size_t payload_bytes,
                   raft_index first_index, size_t count, struct raft_slice *out);

#endif
