#include "supervisor/ctl/copy/batch.h"

#include <sys/param.h>

#include "common/kv/op.h"
#include "supervisor/ctl/client/trial.h"

/*
 * Maximum size of one batch of writes. This value is well below the default request size limits of
 * etcd and metastore.
 */
#define BATCH_BYTES_MAX ((size_t)1 << 20)

static bool fits(const struct batch *batch, const struct record *record)
{
    /* A transaction may modify each key only once. */
    for (size_t i = 0; i < batch->pending.count; i++) {
        if (ms_bytes_equal(batch->pending.at[i].key, record->key)) {
            return false;
        }
    }
    return batch->pending.count < MS_TXN_OPS_DEFAULT &&
           batch->size_bytes + record->key.len_bytes + record->value.len_bytes <= BATCH_BYTES_MAX;
}

int batch_add(struct batch *batch, const struct record *record, struct ms_err *err)
{
    const struct v3_key_value kv = {
        .key = record->key, .value = record->value, .lease = (int64_t)record->lease};

    if (!fits(batch, record)) {
        MS_TRY(batch_flush(batch, err));
    }
    batch->size_bytes += record->key.len_bytes + record->value.len_bytes;
    return records_add(&batch->pending, &kv, false, err);
}

static int send_txn(struct client *client, const struct record *records, size_t count,
                    struct ms_err *err)
{
    struct v3_put_request puts[MS_TXN_OPS_DEFAULT];
    struct v3_request_op operations[MS_TXN_OPS_DEFAULT];
    const struct v3_txn_request request = {.success = {operations, count}};

    for (size_t i = 0; i < count; i++) {
        const struct record *record = &records[i];

        puts[i] = (struct v3_put_request){
            .key = record->key, .value = record->value, .lease = (int64_t)record->lease};
        operations[i] = (struct v3_request_op){.which = V3_REQUEST_PUT, .request_put = &puts[i]};
    }
    return client_invoke(client, CLIENT_ONCE, V3_CALL_TXN, &request, err);
}

int batch_flush(struct batch *batch, struct ms_err *err)
{
    size_t keys_max = MS_TXN_OPS_DEFAULT;
    int rc = MS_OK;

    for (size_t done = 0; done < batch->pending.count;) {
        const size_t count = MIN(batch->pending.count - done, keys_max);

        rc = send_txn(batch->client, &batch->pending.at[done], count, err);
        if (rc == MS_OK) {
            done += count;
            batch->written += count;
        } else if (count > 1 && client_txn_is_too_large(rc, err)) {
            keys_max = count / 2; /* The node has lower limits than the default. */
        } else {
            break;
        }
    }
    batch_fini(batch);
    return rc;
}

void batch_fini(struct batch *batch)
{
    records_fini(&batch->pending);
    batch->size_bytes = 0;
}
