/*
 * The node's IPC links to storaged and the apids: receiving, sending and waking the other process.
 * Each link has a wakeup descriptor, called a doorbell.
 *
 * If another worker process violates the protocol, its link is closed and the worker is reported to
 * the supervisor. Invalid input from another worker never terminates raftd.
 */
#ifndef METASTORE_RAFTD_NODE_LINKS_H
#define METASTORE_RAFTD_NODE_LINKS_H

#include "raftd/node/lease_relay.h"
#include "raftd/node/repair.h"
#include "raftd/node/startup.h"

/* Set the fields in the first group, which are borrowed, and zero the rest. */
struct raftd_links {
    struct raftd_env *env;
    struct raftd_storage *storage;
    struct raftd_requests *requests;
    struct raftd_startup *startup;
    struct raftd_repair *repair;
    struct snapshot_exchange *snapshots;
    struct member_service *service;
    struct cluster_version *version;
    const struct lease_relay *relay;
    int epoll_fd; /* Watches the doorbells. */

    /*
     * Number of elements of the apid array that must be polled. The later elements have never had
     * an IPC link.
     */
    uint32_t slots_used;
    /* Array index of the apid whose messages are read first in the next main loop iteration. */
    uint32_t next_slot;
};

/* Implements raftd_node_attach_link(). */
int raftd_links_attach(struct raftd_links *links, const struct ms_link *link, struct ms_err *err);

/* Handles the messages that a worker sent before it exited, and closes its links. */
void raftd_links_peer_down(struct raftd_links *links, enum ms_role role, uint32_t instance);

/*
 * Handles a bounded number of messages from storaged. Returns true if more messages might be
 * waiting.
 */
bool raftd_links_receive(struct raftd_links *links);

/*
 * Reads up to one batch of requests from the apids. The apid that is read first rotates between
 * calls.
 */
void raftd_links_receive_work(struct raftd_links *links);

/* Returns true if an apid might have more requests that the node can accept now. */
bool raftd_links_has_pending_work(const struct raftd_links *links);

/*
 * Sends pending messages on all IPC links, as far as their rings have space, and wakes the
 * receiving processes.
 */
void raftd_links_send(struct raftd_links *links);

/* Consumes the pending IPC wakeup (doorbell) events on the node's epoll descriptor. */
void raftd_links_clear_doorbells(struct raftd_links *links);

/*
 * Call this function before sleeping. It asks the other workers to wake this process when they send
 * it a message on an IPC link. Links that the node is not currently reading are skipped. Returns
 * false if a message has arrived in the meantime.
 */
bool raftd_links_prepare_sleep(struct raftd_links *links);

#endif
