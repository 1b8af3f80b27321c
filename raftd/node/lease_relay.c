/*
 * The peer messages about leases consist of five little-endian numbers. The numbers need no
 * validation, because any value is allowed.
 *
 *   offset  size  field of struct ms_lease_time
 *     0      8    request.client_id
 *     8      8    request.seq
 *    16      8    lease
 *    24      8    renewal_index
 *    32      8    remaining_ms in LEASE_TIME, renewal_term in LEASE_RENEW, 0 in LEASE_QUERY
 */
#include "raftd/node/lease_relay.h"

#include <string.h>

#include "common/base/le.h"

static void send_to_peer(const struct lease_relay *relay, node_id to, enum peers_control kind,
                         const struct ms_lease_time *time)
{
    uint8_t data[LEASE_RELAY_BYTES];

    ms_le_put_u64(data, time->request.client_id);
    ms_le_put_u64(data + 8, time->request.seq);
    ms_le_put_u64(data + 16, time->lease);
    ms_le_put_u64(data + 24, time->renewal_index);
    ms_le_put_u64(data + 32,
                  kind == PEERS_CONTROL_LEASE_TIME ? time->remaining_ms : time->renewal_term);
    (void)peers_network_send_control(&relay->env->options.network, to, kind, data, sizeof(data));
}

static void send_to_storaged(const struct lease_relay *relay, const struct ms_lease_time *time)
{
    if (relay->env->basic.state == RAFT_STATE_LEADER && relay->apply->have_state) {
        (void)ms_link_send(&relay->apply->link, MS_IPC_LEASE_MEASURE, time);
    }
}

static void send_to_apid(const struct lease_relay *relay, const struct ms_lease_time *time)
{
    for (size_t i = 0; i < MS_API_WORKERS_MAX; i++) {
        struct ms_link *link = &relay->api->slots[i].link;

        if (ms_link_is_open(link) && link->info.peer_incarnation_id == time->request.client_id) {
            (void)ms_link_send(link, MS_IPC_LEASE_TIME, time);
        }
    }
}

void lease_relay_handle_ipc(const struct lease_relay *relay, const struct ms_ipc_message *message)
{
    const node_id self = relay->env->config.id;
    struct ms_lease_time time;

    memcpy(&time, message->body, sizeof(time));
    if (!raftd_has_core(relay->env)) {
        return;
    }
    if (message->type == MS_IPC_LEASE_ASK && relay->env->basic.lead == self) {
        time.origin = self;
        send_to_storaged(relay, &time);
    } else if (message->type == MS_IPC_LEASE_ASK && relay->env->basic.lead != 0) {
        send_to_peer(relay, relay->env->basic.lead,
                     time.renewal_term != 0 ? PEERS_CONTROL_LEASE_RENEW : PEERS_CONTROL_LEASE_QUERY,
                     &time);
    } else if (message->type == MS_IPC_LEASE_MEASURED && time.origin == self) {
        send_to_apid(relay, &time);
    } else if (message->type == MS_IPC_LEASE_MEASURED) {
        send_to_peer(relay, time.origin, PEERS_CONTROL_LEASE_TIME, &time);
    }
}

int lease_relay_handle_control(const struct lease_relay *relay, node_id from,
                               enum peers_control kind, const uint8_t *data, size_t len_bytes)
{
    struct ms_lease_time time;

    if (len_bytes != LEASE_RELAY_BYTES) {
        return MS_EPROTO;
    }
    time = (struct ms_lease_time){
        .request = {.client_id = ms_le_get_u64(data), .seq = ms_le_get_u64(data + 8)},
        .origin = from,
        .lease = ms_le_get_u64(data + 16),
        .renewal_index = ms_le_get_u64(data + 24)};
    if (kind == PEERS_CONTROL_LEASE_TIME) {
        time.remaining_ms = ms_le_get_u64(data + 32);
        send_to_apid(relay, &time);
    } else {
        time.renewal_term = kind == PEERS_CONTROL_LEASE_RENEW ? ms_le_get_u64(data + 32) : 0;
        send_to_storaged(relay, &time);
    }
    return MS_OK;
}
