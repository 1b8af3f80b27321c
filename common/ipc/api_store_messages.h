/*
 * Bodies of the messages between apid and storaged. catalog.h lists the messages.
 */
#ifndef METASTORE_COMMON_IPC_API_STORE_MESSAGES_H
#define METASTORE_COMMON_IPC_API_STORE_MESSAGES_H

#include <stdint.h>

#include "common/base/types.h"
#include "common/ipc/lease_info.h"
#include "common/kv/result_code.h"

/*
 * STORE_OPENED: tells apid how to read the store. It is storaged's first message on every new link
 * to apid, and is sent again whenever the storage engine's file is replaced.
 *
 * The payload is the path of the memory engine's directory. If there is no payload, apid must read
 * through STORE_GET and STORE_READ.
 *
 * A read that uses no ReadIndex request must wait until the log is applied up to read_floor.
 */
struct ms_store_opened {
    uint64_t epoch; /* changes whenever the storage engine's file is replaced */
    raft_index read_floor;
    /* The index that a serializable read of keys needs. Until then it runs as a linearizable one.
     */
    raft_index stale_floor;
};

/*
 * AUTH_STATE: delivers all users and roles (ms_auth_encode()), or the changes since the last such
 * message (ms_auth_changes_since()). It is the next message after every change. On a new link, the
 * whole state precedes STORE_OPENED, unless the cluster has never had users or roles.
 */
struct ms_auth_state {
    raft_index index; /* log index of the last change to the users and roles */
};

/*
 * APPLY_RESULT: the result of a proposal, sent after the storage engine has committed the
 * proposal's effect. The payload is the encoded result (common/kv/result.h).
 */
struct ms_apply_result {
    struct ms_op_id id;
    uint64_t revision; /* store revision after the operation; for a put, the key's mod revision */
    uint32_t code;     /* enum ms_result_code */
    uint32_t pad;
    /*
     * Timestamps on CLOCK_BOOTTIME, used to log slow requests. committed_ns is copied from
     * APPLY_ENTRIES, and is 0 if this message repeats a stored result. apply_began_ns and
     * apply_ended_ns tell when storaged began and finished applying the batch of entries.
     */
    uint64_t committed_ns;
    uint64_t apply_began_ns;
    uint64_t apply_ended_ns;
};

/* WAIT_APPLIED: asks storaged to send WAIT_DONE with the same request id once applied >= index. */
struct ms_wait_applied {
    uint64_t request;
    raft_index index;
};

struct ms_wait_done {
    uint64_t request;
    raft_index applied;
};

/*
 * STORE_SPACE: reports whether the storage engine is full and which alarms are active. storaged
 * sends it after STORE_OPENED on every new link, and whenever either value changes. If a command
 * changes the alarms, this message is sent before that command's result. While memory_full is set,
 * puts are rejected with HTTP 507.
 */
struct ms_store_space {
    uint32_t memory_full;
    uint32_t alarms; /* bit set of the active alarm kinds (MS_ALARM_BIT, common/kv/alarm.h) */
    /*
     * enum ms_outage (common/node/outage.h): the reason why storaged has stopped applying Raft log
     * entries, or 0
     */
    uint32_t halt;
    uint32_t leases_full;    /* 1 if this node has no memory for more leases */
    uint64_t withholds_auth; /* 1 if the users are lost, so that no AUTH_STATE is sent */
};

/*
 * STORE_GET and STORE_READ ask storaged to read data that apid cannot read itself. storaged
 * responds once to each request, after it has applied the log up to the request's index. A request
 * that is waiting for its index does not block other requests, so responses may arrive in any
 * order. If the link closes, apid resends the pending requests.
 */

/*
 * STORE_GET: reads the key in the payload. It is the fast path for the most common read. Revision 0
 * means the latest revision. The response is STORE_VALUE, whose payload is the value and whose
 * status is one of these:
 *
 *   MS_OK
 *   MS_ENOENT      the key did not exist at that revision
 *   MS_ECOMPACTED  the revision has been compacted
 *   MS_EINVAL      the revision is in the future
 */
struct ms_store_get {
    uint64_t request;
    raft_index index;
    uint64_t revision;
};

