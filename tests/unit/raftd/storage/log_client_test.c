/*
 * Tests how raftd's log client handles overwritten entries, votes and snapshots. The log client is
 * the module that sends log writes to storaged. The raftd node tests cover the rest of that module.
 */
#include "raftd/storage/log_client.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/ipc/entries.h"
#include "common/kv/command.h"
#include "common/node/conf_state.h"
#include "raftd/conf/snapshot_conf.h"
#include "raftd/storage/entries.h"
#include "tests/unit/raftd/heap_fixture.h"

#define ENTRIES_MAX 16

struct fixture {
    struct log_client client;
    struct ms_link store; /* storaged's end of the link. */
    uint64_t generation;
    unsigned written;
    raft_index conf_durable;
};

static void on_written(void *ctx, struct raft_message *message)
{
    struct fixture *f = ctx;

    (void)message;
    f->written++;
}

static void on_conf_durable(void *ctx, raft_index index)
{
    struct fixture *f = ctx;

    f->conf_durable = index;
}

static void connect(struct fixture *f, struct ms_log_state state)
{
    struct ms_link_info info = {
        .kind = MS_LINK_RAFT_LOG, .peer_role = MS_ROLE_STORAGED, .generation = ++f->generation};
    struct ms_link link;
    struct ms_ipc_message message;
    int left[MS_LINK_FD_COUNT];
    int right[MS_LINK_FD_COUNT];

    cr_assert_eq(ms_link_create(&info, 65536, left, right, NULL), MS_OK);
    cr_assert_eq(ms_link_attach(&link, &info, MS_ROLE_RAFTD, left, NULL), MS_OK);
    info.peer_role = MS_ROLE_RAFTD;
    ms_link_fini(&f->store);
    cr_assert_eq(ms_link_attach(&f->store, &info, MS_ROLE_STORAGED, right, NULL), MS_OK);
    log_client_close(&f->client);
    log_client_attach_link(&f->client, &link);
    cr_assert_eq(ms_link_send(&f->store, MS_IPC_LOG_STATE, &state), MS_OK);
    cr_assert_eq(ms_link_receive(&f->client.link, &message), MS_OK);
    cr_assert_eq(log_client_handle(&f->client, &message), MS_OK);
    ms_link_release(&f->client.link);
}

static struct ms_log_state log_at(raft_index last, raft_term term, raft_term hard_term)
{
    return (struct ms_log_state){
        .hard_state = {.term = hard_term}, .first_index = 1, .last_index = last, .last_term = term};
}

static void init(struct fixture *f, struct ms_log_state state)
{
    const struct log_client_events events = {
        .on_written = on_written, .on_conf_durable = on_conf_durable, .ctx = f};

    memset(f, 0, sizeof(*f));
    ms_link_init_closed(&f->store);
    log_client_init(&f->client, &heap, &events);
    connect(f, state);
    log_client_adopt(&f->client);
}

static void fini(struct fixture *f)
{
    log_client_fini(&f->client);
    ms_link_fini(&f->store);
}

/* Queues and sends the entries from first to last, with a hard state of the same term. */
static void append(struct fixture *f, raft_index first, raft_index last, raft_term term,
                   raft_index commit)
{
    struct raft_entry entries[ENTRIES_MAX];
    struct raft_message message = {.type = RAFT_MSG_STORAGE_APPEND, .term = term, .commit = commit};
    size_t count = (size_t)(last + 1 - first);

    for (size_t i = 0; i < count; i++) {
        entries[i] = (struct raft_entry){.term = term, .index = first + i};
    }
    cr_assert_eq(raft_slice_create(&heap, entries, count, &message.entries), MS_OK);
    cr_assert_eq(log_client_append(&f->client, &message, (struct ms_instant){0}), MS_OK);
    cr_assert_eq(log_client_pump(&f->client), MS_OK);
}

