/*
 * Tests payloads that are larger than the ring, from both valid and corrupt senders.
 */
#include "common/ipc/reassembly.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "common/ipc/ring.h"
#include "tests/unit/storaged/link_fixture.h"

#define LONG_BYTES ((size_t)5 * LINK_FIXTURE_RING + 3)

struct fixture {
    struct ms_link storaged;
    struct ms_link raftd;
    uint8_t *data;
};

static void init(struct fixture *f)
{
    memset(f, 0, sizeof(*f));
    link_fixture_make(MS_LINK_RAFT_APPLY, MS_ROLE_RAFTD, 1, &f->storaged, &f->raftd);
    f->data = malloc(LONG_BYTES);
    cr_assert_not_null(f->data);
    for (size_t i = 0; i < LONG_BYTES; i++) {
        f->data[i] = (uint8_t)(i * 31 >> 4);
    }
}

static void fini(struct fixture *f)
{
    free(f->data);
    ms_link_fini(&f->storaged);
    ms_link_fini(&f->raftd);
}

/* Sends as much of the payload with this id as fits in the ring. */
static int send(struct fixture *f, uint64_t number, size_t len_bytes)
{
    const struct ms_log_entries body = {.request = number};
    const struct ms_bytes chunks[] = {ms_bytes_of(f->data, 5),
                                      ms_bytes_of(f->data + 5, len_bytes - 5)};
    const struct ms_link_payload payload = {.chunks = chunks, .count = 2, .id = {number}};

    return ms_link_send_long(&f->storaged, MS_IPC_LOG_ENTRIES, &body, &payload);
}

static struct ms_reassembly *incoming(struct fixture *f)
{
    return &f->raftd.transfers[MS_IPC_LOG_ENTRIES & 0xff].incoming;
}

static void expect_message(struct fixture *f, uint64_t number, size_t len_bytes)
{
    struct ms_ipc_message message;
    struct ms_log_entries body;

    cr_assert_eq(ms_link_receive(&f->raftd, &message), MS_OK);
    memcpy(&body, message.body, sizeof(body));
    cr_assert_eq(body.request, number);
    cr_assert_eq(message.payload_bytes, len_bytes);
    cr_assert_eq(memcmp(message.payload, f->data, len_bytes), 0);
    ms_link_release(&f->raftd);
    cr_assert_null(incoming(f)->data, "the reassembly buffer must be freed");
}

Test(reassembly, long_payload_is_reassembled_despite_interleaved_messages)
{
    const struct ms_apply_done done = {.applied = 7};
    struct ms_ipc_message message;
    struct fixture f;
    unsigned rounds = 0;

    init(&f);
    while (send(&f, 1, LONG_BYTES) == MS_EAGAIN) {
        cr_assert_eq(ms_link_receive(&f.raftd, &message), MS_EAGAIN);
        cr_assert_eq(ms_link_send(&f.storaged, MS_IPC_APPLY_DONE, &done), MS_OK);
        cr_assert_eq(ms_link_receive(&f.raftd, &message), MS_OK);
        cr_assert_eq(message.type, MS_IPC_APPLY_DONE);
        ms_link_release(&f.raftd);
        rounds++;
    }
    cr_assert_gt(rounds, 3);
    expect_message(&f, 1, LONG_BYTES);
    cr_assert_eq(send(&f, 2, 100), MS_OK);
    expect_message(&f, 2, 100);
    fini(&f);
}

Test(reassembly, new_payload_replaces_an_abandoned_one)
{
    struct ms_ipc_message message;
    struct fixture f;

    init(&f);
    cr_assert_eq(send(&f, 1, LONG_BYTES), MS_EAGAIN);
    cr_assert_eq(ms_link_receive(&f.raftd, &message), MS_EAGAIN);
    while (send(&f, 2, LONG_BYTES - 9) == MS_EAGAIN) {
        cr_assert_eq(ms_link_receive(&f.raftd, &message), MS_EAGAIN);
    }
    expect_message(&f, 2, LONG_BYTES - 9);
    fini(&f);
}

/* The parts of two payloads alternate in the ring. Both payloads must arrive intact. */
Test(reassembly, payloads_of_different_types_are_independent)
{
    static const enum ms_ipc_type types[] = {MS_IPC_STORE_RESULT, MS_IPC_APPLY_RESULT};
    static const uint8_t body[MS_IPC_BODY_MAX];
    bool sent[2] = {false, false};
    unsigned received = 0;
    struct ms_link storaged;
    struct ms_link apid;
    struct fixture f;

    init(&f);
    link_fixture_make(MS_LINK_API_STORE, MS_ROLE_APID, 1, &storaged, &apid);
    for (size_t round = 0; received < 2; round++) {
        const size_t i = round % 2;
        const struct ms_bytes chunk = ms_bytes_of(f.data + i, LONG_BYTES - i);
        const struct ms_link_payload payload = {.chunks = &chunk, .count = 1, .id = {1}};
        struct ms_ipc_message message;

        cr_assert_lt(round, 100);
        sent[i] = sent[i] || ms_link_send_long(&storaged, types[i], body, &payload) == MS_OK;
        if (ms_link_receive(&apid, &message) == MS_OK) {
            cr_assert_gt(round, 3);
            cr_assert_eq(message.type, types[i]);
            cr_assert_eq(message.payload_bytes, chunk.len_bytes);
            cr_assert_eq(memcmp(message.payload, chunk.data, chunk.len_bytes), 0);
            ms_link_release(&apid);
            received++;
        }
    }
    ms_link_fini(&storaged);
    ms_link_fini(&apid);
    fini(&f);
}

