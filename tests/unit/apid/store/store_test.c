/*
 * Tests apid's store module through its API, with the test acting as raftd and storaged.
 */
#include "apid/store/store.h"

#include "common/read/read_txn.h"
#include "tests/unit/apid/api_fixture.h"
#include "tests/unit/apid/memory_fixture.h"

/* A copy of the result of one call to the store's API. */
struct outcome {
    unsigned count;
    enum store_status status;
    uint32_t code;
    uint64_t revision;
    struct ms_op_result op;
    char first[64]; /* the value of the first returned key */
    uint64_t ttl_s;
    /* Another store call to cancel from this call's `done` callback, or NULL. */
    struct store_call *cancels;
};

static void on_done(void *ctx, const struct store_result *result)
{
    struct outcome *outcome = ctx;
    struct ms_kv kv;

    outcome->count++;
    outcome->status = result->status;
    outcome->code = result->code;
    outcome->revision = result->revision;
    outcome->ttl_s = result->leases != NULL ? result->leases->ttl_s : 0;
    memset(outcome->first, 0, sizeof(outcome->first));
    if (result->op != NULL) {
        outcome->op = *result->op;
        if (ms_kv_list_next(&outcome->op.kvs, &kv)) {
            memcpy(outcome->first, kv.value, kv.value_bytes);
        }
    }
    if (outcome->cancels != NULL) {
        store_cancel(outcome->cancels);
    }
}

static struct store_call call_for(struct outcome *outcome, uint64_t timeout_ms)
{
    return (struct store_call){
        .done = on_done, .ctx = outcome, .deadline = ms_clock_add_ms(ms_clock_now(), timeout_ms)};
}

static struct ms_key_range key_of(const char *key)
{
    return (struct ms_key_range){.key = (const uint8_t *)key, .key_bytes = strlen(key)};
}

static struct ms_op range_of(const char *key, const char *end)
{
    struct ms_op op = {.kind = MS_OP_RANGE, .range = key_of(key)};

    op.range.end = (const uint8_t *)end;
    op.range.end_bytes = strlen(end);
    return op;
}

static void wait_for(const struct outcome *outcome, unsigned count)
{
    struct ms_instant start = ms_clock_now();

    while (outcome->count != count) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        fixture_run_once();
    }
}

/* ---- proposals ------------------------------------------------------------------------------- */

/*
 * Receives the next proposal and decodes its operation into `tree`. The decoded operation points
 * into the buffer `data`.
 */
static struct ms_op_id expect_op(struct ms_op_tree *tree, uint8_t data[512])
{
    struct ms_ipc_message message = fixture_message(&fixture.raftd, MS_IPC_PROPOSE);
    struct ms_command command;

    cr_assert_leq(message.payload_bytes, 512);
    memcpy(data, message.payload, message.payload_bytes);
    cr_assert_eq(ms_command_decode(data, message.payload_bytes, &command), MS_OK);
    cr_assert_eq(command.kind, MS_COMMAND_OP);
    cr_assert_eq(ms_op_decode(command.body, command.body_bytes, tree), MS_OK);
    ms_link_release(&fixture.raftd);
    return command.id;
}

static void send_apply_result(struct ms_op_id id, const uint8_t *body, size_t body_bytes)
{
    const struct ms_apply_result result = {.id = id, .revision = 7, .code = MS_RESULT_OK};

    fixture_send_ipc(&fixture.storaged, MS_IPC_APPLY_RESULT, &result, sizeof(result), body,
                     body_bytes);
}

/* Writes the result of a put whose previous value was "old". */
static void write_previous(struct ms_result_writer *writer)
{
    const struct ms_kv previous = {.key = (const uint8_t *)"/a",
                                   .key_bytes = 2,
                                   .value = (const uint8_t *)"old",
                                   .value_bytes = 3};
    size_t at = 0;

    writer->limit = MS_RESULT_BODY_MAX;
    cr_assert_eq(ms_result_begin(writer, MS_OP_PUT, &at), MS_OK);
    cr_assert_eq(ms_result_kv(writer, &previous), MS_OK);
    ms_result_end(
        writer, at,
        &(struct ms_result_summary){.flags = MS_OP_RESULT_PREV_KV, .revision = 7, .count = 1});
}

