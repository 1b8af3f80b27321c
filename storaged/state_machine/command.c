/*
 * Applies one command: detects a retry, checks that the command is allowed, executes it, and builds
 * its result. private.h explains point commands and range commands.
 *
 * A command must take effect only once, even if its client retries it. The outcome of each command
 * that has an operation id is therefore recorded in the client's session (sessions.h). A retry is
 * not executed, and returns the recorded outcome.
 */
#include "common/kv/command_rules.h"
#include "storaged/state_machine/private.h"

/* ---- execution ---- */

static int do_compact(struct apply_step *step)
{
    uint64_t revision = step->command->revision;

    if (revision > step->meta->revision) {
        step->outcome.code = MS_RESULT_FUTURE_REVISION;
    } else if (revision <= step->meta->compact_revision) {
        step->outcome.code = MS_RESULT_COMPACTED;
    } else {
        step->meta->compact_revision = revision;
        history_size_drop(&step->apply->history_size, revision);
    }
    return MS_OK;
}

static int do_timestamp(struct apply_step *step)
{
    struct revision_times *times = &step->apply->times;
    struct engine *engine = step->apply->engine;
    const uint64_t time_ms = step->command->time_ms;

    MS_TRY(revision_times_prune(times, step->meta->compact_revision, engine, step->err));
    MS_TRY(revision_times_end(times, step->meta->revision, engine, step->err));
    MS_TRY(time_ms == MS_TIME_CLOCK_SET_MS
               ? revision_times_forget(step->meta->revision, engine, step->err)
               : revision_times_begin(times, step->meta->revision, time_ms, step->apply->entry_term,
                                      engine, step->err));
    timeline_advance(&step->apply->timeline, step->index, time_ms);
    return timeline_store(&step->apply->timeline, engine, step->err);
}

/* Computes the current operation's changes and result without modifying the store. */
static int plan_op(struct apply_step *step, bool in_batch)
{
    const struct apply_view view = {
        .apply = step->apply, .in_batch = in_batch, .before = *step->meta, .err = step->err};
    int rc;

    step->body_offset = step->apply->bodies.used;
    rc = apply_plan_op(&view);
    step->outcome.code = step->apply->plan.code;
    step->body_bytes = step->apply->bodies.used - step->body_offset;
    return rc;
}

static int do_op(struct apply_step *step)
{
    step->outcome.code = apply_op_decode(step->apply, step->command);
    if (step->outcome.code != MS_RESULT_OK) {
        return MS_OK;
    }
    MS_TRY(plan_op(step, true));
    return step->outcome.code == MS_RESULT_OK ? apply_execute_plan(step) : MS_OK;
}

static int plan_range_op(struct apply_step *step, struct engine_batch_size *batch_size)
{
    step->outcome.code = apply_op_decode(step->apply, step->command);
    if (step->outcome.code == MS_RESULT_OK) {
        MS_TRY(plan_op(step, false));
    }
    *batch_size = step->apply->plan.batch_size;
    return MS_OK;
}

/* A handler rejects its command through step->outcome.code. An error stops the state machine. */
struct handlers {
    int (*apply_point)(struct apply_step *step);
    /* Validates a range command and sizes its engine batch, without modifying the store. */
    int (*plan)(struct apply_step *step, struct engine_batch_size *batch_size);
    int (*apply_range)(struct apply_step *step);
    bool touches_keys_once; /* see struct engine_batch_size; if false, the plan decides */
};

static const struct handlers handlers[] = {
#define POINT(execute, operations, bytes)        .apply_point = (execute)
#define RANGE(planner, execute, once)            .plan = (planner), .apply_range = (execute), once
#define POINT_OR_RANGE(estimate, execute, range) .apply_point = (execute), range
#define COMMAND(name, number, encoding, version, permission, rejected, raftd, apid, audit, how) \
    [number] = {how},
#include "common/kv/commands.def"
};

/* Returns the code with which an alarm or the standby role rejects the command, or MS_RESULT_OK. */
static enum ms_result_code rejection_code(struct apply *apply, const struct ms_command *command)
{
    const uint32_t alarms = apply_alarm_kinds(apply);
    const bool is_corrupt = (alarms & MS_ALARM_BIT(MS_ALARM_CORRUPT)) != 0;
    const bool is_standby = apply->standby.role == MS_STANDBY_ACTIVE;
    struct ms_command_rejection rejection;
    bool has_op;

    if (alarms == 0 && !is_standby) {
        return MS_RESULT_OK;
    }
    /* A later step rejects an operation that cannot be decoded. */
    has_op = command->kind == MS_COMMAND_OP && apply_op_decode(apply, command) == MS_RESULT_OK;
    rejection = ms_command_rejection(command, has_op ? apply->tree.ops : NULL);
    if (is_corrupt && rejection.if_corrupt) {
        return MS_RESULT_CORRUPT;
    }
    if ((alarms & MS_ALARM_BIT(MS_ALARM_NO_SPACE)) != 0 && rejection.if_full) {
        return MS_RESULT_NO_SPACE;
    }
    return is_standby && rejection.on_standby ? MS_RESULT_STANDBY : MS_RESULT_OK;
}

