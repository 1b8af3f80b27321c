/*
 * Codec for the PEERS_CONTROL_PROPOSALS_REJECTED control message, which lists forwarded proposals
 * that a node did not accept.
 *
 * If a retry could succeed, the reason is MS_REJECTED_RETRY_LATER and a PROPOSALS_LOST message
 * follows to trigger the retry.
 */
#ifndef METASTORE_RAFTD_API_PROPOSALS_REJECTED_H
#define METASTORE_RAFTD_API_PROPOSALS_REJECTED_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"
#include "common/ipc/catalog.h"
#include "raftd/core/raft.h"
#include "raftd/peer/peers.h"

#define PROPOSALS_REJECTED_FORMAT    1
#define PROPOSALS_REJECTED_IDS_MAX   ((PEERS_CONTROL_BYTES_MAX - 8u) / 16u)
#define PROPOSALS_REJECTED_BYTES_MAX (8u + 16u * PROPOSALS_REJECTED_IDS_MAX)

struct proposals_rejected {
    enum ms_reject_reason reason;
    size_t count; /* Number of operation ids, from 1 to PROPOSALS_REJECTED_IDS_MAX. */
    struct ms_op_id ids[PROPOSALS_REJECTED_IDS_MAX];
};

/*
 * Fills *rejected with as many operation ids as fit, taken from the entries starting at array index
 * *pos. Advances *pos past the entries that it read. Skips entries that have no client operation.
 * Returns false if no id was found.
 */
bool proposals_rejected_fill(struct proposals_rejected *rejected, const struct raft_slice *entries,
                             size_t *pos);

/*
 * Encodes the message into dst, which must hold PROPOSALS_REJECTED_BYTES_MAX bytes. Returns the
 * encoded length.
 */
size_t proposals_rejected_encode(const struct proposals_rejected *rejected, uint8_t *dst);

/* Decodes a message into *out. Returns MS_EPROTO if the message is malformed. */
int proposals_rejected_decode(const uint8_t *data, size_t len_bytes,
                              struct proposals_rejected *out);

#endif
