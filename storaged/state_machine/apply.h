/*
 * The replicated state machine, which turns committed log entries into engine changes.
 *
 * Everything here is deterministic: the same entries produce the same revisions, results and hashes
 * on every node and with every engine. The state machine decides what changes, and the engine
 * stores the changes. Client sessions store results, so that a retried operation is applied only
 * once.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_APPLY_H
#define METASTORE_STORAGED_STATE_MACHINE_APPLY_H

#include <stddef.h>
#include <stdint.h>

#include "common/auth/decide.h"
#include "common/base/err.h"
#include "common/base/types.h"
#include "common/ipc/catalog.h"
#include "common/kv/running_hash.h"
#include "storaged/engine/engine.h"

struct apply;

struct apply_entry {
    raft_index index;
    raft_term term;
    uint32_t type;       /* enum ms_entry_type */
    const uint8_t *data; /* borrowed during apply_entries() */
    size_t len_bytes;
    /*
     * If not NULL, points to the value of a put. In that case, `data` holds only the part of the
     * command before the value (see ms_command_prefix_bytes()). The engine copies the value once
     * and reads only the copy, because the value is in shared memory that a faulty raftd could
     * still modify.
     */
    const uint8_t *value;
    uint64_t committed_ns; /* only copied to the result */
};

/* The result of one operation, as sent in APPLY_RESULT. */
struct apply_result {
    struct ms_op_id id;
    uint64_t revision;
    enum ms_result_code code;
    /* true if the operation id was seen before, so the operation was not executed again */
    bool duplicate;
    /* Encoded result body (common/kv/result.h). Valid until the next call that returns results. */
    const uint8_t *body;
    size_t body_bytes;
    /* copied from apply_entry.committed_ns; 0 in a result of apply_next_result() */
    uint64_t committed_ns;
};

struct apply_counters {
    uint64_t duplicates;
};

/* Maximum number of entries per apply_entries() call. */
#define APPLY_BATCH_MAX 4096

/*
 * An operation fails with MS_RESULT_TOO_MANY_OPS if it starts another range scan after it has both
 * run APPLY_UNLIMITED_SCANS scans and visited APPLY_SCANNED_KEYS_MAX keys. This limit exists
 * because a long operation blocks all later entries on every member.
 */
#define APPLY_UNLIMITED_SCANS  3
#define APPLY_SCANNED_KEYS_MAX 500000

/* apply_entries() returns early with MS_EAGAIN after its operations have scanned this many keys. */
#define APPLY_PAUSE_KEYS 20000

/* apply_entries() returns early with MS_EAGAIN once the encoded results reach this total size. */
#define APPLY_BODIES_BYTES ((size_t)4 * 1024 * 1024)

/*
 * Maximum number of cluster configurations that can be queued until their log entries are applied.
 */
#define APPLY_CONFS_MAX 64

/*
 * Creates the state machine and loads its sessions, leases and other metadata from the engine. The
 * engine is borrowed and must outlive the state machine.
 */
int apply_create(struct engine *engine, struct apply **out, struct ms_err *err);

/* Frees the state machine without closing its engine. Accepts NULL. */
void apply_destroy(struct apply *apply);

/*
 * Queues a copy of the encoded cluster configuration that results from the entry at index
 * (APPLY_CONF). The configuration is stored in the engine commit that applies that entry. An index
 * that is already applied or queued is ignored.
 *
 * Returns MS_ECORRUPT if conf cannot be decoded, MS_EPROTO if a new index is below the last queued
 * index, or MS_EFULL if APPLY_CONFS_MAX configurations are already queued.
 */
int apply_conf(struct apply *apply, raft_index index, const uint8_t *conf, size_t len_bytes,
               struct ms_err *err);

/*
 * Applies up to APPLY_BATCH_MAX entries in order, normally in one engine commit. Several engine
 * commits are used if space is low or an entry needs a separate commit. Entries at or below the
 * applied index are skipped and produce no result.
 *
 * `results` must have space for `count` elements. One result is written, in order, for each applied
 * entry that has an operation id. The caller may send these results regardless of the return value.
 *
 *   MS_EPROTO   the entries are not contiguous with each other or with the applied index;
 *               nothing was applied
 *   MS_ENOSPC   the engine is out of space (see engine_begin()); the call can be retried
 *   MS_EAGAIN   the result bodies or the scanned keys reached their limit; send the results
 *               and call again
 *   MS_EVERSION this build does not understand an entry; the entries before it were applied,
 *               and the node must stop
 *   other       an engine error; the engine is no longer usable
 *
 * After MS_ENOSPC or MS_EAGAIN, engine_meta() shows how far the call got.
 */
