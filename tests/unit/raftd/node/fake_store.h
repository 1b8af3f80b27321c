/*
 * Fake storaged that communicates with a raftd node over real IPC links.
 *
 * The fake keeps a log, a state machine and snapshots, so it can be killed and restarted. It runs
 * only when the test calls it.
 *
 * It asserts the guarantees that the real storaged relies on. Log records must have no gaps. An
 * entry can be applied only if it is durable and the status page shows it as committed and
 * released. For a membership change, the resulting configuration must also be in the log.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_NODE_FAKE_STORE_H
#define METASTORE_TESTS_UNIT_RAFTD_NODE_FAKE_STORE_H

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/ipc/entries.h"
#include "common/ipc/link.h"
#include "common/kv/command.h"
#include "common/node/version.h"
#include "common/status/status_page.h"

#define FIXTURE_ENTRIES_MAX 65536
#define FIXTURE_RING_BYTES  (256u * 1024u)

/* The client id of apid 0. Each further apid has the next higher id. */
#define FAKE_FIRST_CLIENT_ID 9u

struct fake_entry {
    struct ms_ipc_entry header;
    uint8_t *data;
};

struct fake_conf {
    raft_index index; /* Log index of the configuration, or 0 if this slot is unused. */
    size_t len_bytes;
    uint8_t bytes[1024];
};

#define FIXTURE_CONFS    256
#define FIXTURE_SESSIONS 16

/* Snapshot metadata and the size of its simulated contents. */
struct fake_snapshot {
    raft_index index; /* Log index of the snapshot, or 0 if there is no snapshot. */
    raft_term term;
    uint64_t size_bytes;
    struct fake_conf conf;
};

#define FIXTURE_SNAPSHOT_BYTES 300000u

struct fake_store {
    /*
     * The status page to which the node writes its commit index. The fake storaged does not own the
     * page.
     */
    const struct ms_status_page *page;
    struct ms_link log;
    struct ms_link apply;
    /* Simulated disk. */
    struct ms_hard_state hard;
    struct fake_entry entries[FIXTURE_ENTRIES_MAX]; /* Indexed by log index. */
    raft_index compacted;                           /* Entries up to this index are compacted. */
    raft_index last;
    /* Configurations received in LOG_CONF messages, indexed by log index modulo FIXTURE_CONFS. */
    struct fake_conf recorded[FIXTURE_CONFS];
    struct fake_snapshot snapshot; /* The newest snapshot, either created locally or received. */
    struct fake_snapshot incoming; /* The snapshot being received. */
    uint64_t incoming_transfer;
    uint64_t incoming_bytes;
    /*
     * Snapshots that raftd has opened for reading. Each open snapshot has a session number, and the
     * array index is that number modulo FIXTURE_SESSIONS.
     */
    struct fake_snapshot sessions[FIXTURE_SESSIONS];
    /* Simulated state machine. */
    raft_index applied;
    uint32_t cluster_version; /* 0 stands for the latest version, which needs no raise. */
    struct fake_conf conf;    /* Configuration at the applied index. */
    /* If true, APPLY_SNAPSHOT does not finish until the test calls store_install. */
    bool slow_install;
    struct fake_conf announced;
    /*
     * Sequence number of the last log record that was received over the current IPC link from
     * raftd.
     */
    uint64_t received_seq;
    uint64_t appends;              /* Number of LOG_APPEND messages received. */
    unsigned opened;               /* Number of SNAP_OPEN messages received. */
    unsigned unreadable_snapshots; /* The number of further SNAP_OPEN requests that fail. */
};

/* Returns the term of the entry at index. */
static inline raft_term store_term(const struct fake_store *store, raft_index index)
{
    return index == 0 ? 0 : store->entries[index].header.term;
}

