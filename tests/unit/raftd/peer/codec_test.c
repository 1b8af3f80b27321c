/*
 * Tests that Raft messages round-trip through the peer codec, and that malformed input is rejected.
 */
#include "raftd/peer/codec.h"

#include <criterion/criterion.h>
#include <string.h>

#include "tests/support/seed.h"
#include "tests/unit/raftd/heap_fixture.h"

#define FROM ((node_id)3)
#define TO   ((node_id)9)

static const enum raft_message_type sendable_types[] = {
    RAFT_MSG_PROP,
    RAFT_MSG_APP,
    RAFT_MSG_APP_RESP,
    RAFT_MSG_VOTE,
    RAFT_MSG_VOTE_RESP,
    RAFT_MSG_HEARTBEAT,
    RAFT_MSG_PRE_VOTE,
    RAFT_MSG_TIMEOUT_NOW,
    RAFT_MSG_HEARTBEAT_RESP,
    RAFT_MSG_READ_INDEX,
    RAFT_MSG_PRE_VOTE_RESP,
    RAFT_MSG_READ_INDEX_RESP,
    RAFT_MSG_TRANSFER_LEADER,
};
#define SENDABLE (sizeof(sendable_types) / sizeof(sendable_types[0]))

/* Returns the encoded message in one buffer, which the caller must free. */
static uint8_t *encode(const struct raft_message *message, size_t *len_bytes)
{
    struct peer_queue queue;
    uint8_t *bytes;

    peer_queue_init(&queue, &heap);
    cr_assert_eq(peer_codec_put_message(&queue, message), MS_OK);
    *len_bytes = peer_codec_message_bytes(message);
    cr_assert_eq(queue.bytes, *len_bytes);
    bytes = malloc(*len_bytes);
    cr_assert_eq(peer_queue_take(&queue, bytes, *len_bytes), *len_bytes);
    peer_queue_fini(&queue);
    return bytes;
}

static void check_same(const struct raft_message *a, const struct raft_message *b)
{
    cr_assert_eq(a->type, b->type);
    cr_assert_eq(a->reject, b->reject);
    cr_assert_eq(a->by_transfer, b->by_transfer);
    cr_assert_eq(a->from, b->from);
    cr_assert_eq(a->to, b->to);
    cr_assert_eq(a->term, b->term);
    cr_assert_eq(a->log_term, b->log_term);
    cr_assert_eq(a->index, b->index);
    cr_assert_eq(a->commit, b->commit);
    cr_assert_eq(a->commit_term, b->commit_term);
    cr_assert_eq(a->reject_hint, b->reject_hint);
    cr_assert_eq(a->read_round, b->read_round);
    cr_assert_eq(a->read_id.client_id, b->read_id.client_id);
    cr_assert_eq(a->read_id.seq, b->read_id.seq);
    cr_assert_eq(a->entries.count, b->entries.count);
    for (size_t i = 0; i < a->entries.count; i++) {
        const struct raft_entry *x = &a->entries.entries[i];
        const struct raft_entry *y = &b->entries.entries[i];

        cr_assert_eq(x->term, y->term);
        cr_assert_eq(x->index, y->index);
        cr_assert_eq(x->type, y->type);
        cr_assert_eq(x->len_bytes, y->len_bytes);
        cr_assert_eq(x->data == NULL, y->data == NULL,
                     "NULL data and empty data must stay distinct");
        cr_assert_eq(x->len_bytes > 0 && memcmp(x->data, y->data, x->len_bytes) != 0, false);
    }
}

/*
 * Adds random entries. Their data is absent, empty, small, or so large that the send queue refers
 * to it instead of copying it.
 */
static void add_entries(struct raft_message *message, size_t count, uint64_t *random)
{
    struct raft_entry entries[40];

    cr_assert_leq(count, 40u);
    for (size_t i = 0; i < count; i++) {
        static const size_t bounds[] = {1, 1, 100, 20000};
        size_t kind = test_random_below(random, 4);
        uint8_t *bytes;

        entries[i] = (struct raft_entry){
            .term = test_random(random),
            .index = test_random(random),
            .type = (enum raft_entry_type)test_random_below(random, 3),
        };
        if (kind > 0) {
            entries[i].len_bytes = test_random_below(random, bounds[kind]);
            cr_assert_eq(
                raft_buffer_create(&heap, entries[i].len_bytes + 1, &entries[i].owner, &bytes),
                MS_OK);
            memset(bytes, (int)test_random_below(random, 256), entries[i].len_bytes);
            entries[i].data = bytes;
        }
    }
    cr_assert_eq(raft_slice_create(&heap, entries, count, &message->entries), MS_OK);
    for (size_t i = 0; i < count; i++) {
        raft_buffer_release(entries[i].owner);
    }
}