/* Receives the next LOG_APPEND. Returns false if there is none. */
static bool next(struct fixture *f, struct ms_log_append *out)
{
    struct ms_ipc_message message;

    if (ms_link_receive(&f->store, &message) != MS_OK) {
        return false;
    }
    cr_assert_eq(message.type, MS_IPC_LOG_APPEND);
    memcpy(out, message.body, sizeof(*out));
    ms_link_release(&f->store);
    return true;
}

static void send_durable(struct fixture *f, uint64_t seq)
{
    const struct ms_log_durable body = {.seq = seq};
    struct ms_ipc_message message;

    cr_assert_eq(ms_link_send(&f->store, MS_IPC_LOG_DURABLE, &body), MS_OK);
    cr_assert_eq(ms_link_receive(&f->client.link, &message), MS_OK);
    cr_assert_eq(log_client_handle(&f->client, &message), MS_OK);
    ms_link_release(&f->client.link);
}

/* Entries 4 and 5 of term 2 are overwritten by an entry of term 3 (Raft 5.3). */
Test(log_client, overwritten_entries_are_recognized_by_term)
{
    struct fixture f;
    struct ms_log_append body;

    init(&f, log_at(3, 1, 1));
    append(&f, 4, 5, 2, 0);
    append(&f, 4, 4, 3, 0);
    append(&f, 5, 6, 3, 4);

    /* Only the first write is durable, so the log still ends in the entries of term 2. */
    connect(&f, log_at(5, 2, 2));
    cr_assert_eq(log_client_pump(&f.client), MS_OK);
    cr_assert(next(&f, &body));
    cr_assert_eq(body.seq, 1);
    cr_assert_eq(body.first_index, 4);
    cr_assert_eq(body.count, 1);
    cr_assert_eq(body.hard_state.term, 3);
    cr_assert(next(&f, &body));
    cr_assert_eq(body.first_index, 5);
    cr_assert_eq(body.hard_state.commit, 4);
    cr_assert_not(next(&f, &body));
    cr_assert_eq(f.written, 1, "the first write must complete without being resent");
    send_durable(&f, 2);
    cr_assert_eq(f.written, 3);
    fini(&f);
}

Test(log_client, all_items_are_resent_if_none_was_written)
{
    struct fixture f;
    struct ms_log_append body;

    init(&f, log_at(3, 1, 1));
    append(&f, 4, 5, 2, 0);
    append(&f, 4, 4, 3, 0);
    connect(&f, log_at(3, 1, 1));
    cr_assert_eq(log_client_pump(&f.client), MS_OK);
    cr_assert(next(&f, &body));
    cr_assert_eq(body.first_index, 4);
    cr_assert_eq(body.count, 2);
    cr_assert_eq(body.hard_state.term, 2);
    cr_assert(next(&f, &body));
    cr_assert_eq(body.count, 1);
    fini(&f);
}

/* The entry is larger than the ring, so it is sent in parts. */
Test(log_client, partly_sent_long_entry_is_resent_in_full)
{
    static uint8_t data[300000];
    const struct raft_entry entry = {
        .term = 1, .index = 4, .data = data, .len_bytes = sizeof(data)};
    struct raft_message write = {.type = RAFT_MSG_STORAGE_APPEND, .term = 1};
    struct ms_ipc_message message;
    struct ms_entries walk;
    struct ms_ipc_entry header;
    const uint8_t *bytes;
    struct fixture f;

    memset(data, 'd', sizeof(data));
    init(&f, log_at(3, 1, 1));
    cr_assert_eq(raft_slice_create(&heap, &entry, 1, &write.entries), MS_OK);
    cr_assert_eq(log_client_append(&f.client, &write, (struct ms_instant){0}), MS_OK);
    cr_assert_eq(log_client_pump(&f.client), MS_OK);
    cr_assert_eq(ms_link_receive(&f.store, &message), MS_EAGAIN);
    cr_assert_gt(f.store.transfers[MS_IPC_LOG_APPEND & 0xff].incoming.used_bytes, 0);
    cr_assert_eq(log_client_pump(&f.client), MS_OK);

    connect(&f, log_at(3, 1, 1));
    do {
        cr_assert_eq(log_client_pump(&f.client), MS_OK);
    } while (ms_link_receive(&f.store, &message) == MS_EAGAIN);
    walk = (struct ms_entries){.payload = message.payload, .payload_bytes = message.payload_bytes};
    cr_assert_eq(ms_entries_next(&walk, &header, &bytes), MS_OK);
    cr_assert_eq(header.index, 4);
    cr_assert_eq(header.len_bytes, sizeof(data));
    cr_assert_eq(memcmp(bytes, data, sizeof(data)), 0);
    ms_link_release(&f.store);
    send_durable(&f, 1);
    cr_assert_eq(f.written, 1);
    fini(&f);
}

