/*
 * Applier: receives committed entries from raftd on an IPC link, called the apply link, and applies
 * them.
 *
 * The applier collects entries into a batch and applies the batch, normally in one engine commit.
 * It then sends each result to the apid that proposed the operation and acknowledges the batch to
 * raftd. raftd's requests for log entries and snapshots arrive on the same link.
 *
 * The applier stops reading the link while an outgoing ring is full, and while a snapshot is being
 * installed.
 */
#ifndef METASTORE_STORAGED_RAFT_LINK_APPLIER_H
#define METASTORE_STORAGED_RAFT_LINK_APPLIER_H

#include <stddef.h>
#include <stdint.h>

#include "common/ipc/entries.h"
#include "common/ipc/link.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"
#include "storaged/api/links.h"
#include "storaged/engine/engine.h"
#include "storaged/log/store.h"
#include "storaged/raft_link/raft_requests.h"
#include "storaged/snapshot/incoming.h"
#include "storaged/snapshot/outgoing.h"
#include "storaged/state_machine/apply.h"

/* A batch of entries to apply ends when it reaches either of these limits. */
#define APPLIER_BATCH_ENTRIES 1024u
#define APPLIER_BATCH_BYTES   (1u << 20)

/*
 * Values of at least this size are applied directly from the IPC ring instead of being copied
 * first.
 */
#define APPLIER_ZERO_COPY_BYTES 4096u

/* storaged wakes raftd after applying this many entries or bytes since it last woke raftd. */
#define APPLIER_WAKEUP_ENTRIES 256u
#define APPLIER_WAKEUP_BYTES   (1u << 18)

/*
 * The current batch of entries is applied once this many messages without entries, such as log read
 * requests, have been handled. The limit keeps slow disk reads for such messages from delaying the
 * batch for long.
 */
#define APPLIER_OTHER_MESSAGES_MAX 8u

struct applier_options {
    int epoll_fd; /* this descriptor and the pointers in the following fields are borrowed */
    struct engine *engine;
    struct apply *apply;
    struct log_store *store; /* used only for reading */
    struct api_links *api;
    struct snapshot_outgoing *out;
    struct snapshot_incoming *in;
    /* callback that returns the remaining time of a lease; may be NULL */
    raft_requests_measure_lease *measure_lease;
    void *measure_ctx;
    node_id self;
    const char *node_dir;
    uint64_t data_id;
    bool has_other_voter; /* true if the applied configuration has a voter other than `self` */
    struct ms_storaged_status *status;
    const struct ms_apid_status *apids; /* MS_API_WORKERS_MAX of them */
    uint64_t watch_wait_ms;             /* see applier_waits_for_watches() */
    struct ms_metrics *metrics;         /* may be NULL */
};

struct applier;

enum applier_status {
    APPLIER_IDLE, /* no messages are pending */
    APPLIER_MORE, /* more work may be pending; call applier_run() again */
    /*
     * no progress is possible: an outgoing ring is full, the engine is out of space, a snapshot is
     * being installed, or a compaction waits for watches
     */
    APPLIER_BLOCKED,
    /* raftd violated the protocol and its link was closed; err has the details */
    APPLIER_PROTOCOL_ERROR,
    APPLIER_ENGINE_FAILED,
    APPLIER_LOG_FAILED,
};

/* Creates an applier that has no IPC link to raftd yet. Returns MS_ENOMEM if allocation fails. */
int applier_create(const struct applier_options *options, struct applier **out, struct ms_err *err);

/* Closes the link and frees the applier. Accepts NULL. */
void applier_destroy(struct applier *applier);

/*
 * Attaches a new IPC link to raftd and takes ownership of it, even on failure. The previous link
 * must already be closed. Returns MS_EIO if the link cannot be added to the epoll set.
 */
int applier_take_link(struct applier *applier, const struct ms_link *link, struct ms_err *err);

/*
 * Tells the applier that raftd has exited. Entries that are already in the ring are still applied,
 * and then the link to raftd is closed.
 */
void applier_drain(struct applier *applier);

/* Returns true if the next committed entry is waiting because the engine has no space for it. */
bool applier_is_out_of_space(const struct applier *applier);

/*
 * Returns true while a history compaction waits until this node's apids have dispatched the
 * revisions that it removes. It would otherwise cancel watches whose clients have read everything.
 * Nothing signals the end of the wait, which lasts at most options.watch_wait_ms.
 */
bool applier_waits_for_watches(const struct applier *applier);

/* Returns true if the IPC link to raftd is open. */
bool applier_is_open(const struct applier *applier);

/* Returns the identity of the raftd on the current link, or on the last link if none is open. */
const struct ms_link_info *applier_peer(const struct applier *applier);

/* Sends pending results to the apids, then applies at most one batch of committed entries. */
enum applier_status applier_run(struct applier *applier, struct ms_err *err);

/* Returns true if an APPLY_SNAPSHOT request is pending, and copies the request to *out. */
bool applier_pending_snapshot(const struct applier *applier, struct ms_apply_snapshot *out);

/*
 * Switches to a new engine and state machine (both borrowed) after a snapshot was installed. Once
 * every apid has been notified of the new state, the applier sends APPLY_DONE to raftd and resumes
 * reading raftd's messages.
 */
void applier_switch(struct applier *applier, struct engine *engine, struct apply *apply);

/*
 * Closes the link to raftd because the pending APPLY_SNAPSHOT request does not match the Raft log.
 */
void applier_reject_snapshot(struct applier *applier);

/* Returns the engine in use. The pointer is borrowed, and valid until applier_switch(). */
struct engine *applier_engine(const struct applier *applier);

/* Returns the state machine in use. The pointer is borrowed, and valid until applier_switch(). */
struct apply *applier_state_machine(const struct applier *applier);

/* Returns the store's metadata as of the last applied batch of entries. */
const struct ms_store_meta *applier_meta(const struct applier *applier);

/*
 * Returns the size of the MVCC history. The pointer is valid until the next batch of entries is
 * applied.
 */
const struct history_size *applier_history_size(const struct applier *applier);

/* Returns true if the cluster is a standby whose history was written by a mirror. */
bool applier_is_mirrored(const struct applier *applier);

/* Returns the total size of the commands applied since storaged started. */
uint64_t applier_bytes(const struct applier *applier);

/* Queues a LOG_COMPACTED message, which is sent to raftd as soon as the ring has space. */
void applier_notify_log_compacted(struct applier *applier,
                                  const struct ms_log_compacted *compacted);

/*
 * Asks raftd to propose a command that storaged generated. Returns false if the link is not ready
 * or its ring is full.
 */
bool applier_propose(struct applier *applier, const uint8_t *command, size_t len_bytes);

/* Sends a message to raftd. Returns false if the link is not ready or its ring is full. */
bool applier_send(struct applier *applier, enum ms_ipc_type type, const void *body,
                  const void *payload, size_t payload_bytes);

/*
 * Makes the messages sent so far visible to raftd, and wakes raftd. The wakeup is skipped if the
 * messages only acknowledge a small number of applied entries. raftd then reads them when it next
 * wakes up for another reason.
 */
void applier_flush(struct applier *applier);

/*
 * Asks raftd to wake storaged when raftd next sends a message. Returns false if a message is
 * already waiting, in which case the caller must not sleep.
 */
bool applier_prepare_sleep(struct applier *applier);

#endif