Test(store, operation_is_proposed_and_its_result_decoded)
{
    static struct ms_op_tree tree;
    const struct ms_op op = {.kind = MS_OP_PUT,
                             .flags = MS_OP_PREV_KV,
                             .range = key_of("/a"),
                             .put = {.value = (const uint8_t *)"new", .value_bytes = 3}};
    struct ms_result_writer writer = {.limit = 0};
    struct outcome outcome = {.count = 0};
    struct store_proposal proposal = {.command.kind = MS_COMMAND_OP, .op = &op};
    uint8_t data[512];
    struct ms_op_id id;

    fixture_start(1000);
    proposal.call = call_for(&outcome, 5000);
    store_propose(fixture.apid.store, &proposal);
    id = expect_op(&tree, data);
    cr_assert_eq(tree.ops[0].kind, MS_OP_PUT);
    cr_assert_arr_eq(tree.ops[0].put.value, "new", 3);
    write_previous(&writer);
    send_apply_result(id, writer.data, writer.used);
    wait_for(&outcome, 1);
    cr_assert_eq(outcome.status, STORE_OK);
    cr_assert_eq(outcome.code, MS_RESULT_OK);
    cr_assert_eq(outcome.revision, 7);
    cr_assert_eq(outcome.op.flags, MS_OP_RESULT_PREV_KV);
    cr_assert_str_eq(outcome.first, "old");
    ms_result_writer_fini(&writer);
}

Test(store, malformed_result_is_rejected)
{
    static struct ms_op_tree tree;
    const struct ms_op op = {.kind = MS_OP_DELETE_RANGE, .range = key_of("/a")};
    struct ms_apply_result result = {.code = MS_RESULT_OK};
    struct outcome outcome = {.count = 0};
    struct store_proposal proposal = {.command.kind = MS_COMMAND_OP, .op = &op};
    uint8_t data[512];

    fixture_start(1000);
    proposal.call = call_for(&outcome, 5000);
    store_propose(fixture.apid.store, &proposal);
    result.id = expect_op(&tree, data);
    cr_assert_not(
        proposals_on_applied(fixture.apid.store, &result, (const uint8_t *)"nonsense", 8));
    cr_assert_eq(outcome.count, 0);
    store_cancel(&proposal.call);
}

Test(store, full_engine_rejects_puts_but_accepts_deletes)
{
    static struct ms_op_tree tree;
    const struct ms_store_space space = {.memory_full = 1};
    const struct ms_op put = {.kind = MS_OP_PUT, .range = key_of("/a")};
    const struct ms_op remove = {.kind = MS_OP_DELETE_RANGE, .range = key_of("/a")};
    const struct ms_op puts = {.kind = MS_OP_TXN, .txn.failure = {.ops = &put, .count = 1}};
    const struct ms_op removes = {.kind = MS_OP_TXN, .txn.success = {.ops = &remove, .count = 1}};
    struct outcome outcome = {.count = 0};
    struct store_proposal proposal = {.command.kind = MS_COMMAND_OP, .op = &puts};
    uint8_t data[512];

    fixture_start(1000);
    cr_assert_eq(ms_link_send(&fixture.storaged, MS_IPC_STORE_SPACE, &space), MS_OK);
    ms_link_flush(&fixture.storaged);
    fixture_run_once();
    proposal.call = call_for(&outcome, 5000);
    store_propose(fixture.apid.store, &proposal);
    cr_assert_eq(outcome.count, 1);
    cr_assert_eq(outcome.status, STORE_MEMORY_FULL);
    proposal.op = &removes;
    store_propose(fixture.apid.store, &proposal);
    (void)expect_op(&tree, data);
    store_cancel(&proposal.call);
    cr_assert_eq(outcome.count, 1);
}

