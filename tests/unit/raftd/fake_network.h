/*
 * Fake peer transport that records everything a node sends.
 *
 * It implements struct peers_network and delivers nothing by itself. The test decides which peers
 * are connected.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_FAKE_NETWORK_H
#define METASTORE_TESTS_UNIT_RAFTD_FAKE_NETWORK_H

#include <criterion/criterion.h>
#include <string.h>

#include "raftd/node/node.h"
#include "tests/unit/raftd/heap_fixture.h"

#define FIXTURE_MESSAGES_MAX 4096
#define FIXTURE_MEMBERS_MAX  8

struct fake_control {
    node_id to;
    enum peers_control kind;
    size_t len_bytes;
    uint8_t data[PEERS_CONTROL_BYTES_MAX];
};

/*
 * One event that the node sent during a snapshot transfer: an offer to send a snapshot, a protocol
 * frame, or an abort.
 */
struct fake_transfer {
    peers_transfer transfer;
    /*
     * If the event is a snapshot offer, this message has type MsgSnap and holds one reference to
     * the snapshot.
     */
    struct raft_message offer;
    uint64_t size_bytes; /* If the event is a snapshot offer, the size of the snapshot. */
    bool aborted;        /* True if the event is an abort. */
    /*
     * A copy of the frame, with frame.data set to NULL. The data is not kept, because all its bytes
     * had the same value, which is stored in `fill`.
     */
    struct peers_snapshot_frame frame;
    uint8_t fill;
};

/* The recorded output of one node. */
struct fake_network {
    node_id self;
    struct raft_message messages[FIXTURE_MESSAGES_MAX];
    size_t message_count;
    struct fake_control controls[64];
    size_t control_count;
    /* The latest health report to each node. `controls` omits these periodic messages. */
    struct fake_control reports[FIXTURE_MEMBERS_MAX];
    uint32_t round_trip_us[FIXTURE_MEMBERS_MAX];
    uint64_t in_flight_limit[FIXTURE_MEMBERS_MAX];
    struct peers_transit transit[FIXTURE_MEMBERS_MAX];
    bool is_remote[FIXTURE_MEMBERS_MAX];
    struct peers_activity activity[FIXTURE_MEMBERS_MAX]; /* Set by the test. */
    struct fake_transfer transfers[64];
    size_t transfer_count;
    peers_transfer last_transfer;
    bool connected[FIXTURE_MEMBERS_MAX];                        /* Indexed by node id. */
    char connected_url[FIXTURE_MEMBERS_MAX][MS_PEER_URL_BYTES]; /* Set by the test. */
    size_t member_count;
    struct peers_member members[FIXTURE_MEMBERS_MAX];
};

/* Records a Raft message. Returns MS_EPEER if the peer is not connected. */
static inline int network_send(struct peers *peers, struct raft_message *message)
{
    struct fake_network *network = (struct fake_network *)peers;

    cr_assert(message->to < FIXTURE_MEMBERS_MAX);
    if (!network->connected[message->to]) {
        return MS_EPEER;
    }
    cr_assert(network->message_count < FIXTURE_MESSAGES_MAX);
    raft_message_take(&network->messages[network->message_count++], message);
    return MS_OK;
}

/* Records a control message. Returns MS_EPEER if the peer is not connected. */
static inline int network_send_control(struct peers *peers, node_id to, enum peers_control kind,
                                       const uint8_t *data, size_t len_bytes)
{
    struct fake_network *network = (struct fake_network *)peers;
    struct fake_control *control = &network->controls[network->control_count];

    cr_assert(to < FIXTURE_MEMBERS_MAX);
    if (!network->connected[to]) {
        return MS_EPEER;
    }
    if (kind == PEERS_CONTROL_TIMELINE) {
        return MS_OK; /* It follows the real clock, and would make the tests unrepeatable. */
    }
    if (kind == PEERS_CONTROL_HEALTH_REPORT) {
        control = &network->reports[to];
    } else {
        cr_assert(network->control_count <
                  sizeof(network->controls) / sizeof(network->controls[0]));
        network->control_count++;
    }
    *control = (struct fake_control){.to = to, .kind = kind, .len_bytes = len_bytes};
    if (len_bytes > 0) {
        memcpy(control->data, data, len_bytes);
    }
    return MS_OK;
}

/* Does nothing, because the test delivers the messages. */
static inline void network_flush(struct peers *peers)
{
    (void)peers;
}

/* Returns true if the test has marked the peer as connected. */
static inline bool network_is_connected(const struct peers *peers, node_id peer)
{
    const struct fake_network *network = (const struct fake_network *)peers;

    return peer < FIXTURE_MEMBERS_MAX && network->connected[peer];
}

/* Returns the round-trip time that the test has set for the peer. */
static inline uint32_t network_round_trip_us(const struct peers *peers, node_id peer)
{
    const struct fake_network *network = (const struct fake_network *)peers;

    return peer < FIXTURE_MEMBERS_MAX ? network->round_trip_us[peer] : 0;
}