static struct raft_message random_message(uint64_t *random)
{
    struct raft_message message = {
        .type = sendable_types[test_random_below(random, SENDABLE)],
        .reject = test_random_below(random, 2) == 1,
        .by_transfer = test_random_below(random, 2) == 1,
        .from = FROM,
        .to = TO,
        .term = test_random(random),
        .log_term = test_random(random),
        .index = test_random(random),
        .commit = test_random(random),
        .commit_term = test_random(random),
        .reject_hint = test_random(random),
        .read_round = test_random(random),
        .read_id = {.client_id = test_random(random), .seq = test_random(random)},
    };

    add_entries(&message, test_random_below(random, 40), random);
    return message;
}

Test(peer_codec, messages_round_trip)
{
    uint64_t random = test_seed("peer_codec");

    for (unsigned i = 0; i < 500; i++) {
        struct raft_message message = random_message(&random);
        struct raft_message copied;
        struct raft_message referring;
        struct raft_buffer *frame;
        uint8_t *frame_bytes;
        size_t len_bytes;
        uint8_t *bytes = encode(&message, &len_bytes);

        /*
         * Decode the message in both modes. Without a frame buffer, the decoder copies the entry
         * data. With a frame buffer, the decoded message points into that buffer and keeps it
         * alive.
         */
        cr_assert_eq(peer_codec_get_message(&heap, bytes, len_bytes, NULL, FROM, TO, &copied),
                     MS_OK);
        cr_assert_eq(raft_buffer_create(&heap, len_bytes, &frame, &frame_bytes), MS_OK);
        memcpy(frame_bytes, bytes, len_bytes);
        memset(bytes, 0xee, len_bytes);
        free(bytes);
        cr_assert_eq(
            peer_codec_get_message(&heap, frame_bytes, len_bytes, frame, FROM, TO, &referring),
            MS_OK);
        raft_buffer_release(frame);
        check_same(&message, &copied);
        check_same(&message, &referring);
        raft_message_release(&heap, &message);
        raft_message_release(&heap, &copied);
        raft_message_release(&heap, &referring);
    }
}

Test(peer_codec, truncated_messages_are_rejected)
{
    uint64_t random = test_seed("peer_codec");

    for (unsigned i = 0; i < 20; i++) {
        struct raft_message message = random_message(&random);
        struct raft_message out = {.commit = 77};
        size_t len_bytes;
        uint8_t *bytes = encode(&message, &len_bytes);

        for (size_t cut = 0; cut < len_bytes; cut += 1 + cut / 50) {
            /* Use an exact-size buffer, so that a sanitizer detects any read past its end. */
            uint8_t *exact = malloc(cut + 1);

            memcpy(exact + 1, bytes, cut);
            cr_assert_eq(peer_codec_get_message(&heap, exact + 1, cut, NULL, FROM, TO, &out),
                         MS_EPROTO);
            free(exact);
        }
        cr_assert_eq(out.commit, 77, "*out must be unchanged after an error");
        free(bytes);
        raft_message_release(&heap, &message);
    }
}

static int get(const uint8_t *bytes, size_t len_bytes)
{
    struct raft_message out;
    int rc = peer_codec_get_message(&heap, bytes, len_bytes, NULL, FROM, TO, &out);

    if (rc == MS_OK) {
        raft_message_release(&heap, &out);
    }
    return rc;
}

