/*
 * Batches the commands from the apids and proposes them to the Raft core.
 *
 * Each time raftd wakes up, it copies the waiting commands out of the IPC rings and proposes them
 * as a single batch. A batch stays pending if there is no leader or there is too much uncommitted
 * data. Once the batch is full, further commands wait in the rings, which applies backpressure to
 * the apids.
 */
#ifndef METASTORE_RAFTD_API_PROPOSALS_H
#define METASTORE_RAFTD_API_PROPOSALS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"
#include "common/ipc/catalog.h"
#include "raftd/api/client.h"
#include "raftd/core/raft.h"

/*
 * A batch of proposals is full when it reaches either the count limit or the byte limit. The last
 * command can push the batch over the byte limit.
 */
#define PROPOSALS_BATCH_MAX   1024u
#define PROPOSALS_BATCH_BYTES (1024u * 1024u)

struct proposal {
    bool is_forwarded; /* It is from another member, and the other fields are zero. */
    struct api_client_ref from;
    struct ms_op_id id;
    uint64_t deadline_ns;
};

struct proposals {
    const struct raft_alloc *alloc;
    struct proposal infos[PROPOSALS_BATCH_MAX];
    /* Each entry holds one reference to the buffer that contains its data. */
    struct raft_entry entries[PROPOSALS_BATCH_MAX];
    size_t count;
    size_t forwarded_count;
    size_t batch_bytes;
    /* Buffer into which commands are copied. Several entries share one buffer. */
    struct raft_buffer *arena;
    uint8_t *arena_bytes;
    size_t arena_used;
    size_t arena_capacity;
};

/* Initializes an empty batch. alloc is borrowed. */
void proposals_init(struct proposals *proposals, const struct raft_alloc *alloc);

/* Discards the batch of proposals without responding to the apids, and releases its memory. */
void proposals_fini(struct proposals *proposals);

/* Returns true if no more commands can be added to the batch of proposals. */
bool proposals_is_full(const struct proposals *proposals);

/* Returns true if the batch of proposals contains no commands. */
bool proposals_is_empty(const struct proposals *proposals);

/*
 * Copies a command out of shared memory, so that its sender cannot change it between validation and
 * proposals_add(). Returns the copy, or NULL if memory is exhausted. The copy is valid until this
 * function is called again.
 */
const uint8_t *proposals_stage(struct proposals *proposals, const uint8_t *command,
                               size_t len_bytes);

/*
 * Adds the command from the last proposals_stage() call to the batch of proposals. The batch must
 * not be full.
 */
void proposals_add(struct proposals *proposals, struct api_client_ref from,
                   const struct ms_propose *propose, size_t len_bytes);

/*
 * Adds the entries that another member has forwarded, and takes a reference to their data. Returns
 * false, and adds none, if they do not all fit. A rejection drops them silently, as the network
 * could have.
 */
bool proposals_add_forwarded(struct proposals *proposals, const struct raft_slice *entries);

/*
 * Proposes all batched commands to the Raft core and empties the batch. Returns MS_EAGAIN if the
 * core cannot accept proposals now, or MS_ENOMEM. After either error, the batch is unchanged.
 */
int proposals_submit(struct proposals *proposals, struct raft *raft);

/*
 * Rejects the proposals whose deadline has passed, or every proposal if `all` is true. Returns the
 * number of rejected proposals.
 */
size_t proposals_reject(struct proposals *proposals, struct ms_instant now, bool all,
                        enum ms_reject_reason reason, struct api_clients *clients);

/* Rejects a single proposal that was never added to the batch of pending proposals. */
void proposals_reject_one(struct api_client_ref from, struct ms_op_id id,
                          enum ms_reject_reason reason, struct api_clients *clients);

#endif
