/*
 * Tests the queueing and dropping of responses to apids.
 */
#include "tests/unit/raftd/api/fixture.h"

static void respond(struct responses_fixture *f, struct api_client_ref ref, uint64_t request)
{
    struct api_response response = {.type = MS_IPC_READ_READY};

    response.body.ready.request = request;
    api_clients_respond(&f->clients, ref, &response);
}

static uint64_t request_of(const struct ms_ipc_message *message)
{
    struct ms_read_ready ready;

    memcpy(&ready, message->body, sizeof(ready));
    return ready.request;
}

Test(api_client, responses_are_queued_in_order_while_ring_is_full)
{
    struct responses_fixture f;
    struct ms_ipc_message message;
    uint64_t next = 0;

    responses_init(&f, MS_RING_CAPACITY_MIN);
    for (uint64_t i = 0; i < API_CLIENT_RESPONSES_MAX; i++) {
        respond(&f, f.ref, i);
    }
    cr_assert_eq(api_client_pump(&f.clients.slots[3]), MS_OK);
    cr_assert_not(api_client_may_read(&f.clients.slots[3]),
                  "reading must pause while responses are queued");
    while (responses_next(&f, &message)) {
        cr_assert_eq(request_of(&message), next);
        next++;
    }
    cr_assert_eq(next, API_CLIENT_RESPONSES_MAX);
    cr_assert(api_client_may_read(&f.clients.slots[3]));
    responses_fini(&f);
}

Test(api_client, response_to_an_earlier_incarnation_is_dropped)
{
    struct responses_fixture f;
    struct ms_ipc_message message;
    struct api_client_ref earlier = {.instance = 3, .generation = 7};
    struct api_client_ref absent = {.instance = 4, .generation = 8};

    responses_init(&f, MS_RING_CAPACITY_MIN);
    respond(&f, earlier, 1);
    respond(&f, absent, 2);
    respond(&f, f.ref, 3);
    cr_assert(responses_next(&f, &message));
    cr_assert_eq(request_of(&message), 3);
    cr_assert_not(responses_next(&f, &message));
    responses_fini(&f);
}

Test(api_client, remote_rejection_is_routed_by_client_id)
{
    struct responses_fixture f;
    struct ms_ipc_message message;
    struct ms_propose_rejected rejected;

    responses_init(&f, MS_RING_CAPACITY_MIN);
    api_clients_reject(&f.clients, (struct ms_op_id){.client_id = 76, .seq = 1},
                       MS_REJECTED_NO_SPACE);
    api_clients_reject(&f.clients, (struct ms_op_id){.client_id = 77, .seq = 2},
                       MS_REJECTED_NO_SPACE);
    cr_assert(responses_next(&f, &message));
    cr_assert_eq(message.type, MS_IPC_PROPOSE_REJECTED);
    memcpy(&rejected, message.body, sizeof(rejected));
    cr_assert_eq(rejected.id.seq, 2);
    cr_assert_eq(rejected.reason, (uint32_t)MS_REJECTED_NO_SPACE);
    cr_assert_not(responses_next(&f, &message));
    responses_fini(&f);
}

/*
 * Part of an apid's response queue is reserved for responses to local requests. When other nodes
 * reject many proposals, their rejections must not use up that part.
 */
Test(api_client, rejections_by_other_nodes_are_bounded)
{
    struct responses_fixture f;
    struct ms_ipc_message message;
    unsigned count = 0;

    responses_init(&f, MS_RING_CAPACITY_MIN);
    for (uint64_t i = 0; i < 3 * API_CLIENT_RESPONSES_MAX; i++) {
        api_clients_reject(&f.clients, (struct ms_op_id){.client_id = 77, .seq = i},
                           MS_REJECTED_NO_SPACE);
    }
    for (uint64_t i = 0; i < API_CLIENT_RESPONSES_MAX - API_CLIENT_REMOTE_REJECTIONS_MAX; i++) {
        respond(&f, f.ref, i);
    }
    while (responses_next(&f, &message)) {
        count++;
    }
    cr_assert_eq(count, API_CLIENT_RESPONSES_MAX);
    responses_fini(&f);
}

Test(api_client, membership_responses_include_reason)
{
    struct responses_fixture f;
    struct ms_ipc_message message;
    struct ms_member_response header = {.request = 4, .code = MS_MEMBER_CONFLICT};
    char longest[2 * MS_MEMBER_TEXT_BYTES];

    memset(longest, 'x', sizeof(longest));
    longest[sizeof(longest) - 1] = '\0';
    responses_init(&f, MS_RING_CAPACITY_MIN);
    api_clients_respond_member(&f.clients, f.ref, &header, "it exists");
    header.request = 5;
    api_clients_respond_member(&f.clients, f.ref, &header, longest);
    cr_assert_not(api_client_may_read(&f.clients.slots[3]));
    cr_assert(responses_next(&f, &message));
    cr_assert_eq(message.type, MS_IPC_MEMBER_RESPONSE);
    memcpy(&header, message.body, sizeof(header));
    cr_assert_eq(header.request, 4);
    cr_assert_eq(header.code, MS_MEMBER_CONFLICT);
    cr_assert_eq(message.payload_bytes, strlen("it exists"));
    cr_assert_arr_eq(message.payload, "it exists", message.payload_bytes);
    cr_assert(responses_next(&f, &message));
    cr_assert_eq(message.payload_bytes, MS_MEMBER_TEXT_BYTES - 1);
    cr_assert(api_client_may_read(&f.clients.slots[3]));
    responses_fini(&f);
}

Test(api_client, proposals_lost_is_sent_once)
{
    struct responses_fixture f;
    struct ms_ipc_message message;
    struct ms_proposals_lost body;

    responses_init(&f, MS_RING_CAPACITY_MIN);
    api_clients_proposals_lost(&f.clients, 4);
    api_clients_proposals_lost(&f.clients, 5);
    cr_assert(responses_next(&f, &message));
    cr_assert_eq(message.type, MS_IPC_PROPOSALS_LOST);
    memcpy(&body, message.body, sizeof(body));
    cr_assert_eq(body.term, 5);
    cr_assert_not(responses_next(&f, &message));
    responses_fini(&f);
}