/*
 * Sets the result code in `step` if a missing permission, an alarm or the standby role forbids the
 * command. Returns the errors of apply_authorize().
 */
static int check_command(struct apply_step *step, bool is_committed)
{
    step->apply->caller = (struct ms_auth_caller){.is_root = true};
    if (step->apply->auth.is_enabled) {
        MS_TRY(apply_authorize(step, is_committed));
    }
    if (step->outcome.code == MS_RESULT_OK) {
        step->outcome.code = rejection_code(step->apply, step->command);
    }
    return MS_OK;
}

/*
 * Checks and executes a point command that is not a retry, in the open engine batch. is_committed
 * must be true if that batch is still empty.
 */
static int do_command(struct apply_step *step, bool is_committed)
{
    step->body_offset = step->apply->bodies.used;
    MS_TRY(check_command(step, is_committed));
    if (step->outcome.code == MS_RESULT_OK) {
        MS_TRY(handlers[step->command->kind].apply_point(step));
    }
    step->outcome.revision = step->meta->revision;
    return MS_OK;
}

/* ---- deduplication ---- */

static bool has_id(const struct ms_command *command)
{
    return command->id.client_id != 0 || command->id.seq != 0;
}

/*
 * Records the command's outcome in its client's session, so that a retry of the command can be
 * recognized.
 */
static int record_outcome(struct apply_step *step, bool duplicate)
{
    const struct sessions_entry entry = {
        .id = step->command->id,
        .ack_seq = step->command->ack_seq,
        .log_index = step->index,
        .outcome = step->outcome,
        .body = duplicate ? NULL : step->apply->bodies.data + step->body_offset,
        .body_bytes = duplicate ? 0 : step->body_bytes,
    };

    return sessions_record(step->apply->sessions, step->apply->engine, &entry, step->err);
}

/*
 * Recomputes the result of a retried operation whose original result was too large to store. The
 * operation is evaluated at the revision that the store had just before the operation first ran.
 * Sets *code to MS_RESULT_BODY_LOST if that revision has been compacted.
 */
static int recompute_result(struct apply_step *step, enum ms_result_code *code)
{
    struct apply *apply = step->apply;
    uint64_t before = step->outcome.revision - ((step->outcome.flags & OUTCOME_WROTE) != 0);
    const struct apply_view view = {
        .apply = apply,
        .is_replay = true,
        .at = before,
        .before = {.revision = before, .compact_revision = step->meta->compact_revision},
        .err = step->err};

    *code = MS_RESULT_BODY_LOST;
    if (before < step->meta->compact_revision ||
        apply_op_decode(apply, step->command) != MS_RESULT_OK) {
        return MS_OK;
    }
    MS_TRY(apply_plan_op(&view));
    if (apply->plan.code == MS_RESULT_OK) {
        *code = step->outcome.code;
    }
    return MS_OK;
}

/*
 * Builds the result for a retry of an operation that was already executed. The stored result is
 * read from the engine's committed state, not from the open batch.
 */
static int load_duplicate_result(struct apply_step *step, struct apply_result *result)
{
    struct apply *apply = step->apply;
    int rc = MS_OK;

    result->code = step->outcome.code;
    step->body_offset = apply->bodies.used;
    if ((step->outcome.flags & OUTCOME_BODY_STORED) != 0) {
        apply->bodies.limit = apply->bodies.used + SESSIONS_BODY_MAX;
        rc = sessions_body(apply->engine, step->command->id, &apply->bodies, step->err);
        if (rc == MS_ENOENT) {
            rc = ms_err_set(step->err, MS_ECORRUPT, 0, "the body of a stored result is missing");
        }
    } else if ((step->outcome.flags & OUTCOME_BODY_OMITTED) != 0 && result->code == MS_RESULT_OK) {
        /*
         * Recompute the result only if the operation succeeded. Recomputing a denied operation
         * would reveal keys that the user may not read.
         */
        result->code = MS_RESULT_BODY_LOST;
        rc = step->command->kind == MS_COMMAND_OP ? recompute_result(step, &result->code) : MS_OK;
    }
    step->body_bytes = apply->bodies.used - step->body_offset;
    return rc;
}

/* The result of checking whether a command is a retry of an earlier command. */
struct dedup {
    bool has_result; /* true if the command has an operation id and therefore produces a result */
    /* true if the command was already executed; apply_step.outcome then holds its outcome */
    bool duplicate;
    /* true if the command's outcome is no longer stored (see SESSIONS_FORGOTTEN) */
    bool forgotten;
    /*
     * true if the result must be read from the engine's committed state, so the open engine batch
     * must be committed first
     */
    bool needs_commit;
};

