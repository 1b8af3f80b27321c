/*
 * entries: the core's entries in messages to and from storaged (common/ipc/entries.h).
 */
#ifndef METASTORE_RAFTD_STORAGE_ENTRIES_H
#define METASTORE_RAFTD_STORAGE_ENTRIES_H

#include <stddef.h>
#include <stdint.h>

#include "common/ipc/link.h"
#include "common/types.h"
#include "raftd/core/raft.h"

/*
 * A message gets no further entry beyond this, although the ring would take more: storaged looks
 * at its other work only between messages.
 */
#define ENTRIES_MESSAGE_BYTES (256u * 1024u)

/*
 * How many of the count entries go into one message whose tail has up to tail_max bytes: at least
 * one if count > 0, however long it is.
 */
size_t entries_fit(const struct raft_entry *entries, size_t count, size_t payload_max);

/* Sends as many entries as entries_fit told in one message. As ms_link_send_long. */
int entries_send(struct ms_link *link, enum ms_ipc_type type, const void *body,
                 const struct raft_entry *entries, size_t count);

/*
 * Reads count entries, of which the first must have first_index and the others must follow without
 * a gap and with terms that do not fall. *out gets a slice of its own, backed by one copy of the
 * tail. MS_EPROTO: anything else, or bytes left over; MS_ENOMEM.
 */
int entries_decode(const struct raft_alloc *alloc, const uint8_t *payload, size_t payload_bytes,
                   raft_index first_index, size_t count, struct raft_slice *out);

#endif
