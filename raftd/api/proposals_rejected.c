#include "raftd/api/proposals_rejected.h"

#include <assert.h>

#include "common/base/err.h"
#include "common/base/wire.h"
#include "common/kv/command.h"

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

static bool is_reason(enum ms_reject_reason reason)
{
    switch (reason) {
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

static void wire_rejected(struct ms_wire *wire, struct proposals_rejected *rejected)
{
    ms_wire_constant(wire, PROPOSALS_REJECTED_FORMAT, 1);
    MS_WIRE_U8(wire, &rejected->reason);
    ms_wire_require(wire, is_reason(rejected->reason));
    MS_WIRE_U16(wire, &rejected->count);
    ms_wire_require(wire, rejected->count > 0 && rejected->count <= PROPOSALS_REJECTED_IDS_MAX);
    ms_wire_constant(wire, 0, 4);
    for (size_t i = 0; i < rejected->count && !wire->has_failed; i++) {
        MS_WIRE_U64(wire, &rejected->ids[i].client_id);
        ms_wire_require(wire, rejected->ids[i].client_id != 0);
        MS_WIRE_U64(wire, &rejected->ids[i].seq);
    }
}

size_t proposals_rejected_encode(const struct proposals_rejected *rejected, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, PROPOSALS_REJECTED_BYTES_MAX);

    assert(rejected->count > 0 && rejected->count <= PROPOSALS_REJECTED_IDS_MAX);
    wire_rejected(&wire, (struct proposals_rejected *)rejected);
    return wire.used_bytes;
}

int proposals_rejected_decode(const uint8_t *data, size_t len_bytes, struct proposals_rejected *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct proposals_rejected rejected = {0};

    wire_rejected(&wire, &rejected);
    if (!ms_wire_is_complete(&wire)) {
        return MS_EPROTO;
    }
    *out = rejected;
    return MS_OK;
}
