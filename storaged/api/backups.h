/*
 * api_backups: snapshots that apids read for their clients.
 *
 * Each is ordered like an administrator's (snapshot/orders.h) and then an open file, of which an
 * apid asks for one piece after the other: so it sets the pace, and nothing is kept in memory.
 */
#ifndef METASTORE_STORAGED_API_BACKUPS_H
#define METASTORE_STORAGED_API_BACKUPS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/ipc/control.h"
#include "common/ipc/link.h"

/* At a time, of all apids. */
#define API_BACKUPS_MAX 4

/* Set in the numbers of our orders, and never in those of the supervisor. */
#define API_BACKUPS_ID_FLAG (UINT64_C(1) << 63)

struct api_backup {
    uint64_t snapshot_request_id; /* 0: there is none here */
    uint32_t instance;
    bool is_active; /* else it only waits for its order to be answered */
    bool chunk_requested;    /* the apid waits for the piece at offset */
    uint64_t request;
    uint64_t offset;
    int status; /* other than MS_OK: to be said, and all is over */
    int fd;     /* -1: the snapshot is yet to come */
    uint64_t file_bytes;
};

struct api_backups {
    struct api_backup list[API_BACKUPS_MAX];
    uint64_t last_request_id;
    /* Orders a snapshot; answered by api_backups_taken or _failed, perhaps before it returns. */
    void (*request_snapshot)(void *ctx, uint64_t snapshot_request_id);
    void *ctx;
};

/* Whether the message is one of these: BACKUP_READ, BACKUP_END. */
bool api_backups_accepts(enum ms_ipc_type type);

/*
 * As api_reads_handle: MS_OK, or MS_EAGAIN: to be given the same message again; others as of links.
 */
int api_backups_handle(struct api_backups *backups, const struct ms_ipc_message *message,
                       struct ms_link *link);

/* Sends the pieces that are due on this link. MS_EAGAIN: the ring is full; others likewise. */
int api_backups_send_pending(struct api_backups *backups, struct ms_link *link);

/* That apid is gone, or its link. */
void api_backups_drop(struct api_backups *backups, uint32_t instance);

/* What became of an order; fd is borrowed. */
void api_backups_taken(struct api_backups *backups, const struct ms_control_snapshot_taken *taken,
                       int fd);
void api_backups_failed(struct api_backups *backups, uint64_t snapshot_request_id);

#endif
