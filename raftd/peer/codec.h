/*
 * Encodes and decodes Raft messages for the peer protocol.
 *
 * These functions perform no I/O. The decoder checks each field against the wire format and leaves
 * semantic checks to the Raft core. It never allocates memory for a count or length that exceeds
 * the bytes received.
 */
#ifndef METASTORE_RAFTD_PEER_CODEC_H
#define METASTORE_RAFTD_PEER_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "common/node/conf_state.h"
#include "raftd/core/raft.h"
#include "raftd/peer/queue.h"

#define PEER_CODEC_MESSAGE_BYTES 88u
#define PEER_CODEC_ENTRY_BYTES   24u

/*
 * Maximum encoded size of a snapshot offer, reached when all member lists are full and all URLs
 * have maximum length.
 */
#define PEER_CODEC_OFFER_BYTES_MAX                                                        \
    (PEER_CODEC_MESSAGE_BYTES + 32u + 4u * RAFT_MEMBERS_MAX * (unsigned)sizeof(node_id) + \
     (unsigned)MS_CONF_STATE_BYTES_MAX)

/*
 * Returns true if messages of this type are sent to peers in MESSAGE frames. MsgSnap is sent as a
 * snapshot offer instead.
 */
bool peer_codec_is_sendable(enum raft_message_type type);

/* Returns the encoded size of a message, in bytes. */
size_t peer_codec_message_bytes(const struct raft_message *message);

/*
 * Appends the encoded message to the send queue. Large entry data is queued by reference, and
 * everything else is copied. The message type must be sendable, and the fields `vote`, `snapshot`
 * and `responses` must be empty. The `to` field is not encoded. After MS_ENOMEM the queue might
 * hold a partial message, which the caller must roll back.
 */
int peer_codec_put_message(struct peer_queue *queue, const struct raft_message *message);

/*
 * Decodes a message that node `from` sent to node `to`. If `owner` is not NULL, it is the buffer
 * that holds `bytes`, and the entries hold references to that buffer. Otherwise the entry data is
 * copied. On MS_OK the caller must release *out. On error *out is unchanged.
 *
 *   MS_EPROTO   The message is malformed, has a local-only type, or names the wrong sender.
 *   MS_ENOMEM   Allocation failed.
 */
int peer_codec_get_message(const struct raft_alloc *alloc, const uint8_t *bytes, size_t len_bytes,
                           struct raft_buffer *owner, node_id from, node_id to,
                           struct raft_message *out);

/*
 * Encodes a snapshot offer, which is a MsgSnap plus the size of the snapshot data that will follow.
 * The offer includes the membership stored in the snapshot's `data`, if any (see
 * raftd/conf/snapshot_conf.h). dst must hold PEER_CODEC_OFFER_BYTES_MAX bytes. Returns the encoded
 * size.
 */
size_t peer_codec_put_offer(const struct raft_message *message, uint64_t size_bytes, uint8_t *dst);
/*
 * Decodes a snapshot offer into a MsgSnap and the snapshot's size. Ownership and errors are the
 * same as for peer_codec_get_message().
 */
int peer_codec_get_offer(const struct raft_alloc *alloc, const uint8_t *bytes, size_t len_bytes,
                         node_id from, node_id to, struct raft_message *out, uint64_t *size_bytes);

#endif
