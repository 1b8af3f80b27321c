/*
 * Tests a complete store node, with the test acting as raftd and apid.
 */
#include "common/node/conf_state.h"
#include "storaged/api/links.h"
#include "tests/unit/storaged/node/fixture.h"

Test(node, operations_are_logged_applied_and_return_results)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(log.last_index, 0);
    cr_assert_eq(apply.applied, 0);
    cr_assert_eq(apply.revision, 1);
    fixture_connect_apid(&f, &opened);
    for (uint64_t i = 1; i <= 20; i++) {
        fixture_do_put(&f, i);
    }
    fixture_fini(&f);
}

Test(node, nothing_is_applied_before_it_is_durable)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_control_peer_down down = {.role = MS_ROLE_RAFTD};

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_send_apply(&f, 1, 1);
    fixture_run_until_idle(&f);
    cr_assert_eq(f.reports, 1);
    cr_assert_eq(f.reported, MS_LINK_RAFT_APPLY);
    store_node_peer_down(f.node, &down);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(apply.applied, 0);
    fixture_fini(&f);
}

/*
 * Sends APPLY_ENTRIES with one put. The value is so large that storaged reads it directly from the
 * IPC ring instead of copying it. The message header declares `count` entries.
 */
static void send_long_put(struct node_fixture *f, raft_index index, uint64_t number, uint32_t count)
{
    static uint8_t value[20000];
    static uint8_t data[sizeof(value) + 256];
    const struct ms_command command = {.kind = MS_COMMAND_PUT,
                                       .id = {.client_id = CLIENT_ID, .seq = number},
                                       .key = (const uint8_t *)"long",
                                       .key_bytes = 4,
                                       .value = value,
                                       .value_bytes = sizeof(value)};
    const struct ms_apply_entries message = {.first_index = index, .count = count};
    const struct log_entry entry = {
        .term = 1, .data = data, .data_bytes = (uint32_t)ms_command_encoded_bytes(&command)};

    ms_command_encode(&command, data);
    cr_assert_eq(link_fixture_entries(&f->apply, MS_IPC_APPLY_ENTRIES, &message, sizeof(message),
                                      index, 1, &entry),
                 MS_OK);
}

/*
 * storaged reads a large value directly from the IPC ring, without copying it. After a malformed
 * message, storaged closes the link and unmaps that ring. It must then drop the entries that it has
 * not applied yet, because they may point into the ring.
 */
Test(node, a_large_value_in_a_malformed_message_is_not_applied)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_RAFTD};
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_apply_done done = {0};
    struct ms_apply_result result;
    struct ms_store_opened opened;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    for (uint64_t i = 1; i <= 9; i++) {
        fixture_append(&f, i);
    }
    send_long_put(&f, 1, 1, 2);
    fixture_run_until_idle(&f);
    cr_assert_eq(f.reports, 1);
    store_node_peer_down(f.node, &down);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(apply.applied, 0);
    /*
     * Together, these puts exceed the IPC ring's capacity, so storaged must release each message
     * after applying it.
     */
    for (uint64_t i = 1; i <= 9; i++) {
        send_long_put(&f, i, i, 1);
        fixture_expect(&f, &f.api, MS_IPC_APPLY_RESULT, &result, sizeof(result));
        cr_assert_eq(result.id.seq, i);
        cr_assert_eq(result.code, MS_RESULT_OK);
    }
    while (done.applied < 9) {
        fixture_expect(&f, &f.apply, MS_IPC_APPLY_DONE, &done, sizeof(done));
    }
    fixture_fini(&f);
}

Test(node, a_duplicate_operation_returns_the_original_result)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    struct ms_apply_result result;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    fixture_do_put(&f, 1);
    fixture_do_put(&f, 2);
    fixture_append(&f, 1);
    fixture_send_apply(&f, f.index, 1);
    fixture_expect(&f, &f.api, MS_IPC_APPLY_RESULT, &result, sizeof(result));
    cr_assert_eq(result.id.seq, 1);
    cr_assert_eq(result.revision, 2, "expected the revision of the original write");
    fixture_fini(&f);
}

Test(node, waits_end_when_the_index_is_applied)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    struct ms_wait_applied wait = {.request = 5, .index = 2};
    struct ms_apply_result result;
    struct ms_wait_done done;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    cr_assert_eq(ms_link_send(&f.api, MS_IPC_WAIT_APPLIED, &wait), MS_OK);
    ms_link_flush(&f.api);
    fixture_do_put(&f, 1);
    fixture_append(&f, 2);
    fixture_send_apply(&f, 2, 2);
    fixture_expect(&f, &f.api, MS_IPC_APPLY_RESULT, &result, sizeof(result));
    fixture_expect(&f, &f.api, MS_IPC_WAIT_DONE, &done, sizeof(done));
    cr_assert_eq(done.request, 5);
    cr_assert_eq(done.applied, 2);
    wait = (struct ms_wait_applied){.request = 6, .index = 1};
    cr_assert_eq(ms_link_send(&f.api, MS_IPC_WAIT_APPLIED, &wait), MS_OK);
    ms_link_flush(&f.api);
    fixture_expect(&f, &f.api, MS_IPC_WAIT_DONE, &done, sizeof(done));
    cr_assert_eq(done.request, 6);
    fixture_fini(&f);
}