/* Returns the cluster version that the entry at index sets, or 0 if it sets none. */
static inline uint32_t store_raise_at(const struct fake_store *store, raft_index index)
{
    const struct fake_entry *entry = &store->entries[index];
    struct ms_command command;

    return entry->header.type == MS_ENTRY_NORMAL &&
                   ms_command_decode(entry->data, entry->header.len_bytes, &command) == MS_OK &&
                   command.kind == MS_COMMAND_CLUSTER_VERSION
               ? (uint32_t)command.cluster_version
               : 0;
}

/* Snapshots the applied state and compacts the log, retaining the last `keep` applied entries. */
static inline void store_make_snapshot(struct fake_store *store, raft_index keep)
{
    store->snapshot = (struct fake_snapshot){.index = store->applied,
                                             .term = store_term(store, store->applied),
                                             .size_bytes = FIXTURE_SNAPSHOT_BYTES,
                                             .conf = store->conf};
    if (store->applied > keep && store->applied - keep > store->compacted) {
        const struct ms_log_compacted body = {.first_index = store->applied - keep + 1,
                                              .snapshot_index = store->snapshot.index,
                                              .snapshot_term = store->snapshot.term};

        store->compacted = store->applied - keep;
        cr_assert_eq(ms_link_send(&store->apply, MS_IPC_LOG_COMPACTED, &body), MS_OK);
    }
}

/* Replaces the state machine with the newest snapshot. */
static inline void store_install(struct fake_store *store)
{
    store->applied = store->snapshot.index;
    store->conf = store->snapshot.conf;
}

/*
 * Finishes an interrupted snapshot installation, as the real storaged does before it reports its
 * state. After such an interruption, the log is already compacted up to the snapshot, but the state
 * machine has not loaded the snapshot yet.
 */
static inline void store_recover(struct fake_store *store)
{
    if (store->applied < store->snapshot.index && store->compacted == store->snapshot.index) {
        store_install(store);
    }
}

/* Sends LOG_STATE, which tells raftd the current state of the Raft log. */
static inline void store_send_log_state(struct fake_store *store)
{
    struct ms_log_state state = {.hard_state = store->hard,
                                 .first_index = store->compacted + 1,
                                 .last_index = store->last,
                                 .last_term = store_term(store, store->last),
                                 .snapshot_index = store->snapshot.index,
                                 .snapshot_term = store->snapshot.term};
    void *body = NULL;
    void *payload = NULL;

    cr_assert_eq(
        ms_link_begin(&store->log, MS_IPC_LOG_STATE, store->conf.len_bytes, &body, &payload),
        MS_OK);
    memcpy(body, &state, sizeof(state));
    memcpy(payload, store->conf.bytes, store->conf.len_bytes);
    ms_link_commit(&store->log);
}

/* Sends APPLY_STATE with the current applied index. */
static inline void store_send_apply_state(struct fake_store *store)
{
    struct ms_apply_state state = {.applied = store->applied,
                                   .applied_term = store_term(store, store->applied),
                                   .cluster_version = store->cluster_version != 0
                                                          ? store->cluster_version
                                                          : ms_version_cluster_max()};

    cr_assert_eq(ms_link_send(&store->apply, MS_IPC_APPLY_STATE, &state), MS_OK);
}

/* Stores an entry as the last one in the log. */
static inline void store_put_entry(struct fake_store *store, const struct ms_ipc_entry *header,
                                   const uint8_t *data)
{
    struct fake_entry *entry = &store->entries[header->index];

    cr_assert(header->index < FIXTURE_ENTRIES_MAX);
    cr_assert(header->index <= store->last + 1, "entry %ju leaves a gap after %ju",
              (uintmax_t)header->index, (uintmax_t)store->last);
    cr_assert(header->index > store->applied || header->term == entry->header.term,
              "an applied entry is replaced");
    free(entry->data);
    entry->header = *header;
    entry->data = malloc(header->len_bytes + 1);
    cr_assert_not_null(entry->data);
    memcpy(entry->data, data, header->len_bytes);
    store->last = header->index;
}

