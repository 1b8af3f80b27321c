/*
 * Private declarations shared by the source files of the state machine.
 *
 * Commands take one of two paths. A point command accesses only single keys. Many point commands
 * share one engine batch, in which each command sees the changes of the earlier commands.
 *
 * A range command is one that scans ranges, reads old revisions, or writes more data than its log
 * entry contains. It is first planned, which means that its changes are computed without modifying
 * the store. Planning happens between two batches, when all earlier changes are committed and
 * readable. The command then runs in a batch of its own.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_PRIVATE_H
#define METASTORE_STORAGED_STATE_MACHINE_PRIVATE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>

#include "common/auth/decide.h"
#include "common/auth/tenants.h"
#include "common/kv/command.h"
#include "common/kv/import.h"
#include "common/kv/op.h"
#include "common/kv/result.h"
#include "common/read/kv_reader.h"
#include "storaged/state_machine/apply.h"
#include "storaged/state_machine/history_size.h"
#include "storaged/state_machine/lease_table.h"
#include "storaged/state_machine/live_size.h"
#include "storaged/state_machine/revision_bump.h"
#include "storaged/state_machine/revision_times.h"
#include "storaged/state_machine/sessions.h"
#include "storaged/state_machine/state_check.h"
#include "storaged/state_machine/tenant_usage.h"
#include "storaged/state_machine/timeline.h"

struct apply_pending_conf {
    raft_index index;
    size_t len_bytes;
    uint8_t *data;
};

/*
 * One change that an operation will make, called an effect. All effects of an operation are
 * executed in order, in a single revision.
 */
struct apply_effect {
    const struct ms_op *op; /* a put or a delete */
    struct ms_kv kv;        /* for a put, the key-value pair to store */
    bool existed;           /* for a put or a single-key delete: true if the key existed before */
    /* the key's previous version; only lease, mod_revision, sub and value_bytes are set */
    struct ms_kv old;
    uint64_t deleted; /* number of keys that a delete removes */
};

/*
 * A list of an operation's pending changes, sorted by key. A change to a range of keys is sorted by
 * the first key of the range. Each element is an index into apply_plan.effects.
 */
struct apply_effect_list {
    size_t count;
    uint16_t positions[MS_TXN_TREE_MAX + 1];
};
static_assert(MS_TXN_TREE_MAX < UINT16_MAX, "a list must hold the position of any effect");

/*
 * Lookup table that finds an operation's pending changes (effects) by key. The table is filled
 * lazily: view.c adds new effects only when a lookup needs them.
 */
struct apply_effect_index {
    /*
     * number of pending changes that have been indexed; while this number is 0, the other fields
     * are uninitialized
     */
    size_t count;
    struct apply_effect_list keys; /* the puts and the single-key deletes */
    /*
     * The ranges to delete. A range that lies inside another is omitted. As a result, sorting the
     * ranges by their start also sorts them by their end.
     */
    struct apply_effect_list ranges;
};

/* How a command would change what its caller's tenant uses. */
struct apply_growth {
    int64_t bytes;
    int64_t keys;
    int64_t leases;
    bool has_new_key;
};

/* The changes and the result code of an operation, computed without modifying the store. */
struct apply_plan {
    /*
     * unless this is MS_RESULT_OK, the operation is rejected: it makes no changes and returns only
     * this code
     */
    enum ms_result_code code;
    size_t effect_count;
    struct apply_effect effects[MS_TXN_TREE_MAX + 1];
    struct apply_effect_index index;
    struct engine_batch_size batch_size; /* total size of the planned changes */
    struct apply_growth growth;          /* valid only if the caller has a tenant */
    /*
     * Copies of the existing values of keys that are put with MS_OP_IGNORE_VALUE. Once all changes
     * are computed, those puts point into this buffer.
     */
    struct ms_result_writer kept_values;
    uint64_t scans; /* number of range scans that the operation has performed so far */
    /*
     * Number of live keys scanned. This count must be the same on every member. It excludes deleted
     * keys, because members physically remove those at different times.
     */
    uint64_t keys_scanned;
    size_t taken_count;
    /* for each transaction, in depth-first order: true if its compares succeeded */
    bool taken[MS_TXN_TREE_MAX + 1];
};

struct apply_alarms {
    uint32_t kinds; /* bit mask with the MS_ALARM_BIT of each alarm kind in `items` */
    size_t count;
    struct ms_alarm items[MS_ALARMS_MAX];
};