/* Records whether the peer is in another zone. */
static inline void network_set_remote(struct peers *peers, node_id peer, bool is_remote)
{
    if (peer < FIXTURE_MEMBERS_MAX) {
        ((struct fake_network *)peers)->is_remote[peer] = is_remote;
    }
}

/* Returns the limit that the test has set for the peer. 0 keeps the core's own limit. */
static inline uint64_t network_in_flight_limit(const struct peers *peers, node_id peer)
{
    const struct fake_network *network = (const struct fake_network *)peers;

    return peer < FIXTURE_MEMBERS_MAX ? network->in_flight_limit[peer] : 0;
}

/* Returns the progress that the test has set for the peer. */
static inline struct peers_transit network_poll_transit(struct peers *peers, node_id peer)
{
    const struct peers_transit none = {0};

    return peer < FIXTURE_MEMBERS_MAX ? ((struct fake_network *)peers)->transit[peer] : none;
}

/* Returns the activity that the test has set for the peer. */
static inline struct peers_activity network_poll_activity(struct peers *peers, node_id peer)
{
    const struct peers_activity none = {0};

    return peer < FIXTURE_MEMBERS_MAX ? ((struct fake_network *)peers)->activity[peer] : none;
}

static inline const char *network_connected_url(const struct peers *peers, node_id peer)
{
    return peer < FIXTURE_MEMBERS_MAX ? ((const struct fake_network *)peers)->connected_url[peer]
                                      : "";
}

/* Records the list of members to dial. */
static inline int network_set_members(struct peers *peers, const struct peers_member *members,
                                      size_t count, struct ms_err *err)
{
    struct fake_network *network = (struct fake_network *)peers;

    (void)err;
    cr_assert(count <= FIXTURE_MEMBERS_MAX);
    network->member_count = count;
    memcpy(network->members, members, count * sizeof(members[0]));
    return MS_OK;
}

/*
 * Does nothing, because the fake network has no real connections whose peers could be checked
 * again.
 */
static inline void network_revalidate(struct peers *peers)
{
    (void)peers;
}

/* Appends an empty event record for the given snapshot transfer, and returns the record. */
static inline struct fake_transfer *network_transfer(struct peers *peers, peers_transfer transfer)
{
    struct fake_network *network = (struct fake_network *)peers;
    struct fake_transfer *event = &network->transfers[network->transfer_count];

    cr_assert(network->transfer_count < sizeof(network->transfers) / sizeof(network->transfers[0]));
    network->transfer_count++;
    *event = (struct fake_transfer){.transfer = transfer};
    return event;
}

/* Records a snapshot offer and assigns its transfer id. */
static inline int network_snapshot_offer(struct peers *peers, const struct raft_message *message,
                                         uint64_t size_bytes, peers_transfer *out)
{
    struct fake_network *network = (struct fake_network *)peers;
    struct fake_transfer *event;

    if (!network->connected[message->to]) {
        return MS_EPEER;
    }
    *out = network->self * 1000 + ++network->last_transfer;
    event = network_transfer(peers, *out);
    event->offer = *message;
    event->offer.snapshot = raft_snapshot_ref(message->snapshot);
    event->size_bytes = size_bytes;
    return MS_OK;
}

/* Records a snapshot frame. Only the first data byte is kept. */
static inline void network_snapshot_put(struct peers *peers, peers_transfer transfer,
                                        const struct peers_snapshot_frame *frame)
{
    struct fake_transfer *event = network_transfer(peers, transfer);

    event->frame = *frame;
    event->frame.data = NULL;
    event->fill = frame->len_bytes > 0 ? frame->data[0] : 0;
}

/* Records that the node aborted a snapshot transfer. */
static inline void network_snapshot_abort(struct peers *peers, peers_transfer transfer)
{
    network_transfer(peers, transfer)->aborted = true;
}

/* Discards everything that was recorded. */
static inline void network_clear(struct fake_network *network)
{
    for (size_t i = 0; i < network->transfer_count; i++) {
        raft_snapshot_release(network->transfers[i].offer.snapshot);
    }
    network->transfer_count = 0;
    for (size_t i = 0; i < network->message_count; i++) {
        raft_message_release(&heap, &network->messages[i]);
    }
    network->message_count = 0;
    network->control_count = 0;
}

/* Returns the peers_network interface of the fake. */
static inline struct peers_network network_calls(struct fake_network *network)
{
    return (struct peers_network){.send = network_send,
                                  .send_control = network_send_control,
                                  .flush = network_flush,
                                  .is_connected = network_is_connected,
                                  .round_trip_us = network_round_trip_us,
                                  .set_remote = network_set_remote,
                                  .in_flight_limit = network_in_flight_limit,
                                  .poll_transit = network_poll_transit,
                                  .poll_activity = network_poll_activity,
                                  .connected_url = network_connected_url,
                                  .set_members = network_set_members,
                                  .revalidate = network_revalidate,
                                  .snapshot_offer = network_snapshot_offer,
                                  .snapshot_put = network_snapshot_put,
                                  .snapshot_abort = network_snapshot_abort,
                                  .peers = (struct peers *)network};
}

#endif
