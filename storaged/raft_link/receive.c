/*
 * The receiving side of the applier. Reads raftd's messages, collects their committed entries into
 * the batch that applier.c applies, and dispatches all other messages.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/kv/command.h"
#include "storaged/raft_link/private.h"

/* ---- entries ---- */

/*
 * Ensures that len_bytes are free in the buffer that collects the next batch of entries to apply.
 * Returns MS_EFULL if the entries already in the buffer must be applied first.
 */
static int reserve_batch_data(struct applier *applier, size_t len_bytes)
{
    uint8_t *grown;

    if (len_bytes <= applier->data_capacity - applier->data_bytes) {
        return MS_OK;
    }
    if (applier->batch_count > 0) {
        return MS_EFULL;
    }
    /* len_bytes is bounded by the maximum message size, MS_REASSEMBLY_BYTES_MAX. */
    grown = realloc(applier->data, len_bytes);
    if (grown == NULL) {
        return MS_ENOMEM;
    }
    applier->data = grown;
    applier->data_capacity = len_bytes;
    return MS_OK;
}

/*
 * Lets a compaction to `revision` proceed once the synced watches have reached it. Returns MS_EFULL
 * if the batch must be applied first, or MS_EAGAIN to wait.
 */
static int wait_for_watches(struct applier *applier, uint64_t revision)
{
    uint64_t reached = UINT64_MAX;

    for (size_t i = 0; i < MS_API_WORKERS_MAX; i++) {
        const uint64_t dispatched = ms_status_get_hold(&applier->options.apids[i].dispatched);

        reached = MIN(reached, dispatched);
    }
    if (reached < revision && applier->batch_count > 0) {
        return MS_EFULL;
    }
    if (reached < MIN(revision, applier->meta.revision) && reached != applier->abandoned_revision) {
        const struct ms_instant now = ms_clock_now();

        if (applier->watch_deadline.ns == 0) {
            applier->watch_deadline = ms_clock_add_ms(now, applier->options.watch_wait_ms);
        }
        if (now.ns < applier->watch_deadline.ns) {
            return MS_EAGAIN;
        }
        applier->abandoned_revision = reached;
    }
    applier->watch_deadline.ns = 0;
    return MS_OK;
}

/*
 * Copies an entry into the batch of entries to apply. Returns MS_EFULL if the batch must be applied
 * first, or MS_EAGAIN if the entry must wait.
 *
 * The value of a large put is not copied and stays in the shared ring. A faulty raftd could still
 * modify the value there. That cannot affect the state machine's decisions, which depend only on
 * the copied part of the entry.
 */
static int add_entry(struct applier *applier, const struct ms_ipc_entry *entry, const uint8_t *data)
{
    uint8_t header[MS_COMMAND_HEADER_BYTES];
    size_t copy_bytes = entry->len_bytes;
    struct ms_command command;
    uint8_t *copy;

    if (entry->type == MS_ENTRY_NORMAL && entry->len_bytes == sizeof(header) &&
        ms_command_decode(memcpy(header, data, sizeof(header)), sizeof(header), &command) ==
            MS_OK &&
        command.kind == MS_COMMAND_COMPACT) {
        MS_TRY(wait_for_watches(applier, command.revision));
    }
    if (entry->type == MS_ENTRY_NORMAL && entry->len_bytes >= APPLIER_ZERO_COPY_BYTES) {
        memcpy(header, data, sizeof(header));
        copy_bytes = ms_command_prefix_bytes(header, entry->len_bytes);
        if (entry->len_bytes - copy_bytes < APPLIER_ZERO_COPY_BYTES) {
            copy_bytes = entry->len_bytes;
        }
    }
    MS_TRY(reserve_batch_data(applier, copy_bytes));
    copy = applier->data + applier->data_bytes;
    memcpy(copy, data, copy_bytes);
    if (copy_bytes < entry->len_bytes) {
        /*
         * A faulty raftd could have changed the header in the ring since it was first read. Keep
         * the first version, because copy_bytes was computed from it.
         */
        memcpy(copy, header, sizeof(header));
        applier->references_ring = true;
    }
    applier->batch[applier->batch_count++] = (struct apply_entry){
        .index = entry->index,
        .term = entry->term,
        .type = entry->type,
        .data = copy,
        .len_bytes = entry->len_bytes,
        .value = copy_bytes < entry->len_bytes ? data + copy_bytes : NULL,
        .committed_ns = applier->committed_ns,
    };
    applier->data_bytes += copy_bytes;
    applier->command_bytes += entry->len_bytes;
    return MS_OK;
}

/*
 * Adds the entries in raftd's current message to the batch of entries to apply. Returns the errors
 * of add_entry(), or MS_EPROTO.
 */