/* Validates a LOG_APPEND and stores its entries and hard state. */
static inline void store_handle_append(struct fake_store *store,
                                       const struct ms_ipc_message *message)
{
    struct ms_log_append body;
    size_t offset = 0;

    memcpy(&body, message->body, sizeof(body));
    cr_assert_eq(body.seq, ++store->received_seq);
    for (uint32_t i = 0; i < body.count; i++) {
        struct ms_ipc_entry header;

        memcpy(&header, message->payload + offset, sizeof(header));
        cr_assert_eq(header.index, body.first_index + i);
        store_put_entry(store, &header, message->payload + offset + sizeof(header));
        offset += ms_entry_bytes(header.len_bytes);
    }
    cr_assert_eq(offset, message->payload_bytes);
    if (body.has_hard_state != 0) {
        cr_assert(body.hard_state.term >= store->hard.term);
        cr_assert(body.hard_state.commit >= store->hard.commit);
        cr_assert(body.hard_state.commit <= store->last, "commit beyond the log's end");
        store->hard = body.hard_state;
    }
    store->appends++;
}

/* Copies the configuration in a message's payload into *conf. */
static inline void store_save_conf(struct fake_conf *conf, raft_index index,
                                   const struct ms_ipc_message *message)
{
    cr_assert(message->payload_bytes <= sizeof(conf->bytes));
    conf->index = index;
    conf->len_bytes = message->payload_bytes;
    memcpy(conf->bytes, message->payload, message->payload_bytes);
}

/* Handles LOG_SNAPSHOT, which resets the log to start after the received snapshot. */
static inline void store_handle_snapshot(struct fake_store *store,
                                         const struct ms_ipc_message *message)
{
    struct ms_log_snapshot body;

    memcpy(&body, message->body, sizeof(body));
    cr_assert_eq(body.seq, ++store->received_seq);
    cr_assert_eq(body.index, store->incoming.index,
                 "snapshot recorded before it was fully received");
    cr_assert_eq(body.term, store->incoming.term);
    cr_assert_eq(store->incoming_bytes, store->incoming.size_bytes);
    cr_assert(body.index > store->applied);
    cr_assert(body.hard_state.term >= store->hard.term);
    cr_assert(body.hard_state.commit == body.index);
    store->snapshot = store->incoming;
    store_save_conf(&store->snapshot.conf, body.index, message);
    store->entries[body.index].header =
        (struct ms_ipc_entry){.term = body.term, .index = body.index};
    store->compacted = body.index;
    store->last = body.index;
    store->hard = body.hard_state;
}

/*
 * Writes up to `limit` log records from raftd without acknowledging them. Returns the number
 * written.
 */
static inline unsigned store_write(struct fake_store *store, unsigned limit)
{
    struct ms_ipc_message message;
    unsigned count = 0;

    while (count < limit && ms_link_receive(&store->log, &message) == MS_OK) {
        if (message.type == MS_IPC_LOG_APPEND) {
            store_handle_append(store, &message);
        } else if (message.type == MS_IPC_LOG_SNAPSHOT) {
            store_handle_snapshot(store, &message);
        } else {
            struct ms_log_conf body;

            cr_assert_eq(message.type, MS_IPC_LOG_CONF);
            memcpy(&body, message.body, sizeof(body));
            cr_assert_eq(body.seq, ++store->received_seq);
            store_save_conf(&store->recorded[body.index % FIXTURE_CONFS], body.index, &message);
        }
        ms_link_release(&store->log);
        count++;
    }
    return count;
}

/* Sends LOG_DURABLE for all records written so far. */
static inline void store_send_durable(struct fake_store *store)
{
    struct ms_log_durable body = {.seq = store->received_seq,
                                  .last_index = store->last,
                                  .last_term = store_term(store, store->last)};

    cr_assert_eq(ms_link_send(&store->log, MS_IPC_LOG_DURABLE, &body), MS_OK);
}

