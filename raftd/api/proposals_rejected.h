/*
 * proposals_refused: proposals that were passed on and that their receiver takes none of, as a
 * note.
 *
 *   PROPOSALS_REFUSED
 *   offset size (little-endian)
 *        0    1  format, PROPOSALS_REFUSED_FORMAT
 *        1    1  enum ms_refusal
 *        2    2  number of operations
 *        4    4  zero
 *        8   16  each: 8 origin, 8 seq
 *
 * What may get better by being proposed again is MS_REFUSED_FOR_NOW, and PROPOSALS_LOST follows.
 */
#ifndef METASTORE_RAFTD_API_PROPOSALS_REJECTED_H
#define METASTORE_RAFTD_API_PROPOSALS_REJECTED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/ipc/catalog.h"
#include "common/types.h"
#include "raftd/core/raft.h"
#include "raftd/peer/peers.h"

#define PROPOSALS_REJECTED_FORMAT    1
#define PROPOSALS_REJECTED_IDS_MAX   ((PEERS_CONTROL_BYTES_MAX - 8u) / 16u)
#define PROPOSALS_REJECTED_BYTES_MAX (8u + 16u * PROPOSALS_REJECTED_IDS_MAX)

struct proposals_rejected {
    enum ms_reject_reason reason;
    size_t count; /* 1 .. PROPOSALS_REFUSED_IDS_MAX */
    struct ms_op_id ids[PROPOSALS_REJECTED_IDS_MAX];
};

/*
 * The operations of entries[*at ...], as many as fit; *at moves behind them. Entries that carry no
 * operation of a client are left out. False if there was none.
 */
bool proposals_rejected_fill(struct proposals_rejected *rejected, const struct raft_slice *entries,
                            size_t *pos);

/* dst has room for PROPOSALS_REFUSED_BYTES_MAX. Returns how many bytes were written. */
size_t proposals_rejected_encode(const struct proposals_rejected *rejected, uint8_t *dst);

/* MS_EPROTO for anything that encode would not have written. */
int proposals_rejected_decode(const uint8_t *data, size_t len_bytes, struct proposals_rejected *out);

#endif
