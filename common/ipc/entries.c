#include "common/ipc/entries.h"

#include <assert.h>
#include <string.h>

#define ENTRY_ALIGN 8u

size_t ms_entry_bytes(size_t data_bytes)
{
    return sizeof(struct ms_ipc_entry) + (data_bytes + ENTRY_ALIGN - 1) / ENTRY_ALIGN * ENTRY_ALIGN;
}

size_t ms_entry_put(uint8_t *dst, const struct ms_ipc_entry *header, const void *data)
{
    size_t total = ms_entry_bytes(header->len_bytes);

    /* zero the padding; the copies below overwrite the other bytes */
    memset(dst + total - ENTRY_ALIGN, 0, ENTRY_ALIGN);
    memcpy(dst, header, sizeof(*header));
    if (header->len_bytes > 0) {
        memcpy(dst + sizeof(*header), data, header->len_bytes);
    }
    return total;
}

int ms_entries_next(struct ms_entries *entries, struct ms_ipc_entry *header, const uint8_t **data)
{
    size_t rest = entries->payload_bytes - entries->offset;
    struct ms_ipc_entry copy;

    assert(entries->offset <= entries->payload_bytes);
    if (rest == 0) {
        return MS_ENOENT;
    }
    if (rest < sizeof(copy)) {
        return MS_EPROTO;
    }
    memcpy(&copy, entries->payload + entries->offset, sizeof(copy));
    if (copy.index == 0 || copy.term == 0 || copy.type > MS_ENTRY_CONF_CHANGE_V2 ||
        ms_entry_bytes(copy.len_bytes) > rest) {
        return MS_EPROTO;
    }
    *header = copy;
    *data = entries->payload + entries->offset + sizeof(copy);
    entries->offset += ms_entry_bytes(copy.len_bytes);
    return MS_OK;
}
