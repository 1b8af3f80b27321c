/*
 * Catalog of all IPC messages that workers exchange over shared-memory rings.
 *
 * A message is a fixed-size body, optionally followed by a variable-length payload. Each row of the
 * table defines a message's id, name, link, sender, receiver, body struct and payload kind. The
 * type enum, the message names and the receiver's checks (known type, permitted sender, exact
 * length) are all generated from the table. Each link's bodies are in a header of their own.
 *
 * Ids are never reused: 0x0408 to 0x040c and 0x040f belonged to messages that have been removed.
 * Messages use host byte order, because they never leave the machine. All padding is explicit and
 * zero.
 */
#ifndef METASTORE_COMMON_IPC_CATALOG_H
#define METASTORE_COMMON_IPC_CATALOG_H

#include <stdint.h>

#include "common/base/types.h"
#include "common/ipc/api_raft_messages.h"
#include "common/ipc/api_store_messages.h"
#include "common/ipc/lease_info.h"
#include "common/ipc/member_request.h"
#include "common/ipc/raft_apply_messages.h"
#include "common/ipc/raft_log_messages.h"
#include "common/kv/result_code.h"
#include "common/node/roles.h"

/*
 * A link is a pair of shared-memory ring buffers between two workers. The two ends of a link are
 * called left and right. The comment on each link kind names the left worker first.
 */
enum ms_link_kind {
    MS_LINK_API_RAFT = 1, /* apid <-> raftd: proposals and ReadIndex requests */
    /* apid <-> storaged: proposal results, reads, and requests to wait for an applied index */
    MS_LINK_API_STORE = 2,
    MS_LINK_RAFT_LOG = 3, /* raftd <-> storaged's log thread: log appends and acks */
    /* raftd <-> storaged's main thread: applying entries, reading the log, and snapshots */
    MS_LINK_RAFT_APPLY = 4,
};
#define MS_LINK_KIND_COUNT 5

#define MS_PAYLOAD_NONE  0
#define MS_PAYLOAD_BYTES 1
/*
 * The payload may be larger than one record in the ring buffer. ms_link_send_long() splits such a
 * payload into parts.
 */
#define MS_PAYLOAD_LONG 2

