#include "supervisor/ctl/copy/batch.h"

#include "common/kv/op.h"
#include "supervisor/ctl/client/message.h"

/*
 * Maximum size of one batch of writes. This value is well below the default request size limits of
 * etcd and metastore.
 */
#define BATCH_BYTES_MAX ((size_t)1 << 20)

static bool fits(const struct batch *batch, const struct record *record)
{
    return json_object_getn(batch->keys, record->key.data, record->key.len_bytes) == NULL &&
           json_array_size(batch->operations) < MS_TXN_OPS_DEFAULT &&
           batch->size_bytes + record->key.len_bytes + record->value.len_bytes <= BATCH_BYTES_MAX;
}

static int append(struct batch *batch, const struct record *change, struct ms_err *err)
{
    const struct bytes key = change->key;
    json_t *operation =
        json_pack("{so}", "request_put", message_put(key, change->value, change->lease));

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

int batch_add(struct batch *batch, const struct record *record, struct ms_err *err)
{
    const int rc = fits(batch, record) ? MS_OK : batch_flush(batch, err);

    return rc == MS_OK ? append(batch, record, err) : rc;
}

int batch_flush(struct batch *batch, struct ms_err *err)
{
    int rc = MS_OK;

    if (batch->operations != NULL) {
        rc = client_call(batch->client, CLIENT_ONCE, V3_CALL_TXN,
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
