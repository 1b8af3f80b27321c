/*
 * Address book: tracks the peer URLs and client URLs that members advertise. It combines these URLs
 * with the membership to produce the list of members that the peer transport connects to.
 *
 * The membership alone is not enough, for three reasons:
 *
 *   - A lagging or new member must respond to a leader that is not yet in its membership.
 *   - A member might no longer use the URL that the membership records. If a majority has moved,
 *     only --initial-cluster or --cluster can say where.
 *   - Client URLs are known only to the member itself.
 *
 * After `member update`, a member is dialed at its new and its previous URL until it has responded
 * at the new one. The leader then retires the previous URL, which no list or gossip brings back,
 * because the member may have left a copy of its data there.
 */
#ifndef METASTORE_RAFTD_REPORTS_ADDRESS_BOOK_H
#define METASTORE_RAFTD_REPORTS_ADDRESS_BOOK_H

#include "raftd/member/admission.h"
#include "raftd/reports/status_writer.h"

/* The peer URL, client URLs and name that a member advertised for itself. */
struct member_address {
    node_id id; /* 0 if the slot is unused. */
    /*
     * Log index of the member's cluster configuration at the time that the member sent this
     * address.
     */
    raft_index conf_index;
    char url[MS_PEER_URL_BYTES];
    char client_urls[MS_CLIENT_URLS_BYTES];
    char name[MS_MEMBER_NAME_BYTES];
};

struct address_book {
    const struct ms_config *config;
    const struct peers_network *network;
    /* Provides this node's id and URL, and the list of cluster members. */
    const struct admission *admission;
    char client_urls[MS_CLIENT_URLS_BYTES]; /* This node's client URLs. */
    char name[MS_MEMBER_NAME_BYTES];        /* This node's name, or empty. */
    struct member_address addresses[MS_STATUS_MEMBERS_MAX];
    char candidates[MS_CONFIG_CLUSTER_BYTES]; /* See struct peers_member. */
    char reached_url[MS_PEER_URL_BYTES]; /* Where a peer has last said that it reaches this node. */
    /* Time at which this node next tells the other members about changed peer URLs (gossip). */
    struct ms_instant gossip_at;
};

/* Initializes an empty address book. config, network and admission must outlive it. */
void address_book_init(struct address_book *book, const struct ms_config *config,
                       const struct peers_network *network, const struct admission *admission);

/*
 * Updates the address book after the membership or an address has changed. Drops the addresses of
 * former members, tells the peer transport which members to connect to, and passes the advertised
 * client URLs to the status page. conf_index is the log index of this node's cluster configuration.
 */
void address_book_update(struct address_book *book, raft_index conf_index,
                         struct status_writer *status_writer);

/* Makes `conf` the member list for MS_MEMBER(). address_book_update() also does this. */
void address_book_name_members(struct address_book *book, const struct ms_conf_state *conf);

/* Returns the client URLs that a member advertised, or "" if they are unknown. */
const char *address_book_client_urls(struct address_book *book, node_id id);

/*
 * Sends this node's peer URL, its client URLs and the log index of its cluster configuration to a
 * newly connected peer.
 */
void address_book_advertise(const struct address_book *book, node_id peer, raft_index conf_index);

/* Records how new an admitted non-member's membership is, which its address might not say. */
void address_book_handle_hello(struct address_book *book, const struct peers_hello *hello);

/*
 * Records the addresses that a peer advertised. An unconfirmed peer may be a copy of the member, so
 * it supplies only a fallback URL, and only if it is new or has a newer membership. A joining node
 * has no membership to go by, and accepts everything. Returns MS_EPROTO if the message is
 * malformed, or MS_EDROPPED if it is ignored or the address book is full.
 */
int address_book_handle_address(struct address_book *book, node_id from, const uint8_t *data,
                                size_t len_bytes, bool is_confirmed);

/*
 * Tells the other members about any member that has moved to a new peer URL. Sends at most once per
 * election timeout. Call this function on every tick.
 */
void address_book_send_gossip(struct address_book *book, struct ms_instant now);

/*
 * Handles address gossip, in which a peer reports the address of another member, and records that
 * address. Returns MS_EPROTO if the message is malformed. Returns MS_EDROPPED if the reported
 * member is already connected or the address book is full.
 */
int address_book_handle_gossip(struct address_book *book, const uint8_t *data, size_t len_bytes);

/*
 * Returns true if this node is connected to a member at one of these URLs. For this node itself, a
 * peer must have said so.
 */
bool address_book_responds_at(const struct address_book *book, node_id id, const char *urls);

/* Handles a PEERS_CONTROL_REACHED message. Returns MS_EPROTO if it is malformed. */
int address_book_handle_reached(struct address_book *book, const uint8_t *data, size_t len_bytes);

/* Returns the name that a member advertised, or "". */
const char *address_book_name(struct address_book *book, node_id id);

/*
 * Handles a PEERS_CONTROL_NAME message. Returns MS_EPROTO if it is malformed, or MS_EDROPPED if the
 * address book is full.
 */
int address_book_handle_name(struct address_book *book, node_id from, const uint8_t *data,
                             size_t len_bytes);

#endif