Test(node, a_wait_beyond_the_limit_is_not_read_until_another_ends)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    struct ms_apply_result result;
    struct ms_wait_done done;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    fixture_do_put(&f, 1);
    for (uint64_t i = 0; i <= API_LINKS_WAITERS_MAX; i++) {
        /*
         * All requests but the last wait for a future index. The last one asks for an index that is
         * already applied, so its response shows whether storaged is still reading requests.
         */
        struct ms_wait_applied wait = {.request = i + 1,
                                       .index = i < API_LINKS_WAITERS_MAX ? 2 : 1};

        cr_assert_eq(ms_link_send(&f.api, MS_IPC_WAIT_APPLIED, &wait), MS_OK);
        if (i % 64 == 0) {
            ms_link_flush(&f.api);
            fixture_run_until_idle(&f);
        }
    }
    fixture_append(&f, 2);
    fixture_send_apply(&f, 2, 2);
    fixture_expect(&f, &f.api, MS_IPC_APPLY_RESULT, &result, sizeof(result));
    for (uint64_t i = 0; i <= API_LINKS_WAITERS_MAX; i++) {
        fixture_expect(&f, &f.api, MS_IPC_WAIT_DONE, &done, sizeof(done));
        cr_assert_eq(done.applied, 2);
    }
    fixture_fini(&f);
}

Test(node, messages_from_a_dead_raftd_are_still_processed)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    struct ms_control_peer_down down = {.role = MS_ROLE_RAFTD};

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    fixture_do_put(&f, 1);
    fixture_append(&f, 2);
    fixture_send_apply(&f, 2, 2); /* raftd dies without waiting for the acknowledgment */
    fixture_append(&f, 3);
    store_node_peer_down(f.node, &down);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(log.last_index, 3);
    cr_assert_eq(log.last_term, 1);
    cr_assert_eq(apply.applied, 2);
    cr_assert_eq(apply.applied_term, 1);
    fixture_fini(&f);
}

Test(node, the_log_can_be_read_back)
{
    struct ms_log_read read = {.request = 9, .low = 1, .high = 4, .max_bytes = 1 << 20};
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    struct ms_log_entries entries;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    for (uint64_t i = 1; i <= 5; i++) {
        fixture_do_put(&f, i);
    }
    cr_assert_eq(ms_link_send(&f.apply, MS_IPC_LOG_READ, &read), MS_OK);
    ms_link_flush(&f.apply);
    fixture_expect(&f, &f.apply, MS_IPC_LOG_ENTRIES, &entries, sizeof(entries));
    cr_assert_eq(entries.request, 9);
    cr_assert_eq(entries.status, MS_OK);
    cr_assert_eq(entries.count, 3);
    read.high = 7;
    cr_assert_eq(ms_link_send(&f.apply, MS_IPC_LOG_READ, &read), MS_OK);
    ms_link_flush(&f.apply);
    fixture_expect(&f, &f.apply, MS_IPC_LOG_ENTRIES, &entries, sizeof(entries));
    cr_assert_eq(entries.status, MS_EUNAVAILABLE);
    cr_assert_eq(entries.count, 0);
    fixture_fini(&f);
}

Test(node, state_is_reused_after_a_kill_and_rebuilt_after_a_crash)
{
    struct ms_raft_status status = {.commit = 11, .applying = 10};
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    uint64_t epoch;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    epoch = opened.epoch;
    for (uint64_t i = 1; i <= 10; i++) {
        fixture_do_put(&f, i);
    }
    fixture_append(&f, 11);
    fixture_restart(&f, MS_END_KILLED);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(log.last_index, 11);
    cr_assert_geq(apply.applied, 10);
    fixture_connect_apid(&f, &opened);
    cr_assert_eq(opened.epoch, epoch, "the engine file must be reused");

    ms_status_page_write(f.page, &status, true);
    fixture_restart(&f, MS_END_CRASHED);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(log.last_index, 11);
    cr_assert_eq(apply.applied, 10, "replay must stop at the last entry released for applying");
    fixture_connect_apid(&f, &opened);
    cr_assert_eq(opened.epoch == epoch, FIXTURE_ON_DISK,
                 "a crash must replace the state only for the memory engine");
    cr_assert_eq(opened.read_floor, 11);

    fixture_restart(&f, MS_END_KILLED);
    fixture_connect_apid(&f, &opened);
    cr_assert_eq(opened.read_floor, 11, "a reused engine may still lag behind the log");
    fixture_fini(&f);
}

