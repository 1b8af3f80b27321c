/*
 * Tests how storaged proposes lease expiries and responds to lease queries. Also tests results that
 * span several messages.
 */
#include <sys/param.h>

#include "common/config/memory_budget.h"
#include "common/ipc/lease_info.h"
#include "storaged/node/lease_expiry.h"
#include "storaged/state_machine/lessor.h"
#include "tests/unit/storaged/node/fixture.h"

/* Returns the time `ms` milliseconds from now, to simulate the node's clock advancing. */
static struct ms_instant in_ms(uint64_t ms)
{
    return ms_clock_add_ms(ms_clock_now(), ms);
}

static void set_role(struct node_fixture *f, enum ms_raft_role role, raft_term term)
{
    const struct ms_raft_status status = {
        .self = 1, .leader = role == MS_RAFT_LEADER ? 1 : 2, .term = term, .role = role};

    ms_status_page_write(f->page, &status, true);
}

/* Appends an encoded command as the next entry and sends it to be applied. */
static void send_bytes(struct node_fixture *f, uint8_t *data, size_t bytes)
{
    struct ms_log_append append = {.seq = ++f->seq,
                                   .first_index = ++f->index,
                                   .count = 1,
                                   .has_hard_state = 1,
                                   .hard_state = {.term = 1, .vote = 1, .commit = f->index}};
    struct ms_apply_entries message = {.first_index = f->index, .count = 1};
    struct log_entry entry = {.term = 1, .data = data, .data_bytes = (uint32_t)bytes};
    struct ms_log_durable durable;

    cr_assert_eq(link_fixture_entries(&f->log, MS_IPC_LOG_APPEND, &append, sizeof(append), f->index,
                                      1, &entry),
                 MS_OK);
    link_fixture_expect(&f->log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    cr_assert_eq(link_fixture_entries(&f->apply, MS_IPC_APPLY_ENTRIES, &message, sizeof(message),
                                      f->index, 1, &entry),
                 MS_OK);
}

static void expect_done(struct node_fixture *f)
{
    struct ms_apply_done done;

    fixture_expect(f, &f->apply, MS_IPC_APPLY_DONE, &done, sizeof(done));
    cr_assert_eq(done.applied, f->index);
}

static void apply_bytes(struct node_fixture *f, uint8_t *data, size_t bytes)
{
    send_bytes(f, data, bytes);
    expect_done(f);
}

static void apply_command(struct node_fixture *f, const struct ms_command *command)
{
    uint8_t data[512];

    cr_assert_leq(ms_command_encoded_bytes(command), sizeof(data));
    ms_command_encode(command, data);
    apply_bytes(f, data, ms_command_encoded_bytes(command));
}

static void grant(struct node_fixture *f, uint64_t id, uint64_t ttl_s)
{
    apply_command(f, &(struct ms_command){.kind = MS_COMMAND_LEASE_GRANT,
                                          .lease = {.lease = id, .ttl_s = ttl_s}});
}

static void run_at(struct node_fixture *f, struct ms_instant now)
{
    struct ms_err err = {.status = MS_OK};
    int rc = store_node_tick(f->node, now, &err);

    cr_assert(rc == MS_OK || rc == MS_EAGAIN, "%s", err.text);
}

/* Lets the clock jump, which the node takes for a pause, and then waits out the grace period. */
static void jump_to(struct node_fixture *f, uint64_t ms)
{
    const struct ms_instant resumed = in_ms(ms - LEASE_EXPIRY_GRACE_MS);

    run_at(f, resumed);
    run_at(f, ms_clock_add_ms(resumed, LEASE_EXPIRY_GRACE_MS));
}

/*
 * Receives the next command that storaged itself proposes, such as a lease expiry. Returns false if
 * none is pending.
 */
static bool next_proposal(struct node_fixture *f, uint8_t data[8192], struct ms_command *out)
{
    struct ms_ipc_message message;

    if (ms_link_receive(&f->apply, &message) != MS_OK) {
        return false;
    }
    cr_assert_eq(message.type, MS_IPC_INTERNAL_PROPOSAL);
    cr_assert_leq(message.payload_bytes, 8192);
    memcpy(data, message.payload, message.payload_bytes);
    cr_assert_eq(ms_command_decode(data, message.payload_bytes, out), MS_OK);
    ms_link_release(&f->apply);
    return true;
}

static void start(struct node_fixture *f)
{
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;

    fixture_init(f);
    fixture_connect_raftd(f, &log, &apply);
    fixture_connect_apid(f, &opened);
}

Test(node_lease, the_leader_proposes_expired_leases)
{
    struct node_fixture f;
    struct ms_command command;
    struct ms_instant before_expiry;
    uint8_t data[8192];

    start(&f);
    set_role(&f, MS_RAFT_LEADER, 3);
    run_at(&f, in_ms(2 * LEASE_EXPIRY_CHECK_MS)); /* Let the node detect that it is the leader. */
    before_expiry = in_ms(1500);
    grant(&f, 7, 2);
    grant(&f, 8, 60);
    run_at(&f, before_expiry);
    cr_assert(!next_proposal(&f, data, &command));
    jump_to(&f, 6000);
    cr_assert(next_proposal(&f, data, &command));
    cr_assert_eq(command.kind, MS_COMMAND_LEASE_EXPIRE);
    cr_assert_eq(command.lease.lease, 7);
    cr_assert_eq(command.lease.renewal_index, 1);
    cr_assert(!next_proposal(&f, data, &command));
    /* The lease expiry is proposed again, because the first proposal may have been lost. */
    jump_to(&f, 8200 + LESSOR_RETRY_MS);
    cr_assert(next_proposal(&f, data, &command));
    /* No further proposals follow once the expiry is applied. */
    apply_command(&f, &command);
    jump_to(&f, 20000);
    cr_assert(!next_proposal(&f, data, &command));
    fixture_fini(&f);
}

Test(node_lease, expiry_waits_for_the_delayed_renewals_of_followers)
{
    const struct ms_raft_status status = {
        .self = 1, .leader = 1, .term = 3, .role = MS_RAFT_LEADER, .member_count = 3};
    struct node_fixture f;
    struct ms_command command;
    struct ms_instant proposed_by;
    uint8_t data[8192];

    start(&f);
    ms_status_page_write(f.page, &status, true);
    run_at(&f, in_ms(2 * LEASE_EXPIRY_CHECK_MS));
    proposed_by = in_ms(2000 + MS_LEASE_RENEWAL_DELAY_MS(f.config.election_timeout_ms));
    grant(&f, 7, 2);
    run_at(&f, in_ms(1000));
    run_at(&f, proposed_by);
    cr_assert(!next_proposal(&f, data, &command));
    jump_to(&f, 8000);
    cr_assert(next_proposal(&f, data, &command));
    fixture_fini(&f);
}

/*
 * Simulates a leader that applies each entry lag_s seconds late, from second 5 until second end_s.
 * Returns the second in which it proposes to expire a lease that runs out in second 7.
 */
static uint64_t second_of_expiry(uint64_t lag_s, uint64_t end_s)
{
    struct ms_raft_status status = {.self = 1, .leader = 1, .term = 3, .role = MS_RAFT_LEADER};
    struct node_fixture f;
    struct ms_command command;
    struct ms_instant granted;
    uint8_t data[8192];
    uint64_t second = 0;

    start(&f);
    set_role(&f, MS_RAFT_LEADER, 3);
    grant(&f, 7, 7);
    granted = ms_clock_now();
    while (!next_proposal(&f, data, &command)) {
        cr_assert_lt(++second, 100);
        grant(&f, 100 + second, 1000);
        status.last_index = second < 5 ? f.index : MAX(f.index, MIN(f.index + lag_s, end_s + 1));
        ms_status_page_write(f.page, &status, true);
        run_at(&f, ms_clock_add_ms(granted, second * 1000));
    }
    cr_assert_eq(command.kind, MS_COMMAND_LEASE_EXPIRE);
    fixture_fini(&f);
    return second;
}

Test(node_lease, a_backlog_delays_expiry_for_a_bounded_time)
{
    cr_assert_eq(second_of_expiry(0, 0), 7);
    for (uint64_t lag_s = 5; lag_s <= 20; lag_s *= 2) {
        cr_assert_eq(second_of_expiry(lag_s, 5 + lag_s), 5 + lag_s + LEASE_EXPIRY_GRACE_MS / 1000);
        cr_assert_leq(second_of_expiry(lag_s, 1000), 7 + 2 * lag_s);
    }
}

static void expect_leases_full(struct node_fixture *f, bool is_full)
{
    struct ms_store_space space;

    fixture_expect(f, &f->api, MS_IPC_STORE_SPACE, &space, sizeof(space));
    cr_assert_eq(space.leases_full, is_full);
}

Test(node_lease, the_memory_limit_is_reported_to_apid_but_does_not_affect_apply)
{
    struct node_fixture f;

    start(&f);
    f.config.cgroup_limit_bytes = 8192;
    cr_assert_eq(ms_memory_budget_of(&f.config).leases, 1);
    grant(&f, 7, 60);
    expect_leases_full(&f, true);
    grant(&f, 8, 60);
    fixture_tick(&f);
    cr_assert_eq(fixture_metric(&f, MS_METRIC_LEASES), 2);
    for (uint64_t id = 7; id <= 8; id++) {
        apply_command(
            &f, &(struct ms_command){.kind = MS_COMMAND_LEASE_REVOKE, .lease = {.lease = id}});
    }
    expect_leases_full(&f, false);
    fixture_fini(&f);
}

Test(node_lease, followers_propose_nothing)
{
    struct node_fixture f;
    struct ms_command command;
    uint8_t data[8192];

    start(&f);
    grant(&f, 7, 2);
    run_at(&f, in_ms(5000)); /* The status page does not report a Raft role yet. */
    cr_assert(!next_proposal(&f, data, &command));
    set_role(&f, MS_RAFT_FOLLOWER, 3);
    /* When the node first learns of a leader, it restarts the lease's timer with the full TTL. */
    run_at(&f, in_ms(6000));
    run_at(&f, in_ms(7000));
    cr_assert(!next_proposal(&f, data, &command));
    set_role(&f, MS_RAFT_LEADER, 4);
    run_at(&f, in_ms(7500));
    cr_assert(!next_proposal(&f, data, &command));
    set_role(&f, MS_RAFT_FOLLOWER, 5);
    run_at(&f, in_ms(9000));
    cr_assert(!next_proposal(&f, data, &command));
    set_role(&f, MS_RAFT_LEADER, 6);
    run_at(&f, in_ms(10000));
    cr_assert(next_proposal(&f, data, &command));
    cr_assert_eq(command.kind, MS_COMMAND_LEASE_EXPIRE);
    cr_assert_eq(command.lease.lease, 7);
    fixture_fini(&f);
}

/* After a restart, storaged reloads the leases and restarts their timers. */
Test(node_lease, leases_survive_a_restart)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_command command;
    struct ms_instant before_expiry;
    uint8_t data[8192];

    start(&f);
    set_role(&f, MS_RAFT_LEADER, 3);
    grant(&f, 7, 2);
    fixture_restart(&f, MS_END_KILLED);
    before_expiry = in_ms(1800);
    fixture_connect_raftd(&f, &log, &apply);
    run_at(&f, before_expiry);
    cr_assert(!next_proposal(&f, data, &command) || command.kind == MS_COMMAND_LEASE_CHECKPOINT);
    jump_to(&f, 6000);
    cr_assert(next_proposal(&f, data, &command));
    cr_assert_eq(command.lease.lease, 7);
    fixture_fini(&f);
}

