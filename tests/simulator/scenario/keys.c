#include "tests/simulator/scenario/keys.h"

#include <sys/param.h>

#include "supervisor/ctl/client/message.h"
#include "tests/simulator/scenario/async.h"
#include "tests/simulator/scenario/long_leases.h"
#include "tests/simulator/scenario/model.h"
#include "tests/simulator/scenario/task.h"

/* The two ranges do not overlap, and one of them may be empty. */
struct write {
    enum v3_call_id method;
    int64_t known_revision;
    uint64_t number;
    struct model_range put;
    struct model_range deleted;
    int64_t lease;
    int reader;
};

struct read {
    bool is_transaction;
    int64_t known_revision; /* 0 for a serializable read. */
    struct model_range range;
    int64_t revision;
    int64_t limit;
};

static uint64_t random_state;
static unsigned write_count;
static unsigned read_count;

static bool contains(struct model_range range, unsigned key)
{
    return key >= range.first && key < range.end;
}

/* Records a sorted list as the state of a whole range. Returns the set of its keys. */
static unsigned see_list(struct model_range range, const struct v3_key_value *kvs, size_t count,
                         int64_t revision, struct model_witness witness)
{
    unsigned keys = 0;

    for (size_t i = 0; i < count; i++) {
        const unsigned key = model_find(kvs[i].key, range, witness);

        check_that(keys >> key == 0, "a list is not sorted: host %d", witness.host);
        keys |= 1u << key;
        model_see_state(key, revision, &kvs[i], witness);
    }
    for (unsigned key = range.first; key < range.end; key++) {
        if ((keys >> key & 1) == 0) {
            model_see_state(key, revision, NULL, witness);
        }
    }
    return keys;
}

static void check_is_current(int host, int64_t revision, int64_t known_revision)
{
    check_that(revision >= known_revision,
               "stale read: revision %" PRId64 " after %" PRId64 " on host %d", revision,
               known_revision, host);
    model_see_revision(revision);
}

/* ---- reads ---- */

static const struct v3_range_response *range_of(const struct v3_txn_response *response)
{
    check_that(response->responses.count == 1, "a transaction has the wrong results");
    return response->responses.items->response_range;
}

static void on_read(int host, const void *message, const void *ctx)
{
    const struct read *read = ctx;
    const struct v3_range_response *response = read->is_transaction ? range_of(message) : message;
    const struct model_witness witness = {"a read", host};
    const int64_t count = (int64_t)response->kvs.count;
    struct model_range covered = read->range;

    check_is_current(host, response->header->revision, read->known_revision);
    check_that(count == (read->limit != 0 ? MIN(read->limit, response->count) : response->count) &&
                   response->more == (count < response->count),
               "wrong count: %" PRId64 " of %" PRId64 " keys on host %d", count, response->count,
               host);
    if (response->more) {
        covered.end = model_find(response->kvs.items[count - 1].key, covered, witness) + 1;
    }
    (void)see_list(covered, response->kvs.items, response->kvs.count,
                   read->revision != 0 ? read->revision : response->header->revision, witness);
    read_count++;
}

static void on_read_rejected(int host, const struct ms_err *err, const void *ctx)
{
    const struct read *read = ctx;

    check_that(read->known_revision == 0 || err->reason != V3_ERROR_FUTURE_REVISION,
               "stale read: revision %" PRId64 " is in the future on host %d", read->revision,
               host);
}

static void send_read(int host, struct read read)
{
    static const struct async_handler handler = {on_read, on_read_rejected, sizeof(read)};
    struct v3_range_request request = {.key = model_key(read.range.first),
                                       .range_end = model_range_end(read.range),
                                       .limit = read.limit,
                                       .revision = read.revision,
                                       .serializable = read.known_revision == 0};
    struct v3_request_op operation = {.which = V3_REQUEST_RANGE, .request_range = &request};

    if (read.is_transaction) {
        async_call(host, V3_CALL_TXN, &(struct v3_txn_request){.success = {&operation, 1}},
                   &handler, &read);
    } else {
        async_call(host, V3_CALL_RANGE, &request, &handler, &read);
    }
}

static struct read draw_linearizable_read(void)
{
    struct read read = {.known_revision = model_revision()};

    read.is_transaction = task_one_in(&random_state, 5);
    read.range = model_draw_range(MODEL_SMALL_KEYS, &random_state);
    read.limit = ONE_OF_NUMBERS(&random_state, 0, 0, 0, 2);
    return read;
}

void keys_read(int host)
{
    struct read read = draw_linearizable_read();

    if (task_one_in(&random_state, 4)) {
        read.known_revision = 0;
    }
    if (task_one_in(&random_state, 3)) {
        const uint64_t age_max = ONE_OF_NUMBERS(&random_state, 3, 10, 100);

        read.revision =
            model_revision() -
            (int64_t)test_random_below(&random_state, MIN(age_max, (uint64_t)model_revision()));
    }
    send_read(host, read);
}

/* ---- writes ---- */

static int64_t lease_of(const struct write *write, unsigned key)
{
    return key < MODEL_SMALL_KEYS ? write->lease : 0;
}

static void see_put(const struct write *write, unsigned key, const struct v3_put_response *response,
                    int64_t revision, struct model_witness witness)
{
    const struct v3_key_value *before = response->prev_kv;
    const struct v3_key_value after = {.create_revision =
                                           before != NULL ? before->create_revision : revision,
                                       .mod_revision = revision,
                                       .version = before != NULL ? before->version + 1 : 1,
                                       .value = model_value(write->number, key),
                                       .lease = lease_of(write, key)};

    model_see_state(key, revision - 1, before, witness);
    model_see_state(key, revision, &after, witness);
}

