#include "storaged/api/backups.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "storaged/snapshot/sha256_trailer.h"

/* Size of the read-ahead hint given to the kernel. */
#define READ_AHEAD_BYTES (1 << 20)

bool api_backups_accepts(enum ms_ipc_type type)
{
    return type == MS_IPC_BACKUP_READ || type == MS_IPC_BACKUP_END;
}

/* ---- backup slots ---- */

static struct api_backup *find(struct api_backups *backups, uint32_t instance, uint64_t request)
{
    for (size_t i = 0; i < API_BACKUPS_MAX; i++) {
        struct api_backup *backup = &backups->list[i];

        if (backup->is_active && backup->instance == instance && backup->request == request) {
            return backup;
        }
    }
    return NULL;
}

static struct api_backup *find_by_snapshot_request(struct api_backups *backups,
                                                   uint64_t snapshot_request_id)
{
    for (size_t i = 0; i < API_BACKUPS_MAX; i++) {
        if (backups->list[i].snapshot_request_id == snapshot_request_id) {
            return &backups->list[i];
        }
    }
    return NULL;
}

/*
 * Ends a backup. A pending snapshot request cannot be canceled, so the backup's array slot stays
 * occupied until that request completes.
 */
static void end_backup(struct api_backup *backup)
{
    backup->is_active = false;
    if (backup->fd >= 0 || backup->status != MS_OK) {
        ms_file_close(backup->fd);
        backup->snapshot_request_id = 0;
    }
}

void api_backups_drop(struct api_backups *backups, uint32_t instance)
{
    for (size_t i = 0; i < API_BACKUPS_MAX; i++) {
        if (backups->list[i].is_active && backups->list[i].instance == instance) {
            end_backup(&backups->list[i]);
        }
    }
}

/*
 * Allocates a slot for a new backup and requests a snapshot for it. Returns NULL if all slots are
 * in use.
 */
static struct api_backup *start_backup(struct api_backups *backups, uint32_t instance,
                                       uint64_t request)
{
    struct api_backup *backup = find_by_snapshot_request(backups, 0);

    if (backup != NULL) {
        *backup = (struct api_backup){.snapshot_request_id =
                                          ++backups->last_request_id | API_BACKUPS_ID_FLAG,
                                      .instance = instance,
                                      .is_active = true,
                                      .request = request,
                                      .fd = -1};
        backups->request_snapshot(backups->ctx, backup->snapshot_request_id);
    }
    return backup;
}

/* ---- snapshot outcomes ---- */

void api_backups_taken(struct api_backups *backups, const struct ms_control_snapshot_taken *taken,
                       int fd)
{
    struct api_backup *backup = find_by_snapshot_request(backups, taken->request);

    if (backup == NULL) {
        return;
    }
    backup->fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    backup->status = backup->fd >= 0 ? MS_OK : MS_EIO;
    backup->file_bytes = taken->size_bytes;
    if (!backup->is_active) {
        end_backup(backup);
    }
}

void api_backups_failed(struct api_backups *backups, uint64_t snapshot_request_id)
{
    struct api_backup *backup = find_by_snapshot_request(backups, snapshot_request_id);

    if (backup != NULL) {
        backup->status = MS_EUNAVAILABLE;
        if (!backup->is_active) {
            end_backup(backup);
        }
    }
}

/* ---- chunks ---- */

/* Reads len_bytes at the backup's offset into dst, padding with zeros past the end of the file. */
static int read_chunk(const struct api_backup *backup, uint8_t *dst, size_t len_bytes)
{
    const uint64_t rest =
        backup->offset < backup->file_bytes ? backup->file_bytes - backup->offset : 0;
    const size_t stored_bytes = len_bytes < rest ? len_bytes : rest;

    if (stored_bytes > 0 && ms_file_read_at(backup->fd, dst, stored_bytes, (off_t)backup->offset) !=
                                (ssize_t)stored_bytes) {
        return MS_EIO;
    }
    memset(dst + stored_bytes, 0, len_bytes - stored_bytes);
    (void)posix_fadvise(backup->fd, (off_t)(backup->offset + stored_bytes), READ_AHEAD_BYTES,
                        /* the read-ahead advice is only a hint, so errors are ignored */
                        POSIX_FADV_WILLNEED);
    return MS_OK;
}