Test(node_lease, checkpoints_are_proposed_for_long_leases)
{
    struct node_fixture f;
    struct ms_lease_checkpoint checkpoint;
    struct ms_command command;
    uint8_t data[8192];

    start(&f);
    set_role(&f, MS_RAFT_LEADER, 3);
    run_at(&f, in_ms(2 * LEASE_EXPIRY_CHECK_MS)); /* Let the node detect that it is the leader. */
    for (uint64_t id = 1; id <= MS_COMMAND_CHECKPOINTS_MAX + 10; id++) {
        grant(&f, id, 1000);
    }
    jump_to(&f, (LESSOR_CHECKPOINT_S + 10) * 1000);
    cr_assert(next_proposal(&f, data, &command));
    cr_assert_eq(command.kind, MS_COMMAND_LEASE_CHECKPOINT);
    cr_assert_eq(ms_command_checkpoint_count(&command), MS_COMMAND_CHECKPOINTS_MAX);
    ms_command_checkpoint(&command, 0, &checkpoint);
    cr_assert(checkpoint.remaining_s > 680 && checkpoint.remaining_s <= 1000 - LESSOR_CHECKPOINT_S);
    cr_assert(next_proposal(&f, data, &command));
    cr_assert_eq(ms_command_checkpoint_count(&command), 10);
    cr_assert(!next_proposal(&f, data, &command));
    fixture_fini(&f);
}