/*
 * The commit index on disk must never exceed the index of the last entry on disk, even if the power
 * fails between any two log records.
 */
Test(log_client, commit_index_never_exceeds_last_entry_of_record)
{
    struct fixture f;
    struct ms_log_append body;

    init(&f, log_at(0, 0, 0));
    append(&f, 1, 2, 1, 5);
    append(&f, 3, 4, 1, 5);
    append(&f, 5, 6, 1, 5);
    cr_assert(next(&f, &body));
    cr_assert_eq(body.hard_state.commit, 2);
    cr_assert(next(&f, &body));
    cr_assert_eq(body.hard_state.commit, 4);
    cr_assert(next(&f, &body));
    cr_assert_eq(body.hard_state.commit, 5);
    fini(&f);
}

Test(log_client, commit_of_an_auth_change_is_written_without_entries)
{
    static const uint8_t body[8];
    const struct ms_command command = {
        .kind = MS_COMMAND_AUTH, .body = body, .body_bytes = sizeof(body)};
    uint8_t bytes[MS_COMMAND_HEADER_BYTES + sizeof(body)];
    const struct raft_entry entry = {
        .term = 1, .index = 1, .data = bytes, .len_bytes = sizeof(bytes)};
    struct raft_message message = {.type = RAFT_MSG_STORAGE_APPEND, .term = 1};
    struct ms_log_append sent;
    struct fixture f;

    ms_command_encode(&command, bytes);
    init(&f, log_at(0, 0, 0));
    cr_assert_eq(raft_slice_create(&heap, &entry, 1, &message.entries), MS_OK);
    cr_assert_eq(log_client_append(&f.client, &message, (struct ms_instant){0}), MS_OK);
    append(&f, 2, 2, 1, 0);
    cr_assert(next(&f, &sent));
    cr_assert(next(&f, &sent));
    cr_assert_not(next(&f, &sent));

    append(&f, 3, 2, 1, 1);
    cr_assert(next(&f, &sent));
    cr_assert_eq(sent.count, 0);
    cr_assert_eq(sent.hard_state.commit, 1);

    append(&f, 3, 2, 1, 2);
    cr_assert_not(next(&f, &sent), "the commit of an ordinary entry waits for the next write");
    fini(&f);
}

Test(log_client, vote_is_written_without_entries)
{
    struct fixture f;
    struct ms_log_append body;
    struct raft_message message = {.type = RAFT_MSG_STORAGE_APPEND, .term = 4, .vote = 2};

    init(&f, log_at(3, 1, 4));
    cr_assert_eq(log_client_append(&f.client, &message, (struct ms_instant){0}), MS_OK);
    cr_assert_eq(log_client_pump(&f.client), MS_OK);
    cr_assert(next(&f, &body));
    cr_assert_eq(body.count, 0);
    cr_assert_eq(body.has_hard_state, 1);
    cr_assert_eq(body.hard_state.vote, 2);
    cr_assert_eq(f.written, 0, "a vote counts when it is durable");
    send_durable(&f, 1);
    cr_assert_eq(f.written, 1);
    fini(&f);
}

