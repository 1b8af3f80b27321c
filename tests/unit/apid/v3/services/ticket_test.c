/*
 * Tests which commands apid proposes when a client abandons a Lock call. The test acts as raftd and
 * storaged.
 */
#include "apid/v3/services/ticket.h"

#include "apid/v3/services/ticket_table.h"
#include "tests/unit/apid/api_fixture.h"

#define LOCK_REQUEST                                                       \
    "POST /v3/lock/lock HTTP/1.1\r\nHost: x\r\nContent-Length: 25\r\n\r\n" \
    "{\"name\":\"bA==\",\"lease\":1}"

static struct ms_op_tree tree; /* The transaction of the last proposal. */

/*
 * Receives the next proposal whose sequence number is greater than `after`, and returns its
 * operation id.
 */
static struct ms_op_id next_proposal(uint64_t after)
{
    static uint8_t body[1024];
    struct ms_command command;

    do {
        const struct ms_ipc_message message = fixture_message(&fixture.raftd, MS_IPC_PROPOSE);

        cr_assert_eq(ms_command_decode(message.payload, message.payload_bytes, &command), MS_OK);
        cr_assert_leq(command.body_bytes, sizeof(body));
        memcpy(body, command.body, command.body_bytes);
        ms_link_release(&fixture.raftd);
    } while (command.id.seq <= after);
    cr_assert_eq(ms_op_decode(body, command.body_bytes, &tree), MS_OK);
    return command.id;
}

/*
 * Sends apid the result of a proposed transaction, with one range result for each element of
 * `keys`.
 */
static void apply(struct ms_op_id id, const struct ms_kv *keys, size_t count)
{
    const struct ms_apply_result result = {.id = id, .revision = 9};
    struct ms_result_writer body = {.limit = 4096};
    size_t txn;
    size_t range;

    cr_assert_eq(ms_result_begin(&body, MS_OP_TXN, &txn), MS_OK);
    for (size_t i = 0; i < count; i++) {
        cr_assert_eq(ms_result_begin(&body, MS_OP_RANGE, &range), MS_OK);
        cr_assert_eq(ms_result_kv(&body, &keys[i]), MS_OK);
        ms_result_end(&body, range, &(struct ms_result_summary){.keys = 1, .count = 1});
    }
    ms_result_end(&body, txn, &(struct ms_result_summary){.revision = 9, .count = count});
    fixture_send_ipc(&fixture.storaged, MS_IPC_APPLY_RESULT, &result, sizeof(result), body.data,
                     body.used);
    ms_result_writer_fini(&body);
}

/*
 * Sends apid the result of writing the Lock call's key. In that result, the key has mod revision 9
 * and is first in the queue for the lock.
 */
static void apply_write(struct ms_op_id id, uint64_t create_revision)
{
    const struct ms_kv own = {.key = (const uint8_t *)"l/1",
                              .key_bytes = 3,
                              .create_revision = create_revision,
                              .mod_revision = 9,
                              .version = 1};

    apply(id, (const struct ms_kv[]){own, own}, 2);
}

static void await_abandoned(size_t count)
{
    const struct ms_instant start = ms_clock_now();

    while (fixture.apid.v3.abandoned_count != count) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        fixture_run_once();
    }
}

/*
 * Starts a Lock call, and disconnects while the call's key is being written. Returns the operation
 * id of that write.
 */
static struct ms_op_id give_up_while_writing(void)
{
    struct ms_op_id id;
    int fd;

    fixture_start(FIXTURE_TIMEOUT_MS);
    fixture_status(1, 1);
    fd = fixture_connect(fixture.port);
    fixture_send(fd, LOCK_REQUEST);
    id = next_proposal(0);
    (void)close(fd);
    await_abandoned(1);
    return id;
}

/*
 * Asserts that apid proposes to delete the key that the Lock call wrote. The deletion must take
 * effect only if the key's mod revision is unchanged. Returns the proposal's operation id.
 */
static struct ms_op_id expect_withdrawal(struct ms_op_id after)
{
    const struct ms_op_id id = next_proposal(after.seq);
    const struct ms_op *txn = &tree.ops[0];

    cr_assert_eq(txn->txn.compare_count, 1);
    cr_assert_eq(txn->txn.compares[0].target, MS_COMPARE_MOD);
    cr_assert_eq(txn->txn.compares[0].number, 9);
    cr_assert_eq(txn->txn.success.ops[0].kind, MS_OP_DELETE_RANGE);
    return id;
}

Test(ticket, a_withdrawal_is_retried_until_it_is_applied)
{
    struct ms_op_id id = give_up_while_writing();

    apply_write(id, 9);
    id = expect_withdrawal(id);
    fixture_reject(id, MS_REJECTED_NO_LEADER);
    fixture_wait_for(0);
    cr_assert_eq(fixture.apid.v3.abandoned_count, 1);
    id = expect_withdrawal(id);
    cr_assert(v3_is_withdrawing(&fixture.apid.v3));
    apply(id, NULL, 0);
    await_abandoned(0);
}