struct ms_store_value {
    uint64_t request;
    uint64_t create_revision;
    uint64_t mod_revision;
    uint64_t version;
    uint64_t lease;
    uint64_t store_revision; /* current store revision; set for every status */
    uint64_t apply_ended_ns; /* see struct ms_store_result */
    int32_t status;          /* unless this is MS_OK, the fields that describe the key are 0 */
    uint32_t pad;
};

enum ms_store_read_kind {
    /*
     * The payload is a read-only operation (common/kv/op.h). If the response's code is
     * MS_RESULT_OK, the response carries the encoded result (common/kv/result.h). A large read runs
     * in several steps (common/read/read_scheduler.h). If its deadline passes first, the read is
     * dropped without a response.
     */
    MS_STORE_READ_OP = 1,
    /*
     * The payload is a key filter (common/read/key_filter.h) if has_keys is set. The response has a
     * page of events (common/read/events_page.h), even if its code is MS_RESULT_COMPACTED.
     */
    MS_STORE_READ_EVENTS = 2,
    /* The request has no payload. The response has lease information (common/ipc/lease_info.h). */
    MS_STORE_READ_LEASES = 3,
    /*
     * Drops the large read that has the same request id, if it is still running. The request has no
     * payload and gets no response.
     */
    MS_STORE_READ_CANCEL = 4,
    /* The payload is a cursor, and the response has its page (common/read/size_scan.h). */
    MS_STORE_READ_SIZES = 5,
    /* The payload is a query, and the response is an array of spans (common/ipc/time_span.h). */
    MS_STORE_READ_TIMES = 6,
};

/* STORE_READ: performs any read that STORE_GET does not cover. The response is STORE_RESULT. */
struct ms_store_read {
    uint64_t request; /* request id; never 0 */
    raft_index index;
    uint64_t deadline_ns; /* CLOCK_BOOTTIME; 0 means no deadline */
    uint32_t kind;        /* enum ms_store_read_kind; selects the union member */
    uint32_t pad;
    union {
        struct {
            /*
             * size limit for one page of a range read (get.page_bytes), which is not part of the
             * encoded operation in the payload
             */
            uint64_t page_bytes;
            /* The next two fields are from struct ms_read_options. They are not in the payload. */
            uint32_t bytes_max;
            uint32_t is_outline;
        } op;
        struct {
            uint64_t from_revision;
            uint32_t from_sub;
            /* The next three fields are 0 or 1. See struct ms_events_request. */
            uint32_t has_keys;
            uint32_t prev_kv;
            uint32_t is_long;
        } events;
        struct ms_lease_read leases;
    };
};

struct ms_store_result {
    uint64_t request;
    uint32_t code; /* enum ms_result_code */
    /*
     * 1 if storaged rejected the read for lack of memory or because too many large reads are
     * queued; the code and payload are then unset
     */
    uint32_t is_busy;
    /* time on CLOCK_BOOTTIME at which storaged last finished applying entries before this read */
    uint64_t apply_ended_ns;
};

enum ms_backup_format {
    MS_BACKUP_ETCD = 0,   /* etcd's format, without the SHA-256 (storaged/etcd/schema.h) */
    MS_BACKUP_NATIVE = 1, /* storaged/snapshot/format.h */
};

/*
 * BACKUP_READ: requests the next chunk of a backup for a client. The backup is a snapshot that is
 * at least as new as the state at the time of the first BACKUP_READ.
 *
 * Each request is followed by one BACKUP_CHUNK response, which is delayed until the chunk exists.
 * The chunks must be read in order. The chunk that ends at offset size_bytes is the last.
 */
struct ms_backup_read {
    /* backup id, shared by all chunks of the backup; unique within one run of the apid process */
    uint64_t request;
    uint64_t offset; /* byte offset of the requested chunk; 0 starts the backup */
    uint32_t format; /* enum ms_backup_format */
    uint32_t pad;
};

struct ms_backup_chunk {
    uint64_t request;
    uint64_t offset;
    uint64_t size_bytes; /* total size of the backup */
    /*
     * Any status other than MS_OK ends the backup: MS_EFULL (too many concurrent backups),
     * MS_ENOENT (unknown backup id), MS_ENOSPC (low disk space) or MS_EUNAVAILABLE (other causes).
     */
    int32_t status;
    uint32_t pad;
};

/* BACKUP_END: ends a backup and releases its resources, whether or not it was read completely. */
struct ms_backup_end {
    uint64_t request;
};

#endif
