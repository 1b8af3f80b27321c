/*
 * Each node sends a PEERS_CONTROL_ADDRESS control message on every new connection. Its conf_index
 * is that of the sender's membership, or 0 if that membership has another peer URL for the sender.
 *
 * A node that has a name first sends it in a PEERS_CONTROL_NAME message, which holds only the name.
 *
 * If two members both move to new peer URLs, each knows only the other's old URL, so a third node
 * must pass on the new URLs. A node that is connected to a moved member therefore sends a
 * PEERS_CONTROL_ADDRESS_GOSSIP control message to all other members, once per election timeout.
 *
 * A node cannot know whether its own URL works, so each new connection also carries the URL that
 * was dialed, in a PEERS_CONTROL_REACHED message.
 */
#include "raftd/reports/address_book.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/wire.h"
#include "common/config/client_urls.h"
#include "common/config/initial_cluster.h"
#include "common/status/member_names.h"

void address_book_init(struct address_book *book, const struct ms_config *config,
                       const struct peers_network *network, const struct admission *admission)
{
    *book = (struct address_book){.config = config, .network = network, .admission = admission};
    ms_client_urls_of(config, book->client_urls);
    (void)snprintf(book->name, sizeof(book->name), "%s", ms_config_name(config));
}

static struct member_address *find_address(struct address_book *book, node_id id)
{
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        if (book->addresses[i].id == id) {
            return &book->addresses[i];
        }
    }
    return NULL;
}

/*
 * Returns the address slot of a member, allocating an empty slot if needed. Returns NULL if all
 * slots are in use.
 */
static struct member_address *address_for(struct address_book *book, node_id id)
{
    struct member_address *address = find_address(book, id);

    if (address == NULL) {
        address = find_address(book, 0);
        if (address != NULL) {
            *address = (struct member_address){.id = id};
        }
    }
    return address;
}

/*
 * Adds the URL that a member advertised to `contacts`, the list of members to dial. Returns the new
 * length of the list.
 *
 * If the member is already listed, is_newer decides how the URL is used. is_newer is true if the
 * member has a newer cluster configuration than this node. The URL then replaces the listed URL.
 * Otherwise it becomes the member's fallback URL.
 */
static size_t merge_address(const struct member_address *address, bool is_newer,
                            struct peers_member *contacts, size_t count)
{
    struct peers_member *contact = contacts;

    while (contact < contacts + count && contact->id != address->id) {
        contact++;
    }
    if (contact == contacts + ADMISSION_CONTACTS_MAX || address->url[0] == '\0') {
        return count;
    }
    if (contact == contacts + count) {
        *contact = (struct peers_member){.id = address->id};
        is_newer = true;
        count++;
    }
    if (is_newer) {
        memcpy(contact->url, address->url, sizeof(contact->url));
    } else if (strcmp(contact->url, address->url) != 0) {
        memcpy(contact->fallback_url, address->url, sizeof(contact->fallback_url));
    }
    return count;
}

/*
 * Makes the URL that --initial-cluster lists under a member's name its fallback URL. Unlike a
 * process's own claim, the list cannot come from a copy. If it agrees with the membership, the URL
 * of the first start is no longer tried, because a member that moved may have left a copy there.
 */
static void merge_listed_url(const struct address_book *book, struct peers_member *contact)
{
    const struct ms_conf_member *member = membership_find(&book->admission->conf, contact->id);
    char urls[MS_PEER_URL_BYTES];

    if (member == NULL || !ms_initial_cluster_urls(book->config, member->name, urls)) {
        return;
    }
    if (!ms_peer_urls_overlap(urls, member->peer_url)) {
        ms_peer_urls_at(urls, 0, contact->fallback_url);
    } else if (!admission_is_joining(book->admission)) {
        ms_peer_urls_at(member->peer_url, 1, contact->fallback_url);
    }
}

/* Returns true if `urls` overlap with a former address at which the member must not be dialed. */
static bool is_retired(const struct ms_conf_member *member, const char *urls)
{
    char known[MS_PEER_URL_BYTES];

    ms_conf_member_known_urls(member, known);
    return auto_codec_lists(member->former_urls, urls) && !ms_peer_urls_overlap(urls, known) &&
           !ms_peer_urls_overlap(urls, member->peer_url);
}

static bool is_retired_by_any(const struct ms_conf_state *conf, const char *urls)
{
    for (uint32_t i = 0; i < conf->member_count; i++) {
        if (is_retired(&conf->members[i], urls)) {
            return true;
        }
    }
    return false;
}

