#include "raftd/node/lease_relay.h"

#include <string.h>

#include "common/base/wire.h"

/* The numbers need no validation, because any value is allowed. */
static MS_WIRE_INLINE void wire_time(struct ms_wire *wire, enum peers_control kind,
                                     struct ms_lease_time *time)
{
    MS_WIRE_U64(wire, &time->request.client_id);
    MS_WIRE_U64(wire, &time->request.seq);
    MS_WIRE_U64(wire, &time->lease);
    MS_WIRE_U64(wire, &time->renewal_index);
    if (kind == PEERS_CONTROL_LEASE_TIME) {
        MS_WIRE_U64(wire, &time->remaining_ms);
    } else if (kind == PEERS_CONTROL_LEASE_RENEW) {
        MS_WIRE_U64(wire, &time->renewal_term);
    } else {
        ms_wire_padding(wire, 8);
    }
}

static void send_to_peer(const struct lease_relay *relay, node_id to, enum peers_control kind,
                         const struct ms_lease_time *time)
{
    uint8_t data[LEASE_RELAY_BYTES];
    struct ms_wire wire = ms_wire_writer(data, sizeof(data));

    wire_time(&wire, kind, (struct ms_lease_time *)time);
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
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct ms_lease_time time = {.origin = from};

    if (len_bytes != LEASE_RELAY_BYTES) {
        return MS_EPROTO;
    }
    wire_time(&wire, kind, &time);
    if (kind == PEERS_CONTROL_LEASE_TIME) {
        send_to_apid(relay, &time);
    } else {
        send_to_storaged(relay, &time);
    }
    return MS_OK;
}