/* storaged wrote the vote and crashed before acknowledging it. */
Test(log_client, durable_vote_is_not_overwritten)
{
    struct fixture f;
    struct ms_log_append body;
    struct ms_log_state state = log_at(3, 1, 4);
    struct raft_message message = {.type = RAFT_MSG_STORAGE_APPEND, .term = 4, .vote = 2};

    init(&f, state);
    cr_assert_eq(log_client_append(&f.client, &message, (struct ms_instant){0}), MS_OK);
    cr_assert_eq(log_client_pump(&f.client), MS_OK);
    state.hard_state.vote = 2;
    connect(&f, state);
    append(&f, 4, 4, 4, 0);
    while (next(&f, &body)) {
        cr_assert(body.has_hard_state == 0 || body.hard_state.vote == 2);
    }
    fini(&f);
}

Test(log_client, appends_and_confs_share_sequence_numbers)
{
    struct fixture f;
    struct ms_log_append body;
    struct raft_buffer *buffer = NULL;
    struct ms_ipc_message message;
    struct ms_log_conf conf;
    uint8_t *bytes = NULL;

    init(&f, log_at(3, 1, 1));
    cr_assert_eq(raft_buffer_create(&heap, 8, &buffer, &bytes), MS_OK);
    memset(bytes, 0, 8);
    append(&f, 4, 4, 1, 0);
    cr_assert_eq(
        log_client_write_conf(
            &f.client,
            &(struct conf_record){.index = 4, .buffer = buffer, .bytes = bytes, .len_bytes = 8},
            (struct ms_instant){0}),
        MS_OK);
    raft_buffer_release(buffer);
    cr_assert_eq(log_client_pump(&f.client), MS_OK);
    cr_assert(next(&f, &body));
    cr_assert_eq(ms_link_receive(&f.store, &message), MS_OK);
    cr_assert_eq(message.type, MS_IPC_LOG_CONF);
    cr_assert_eq(message.payload_bytes, 8);
    memcpy(&conf, message.body, sizeof(conf));
    ms_link_release(&f.store);
    cr_assert_eq(conf.seq, 2);
    cr_assert_eq(conf.index, 4);
    send_durable(&f, 1);
    cr_assert_eq(f.conf_durable, 0);
    send_durable(&f, 2);
    cr_assert_eq(f.conf_durable, 4);
    fini(&f);
}

/*
 * The stable index is the last log index whose entry is on disk and will stay there. An entry on
 * disk does not count if a queued write is about to overwrite it.
 */
Test(log_client, stable_index_excludes_entries_being_overwritten)
{
    struct fixture f;

    init(&f, log_at(6, 1, 1));
    cr_assert_eq(log_client_stable_index(&f.client), 6);
    append(&f, 7, 8, 1, 0);
    cr_assert_eq(log_client_stable_index(&f.client), 6);
    append(&f, 4, 5, 3, 0);
    cr_assert_eq(log_client_stable_index(&f.client), 3);
    append(&f, 6, 9, 3, 0);
    send_durable(&f, 1);
    cr_assert_eq(log_client_stable_index(&f.client), 3, "8 entries are durable, 3 will stay");
    send_durable(&f, 2);
    cr_assert_eq(log_client_stable_index(&f.client), 5);
    send_durable(&f, 3);
    cr_assert_eq(log_client_stable_index(&f.client), 9);
    fini(&f);
}

Test(log_client, pending_time_is_age_of_oldest_item)
{
    const struct ms_instant later = {.ns = UINT64_C(5000000000)};
    struct fixture f;

    init(&f, log_at(3, 1, 1));
    cr_assert_eq(log_client_pending_ms(&f.client, later), 0);
    append(&f, 4, 4, 1, 0); /* The write is queued at time 0. */
    cr_assert_eq(log_client_pending_ms(&f.client, later), 5000);
    /* Closing the link to storaged must not cause the pending write to count as acknowledged. */
    log_client_close(&f.client);
    cr_assert_eq(log_client_pending_ms(&f.client, later), 5000);
    connect(&f, log_at(4, 1, 1));
    cr_assert_eq(log_client_pump(&f.client), MS_OK);
    cr_assert_eq(log_client_pending_ms(&f.client, later), 0);
    fini(&f);
}

/* ---- snapshots ---- */