/* Drops a contact's retired URLs, and adds its previous one while it is moving. */
static void follow_move(const struct address_book *book, struct peers_member *contact)
{
    const struct ms_conf_member *member = membership_find(&book->admission->conf, contact->id);
    const char *connected = book->network->connected_url(book->network->peers, contact->id);
    char previous[MS_PEER_URL_BYTES];

    if (member == NULL) {
        return;
    }
    contact->is_moving = (member->flags & MS_CONF_MOVING) != 0;
    if (contact->is_moving) {
        const bool is_elsewhere = connected[0] != '\0' && strcmp(connected, contact->url) != 0;

        ms_conf_member_known_urls(member, previous);
        ms_peer_urls_at(is_elsewhere ? connected : previous, 0, contact->fallback_url);
    } else if (is_retired(member, contact->fallback_url)) {
        ms_peer_urls_at(member->peer_url, 1, contact->fallback_url);
    }
}

/* Copies the URLs at `position` in the list of the current options, whichever kind it is. */
static bool listed_at(const struct ms_config *config, size_t position,
                      char dst[static MS_PEER_URL_BYTES])
{
    struct ms_config_member member;

    if (config->finds_id) {
        return ms_initial_cluster_urls_at(config, position, dst);
    }
    if (ms_config_member_at(config, position, &member) != MS_OK) {
        return false;
    }
    memcpy(dst, member.peer_urls, sizeof(member.peer_urls));
    return true;
}

static bool is_listed(const struct ms_config *config, const char *peer_urls)
{
    char urls[MS_PEER_URL_BYTES];

    for (size_t i = 0; listed_at(config, i, urls); i++) {
        if (ms_peer_urls_overlap(urls, peer_urls)) {
            return true;
        }
    }
    return false;
}

/* Whether, by the list, exactly half of the voters have moved, so that neither half is a quorum. */
static bool has_half_moved(const struct address_book *book)
{
    const struct ms_conf_state *conf = &book->admission->conf;
    size_t stayed = 0;
    size_t moved = 0;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        if ((conf->members[i].flags & MS_CONF_VOTER) != 0) {
            const bool has_stayed = is_listed(book->config, conf->members[i].peer_url);

            stayed += has_stayed;
            moved += !has_stayed;
        }
    }
    return stayed == moved;
}

/*
 * Returns all other listed URLs if this node has moved, and otherwise NULL. The list need not say
 * whose they are, because ids differ from positions after a replacement, and names can change. If
 * a majority has moved, it finds itself this way. A node that has stayed tries them only if no
 * quorum can form without that, since a former member's URL could lead to a copy.
 */
static const char *list_candidates(struct address_book *book)
{
    const struct ms_conf_member *self =
        membership_find(&book->admission->conf, book->admission->self);
    char own[MS_PEER_URL_BYTES];
    char urls[MS_PEER_URL_BYTES];
    size_t used = 0;
    bool has_stayed;

    if (!ms_initial_cluster_urls(book->config, book->name, own)) {
        memcpy(own, book->admission->own_url, sizeof(own));
    }
    if (self == NULL || admission_is_joining(book->admission)) {
        return NULL;
    }
    ms_conf_member_known_urls(self, urls);
    has_stayed = ms_peer_urls_overlap(own, self->peer_url) || ms_peer_urls_overlap(own, urls);
    if (has_stayed && !has_half_moved(book)) {
        return NULL;
    }
    /* The URLs fit, because they are part of an option of the same size. */
    for (size_t i = 0; listed_at(book->config, i, urls); i++) {
        if (!ms_peer_urls_overlap(urls, own) &&
            !(has_stayed && is_retired_by_any(&book->admission->conf, urls))) {
            used += (size_t)snprintf(book->candidates + used, sizeof(book->candidates) - used,
                                     "%s%s", used > 0 ? " " : "", urls);
        }
    }
    return used > 0 ? book->candidates : NULL;
}

void address_book_name_members(struct address_book *book, const struct ms_conf_state *conf)
{
    ms_member_names_begin();
    for (uint32_t i = 0; i < conf->member_count; i++) {
        const struct ms_conf_member *member = &conf->members[i];
        const char *name =
            member->name[0] != '\0' ? member->name : address_book_name(book, member->id);

        /* A member that has started without a name does not get one from --initial-cluster. */
        ms_member_names_add(member->id, ms_bytes_of_text(name),
                            member->client_urls[0] == '\0' ? member->peer_url : "");
    }
}

void address_book_update(struct address_book *book, raft_index conf_index,
                         struct status_writer *status_writer)
{
    const struct peers_network *network = book->network;
    struct peers_member contacts[ADMISSION_CONTACTS_MAX];
    size_t count = admission_contacts(book->admission, contacts);
    const char *candidates = list_candidates(book);
    struct ms_err err;