Test(peer_codec, invalid_fields_are_rejected)
{
    uint8_t bytes[PEER_CODEC_MESSAGE_BYTES + PEER_CODEC_ENTRY_BYTES + 1] = {RAFT_MSG_APP};
    const size_t with_entry = sizeof(bytes) - 1;

    bytes[8] = FROM;
    cr_assert_eq(get(bytes, PEER_CODEC_MESSAGE_BYTES), MS_OK);
    cr_assert_eq(get(bytes, sizeof(bytes)), MS_EPROTO, "trailing bytes");
    bytes[1] = 4;
    cr_assert_eq(get(bytes, PEER_CODEC_MESSAGE_BYTES), MS_EPROTO, "unknown flag");
    bytes[1] = 0;
    bytes[2] = 1;
    cr_assert_eq(get(bytes, PEER_CODEC_MESSAGE_BYTES), MS_EPROTO, "nonzero reserved field");
    bytes[2] = 0;
    bytes[4] = 1;
    cr_assert_eq(get(bytes, PEER_CODEC_MESSAGE_BYTES), MS_EPROTO, "missing entry");
    cr_assert_eq(get(bytes, with_entry), MS_OK);
    bytes[88 + 16] = 1;
    cr_assert_eq(get(bytes, with_entry), MS_EPROTO, "missing entry data");
    cr_assert_eq(get(bytes, sizeof(bytes)), MS_EPROTO, "data without the flag");
    bytes[88 + 21] = 1;
    cr_assert_eq(get(bytes, sizeof(bytes)), MS_OK);
    bytes[88 + 20] = RAFT_ENTRY_CONF_CHANGE_V2 + 1;
    cr_assert_eq(get(bytes, sizeof(bytes)), MS_EPROTO, "unknown type of entry");
    bytes[88 + 20] = 0;
    bytes[88 + 22] = 1;
    cr_assert_eq(get(bytes, sizeof(bytes)), MS_EPROTO, "nonzero reserved field");
    bytes[88 + 22] = 0;
    memset(bytes + 4, 0xff, 4);
    cr_assert_eq(get(bytes, sizeof(bytes)), MS_EPROTO, "more entries than bytes");
}

Test(peer_codec, local_message_types_are_rejected)
{
    for (unsigned type = 0; type < 256; type++) {
        uint8_t bytes[PEER_CODEC_MESSAGE_BYTES] = {0};
        bool sendable = false;

        bytes[0] = (uint8_t)type;
        bytes[8] = FROM;
        for (size_t i = 0; i < SENDABLE; i++) {
            sendable = sendable || sendable_types[i] == type;
        }
        cr_assert_eq(get(bytes, sizeof(bytes)) == MS_OK, sendable, "type %u", type);
        if (type <= RAFT_MSG_FORGET_LEADER) {
            cr_assert_eq(peer_codec_is_sendable((enum raft_message_type)type), sendable);
        }
    }
}

Test(peer_codec, only_forwarded_requests_may_name_another_sender)
{
    for (size_t i = 0; i < SENDABLE; i++) {
        uint8_t bytes[PEER_CODEC_MESSAGE_BYTES] = {(uint8_t)sendable_types[i]};
        bool may = sendable_types[i] == RAFT_MSG_PROP || sendable_types[i] == RAFT_MSG_READ_INDEX ||
                   sendable_types[i] == RAFT_MSG_TRANSFER_LEADER;

        bytes[8] = FROM + 1;
        cr_assert_eq(get(bytes, sizeof(bytes)) == MS_OK, may);
        /* Set the sender's id to RAFT_APPEND_THREAD, a pseudo node id that no peer may use. */
        memset(bytes + 8, 0xff, 8);
        cr_assert_eq(get(bytes, sizeof(bytes)), MS_EPROTO);
        memset(bytes + 8, 0, 8);
        cr_assert_eq(get(bytes, sizeof(bytes)), MS_EPROTO);
    }
}

static void *fail_nth_alloc(void *ctx, size_t len_bytes)
{
    int *left = ctx;

    return (*left)-- > 0 ? malloc(len_bytes) : NULL;
}

static void free_memory(void *ctx, void *memory)
{
    (void)ctx;
    free(memory);
}

