/*
 * Wire format of Raft messages and snapshot offers.
 *
 * The payload of a MESSAGE frame is a header, one fixed-size row for each entry, and then the data
 * of all entries. The payload of an OFFER frame is a struct offer.
 */
#include "raftd/peer/codec.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/wire.h"
#include "raftd/conf/snapshot_conf.h"

#define FLAG_REJECT      1u
#define FLAG_BY_TRANSFER 2u
#define ID_LISTS         4

static_assert(RAFT_MEMBERS_MAX <= UINT8_MAX, "a member count must fit in one byte");

bool peer_codec_is_sendable(enum raft_message_type type)
{
    switch (type) {
    case RAFT_MSG_PROP:
    case RAFT_MSG_APP:
    case RAFT_MSG_APP_RESP:
    case RAFT_MSG_VOTE:
    case RAFT_MSG_VOTE_RESP:
    case RAFT_MSG_HEARTBEAT:
    case RAFT_MSG_HEARTBEAT_RESP:
    case RAFT_MSG_TRANSFER_LEADER:
    case RAFT_MSG_TIMEOUT_NOW:
    case RAFT_MSG_READ_INDEX:
    case RAFT_MSG_READ_INDEX_RESP:
    case RAFT_MSG_PRE_VOTE:
    case RAFT_MSG_PRE_VOTE_RESP:
        return true;
    case RAFT_MSG_HUP:
    case RAFT_MSG_BEAT:
    case RAFT_MSG_SNAP:
    case RAFT_MSG_UNREACHABLE:
    case RAFT_MSG_SNAP_STATUS:
    case RAFT_MSG_CHECK_QUORUM:
    case RAFT_MSG_STORAGE_APPEND:
    case RAFT_MSG_STORAGE_APPEND_RESP:
    case RAFT_MSG_STORAGE_APPLY:
    case RAFT_MSG_STORAGE_APPLY_RESP:
    case RAFT_MSG_FORGET_LEADER:
        return false;
    }
    return false;
}

/*
 * Returns true for message types whose `from` field is allowed to name a node other than the
 * connected peer.
 */
static bool from_may_differ(enum raft_message_type type)
{
    return type == RAFT_MSG_PROP || type == RAFT_MSG_READ_INDEX || type == RAFT_MSG_TRANSFER_LEADER;
}

size_t peer_codec_message_bytes(const struct raft_message *message)
{
    size_t total = PEER_CODEC_MESSAGE_BYTES + message->entries.count * PEER_CODEC_ENTRY_BYTES;

    for (size_t i = 0; i < message->entries.count; i++) {
        total += message->entries.entries[i].len_bytes;
    }
    return total;
}

static MS_WIRE_INLINE void wire_header(struct ms_wire *wire, struct raft_message *message)
{
    unsigned flags =
        (message->reject ? FLAG_REJECT : 0) | (message->by_transfer ? FLAG_BY_TRANSFER : 0);

    assert(message->entries.count <= UINT32_MAX && message->vote == 0);
    MS_WIRE_U8(wire, &message->type);
    MS_WIRE_U8(wire, &flags);
    ms_wire_constant(wire, 0, 2);
    MS_WIRE_U32(wire, &message->entries.count);
    MS_WIRE_U64(wire, &message->from);
    MS_WIRE_U64(wire, &message->term);
    MS_WIRE_U64(wire, &message->log_term);
    MS_WIRE_U64(wire, &message->index);
    MS_WIRE_U64(wire, &message->commit);
    MS_WIRE_U64(wire, &message->commit_term);
    MS_WIRE_U64(wire, &message->reject_hint);       /* or lease_guarantee_ms */
    MS_WIRE_U64(wire, &message->read_round);        /* or session */
    MS_WIRE_U64(wire, &message->read_id.client_id); /* or repair_id */
    MS_WIRE_U64(wire, &message->read_id.seq);
    ms_wire_require(wire, (flags & ~(FLAG_REJECT | FLAG_BY_TRANSFER)) == 0);
    if (wire->is_reader) {
        message->reject = (flags & FLAG_REJECT) != 0;
        message->by_transfer = (flags & FLAG_BY_TRANSFER) != 0;
    }
}

/* Returns true if the entry has data, which may be empty. */
static MS_WIRE_INLINE bool wire_row(struct ms_wire *wire, struct raft_entry *entry)
{
    bool has_data;

    MS_WIRE_U64(wire, &entry->term);
    MS_WIRE_U64(wire, &entry->index);
    MS_WIRE_U32(wire, &entry->len_bytes);
    MS_WIRE_U8(wire, &entry->type);
    has_data = entry->data != NULL;
    ms_wire_bool(wire, &has_data, 1);
    ms_wire_constant(wire, 0, 2);
    ms_wire_require(wire, entry->type <= RAFT_ENTRY_CONF_CHANGE_V2 &&
                              (has_data || entry->len_bytes == 0));
    return has_data;
}

