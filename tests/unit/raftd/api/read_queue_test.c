/*
 * Tests which reads a ReadIndex result completes. Submission is covered by the node tests.
 */
#include "raftd/api/read_queue.h"

#include "tests/unit/raftd/api/fixture.h"

static struct read_queue queue;

/*
 * Adds a read as if it had been sent in the ReadIndex request numbered sent_seq. If sent_seq is 0,
 * the read has not been sent yet.
 */
static void add(const struct responses_fixture *f, uint64_t request, uint64_t sent_seq)
{
    const struct ms_read_index body = {.request = request, .deadline_ns = 100 * request};

    read_queue_add(&queue, f->ref, &body);
    queue.waiters[queue.count - 1].sent_seq = sent_seq;
}

static void expect(struct responses_fixture *f, uint64_t request, raft_index index, uint32_t reason)
{
    struct ms_ipc_message message;
    struct ms_read_ready body;

    cr_assert(responses_next(f, &message));
    cr_assert_eq(message.type, MS_IPC_READ_READY);
    memcpy(&body, message.body, sizeof(body));
    cr_assert_eq(body.request, request);
    cr_assert_eq(body.index, index);
    cr_assert_eq(body.reason, reason);
}

/* The result of a later ReadIndex request also confirms all earlier requests (Raft thesis 6.4). */
Test(read_queue, later_result_completes_earlier_requests)
{
    struct responses_fixture f;
    struct raft_read_state state = {.id = {.client_id = 5, .seq = 2}, .index = 40};

    responses_init(&f, 65536);
    read_queue_init(&queue, 5);
    add(&f, 1, 1);
    add(&f, 2, 2);
    add(&f, 3, 3);
    add(&f, 4, 0);
    read_queue_complete(&queue, &state, 0, &f.clients);
    expect(&f, 1, 40, 0);
    expect(&f, 2, 40, 0);
    cr_assert_eq(queue.count, 2);
    responses_fini(&f);
}

/*
 * raftd can make a ReadIndex request of its own, rather than on behalf of an apid. Both kinds of
 * request complete in the same way. If raftd repeats its request while the first is pending, no
 * second request is queued.
 */
Test(read_queue, local_request_stores_read_index)
{
    struct responses_fixture f;
    struct raft_read_state state = {.id = {.client_id = 5, .seq = 1}, .index = 40};
    struct ms_ipc_message message;

    responses_init(&f, 65536);
    read_queue_init(&queue, 5);
    cr_assert_eq(queue.local_index, READ_QUEUE_UNKNOWN);
    read_queue_add_local(&queue);
    read_queue_add_local(&queue);
    cr_assert_eq(queue.count, 1);
    queue.waiters[0].sent_seq = 1;
    read_queue_complete(&queue, &state, 0, &f.clients);
    cr_assert_eq(queue.local_index, 40);
    read_queue_add_local(&queue);
    cr_assert_eq(queue.count, 0, "no request is needed once the index is known");

    read_queue_reset_local(&queue);
    read_queue_add_local(&queue);
    read_queue_reject(&queue, (struct ms_instant){.ns = 1}, true, &f.clients);
    cr_assert_eq(queue.local_index, READ_QUEUE_UNKNOWN);
    read_queue_add_local(&queue);
    cr_assert_eq(queue.count, 1, "a rejected request can be added again");
    cr_assert_not(responses_next(&f, &message), "no apid sent a request");
    responses_fini(&f);
}

Test(read_queue, unreachable_index_rejects_reads)
{
    struct responses_fixture f;
    struct raft_read_state state = {.id = {.client_id = 5, .seq = 1}, .index = 40};

    responses_init(&f, 65536);
    read_queue_init(&queue, 5);
    add(&f, 1, 1);
    read_queue_complete(&queue, &state, MS_REJECTED_NO_SPACE, &f.clients);
    expect(&f, 1, 0, MS_REJECTED_NO_SPACE);
    cr_assert_eq(queue.count, 0);
    responses_fini(&f);
}