Test(node, snapshots_are_taken_and_the_log_is_compacted)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    struct ms_log_compacted compacted;

    fixture_init(&f);
    f.config.snapshot_count = 20;
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    for (uint64_t i = 1; i < 20; i++) {
        fixture_do_put(&f, i);
    }
    fixture_append(&f, 20);
    fixture_send_apply(&f, 20, 20);
    {
        struct ms_apply_done done;

        fixture_expect(&f, &f.apply, MS_IPC_APPLY_DONE, &done, sizeof(done));
    }
    fixture_expect(&f, &f.apply, MS_IPC_LOG_COMPACTED, &compacted, sizeof(compacted));
    cr_assert_eq(compacted.snapshot_index, 20);
    cr_assert_eq(compacted.first_index, 16);
    cr_assert_eq(compacted.snapshot_term, 1);
    fixture_restart(&f, MS_END_CRASHED);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(log.first_index, 16);
    cr_assert_eq(apply.applied, 20);
    cr_assert_eq(apply.revision, 21);
    fixture_fini(&f);
}

Test(node, long_history_triggers_a_compaction_proposal)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    struct ms_apply_done done;
    struct ms_internal_proposal proposal;

    fixture_init(&f);
    f.config.history = 10;
    ms_status_page_write(f.page, &(struct ms_raft_status){.role = MS_RAFT_LEADER}, true);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    for (uint64_t i = 1; i < 12; i++) {
        fixture_do_put(&f, i);
    }
    fixture_append(&f, 12);
    fixture_send_apply(&f, 12, 12);
    fixture_expect(&f, &f.apply, MS_IPC_APPLY_DONE, &done, sizeof(done));
    fixture_expect(&f, &f.apply, MS_IPC_INTERNAL_PROPOSAL, &proposal, sizeof(proposal));
    fixture_fini(&f);
}

Test(node, a_graceful_stop_frees_memory_and_keeps_data_on_disk)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    fixture_do_put(&f, 1);
    fixture_append(&f, 2);
    store_node_stop(f.node);
    f.node = NULL;
    fixture_expect_no_memory_files(&f);
    fixture_start(&f, MS_END_STOPPED);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(log.last_index, 2);
    cr_assert_eq(apply.applied, 1);
    fixture_fini(&f);
}

/*
 * Appends a membership change to the log, with one of two proofs that it is committed. If `record`
 * is true, the proof is a record of the resulting configuration. Otherwise it is the commit index
 * in the LOG_APPEND message.
 */
static void append_change(struct node_fixture *f, bool record)
{
    struct ms_log_append append = {.seq = ++f->seq,
                                   .first_index = ++f->index,
                                   .count = 1,
                                   .has_hard_state = 1,
                                   .hard_state = {.term = 1, .vote = 1, .commit = f->index}};
    const struct log_entry change = {.term = 1, .type = MS_ENTRY_CONF_CHANGE};
    const struct ms_conf_state members = {.member_count = 1,
                                          .members = {{.id = 1, .flags = MS_CONF_VOTER}}};
    struct ms_log_conf conf = {.index = f->index};
    struct ms_log_durable durable;
    void *body;
    void *payload;

    if (record) {
        /* keep the commit index below the index of the membership change */
        append.hard_state.commit = 1;
    }
    cr_assert_eq(link_fixture_entries(&f->log, MS_IPC_LOG_APPEND, &append, sizeof(append), f->index,
                                      1, &change),
                 MS_OK);
    link_fixture_expect(&f->log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    if (!record) {
        return;
    }
    conf.seq = ++f->seq;
    cr_assert_eq(ms_link_begin(&f->log, MS_IPC_LOG_CONF, ms_conf_state_encoded_bytes(&members),
                               &body, &payload),
                 MS_OK);
    memcpy(body, &conf, sizeof(conf));
    ms_conf_state_encode(&members, payload);
    ms_link_commit(&f->log);
    ms_link_flush(&f->log);
    link_fixture_expect(&f->log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
}

static void stop_and_start(struct node_fixture *f)
{
    store_node_stop(f->node);
    f->node = NULL;
    fixture_start(f, MS_END_STOPPED);
}

/*
 * The configuration that results from a membership change is recorded in the log only after the
 * change is committed. The record therefore proves the commit. After a restart, the change must
 * take effect even if the stored commit index is still below it.
 */
Test(node, a_recorded_configuration_is_in_effect_after_any_start)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_append(&f, 1);
    fixture_append(&f, 2);
    append_change(&f, true);
    stop_and_start(&f);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(log.last_index, 3);
    cr_assert_eq(log.hard_state.commit, 1);
    cr_assert_eq(apply.applied, 3);
    fixture_fini(&f);
}

/*
 * Simulates a power failure after the commit index was written but before the configuration record
 * was written.
 */
Test(node, a_change_whose_configuration_is_not_recorded_waits_for_raftd)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_append(&f, 1);
    fixture_append(&f, 2);
    append_change(&f, false);
    fixture_append(&f, 4);
    stop_and_start(&f);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(log.last_index, 4);
    cr_assert_eq(log.hard_state.commit, 3);
    cr_assert_eq(apply.applied, 2);
    fixture_fini(&f);
}