int apply_entries(struct apply *apply, const struct apply_entry *entries, size_t count,
                  struct apply_result *results, size_t *result_count, struct ms_err *err);

/*
 * Finds the client's first stored result whose sequence number is at least from_seq, and writes it
 * to *out. Skips results that were too large to store, because those are recomputed when the client
 * retries. Returns MS_ENOENT if there is no such result. May also return MS_ENOMEM or an engine
 * error.
 */
int apply_next_result(struct apply *apply, uint64_t client_id, uint64_t from_seq,
                      struct apply_result *out, struct ms_err *err);

struct lease_table;

/*
 * Returns the lease table as of the last engine commit. The pointer is valid until apply_destroy().
 */
struct lease_table *apply_leases(struct apply *apply);

/* Returns the term of the entry that is being applied. Call it from a lease table's listener. */
raft_term apply_entry_term(const struct apply *apply);

/*
 * Returns true if it is known, without reading the lease's keys, that `user` may renew it. For a
 * user other than root, that is so after the user's first renewal through the log.
 */
bool apply_may_renew(struct apply *apply, uint32_t user, uint64_t lease);

/* Returns ms_auth_caller_of() for the users and roles as of the last engine commit. */
struct ms_auth_caller apply_caller_of(struct apply *apply, uint32_t user);

struct tenant_usage;

/* Returns what the tenants use. The pointer is valid until apply_destroy(). */
const struct tenant_usage *apply_tenant_usage(const struct apply *apply);

/*
 * Returns the users and roles as of the last engine commit. The pointer is valid until
 * apply_destroy().
 */
const struct ms_auth *apply_auth(const struct apply *apply);

struct state_check;

/*
 * Returns the latest state check, which compares the members' state hashes to detect divergence.
 * The pointer is valid until apply_destroy().
 */
const struct state_check *apply_state_check(const struct apply *apply);

/* Returns the running hash, without is_copy. The pointer is valid until apply_destroy(). */
const struct ms_running_hash *apply_running_hash(const struct apply *apply);

/*
 * Sets the callback that apply_entries() calls for each entry that starts a comparison of the
 * members' state hashes. The callback runs right after that entry is committed to the engine, with
 * no engine batch open. Pass NULL to remove the callback.
 */
void apply_observe_checks(struct apply *apply, void (*on_check)(void *ctx), void *ctx);

/*
 * Enables recording changes of the alarms, the cluster version and the standby role in the event
 * history. Only entries with an index above `after` record events. `self` is this member's id. By
 * default no events are recorded, which suits a replay of the log.
 */
void apply_record_events(struct apply *apply, node_id self, raft_index after);

struct ms_storaged_status;

/*
 * Updates superseded_index, seeding_index and the tenants in `out`, now and before every later
 * engine commit. `applied` is the current applied index.
 */
void apply_publish(struct apply *apply, struct ms_storaged_status *out, raft_index applied);

struct history_size;

/* Returns the size of the MVCC history. The pointer is valid until apply_destroy(). */
const struct history_size *apply_history_size(const struct apply *apply);

struct live_size;

/*
 * Returns the tracker of the total size of the current key versions. The state machine owns it and
 * keeps it up to date.
 */
struct live_size *apply_live_size(struct apply *apply);

/*
 * Returns a bit mask with the MS_ALARM_BIT of each alarm kind that is active as of the last engine
 * commit.
 */
uint32_t apply_alarm_kinds(const struct apply *apply);

struct ms_standby;

/* Returns the standby state as of the last engine commit. The state machine owns it. */
const struct ms_standby *apply_standby(const struct apply *apply);

/* Returns the cluster version (common/node/version.h) as of the last engine commit. */
uint32_t apply_cluster_version(const struct apply *apply);

struct timeline;

/* Returns the timeline as of the last engine commit. The state machine owns it. */
const struct timeline *apply_timeline(const struct apply *apply);

/* Returns true if the state was restored, and its revision has yet to jump (revision_bump.h). */
bool apply_has_pending_bump(const struct apply *apply);

/* Returns true if that jump will give new revisions to writes that precede it. */
bool apply_has_unconfirmed_writes(const struct apply *apply);

/* Copies the state machine's cumulative counters to *out. */
void apply_counters(const struct apply *apply, struct apply_counters *out);

#endif