/* ---- lease queries ---- */

static void put_leased(struct node_fixture *f, const char *key, uint64_t lease)
{
    const struct ms_op op = {.kind = MS_OP_PUT,
                             .range = {.key = (const uint8_t *)key, .key_bytes = strlen(key)},
                             .put = {.lease = lease}};
    struct ms_command command = {.kind = MS_COMMAND_OP, .body_bytes = ms_op_encoded_bytes(&op)};
    uint8_t *data = malloc(ms_command_encoded_bytes(&command));

    cr_assert_not_null(data);
    ms_command_encode_header(&command, data);
    ms_op_encode(&op, data + MS_COMMAND_HEADER_BYTES);
    apply_bytes(f, data, ms_command_encoded_bytes(&command));
    free(data);
}

static struct ms_lease_info read_lease(struct node_fixture *f, struct ms_lease_read read,
                                       struct fixture_payload *payload)
{
    static uint64_t last_request;
    const struct ms_store_read request = {
        .request = ++last_request, .kind = MS_STORE_READ_LEASES, .leases = read};
    struct ms_store_result result;
    struct ms_lease_info info;

    fixture_send(&f->api, MS_IPC_STORE_READ, &request);
    fixture_expect_payload(f, &f->api, MS_IPC_STORE_RESULT, &result, sizeof(result), payload);
    cr_assert_eq(result.request, request.request);
    cr_assert_geq(payload->len_bytes, sizeof(info));
    memcpy(&info, payload->data, sizeof(info));
    payload->len_bytes -= sizeof(info);
    memmove(payload->data, payload->data + sizeof(info), payload->len_bytes);
    cr_assert(read.kind == MS_LEASE_READ_LIST || info.lease == read.lease);
    return info;
}

