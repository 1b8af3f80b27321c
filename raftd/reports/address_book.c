/*
 * Each node sends a PEERS_CONTROL_ADDRESS control message on every new connection:
 *
 *   offset size (little-endian)
 *        0    8  conf_index of the sender's membership, or 0 if that has another peer URL
 *        8    .  peer URL, a zero byte, client URLs
 *
 * A node that has a name first sends it in a PEERS_CONTROL_NAME message, which holds only the name.
 *
 * If two members both move to new peer URLs, each knows only the other's old URL, so a third node
 * must pass on the new URLs. A node that is connected to a moved member therefore sends a
 * PEERS_CONTROL_ADDRESS_GOSSIP control message to all other members, once per election timeout:
 *
 *        0    8  id of the moved member
 *        8    .  peer URL of the moved member
 */
#include "raftd/reports/address_book.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/le.h"
#include "common/base/log.h"
#include "common/config/client_urls.h"

#define ADDRESS_URL_AT 8u

void address_book_init(struct address_book *book, const struct ms_config *config,
                       const struct peers_network *network, const struct admission *admission)
{
    *book = (struct address_book){.network = network, .admission = admission};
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

void address_book_update(struct address_book *book, raft_index conf_index,
                         struct status_writer *status_writer)
{
    const struct peers_network *network = book->network;
    struct peers_member contacts[ADMISSION_CONTACTS_MAX];
    size_t count = admission_contacts(book->admission, contacts);
    struct ms_err err;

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
    status_writer_set_fallbacks(status_writer, book->admission->self, book->client_urls,
                                book->name);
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

void address_book_advertise(const struct address_book *book, node_id peer, raft_index conf_index)
{
    const struct ms_conf_member *self =
        membership_find(&book->admission->conf, book->admission->self);
    uint8_t control[ADDRESS_URL_AT + MS_PEER_URL_BYTES + MS_CLIENT_URLS_BYTES];
    char url[MS_PEER_URL_BYTES];
    size_t urls_bytes = strlen(book->client_urls);
    size_t url_bytes;

    admission_advertised_url(book->admission, url);
    url_bytes = strlen(url) + 1;
    if (self != NULL && !ms_peer_urls_overlap(url, self->peer_url)) {
        conf_index = 0; /* This may be a copy, which must not pass for a moved member. */
    }
    ms_le_put_u64(control, conf_index);
    memcpy(control + ADDRESS_URL_AT, url, url_bytes);
    memcpy(control + ADDRESS_URL_AT + url_bytes, book->client_urls, urls_bytes);
    /*
     * Ignore a send failure. If the connection's buffer cannot hold this message, it cannot hold
     * Raft messages either, and the connection will be closed.
     */
    if (book->name[0] != '\0') {
        (void)peers_network_send_control(book->network, peer, PEERS_CONTROL_NAME,
                                         (const uint8_t *)book->name, strlen(book->name));
    }
    (void)peers_network_send_control(book->network, peer, PEERS_CONTROL_ADDRESS, control,
                                     ADDRESS_URL_AT + url_bytes + urls_bytes);
}

/* Decodes a PEERS_CONTROL_ADDRESS message. Returns MS_EPROTO if the message is malformed. */
static int parse_address(const uint8_t *data, size_t len_bytes, struct member_address *out)
{
    size_t left = len_bytes > ADDRESS_URL_AT ? len_bytes - ADDRESS_URL_AT : 0;
    const uint8_t *url = data + ADDRESS_URL_AT;
    size_t url_bytes = strnlen((const char *)url, left);
    size_t urls_bytes = url_bytes < left ? left - url_bytes - 1 : 0;

    if (url_bytes == 0 || url_bytes >= sizeof(out->url) || urls_bytes >= sizeof(out->client_urls) ||
        !member_context_is_text(url + left - urls_bytes, urls_bytes, false)) {
        return MS_EPROTO;
    }
    out->conf_index = ms_le_get_u64(data);
    memcpy(out->url, url, url_bytes);
    memcpy(out->client_urls, url + left - urls_bytes, urls_bytes);
    return MS_OK;
}

int address_book_handle_address(struct address_book *book, node_id from, const uint8_t *data,
                                size_t len_bytes, bool is_confirmed)
{
    const struct ms_conf_member *member = membership_find(&book->admission->conf, from);
    const bool may_be_copy = !is_confirmed && !admission_is_joining(book->admission);
    struct member_address *address;
    struct member_address advertised = {.id = from};

    if (parse_address(data, len_bytes, &advertised) != MS_OK) {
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
    const size_t url_bytes = strlen(address->url);
    uint8_t control[ADDRESS_URL_AT + MS_PEER_URL_BYTES];

    ms_le_put_u64(control, address->id);
    memcpy(control + ADDRESS_URL_AT, address->url, url_bytes);
    for (uint32_t i = 0; i < conf->member_count; i++) {
        const node_id to = conf->members[i].id;

        if (to != book->admission->self && to != address->id) {
            /* If sending fails, the address is sent again after the next election timeout. */
            (void)peers_network_send_control(book->network, to, PEERS_CONTROL_ADDRESS_GOSSIP,
                                             control,

                                             ADDRESS_URL_AT + url_bytes);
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
    const size_t url_bytes = len_bytes > ADDRESS_URL_AT ? len_bytes - ADDRESS_URL_AT : 0;
    struct member_address *address;
    node_id id;

    if (url_bytes == 0 || url_bytes >= MS_PEER_URL_BYTES ||
        !member_context_is_text(data + ADDRESS_URL_AT, url_bytes, false)) {
        return MS_EPROTO;
    }
    id = ms_le_get_u64(data);
    if (id == book->admission->self || peers_network_is_connected(book->network, id)) {
        return MS_EDROPPED;
    }
    address = address_for(book, id);
    if (address == NULL) {
        return MS_EDROPPED;
    }
    memcpy(address->url, data + ADDRESS_URL_AT, url_bytes);
    address->url[url_bytes] = '\0';
    return MS_OK;
}