struct apply {
    struct engine *engine; /* borrowed */
    struct sessions *sessions;
    struct lease_table *lease_table;
    struct history_size history_size;
    struct live_size live_size;
    struct apply_alarms alarms;
    struct ms_auth auth;
    struct ms_auth_caller caller; /* of the current command */
    struct ms_standby standby;
    struct state_check check;
    /*
     * true if the last entry in the open engine batch started a comparison of the members' state
     * hashes
     */
    bool check_began;
    bool is_batch_open; /* true from apply_begin() until apply_commit() has succeeded */
    /*
     * called when an entry starts a comparison of the members' state hashes (see
     * apply_observe_checks()); may be NULL
     */
    void (*on_check)(void *ctx);
    void *on_check_ctx;
    struct ms_storaged_status *status; /* see apply_publish(); may be NULL */
    struct ms_running_hash running_hash;
    uint64_t running_sum; /* the running hash, including the entry being applied */
    struct apply_counters counters;
    raft_term entry_term;     /* term of the entry being applied */
    uint32_t cluster_version; /* cluster version as of the entry being applied */
    struct timeline timeline;
    struct revision_times times;
    bool has_bump;             /* true from a restore until its revision bump */
    struct revision_bump bump; /* the next revision bump, if has_bump is true */
    /* this member's id, or 0 if recording in the event history is disabled */
    node_id events_self;
    raft_index events_after; /* only later entries record events */
    size_t conf_count;
    /*
     * Cluster configurations that are waiting for their log entries to be applied, in ascending
     * order of log index.
     */
    struct apply_pending_conf confs[APPLY_CONFS_MAX];
    struct ms_op_tree tree; /* the current operation, decoded */
    /* computed changes and result code of the current operation */
    struct apply_plan plan;
    /* encoded results of the operations in the current apply_entries() call */
    struct ms_result_writer bodies;
    struct ms_result_writer stored_body; /* encoded result that apply_next_result() last returned */
    uint64_t keys_visited; /* live and deleted keys scanned by the current apply_entries() call */
    uint8_t *keys;         /* scratch buffer of APPLY_KEYS_BYTES for keys to delete */
    struct tenant_usage tenant_usage;
};

/* Size of the buffer in which a scan collects keys before deleting them. */
#define APPLY_KEYS_BYTES ((size_t)256 * 1024)

/*
 * Internal status that stops the computation of an operation's changes because the operation is
 * rejected. The reason is in plan->code.
 */
#define APPLY_REJECTED MS_EPERM

/* The command being applied, and its outcome. */
struct apply_step {
    struct apply *apply;
    raft_index index;
    const struct ms_command *command;
    struct ms_store_meta *meta; /* current store metadata, which the next engine commit writes */
    struct op_outcome outcome;
    size_t body_offset; /* offset of the command's encoded result in apply->bodies */
    size_t body_bytes;
    struct ms_err *err;
};

/*
 * The estimated size of a command's changes, and whether the command needs an engine batch of its
 * own.
 */
struct apply_estimate {
    bool is_range;
    struct engine_batch_size batch_size;
};

/* Returns the lease with this id, or NULL if it does not exist for the current command's caller. */
static inline const struct lease *apply_find_lease(const struct apply *apply, uint64_t id)
{
    const struct lease *lease = lease_table_find(apply->lease_table, id);

    return lease != NULL && ms_auth_sees_lease(apply->caller, lease->owner) ? lease : NULL;
}

/* ---- apply.c ---- */

/* Opens an engine batch. Returns the errors of engine_begin(). */
static inline int apply_begin(struct apply *apply, const struct engine_batch_size *size,
                              struct ms_err *err)
{
    struct engine_batch_size total = *size;

    total.operations += MIN(size->operations, apply->auth.tenant_count); /* for tenant_usage */
    MS_TRY(engine_begin(apply->engine, &total, err));
    apply->is_batch_open = true;
    return MS_OK;
}

/*
 * Writes the pending metadata records and commits the open engine batch. meta->applied is the index
 * of the last entry in the batch. Returns an engine error on failure.
 */
int apply_commit(struct apply *apply, const struct ms_store_meta *meta, struct ms_err *err);

/* ---- command.c ---- */

/*
 * Applies a point command in the open engine batch. `first` must be true if the batch is still
 * empty. If the command has an operation id, sets *has_result and fills *result except for its body
 * pointer. Returns MS_EAGAIN if the batch must be committed before this command can be applied.
 */
int apply_point_command(struct apply_step *step, bool first, struct apply_result *result,
                        bool *has_result);

/*
 * Applies the range command in `entry`, which must be decodable, in a new engine batch, and commits
 * that batch. No batch may be open. A rejected command writes only its outcome, to the client's
 * session. Sets *result and *has_result like apply_point_command(). Returns MS_ENOSPC, with nothing
 * written, if the engine has no space for the batch.
 */
