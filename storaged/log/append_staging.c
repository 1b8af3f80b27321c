/*
 * Validates LOG_APPEND, LOG_SNAPSHOT and LOG_CONF messages and stages them, which means buffering
 * them in the log store for the next sync.
 */
#include "storaged/log/append_staging.h"

#include "common/base/log.h"
#include "common/kv/command.h"
#include "common/node/conf_state.h"
#include "common/node/event.h"
#include "common/node/identity_file.h"
#include "common/node/version.h"

void append_staging_begin(struct append_staging *staging, uint64_t *seq)
{
    const struct ms_ipc_message *message = &staging->message;

    staging->busy = true;
    staging->entries_left = 0;
    staging->has_chunk = false;
    if (message->type == MS_IPC_LOG_APPEND) {
        const struct ms_log_append *append = (const void *)message->body;

        *seq = append->seq;
        staging->entries_left = append->count;
        staging->next_index = append->first_index;
        staging->entries = (struct ms_entries){.payload = message->payload,
                                               .payload_bytes = message->payload_bytes};
    } else if (message->type == MS_IPC_LOG_SNAPSHOT) {
        *seq = ((const struct ms_log_snapshot *)(const void *)message->body)->seq;
    } else {
        /* LOG_CONF is the only other message type that the IPC layer accepts on this link. */
        *seq = ((const struct ms_log_conf *)(const void *)message->body)->seq;
    }
}

/* Decodes the next group of entries from raftd's current message into staging->chunk. */
static int decode_chunk(struct append_staging *staging)
{
    staging->chunk_count = 0;
    while (staging->entries_left > 0 && staging->chunk_count < APPEND_STAGING_CHUNK_ENTRIES) {
        struct ms_ipc_entry header;
        const uint8_t *data;

        if (ms_entries_next(&staging->entries, &header, &data) != MS_OK ||
            header.index != staging->next_index) {
            return MS_EPROTO;
        }
        staging->chunk[staging->chunk_count] = (struct log_entry){.term = header.term,
                                                                  .index = header.index,
                                                                  .type = header.type,
                                                                  .data_bytes = header.len_bytes,
                                                                  .data = data};
        staging->next_index++;
        staging->entries_left--;
        staging->chunk_count++;
    }
    if (staging->entries_left == 0 && staging->entries.offset != staging->entries.payload_bytes) {
        return MS_EPROTO;
    }
    staging->has_chunk = true;
    return MS_OK;
}

/*
 * Records the new cluster version in the data directory if an entry raises that version. This keeps
 * older builds from opening the log.
 *
 * The version is recorded before the entry is written to the log. Waiting until the entry is
 * applied would be too late: by then, the log could hold later, acknowledged entries that older
 * builds do not support.
 *
 * A version that this build does not support is not recorded. storaged stops when it tries to apply
 * that entry.
 */
static int require_versions(const struct append_staging *staging, struct ms_err *err)
{
    for (size_t i = 0; i < staging->chunk_count; i++) {
        const struct log_entry *entry = &staging->chunk[i];
        struct ms_command command;

        if (entry->type == MS_ENTRY_NORMAL &&
            entry->data_bytes == MS_COMMAND_HEADER_BYTES + sizeof(command.cluster_version) &&
            ms_command_decode(entry->data, entry->data_bytes, &command) == MS_OK &&
            command.kind == MS_COMMAND_CLUSTER_VERSION &&
            command.cluster_version <= ms_version_cluster_max()) {
            MS_TRY(ms_identity_file_require_version(staging->node_dir,
                                                    (uint32_t)command.cluster_version, err));
        }
    }
    return MS_OK;
}