    for (size_t i = 0; i < count; i++) {
        contacts[i].candidates = candidates;
        merge_listed_url(book, &contacts[i]);
    }
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        struct member_address *address = &book->addresses[i];
        const bool is_newer = address->conf_index > conf_index;

        /*
         * Look up the member in admission->conf instead of the applied membership. During
         * bootstrap, the applied membership still lacks some of the initial members, whereas
         * admission->conf lists them all.
         */
        if (address->id != 0 &&
            (is_newer || membership_find(&book->admission->conf, address->id) != NULL)) {
            count = merge_address(address, is_newer, contacts, count);
            status_writer_set_fallbacks(status_writer, address->id, address->client_urls,
                                        address->name);
        } else {
            address->id = 0;
        }
    }
    for (size_t i = 0; i < count; i++) {
        follow_move(book, &contacts[i]);
    }
    status_writer_set_fallbacks(status_writer, book->admission->self, book->client_urls,
                                book->name);
    address_book_name_members(book, &book->admission->conf);
    if (network->set_members(network->peers, contacts, count, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot set up the connection to a member", &err);
    }
}

const char *address_book_client_urls(struct address_book *book, node_id id)
{
    const struct member_address *address = find_address(book, id);

    if (id == book->admission->self) {
        return book->client_urls;
    }
    return address != NULL ? address->client_urls : "";
}

const char *address_book_name(struct address_book *book, node_id id)
{
    const struct member_address *address = find_address(book, id);

    if (id == book->admission->self) {
        return book->name;
    }
    return address != NULL ? address->name : "";
}

static void wire_address(struct ms_wire *wire, struct member_address *address)
{
    const char *url = address->url;

    MS_WIRE_U64(wire, &address->conf_index);
    /* The peer URL ends at a zero byte, or at the end of the message. */
    if (wire->is_reader) {
        url = (const char *)wire->input + wire->used_bytes;
    }
    ms_wire_text(wire, address->url, sizeof(address->url), strnlen(url, ms_wire_left_bytes(wire)));
    if (ms_wire_left_bytes(wire) > 0) {
        ms_wire_constant(wire, 0, 1);
        ms_wire_text_rest(wire, address->client_urls, sizeof(address->client_urls));
    }
    ms_wire_require(wire,
                    address->url[0] != '\0' && member_context_is_text(address->client_urls, false));
}

static void wire_gossip(struct ms_wire *wire, struct member_address *address)
{
    MS_WIRE_U64(wire, &address->id);
    ms_wire_text_rest(wire, address->url, sizeof(address->url));
    ms_wire_require(wire, address->url[0] != '\0' && member_context_is_text(address->url, false));
}

void address_book_advertise(const struct address_book *book, node_id peer, raft_index conf_index)
{
    const struct ms_conf_member *self =
        membership_find(&book->admission->conf, book->admission->self);
    uint8_t control[sizeof(conf_index) + MS_PEER_URL_BYTES + MS_CLIENT_URLS_BYTES];
    struct ms_wire wire = ms_wire_writer(control, sizeof(control));
    const char *reached = book->network->connected_url(book->network->peers, peer);
    struct member_address own = {.conf_index = conf_index};

    admission_advertised_url(book->admission, own.url);
    memcpy(own.client_urls, book->client_urls, strlen(book->client_urls));
    if (self != NULL && !ms_peer_urls_overlap(own.url, self->peer_url)) {
        own.conf_index = 0; /* This may be a copy, which must not pass for a moved member. */
    }
    wire_address(&wire, &own);
    /*
     * Ignore a send failure. If the connection's buffer cannot hold this message, it cannot hold
     * Raft messages either, and the connection will be closed.
     */
    if (book->name[0] != '\0') {
        (void)peers_network_send_control(book->network, peer, PEERS_CONTROL_NAME,
                                         (const uint8_t *)book->name, strlen(book->name));
    }
    (void)peers_network_send_control(book->network, peer, PEERS_CONTROL_ADDRESS, control,
                                     wire.used_bytes);
    if (reached[0] != '\0') {
        (void)peers_network_send_control(book->network, peer, PEERS_CONTROL_REACHED,
                                         (const uint8_t *)reached, strlen(reached));
    }
}

int address_book_handle_reached(struct address_book *book, const uint8_t *data, size_t len_bytes)
{
    const struct ms_conf_member *self =
        membership_find(&book->admission->conf, book->admission->self);
    char known[MS_PEER_URL_BYTES] = "";
    struct ms_peer_url url;

    if (ms_peer_url_parse((const char *)data, len_bytes, &url) != MS_OK) {
        return MS_EPROTO;
    }
    if (self != NULL) {
        ms_conf_member_known_urls(self, known);
    }
    /* A peer that still uses the old URL must not undo the news of another. */
    if (book->reached_url[0] == '\0' || !ms_peer_urls_overlap(url.text, known)) {
        memcpy(book->reached_url, url.text, sizeof(book->reached_url));
    }
    return MS_OK;
}