Test(ticket, a_lock_that_an_earlier_call_may_hold_is_not_released)
{
    struct ms_ipc_message message;

    apply_write(give_up_while_writing(), 5);
    while (fixture.apid.v3.abandoned_count > 0) {
        fixture_run_once();
        cr_assert_eq(ms_link_receive(&fixture.raftd, &message), MS_EAGAIN);
    }
}

Test(ticket, a_retry_that_is_also_abandoned_withdraws_the_key)
{
    const struct ms_op_id first = give_up_while_writing();
    const int fd = fixture_connect(fixture.port);
    struct ms_kv own = {.key = (const uint8_t *)"l/1",
                        .key_bytes = 3,
                        .create_revision = 8,
                        .mod_revision = 8,
                        .version = 1};
    struct ms_op_id second;
    struct ms_op_id outdated_withdrawal;

    fixture_send(fd, LOCK_REQUEST);
    second = next_proposal(first.seq);
    (void)close(fd);
    await_abandoned(2);
    apply(first, (const struct ms_kv[]){own, own}, 2);
    outdated_withdrawal = next_proposal(second.seq);
    own.mod_revision = 9;
    own.version = 2;
    apply(second, (const struct ms_kv[]){own, own}, 2);
    (void)expect_withdrawal(outdated_withdrawal);
    v3_fini(&fixture.apid.v3);
}

Test(ticket, a_write_that_timed_out_is_resent_and_then_withdrawn)
{
    struct ms_op_id id;
    int fd;

    fixture_start(50);
    fixture_status(1, 1);
    fd = fixture_connect(fixture.port);
    fixture_expect_part(fixture_request(fd, LOCK_REQUEST), "request timed out");
    id = next_proposal(0);
    cr_assert_eq(next_proposal(0).seq, id.seq);
    apply_write(id, 9);
    (void)expect_withdrawal(id);
    v3_fini(&fixture.apid.v3);
    (void)close(fd);
}

/*
 * Acts as storaged and reports that it has stopped applying entries (a halt), or that the halt has
 * ended. Waits until apid has received the report.
 */
static void set_halt(enum ms_outage halt)
{
    const struct ms_store_space space = {.halt = halt};

    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_SPACE, &space, sizeof(space), NULL, 0);
    while (fixture.apid.store->halt != halt) {
        fixture_run_once();
    }
}

Test(ticket, a_write_during_a_quarantine_is_withdrawn_after_the_repair)
{
    const struct ms_op_id id = give_up_while_writing();
    int others[8];

    for (size_t i = 0; i < 8; i++) {
        others[i] = fixture_connect(fixture.port);
        fixture_start_put(others[i], "/k", "v");
        (void)fixture_expect_proposal("/k", &(struct ms_command){0});
    }
    set_halt(MS_OUTAGE_CORRUPT);
    cr_assert_eq(fixture.apid.store->deadlines.count, 1, "only the ticket's write may be pending");
    /*
     * Report that the write was applied. Normally this result would make apid keep the lock's key.
     * Here apid must ignore the result, because the member's state has diverged.
     */
    apply_write(id, 5);
    set_halt(MS_OUTAGE_NONE);
    cr_assert_eq(fixture.apid.v3.abandoned_count, 1);
    cr_assert_eq(next_proposal(0).seq, id.seq);
    apply_write(id, 9);
    (void)expect_withdrawal(id);
    v3_fini(&fixture.apid.v3);
    for (size_t i = 0; i < 8; i++) {
        (void)close(others[i]);
    }
}

/* Drops all tickets and opens the table in table_fd, as a restarted apid does. */
static void restart_with_table(int table_fd)
{
    v3_fini(&fixture.apid.v3);
    cr_assert_eq(tickets_open_table(&fixture.apid.v3, table_fd, NULL), MS_OK);
}

Test(ticket, the_next_apid_inherits_a_withdrawal_but_not_a_granted_lock)
{
    struct ms_op_id id = give_up_while_writing();
    int table_fd;
    int fd;

    cr_assert_eq(ticket_table_create_memory(&table_fd, NULL), MS_OK);
    cr_assert_eq(tickets_open_table(&fixture.apid.v3, table_fd, NULL), MS_OK);
    apply_write(id, 9);
    id = expect_withdrawal(id);
    restart_with_table(table_fd);
    cr_assert_eq(fixture.apid.v3.abandoned_count, 1);
    id = expect_withdrawal(id);
    cr_assert_eq(tree.ops[0].txn.success.ops[0].range.key_bytes, 3);
    cr_assert_arr_eq(tree.ops[0].txn.success.ops[0].range.key, "l/1", 3);
    apply(id, NULL, 0);
    await_abandoned(0);

    fd = fixture_connect(fixture.port);
    fixture_send(fd, LOCK_REQUEST);
    apply_write(next_proposal(id.seq), 9);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 200");
    restart_with_table(table_fd);
    cr_assert_eq(fixture.apid.v3.abandoned_count, 0);
    v3_fini(&fixture.apid.v3);
    (void)close(table_fd);
    (void)close(fd);
}