static int stage_append(struct append_staging *staging, struct log_store *store, struct ms_err *err)
{
    const struct ms_log_append *append = (const void *)staging->message.body;

    for (;;) {
        const struct ms_hard_state *hard_state;

        if (!staging->has_chunk) {
            MS_TRY(decode_chunk(staging));
        }
        MS_TRY(require_versions(staging, err));
        if (staging->chunk_count > 0) {
            const struct log_entry *first = &staging->chunk[0];

            MS_TRY(log_mark_prepare(
                staging->mark, (struct ms_log_position){.term = first->term, .index = first->index},
                err));
        }
        /*
         * Pass the hard state to the log store only with the last chunk of entries, because its
         * commit index can refer to the message's last entry.
         */
        hard_state =
            staging->entries_left == 0 && append->has_hard_state != 0 ? &append->hard_state : NULL;
        MS_TRY(log_store_append(store, staging->chunk, staging->chunk_count, hard_state, err));
        staging->has_chunk = false;
        if (staging->entries_left == 0) {
            staging->ends_repair |= append->ends_repair != 0;
            return MS_OK;
        }
    }
}

static int install_snapshot(struct append_staging *staging, struct log_store *store,
                            const struct log_store_install *install, struct ms_err *err)
{
    const struct ms_log_position position = {.term = install->term, .index = install->index};

    log_mark_set_conf(staging->mark, staging->self, install->conf, install->conf_bytes);
    /* A claim can put the state ahead of the log. Only a member with peers may rebuild that log. */
    MS_TRY(log_mark_sync_flags(staging->mark, err));
    MS_TRY(staging->claim(staging->ctx, install->index, install->term, err));
    MS_TRY(log_mark_prepare(staging->mark, position, err));
    return log_store_install(store, install, err);
}

static int stage_snapshot(struct append_staging *staging, struct log_store *store,
                          struct ms_err *err)
{
    const struct ms_ipc_message *message = &staging->message;
    const struct ms_log_snapshot *snapshot = (const void *)message->body;
    const struct log_store_install install = {.index = snapshot->index,
                                              .term = snapshot->term,
                                              .hard_state = snapshot->hard_state,
                                              .conf = message->payload,
                                              .conf_bytes = message->payload_bytes};
    int rc;

    if (message->payload_bytes > MS_CONF_STATE_BYTES_MAX || snapshot->index == 0) {
        return MS_EPROTO;
    }
    rc = install_snapshot(staging, store, &install, err);
    switch (rc) {
    case MS_ENOENT:
        return MS_EPROTO;
    case MS_EBUSY:
        return MS_EAGAIN;
    case MS_EAGAIN:
        return MS_EBUSY;
    default:
        return rc;
    }
}

static int stage_conf(const struct append_staging *staging, struct log_store *store,
                      struct ms_err *err)
{
    const struct ms_ipc_message *message = &staging->message;
    const struct ms_log_conf *conf = (const void *)message->body;

    if (message->payload_bytes > MS_CONF_STATE_BYTES_MAX) {
        return MS_EPROTO;
    }
    log_mark_set_conf(staging->mark, staging->self, message->payload, message->payload_bytes);
    return log_store_put_conf(store, conf->index, message->payload, message->payload_bytes, err);
}

int append_staging_stage(struct append_staging *staging, struct log_store *store,
                         struct ms_err *err)
{
    if (staging->message.type == MS_IPC_LOG_APPEND) {
        MS_TRY(stage_append(staging, store, err));
    } else if (staging->message.type == MS_IPC_LOG_SNAPSHOT) {
        MS_TRY(stage_snapshot(staging, store, err));
    } else {
        MS_TRY(stage_conf(staging, store, err));
    }
    staging->busy = false;
    return MS_OK;
}

int append_staging_synced(struct append_staging *staging, struct log_store *store,
                          struct ms_err *err)
{
    const struct ms_node_event event = {
        .kind = MS_EVENT_QUARANTINE, .cause = "log_repaired", .member = staging->self};
    struct log_state state;

    log_store_state(store, &state);
    if (!staging->ends_repair) {
        return log_mark_advance(staging->mark, &state, err);
    }
    staging->ends_repair = false;
    MS_TRY(log_mark_end_repair(staging->mark, &state, err));
    ms_log(MS_LOG_INFO, "the Raft log is repaired", MS_F_U64("last_index", state.last_index));
    ms_event_record(&event, "the Raft log of member %s is repaired", staging->self_label);
    return MS_OK;
}