/* Validates and applies the entries of an APPLY_ENTRIES message. */
static inline void store_handle_entries(struct fake_store *store,
                                        const struct ms_ipc_message *message)
{
    struct ms_apply_entries body;
    struct ms_raft_status status;
    size_t offset = 0;

    memcpy(&body, message->body, sizeof(body));
    cr_assert(body.count > 0);
    cr_assert_eq(ms_status_page_read(store->page, false, &status), MS_OK);
    cr_assert(body.first_index + body.count - 1 <= status.applying,
              "entry applied before it is released on the status page");
    for (uint32_t i = 0; i < body.count; i++) {
        struct ms_ipc_entry header;

        memcpy(&header, message->payload + offset, sizeof(header));
        offset += ms_entry_bytes(header.len_bytes);
        cr_assert_eq(header.index, body.first_index + i);
        cr_assert_eq(header.index, store->applied + 1, "entry %ju after %ju was applied",
                     (uintmax_t)header.index, (uintmax_t)store->applied);
        cr_assert(header.index <= store->last, "entry applied before it is durable");
        cr_assert_eq(header.term, store_term(store, header.index));
        cr_assert(header.index <= ms_status_page_commit(store->page),
                  "entry applied before it is published as committed");
        if (header.type != MS_ENTRY_NORMAL && store->announced.index == header.index) {
            const struct fake_conf *recorded = &store->recorded[header.index % FIXTURE_CONFS];

            cr_assert_eq(recorded->index, header.index, "configuration of %ju, not of %ju",
                         (uintmax_t)recorded->index, (uintmax_t)header.index);
            cr_assert_arr_eq(recorded->bytes, store->announced.bytes, recorded->len_bytes);
            store->conf = store->announced;
        }
        store->cluster_version = MAX(store->cluster_version, store_raise_at(store, header.index));
        store->applied = header.index;
    }
    cr_assert_eq(offset, message->payload_bytes);
}

/* Responds to LOG_READ with LOG_ENTRIES. */
static inline void store_handle_read(struct fake_store *store, const struct ms_ipc_message *message)
{
    struct ms_log_read read;
    struct ms_log_entries body = {.status = MS_OK};
    uint8_t *payload = malloc(FIXTURE_RING_BYTES);
    size_t used = 0;
    void *dst_body = NULL;
    void *dst_payload = NULL;

    cr_assert_not_null(payload);
    memcpy(&read, message->body, sizeof(read));
    cr_assert(read.low < read.high && read.high <= store->last + 1);
    body.request = read.request;
    body.first_index = read.low;
    body.status = read.low > store->compacted ? MS_OK : MS_ECOMPACTED;
    for (raft_index i = read.low; i < read.high && body.status == MS_OK; i++) {
        const struct fake_entry *entry = &store->entries[i];
        size_t bytes = ms_entry_bytes(entry->header.len_bytes);

        /*
         * Limit the number of entries per response, so that raftd needs several requests to load a
         * range of the log.
         */
        if (used + bytes > FIXTURE_RING_BYTES || used + bytes > read.max_bytes || body.count == 7) {
            break;
        }
        memset(payload + used, 0, bytes);
        memcpy(payload + used, &entry->header, sizeof(entry->header));
        memcpy(payload + used + sizeof(entry->header), entry->data, entry->header.len_bytes);
        used += bytes;
        body.count++;
    }
    cr_assert_eq(ms_link_begin(&store->apply, MS_IPC_LOG_ENTRIES, used, &dst_body, &dst_payload),
                 MS_OK);
    memcpy(dst_body, &body, sizeof(body));
    memcpy(dst_payload, payload, used);
    ms_link_commit(&store->apply);
    free(payload);
}