static int send_error(struct ms_link *link, const struct ms_backup_read *read, int status)
{
    const struct ms_backup_chunk chunk = {
        .request = read->request, .offset = read->offset, .status = status};

    return ms_link_send(link, MS_IPC_BACKUP_CHUNK, &chunk);
}

static int send_chunk(struct api_backup *backup, struct ms_link *link)
{
    const uint64_t size_bytes = snapshot_padded_bytes(backup->file_bytes);
    const size_t payload_max = ms_link_payload_max(link, MS_IPC_BACKUP_CHUNK);
    const struct ms_backup_chunk chunk = {
        .request = backup->request, .offset = backup->offset, .size_bytes = size_bytes};
    const uint64_t rest = size_bytes - backup->offset;
    size_t len_bytes = payload_max < MS_SNAP_CHUNK_BYTES ? payload_max : MS_SNAP_CHUNK_BYTES;
    void *payload;
    int rc;

    len_bytes = len_bytes < rest ? len_bytes : rest;
    rc = ms_link_begin_payload(link, MS_IPC_BACKUP_CHUNK, &chunk, len_bytes, &payload);
    if (rc != MS_OK) {
        return rc;
    }
    backup->status = read_chunk(backup, payload, len_bytes);
    if (backup->status != MS_OK) {
        /*
         * the file could not be read; without ms_link_commit(), apid never sees the unfinished
         * message
         */
        return MS_OK;
    }
    ms_link_commit(link);
    backup->chunk_requested = false;
    if (len_bytes == rest) {
        end_backup(backup);
    }
    return MS_OK;
}

/* Sends the requested chunk or an error. Does nothing if the snapshot is not ready yet. */
static int respond(struct api_backup *backup, struct ms_link *link)
{
    const struct ms_backup_read read = {.request = backup->request, .offset = backup->offset};
    int rc = MS_OK;

    if (backup->status == MS_OK && backup->fd >= 0) {
        rc = send_chunk(backup, link);
    }
    if (rc == MS_OK && backup->chunk_requested && backup->status != MS_OK) {
        rc = send_error(link, &read, backup->status);
        if (rc == MS_OK) {
            end_backup(backup);
        }
    }
    return rc;
}

int api_backups_send_pending(struct api_backups *backups, struct ms_link *link)
{
    int rc = MS_OK;

    for (size_t i = 0; rc == MS_OK && i < API_BACKUPS_MAX; i++) {
        struct api_backup *backup = &backups->list[i];

        if (backup->is_active && backup->chunk_requested &&
            backup->instance == link->info.peer_instance) {
            rc = respond(backup, link);
        }
    }
    return rc;
}

int api_backups_handle(struct api_backups *backups, const struct ms_ipc_message *message,
                       struct ms_link *link)
{
    const uint32_t instance = link->info.peer_instance;
    struct api_backup *backup;
    struct ms_backup_read read;
    int rc;

    memcpy(&read, message->body, sizeof(read));
    backup = find(backups, instance, read.request);
    if (message->type == MS_IPC_BACKUP_END) {
        if (backup != NULL) {
            end_backup(backup);
        }
        return MS_OK;
    }
    if (backup == NULL && read.offset == 0) {
        backup = start_backup(backups, instance, read.request);
    }
    if (backup == NULL) {
        return send_error(link, &read, read.offset == 0 ? MS_EFULL : MS_ENOENT);
    }
    if (backup->chunk_requested ||
        (backup->fd >= 0 && read.offset >= snapshot_padded_bytes(backup->file_bytes))) {
        return MS_EPROTO;
    }
    backup->offset = read.offset;
    backup->chunk_requested = true;
    rc = respond(backup, link);
    /* if the ring is full, api_backups_send_pending() sends the response later */
    return rc == MS_EAGAIN ? MS_OK : rc;
}
