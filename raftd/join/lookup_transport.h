/*
 * The event loop and the peer transport of the lookup helper, which sends requests to the peers of
 * a node that has no running raftd.
 */
#ifndef METASTORE_RAFTD_JOIN_LOOKUP_TRANSPORT_H
#define METASTORE_RAFTD_JOIN_LOOKUP_TRANSPORT_H

#include <stddef.h>
#include <uv.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "raftd/peer/peers.h"

struct lookup_transport {
    uv_loop_t loop;
    uv_timer_t timer; /* A timer that the caller may use. timer.data is set to peers_events.ctx. */
    uint64_t timeout_ms; /* See lookup_transport_set_deadline(). */
    bool is_quiet;       /* As in struct peers_options. Set it before lookup_transport_init(). */
    struct peers *peers;
    struct peers_events events;
    /*
     * The nodes to contact. Initially these are config->members, and more can be added later. The
     * list may include this node, which is never dialed.
     */
    size_t contact_count;
    struct peers_member contacts[MS_STATUS_MEMBERS_MAX];
};

/*
 * Prepares to dial the other nodes in config->members. The caller runs the loop. `events` is
 * copied. bundle_fd is borrowed, and holds the peer credentials if peers use TLS. After a failure,
 * there is nothing to release.
 */
int lookup_transport_init(struct lookup_transport *transport, const struct ms_config *config,
                          const struct peers_events *events, int bundle_fd, struct ms_err *err);

/*
 * Adds the members in `conf` to transport->contacts, until that array is full, and dials them. This
 * lets the node reach a leader that is not in config->members. The id of a new contact is its array
 * index plus one.
 */
void lookup_transport_add(struct lookup_transport *transport, const struct ms_conf_state *conf);

/*
 * Uses the timer to stop the loop after timeout_ms, which another call restarts. The time also
 * restarts when a host name has been looked up for the first time, however long that takes.
 */
void lookup_transport_set_deadline(struct lookup_transport *transport, uint64_t timeout_ms);

/* Closes the connections and the loop. */
void lookup_transport_fini(struct lookup_transport *transport);

#endif