bool address_book_responds_at(const struct address_book *book, node_id id, const char *urls)
{
    return ms_peer_urls_overlap(id == book->admission->self
                                    ? book->reached_url
                                    : book->network->connected_url(book->network->peers, id),
                                urls);
}

int address_book_handle_address(struct address_book *book, node_id from, const uint8_t *data,
                                size_t len_bytes, bool is_confirmed)
{
    const struct ms_conf_member *member = membership_find(&book->admission->conf, from);
    const bool may_be_copy = !is_confirmed && !admission_is_joining(book->admission);
    struct member_address *address;
    struct member_address advertised = {.id = from};
    struct ms_wire wire = ms_wire_reader(data, len_bytes);

    wire_address(&wire, &advertised);
    if (!ms_wire_is_complete(&wire)) {
        return MS_EPROTO;
    }
    if (may_be_copy && member != NULL && member->data_id != 0 &&
        advertised.conf_index <= book->admission->conf_index) {
        return MS_EDROPPED;
    }
    address = address_for(book, from);
    if (address == NULL) {
        /*
         * Drop the address, because all address slots are in use. A later membership change frees
         * the slots of former members.
         */
        return MS_EDROPPED;
    }
    memcpy(address->url, advertised.url, sizeof(address->url));
    if (!may_be_copy) {
        address->conf_index = MAX(member == NULL ? address->conf_index : 0, advertised.conf_index);
        memcpy(address->client_urls, advertised.client_urls, sizeof(address->client_urls));
    }
    return MS_OK;
}

void address_book_handle_hello(struct address_book *book, const struct peers_hello *hello)
{
    struct member_address *address;

    if (membership_find(&book->admission->conf, hello->from) == NULL &&
        (address = address_for(book, hello->from)) != NULL) {
        address->conf_index = hello->conf_index;
    }
}

int address_book_handle_name(struct address_book *book, node_id from, const uint8_t *data,
                             size_t len_bytes)
{
    struct member_address *address;

    if (!ms_member_name_is_valid((const char *)data, len_bytes)) {
        return MS_EPROTO;
    }
    address = address_for(book, from);
    if (address == NULL) {
        return MS_EDROPPED;
    }
    memset(address->name, 0, sizeof(address->name));
    memcpy(address->name, data, len_bytes);
    return MS_OK;
}

/* ---- address gossip ---- */

static void broadcast_address(struct address_book *book, const struct member_address *address)
{
    const struct ms_conf_state *conf = &book->admission->conf;
    uint8_t control[sizeof(address->id) + sizeof(address->url)];
    struct ms_wire wire = ms_wire_writer(control, sizeof(control));

    wire_gossip(&wire, (struct member_address *)address);
    for (uint32_t i = 0; i < conf->member_count; i++) {
        const node_id to = conf->members[i].id;

        if (to != book->admission->self && to != address->id) {
            /* If sending fails, the address is sent again after the next election timeout. */
            (void)peers_network_send_control(book->network, to, PEERS_CONTROL_ADDRESS_GOSSIP,
                                             control, wire.used_bytes);
        }
    }
}

void address_book_send_gossip(struct address_book *book, struct ms_instant now)
{
    const struct ms_conf_state *conf = &book->admission->conf;

    if (now.ns < book->gossip_at.ns) {
        return;
    }
    book->gossip_at = ms_clock_add_ms(now, book->admission->election_timeout_ms);
    for (uint32_t i = 0; i < conf->member_count; i++) {
        const struct member_address *address = find_address(book, conf->members[i].id);

        /*
         * Broadcast a member's address only while this node is connected to that member. Otherwise
         * the address might be stale, and the other members might replace a correct address with
         * it.
         */
        if (address != NULL && address->url[0] != '\0' &&
            !ms_peer_urls_overlap(address->url, conf->members[i].peer_url) &&
            peers_network_is_connected(book->network, address->id)) {
            broadcast_address(book, address);
        }
    }
}

int address_book_handle_gossip(struct address_book *book, const uint8_t *data, size_t len_bytes)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct member_address moved = {0};
    struct member_address *address;

    wire_gossip(&wire, &moved);
    if (!ms_wire_is_complete(&wire)) {
        return MS_EPROTO;
    }
    if (moved.id == book->admission->self || peers_network_is_connected(book->network, moved.id)) {
        return MS_EDROPPED;
    }
    address = address_for(book, moved.id);
    if (address == NULL) {
        return MS_EDROPPED;
    }
    memcpy(address->url, moved.url, strlen(moved.url) + 1);
    return MS_OK;
}