/* Responds to LOG_TERMS_READ with LOG_TERMS. */
static inline void store_handle_terms(struct fake_store *store,
                                      const struct ms_ipc_message *message)
{
    struct ms_log_terms_read read;
    struct ms_log_terms body = {.first_index = store->compacted + 1, .last_index = store->last};
    struct ms_log_term_run runs[256];
    void *dst_body = NULL;
    void *dst_payload = NULL;

    memcpy(&read, message->body, sizeof(read));
    body.request = read.request;
    for (raft_index i = store->compacted; i <= store->last; i++) {
        if (i == store->compacted || store_term(store, i) != store_term(store, i - 1)) {
            cr_assert(body.count < 256);
            runs[body.count++] = (struct ms_log_term_run){.index = i, .term = store_term(store, i)};
        }
    }
    cr_assert_eq(ms_link_begin(&store->apply, MS_IPC_LOG_TERMS, body.count * sizeof(runs[0]),
                               &dst_body, &dst_payload),
                 MS_OK);
    memcpy(dst_body, &body, sizeof(body));
    memcpy(dst_payload, runs, body.count * sizeof(runs[0]));
    ms_link_commit(&store->apply);
}

/* Sends a message with a payload on the link. */
static inline void store_send(struct ms_link *link, enum ms_ipc_type type, const void *body,
                              size_t body_bytes, const void *payload, size_t payload_bytes)
{
    void *dst_body = NULL;
    void *dst_payload = NULL;

    cr_assert_eq(ms_link_begin(link, type, payload_bytes, &dst_body, &dst_payload), MS_OK);
    memcpy(dst_body, body, body_bytes);
    memcpy(dst_payload, payload, payload_bytes);
    ms_link_commit(link);
}

/* Sends SNAP_PROGRESS for the incoming snapshot. */
static inline void store_send_progress(struct fake_store *store)
{
    const struct ms_snap_progress body = {
        .transfer = store->incoming_transfer,
        .offset = store->incoming_bytes,
        .complete = store->incoming_bytes == store->incoming.size_bytes ? 1 : 0};

    cr_assert_eq(ms_link_send(&store->apply, MS_IPC_SNAP_PROGRESS, &body), MS_OK);
}

/*
 * Handles the SNAP_* requests. Every byte of a simulated snapshot equals the low byte of the
 * snapshot's index.
 */
static inline void store_handle_snap_request(struct fake_store *store,
                                             const struct ms_ipc_message *message)
{
    static uint8_t chunk[MS_SNAP_CHUNK_BYTES];

    if (message->type == MS_IPC_SNAP_OPEN) {
        struct ms_snap_open open;
        struct ms_snap_opened body;

        memcpy(&open, message->body, sizeof(open));
        store->opened++;
        if (store->unreadable_snapshots > 0) {
            store->unreadable_snapshots--;
            body = (struct ms_snap_opened){.session = open.session, .status = MS_EIO};
            store_send(&store->apply, MS_IPC_SNAP_OPENED, &body, sizeof(body), "", 0);
            return;
        }
        if (store->snapshot.index == 0 || store->snapshot.index < open.min_index) {
            store_make_snapshot(store, UINT64_MAX);
        }
        cr_assert(store->snapshot.index >= open.min_index);
        store->sessions[open.session % FIXTURE_SESSIONS] = store->snapshot;
        body = (struct ms_snap_opened){.session = open.session,
                                       .index = store->snapshot.index,
                                       .term = store->snapshot.term,
                                       .size_bytes = store->snapshot.size_bytes};
        store_send(&store->apply, MS_IPC_SNAP_OPENED, &body, sizeof(body),
                   store->snapshot.conf.bytes, store->snapshot.conf.len_bytes);
    } else if (message->type == MS_IPC_SNAP_READ) {
        const struct fake_snapshot *snapshot;
        struct ms_snap_read read;
        struct ms_snap_data body;
        size_t len_bytes;

        memcpy(&read, message->body, sizeof(read));
        snapshot = &store->sessions[read.session % FIXTURE_SESSIONS];
        cr_assert(read.offset < snapshot->size_bytes);
        len_bytes = snapshot->size_bytes - read.offset < read.len_bytes
                        ? (size_t)(snapshot->size_bytes - read.offset)
                        : read.len_bytes;
        body = (struct ms_snap_data){.session = read.session, .offset = read.offset};
        memset(chunk, (int)(snapshot->index & 0xff), len_bytes);
        store_send(&store->apply, MS_IPC_SNAP_DATA, &body, sizeof(body), chunk, len_bytes);
    } else if (message->type == MS_IPC_SNAP_RECEIVE) {
        struct ms_snap_receive receive;

        memcpy(&receive, message->body, sizeof(receive));
        if (store->incoming.index != receive.index || store->incoming.term != receive.term) {
            store->incoming_bytes = 0;
        }
        store->incoming_transfer = receive.transfer;
        store->incoming = (struct fake_snapshot){
            .index = receive.index, .term = receive.term, .size_bytes = receive.size_bytes};
        store_send_progress(store);
    } else if (message->type == MS_IPC_SNAP_WRITE) {
        struct ms_snap_write write;

        memcpy(&write, message->body, sizeof(write));
        cr_assert_eq(write.transfer, store->incoming_transfer);
        cr_assert_eq(write.offset, store->incoming_bytes);
        cr_assert_eq(message->payload[0], (uint8_t)(store->incoming.index & 0xff));
        store->incoming_bytes += message->payload_bytes;
        store_send_progress(store);
    } else {
        cr_assert(message->type == MS_IPC_SNAP_CLOSE || message->type == MS_IPC_SNAP_ABANDON, "%s",
                  ms_ipc_name(message->type));
    }
}