int peer_codec_put_message(struct peer_queue *queue, const struct raft_message *message)
{
    const struct raft_slice *entries = &message->entries;
    uint8_t header[PEER_CODEC_MESSAGE_BYTES];
    struct ms_wire wire = ms_wire_writer(header, sizeof(header));

    assert(peer_codec_is_sendable(message->type) && message->snapshot == NULL &&
           message->response_count == 0);

    wire_header(&wire, (struct raft_message *)message);
    MS_TRY(peer_queue_copy(queue, header, sizeof(header)));
    for (size_t i = 0; i < entries->count; i++) {
        uint8_t row[PEER_CODEC_ENTRY_BYTES];

        assert(entries->entries[i].len_bytes <= UINT32_MAX);
        wire = ms_wire_writer(row, sizeof(row));
        (void)wire_row(&wire, (struct raft_entry *)&entries->entries[i]);
        MS_TRY(peer_queue_copy(queue, row, sizeof(row)));
    }
    for (size_t i = 0; i < entries->count; i++) {
        const struct raft_entry *entry = &entries->entries[i];

        MS_TRY(peer_queue_borrow(queue, entry->data, entry->len_bytes, entry->owner));
    }
    return MS_OK;
}

/* Returns true if `peer` may send a message with this `from` field. */
static bool is_valid_sender(const struct raft_message *message, node_id peer)
{
    if (!from_may_differ(message->type)) {
        return message->from == peer;
    }
    /* The pseudo node ids are reserved for the local log writer and state machine. */
    return message->from != RAFT_NONE && message->from != RAFT_APPEND_THREAD &&
           message->from != RAFT_APPLY_THREAD;
}

/*
 * Decodes the fixed-size fields of one entry from `row` into the zeroed *out. Advances *data past
 * the entry's data and reduces *left accordingly.
 */
static int get_entry(const uint8_t *row, const uint8_t **data, size_t *left,
                     struct raft_buffer *owner, struct raft_entry *out)
{
    /* Empty data needs a non-NULL pointer, because NULL means that there is no data. */
    static const uint8_t empty_data[1];
    struct ms_wire wire = ms_wire_reader(row, PEER_CODEC_ENTRY_BYTES);
    const bool has_data = wire_row(&wire, out);

    if (wire.has_failed || out->len_bytes > *left) {
        return MS_EPROTO;
    }
    if (out->len_bytes > 0) {
        out->data = *data;
        out->owner = owner;
        *data += out->len_bytes;
        *left -= out->len_bytes;
    } else if (has_data) {
        out->data = empty_data;
    }
    return MS_OK;
}

/*
 * Decodes `count` entries. The input holds the fixed-size fields of all entries, followed by
 * len_bytes of entry data.
 */
static int get_entries(const struct raft_alloc *alloc, const uint8_t *rows, uint32_t count,
                       size_t len_bytes, struct raft_buffer *owner, struct raft_slice *out)
{
    const uint8_t *data = rows + (size_t)count * PEER_CODEC_ENTRY_BYTES;
    struct raft_entry *entries = NULL;
    struct raft_buffer *copy = NULL;
    size_t left = len_bytes;
    int rc;

    entries = calloc(count, sizeof(*entries));
    if (entries == NULL) {
        return MS_ENOMEM;
    }
    if (owner == NULL && len_bytes > 0) {
        uint8_t *copied;

        MS_TRY_GOTO(out, raft_buffer_create(alloc, len_bytes, &copy, &copied));
        memcpy(copied, data, len_bytes);
        data = copied;
        owner = copy;
    }
    for (uint32_t i = 0; i < count; i++) {
        MS_TRY_GOTO(out, get_entry(rows + (size_t)i * PEER_CODEC_ENTRY_BYTES, &data, &left, owner,
                                   &entries[i]));
    }
    rc = left == 0 ? raft_slice_create(alloc, entries, count, out) : MS_EPROTO;

out:
    raft_buffer_release(copy);
    free(entries);
    return rc;
}

int peer_codec_get_message(const struct raft_alloc *alloc, const uint8_t *bytes, size_t len_bytes,
                           struct raft_buffer *owner, node_id from, node_id to,
                           struct raft_message *out)
{
    struct ms_wire wire = ms_wire_reader(bytes, PEER_CODEC_MESSAGE_BYTES);
    struct raft_message message = {.to = to};
    uint32_t count;
    size_t rest;

