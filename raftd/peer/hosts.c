/*
 * Checks that the certificate of a peer that dialed this node belongs to the member that the peer
 * claims to be. The certificate must be valid for the host in one of that member's URLs.
 *
 * A node that lags behind may not know the URL, because the member was added or moved recently. If
 * that member is the leader, the node could never catch up. Members therefore introduce each other:
 * a member sends an INTRODUCTION frame for every other member to each peer that has an older
 * membership. The payload is:
 *
 *   offset size (little-endian)
 *        0    8  id of the introduced member
 *        8    .  its peer URL
 */
#include <stdio.h>
#include <string.h>

#include "common/base/le.h"
#include "common/status/member_names.h"
#include "raftd/peer/private.h"

void peer_hosts_introduce(struct peer_connection *connection)
{
    const struct peers *peers = connection->peers;

    if (connection->stream.tls == NULL || !connection->dialed ||
        connection->channel != PEER_CHANNEL_MESSAGES ||
        connection->theirs.conf_index >= connection->ours.conf_index) {
        return;
    }
    for (size_t i = 0; i < peers->member_count; i++) {
        const struct peer_member *member = peers->members[i];
        uint8_t id[PEERS_INTRODUCTION_ID_BYTES];

        if (member->id != connection->peer) {
            ms_le_put_u64(id, member->id);
            peer_connection_put_parts(connection, PEER_FRAME_INTRODUCTION, id, sizeof(id),
                                      member->url, strlen(member->url));
        }
    }
}

/*
 * Returns the element of peers->introductions for member `id`. If there is none, returns the
 * element with the lowest conf_index, for reuse.
 */
static struct peer_introduction *slot_for(struct peers *peers, node_id id)
{
    struct peer_introduction *oldest = &peers->introductions[0];

    for (size_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
        struct peer_introduction *at = &peers->introductions[i];

        if (at->id == id) {
            return at;
        }
        oldest = at->conf_index < oldest->conf_index ? at : oldest;
    }
    return oldest;
}

int peer_hosts_on_introduction(struct peer_connection *connection, const struct peer_frame *frame)
{
    const node_id id = ms_le_get_u64(frame->payload);
    struct peer_introduction *slot = slot_for(connection->peers, id);
    struct ms_peer_url url;

    if (ms_peer_url_parse((const char *)frame->payload + PEERS_INTRODUCTION_ID_BYTES,
                          frame->len_bytes - PEERS_INTRODUCTION_ID_BYTES, &url) != MS_OK) {
        return MS_EPROTO;
    }
    if (connection->theirs.conf_index >= slot->conf_index) {
        slot->id = id;
        slot->conf_index = connection->theirs.conf_index;
        memcpy(slot->host, url.host, sizeof(slot->host));
    }
    return MS_OK;
}

/*
 * Returns true if the peer's certificate is valid for the host that another member reported for
 * this peer in an INTRODUCTION frame. The report counts only if the reporter's membership is newer
 * than this node's.
 */
static bool was_introduced(const struct peer_connection *connection)
{
    const struct peers_events *events = connection->peers->options.events;
    const struct peer_introduction *slot = slot_for(connection->peers, connection->peer);
    struct peers_hello ours = {0};

    events->fill_hello(events->ctx, &ours);
    return slot->id == connection->peer && slot->conf_index > ours.conf_index &&
           peer_tls_is_valid_for(connection->stream.tls, slot->host);
}

bool peers_may_act_for(const struct peer_connection *sender, const char *urls)
{
    const struct peer_tls_session *tls = sender->stream.tls;
    struct ms_peer_url url;

    if (tls == NULL || !peer_tls_has_certificate(tls) || !peer_tls_is_authenticated(tls)) {
        return true;
    }
    while (ms_peer_urls_next(&urls, &url)) {
        if (peer_tls_is_valid_for(tls, url.host)) {
            return true;
        }
    }
    return false;
}

void peer_hosts_check(const struct peer_connection *connection,
                      struct peer_handshake_result *result)
{
    const struct peer_member *member = peer_members_find(connection->peers, connection->peer);
    const struct peer_tls_session *tls = connection->stream.tls;

    /* On a connection that this node dialed, the TLS handshake has already checked the host. */
    if (tls == NULL || connection->dialed || connection->state != PEER_CONNECTION_HANDSHAKING ||
        !peer_tls_has_certificate(tls) || !peer_tls_is_authenticated(tls) ||
        was_introduced(connection)) {
        return;
    }
    if (member == NULL && !peer_tls_has_allowed_name(tls)) {
        result->reason = PEERS_REJECTED_CERTIFICATE;
        (void)snprintf(result->text, sizeof(result->text),
                       "cannot check the certificate of member %s, because its peer URL is not "
                       "known yet",
                       MS_MEMBER(connection->peer));
    } else if (member != NULL && !peer_tls_is_valid_for(tls, member->target.url.host) &&
               (member->fallback_url[0] == '\0' ||
                !peer_tls_is_valid_for(tls, member->fallback.url.host))) {
        result->reason = PEERS_REJECTED_CERTIFICATE;
        (void)snprintf(result->text, sizeof(result->text),
                       "the certificate is not valid for %.100s, the host of member %s; add "
                       "that host as an alternative name",
                       member->target.url.host, MS_MEMBER(member->id));
    }
}
