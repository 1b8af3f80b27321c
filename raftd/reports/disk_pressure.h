/*
 * Disk pressure: decides whether the local node and a quorum have enough disk space for a command.
 *
 * If a follower is low on disk space and the other voters form a quorum, the follower stops
 * accepting entries and falls behind. If the quorum needs that follower, the leader instead rejects
 * commands that grow the store. This keeps the follower's disk from filling up, which would block
 * even deletes.
 *
 * A write stall is a period in which storaged pauses writes to free disk space. Reads, deletes and
 * lease renewals continue. raftd drops the other writes, and the apids or the leader resend them
 * later. If those writes waited in the log queue instead, raftd would mistake the pause for an
 * unresponsive disk.
 */
#ifndef METASTORE_RAFTD_REPORTS_DISK_PRESSURE_H
#define METASTORE_RAFTD_REPORTS_DISK_PRESSURE_H

#include "raftd/peer/peers.h"
#include "raftd/storage/log_client.h"

struct peer_space {
    node_id id;
    enum ms_log_space_level level;
};

/*
 * Disk space levels of this node and its peers. A peer's level is the one reported on its current
 * connection.
 */
struct disk_pressure {
    node_id self;
    const struct peers_network *network;
    const struct log_client
        /*
         * Connection to storaged's log. It provides the local disk space level, and shows whether
         * storaged has paused writes.
         */
        *log;
    /* Peers whose disks are nearly full or full. */
    struct peer_space low_peers[MS_STATUS_MEMBERS_MAX];
    size_t count;
    /*
     * Disk space level of the quorum. It is MS_LOG_SPACE_FULL if every possible quorum includes a
     * member whose disk is full. It is at least MS_LOG_SPACE_LOW if every possible quorum includes
     * a member that is short of space. On a node that is not the leader, it is always
     * MS_LOG_SPACE_OK.
     */
    enum ms_log_space_level quorum_level;
    /* Local disk space level that was last sent to the peers. */
    enum ms_log_space_level sent_level;
    /*
     * True if sending the local disk space level to a connected peer failed, so the level must be
     * sent again.
     */
    bool resend_level;
    uint64_t recipients; /* A hash of the peers to which a change was last sent, or 0. */
    /*
     * Total size of the entries received since the local disk became low on space. Only entries
     * that add data to the key-value store are counted.
     */
    uint64_t low_space_bytes;
    bool drops_appends; /* True while this follower drops MsgApps for lack of disk space. */
};

/*
 * Initializes the state with every disk at MS_LOG_SPACE_OK. `network` and `log` must outlive
 * `disk`.
 */
void disk_pressure_init(struct disk_pressure *disk, node_id self,
                        const struct peers_network *network, const struct log_client *log);

/*
 * Returns true if there is enough disk space to propose the command. The local disk must have
 * enough space. If this node is the leader, a quorum of the members must also have enough space.
 */
bool disk_pressure_has_space(const struct disk_pressure *disk, const uint8_t *command,
                             size_t len_bytes);

/*
 * Returns true if the command must wait because storaged has temporarily paused writes to free disk
 * space.
 */
bool disk_pressure_write_stalled(const struct disk_pressure *disk, const uint8_t *command,
                                 size_t len_bytes);

/*
 * Returns true if this follower must drop the MsgApp, because disk space is low or storaged has
 * paused writes. Dropping entries makes the follower fall behind, but leaves it enough disk space
 * to install a snapshot later.
 */
bool disk_pressure_drops_append(struct disk_pressure *disk, const struct raft *raft,
                                const struct membership *membership,
                                const struct raft_message *append);

/*
 * Returns this node's disk space level. If this node is a follower that is dropping MsgApp messages
 * for lack of space, the level is MS_LOG_SPACE_FULL.
 */
enum ms_log_space_level disk_pressure_local_level(const struct disk_pressure *disk);

/*
 * Returns true if this node cannot apply the log up to `index`, because its disk is too full to
 * store the missing entries. Reads that need `index` are then rejected, so that the client can try
 * another node.
 */
bool disk_pressure_is_out_of_reach(const struct disk_pressure *disk, raft_index index);

/* Returns true if any peer has reported that it is out of disk space. */
bool disk_pressure_has_full_peer(const struct disk_pressure *disk);

/* Returns the disk space level that a peer last reported. */
enum ms_log_space_level disk_pressure_peer_level(const struct disk_pressure *disk, node_id peer);

/*
 * Recomputes the quorum's disk space level. If the local level changed, sends that level to the
 * leader, which may be 0, and to the members in conf. Call this function in every main loop
 * iteration of a running node.
 */
void disk_pressure_update(struct disk_pressure *disk, const struct raft *raft, node_id leader,
                          const struct ms_conf_state *conf);

/*
 * Sends the local disk space level to a newly connected peer, unless the level is MS_LOG_SPACE_OK.
 */
void disk_pressure_peer_connected(struct disk_pressure *disk, node_id peer);

/*
 * Records the disk space level that a peer reported. Returns MS_EPROTO if the message is malformed.
 */
int disk_pressure_handle_report(struct disk_pressure *disk, node_id from, const uint8_t *data,
                                size_t len_bytes);

/*
 * Clears a peer's recorded disk space level. Call this function when the peer is down or has
 * reconnected.
 */
void disk_pressure_clear_peer(struct disk_pressure *disk, node_id peer);

#endif