/* While the ring to apid is full, results are delayed and no further entries are applied. */
Test(node, a_full_ring_to_apid_pauses_applying_without_losing_results)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    uint64_t sent = 0;
    uint64_t seen = 0;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    for (uint64_t i = 1; i <= 1500; i++) {
        struct ms_ipc_message message;

        fixture_append(&f, i);
        fixture_send_apply(&f, i, i);
        sent++;
        fixture_run_until_idle(&f);
        while (ms_link_receive(&f.apply, &message) == MS_OK) {
            ms_link_release(&f.apply);
            ms_link_flush(&f.apply);
        }
        if (sent - seen > 1300) {
            /*
             * The IPC ring buffer that carries results to apid is full by now, so read some of the
             * results.
             */
            for (int k = 0; k < 500; k++) {
                struct ms_apply_result result;

                fixture_expect(&f, &f.api, MS_IPC_APPLY_RESULT, &result, sizeof(result));
                cr_assert_eq(result.id.seq, ++seen);
            }
        }
    }
    while (seen < sent) {
        struct ms_apply_result result;

        fixture_expect(&f, &f.api, MS_IPC_APPLY_RESULT, &result, sizeof(result));
        cr_assert_eq(result.id.seq, ++seen);
    }
    fixture_fini(&f);
}

/*
 * After a restart, storaged replays the entries that raftd has released for applying, even if the
 * term has changed since. It does not replay up to Raft's commit index.
 */
Test(node, replay_ends_at_the_last_entry_released_for_applying)
{
    struct ms_raft_status status = {.commit = 5, .term = 2};
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    for (uint64_t i = 1; i <= 2; i++) {
        fixture_append(&f, i);
    }
    {
        const struct ms_log_append append = {.seq = ++f.seq,
                                             .first_index = 3,
                                             .count = 5,
                                             .has_hard_state = 1,
                                             .hard_state = {.term = 1, .vote = 1}};
        uint8_t data[256];
        const struct log_entry put = {
            .term = 1, .data = data, .data_bytes = (uint32_t)fixture_encode_put(3, data)};
        struct ms_log_durable durable;

        cr_assert_eq(
            link_fixture_entries(&f.log, MS_IPC_LOG_APPEND, &append, sizeof(append), 3, 5, &put),
            MS_OK);
        link_fixture_expect(&f.log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    }
    /*
     * Publish a status in which raftd follows a leader of term 2. That leader's entries up to index
     * 5 are not in the local log yet.
     */
    ms_status_page_write(f.page, &status, true);
    fixture_restart(&f, MS_END_CRASHED);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(log.last_index, 7);
    cr_assert_leq(apply.applied, 1, "only the log's own commit index may be used");
    status.applying = 4;
    ms_status_page_write(f.page, &status, true);
    fixture_restart(&f, MS_END_CRASHED);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(apply.applied, 4);
    fixture_fini(&f);
}

/* After a conflicting append truncates the log, the removed entries must not be applied. */
Test(node, truncated_entries_cannot_be_applied)
{
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_apply_done done;
    struct ms_log_durable durable;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    for (uint64_t i = 1; i <= 10; i++) {
        fixture_append(&f, i);
    }
    fixture_send_apply(&f, 1, 1);
    fixture_expect(&f, &f.apply, MS_IPC_APPLY_DONE, &done, sizeof(done));
    cr_assert_eq(link_fixture_append(&f.log, ++f.seq, 3, 1), MS_OK);
    link_fixture_expect(&f.log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    cr_assert_eq(durable.last_index, 3);
    fixture_send_apply(&f, 2, 2);
    fixture_expect(&f, &f.apply, MS_IPC_APPLY_DONE, &done, sizeof(done));
    cr_assert_eq(done.applied, 2);
    fixture_send_apply(&f, 3, 3);
    fixture_expect(&f, &f.apply, MS_IPC_APPLY_DONE, &done, sizeof(done));
    fixture_send_apply(&f, 4, 4);
    fixture_run_until_idle(&f);
    cr_assert_eq(f.reports, 1, "applying the truncated entry 4 must be a protocol violation");
    fixture_fini(&f);
}