int apply_range_command(struct apply *apply, const struct apply_entry *entry,
                        struct apply_result *result, bool *has_result, struct ms_err *err);

/* ---- state_events.c ---- */

struct ms_conf_state;

/*
 * Enables or disables event recording, depending on whether this member is in `conf`, the
 * membership as of `index`. A new member thus records no events for the entries that precede its
 * addition.
 */
void apply_events_on_conf(struct apply *apply, raft_index index, const struct ms_conf_state *conf);

/* Records in the event history that the current command has raised or cleared an alarm. */
void apply_events_on_alarm(const struct apply_step *step, const struct ms_alarm *alarm,
                           bool is_active);

/* Records in the event history that the current command has raised the cluster version. */
void apply_events_on_version(const struct apply_step *step);

/*
 * Records in the event history that the current command has made the cluster a standby, or has
 * promoted the standby.
 */
void apply_events_on_standby(const struct apply_step *step);

/* ---- conf.c ---- */

/*
 * Finds the newest cluster configuration at or below log index `index` that is waiting to be
 * applied, and writes it to the engine's open batch. Does nothing if there is none. Call
 * apply_conf_drop() after the batch is committed.
 */
int apply_conf_store(struct apply *apply, raft_index index, struct ms_err *err);

/* Frees the pending configurations at or below index. */
void apply_conf_drop(struct apply *apply, raft_index index);

/* ---- cluster_version.c ---- */

/*
 * Loads the cluster version from the engine. Returns MS_EVERSION if this build does not support
 * that version, MS_ECORRUPT for an invalid record, or an engine error.
 */
int apply_cluster_version_load(struct apply *apply, struct ms_err *err);

/*
 * Returns MS_OK if this build can apply the entry in the current cluster version, and MS_EVERSION
 * otherwise. Overwrites apply->tree.
 */
int apply_check_understood(struct apply *apply, const struct apply_entry *entry,
                           struct ms_err *err);

/* Applies MS_COMMAND_CLUSTER_VERSION in the open engine batch. */
int apply_cluster_version_command(struct apply_step *step);

/* ---- revision_bump.c ---- */

/*
 * Loads the metadata record that marks the state as freshly restored from a backup, if that record
 * exists. Returns MS_ECORRUPT for an invalid record, or an engine error.
 */
int apply_revision_bump_load(struct apply *apply, struct ms_err *err);

/*
 * Keeps revision_bump.confirmed_revision up to date, in the open engine batch. *meta is the
 * metadata that the batch will commit. No batch may contain entries from both sides of
 * revision_bump.confirmed_index.
 */
int apply_revision_bump_store(struct apply *apply, const struct ms_store_meta *meta,
                              struct ms_err *err);

/* Returns true if `entry` is the first entry of a restored cluster. */
bool apply_revision_bump_is_due(const struct apply *apply, const struct apply_entry *entry);

/*
 * Applies the first entry of a restored cluster in a new engine batch. The caller commits that
 * batch with *meta. Returns MS_ENOSPC, with nothing written, if the engine has no space for it.
 */
int apply_revision_bump(struct apply *apply, const struct apply_entry *entry,
                        struct ms_store_meta *meta, struct ms_err *err);

/* ---- import.c ---- */

/*
 * Validates an MS_COMMAND_IMPORT, and sets the result code in `step`. If the code is MS_RESULT_OK,
 * *batch_size is the size of the engine batch that apply_import() needs. Returns the errors of
 * apply_standby_estimate().
 */
int apply_import_estimate(struct apply_step *step, struct engine_batch_size *batch_size);

/* Applies a validated MS_COMMAND_IMPORT in the open engine batch, which must be empty. */
int apply_import(struct apply_step *step);

/* ---- import_batch.c ---- */

/* Raises the revision to at least `floor`, and compacts the history below `floor`. */
void apply_import_raise(struct apply_step *step, uint64_t floor);

/*
 * Writes the leases or keys of an import batch, and moves the revision and the compact revision.
 * Keys that an earlier MS_MIRROR_STAGE has stored are written before the batch's
 * own keys.
 */
int apply_import_batch(struct apply_step *step, const struct ms_import *import);

/*
 * Rejects a part of a multi-part write unless its first key is greater than the last key of the
 * previous part. All parts are written in one revision, in which a key may change only once.
 */
int apply_staged_check_order(struct apply_step *step, struct ms_import import);

