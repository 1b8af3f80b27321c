/*
 * Defines struct raftd_node, which holds all modules of the node. Only three files know it: node.c
 * connects the modules, loop.c runs them, and peers.c passes peer events to them. Every other
 * module has a struct of its own, which names the modules that it may use.
 */
#ifndef METASTORE_RAFTD_NODE_PRIVATE_H
#define METASTORE_RAFTD_NODE_PRIVATE_H

#include "raftd/leader/priorities.h"
#include "raftd/node/changes.h"
#include "raftd/node/flow.h"
#include "raftd/node/links.h"
#include "raftd/node/ready.h"
#include "raftd/reports/history_holds.h"
#include "raftd/reports/timeline_gossip.h"
#include "raftd/reports/token_gossip.h"

struct raftd_node {
    struct raftd_env env;
    int epoll_fd;
    bool has_events;  /* True if events arrived since the last raftd_node_run. */
    bool is_outdated; /* See raftd_node_is_outdated(). */

    /* raftd/member/ and raftd/reports/ */
    struct admission admission;
    struct address_book addresses;
    struct blockage blockage;
    struct cluster_version version;
    struct disk_pressure disk;
    struct health health;
    struct history_holds history_holds;
    struct member_reports reports;
    struct status_writer status_writer;
    struct timeline_gossip timeline_gossip;
    struct token_gossip token_gossip;

    /* raftd/leader/ */
    struct election election;
    struct election_events election_events;
    struct leader_priorities priorities;
    struct leader_transfer transfer;
    struct read_lease lease;

    /* The modules of this directory. Each calls only modules that are listed before it. */
    struct raftd_snapshots snapshots;
    struct raftd_storage storage;
    struct raftd_requests requests;
    struct raftd_outbox outbox;
    struct departures departures;
    struct succession succession;
    struct raftd_changes changes;
    struct raftd_flow flow;
    struct lease_relay relay;
    struct raftd_repair repair;
    struct raftd_members members;
    struct raftd_publisher publisher;
    struct ready_handler ready;
    struct raftd_startup startup;
    struct raftd_links links;
};

#endif