Test(store, the_lease_limit_rejects_only_new_leases)
{
    static struct ms_op_tree tree;
    const struct ms_store_space space = {.leases_full = 1};
    struct ms_op put = {
        .kind = MS_OP_PUT, .flags = MS_OP_OWN_LEASE, .range = key_of("/a"), .put.lease = 60};
    const struct ms_op txn = {.kind = MS_OP_TXN, .txn.success = {.ops = &put, .count = 1}};
    struct outcome outcome = {.count = 0};
    struct store_proposal proposal = {.command.kind = MS_COMMAND_LEASE_GRANT};
    uint8_t data[512];

    fixture_start(1000);
    cr_assert_eq(ms_link_send(&fixture.storaged, MS_IPC_STORE_SPACE, &space), MS_OK);
    ms_link_flush(&fixture.storaged);
    fixture_run_once();
    proposal.call = call_for(&outcome, 5000);
    store_propose(fixture.apid.store, &proposal);
    proposal.command.kind = MS_COMMAND_OP;
    proposal.op = &txn;
    store_propose(fixture.apid.store, &proposal);
    cr_assert_eq(outcome.count, 2);
    cr_assert_eq(outcome.status, STORE_LEASES_FULL);
    put.flags = 0;
    store_propose(fixture.apid.store, &proposal);
    (void)expect_op(&tree, data);
    store_cancel(&proposal.call);
    cr_assert_eq(outcome.count, 2);
}

Test(store, every_call_has_its_own_deadline)
{
    struct store_proposal proposals[3];
    struct outcome outcomes[3] = {{.count = 0}};
    static const uint64_t timeouts_ms[] = {60000, 20, 60000};

    fixture_start(1000);
    for (size_t i = 0; i < 3; i++) {
        proposals[i] = (struct store_proposal){
            .call = call_for(&outcomes[i], timeouts_ms[i]),
            .command = {.kind = MS_COMMAND_DELETE, .key = (const uint8_t *)"/a", .key_bytes = 2}};
        store_propose(fixture.apid.store, &proposals[i]);
    }
    cr_assert_leq(store_next_due_ms(fixture.apid.store, ms_clock_now()), 20);
    wait_for(&outcomes[1], 1);
    cr_assert_eq(outcomes[1].status, STORE_TIMEOUT);
    store_cancel(&proposals[0].call);
    store_cancel(&proposals[2].call);
    cr_assert_eq(outcomes[0].count + outcomes[2].count, 0);
    cr_assert_eq(store_next_due_ms(fixture.apid.store, ms_clock_now()), -1);
}

/* ---- reads served by storaged ---------------------------------------------------------------- */

static void start_with_rocksdb(void)
{
    const struct ms_store_opened opened = {.epoch = 1, .read_floor = 5};
    struct ms_raft_status status = {.self = 1, .leader = 1, .sole_voter = 1, .member_count = 1};

    fixture.storage = MS_STORAGE_ROCKSDB;
    fixture_start(1000);
    ms_status_page_write(fixture.status_page, &status, true);
    cr_assert_eq(ms_link_send(&fixture.storaged, MS_IPC_STORE_OPENED, &opened), MS_OK);
    ms_link_flush(&fixture.storaged);
    fixture_run_once();
}

static uint64_t expect_read(struct ms_op_tree *tree, uint8_t data[512])
{
    struct ms_ipc_message message = fixture_message(&fixture.storaged, MS_IPC_STORE_READ);
    struct ms_store_read read;

    memcpy(&read, message.body, sizeof(read));
    cr_assert_leq(message.payload_bytes, 512);
    memcpy(data, message.payload, message.payload_bytes);
    cr_assert_eq(ms_op_decode(data, message.payload_bytes, tree), MS_OK);
    cr_assert_eq(read.index, 5);
    cr_assert_eq(read.kind, MS_STORE_READ_OP);
    ms_link_release(&fixture.storaged);
    return read.request;
}

/* Sends as many parts of a long STORE_RESULT as fit in the IPC ring, and lets apid receive them. */
static void send_first_parts(uint64_t request, const struct ms_result_writer *body)
{
    const struct ms_store_result result = {.request = request, .code = MS_RESULT_OK};
    const struct ms_bytes chunk = ms_bytes_of(body->data, body->used);
    const struct ms_link_payload payload = {.chunks = &chunk, .count = 1, .id = {request}};

    cr_assert_eq(ms_link_send_long(&fixture.storaged, MS_IPC_STORE_RESULT, &result, &payload),
                 MS_EAGAIN);
    ms_link_flush(&fixture.storaged);
    fixture_run_once();
}

