/*
 * The node's view of the Raft log and the state machine, which storaged holds. Combines the clients
 * and the entry cache of raftd/storage/, and implements the core's storage callbacks with them.
 */
#ifndef METASTORE_RAFTD_NODE_STORAGE_H
#define METASTORE_RAFTD_NODE_STORAGE_H

#include "raftd/node/snapshots.h"
#include "raftd/storage/apply_client.h"
#include "raftd/storage/entry_store.h"
#include "raftd/storage/log_client.h"
#include "raftd/storage/log_reader.h"

/*
 * The node stops reading proposals from the apids when this many bytes are proposed but not yet
 * applied. Further proposals wait in the IPC rings. The Raft core's own limits are higher by at
 * least one batch of proposals, so this limit is always reached first.
 */
#define NODE_UNAPPLIED_BYTES_MAX (16u * 1024u * 1024u)

/*
 * A follower drops MsgApp messages when more than this many bytes are not yet applied. The leader
 * resends the entries later.
 */
#define NODE_FOLLOWER_BYTES_MAX (4u * NODE_UNAPPLIED_BYTES_MAX)

/* Set the pointers in the first group, which are borrowed, and call raftd_storage_init(). */
struct raftd_storage {
    const struct raftd_env *env;
    const struct membership *membership;
    struct raftd_snapshots *snapshots;

    struct log_client log;
    struct apply_client apply;
    struct log_reader reader;
    struct entry_store store;
    /* Bytes of applied entries to keep in memory if the node has peers. */
    size_t recent_bytes_in_cluster;
    raft_index log_first_index; /* First index in storaged's log. */
    /* What the log had lost when the core started. It is cleared when the repair ends. */
    struct ms_log_loss loss;
    /* True if LOG_TERMS_READ has been sent on the current IPC link to storaged's main thread. */
    bool terms_requested;
    bool terms_known;
    /* Size of the largest command that fits in the IPC ring buffers to storaged. */
    size_t entry_bytes_max;
};

/* Initializes the clients, without links, and the empty cache. The events are copied. */
void raftd_storage_init(struct raftd_storage *storage, const struct log_client_events *log_events,
                        const struct apply_client_events *apply_events);

/* Closes the links, and discards the queued work and the cache. */
void raftd_storage_fini(struct raftd_storage *storage);

/* Returns the callbacks through which the core reads the log. */
struct raft_storage raftd_storage_callbacks(struct raftd_storage *storage);

/* Records where the log starts, according to LOG_STATE. Called during startup. */
void raftd_storage_note_log_start(struct raftd_storage *storage);

/* Ends startup. From now on, the node relies on the state that storaged has reported. */
void raftd_storage_adopt(struct raftd_storage *storage);

/* Tells storaged that the log has made up for its loss. Returns MS_OK or MS_ENOMEM. */
int raftd_storage_end_repair(struct raftd_storage *storage);

/* Resets the apply client, the cache and the log reader, so that they continue after a snapshot. */
void raftd_storage_reset(struct raftd_storage *storage, const struct raft_snapshot *snapshot);

/* Adapts the size of the cache to the membership. */
void raftd_storage_size_cache(struct raftd_storage *storage);

/* Updates entry_bytes_max after a link has been attached. */
void raftd_storage_update_entry_limit(struct raftd_storage *storage);

/* Closes the link to storaged's main thread, and forgets the requests that were sent on it. */
void raftd_storage_close_apply(struct raftd_storage *storage);

/*
 * Asks storaged for the index at which each term starts in its Raft log. The request is sent only
 * once, and not until the cluster has at least two members, counting learners. Returns MS_OK or an
 * error of the link.
 */
int raftd_storage_request_terms(struct raftd_storage *storage);

/* Handles LOG_TERMS. Returns MS_EPROTO if it is malformed or was not requested. */
int raftd_storage_handle_terms(struct raftd_storage *storage, const struct ms_ipc_message *message);

/* Handles LOG_COMPACTED. Returns MS_OK. */
int raftd_storage_handle_compacted(struct raftd_storage *storage,
                                   const struct ms_ipc_message *message);

/* Returns true if too many entries are waiting to be written or applied. */
static inline bool raftd_storage_is_backlogged(const struct raftd_storage *storage)
{
    return entry_store_unapplied_bytes(&storage->store) >= NODE_UNAPPLIED_BYTES_MAX ||
           storage->log.backlog >= LOG_CLIENT_BACKLOG_MAX;
}

#endif