Test(peer_codec, allocation_failure_returns_enomem)
{
    uint64_t random = test_seed("peer_codec");
    struct raft_message message = {.type = RAFT_MSG_APP, .from = FROM, .to = TO};
    struct raft_message out = {.commit = 77};
    size_t len_bytes;
    uint8_t *bytes;
    int failures = 0;
    int rc;

    add_entries(&message, 30, &random);
    bytes = encode(&message, &len_bytes);
    do {
        int left = failures;
        const struct raft_alloc alloc = {
            .alloc = fail_nth_alloc, .free = free_memory, .ctx = &left};

        rc = peer_codec_get_message(&alloc, bytes, len_bytes, NULL, FROM, TO, &out);
        if (rc != MS_OK) {
            cr_assert_eq(rc, MS_ENOMEM);
            cr_assert_eq(out.commit, 77);
            failures++;
        } else {
            check_same(&message, &out);
            raft_message_release(&alloc, &out);
        }
    } while (rc != MS_OK);
    cr_assert_eq(failures, 2);
    free(bytes);
    raft_message_release(&heap, &message);
}

/* ---- offers ---- */

static struct raft_message random_offer(uint64_t *random)
{
    struct raft_message message = {
        .type = RAFT_MSG_SNAP, .from = FROM, .to = TO, .term = test_random(random)};
    struct raft_conf_state conf = {.auto_leave = test_random_below(random, 2) == 1};
    struct raft_ids *lists[] = {&conf.voters, &conf.voters_outgoing, &conf.learners,
                                &conf.learners_next};

    for (size_t i = 0; i < 4; i++) {
        lists[i]->count = test_random_below(random, RAFT_MEMBERS_MAX + 1);
        for (size_t k = 0; k < lists[i]->count; k++) {
            lists[i]->ids[k] = test_random(random) | 1;
        }
    }
    cr_assert_eq(raft_snapshot_create(&heap, test_random(random) | 1, test_random(random) | 1,
                                      &conf, NULL, &message.snapshot),
                 MS_OK);
    return message;
}

Test(peer_codec, offers_round_trip)
{
    uint64_t random = test_seed("peer_codec");

    for (unsigned i = 0; i < 200; i++) {
        struct raft_message message = random_offer(&random);
        uint64_t size_bytes = test_random(&random);
        uint8_t bytes[PEER_CODEC_OFFER_BYTES_MAX];
        size_t len_bytes = peer_codec_put_offer(&message, size_bytes, bytes);
        struct raft_message out;
        uint64_t size_out;

        cr_assert_leq(len_bytes, sizeof(bytes));
        cr_assert_eq(peer_codec_get_offer(&heap, bytes, len_bytes, FROM, TO, &out, &size_out),
                     MS_OK);
        cr_assert_eq(size_out, size_bytes);
        check_same(&message, &out);
        cr_assert_eq(out.snapshot->index, message.snapshot->index);
        cr_assert_eq(out.snapshot->term, message.snapshot->term);
        cr_assert_eq(
            memcmp(&out.snapshot->conf, &message.snapshot->conf, sizeof(message.snapshot->conf)),
            0);
        raft_message_release(&heap, &out);
        for (size_t cut = 0; cut < len_bytes; cut++) {
            cr_assert_eq(peer_codec_get_offer(&heap, bytes, cut, FROM, TO, &out, &size_out),
                         MS_EPROTO);
        }
        cr_assert_eq(peer_codec_get_offer(&heap, bytes, len_bytes, FROM + 1, TO, &out, &size_out),
                     MS_EPROTO, "wrong sender");
        raft_message_release(&heap, &message);
    }
}

Test(peer_codec, invalid_offers_are_rejected)
{
    uint64_t random = 5;
    struct raft_message message = random_offer(&random);
    uint8_t bytes[PEER_CODEC_OFFER_BYTES_MAX];
    size_t len_bytes = peer_codec_put_offer(&message, 10, bytes);
    /* Offsets of the type, auto_leave, the voter count and a reserved byte. */
    static const size_t offsets[] = {8, 112, 113, 117};
    struct raft_message out;
    uint64_t size_bytes;

    for (size_t i = 0; i < sizeof(offsets) / sizeof(offsets[0]); i++) {
        uint8_t kept = bytes[offsets[i]];

        bytes[offsets[i]] = 0xff;
        cr_assert_eq(peer_codec_get_offer(&heap, bytes, len_bytes, FROM, TO, &out, &size_bytes),
                     MS_EPROTO);
        bytes[offsets[i]] = kept;
    }
    memset(bytes + 96, 0, 8); /* Zero the snapshot index. */
    cr_assert_eq(peer_codec_get_offer(&heap, bytes, len_bytes, FROM, TO, &out, &size_bytes),
                 MS_EPROTO);
    raft_message_release(&heap, &message);
}
