/*
 * Converts between struct raft_entry and struct ms_ipc_entry.
 */
#include "raftd/storage/entries.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/ipc/entries.h"

static_assert((int)RAFT_ENTRY_NORMAL == (int)MS_ENTRY_NORMAL, "entry types differ");
static_assert((int)RAFT_ENTRY_CONF_CHANGE == (int)MS_ENTRY_CONF_CHANGE, "entry types differ");
static_assert((int)RAFT_ENTRY_CONF_CHANGE_V2 == (int)MS_ENTRY_CONF_CHANGE_V2, "entry types differ");

size_t entries_fit(const struct raft_entry *entries, size_t count, size_t payload_max)
{
    size_t limit = payload_max < ENTRIES_MESSAGE_BYTES ? payload_max : ENTRIES_MESSAGE_BYTES;
    size_t used = 0;
    size_t fit = 0;

    while (fit < count) {
        used += ms_entry_bytes(entries[fit].len_bytes);
        if (fit > 0 && used > limit) {
            break;
        }
        fit++;
    }
    return fit;
}

static struct ms_ipc_entry header_of(const struct raft_entry *entry)
{
    assert(entry->len_bytes <= UINT32_MAX);
    return (struct ms_ipc_entry){.term = entry->term,
                                 .index = entry->index,
                                 .type = (uint32_t)entry->type,
                                 .len_bytes = (uint32_t)entry->len_bytes};
}

/*
 * Sends a single entry, in several parts if it exceeds the ring's message size limit. Such an entry
 * can come from another member that accepts larger requests than this node.
 */
static int send_one(struct ms_link *link, enum ms_ipc_type type, const void *body,
                    const struct raft_entry *entry)
{
    static const uint8_t zeros[sizeof(uint64_t)];
    const struct ms_ipc_entry header = header_of(entry);
    const struct ms_bytes chunks[] = {
        ms_bytes_of(&header, sizeof(header)), ms_bytes_of(entry->data, entry->len_bytes),
        ms_bytes_of(zeros, ms_entry_bytes(entry->len_bytes) - sizeof(header) - entry->len_bytes)};
    /*
     * The payload id ties the parts of a large entry together. Use the entry's index and term as
     * that id, because they identify the entry uniquely (Raft 5.3).
     */
    const struct ms_link_payload payload = {
        .chunks = chunks, .count = 3, .id = {entry->index, entry->term}};

    return ms_link_send_long(link, type, body, &payload);
}

int entries_send(struct ms_link *link, enum ms_ipc_type type, const void *body,
                 const struct raft_entry *entries, size_t count)
{
    size_t payload_bytes = 0;
    uint8_t *dst;
    void *payload;

    if (count == 1) {
        return send_one(link, type, body, entries);
    }
    for (size_t i = 0; i < count; i++) {
        payload_bytes += ms_entry_bytes(entries[i].len_bytes);
    }
    MS_TRY(ms_link_begin_payload(link, type, body, payload_bytes, &payload));
    dst = payload;
    for (size_t i = 0; i < count; i++) {
        const struct ms_ipc_entry header = header_of(&entries[i]);

        dst += ms_entry_put(dst, &header, entries[i].data);
    }
    ms_link_commit(link);
    return MS_OK;
}

int entries_decode(const struct raft_alloc *alloc, const uint8_t *payload, size_t payload_bytes,
                   raft_index first_index, size_t count, struct raft_slice *out)
{
    struct raft_buffer *buffer = NULL;
    struct raft_entry *entries = NULL;
    uint8_t *copy = NULL;
    struct ms_entries walk;
    int rc;

    /* Validate count before using it as an allocation size. */
    if (count > payload_bytes / sizeof(struct ms_ipc_entry)) {
        return MS_EPROTO;
    }
    if (count == 0) {
        if (payload_bytes != 0) {
            return MS_EPROTO;
        }
        *out = (struct raft_slice){0};
        return MS_OK;
    }
    MS_TRY(raft_buffer_create(alloc, payload_bytes, &buffer, &copy));
    /* Copy the payload before parsing it, because storaged can modify the shared ring. */
    memcpy(copy, payload, payload_bytes);
    walk = (struct ms_entries){.payload = copy, .payload_bytes = payload_bytes};
    entries = calloc(count, sizeof(*entries));
    if (entries == NULL) {
        rc = MS_ENOMEM;
        goto out;
    }
    for (size_t i = 0; i < count; i++) {
        struct ms_ipc_entry header = {0};
        const uint8_t *data = NULL;

        /* Reject a malformed, missing or out-of-order entry. */
        if (ms_entries_next(&walk, &header, &data) != MS_OK || header.index != first_index + i ||
            (i > 0 && header.term < entries[i - 1].term)) {
            rc = MS_EPROTO;
            goto out;
        }
        entries[i] = (struct raft_entry){.term = header.term,
                                         .index = header.index,
                                         .data = header.len_bytes > 0 ? data : NULL,
                                         .len_bytes = header.len_bytes,
                                         .owner = buffer,
                                         .type = (enum raft_entry_type)header.type};
    }
    rc = walk.offset == payload_bytes ? raft_slice_create(alloc, entries, count, out) : MS_EPROTO;

out:
    free(entries);
    raft_buffer_release(buffer);
    return rc;
}
