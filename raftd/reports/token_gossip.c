#include "raftd/reports/token_gossip.h"

/* Keeps a large page from delaying heartbeats, which use the same connections. */
#define MESSAGES_PER_TICK 32

static void send_part(struct token_gossip *gossip, const struct ms_conf_state *conf)
{
    const uint64_t now_ms = ms_clock_wall_ms();
    uint8_t records[PEERS_CONTROL_BYTES_MAX];

    for (int sent = 0; sent < MESSAGES_PER_TICK && gossip->cursor < MS_TOKEN_SLOTS; sent++) {
        const size_t len_bytes =
            ms_token_page_export(gossip->page, now_ms, &gossip->cursor, records, sizeof(records));

        for (size_t i = 0; len_bytes > 0 && i < conf->member_count; i++) {
            if (conf->members[i].id != gossip->self) {
                (void)peers_network_send_control(gossip->network, conf->members[i].id,
                                                 PEERS_CONTROL_TOKENS, records, len_bytes);
            }
        }
    }
}

void token_gossip_restart(struct token_gossip *gossip, const struct ms_conf_state *conf,
                          struct ms_instant now)
{
    gossip->cursor = 0;
    gossip->round_started = now;
    send_part(gossip, conf);
}

void token_gossip_tick(struct token_gossip *gossip, const struct ms_conf_state *conf,
                       struct ms_instant now)
{
    if (gossip->cursor < MS_TOKEN_SLOTS) {
        send_part(gossip, conf);
    } else if (ms_clock_elapsed_ms(gossip->round_started, now) >=
               ms_token_margin_ms(gossip->token_ttl_ms) / 2) {
        token_gossip_restart(gossip, conf, now);
    }
}
