#include "supervisor/ctl/copy/batch.h"

#include "common/kv/op.h"
#include "supervisor/ctl/client/message.h"

/*
 * Maximum size of one batch of writes. This value is well below the default request size limits of
 * etcd and metastore.
 */
#define BATCH_BYTES_MAX ((size_t)1 << 20)

static bool fits(const struct batch *batch, const struct record *changes, size_t count)
{
    size_t size_bytes = batch->size_bytes;

    for (size_t i = 0; i < count; i++) {
        if (json_object_getn(batch->keys, changes[i].key.data, changes[i].key.len_bytes) != NULL) {
            return false;
        }
        size_bytes += changes[i].key.len_bytes + changes[i].value.len_bytes;
    }
    return json_array_size(batch->operations) + count <= MS_TXN_OPS_DEFAULT &&
           size_bytes <= BATCH_BYTES_MAX;
}

static int append(struct batch *batch, const struct record *change, struct ms_err *err)
{
    const struct bytes key = change->key;
    json_t *operation =
        change->is_deletion
            ? json_pack("{so}", "request_delete_range", message_key(key))
            : json_pack("{so}", "request_put", message_put(key, change->value, change->lease));

    if (batch->operations == NULL) {
        batch->operations = json_array();
        batch->keys = json_object();
    }
    if (json_array_append_new(batch->operations, operation) != 0 ||
        json_object_setn_new_nocheck(batch->keys, key.data, key.len_bytes, json_true()) != 0) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    batch->size_bytes += key.len_bytes + change->value.len_bytes;
    return MS_OK;
}

int batch_add(struct batch *batch, const struct record *changes, size_t count, struct ms_err *err)
{
    int rc = MS_OK;

    for (size_t i = 0; rc == MS_OK && i < count; i++) {
        if (!fits(batch, &changes[i], i == 0 ? count : 1)) {
            rc = batch_flush(batch, err);
        }
        if (rc == MS_OK) {
            rc = append(batch, &changes[i], err);
        }
    }
    return rc;
}

int batch_flush(struct batch *batch, struct ms_err *err)
{
    int rc = MS_OK;

    if (batch->operations != NULL) {
        rc = client_call(batch->client, CLIENT_ONCE, "kv/txn",
                         json_pack("{sO}", "success", batch->operations), NULL, err);
    }
    if (rc == MS_OK) {
        batch->written += json_array_size(batch->operations);
    }
    batch_fini(batch);
    return rc;
}

void batch_fini(struct batch *batch)
{
    json_decref(batch->operations);
    json_decref(batch->keys);
    *batch = (struct batch){.client = batch->client, .written = batch->written};
}