Test(node_lease, apid_reads_remaining_time_and_keys)
{
    static struct fixture_payload payload;
    static char keys[20][4200];
    struct node_fixture f;
    struct ms_lease_read read = {.lease = 7, .kind = MS_LEASE_READ_TIME};
    struct ms_lease_info info;
    size_t seen = 0;
    size_t requests = 0;

    start(&f);
    grant(&f, 7, 60);
    info = read_lease(&f, read, &payload);
    cr_assert_eq(info.status, MS_OK);
    cr_assert_eq(info.ttl_s, 60);
    cr_assert(info.remaining_ms > 50000 && info.remaining_ms <= 60000);
    cr_assert_eq(info.revision, 1);
    cr_assert_eq(payload.len_bytes, 0);
    /* With long keys, listing the lease's keys takes several responses. */
    for (size_t i = 0; i < 20; i++) {
        memset(keys[i], (int)('a' + i), sizeof(keys[i]) - 1);
        put_leased(&f, keys[i], 7);
    }
    read.kind = MS_LEASE_READ_KEYS;
    do {
        struct ms_lease_payload rest;
        const uint8_t *key;
        size_t key_bytes;

        info = read_lease(&f, read, &payload);
        requests++;
        rest = (struct ms_lease_payload){payload.data, payload.len_bytes};
        for (uint32_t i = 0; i < info.count; i++) {
            cr_assert(ms_lease_payload_next_key(&rest, &key, &key_bytes));
            cr_assert_eq(key_bytes, sizeof(keys[0]) - 1);
            cr_assert_eq(memcmp(key, keys[seen++], key_bytes), 0);
        }
        cr_assert_eq(rest.left_bytes, 0);
        read.from_revision = info.next_revision;
        read.from_sub = info.next_sub;
    } while (info.more != 0);
    cr_assert_eq(seen, 20);
    cr_assert_geq(requests, 2);
    read.lease = 4242;
    cr_assert_eq(read_lease(&f, read, &payload).status, MS_ENOENT);
    read.kind = 99;
    cr_assert_eq(read_lease(&f, read, &payload).status, MS_EINVAL);
    fixture_fini(&f);
}

