/* Private declarations shared by applier.c and receive.c. */
#ifndef METASTORE_STORAGED_RAFT_LINK_PRIVATE_H
#define METASTORE_STORAGED_RAFT_LINK_PRIVATE_H

#include "storaged/log/commit_hint.h"
#include "storaged/raft_link/applier.h"

struct applier {
    struct applier_options options;
    struct ms_link link;
    struct ms_link_info peer; /* identity of the raftd process on the current or most recent link */
    bool initial_state_sent;  /* true if APPLY_STATE has been sent on the current link */
    bool draining;     /* true if raftd has exited and its remaining messages are being processed */
    bool blocked;      /* true if the last call of applier_run() returned APPLIER_BLOCKED */
    bool out_of_space; /* true if the engine had no space for the next entry of the batch */

    struct commit_hint hint;
    /* false while this node has been the only voter, whose whole log is known to be committed */
    bool needs_hint;

    /* The state as of the last applied batch. */
    struct ms_store_meta meta;
    uint32_t cluster_version;
    struct engine_stats stats;
    struct apply_counters counters;
    uint64_t bytes; /* total size of the commands applied since storaged started */

    /* last durable index of the Raft log at the time when the current message was received */
    raft_index durable;

    /*
     * True while the `message` field holds a message from raftd that is being processed. Some of
     * the message's entries may already be in the batch of entries to apply.
     */
    bool has_message;
    struct ms_ipc_message message;
    struct ms_entries entries; /* read position in the message's entries */
    uint32_t entries_left;     /* number of the message's entries that are not in the batch yet */
    raft_index next_index;     /* log index that the next entry must have */
    uint64_t committed_ns;

    /* when a compaction stops waiting for the watches, or 0 if none waits */
    struct ms_instant watch_deadline;
    uint64_t abandoned_revision; /* where the watches stood when a wait last timed out */

    /* The batch: received entries that are waiting to be applied. */
    struct apply_entry batch[APPLIER_BATCH_ENTRIES];
    size_t batch_count;
    /* buffer that holds the data of the entries in the batch */
    uint8_t *data;
    size_t data_bytes;
    size_t data_capacity;
    /* total size of the entries in the batch, including large values that stay in the ring */
    size_t command_bytes;
    /*
     * true if entries in the batch point into the current IPC message, so that the message
     * cannot be released yet
     */
    bool references_ring;
    /*
     * true if all entries of the current IPC message are in the batch, but the message is not
     * released yet
     */
    bool message_consumed;

    /* Results and notifications that have not been sent yet. */
    struct apply_result results[APPLIER_BATCH_ENTRIES];
    size_t result_count;
    size_t result_next; /* position of the first unsent result */
    /*
     * number of messages without entries (such as log reads) handled since the current batch
     * began
     */
    unsigned other_messages;
    bool done_due; /* true if APPLY_DONE must be sent to raftd */
    /*
     * True after a snapshot installation, until every apid has been notified of the new engine.
     * APPLY_DONE is not sent to raftd during this time.
     */
    bool done_waits_for_apids;
    bool compacted_due; /* true if `compacted` must be sent to raftd as LOG_COMPACTED */
    /*
     * true if raftd is waiting for a message sent since the last applier_flush(), so the next flush
     * must wake raftd
     */
    bool needs_wakeup;
    uint32_t entries_since_wakeup; /* entries applied since raftd was last woken */
    size_t bytes_since_wakeup;     /* bytes applied since raftd was last woken */
    struct ms_log_compacted compacted;

    /*
     * true if APPLY_SNAPSHOT has arrived; no further messages from raftd are read until the
     * snapshot is installed
     */
    bool installing_snapshot;
    struct ms_apply_snapshot snapshot;
    struct raft_requests requests;
};

/*
 * Reads raftd's messages until the batch is full. Also stops after a message with large values.
 * Those values stay in the ring until they are applied, so the next message cannot be read before
 * then. Sets *ring_full if a request has to wait for space in the ring to raftd, or a compaction
 * for the watches.
 *
 * Returns MS_OK if more messages might be pending, or MS_EAGAIN if no message is waiting. Returns
 * MS_EPROTO for an invalid message, and another error if a valid message could not be handled.
 */
int applier_fill_batch(struct applier *applier, bool *ring_full, struct ms_err *err);

/* Releases raftd's current message, which frees its space in the IPC ring. */
void applier_release_message(struct applier *applier);

#endif
