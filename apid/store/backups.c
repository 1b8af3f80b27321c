/*
 * Streams backups to clients. storaged creates the snapshot and returns one chunk per request.
 */
#include "apid/store/private.h"

static void detach(struct store_call *call)
{
    ms_queue_remove(&((struct store_backup *)call)->node);
}

static const struct store_call_kind backups_kind = {
    .timeout_status = STORE_READ_TIMEOUT, .detach = detach, .audit = audit_records_backup};

void store_read_backup(struct store *store, struct store_backup *backup)
{
    struct store_call *call = &backup->call;

    /* etcd would serve a snapshot of a part as a complete store. */
    if (!call_passes_gate(store, call,
                          backup->request_id == 0 && backup->format == MS_BACKUP_ETCD
                              ? GATE_LOCAL | GATE_WHOLE
                              : GATE_LOCAL)) {
        return;
    }
    if (backup->request_id == 0 && store->backups_count == STORE_BACKUPS_MAX) {
        call->done(call->ctx, &(struct store_result){.status = STORE_BUSY});
        return;
    }
    if (!call_begin(store, call, &backups_kind, 0)) {
        return;
    }
    if (backup->request_id == 0) {
        backup->request_id = ++store->last_backup;
        store->backups_count++;
    }
    ms_queue_append(&store->backups_unsent, &backup->node);
    backups_send(store);
}

void store_end_backup(struct store *store, struct store_backup *backup)
{
    if (backup->request_id != 0) {
        store->backups_ended[store->backups_ended_count++] = backup->request_id;
        backup->request_id = 0;
        backups_send(store);
    }
}

/* ---- to storaged ----------------------------------------------------------------------------- */

static int send_end(struct store *store)
{
    const struct ms_backup_end end = {.request =
                                          store->backups_ended[store->backups_ended_count - 1]};

    MS_TRY(ms_link_send(&store->storaged.link, MS_IPC_BACKUP_END, &end));
    store->backups_ended_count--;
    store->backups_count--;
    return MS_OK;
}

static int send_read(struct store *store, struct store_backup *backup)
{
    const struct ms_backup_read read = {
        .request = backup->request_id, .offset = backup->offset, .format = backup->format};

    MS_TRY(ms_link_send(&store->storaged.link, MS_IPC_BACKUP_READ, &read));
    ms_queue_remove(&backup->node);
    ms_queue_append(&store->backups_sent, &backup->node);
    return MS_OK;
}

static int send_all(struct store *store)
{
    struct store_backup *backup;

    while (store->backups_ended_count > 0) {
        MS_TRY(send_end(store));
    }
    while ((backup = MS_QUEUE_FIRST(&store->backups_unsent, struct store_backup, node)) != NULL) {
        MS_TRY(send_read(store, backup));
    }
    return MS_OK;
}

void backups_send(struct store *store)
{
    const int rc = send_all(store);

    if (rc != MS_OK) {
        worker_link_on_send_error(&store->storaged, rc);
    }
}

/* ---- from storaged --------------------------------------------------------------------------- */

static struct store_backup *find_sent(const struct store *store, uint64_t request)
{
    MS_QUEUE_FOR_EACH(backup, &store->backups_sent, struct store_backup, node) {
        if (backup->request_id == request) {
            return backup;
        }
    }
    return NULL;
}

static enum store_status status_of(int32_t status)
{
    switch (status) {
    case MS_EFULL:
        return STORE_BUSY;
    case MS_ENOSPC:
        return STORE_LOG_FULL;
    case MS_EBUSY:
        return STORE_SEEDING;
    case MS_ENOENT:
        return STORE_CLOSED;
    default:
        return STORE_FAILED;
    }
}

bool backups_on_chunk(struct store *store, const struct ms_backup_chunk *chunk,
                      const uint8_t *bytes, size_t len_bytes)
{
    struct store_backup *backup = find_sent(store, chunk->request);
    struct store_result denial;

    if (backup == NULL) {
        return true; /* the request for this backup chunk was canceled or timed out */
    }
    if (chunk->status != MS_OK) {
        call_fail(&backup->call, status_of(chunk->status));
        return true;
    }
    if (chunk->offset != backup->offset || len_bytes == 0 || chunk->size_bytes < chunk->offset ||
        len_bytes > chunk->size_bytes - chunk->offset) {
        return false;
    }
    /*
     * Check the user's permission again for every chunk. It may have been revoked since the
     * request, and the user must not receive data that was written after that.
     */
    if (!store_authorize(store, store_current_user(store, backup->call.client, backup->user),
                         &(struct ms_auth_request){.need = MS_NEED_ROOT}, &denial)) {
        call_finish(&backup->call, &denial);
        return true;
    }
    backup->offset += len_bytes;
    call_finish(&backup->call,
                &(struct store_result){.status = STORE_OK,
                                       .body = bytes,
                                       .body_bytes = len_bytes,
                                       .left_bytes = chunk->size_bytes - backup->offset});
    return true;
}

void backups_on_store_lost(struct store *store)
{
    struct ms_queue begun;
    struct store_backup *backup;

    store->backups_count -= store->backups_ended_count;
    store->backups_ended_count = 0;
    ms_queue_init(&begun);
    ms_queue_append_all(&begun, &store->backups_sent);
    while ((backup = MS_QUEUE_FIRST(&begun, struct store_backup, node)) != NULL) {
        if (backup->offset > 0) {
            call_fail(&backup->call, STORE_CLOSED);
        } else {
            ms_queue_remove(&backup->node);
            ms_queue_append(&store->backups_unsent, &backup->node);
        }
    }
}
