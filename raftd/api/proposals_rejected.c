#include "raftd/api/proposals_rejected.h"

#include <assert.h>

#include "common/base/err.h"
#include "common/base/le.h"
#include "common/kv/command.h"

#define HEADER_BYTES 8u
#define ID_BYTES     16u

enum header_offset {
    OFFSET_FORMAT = 0,
    OFFSET_REASON = 1,
    OFFSET_COUNT = 2,
    OFFSET_ZERO = 4,
};

enum id_offset {
    OFFSET_CLIENT_ID = 0,
    OFFSET_SEQ = 8,
};

bool proposals_rejected_fill(struct proposals_rejected *rejected, const struct raft_slice *entries,
                             size_t *pos)
{
    rejected->count = 0;
    for (; *pos < entries->count && rejected->count < PROPOSALS_REJECTED_IDS_MAX; (*pos)++) {
        const struct raft_entry *entry = &entries->entries[*pos];
        struct ms_command command;

        if (entry->type == RAFT_ENTRY_NORMAL &&
            ms_command_decode(entry->data, entry->len_bytes, &command) == MS_OK &&
            command.id.client_id != 0) {
            rejected->ids[rejected->count++] = command.id;
        }
    }
    return rejected->count > 0;
}

size_t proposals_rejected_encode(const struct proposals_rejected *rejected, uint8_t *dst)
{
    assert(rejected->count > 0 && rejected->count <= PROPOSALS_REJECTED_IDS_MAX);
    dst[OFFSET_FORMAT] = PROPOSALS_REJECTED_FORMAT;
    dst[OFFSET_REASON] = (uint8_t)rejected->reason;
    ms_le_put_u16(dst + OFFSET_COUNT, (uint16_t)rejected->count);
    ms_le_put_u32(dst + OFFSET_ZERO, 0);
    for (size_t i = 0; i < rejected->count; i++) {
        uint8_t *id = dst + HEADER_BYTES + i * ID_BYTES;

        ms_le_put_u64(id + OFFSET_CLIENT_ID, rejected->ids[i].client_id);
        ms_le_put_u64(id + OFFSET_SEQ, rejected->ids[i].seq);
    }
    return HEADER_BYTES + rejected->count * ID_BYTES;
}

static bool is_reason(uint8_t number)
{
    switch ((enum ms_reject_reason)number) {
    case MS_REJECTED_NO_LEADER:
    case MS_REJECTED_BUSY:
    case MS_REJECTED_NO_SPACE:
    case MS_REJECTED_TOO_LARGE:
    case MS_REJECTED_RETRY_LATER:
        return true;
    /*
     * The following rejection reasons are invalid in a peer message, because a node sends them only
     * to its own apids.
     */
    case MS_REJECTED_VERSION:
    case MS_REJECTED_REMOVED:
        break;
    }
    return false;
}

int proposals_rejected_decode(const uint8_t *data, size_t len_bytes, struct proposals_rejected *out)
{
    struct proposals_rejected rejected = {0};

    if (len_bytes < HEADER_BYTES || data[OFFSET_FORMAT] != PROPOSALS_REJECTED_FORMAT ||
        !is_reason(data[OFFSET_REASON]) || ms_le_get_u32(data + OFFSET_ZERO) != 0) {
        return MS_EPROTO;
    }
    rejected.reason = (enum ms_reject_reason)data[OFFSET_REASON];
    rejected.count = ms_le_get_u16(data + OFFSET_COUNT);
    if (rejected.count == 0 || rejected.count > PROPOSALS_REJECTED_IDS_MAX ||
        len_bytes != HEADER_BYTES + rejected.count * ID_BYTES) {
        return MS_EPROTO;
    }
    for (size_t i = 0; i < rejected.count; i++) {
        const uint8_t *id = data + HEADER_BYTES + i * ID_BYTES;

        rejected.ids[i].client_id = ms_le_get_u64(id + OFFSET_CLIENT_ID);
        rejected.ids[i].seq = ms_le_get_u64(id + OFFSET_SEQ);
        if (rejected.ids[i].client_id == 0) {
            return MS_EPROTO;
        }
    }
    *out = rejected;
    return MS_OK;
}