/* The results of a write, however it was sent. */
struct results {
    const struct v3_put_response *puts[MODEL_KEYS];
    const struct v3_delete_range_response *deletion;
};

static struct results results_of(const struct write *write, const void *message)
{
    const struct v3_txn_response *txn = message;
    struct results results = {0};
    size_t at = 0;

    if (write->method == V3_CALL_PUT) {
        results.puts[write->put.first] = message;
    } else if (write->method == V3_CALL_DELETE_RANGE) {
        results.deletion = message;
    } else {
        check_that(txn->responses.count ==
                       write->put.end - write->put.first + (write->deleted.end != 0),
                   "a transaction has the wrong results");
        for (unsigned key = write->put.first; key < write->put.end; key++) {
            results.puts[key] = txn->responses.items[at++].response_put;
        }
        if (write->deleted.end != 0) {
            results.deletion = txn->responses.items[at].response_delete_range;
        }
    }
    return results;
}

static void see_write(const struct write *write, const struct results *results, int64_t revision,
                      struct model_witness witness)
{
    unsigned deleted = 0;

    check_that(revision > write->known_revision,
               "a write goes back: revision %" PRId64 " after %" PRId64 " on host %d", revision,
               write->known_revision, witness.host);
    if (results->deletion != NULL) {
        deleted = see_list(write->deleted, results->deletion->prev_kvs.items,
                           results->deletion->prev_kvs.count, revision - 1, witness);
    }
    for (unsigned key = 0; key < MODEL_KEYS; key++) {
        if (contains(write->put, key)) {
            check_that(results->puts[key] != NULL, "a put has no response");
            see_put(write, key, results->puts[key], revision, witness);
        } else if ((deleted >> key & 1) != 0) {
            model_see_changes(key, revision, revision, MODEL_DELETE, witness);
            model_see_state(key, revision, NULL, witness);
        } else {
            model_see_changes(key, revision, revision, MODEL_UNCHANGED, witness);
        }
    }
}

static void on_written(int host, const void *message, const void *ctx)
{
    const struct write *write = ctx;
    const struct results results = results_of(write, message);
    const struct model_witness witness = {"a write", host};
    /* Each of etcd's responses begins with its header. */
    const int64_t revision = (*(const struct v3_response_header *const *)message)->revision;

    if (write->method == V3_CALL_DELETE_RANGE && results.deletion->deleted == 0) {
        check_is_current(host, revision, write->known_revision);
        (void)see_list(write->deleted, NULL, 0, revision, witness);
    } else {
        see_write(write, &results, revision, witness);
    }
    write_count++;
    send_read(write->reader, draw_linearizable_read());
    if (task_one_in(&random_state, 2)) {
        send_read(async_any_host(write->reader), draw_linearizable_read());
    }
}

static void on_write_rejected(int, const struct ms_err *, const void *ctx)
{
    model_see_rejection(((const struct write *)ctx)->number);
}

static void send_write(int host, struct write write)
{
    static const struct async_handler handler = {on_written, on_write_rejected, sizeof(write)};
    struct v3_delete_range_request deletion = {.key = model_key(write.deleted.first),
                                               .range_end = model_range_end(write.deleted),
                                               .prev_kv = true};
    struct v3_put_request puts[MODEL_KEYS];
    struct v3_request_op operations[MODEL_KEYS + 1];
    struct v3_txn_request txn = {.success.items = operations};

    write.known_revision = model_revision();
    write.number = model_new_write();
    for (unsigned key = write.put.first; key < write.put.end; key++) {
        puts[key] = (struct v3_put_request){.key = model_key(key),
                                            .value = model_value(write.number, key),
                                            .lease = lease_of(&write, key),
                                            .prev_kv = true};
        operations[txn.success.count++] =
            (struct v3_request_op){.which = V3_REQUEST_PUT, .request_put = &puts[key]};
    }
    if (write.deleted.end != 0) {
        operations[txn.success.count++] = (struct v3_request_op){.which = V3_REQUEST_DELETE_RANGE,
                                                                 .request_delete_range = &deletion};
    }
    async_call(host, write.method,
               write.method == V3_CALL_TXN   ? (const void *)&txn
               : write.method == V3_CALL_PUT ? (const void *)&puts[write.put.first]
                                             : &deletion,
               &handler, &write);
}

void keys_write(int host, int reader)
{
    const struct model_range range = model_draw_range(MODEL_SMALL_KEYS, &random_state);
    struct write write = {.method = ONE_OF_NUMBERS(&random_state, V3_CALL_PUT, V3_CALL_PUT,
                                                   V3_CALL_TXN, V3_CALL_TXN, V3_CALL_DELETE_RANGE)};

    if (write.method == V3_CALL_DELETE_RANGE) {
        write.deleted = range;
    } else if (write.method == V3_CALL_PUT) {
        write.put = (struct model_range){range.end - 1, range.end};
    } else {
        write.put = range;
        if (task_one_in(&random_state, 2)) {
            write.deleted = (struct model_range){range.end, MODEL_KEYS};
        }
    }
    write.lease = task_one_in(&random_state, 2) ? long_leases_any(&random_state) : 0;
    write.reader = reader;
    send_read(reader, draw_linearizable_read());
    send_write(host, write);
}

void keys_write_large(int host)
{
    send_write(host, (struct write){.method = V3_CALL_TXN,
                                    .put = {MODEL_SMALL_KEYS - 1, MODEL_KEYS},
                                    .reader = host});
}

void keys_init(uint64_t random)
{
    random_state = random;
}

void keys_finish(void)
{
    task_note("count: %u writes in bursts", write_count);
    task_note("count: %u reads in bursts", read_count);
}
