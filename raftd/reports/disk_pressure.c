/*
 * Each member reports changes of its disk space level in a PEERS_CONTROL_DISK_SPACE control
 * message, which contains one byte of type enum ms_log_space_level. On a new connection, the peer's
 * level is assumed to be MS_LOG_SPACE_OK.
 */
#include "raftd/reports/disk_pressure.h"

#include <xxhash.h>

#include "common/base/log.h"
#include "common/kv/command_rules.h"
#include "common/node/quorum.h"

/*
 * Maximum total size of the put commands that a follower still accepts after its disk space has
 * become low. Entries arrive in log order, so a follower that rejected every put would never reach
 * a later delete that frees space.
 */
#define LOW_SPACE_BYTES_MAX (UINT64_C(12) << 20)

void disk_pressure_init(struct disk_pressure *disk, node_id self,
                        const struct peers_network *network, const struct log_client *log)
{
    *disk = (struct disk_pressure){.self = self, .network = network, .log = log};
}

/* Returns a member's index in the low_peers array, or `count` if the member is not listed. */
static size_t find(const struct disk_pressure *disk, node_id id)
{
    size_t pos = 0;

    while (pos < disk->count && disk->low_peers[pos].id != id) {
        pos++;
    }
    return pos;
}

bool disk_pressure_has_full_peer(const struct disk_pressure *disk)
{
    for (size_t i = 0; i < disk->count; i++) {
        if (disk->low_peers[i].level == MS_LOG_SPACE_FULL) {
            return true;
        }
    }
    return false;
}

enum ms_log_space_level disk_pressure_peer_level(const struct disk_pressure *disk, node_id peer)
{
    const size_t pos = find(disk, peer);

    return pos < disk->count ? disk->low_peers[pos].level : MS_LOG_SPACE_OK;
}

/*
 * Returns true if a shortage of disk space prevents a quorum. That is the case if some voters have
 * reached the shortage level `level` or a worse one, and the other connected voters are too few to
 * form a quorum.
 */
static bool quorum_blocked_at(const struct disk_pressure *disk, const struct raft *raft,
                              enum ms_log_space_level level)
{
    struct raft_status status;
    size_t voters = 0;
    size_t affected = 0;
    size_t available = 0;

    raft_status(raft, &status);
    for (size_t i = 0; i < status.progress_count; i++) {
        const node_id id = status.progress[i].id;

        if (status.progress[i].is_learner) {
            continue;
        }
        voters++;
        if (disk_pressure_peer_level(disk, id) >= level) {
            affected++;
        } else if (id == disk->self || peers_network_is_connected(disk->network, id)) {
            available++;
        }
    }
    return affected > 0 && available < ms_quorum(voters);
}

/*
 * Returns MS_LOG_SPACE_OK if no voter is short of disk space, or if the connected voters with
 * enough space form a quorum. Otherwise returns MS_LOG_SPACE_FULL if full disks leave too few
 * connected voters for a quorum, and MS_LOG_SPACE_LOW if they do not. This node must be the leader.
 */
static enum ms_log_space_level quorum_level(const struct disk_pressure *disk,
                                            const struct raft *raft)
{
    if (disk->count == 0 || !quorum_blocked_at(disk, raft, MS_LOG_SPACE_LOW)) {
        return MS_LOG_SPACE_OK;
    }
    return quorum_blocked_at(disk, raft, MS_LOG_SPACE_FULL) ? MS_LOG_SPACE_FULL : MS_LOG_SPACE_LOW;
}

bool disk_pressure_has_space(const struct disk_pressure *disk, const uint8_t *command,
                             size_t len_bytes)
{
    const enum ms_log_space_level local = disk_pressure_local_level(disk);
    const enum ms_log_space_level worst = local > disk->quorum_level ? local : disk->quorum_level;

    return worst == MS_LOG_SPACE_OK ||
           (worst == MS_LOG_SPACE_LOW && !ms_command_grows_store(command, len_bytes));
}

bool disk_pressure_write_stalled(const struct disk_pressure *disk, const uint8_t *command,
                                 size_t len_bytes)
{
    return disk->log->write_stalled && ms_command_grows_store(command, len_bytes);
}

enum ms_log_space_level disk_pressure_local_level(const struct disk_pressure *disk)
{
    return disk->drops_appends ? MS_LOG_SPACE_FULL
                               : (enum ms_log_space_level)disk->log->space_level;
}

bool disk_pressure_is_out_of_reach(const struct disk_pressure *disk, raft_index index)
{
    return disk_pressure_local_level(disk) == MS_LOG_SPACE_FULL &&
           index > log_client_stable_index(disk->log);
}

/*
 * Returns true if the other voters can form a quorum without this follower. Only connected voters
 * with enough disk space count.
 */
static bool others_form_quorum(const struct disk_pressure *disk,
                               const struct membership *membership)
{
    struct raft_conf_state conf;
    size_t available = 0;

    membership_to_core(membership, &conf);
    for (size_t i = 0; i < conf.voters.count; i++) {
        const node_id id = conf.voters.ids[i];

        if (id != disk->self && peers_network_is_connected(disk->network, id) &&
            disk_pressure_peer_level(disk, id) == MS_LOG_SPACE_OK) {
            available++;
        }
    }
    return available >= ms_quorum(conf.voters.count);
}