/* Writes a range result with the keys /b and /a. The result is larger than the IPC ring. */
static void write_range(struct ms_result_writer *writer)
{
    static const uint8_t long_value[3 * FIXTURE_RING_BYTES];
    struct ms_kv kv = {.key_bytes = 2, .value = (const uint8_t *)"value", .value_bytes = 5};
    size_t at = 0;

    writer->limit = MS_RESULT_BODY_MAX;
    cr_assert_eq(ms_result_begin(writer, MS_OP_RANGE, &at), MS_OK);
    kv.key = (const uint8_t *)"/b";
    cr_assert_eq(ms_result_kv(writer, &kv), MS_OK);
    kv.key = (const uint8_t *)"/a";
    kv.value = long_value;
    kv.value_bytes = sizeof(long_value);
    cr_assert_eq(ms_result_kv(writer, &kv), MS_OK);
    ms_result_end(writer, at, &(struct ms_result_summary){.revision = 7, .keys = 2, .count = 2});
}

Test(store, storaged_serves_any_read_only_operation)
{
    static struct ms_op_tree tree;
    struct ms_op op = range_of("/", "0");
    struct ms_result_writer body = {.limit = 0};
    struct outcome outcome = {.count = 0};
    struct store_read_request req = {.op = &op};
    uint8_t data[512];
    uint64_t request;

    start_with_rocksdb();
    op.get.order = MS_ORDER_DESCEND;
    req.call = call_for(&outcome, 5000);
    cr_assert_not(store_read_now(fixture.apid.store, &req));
    store_read(fixture.apid.store, &req);
    request = expect_read(&tree, data);
    cr_assert_eq(tree.ops[0].get.order, MS_ORDER_DESCEND);
    write_range(&body);
    fixture_send_result(request, MS_RESULT_OK, body.data, body.used);
    wait_for(&outcome, 1);
    cr_assert_eq(outcome.op.keys, 2);
    cr_assert_eq(outcome.revision, 7);
    cr_assert_str_eq(outcome.first, "value");
    ms_result_writer_fini(&body);
}

/*
 * When apid runs out of memory, it must not treat the failure as a protocol violation by storaged.
 */
Test(store, running_out_of_memory_fails_only_the_read)
{
    static struct ms_op_tree tree;
    const struct ms_op op = range_of("/", "0");
    struct ms_result_writer body = {.limit = 0};
    struct outcome outcome = {.count = 0};
    struct store_read_request req = {.op = &op};
    struct ms_reassembly *incoming;
    struct store *store;
    uint8_t data[512];
    uint64_t request;

    start_with_rocksdb();
    store = fixture.apid.store;
    write_range(&body);
    req.call = call_for(&outcome, 5000);
    store_read(store, &req);
    request = expect_read(&tree, data);
    send_first_parts(request, &body);
    /*
     * Simulate a failed allocation of the buffer in which the parts of a long result are
     * reassembled.
     */
    incoming = &store->storaged.link.transfers[MS_IPC_STORE_RESULT & 0xff].incoming;
    free(incoming->data);
    *incoming = (struct ms_reassembly){.used_bytes = incoming->used_bytes};
    fixture_send_result(request, MS_RESULT_OK, body.data, body.used);
    wait_for(&outcome, 1);
    cr_assert_eq(outcome.status, STORE_BUSY);

    /*
     * apid copies each result from the IPC ring into a buffer. Limit that buffer to 0 bytes, so
     * that the copy fails even for a short result.
     */
    store->payload_copy.limit = 0;
    store_read(store, &req);
    fixture_send_result(expect_read(&tree, data), MS_RESULT_OK, body.data, 100);
    wait_for(&outcome, 2);
    cr_assert_eq(outcome.status, STORE_BUSY);

    store_read(store, &req);
    fixture_send_result(expect_read(&tree, data), MS_RESULT_OK, body.data, body.used);
    wait_for(&outcome, 3);
    cr_assert_eq(outcome.op.keys, 2);
    ms_result_writer_fini(&body);
}