/* Looks up the command in its client's session. For a retry, also sets step->outcome. */
static struct dedup check_duplicate(struct apply_step *step)
{
    struct dedup dedup = {.has_result = has_id(step->command)};

    if (!dedup.has_result) {
        return dedup;
    }
    switch (sessions_find(step->apply->sessions, step->command->id, &step->outcome)) {
    case SESSIONS_FORGOTTEN:
        dedup.forgotten = true;
        break;
    case SESSIONS_DUPLICATE:
        dedup.duplicate = true;
        dedup.needs_commit =
            (step->outcome.flags & (OUTCOME_BODY_STORED | OUTCOME_BODY_OMITTED)) != 0;
        break;
    case SESSIONS_NEW:
        break;
    }
    return dedup;
}

/*
 * Sets the id, revision, size and duplicate flag of *result. apply_entries() sets result->body
 * later, because the buffer that holds the encoded results might still be reallocated.
 */
static void fill_result(const struct apply_step *step, const struct dedup *dedup,
                        struct apply_result *result)
{
    result->id = step->command->id;
    result->duplicate = dedup->duplicate || dedup->forgotten;
    result->body_bytes = step->body_bytes;
    if (dedup->forgotten) {
        result->code = MS_RESULT_ALREADY_ACKED;
        result->revision = step->meta->revision;
    } else {
        result->revision = step->outcome.revision;
    }
    step->apply->counters.duplicates += result->duplicate;
}

/* ---- point commands and range commands ---- */

int apply_point_command(struct apply_step *step, bool first, struct apply_result *result,
                        bool *has_result)
{
    struct dedup dedup = check_duplicate(step);

    if (dedup.needs_commit && !first) {
        return MS_EAGAIN;
    }
    *has_result = dedup.has_result;
    if (dedup.duplicate) {
        MS_TRY(load_duplicate_result(step, result));
    } else if (!dedup.forgotten) {
        MS_TRY(do_command(step, first));
        result->code = step->outcome.code;
    }
    if (dedup.has_result && !dedup.forgotten) {
        MS_TRY(record_outcome(step, dedup.duplicate));
    }
    if (dedup.has_result) {
        fill_result(step, &dedup, result);
    }
    return MS_OK;
}

/* Plans a range command or loads the result of a retry, and opens a large enough engine batch. */
static int begin_range_command(struct apply_step *step, const struct dedup *dedup,
                               size_t entry_bytes, struct apply_result *result)
{
    struct engine_batch_size batch_size = {0};

    if (dedup->duplicate) {
        MS_TRY(load_duplicate_result(step, result));
    } else if (!dedup->forgotten) {
        MS_TRY(check_command(step, true));
        if (step->outcome.code == MS_RESULT_OK) {
            MS_TRY(handlers[step->command->kind].plan(step, &batch_size));
        }
    }
    batch_size.touches_keys_once |= handlers[step->command->kind].touches_keys_once;
    batch_size.operations += 2;
    batch_size.bytes += entry_bytes + SESSIONS_BODY_MAX;
    return apply_begin(step->apply, &batch_size, step->err);
}

int apply_range_command(struct apply *apply, const struct apply_entry *entry,
                        struct apply_result *result, bool *has_result, struct ms_err *err)
{
    struct ms_store_meta meta;
    struct ms_command command;
    struct apply_step step = {
        .apply = apply, .index = entry->index, .command = &command, .meta = &meta, .err = err};
    size_t bodies_before = apply->bodies.used;
    struct dedup dedup;
    int rc;

    apply->entry_term = entry->term;
    engine_meta(apply->engine, &meta);
    *result = (struct apply_result){.committed_ns = entry->committed_ns};
    /* Decoding cannot fail, because the caller has already decoded this entry. */
    (void)ms_command_decode(entry->data, entry->len_bytes, &command);
    dedup = check_duplicate(&step);
    rc = begin_range_command(&step, &dedup, entry->len_bytes, result);
    if (rc != MS_OK) {
        apply->bodies.used = bodies_before;
        return rc;
    }
    meta.applied = entry->index;
    meta.applied_term = entry->term;
    if (!dedup.duplicate && !dedup.forgotten) {
        if (step.outcome.code == MS_RESULT_OK) {
            MS_TRY(handlers[command.kind].apply_range(&step));
        }
        result->code = step.outcome.code;
        step.outcome.revision = meta.revision;
    }
    if (dedup.has_result && !dedup.forgotten) {
        MS_TRY(record_outcome(&step, dedup.duplicate));
    }
    MS_TRY(apply_commit(apply, &meta, err));
    *has_result = dedup.has_result;
    if (dedup.has_result) {
        fill_result(&step, &dedup, result);
    }
    return MS_OK;
}
