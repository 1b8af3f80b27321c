/*
 * Backups that apids stream to their clients.
 *
 * Each backup starts as a snapshot request (storaged/snapshot/requests.h), which yields an open
 * file. The apid then requests the file one chunk at a time. The apid thus controls the transfer
 * rate, and storaged buffers nothing.
 */
#ifndef METASTORE_STORAGED_API_BACKUPS_H
#define METASTORE_STORAGED_API_BACKUPS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/ipc/control.h"
#include "common/ipc/link.h"

/* Maximum number of concurrent backups across all apids. */
#define API_BACKUPS_MAX 4

/*
 * Bit that is set in the ids of snapshot requests from this module. The supervisor's request ids
 * never have this bit set.
 */
#define API_BACKUPS_ID_FLAG (UINT64_C(1) << 63)

struct api_backup {
    /* id of the snapshot request for this backup, or 0 if this slot is free */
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
    int status; /* any status other than MS_OK is sent to the apid and ends the backup */
    int fd;     /* -1 until the snapshot is ready */
    uint64_t file_bytes;
};

struct api_backups {
    struct api_backup list[API_BACKUPS_MAX];
    uint64_t last_request_id;
    /*
     * Requests a snapshot. The result is delivered through api_backups_taken() or
     * api_backups_failed(), possibly before this callback returns.
     */
    void (*request_snapshot)(void *ctx, uint64_t snapshot_request_id);
    void *ctx;
};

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

/* Records that the snapshot for a backup could not be created. */
void api_backups_failed(struct api_backups *backups, uint64_t snapshot_request_id);

#endif