/*
 * Handles up to `limit` messages from the IPC link for applying entries, without sending
 * APPLY_DONE. Returns the number of messages handled.
 */
static inline unsigned store_apply(struct fake_store *store, unsigned limit)
{
    struct ms_ipc_message message;
    unsigned count = 0;

    while (count < limit && ms_link_receive(&store->apply, &message) == MS_OK) {
        if (message.type == MS_IPC_APPLY_ENTRIES) {
            store_handle_entries(store, &message);
        } else if (message.type == MS_IPC_LOG_READ) {
            store_handle_read(store, &message);
        } else if (message.type == MS_IPC_LOG_TERMS_READ) {
            store_handle_terms(store, &message);
        } else if (message.type == MS_IPC_APPLY_SNAPSHOT) {
            struct ms_apply_snapshot body;

            memcpy(&body, message.body, sizeof(body));
            cr_assert_eq(body.index, store->snapshot.index,
                         "snapshot applied before it is recorded in the log");
            if (!store->slow_install) {
                store_install(store);
            }
        } else if (message.type == MS_IPC_APPLY_CONF) {
            struct ms_apply_conf body;

            memcpy(&body, message.body, sizeof(body));
            store_save_conf(&store->announced, body.index, &message);
        } else {
            store_handle_snap_request(store, &message);
        }
        ms_link_release(&store->apply);
        count++;
    }
    return count;
}

/* Sends APPLY_DONE with the current applied index. */
static inline void store_send_done(struct fake_store *store)
{
    struct ms_apply_done body = {.applied = store->applied,
                                 .cluster_version = store->cluster_version};

    cr_assert_eq(ms_link_send(&store->apply, MS_IPC_APPLY_DONE, &body), MS_OK);
}

/* Returns the operation id of the command at index, or zeros if the entry has no command. */
static inline struct ms_op_id store_op_id(const struct fake_store *store, raft_index index)
{
    const struct fake_entry *entry = &store->entries[index];
    struct ms_command command = {0};

    if (entry->header.type == MS_ENTRY_NORMAL && entry->header.len_bytes > 0) {
        cr_assert_eq(ms_command_decode(entry->data, entry->header.len_bytes, &command), MS_OK);
    }
    return command.id;
}

/* Returns the sequence number of the command at `index`, or 0 if the entry has no command. */
static inline uint64_t store_op(const struct fake_store *store, raft_index index)
{
    return store_op_id(store, index).seq;
}

/* Returns the apid instance that proposed the command at index. */
static inline uint32_t store_instance(const struct fake_store *store, raft_index index)
{
    return (uint32_t)(store_op_id(store, index).client_id - FAKE_FIRST_CLIENT_ID);
}

#endif
