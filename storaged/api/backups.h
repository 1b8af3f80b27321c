/*
 * Backups that apids stream to their clients.
 *
 * Each backup starts as a snapshot request (storaged/snapshot/requests.h), which yields an open
 * file. A background thread reads that file or converts it to etcd's format
 * (storaged/etcd/export_stream.h), and the apid requests the result one chunk at a time. The apid
 * thus controls the transfer rate. The conversion does not use the engine, so a slow client delays
 * neither writes nor compaction.
 */
#ifndef METASTORE_STORAGED_API_BACKUPS_H
#define METASTORE_STORAGED_API_BACKUPS_H

#include <stdint.h>

#include "common/ipc/control.h"
#include "common/ipc/link.h"
#include "storaged/etcd/export_stream.h"

/* Maximum number of concurrent backups across all apids. */
#define API_BACKUPS_MAX 4

/*
 * Bit that is set in the ids of snapshot requests from this module. The supervisor's request ids
 * never have this bit set.
 */
#define API_BACKUPS_ID_FLAG (UINT64_C(1) << 63)

struct api_backup {
    /* id of the pending snapshot request for this backup, or 0 if none is pending */
    uint64_t snapshot_request_id;
    uint32_t instance;
    /*
     * True until the backup ends. If the backup ends while its snapshot request is pending, this
     * slot stays occupied until that request completes.
     */
    bool is_active;
    bool chunk_requested; /* true if the apid is waiting for the chunk at `offset` */
    uint64_t request;
    uint64_t offset;
    enum ms_backup_format format;
    int status; /* any status other than MS_OK is sent to the apid and ends the backup */
    /*
     * Descriptor of the snapshot file, held only while `stream` is still busy with the previous
     * backup. Otherwise -1.
     */
    int fd;
    raft_index snapshot_index;
    /*
     * true if a disk space check has passed during this backup; only then can a later shortage
     * abort it
     */
    bool had_space;
    bool is_streaming; /* true once `stream` has been started for this backup, not an earlier one */
    struct export_stream *stream; /* created for the slot's first backup, and then reused */
};

struct api_backups {
    struct api_backup list[API_BACKUPS_MAX];
    uint64_t last_request_id;
    /*
     * Requests a snapshot. The result is delivered through api_backups_taken() or
     * api_backups_failed(), possibly before this callback returns.
     */
    void (*request_snapshot)(void *ctx, uint64_t snapshot_request_id);
    /* Arranges for api_backups_collect() to be called whenever fd is readable. */
    int (*watch)(void *ctx, int fd, struct ms_err *err);
    void *ctx;
};

/* Stops the background threads. Call api_backups_drop() for every apid first. */
void api_backups_fini(struct api_backups *backups);

/*
 * Checks the background thread of each backup for finished work, and fails the backup if its thread
 * reported an error.
 */
void api_backups_collect(struct api_backups *backups);

/*
 * Frees disk space during a shortage (is_short) by aborting the backups that keep a deleted
 * snapshot file open. Snapshots older than oldest_index count as deleted. Backups that began during
 * the shortage are not aborted. Call this function periodically, even while there is enough space.
 */
void api_backups_check_space(struct api_backups *backups, bool is_short, raft_index oldest_index);

/* Returns true for the message types that this module handles: BACKUP_READ and BACKUP_END. */
bool api_backups_accepts(enum ms_ipc_type type);

/*
 * Handles a backup message. Returns MS_EAGAIN if the caller must retry with the same message,
 * MS_EPROTO for an invalid request, or a link error.
 */
int api_backups_handle(struct api_backups *backups, const struct ms_ipc_message *message,
                       struct ms_link *link);

/*
 * Sends the chunks that the apid on this link is waiting for. Returns MS_EAGAIN if the ring is
 * full, or another link error.
 */
int api_backups_send_pending(struct api_backups *backups, struct ms_link *link);

/* Cancels all backups of an apid whose IPC link has closed. */
void api_backups_drop(struct api_backups *backups, uint32_t instance);

/* Delivers the snapshot for a backup. fd is duplicated, so the caller still owns it. */
void api_backups_taken(struct api_backups *backups, const struct ms_control_snapshot_taken *taken,
                       int fd);

/* Logs why the snapshot for a backup could not be created, and fails the backup. */
void api_backups_failed(struct api_backups *backups, uint64_t snapshot_request_id,
                        const struct ms_err *err);

#endif
