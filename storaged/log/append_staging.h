/*
 * Append staging: validates one log write message from raftd and stages it in the log store.
 * Staging means buffering the data for the next sync.
 *
 * A message can contain more entries than the log store can buffer. Such a message is staged in
 * chunks, with a sync whenever the buffer is full. struct append_staging remembers between calls
 * how much of the message has been staged.
 */
#ifndef METASTORE_STORAGED_LOG_APPEND_STAGING_H
#define METASTORE_STORAGED_LOG_APPEND_STAGING_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/ipc/entries.h"
#include "common/ipc/link.h"
#include "common/status/member_names.h"
#include "storaged/log/mark.h"
#include "storaged/log/store.h"

/* Maximum number of entries passed to one log_store_append() call. */
#define APPEND_STAGING_CHUNK_ENTRIES 256

/*
 * Callback that protects a received snapshot, given by index and term, from removal. It is called
 * just before the log is reset so that it continues from that snapshot. Returns MS_ENOENT if the
 * snapshot does not exist. After any error, the log must not be changed.
 */
typedef int append_staging_claim(void *ctx, raft_index index, raft_term term, struct ms_err *err);

/*
 * Tracks how much of one IPC message from raftd has been passed to the log store. The caller stores
 * the received message in the `message` field, and releases that message once `busy` is false
 * again.
 */
struct append_staging {
    /* Callback that protects a received snapshot from removal. The caller supplies it. */
    append_staging_claim *claim;
    void *ctx;
    const char *node_dir;  /* Borrowed. The data directory that contains the log. */
    struct log_mark *mark; /* Borrowed. */
    node_id self;
    char self_label[MS_MEMBER_LABEL_BYTES]; /* The log thread must not call MS_MEMBER(). */
    bool ends_repair; /* True if the log is repaired once the staged messages are durable. */
    bool busy;
    struct ms_ipc_message message;
    struct ms_entries entries;
    uint32_t entries_left; /* Number of entries in the message that are not yet decoded. */
    raft_index next_index;
    /* True if the entries in `chunk` are decoded but not yet passed to the log store. */
    bool has_chunk;
    size_t chunk_count;
    struct log_entry chunk[APPEND_STAGING_CHUNK_ENTRIES];
};

/*
 * Prepares to pass the message in staging->message to the log store. Stores the message's sequence
 * number in *seq.
 */
void append_staging_begin(struct append_staging *staging, uint64_t *seq);

/*
 * Stages the remaining part of the current message, which means buffering it in the log store for
 * the next sync. Returns:
 *
 *   MS_OK      The whole message is staged, and busy is false. A snapshot needs no sync.
 *   MS_EAGAIN  The store must be synced first. Call again after log_store_sync().
 *   MS_EBUSY   The disk is full. Call again when log_store_event_fd() becomes readable.
 *   MS_EPROTO, MS_EINVAL, MS_ERANGE  raftd sent an invalid message.
 *
 * Any other error comes from the log store.
 */
int append_staging_stage(struct append_staging *staging, struct log_store *store,
                         struct ms_err *err);

/*
 * Updates the log mark. Call this function after each sync of the store, before the messages are
 * acknowledged. Returns MS_EIO on failure.
 */
int append_staging_synced(struct append_staging *staging, struct log_store *store,
                          struct ms_err *err);

#endif