/* Queues a snapshot at index 20 and term 4, followed by entries 21 and 22. */
static void append_snapshot(struct fixture *f)
{
    const struct ms_conf_state conf = {.member_count = 1,
                                       .members = {{.id = 1, .flags = MS_CONF_VOTER}}};
    const struct raft_conf_state ids = {.voters = {.count = 1, .ids = {1}}};
    struct raft_message message = {.type = RAFT_MSG_STORAGE_APPEND, .term = 5, .commit = 22};
    struct raft_entry entries[2] = {{.term = 4, .index = 21}, {.term = 5, .index = 22}};
    struct raft_buffer *data = NULL;
    uint8_t bytes[MS_CONF_STATE_BYTES_MAX];

    ms_conf_state_encode(&conf, bytes);
    cr_assert_eq(snapshot_conf_create(&heap, bytes, ms_conf_state_encoded_bytes(&conf), &data),
                 MS_OK);
    cr_assert_eq(raft_snapshot_create(&heap, 20, 4, &ids, data, &message.snapshot), MS_OK);
    raft_buffer_release(data);
    cr_assert_eq(raft_slice_create(&heap, entries, 2, &message.entries), MS_OK);
    cr_assert_eq(log_client_append(&f->client, &message, (struct ms_instant){0}), MS_OK);
    cr_assert_eq(log_client_pump(&f->client), MS_OK);
}

static void expect_snapshot(struct fixture *f, uint64_t seq)
{
    struct ms_ipc_message message;
    struct ms_log_snapshot body;
    struct ms_conf_state conf;

    cr_assert_eq(ms_link_receive(&f->store, &message), MS_OK);
    cr_assert_eq(message.type, MS_IPC_LOG_SNAPSHOT);
    memcpy(&body, message.body, sizeof(body));
    cr_assert_eq(body.seq, seq);
    cr_assert_eq(body.index, 20);
    cr_assert_eq(body.term, 4);
    cr_assert_eq(body.hard_state.term, 5);
    cr_assert_eq(body.hard_state.commit, 20, "the entries after the snapshot are not written yet");
    cr_assert_eq(ms_conf_state_decode(message.payload, message.payload_bytes, &conf), MS_OK);
    cr_assert_eq(conf.member_count, 1);
    ms_link_release(&f->store);
}

Test(log_client, snapshot_is_sent_before_following_entries)
{
    struct fixture f;
    struct ms_log_append body;

    init(&f, log_at(3, 1, 1));
    append_snapshot(&f);
    cr_assert_eq(log_client_stable_index(&f.client), 0);
    expect_snapshot(&f, 1);
    cr_assert(next(&f, &body));
    cr_assert_eq(body.seq, 2);
    cr_assert_eq(body.first_index, 21);
    cr_assert_eq(body.hard_state.commit, 22);
    send_durable(&f, 1);
    cr_assert_eq(f.written, 0);
    send_durable(&f, 2);
    cr_assert_eq(f.written, 1);
    cr_assert_eq(log_client_stable_index(&f.client), 22);
    fini(&f);
}

Test(log_client, snapshot_is_resent_unless_already_durable)
{
    struct fixture f;
    struct ms_log_append body;
    struct ms_log_state installed = log_at(20, 4, 5);

    installed.first_index = 21;
    installed.snapshot_index = 20;
    installed.snapshot_term = 4;
    init(&f, log_at(3, 1, 1));
    append_snapshot(&f);
    connect(&f, log_at(3, 1, 1));
    cr_assert_eq(log_client_pump(&f.client), MS_OK);
    expect_snapshot(&f, 1);
    cr_assert(next(&f, &body));
    connect(&f, installed);
    cr_assert_eq(log_client_pump(&f.client), MS_OK);
    cr_assert(next(&f, &body));
    cr_assert_eq(body.seq, 1);
    cr_assert_eq(body.first_index, 21);
    cr_assert_eq(body.count, 2);
    send_durable(&f, 1);
    cr_assert_eq(f.written, 1);
    fini(&f);
}