    if (len_bytes < PEER_CODEC_MESSAGE_BYTES) {
        return MS_EPROTO;
    }
    wire_header(&wire, &message);
    count = (uint32_t)message.entries.count;
    rest = len_bytes - PEER_CODEC_MESSAGE_BYTES;
    if (wire.has_failed || !is_valid_sender(&message, from) ||
        !peer_codec_is_sendable(message.type) || count > rest / PEER_CODEC_ENTRY_BYTES ||
        (count == 0 && rest > 0)) {
        return MS_EPROTO;
    }
    if (count > 0) {
        MS_TRY(get_entries(alloc, bytes + PEER_CODEC_MESSAGE_BYTES, count,
                           rest - (size_t)count * PEER_CODEC_ENTRY_BYTES, owner, &message.entries));
    }
    *out = message;
    return MS_OK;
}

/* ---- snapshots ---- */

struct offer {
    uint64_t size_bytes; /* Size of the snapshot data that follows in DATA frames. */
    struct raft_message message;
    raft_index index;
    raft_term term;
    struct raft_conf_state conf;
    struct ms_bytes membership; /* May be empty. See raftd/conf/snapshot_conf.h. */
};

static void wire_conf(struct ms_wire *wire, struct raft_conf_state *conf)
{
    struct raft_ids *lists[ID_LISTS] = {&conf->voters, &conf->voters_outgoing, &conf->learners,
                                        &conf->learners_next};

    ms_wire_bool(wire, &conf->auto_leave, 1);
    for (size_t i = 0; i < ID_LISTS; i++) {
        MS_WIRE_U8(wire, &lists[i]->count);
        ms_wire_require(wire, lists[i]->count <= RAFT_MEMBERS_MAX);
    }
    ms_wire_constant(wire, 0, 3);
    for (size_t i = 0; i < ID_LISTS && !wire->has_failed; i++) {
        for (size_t k = 0; k < lists[i]->count; k++) {
            MS_WIRE_U64(wire, &lists[i]->ids[k]);
            ms_wire_require(wire, lists[i]->ids[k] != RAFT_NONE);
        }
    }
}

static void wire_offer(struct ms_wire *wire, struct offer *offer)
{
    MS_WIRE_U64(wire, &offer->size_bytes);
    wire_header(wire, &offer->message);
    ms_wire_require(wire,
                    offer->message.type == RAFT_MSG_SNAP && offer->message.entries.count == 0);
    MS_WIRE_U64(wire, &offer->index);
    MS_WIRE_U64(wire, &offer->term);
    ms_wire_require(wire, offer->index != 0 && offer->term != 0);
    wire_conf(wire, &offer->conf);
    ms_wire_rest(wire, &offer->membership.data, &offer->membership.len_bytes);
}

size_t peer_codec_put_offer(const struct raft_message *message, uint64_t size_bytes, uint8_t *dst)
{
    const struct raft_snapshot *snapshot = message->snapshot;
    const struct snapshot_conf *membership = snapshot_conf_of(snapshot);
    struct ms_wire wire = ms_wire_writer(dst, PEER_CODEC_OFFER_BYTES_MAX);
    struct offer offer = {.size_bytes = size_bytes,
                          .message = *message,
                          .index = snapshot->index,
                          .term = snapshot->term,
                          .conf = snapshot->conf};

    assert(message->type == RAFT_MSG_SNAP && message->entries.count == 0);

    if (membership != NULL) {
        offer.membership = ms_bytes_of(membership->bytes, membership->len_bytes);
    }
    wire_offer(&wire, &offer);
    return wire.used_bytes;
}

int peer_codec_get_offer(const struct raft_alloc *alloc, const uint8_t *bytes, size_t len_bytes,
                         node_id from, node_id to, struct raft_message *out, uint64_t *size_bytes)
{
    struct ms_wire wire = ms_wire_reader(bytes, len_bytes);
    struct offer offer = {.message = {.to = to}};
    struct raft_buffer *membership = NULL;
    int rc;

    wire_offer(&wire, &offer);
    if (!ms_wire_is_complete(&wire) || offer.message.from != from) {
        return MS_EPROTO;
    }
    if (offer.membership.len_bytes > 0) {
        MS_TRY_GOTO(out, snapshot_conf_create(alloc, offer.membership.data,
                                              offer.membership.len_bytes, &membership));
    }
    MS_TRY_GOTO(out, raft_snapshot_create(alloc, offer.index, offer.term, &offer.conf, membership,
                                          &offer.message.snapshot));
    *out = offer.message;
    *size_bytes = offer.size_bytes;
out:
    raft_buffer_release(membership);
    return rc == MS_ERANGE ? MS_EPROTO : rc;
}