Test(store, read_survives_a_storaged_restart_mid_result)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_STORAGED, .end = MS_END_KILLED};
    const struct ms_store_opened opened = {.epoch = 2, .read_floor = 5};
    static struct ms_op_tree tree;
    const struct ms_op op = range_of("/", "0");
    struct ms_result_writer body = {.limit = 0};
    struct outcome outcome = {.count = 0};
    struct store_read_request req = {.op = &op};
    uint8_t data[512];

    start_with_rocksdb();
    req.call = call_for(&outcome, 5000);
    store_read(fixture.apid.store, &req);
    write_range(&body);
    send_first_parts(expect_read(&tree, data), &body);
    store_on_peer_down(fixture.apid.store, &down);
    fixture_link_storaged();
    cr_assert_eq(ms_link_send(&fixture.storaged, MS_IPC_STORE_OPENED, &opened), MS_OK);
    ms_link_flush(&fixture.storaged);
    fixture_send_result(expect_read(&tree, data), MS_RESULT_OK, body.data, body.used);
    wait_for(&outcome, 1);
    cr_assert_eq(outcome.op.keys, 2);
    ms_result_writer_fini(&body);
}

/*
 * A read at an explicit revision must fail if that revision is compacted, rather than restart at a
 * newer one.
 */
Test(store, explicit_compacted_revision_is_reported)
{
    struct ms_op ops[] = {range_of("/a", ""), range_of("/", "0")};
    struct ms_store_value value = {.status = MS_ECOMPACTED};
    static struct ms_op_tree tree;
    uint8_t data[512];
    struct outcome outcome = {.count = 0};
    struct store_read_request req = {.op = &ops[0]};
    struct ms_ipc_message message;

    start_with_rocksdb();
    ops[0].get.revision = 3;
    ops[1].get.revision = 3;
    req.call = call_for(&outcome, 5000);
    store_read(fixture.apid.store, &req);
    message = fixture_message(&fixture.storaged, MS_IPC_STORE_GET);
    cr_assert_eq(((const struct ms_store_get *)(const void *)message.body)->revision, 3);
    memcpy(&value.request, message.body, sizeof(value.request));
    ms_link_release(&fixture.storaged);
    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_VALUE, &value, sizeof(value), NULL, 0);
    wait_for(&outcome, 1);
    cr_assert_eq(outcome.status, STORE_OK);
    cr_assert_eq(outcome.code, MS_RESULT_COMPACTED);

    req.op = &ops[1];
    outcome.code = 0;
    store_read(fixture.apid.store, &req);
    fixture_send_result(expect_read(&tree, data), MS_RESULT_COMPACTED, NULL, 0);
    cr_assert_eq(tree.ops[0].get.revision, 3);
    wait_for(&outcome, 2);
    cr_assert_eq(outcome.code, MS_RESULT_COMPACTED);
    cr_assert_eq(fixture.apid.store->remote.by_seq.count, 0);
}

/* ---- leases ---------------------------------------------------------------------------------- */