/*
 * Acts as another member and asks the node for the remaining time of lease 7. Returns false if the
 * node does not respond.
 */
static bool measure(struct node_fixture *f, raft_index renewal_index, struct ms_lease_time *time)
{
    struct ms_ipc_message message;

    *time = (struct ms_lease_time){.origin = 2, .lease = 7, .renewal_index = renewal_index};
    fixture_send(&f->apply, MS_IPC_LEASE_MEASURE, time);
    fixture_run_until_idle(f);
    while (ms_link_receive(&f->apply, &message) == MS_OK) {
        const bool is_response = message.type == MS_IPC_LEASE_MEASURED;

        memcpy(time, message.body, sizeof(*time));
        ms_link_release(&f->apply);
        if (is_response) {
            return true;
        }
    }
    return false;
}

Test(node_lease, only_a_leader_that_has_applied_the_renewal_reports_the_remaining_time)
{
    struct node_fixture f;
    struct ms_lease_time time;

    start(&f);
    grant(&f, 7, 600);
    cr_assert(!measure(&f, 1, &time));
    set_role(&f, MS_RAFT_LEADER, 3);
    cr_assert(!measure(&f, 2, &time));
    cr_assert(measure(&f, 1, &time));
    cr_assert_eq(time.origin, 2);
    cr_assert(time.remaining_ms > 500000 && time.remaining_ms <= 600000);
    fixture_fini(&f);
}

Test(node_lease, a_leader_change_in_a_long_iteration_restarts_timers_after_the_election)
{
    struct node_fixture f;
    struct ms_lease_time time;
    struct ms_instant began;
    struct ms_instant elected;

    start(&f);
    grant(&f, 7, 600);
    began = in_ms(LEASE_EXPIRY_CHECK_MS);
    (void)usleep((LEASE_EXPIRY_CHECK_MS + 300) * 1000);
    elected = ms_clock_now();
    set_role(&f, MS_RAFT_LEADER, 3);
    run_at(&f, began);
    cr_assert(measure(&f, 1, &time));
    cr_assert_geq(time.remaining_ms + ms_clock_elapsed_ms(elected, ms_clock_now()) + 2,
                  600000 + f.config.election_timeout_ms);
    fixture_fini(&f);
}

Test(node_lease, apid_lists_leases)
{
    static struct fixture_payload payload;
    struct node_fixture f;
    struct ms_lease_read read = {.kind = MS_LEASE_READ_LIST};
    struct ms_lease_info info;
    struct ms_lease_payload rest;
    struct ms_lease_list_entry lease[3];

    start(&f);
    grant(&f, 9, 60);
    grant(&f, 7, 90);
    grant(&f, UINT64_MAX, 30);
    info = read_lease(&f, read, &payload);
    cr_assert_eq(info.count, 3);
    cr_assert_eq(info.more, 0);
    rest = (struct ms_lease_payload){payload.data, payload.len_bytes};
    cr_assert(ms_lease_payload_next_lease(&rest, &lease[0]) && lease[0].id == 7);
    cr_assert(ms_lease_payload_next_lease(&rest, &lease[1]) && lease[1].id == 9);
    cr_assert(ms_lease_payload_next_lease(&rest, &lease[2]) && lease[2].id == UINT64_MAX);
    cr_assert(!ms_lease_payload_next_lease(&rest, &lease[0]));
    cr_assert_gt(lease[0].deadline_ns, lease[1].deadline_ns);
    cr_assert_gt(lease[1].deadline_ns, lease[2].deadline_ns);
    fixture_fini(&f);
}

