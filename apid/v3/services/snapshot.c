/*
 * Streams a backup to a client in chunks.
 *
 * The Snapshot method sends etcd's file format, followed by a SHA-256 digest. The Backup service's
 * Download method sends metastore's own format, which contains the complete state and has its own
 * checksums.
 *
 * The next chunk is read only after the previous one has been sent, so apid holds only one chunk
 * per client in memory. Any failure ends the stream with an error, so a client cannot mistake a
 * partial snapshot for a complete one.
 */
#include <openssl/evp.h>

#include "apid/rest/rest.h"
#include "apid/v3/services/services.h"
#include "common/node/etcd_version.h"

struct download {
    EVP_MD_CTX *digest; /* Owned SHA-256 context. */
    /* True once all snapshot data has been sent, and only the SHA-256 digest remains to be sent. */
    bool is_complete;
};

static void end_download(struct rpc *rpc)
{
    const struct download *download = rpc->state;

    EVP_MD_CTX_free(download->digest);
    store_end_backup(rpc->v3->store, &rpc->backup);
}

static void on_chunk(struct rpc *rpc, const struct store_result *result)
{
    const struct v3_snapshot_response response = {
        .remaining_bytes = result->left_bytes,
        .blob = {.data = result->body, .len_bytes = result->body_bytes},
        .version = MS_BYTES_LITERAL(MS_ETCD_VERSION),
    };
    struct download *download = rpc->state;

    if (EVP_DigestUpdate(download->digest, result->body, result->body_bytes) != 1) {
        rpc_reject(rpc, V3_ERROR_FAILED);
        return;
    }
    download->is_complete = result->left_bytes == 0;
    rpc_send(rpc, &response);
}

static void send_digest(struct rpc *rpc)
{
    const struct download *download = rpc->state;
    struct v3_snapshot_response response = {.version = MS_BYTES_LITERAL(MS_ETCD_VERSION)};
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned digest_bytes;

    if (EVP_DigestFinal_ex(download->digest, digest, &digest_bytes) != 1) {
        rpc_reject(rpc, V3_ERROR_FAILED);
        return;
    }
    response.blob = (struct ms_bytes){.data = digest, .len_bytes = digest_bytes};
    rpc_respond(rpc, &response);
}

static void send_next(struct rpc *rpc)
{
    const struct download *download = rpc->state;

    if (download->is_complete) {
        send_digest(rpc);
    } else {
        rpc_read_backup(rpc, on_chunk);
    }
}

void v3_maintenance_snapshot(struct rpc *rpc)
{
    struct download *download = rpc_alloc_state(rpc, sizeof(*download));

    if (download == NULL) {
        return;
    }
    rpc->on_request_end = end_download;
    download->digest = EVP_MD_CTX_new();
    if (download->digest == NULL || EVP_DigestInit_ex(download->digest, EVP_sha256(), NULL) != 1) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    rpc->on_sent = send_next;
    send_next(rpc);
}

/* ---- Backup/Download ---- */

static void end_native(struct rpc *rpc)
{
    store_end_backup(rpc->v3->store, &rpc->backup);
}

static void on_native_chunk(struct rpc *rpc, const struct store_result *result)
{
    const struct v3_snapshot_response response = {
        .remaining_bytes = result->left_bytes,
        .blob = {.data = result->body, .len_bytes = result->body_bytes},
    };

    if (result->left_bytes == 0) {
        rpc_respond(rpc, &response);
    } else {
        rpc_send(rpc, &response);
    }
}

static void send_next_native(struct rpc *rpc)
{
    rpc_read_backup(rpc, on_native_chunk);
}

static void begin_native(struct rpc *rpc, const struct store_result *result)
{
    (void)result;
    /*
     * rpc->backup shares a union with rpc->read_request, so it must not be initialized until the
     * read barrier has finished.
     */
    rpc->backup = (struct store_backup){.format = MS_BACKUP_NATIVE};
    rpc->on_request_end = end_native;
    rpc->on_sent = send_next_native;
    send_next_native(rpc);
}

void v3_backup_download(struct rpc *rpc)
{
    const struct v3_backup_request *request = rpc->request;
    const struct ms_config *config = rpc->v3->config;

    if (request->stores_plaintext && config != NULL && config->backup_key_file[0] != '\0') {
        rpc_end(rpc, V3_PERMISSION_DENIED,
                "this member encrypts its backups; pass its key with --backup-key-file");
        return;
    }
    /*
     * A local backup starts at once. It holds only the entries that this member has applied,
     * because a later entry might revoke this client's permission. Any other backup first waits
     * until this member has applied all committed entries.
     */
    if (request->local) {
        begin_native(rpc, NULL);
    } else {
        rpc_read_barrier(rpc, begin_native);
    }
}