/* apid sends reads of lease information to storaged, even with the memory engine. */
Test(store, lease_reads_pass_the_read_barrier)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_STORAGED, .end = MS_END_KILLED};
    const struct ms_lease_read leases = {.lease = 9, .kind = MS_LEASE_READ_TIME};
    struct ms_lease_info info = {.lease = 9, .ttl_s = 60, .revision = 4};
    struct outcome outcome = {.count = 0};
    struct store_read_request req = {.leases = &leases};
    struct ms_read_ready ready = {.index = MEMORY_APPLIED};
    struct ms_store_read lease_request;

    memory_create();
    memory_close_writer();
    fixture_start(1000);
    fixture_status(2, MEMORY_APPLIED);
    fixture_open_store(1, 0);
    req.call = call_for(&outcome, 5000);
    cr_assert_not(store_read_now(fixture.apid.store, &req));
    store_read(fixture.apid.store, &req);
    for (int i = 0; i < 2; i++) {
        struct ms_ipc_message message = fixture_message(&fixture.raftd, MS_IPC_READ_INDEX);

        memcpy(&ready.request, message.body, sizeof(ready.request));
        ms_link_release(&fixture.raftd);
        cr_assert_eq(ms_link_send(&fixture.raftd, MS_IPC_READ_READY, &ready), MS_OK);
        ms_link_flush(&fixture.raftd);
        message = fixture_message(&fixture.storaged, MS_IPC_STORE_READ);
        memcpy(&lease_request, message.body, sizeof(lease_request));
        ms_link_release(&fixture.storaged);
        cr_assert_eq(lease_request.kind, MS_STORE_READ_LEASES);
        cr_assert_eq(lease_request.leases.lease, 9);
        cr_assert_eq(lease_request.index, MEMORY_APPLIED);
        /*
         * After a storaged restart, the read must again wait until the store is recent enough (the
         * read barrier).
         */
        if (i == 0) {
            store_on_peer_down(fixture.apid.store, &down);
            fixture_link_storaged();
            fixture_open_store(1, 0);
        }
    }
    fixture_send_result(lease_request.request, MS_RESULT_OK, &info, sizeof(info));
    wait_for(&outcome, 1);
    cr_assert_eq(outcome.status, STORE_OK);
    cr_assert_eq(outcome.revision, 4);
    cr_assert_eq(outcome.ttl_s, 60);
    store_read(fixture.apid.store, &req);
    store_cancel(&req.call);
    memory_remove();
}

/* ---- cancellation from done callbacks -------------------------------------------------------- */

/*
 * One READ_READY message lets both reads proceed, and the first read's callback cancels the second
 * read.
 */
Test(store, done_may_cancel_a_read_released_at_the_same_time)
{
    const struct ms_op op = range_of("/a", "");
    struct ms_read_ready ready = {.index = MEMORY_APPLIED};
    struct outcome outcomes[2] = {{.count = 0}};
    struct store_read_request reqs[2];
    struct ms_ipc_message message;

    memory_create();
    memory_close_writer();
    fixture_start(1000);
    fixture_status(2, MEMORY_APPLIED);
    fixture_open_store(1, 0);
    for (size_t i = 0; i < 2; i++) {
        reqs[i] = (struct store_read_request){.call = call_for(&outcomes[i], 5000), .op = &op};
        store_read(fixture.apid.store, &reqs[i]);
    }
    outcomes[0].cancels = &reqs[1].call;
    message = fixture_message(&fixture.raftd, MS_IPC_READ_INDEX);
    memcpy(&ready.request, message.body, sizeof(ready.request));
    ms_link_release(&fixture.raftd);
    cr_assert_eq(ms_link_send(&fixture.raftd, MS_IPC_READ_READY, &ready), MS_OK);
    ms_link_flush(&fixture.raftd);
    wait_for(&outcomes[0], 1);
    cr_assert_eq(outcomes[0].status, STORE_OK);
    cr_assert_eq(outcomes[0].op.keys, 0);
    fixture_run_once();
    cr_assert_eq(outcomes[1].count, 0);
    memory_remove();
}

/*
 * When one store call completes, its callback might close the whole client connection, which
 * cancels the connection's other calls.
 */
Test(store, done_may_cancel_the_call_that_is_next)
{
    const struct ms_op op = range_of("/a", "");
    struct outcome outcomes[2] = {{.count = 0}};
    struct store_read_request reqs[2];

    fixture_start(1000);
    for (size_t i = 0; i < 2; i++) {
        reqs[i] = (struct store_read_request){
            .call = call_for(&outcomes[i], 20), .op = &op, .serializable = true};
        store_read(fixture.apid.store, &reqs[i]);
    }
    outcomes[0].cancels = &reqs[1].call;
    wait_for(&outcomes[0], 1);
    cr_assert_eq(outcomes[0].status, STORE_READ_TIMEOUT);
    fixture_run_once();
    cr_assert_eq(outcomes[1].count, 0);
    cr_assert_eq(fixture.apid.store->deadlines.count, 0);
}