Test(read_queue, result_for_other_incarnation_is_ignored)
{
    struct responses_fixture f;
    struct raft_read_state state = {.id = {.client_id = 4, .seq = 2}, .index = 40};

    responses_init(&f, 65536);
    read_queue_init(&queue, 5);
    add(&f, 1, 1);
    read_queue_complete(&queue, &state, 0, &f.clients);
    cr_assert_eq(queue.count, 1);
    responses_fini(&f);
}

Test(read_queue, retry_discards_old_request)
{
    struct responses_fixture f;
    struct raft_read_state state = {.id = {.client_id = 5, .seq = 1}, .index = 40};

    responses_init(&f, 65536);
    read_queue_init(&queue, 5);
    add(&f, 1, 1);
    read_queue_retry_after(&queue, (struct ms_instant){.ns = 1000000}, 10);
    cr_assert_eq(queue.waiters[0].sent_seq, 1, "too early");
    read_queue_retry_after(&queue, (struct ms_instant){.ns = 50000000}, 10);
    cr_assert_eq(queue.waiters[0].sent_seq, 0);
    read_queue_complete(&queue, &state, 0, &f.clients);
    cr_assert_eq(queue.count, 1);
    responses_fini(&f);
}

Test(read_queue, expired_reads_are_rejected)
{
    struct responses_fixture f;

    responses_init(&f, 65536);
    read_queue_init(&queue, 5);
    add(&f, 1, 1);
    add(&f, 2, 0);
    read_queue_reject(&queue, (struct ms_instant){.ns = 150}, false, &f.clients);
    expect(&f, 1, 0, MS_REJECTED_NO_LEADER);
    cr_assert_eq(queue.count, 1);
    read_queue_reject(&queue, (struct ms_instant){.ns = 150}, true, &f.clients);
    expect(&f, 2, 0, MS_REJECTED_NO_LEADER);
    cr_assert_eq(queue.count, 0);
    responses_fini(&f);
}

static struct ms_read_ready admin_ready;

static void on_admin(void *ctx, const struct ms_read_ready *response)
{
    cr_assert_eq(ctx, &queue);
    admin_ready = *response;
}

Test(read_queue, admin_responses_use_callback)
{
    const struct ms_read_index request = {.request = 9, .deadline_ns = 900};
    struct raft_read_state state = {.id = {.client_id = 5, .seq = 1}, .index = 40};
    struct responses_fixture f;

    responses_init(&f, 65536);
    read_queue_init(&queue, 5);
    queue.on_admin_response = on_admin;
    queue.ctx = &queue;
    read_queue_add_admin(&queue, &request);
    queue.waiters[0].sent_seq = 1;
    add(&f, 1, 1);
    read_queue_complete(&queue, &state, 0, &f.clients);
    expect(&f, 1, 40, 0);
    cr_assert_eq(admin_ready.request, 9);
    cr_assert_eq(admin_ready.index, 40);
    cr_assert_eq(admin_ready.reason, 0);
    read_queue_add_admin(&queue, &request);
    read_queue_reject(&queue, (struct ms_instant){.ns = 901}, false, &f.clients);
    cr_assert_eq(admin_ready.index, 0);
    cr_assert_eq(admin_ready.reason, MS_REJECTED_NO_LEADER);
    cr_assert_eq(queue.count, 0);
    responses_fini(&f);
}

Test(read_queue, is_bounded)
{
    struct responses_fixture f;

    responses_init(&f, 65536);
    read_queue_init(&queue, 5);
    for (uint64_t i = 0; i < READ_QUEUE_MAX; i++) {
        cr_assert_not(read_queue_is_full(&queue));
        add(&f, i, 0);
    }
    cr_assert(read_queue_is_full(&queue));
    responses_fini(&f);
}