/* Returns the size of the keys and values in the current command's batch. */
uint64_t apply_staged_bytes(const struct apply_step *step, const struct ms_import *import);

/* Stores the current command's batch as the next part, in the open engine batch. */
int apply_staged_add(struct apply_step *step, const struct ms_import *import);

/* Deletes all stored parts, in the open engine batch. */
int apply_staged_discard(struct apply_step *step);

/* ---- standby.c ---- */

/* Loads the standby state from the engine. Returns MS_ECORRUPT or an engine error. */
int apply_standby_load(struct apply *apply, struct ms_err *err);

/*
 * Checks a decoded import batch against the standby state, and sets the result code in `step`. Adds
 * the space that the batch's mirror action (enum ms_mirror_action) needs to *batch_size. Returns
 * MS_ECORRUPT, MS_ENOMEM or an engine error if the keys stored by MS_MIRROR_STAGE cannot be read.
 */
int apply_standby_estimate(struct apply_step *step, const struct ms_import *import,
                           struct engine_batch_size *batch_size);

/*
 * Applies the mirror action (enum ms_mirror_action) of a validated import batch, in the open engine
 * batch.
 */
int apply_standby_action(struct apply_step *step, const struct ms_import *import);

/* ---- key.c ---- */

/* Applies MS_COMMAND_PUT or MS_COMMAND_DELETE in the open engine batch. */
int apply_key_command(struct apply_step *step);

/*
 * Stores a change and updates the key count, the history size and the lease attachments. old is the
 * previous version, or NULL if the key did not exist. A put must have passed apply_admit_put().
 */
int apply_change(struct apply_step *step, const struct engine_change *change,
                 const struct ms_kv *old);

/* ---- plan.c ---- */

/* The state that an operation reads while its changes are being computed. See view.c. */
struct apply_view {
    struct apply *apply;
    /*
     * true if an engine batch is open; reads then see that batch's changes, but are limited to
     * single keys
     */
    bool in_batch;
    /* true if the operation was already applied and only its result is being recomputed */
    bool is_replay;
    uint64_t at;                 /* revision at which to read; 0 means the newest revision */
    struct ms_store_meta before; /* store metadata before the operation */
    struct ms_err *err;
};

/*
 * Decodes the body of an MS_COMMAND_OP into apply->tree and validates it. Returns MS_RESULT_INVALID
 * if decoding fails, otherwise the result of ms_op_check().
 */
enum ms_result_code apply_op_decode(struct apply *apply, const struct ms_command *command);

/*
 * Estimates the size of the changes that the operation in apply->tree makes. Also determines
 * whether the operation needs an engine batch of its own. It does if it scans ranges, reads old
 * revisions, or writes more data than its log entry contains.
 */
void apply_op_estimate(const struct apply *apply, struct apply_estimate *out);

/*
 * Computes the changes of the operation in apply->tree, stores them in apply->plan, and appends the
 * operation's result to apply->bodies. If the plan's code is not MS_RESULT_OK, apply->bodies is
 * unchanged. Returns MS_ENOMEM or an engine error on failure.
 */
int apply_plan_op(const struct apply_view *view);

/* ---- view.c ---- */

/* Returns true if one of the first effect_count changes in `plan` puts or deletes the key. */
bool apply_plan_changes_key(struct apply_plan *plan, size_t effect_count, const uint8_t *key,
                            size_t key_bytes);

/*
 * Looks up a key as if the changes in apply->plan were already made. Returns MS_ENOENT if the key
 * does not exist. *out is valid until the next call. Without needs_value, out->value may be NULL.
 */
int apply_view_find(const struct apply_view *view, const uint8_t *key, size_t key_bytes,
                    bool needs_value, struct ms_kv *out);

/*
 * Scans a range as if the changes in apply->plan were already made. If the `bare` argument is true,
 * reads only the keys and not their values (see ms_scan.keys_only). view->in_batch must be false.
 * Returns APPLY_REJECTED if the operation exceeds the scan limits (see APPLY_UNLIMITED_SCANS).
 */
int apply_view_scan(const struct apply_view *view, const struct ms_key_range *range, bool bare,
                    ms_kv_visit *visit, void *ctx);

/*
 * Returns a reader for ms_range_read() that sees the store as if the changes in apply->plan were
 * already made.
 */
struct ms_kv_reader apply_view_source(const struct apply_view *view);

/* ---- execute.c ---- */

/*
 * Writes the precomputed changes in apply->plan to the open engine batch. That batch must be at
 * least as large as apply->plan.batch_size.
 */
int apply_execute_plan(struct apply_step *step);