static int add_entries(struct applier *applier)
{
    while (applier->entries_left > 0) {
        struct ms_entries before = applier->entries;
        struct ms_ipc_entry header;
        const uint8_t *data;
        int rc;

        if (applier->batch_count == APPLIER_BATCH_ENTRIES) {
            return MS_EFULL;
        }
        if (ms_entries_next(&applier->entries, &header, &data) != MS_OK ||
            header.index != applier->next_index || header.index > applier->durable) {
            return MS_EPROTO;
        }
        rc = add_entry(applier, &header, data);
        if (rc != MS_OK) {
            applier->entries = before;
            return rc;
        }
        applier->next_index++;
        applier->entries_left--;
    }
    return applier->entries.offset == applier->entries.payload_bytes ? MS_OK : MS_EPROTO;
}

/* ---- messages ---- */

/* Starts processing the message that was just received into applier->message. */
static void begin_message(struct applier *applier)
{
    const struct ms_ipc_message *message = &applier->message;

    applier->has_message = true;
    applier->entries_left = 0;
    applier->entries = (struct ms_entries){0};
    if (message->type == MS_IPC_APPLY_ENTRIES) {
        const struct ms_apply_entries *entries = (const void *)message->body;
        struct log_state state;

        /* Only entries that are durable in the local log may be applied. */
        log_store_state(applier->options.store, &state);
        applier->durable = state.last_index;
        applier->entries_left = entries->count;
        applier->next_index = entries->first_index;
        applier->committed_ns = entries->committed_ns;
        applier->entries = (struct ms_entries){.payload = message->payload,
                                               .payload_bytes = message->payload_bytes};
    }
}

static int handle_conf(struct applier *applier, struct ms_err *err)
{
    const struct ms_ipc_message *message = &applier->message;
    const struct ms_apply_conf *body = (const void *)message->body;
    struct ms_conf_state conf;

    /* raftd cannot process the next configuration change until this one is acknowledged. */
    applier->needs_wakeup = true;
    if (ms_conf_state_decode(message->payload, message->payload_bytes, &conf) == MS_OK) {
        applier->needs_hint |= ms_conf_state_has_other_voter(&conf, applier->options.self);
    }
    return apply_conf(applier->options.apply, body->index, message->payload, message->payload_bytes,
                      err);
}

/*
 * Handles raftd's current message. Returns MS_EFULL if the collected entries must be applied first,
 * MS_EAGAIN if the outgoing ring is full or an entry must wait, or MS_EBUSY if a snapshot must be
 * installed first.
 */
static int handle_message(struct applier *applier, struct ms_err *err)
{
    const struct ms_ipc_message *message = &applier->message;
    const void *body = message->body;

    switch (message->type) {
    case MS_IPC_APPLY_ENTRIES:
        return add_entries(applier);
    case MS_IPC_APPLY_CONF:
        return handle_conf(applier, err);
    case MS_IPC_APPLY_SNAPSHOT:
        applier->needs_wakeup = true;
        applier->installing_snapshot = true;
        memcpy(&applier->snapshot, body, sizeof(applier->snapshot));
        return MS_EBUSY;
    default:
        applier->other_messages++;
        applier->needs_wakeup = true;
        return applier->draining
                   ? MS_OK
                   : raft_requests_handle(&applier->requests, message, &applier->link, err);
    }
}

void applier_release_message(struct applier *applier)
{
    applier->has_message = false;
    applier->message_consumed = false;
    ms_link_release(&applier->link);
}

int applier_fill_batch(struct applier *applier, bool *ring_full, struct ms_err *err)
{
    applier->other_messages = 0;
    while (!applier->message_consumed && applier->data_bytes < APPLIER_BATCH_BYTES &&
           applier->other_messages < APPLIER_OTHER_MESSAGES_MAX) {
        int rc;

        if (!applier->has_message) {
            rc = ms_link_receive(&applier->link, &applier->message);
            if (rc == MS_EAGAIN || rc == MS_EPEER) {
                return MS_EAGAIN;
            }
            if (rc == MS_ENOMEM) {
                return ms_err_set(err, rc, 0, "out of memory receiving a large log entry");
            }
            if (rc != MS_OK) {
                return ms_err_set(err, MS_EPROTO, 0,
                                  "malformed message on the apply link (IPC from raftd)");
            }
            begin_message(applier);
        }
        rc = handle_message(applier, err);
        if (rc == MS_EFULL && applier->batch_count > 0) {
            return MS_OK;
        }
        if (rc == MS_EAGAIN || rc == MS_EBUSY) {
            *ring_full = rc == MS_EAGAIN;
            return MS_OK;
        }
        if (rc == MS_EPROTO || rc == MS_EFULL) {
            return ms_err_set(err, MS_EPROTO, 0,
                              "invalid %s message on the apply link (IPC from raftd)",
                              ms_ipc_name(applier->message.type));
        }
        MS_TRY(rc);
        if (applier->references_ring) {
            applier->message_consumed = true;
            return MS_OK;
        }
        applier_release_message(applier);
    }
    return MS_OK;
}