/* clang-format off */
#define MS_IPC_CATALOG(X)                                                                                \
    /* id     name               link        from      to        body                         payload */ \
    X(0x0101, PROPOSE,           API_RAFT,   APID,     RAFTD,    struct ms_propose,           BYTES)     \
    X(0x0102, PROPOSE_REJECTED,  API_RAFT,   RAFTD,    APID,     struct ms_propose_rejected,  NONE)      \
    X(0x0103, READ_INDEX,        API_RAFT,   APID,     RAFTD,    struct ms_read_index,        NONE)      \
    X(0x0104, READ_READY,        API_RAFT,   RAFTD,    APID,     struct ms_read_ready,        NONE)      \
    X(0x0105, MEMBER_REQUEST,    API_RAFT,   APID,     RAFTD,    struct ms_member_request,    BYTES)     \
    X(0x0106, MEMBER_RESPONSE,   API_RAFT,   RAFTD,    APID,     struct ms_member_response,   BYTES)     \
    X(0x0107, PROPOSALS_LOST,    API_RAFT,   RAFTD,    APID,     struct ms_proposals_lost,    NONE)      \
    X(0x0110, LEASE_ASK,         API_RAFT,   APID,     RAFTD,    struct ms_lease_time,        NONE)      \
    X(0x0111, LEASE_TIME,        API_RAFT,   RAFTD,    APID,     struct ms_lease_time,        NONE)      \
    X(0x0201, LOG_STATE,         RAFT_LOG,   STORAGED, RAFTD,    struct ms_log_state,         BYTES)     \
    X(0x0202, LOG_APPEND,        RAFT_LOG,   RAFTD,    STORAGED, struct ms_log_append,        LONG)      \
    X(0x0203, LOG_DURABLE,       RAFT_LOG,   STORAGED, RAFTD,    struct ms_log_durable,       NONE)      \
    X(0x0204, LOG_SPACE,         RAFT_LOG,   STORAGED, RAFTD,    struct ms_log_space,         NONE)      \
    X(0x0205, LOG_CONF,          RAFT_LOG,   RAFTD,    STORAGED, struct ms_log_conf,          BYTES)     \
    X(0x0206, LOG_SNAPSHOT,      RAFT_LOG,   RAFTD,    STORAGED, struct ms_log_snapshot,      BYTES)     \
    X(0x0301, APPLY_STATE,       RAFT_APPLY, STORAGED, RAFTD,    struct ms_apply_state,       NONE)      \
    X(0x0302, APPLY_ENTRIES,     RAFT_APPLY, RAFTD,    STORAGED, struct ms_apply_entries,     LONG)      \
    X(0x0303, APPLY_DONE,        RAFT_APPLY, STORAGED, RAFTD,    struct ms_apply_done,        NONE)      \
    X(0x0304, LOG_READ,          RAFT_APPLY, RAFTD,    STORAGED, struct ms_log_read,          NONE)      \
    X(0x0305, LOG_ENTRIES,       RAFT_APPLY, STORAGED, RAFTD,    struct ms_log_entries,       LONG)      \
    X(0x0306, LOG_COMPACTED,     RAFT_APPLY, STORAGED, RAFTD,    struct ms_log_compacted,     NONE)      \
    X(0x0307, INTERNAL_PROPOSAL, RAFT_APPLY, STORAGED, RAFTD,    struct ms_internal_proposal, BYTES)     \
    X(0x0308, APPLY_CONF,        RAFT_APPLY, RAFTD,    STORAGED, struct ms_apply_conf,        BYTES)     \
    X(0x0309, SNAP_OPEN,         RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_open,         NONE)      \
    X(0x030a, SNAP_OPENED,       RAFT_APPLY, STORAGED, RAFTD,    struct ms_snap_opened,       BYTES)     \
    X(0x030b, SNAP_READ,         RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_read,         NONE)      \
    X(0x030c, SNAP_DATA,         RAFT_APPLY, STORAGED, RAFTD,    struct ms_snap_data,         BYTES)     \
    X(0x030d, SNAP_CLOSE,        RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_close,        NONE)      \
    X(0x030e, SNAP_RECEIVE,      RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_receive,      NONE)      \
    X(0x030f, SNAP_WRITE,        RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_write,        BYTES)     \
    X(0x0310, SNAP_PROGRESS,     RAFT_APPLY, STORAGED, RAFTD,    struct ms_snap_progress,     NONE)      \
    X(0x0311, SNAP_ABANDON,      RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_abandon,      NONE)      \
    X(0x0312, APPLY_SNAPSHOT,    RAFT_APPLY, RAFTD,    STORAGED, struct ms_apply_snapshot,    NONE)      \
    X(0x0313, LOG_TERMS_READ,    RAFT_APPLY, RAFTD,    STORAGED, struct ms_log_terms_read,    NONE)      \
    X(0x0314, LOG_TERMS,         RAFT_APPLY, STORAGED, RAFTD,    struct ms_log_terms,         BYTES)     \
    X(0x0315, SNAP_REVERIFY,     RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_reverify,     NONE)      \
    X(0x0316, STATE_STATUS,      RAFT_APPLY, STORAGED, RAFTD,    struct ms_state_status,      BYTES)     \
    X(0x031e, LEASE_MEASURE,     RAFT_APPLY, RAFTD,    STORAGED, struct ms_lease_time,        NONE)      \
    X(0x031f, LEASE_MEASURED,    RAFT_APPLY, STORAGED, RAFTD,    struct ms_lease_time,        NONE)      \
    X(0x0401, STORE_OPENED,      API_STORE,  STORAGED, APID,     struct ms_store_opened,      BYTES)     \
    X(0x0402, APPLY_RESULT,      API_STORE,  STORAGED, APID,     struct ms_apply_result,      LONG)      \
    X(0x0403, WAIT_APPLIED,      API_STORE,  APID,     STORAGED, struct ms_wait_applied,      NONE)      \
    X(0x0404, WAIT_DONE,         API_STORE,  STORAGED, APID,     struct ms_wait_done,         NONE)      \
    X(0x0405, STORE_SPACE,       API_STORE,  STORAGED, APID,     struct ms_store_space,       NONE)      \
    X(0x0406, STORE_GET,         API_STORE,  APID,     STORAGED, struct ms_store_get,         BYTES)     \
    X(0x0407, STORE_VALUE,       API_STORE,  STORAGED, APID,     struct ms_store_value,       LONG)      \
    X(0x040d, STORE_READ,        API_STORE,  APID,     STORAGED, struct ms_store_read,        BYTES)     \
    X(0x040e, STORE_RESULT,      API_STORE,  STORAGED, APID,     struct ms_store_result,      LONG)      \
    X(0x0410, BACKUP_READ,       API_STORE,  APID,     STORAGED, struct ms_backup_read,       NONE)      \
    X(0x0411, BACKUP_CHUNK,      API_STORE,  STORAGED, APID,     struct ms_backup_chunk,      BYTES)     \
    X(0x0412, BACKUP_END,        API_STORE,  APID,     STORAGED, struct ms_backup_end,        NONE)      \
    X(0x0413, AUTH_STATE,        API_STORE,  STORAGED, APID,     struct ms_auth_state,        LONG)
/* clang-format on */

enum ms_ipc_type {
#define MS_IPC_ENUM(id, name, link, from, to, body, payload) MS_IPC_##name = (id),
    MS_IPC_CATALOG(MS_IPC_ENUM)
#undef MS_IPC_ENUM
};

/* Maximum size of a message body. Receivers copy the body out of the ring before validating it. */
#define MS_IPC_BODY_MAX 96

#define MS_IPC_SIZE_CHECK(id, name, link, from, to, body, payload) \
    static_assert(sizeof(body) <= MS_IPC_BODY_MAX && sizeof(body) % 8 == 0, #name " layout");
MS_IPC_CATALOG(MS_IPC_SIZE_CHECK)
#undef MS_IPC_SIZE_CHECK

#endif