/*
 * Scans the keys within bounds, and deletes the `count` keys that are attached to the lease of the
 * current command. Returns MS_ECORRUPT if there are fewer.
 */
int apply_delete_leased_keys(struct apply_step *step, const struct ms_scan *bounds, uint64_t count);

/* ---- alarm.c ---- */

/*
 * Loads the active alarms from the engine. Returns MS_ECORRUPT for an invalid record, or an engine
 * error.
 */
int apply_alarms_load(struct apply *apply, struct ms_err *err);

/* Applies MS_COMMAND_ALARM in the open engine batch. */
int apply_alarm_command(struct apply_step *step);

/* ---- auth.c ---- */

/* Loads the users and roles from the engine. Returns MS_ECORRUPT, MS_ENOMEM or an engine error. */
int apply_auth_load(struct apply *apply, struct ms_err *err);

/* Like apply_auth_change(), but leaves the usage of tenants to the caller. */
int apply_auth_store(struct apply_step *step, const struct ms_auth_change *change);

/*
 * Decides whether the command's user may execute it, and sets the result code in `step`.
 *
 * Some decisions depend on which keys are attached to a lease. Those keys cannot be read while the
 * storage engine has uncommitted writes (is_committed is false). In that case, this function
 * returns MS_EAGAIN, and the caller must commit the engine's writes and call it again.
 */
int apply_authorize(struct apply_step *step, bool is_committed);

/*
 * Call this function when the current command attaches a key to lease `id`. The lease caches one
 * user who may write all of its keys. That user might not be allowed to write the new key, so the
 * cache is cleared unless the same user sent the command.
 */
void apply_auth_on_attach(const struct apply_step *step, uint64_t id);

/* ---- auth_commands.c ---- */

/* Sets *batch_size to the size of the engine batch that apply_auth_command() needs. */
int apply_auth_estimate(struct apply_step *step, struct engine_batch_size *batch_size);

/*
 * Applies a change to the users or roles in the open engine batch, which must have no changes of
 * keys, and sets the result code in `step`.
 */
int apply_auth_change(struct apply_step *step, const struct ms_auth_change *change);

/* Applies MS_COMMAND_AUTH in the open engine batch. */
int apply_auth_command(struct apply_step *step);

/* Sets *batch_size to the size of the engine batch that apply_tenant_command() needs. */
int apply_tenant_estimate(struct apply_step *step, struct engine_batch_size *batch_size);

/* Applies MS_COMMAND_TENANT in the open engine batch. */
int apply_tenant_command(struct apply_step *step);

/* ---- state_check.c ---- */

/*
 * Loads the latest comparison of the members' state hashes from the engine. Returns MS_ECORRUPT for
 * an invalid record, or an engine error.
 */
int apply_state_check_load(struct apply *apply, struct ms_err *err);

/* Writes the latest comparison of the members' state hashes to the open engine batch. */
int apply_state_check_store(struct apply_step *step);

/* Applies MS_COMMAND_STATE_CHECK in the open engine batch. */
int apply_state_check_command(struct apply_step *step);

/* ---- lease_commands.c ---- */

/*
 * Grants a lease that is meant for only one key, and stores the lease id in *id. The grant is
 * written to the open engine batch. The caller must then attach the key to the lease.
 */
int apply_grant_key_lease(struct apply_step *step, uint64_t ttl_s, uint64_t *id);

/*
 * Revokes lease `id` in the open engine batch, but only if the lease was created for a single key
 * (MS_OP_OWN_LEASE). Call this function after detaching a key from the lease.
 */
int apply_release_key_lease(struct apply_step *step, uint64_t id);

/* Applies MS_COMMAND_LEASE_GRANT in the open engine batch. */
int apply_lease_grant(struct apply_step *step);

/* Applies MS_COMMAND_LEASE_RENEW in the open engine batch. */
int apply_lease_renew(struct apply_step *step);

/* Applies MS_COMMAND_LEASE_CHECKPOINT in the open engine batch. */
int apply_lease_checkpoint(struct apply_step *step);

/* ---- lease_revoke.c ---- */

/*
 * Validates an MS_COMMAND_LEASE_REVOKE or MS_COMMAND_LEASE_EXPIRE command, and sets the result code
 * in `step`. If the code is MS_RESULT_OK, also sets *batch_size to the size of the engine batch
 * that apply_revoke() needs. Call this function while no engine batch is open.
 */
int apply_revoke_estimate(struct apply_step *step, struct engine_batch_size *batch_size);

/* Revokes the command's lease and deletes its keys in the open engine batch. */
int apply_revoke(struct apply_step *step);

#endif
