/*
 * Sends the token page (common/status/token_page.h) to all other members, again and again, so that
 * a token that is used on one member stays valid on all of them.
 *
 * Each PEERS_CONTROL_TOKENS message holds records of that page, which the receiver merges into its
 * own. Nothing is acknowledged, because the next round replaces a lost message.
 */
#ifndef METASTORE_RAFTD_REPORTS_TOKEN_GOSSIP_H
#define METASTORE_RAFTD_REPORTS_TOKEN_GOSSIP_H

#include "common/base/clock.h"
#include "common/node/conf_state.h"
#include "common/status/token_page.h"
#include "raftd/peer/peers.h"

/* Set the first four fields, and zero the rest. The pointers are borrowed. */
struct token_gossip {
    node_id self;
    const struct peers_network *network;
    struct ms_token_page *page;
    uint64_t token_ttl_ms;
    size_t cursor; /* The next slot of the current round. */
    struct ms_instant round_started;
};

/* Sends the next part of the page to the members in `conf`, if it is due. Call it on every tick. */
void token_gossip_tick(struct token_gossip *gossip, const struct ms_conf_state *conf,
                       struct ms_instant now);

/*
 * Starts a new round at once. Call it when a peer has connected, so that a member that was down
 * learns of the extensions before it serves its first request.
 */
void token_gossip_restart(struct token_gossip *gossip, const struct ms_conf_state *conf,
                          struct ms_instant now);

#endif
