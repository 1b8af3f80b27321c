/*
 * Tests the limits on a batch of proposals, and how a batch is rejected. The raftd node tests cover
 * how a batch is submitted.
 */
#include "raftd/api/proposals.h"

#include "tests/unit/raftd/api/fixture.h"

#define COMMAND_BYTES 48

static bool fail_allocations;
static const struct raft_alloc alloc = {
    .alloc = fixture_alloc, .free = fixture_free, .ctx = &fail_allocations};

static int add(struct proposals *proposals, struct api_client_ref from, uint64_t seq,
               uint64_t deadline_ns, size_t len_bytes)
{
    const struct ms_propose propose = {.id = {.client_id = 1, .seq = seq},
                                       .deadline_ns = deadline_ns};
    uint8_t *command = malloc(len_bytes);
    int rc;

    cr_assert_not_null(command);
    memset(command, (int)seq, len_bytes);
    rc = proposals_stage(proposals, command, len_bytes) == NULL ? MS_ENOMEM : MS_OK;
    if (rc == MS_OK) {
        proposals_add(proposals, from, &propose, len_bytes);
    }
    free(command); /* The proposal batch has its own copy of the command. */
    return rc;
}

static void expect(struct responses_fixture *f, uint64_t seq, enum ms_reject_reason reason)
{
    struct ms_ipc_message message;
    struct ms_propose_rejected body;

    cr_assert(responses_next(f, &message));
    cr_assert_eq(message.type, MS_IPC_PROPOSE_REJECTED);
    memcpy(&body, message.body, sizeof(body));
    cr_assert_eq(body.id.seq, seq);
    cr_assert_eq(body.reason, (uint32_t)reason);
}

Test(proposals, only_expired_proposals_are_rejected)
{
    static struct proposals proposals;
    struct responses_fixture f;
    const struct ms_instant now = {.ns = 100};

    responses_init(&f, 65536);
    proposals_init(&proposals, &alloc);
    cr_assert_eq(add(&proposals, f.ref, 1, 50, COMMAND_BYTES), MS_OK);
    cr_assert_eq(add(&proposals, f.ref, 2, 150, COMMAND_BYTES), MS_OK);
    cr_assert_eq(add(&proposals, f.ref, 3, 99, COMMAND_BYTES), MS_OK);
    cr_assert_eq(proposals_reject(&proposals, now, false, MS_REJECTED_NO_LEADER, &f.clients), 2);
    expect(&f, 1, MS_REJECTED_NO_LEADER);
    expect(&f, 3, MS_REJECTED_NO_LEADER);
    cr_assert_eq(proposals.count, 1);
    cr_assert_eq(proposals.infos[0].id.seq, 2);
    cr_assert_eq(((const uint8_t *)proposals.entries[0].data)[COMMAND_BYTES - 1], 2);
    cr_assert_eq(proposals_reject(&proposals, now, true, MS_REJECTED_BUSY, &f.clients), 1);
    expect(&f, 2, MS_REJECTED_BUSY);
    cr_assert(proposals_is_empty(&proposals));
    cr_assert_eq(proposals.batch_bytes, 0);
    proposals_fini(&proposals);
    responses_fini(&f);
}

Test(proposals, batch_is_bounded_by_count_and_by_bytes)
{
    static struct proposals proposals;
    const struct api_client_ref from = {0};
    uint64_t count = 0;

    proposals_init(&proposals, &alloc);
    while (!proposals_is_full(&proposals)) {
        cr_assert_eq(add(&proposals, from, ++count, 0, COMMAND_BYTES), MS_OK);
    }
    cr_assert_eq(count, PROPOSALS_BATCH_MAX);
    for (uint64_t i = 0; i < count; i++) {
        cr_assert_eq(((const uint8_t *)proposals.entries[i].data)[0], (uint8_t)(i + 1));
    }
    proposals_fini(&proposals);

    proposals_init(&proposals, &alloc);
    for (count = 0; !proposals_is_full(&proposals); count++) {
        cr_assert_eq(add(&proposals, from, count, 0, PROPOSALS_BATCH_BYTES / 4), MS_OK);
    }
    cr_assert_eq(count, 4);
    proposals_fini(&proposals);
}

Test(proposals, allocation_failure_leaves_batch_unchanged)
{
    static struct proposals proposals;
    const struct api_client_ref from = {0};

    proposals_init(&proposals, &alloc);
    fail_allocations = true;
    cr_assert_eq(add(&proposals, from, 1, 0, COMMAND_BYTES), MS_ENOMEM);
    cr_assert(proposals_is_empty(&proposals));
    fail_allocations = false;
    cr_assert_eq(add(&proposals, from, 1, 0, COMMAND_BYTES), MS_OK);
    proposals_fini(&proposals);
}

Test(proposals, forwarded_proposals_share_the_batch_and_are_dropped_silently)
{
    static struct proposals proposals;
    static struct raft_entry entries[PROPOSALS_BATCH_MAX];
    struct responses_fixture f;
    struct ms_ipc_message message;

    responses_init(&f, 65536);
    proposals_init(&proposals, &alloc);
    cr_assert_eq(add(&proposals, f.ref, 1, 150, COMMAND_BYTES), MS_OK);
    cr_assert_not(proposals_add_forwarded(
        &proposals, &(struct raft_slice){.entries = entries, .count = PROPOSALS_BATCH_MAX}));
    cr_assert(
        proposals_add_forwarded(&proposals, &(struct raft_slice){.entries = entries, .count = 2}));
    cr_assert_eq(proposals.count, 3);
    cr_assert_eq(proposals_reject(&proposals, (struct ms_instant){100}, false,
                                  MS_REJECTED_NO_LEADER, &f.clients),
                 2);
    cr_assert_eq(proposals.count, 1);
    cr_assert_eq(proposals.forwarded_count, 0);
    cr_assert_not(responses_next(&f, &message));
    proposals_fini(&proposals);
    responses_fini(&f);
}
