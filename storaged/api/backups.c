#include "storaged/api/backups.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/log.h"
#include "common/os/file.h"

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

static struct api_backup *find_free(struct api_backups *backups)
{
    for (size_t i = 0; i < API_BACKUPS_MAX; i++) {
        if (!backups->list[i].is_active && backups->list[i].snapshot_request_id == 0) {
            return &backups->list[i];
        }
    }
    return NULL;
}

static void release_snapshot(struct api_backup *backup)
{
    if (backup->is_streaming) {
        export_stream_cancel(backup->stream);
    }
    ms_file_close(backup->fd);
    backup->fd = -1;
    backup->is_streaming = false;
}

/*
 * Ends a backup. A pending snapshot request cannot be canceled, so the backup's array slot stays
 * occupied until that request completes.
 */
static void end_backup(struct api_backup *backup)
{
    release_snapshot(backup);
    backup->is_active = false;
}

static void fail_backup(struct api_backup *backup, const struct ms_err *err)
{
    ms_log_err(MS_LOG_WARN, "cannot create the snapshot that a client requested", err);
    backup->status =
        err->status == MS_ENOSPC || err->status == MS_EBUSY ? err->status : MS_EUNAVAILABLE;
    release_snapshot(backup);
}

void api_backups_fini(struct api_backups *backups)
{
    for (size_t i = 0; i < API_BACKUPS_MAX; i++) {
        export_stream_destroy(backups->list[i].stream);
        backups->list[i].stream = NULL;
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
                                       const struct ms_backup_read *read)
{
    struct api_backup *backup = find_free(backups);

    if (backup != NULL) {
        *backup = (struct api_backup){.snapshot_request_id =
                                          ++backups->last_request_id | API_BACKUPS_ID_FLAG,
                                      .instance = instance,
                                      .is_active = true,
                                      .request = read->request,
                                      .format = (enum ms_backup_format)read->format,
                                      .fd = -1,
                                      .stream = backup->stream};
        backups->request_snapshot(backups->ctx, backup->snapshot_request_id);
    }
    return backup;
}

/* ---- snapshot outcomes ---- */

static int create_stream(const struct api_backups *backups, struct export_stream **out,
                         struct ms_err *err)
{
    struct export_stream *stream = NULL;
    int fds[EXPORT_STREAM_FDS];
    int rc;

    MS_TRY(export_stream_create(&stream, err));
    export_stream_fds(stream, fds);
    for (size_t i = 0; i < EXPORT_STREAM_FDS; i++) {
        MS_TRY_GOTO(fail, backups->watch(backups->ctx, fds[i], err));
    }
    *out = stream;
    return MS_OK;

fail:
    export_stream_destroy(stream);
    return rc;
}

/*
 * Hands the backup's snapshot file to the thread of backup->stream, which prepares the data for
 * download. Does nothing if the file is not available yet or that thread is still busy.
 */
static void start_stream(struct api_backup *backup)
{
    if (backup->fd >= 0 && !export_stream_is_busy(backup->stream)) {
        export_stream_take_file(backup->stream, backup->fd, backup->format == MS_BACKUP_ETCD);
        backup->fd = -1;
        backup->is_streaming = true;
    }
}

void api_backups_taken(struct api_backups *backups, const struct ms_control_snapshot_taken *taken,
                       int fd)
{
    struct api_backup *backup = find_by_snapshot_request(backups, taken->request);
    struct ms_err err = {.status = MS_OK};

    if (backup == NULL) {
        return;
    }
    backup->snapshot_request_id = 0;
    if (!backup->is_active) {
        return;
    }
    if (backup->stream == NULL && create_stream(backups, &backup->stream, &err) != MS_OK) {
        fail_backup(backup, &err);
        return;
    }
    backup->snapshot_index = taken->index;
    backup->fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (backup->fd < 0) {
        (void)ms_err_set(&err, MS_EIO, errno, "cannot duplicate the snapshot's descriptor");
        fail_backup(backup, &err);
    }
    start_stream(backup);
}

void api_backups_failed(struct api_backups *backups, uint64_t snapshot_request_id,
                        const struct ms_err *err)
{
    struct api_backup *backup = find_by_snapshot_request(backups, snapshot_request_id);

    if (backup != NULL) {
        backup->snapshot_request_id = 0;
        fail_backup(backup, err);
    }
}

void api_backups_collect(struct api_backups *backups)
{
    for (size_t i = 0; i < API_BACKUPS_MAX; i++) {
        struct api_backup *backup = &backups->list[i];
        struct ms_err err = {.status = MS_OK};

        if (backup->stream == NULL) {
            continue;
        }
        if (export_stream_collect(backup->stream, &err) != MS_OK && backup->is_streaming) {
            fail_backup(backup, &err);
        }
        start_stream(backup);
    }
}

void api_backups_check_space(struct api_backups *backups, bool is_short, raft_index oldest_index)
{
    for (size_t i = 0; i < API_BACKUPS_MAX; i++) {
        struct api_backup *backup = &backups->list[i];
        struct ms_err err;

        if (!is_short) {
            backup->had_space = true;
        } else if (backup->is_streaming && backup->had_space &&
                   backup->snapshot_index < oldest_index) {
            (void)ms_err_set(
                &err, MS_ENOSPC, 0,
                "the download was aborted because disk space ran out, and its snapshot file had to be deleted; free some space or use another member");
            fail_backup(backup, &err);
        }
    }
}

/* ---- chunks ---- */

static int send_error(struct ms_link *link, const struct ms_backup_read *read, int status)
{
    const struct ms_backup_chunk chunk = {
        .request = read->request, .offset = read->offset, .status = status};

    return ms_link_send(link, MS_IPC_BACKUP_CHUNK, &chunk);
}

static int send_chunk(struct api_backup *backup, struct ms_link *link, size_t available_bytes)
{
    const size_t payload_max = ms_link_payload_max(link, MS_IPC_BACKUP_CHUNK);
    const size_t len_bytes = MIN(available_bytes, MIN(payload_max, MS_SNAP_CHUNK_BYTES));
    const struct ms_backup_chunk chunk = {.request = backup->request,
                                          .offset = backup->offset,
                                          .size_bytes = export_stream_size_bytes(backup->stream)};
    void *payload;

    MS_TRY(ms_link_begin_payload(link, MS_IPC_BACKUP_CHUNK, &chunk, len_bytes, &payload));
    export_stream_read(backup->stream, payload, len_bytes);
    ms_link_commit(link);
    backup->chunk_requested = false;
    backup->offset += len_bytes;
    if (backup->offset == chunk.size_bytes) {
        end_backup(backup);
    }
    return MS_OK;
}

/* Sends the requested chunk or an error. Does nothing if the chunk is not ready yet. */
static int respond(struct api_backup *backup, struct ms_link *link)
{
    const struct ms_backup_read read = {.request = backup->request, .offset = backup->offset};
    const size_t available_bytes =
        backup->is_streaming ? export_stream_available_bytes(backup->stream) : 0;

    if (backup->status == MS_OK) {
        return available_bytes > 0 ? send_chunk(backup, link, available_bytes) : MS_OK;
    }
    MS_TRY(send_error(link, &read, backup->status));
    end_backup(backup);
    return MS_OK;
}

int api_backups_send_pending(struct api_backups *backups, struct ms_link *link)
{
    for (size_t i = 0; i < API_BACKUPS_MAX; i++) {
        struct api_backup *backup = &backups->list[i];

        if (backup->is_active && backup->chunk_requested &&
            backup->instance == link->info.peer_instance) {
            MS_TRY(respond(backup, link));
        }
    }
    return MS_OK;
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
    if (read.format > MS_BACKUP_NATIVE) {
        return MS_EPROTO;
    }
    if (backup == NULL && read.offset == 0) {
        backup = start_backup(backups, instance, &read);
    }
    if (backup == NULL) {
        return send_error(link, &read, read.offset == 0 ? MS_EFULL : MS_ENOENT);
    }
    if (backup->chunk_requested || read.offset != backup->offset) {
        return MS_EPROTO;
    }
    backup->chunk_requested = true;
    rc = respond(backup, link);
    /* if the ring is full, api_backups_send_pending() sends the response later */
    return rc == MS_EAGAIN ? MS_OK : rc;
}