/* ---- long results --------------------------------------------------------------------------- */

static void send_op(struct node_fixture *f, uint64_t seq, const struct ms_op *op)
{
    struct ms_command command = {.id = {.client_id = CLIENT_ID, .seq = seq},
                                 .ack_seq = 1,
                                 .kind = MS_COMMAND_OP,
                                 .body_bytes = ms_op_encoded_bytes(op)};
    uint8_t *data = malloc(ms_command_encoded_bytes(&command));

    cr_assert_not_null(data);
    ms_command_encode_header(&command, data);
    ms_op_encode(op, data + MS_COMMAND_HEADER_BYTES);
    send_bytes(f, data, ms_command_encoded_bytes(&command));
    free(data);
}

/*
 * Receives the next apply result and copies its response data. Returns how many times the IPC ring
 * had to be emptied to receive the whole result.
 */
static size_t receive_result(struct node_fixture *f, struct ms_apply_result *result,
                             struct ms_result_writer *copy)
{
    struct ms_ipc_message message;
    size_t rounds = 0;
    int rc;

    do {
        cr_assert_lt(rounds++, 100);
        fixture_run_until_idle(f);
        rc = ms_link_receive(&f->api, &message);
        ms_link_flush(&f->api);
    } while (rc == MS_EAGAIN);
    cr_assert_eq(rc, MS_OK);
    cr_assert_eq(message.type, MS_IPC_APPLY_RESULT);
    memcpy(result, message.body, sizeof(*result));
    copy->used = 0;
    cr_assert_eq(ms_result_bytes(copy, message.payload, message.payload_bytes), MS_OK);
    ms_link_release(&f->api);
    ms_link_flush(&f->api);
    return rounds;
}

/*
 * A result that is several times larger than the IPC ring buffer arrives in parts, as the apid
 * reads from that buffer.
 */
Test(node_lease, a_long_result_comes_in_parts)
{
    static uint8_t value[20000];
    struct ms_result_writer body = {.limit = MS_RESULT_BODY_MAX};
    struct node_fixture f;
    struct ms_apply_result result;
    struct ms_op_result decoded;
    struct ms_kv kv;
    struct ms_op op = {.kind = MS_OP_PUT, .put = {.value = value, .value_bytes = sizeof(value)}};

    start(&f);
    for (uint64_t i = 0; i < 10; i++) {
        const uint8_t key[] = {'k', (uint8_t)('0' + i)};

        memset(value, (int)i, sizeof(value));
        op.range = (struct ms_key_range){.key = key, .key_bytes = sizeof(key)};
        send_op(&f, i + 1, &op);
        cr_assert_eq(receive_result(&f, &result, &body), 1);
        cr_assert_eq(result.revision, i + 2);
        expect_done(&f);
    }
    op = (struct ms_op){.kind = MS_OP_RANGE,
                        .range = {.key = (const uint8_t *)"k",
                                  .key_bytes = 1,
                                  .end = (const uint8_t *)"l",
                                  .end_bytes = 1}};
    for (unsigned again = 0; again < 2; again++) {
        send_op(&f, 11, &op);
        cr_assert_geq(receive_result(&f, &result, &body), 200000 / LINK_FIXTURE_RING);
        cr_assert_eq(result.id.seq, 11);
        expect_done(&f); /* APPLY_DONE is sent after the result */
        cr_assert_eq(ms_op_result_decode(body.data, body.used, &decoded), MS_OK);
        cr_assert_eq(decoded.keys, 10);
        for (unsigned i = 0; i < 10; i++) {
            cr_assert(ms_kv_list_next(&decoded.kvs, &kv));
            cr_assert_eq(kv.value_bytes, sizeof(value));
            cr_assert(kv.value[0] == i && kv.value[sizeof(value) - 1] == i);
        }
    }
    ms_result_writer_fini(&body);
    fixture_fini(&f);
}