Test(reassembly, link_stays_usable_after_running_out_of_memory)
{
    struct ms_ipc_message message;
    struct ms_log_entries body;
    struct fixture f;

    init(&f);
    cr_assert_eq(send(&f, 1, LONG_BYTES), MS_EAGAIN);
    cr_assert_eq(ms_link_receive(&f.raftd, &message), MS_EAGAIN);
    /* Put the buffer into the state that a failed allocation leaves behind. */
    free(incoming(&f)->data);
    *incoming(&f) = (struct ms_reassembly){.used_bytes = incoming(&f)->used_bytes};
    while (send(&f, 1, LONG_BYTES) == MS_EAGAIN) {
        cr_assert_eq(ms_link_receive(&f.raftd, &message), MS_EAGAIN);
    }
    cr_assert_eq(ms_link_receive(&f.raftd, &message), MS_ENOMEM);
    memcpy(&body, message.body, sizeof(body));
    cr_assert_eq(body.request, 1);
    ms_link_release(&f.raftd);
    while (send(&f, 2, LONG_BYTES) == MS_EAGAIN) {
        cr_assert_eq(ms_link_receive(&f.raftd, &message), MS_EAGAIN);
    }
    expect_message(&f, 2, LONG_BYTES);
    fini(&f);
}

/* ---- corrupt sender ----------------------------------------------------------------------- */

#define PART UINT32_C(0x80000000)

/* Writes a raw record, as a corrupt storaged might, and returns the result of receiving it. */
static int forge(struct fixture *f, uint32_t type, uint32_t payload_bytes, size_t content_bytes)
{
    const uint32_t header[2] = {type, payload_bytes};
    struct ms_ipc_message message;
    void *record;

    cr_assert_eq(ms_ring_reserve(&f->storaged.out, sizeof(header) + content_bytes, &record), MS_OK);
    memset(record, 0, sizeof(header) + content_bytes);
    memcpy(record, header, sizeof(header));
    ms_ring_commit(&f->storaged.out);
    return ms_link_receive(&f->raftd, &message);
}

static void expect_rejected(uint32_t type, uint32_t payload_bytes, size_t content_bytes)
{
    struct fixture f;

    init(&f);
    cr_assert_eq(forge(&f, MS_IPC_LOG_ENTRIES | PART, 0, 100), MS_EAGAIN);
    cr_assert_eq(forge(&f, type, payload_bytes, content_bytes), MS_EPROTO);
    fini(&f);
}

Test(reassembly, invalid_parts_are_rejected)
{
    const size_t body_bytes = sizeof(struct ms_log_entries);

    expect_rejected(MS_IPC_LOG_ENTRIES | PART, 99, 10);
    expect_rejected(MS_IPC_LOG_ENTRIES | PART, 101, 10);
    expect_rejected(MS_IPC_LOG_ENTRIES | PART, 100, 0);
    expect_rejected(MS_IPC_LOG_ENTRIES, 111, body_bytes + 10);
    expect_rejected(MS_IPC_LOG_ENTRIES, 9, body_bytes + 10);
    expect_rejected(MS_IPC_LOG_ENTRIES, UINT32_MAX, body_bytes + 10);
    expect_rejected(MS_IPC_LOG_TERMS | PART, 0, 10);
    expect_rejected(MS_IPC_APPLY_ENTRIES | PART, 0, 10);
    expect_rejected(PART, 0, 10);
}

/* An endless series of parts must not make the receiver's buffer grow without limit. */
Test(reassembly, oversized_payload_is_rejected)
{
    const size_t part_bytes = LINK_FIXTURE_RING / 4;
    struct fixture f;
    size_t offset = 0;

    init(&f);
    while (forge(&f, MS_IPC_LOG_ENTRIES | PART, (uint32_t)offset, part_bytes) == MS_EAGAIN) {
        offset += part_bytes;
        cr_assert_leq(offset, MS_REASSEMBLY_BYTES_MAX);
    }
    cr_assert_eq(offset, MS_REASSEMBLY_BYTES_MAX / part_bytes * part_bytes);
    cr_assert_lt(incoming(&f)->capacity_bytes, 2 * MS_REASSEMBLY_BYTES_MAX);
    fini(&f);
}