bool disk_pressure_drops_append(struct disk_pressure *disk, const struct raft *raft,
                                const struct membership *membership,
                                const struct raft_message *append)
{
    struct raft_basic_status basic;
    uint64_t bytes = 0;

    if ((disk->log->space_level == MS_LOG_SPACE_OK && !disk->log->write_stalled) ||
        append->entries.count == 0) {
        return false;
    }
    raft_basic_status(raft, &basic);
    if (append->index > basic.last_index) {
        /*
         * The MsgApp starts beyond the end of the local log. Let the core reject the message,
         * because the leader needs the rejection to find where the local log ends.
         */
        return false;
    }
    for (size_t i = 0; i < append->entries.count; i++) {
        const struct raft_entry *entry = &append->entries.entries[i];

        if (entry->type == RAFT_ENTRY_NORMAL &&
            ms_command_grows_store(entry->data, entry->len_bytes)) {
            bytes += entry->len_bytes;
        }
    }
    if (disk->log->write_stalled) {
        return bytes > 0;
    }
    disk->drops_appends =
        bytes > 0 &&
        (disk->low_space_bytes >= LOW_SPACE_BYTES_MAX ||
         disk->log->space_level == MS_LOG_SPACE_FULL) &&
        (append->commit > basic.last_index || others_form_quorum(disk, membership));
    disk->low_space_bytes += bytes;
    return disk->drops_appends;
}

/*
 * Sends the local disk space level to a peer. If sending fails although the peer is connected,
 * schedules a retry.
 */
static void send_level(struct disk_pressure *disk, node_id peer)
{
    const uint8_t control = (uint8_t)disk->sent_level;

    if (peers_network_send_control(disk->network, peer, PEERS_CONTROL_DISK_SPACE, &control,
                                   sizeof(control)) != MS_OK &&
        peers_network_is_connected(disk->network, peer)) {
        disk->resend_level = true;
    }
}

static uint64_t hash_recipients(node_id leader, const struct ms_conf_state *conf)
{
    uint64_t hash = XXH3_64bits(&leader, sizeof(leader));

    for (size_t i = 0; i < conf->member_count; i++) {
        hash = XXH3_64bits_withSeed(&conf->members[i].id, sizeof(node_id), hash);
    }
    return hash;
}

void disk_pressure_update(struct disk_pressure *disk, const struct raft *raft, node_id leader,
                          const struct ms_conf_state *conf)
{
    const bool is_leader = leader == disk->self;
    const enum ms_log_space_level level = is_leader ? quorum_level(disk, raft) : MS_LOG_SPACE_OK;

    if (level != MS_LOG_SPACE_OK && disk->quorum_level == MS_LOG_SPACE_OK) {
        ms_log(MS_LOG_ERROR, "rejecting writes: too many voters are out of disk space",
               MS_F_U64("full_members", disk->count));
    }
    disk->quorum_level = level;
    if (disk->log->space_level == MS_LOG_SPACE_OK || is_leader) {
        disk->low_space_bytes = 0;
        disk->drops_appends = false;
    }
    /* A peer that was not known as a member has missed the changes since it connected. */
    if (disk->recipients != 0 && disk->recipients != hash_recipients(leader, conf)) {
        disk->resend_level = true;
    }
    if (disk->sent_level == disk_pressure_local_level(disk) && !disk->resend_level) {
        return;
    }
    disk->sent_level = disk_pressure_local_level(disk);
    disk->recipients = hash_recipients(leader, conf);
    disk->resend_level = false;
    if (leader != 0 && !is_leader && membership_find(conf, leader) == NULL) {
        send_level(disk, leader);
    }
    for (size_t i = 0; i < conf->member_count; i++) {
        if (conf->members[i].id != disk->self) {
            send_level(disk, conf->members[i].id);
        }
    }
}

void disk_pressure_peer_connected(struct disk_pressure *disk, node_id peer)
{
    if (disk->sent_level != MS_LOG_SPACE_OK) {
        send_level(disk, peer);
    }
}

void disk_pressure_clear_peer(struct disk_pressure *disk, node_id peer)
{
    const size_t pos = find(disk, peer);

    if (pos < disk->count) {
        disk->low_peers[pos] = disk->low_peers[--disk->count];
    }
}

int disk_pressure_handle_report(struct disk_pressure *disk, node_id from, const uint8_t *data,
                                size_t len_bytes)
{
    if (len_bytes != 1 || data[0] > MS_LOG_SPACE_FULL) {
        return MS_EPROTO;
    }
    disk_pressure_clear_peer(disk, from);
    if (data[0] != MS_LOG_SPACE_OK && disk->count < MS_STATUS_MEMBERS_MAX) {
        disk->low_peers[disk->count++] =
            (struct peer_space){.id = from, .level = (enum ms_log_space_level)data[0]};
    }
    return MS_OK;
}
