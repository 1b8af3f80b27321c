/*
 * Implements apply_entries(), which groups committed log entries into engine batches.
 *
 * An engine must know the size of a batch before the batch begins, so the size of each entry's
 * changes is estimated first. Consecutive point commands share a batch, and each range command gets
 * its own. private.h explains these two kinds of command.
 */
#include <assert.h>

#include "storaged/state_machine/private.h"

/*
 * Checks that the entries are contiguous, and sets *first to the array index of the first unapplied
 * entry.
 */
static int check_entries(const struct apply_entry *entries, size_t count, raft_index applied,
                         size_t *first, struct ms_err *err)
{
    size_t skip = 0;

    for (size_t i = 0; i < count; i++) {
        if (i > 0 && entries[i].index != entries[i - 1].index + 1) {
            return ms_err_set(
                err, MS_EPROTO, 0, "entries are not contiguous: entry %llu follows entry %llu",
                (unsigned long long)entries[i].index, (unsigned long long)entries[i - 1].index);
        }
        skip += entries[i].index <= applied;
    }
    if (skip < count && entries[skip].index != applied + 1) {
        return ms_err_set(err, MS_EPROTO, 0, "cannot apply entry %llu: expected entry %llu",
                          (unsigned long long)entries[skip].index, (unsigned long long)applied + 1);
    }
    *first = skip;
    return MS_OK;
}

/* Decodes the entry's command. Returns false for an empty entry or a configuration change. */
static bool decode(const struct apply_entry *entry, struct ms_command *out)
{
    if (entry->type != MS_ENTRY_NORMAL || entry->len_bytes == 0 ||
        ms_command_decode(entry->data, entry->len_bytes, out) != MS_OK) {
        return false;
    }
    if (entry->value != NULL) {
        out->value = entry->value;
    }
    return true;
}

/*
 * Returns true for an empty entry or a single-key PUT or DELETE, the most common case. The engine
 * space that such an entry needs can be estimated without decoding the entry.
 */
static bool is_single_key_command(const struct apply_entry *entry)
{
    return entry->len_bytes == 0 || entry->data[0] == MS_COMMAND_FORMAT;
}

static void estimate_op(struct apply *apply, const struct ms_command *command,
                        struct apply_estimate *out)
{
    if (apply_op_decode(apply, command) == MS_RESULT_OK) {
        apply_op_estimate(apply, out);
    }
}

static void estimate_command(struct apply *apply, const struct ms_command *command,
                             struct apply_estimate *out)
{
    switch (command->kind) {
#define POINT(execute, operations, bytes) \
    out->batch_size = ((struct engine_batch_size){operations, bytes})
#define RANGE(planner, execute, once)            out->is_range = true
#define POINT_OR_RANGE(estimate, execute, range) estimate(apply, command, out)
#define COMMAND(name, number, encoding, version, permission, rejected, raftd, apid, audit, how) \
    case number:                                                                                \
        how;                                                                                    \
        break;
#include "common/kv/commands.def"
    }
}

/* Estimates the engine space that the entry needs, and determines if it is a range command. */
static void estimate_entry(struct apply *apply, const struct apply_entry *entry,
                           struct apply_estimate *out)
{
    struct ms_command command;

    *out = (struct apply_estimate){.batch_size = {.operations = 1}};
    if (!is_single_key_command(entry) && decode(entry, &command)) {
        estimate_command(apply, &command, out);
    }
    out->batch_size.bytes += entry->len_bytes;
}

/* Input and progress of one apply_entries() call. */
struct work {
    const struct apply_entry *entries;
    size_t count;
    size_t done;      /* the number of entries that are already applied */
    size_t batch_max; /* the maximum number of entries in one engine batch */
    struct apply_result *results;
    size_t *result_count;
    struct ms_err *err;
};

static int bump_revision(struct apply *apply, const struct apply_entry *entry, struct ms_err *err)
{
    struct ms_store_meta meta;

    MS_TRY(apply_revision_bump(apply, entry, &meta, err));
    return apply_commit(apply, &meta, err);
}

/* Applies the next entry, a range command or a revision bump, in an engine batch of its own. */
static int apply_alone(struct apply *apply, struct work *work)
{
    const struct apply_entry *entry = &work->entries[work->done];
    bool has_result = false;

    if (apply_revision_bump_is_due(apply, entry)) {
        MS_TRY(bump_revision(apply, entry, work->err));
    } else {
        MS_TRY(apply_range_command(apply, entry, &work->results[*work->result_count], &has_result,
                                   work->err));
    }
    ms_running_hash_advance(&apply->running_hash, entry->index, apply->running_sum);
    *work->result_count += has_result;
    work->done++;
    return MS_OK;
}

/*
 * Applies up to `max` consecutive point commands in one engine commit. A point command accesses
 * only single keys.
 */
static int apply_batch(struct apply *apply, struct work *work, size_t max,
                       const struct engine_batch_size *batch_size)
{
    struct ms_store_meta meta;
    size_t written = 0;
    size_t taken = 0;
    int rc;

    engine_meta(apply->engine, &meta);
    MS_TRY(apply_begin(apply, batch_size, work->err));
    for (; taken < max && apply->bodies.used < APPLY_BODIES_BYTES && !apply->check_began; taken++) {
        const struct apply_entry *entry = &work->entries[work->done + taken];
        struct apply_result *result = &work->results[*work->result_count + written];
        struct ms_command command;
        struct apply_step step = {.apply = apply,
                                  .index = entry->index,
                                  .command = &command,
                                  .meta = &meta,
                                  .err = work->err};
        bool has_result = false;

        apply->entry_term = entry->term;
        if (decode(entry, &command)) {
            *result = (struct apply_result){.committed_ns = entry->committed_ns};
            rc = apply_point_command(&step, taken == 0, result, &has_result);
            if (rc == MS_EAGAIN) {
                break; /* commit the open engine batch first; this entry starts the next batch */
            }
            MS_TRY(rc);
        } else if (entry->term != meta.applied_term) {
            /* A term begins. Its leader logs no timestamps until it knows the cluster version. */
            MS_TRY(revision_times_end(&apply->times, meta.revision, apply->engine, work->err));
        }
        /* Any other entry is empty, or is a configuration change, which apply_commit() stores. */
        meta.applied = entry->index;
        meta.applied_term = entry->term;
        ms_running_hash_advance(&apply->running_hash, entry->index, apply->running_sum);
        written += has_result;
    }
    MS_TRY(apply_commit(apply, &meta, work->err));
    *work->result_count += written;
    work->done += taken;
    return MS_OK;
}

/* Returns true if a pending revision bump keeps `entry` out of a batch that has `count` entries. */
static bool ends_batch(const struct apply *apply, const struct apply_entry *entry, size_t count)
{
    return apply_revision_bump_is_due(apply, entry) ||
           (count > 0 && entry->index == apply->bump.confirmed_index + 1);
}

/*
 * Applies the next batch of entries in one engine commit. A range command (apply_estimate.is_range)
 * is always applied in a batch of its own.
 */
static int apply_some(struct apply *apply, struct work *work)
{
    struct engine_batch_size batch_size = {0};
    size_t count = 0;
    int rc;

    for (; count < work->batch_max && work->done + count < work->count; count++) {
        const struct apply_entry *entry = &work->entries[work->done + count];
        struct apply_estimate estimate;

        if (apply_check_understood(apply, entry, count == 0 ? work->err : NULL) != MS_OK) {
            if (count == 0) {
                return MS_EVERSION;
            }
            /*
             * End the batch before this entry, and check the entry again after the batch is
             * applied. An entry in the batch might raise the cluster version enough to allow this
             * entry.
             */
            break;
        }
        estimate_entry(apply, entry, &estimate);
        if (estimate.is_range || (apply->has_bump && ends_batch(apply, entry, count))) {
            break;
        }
        batch_size.operations += estimate.batch_size.operations;
        batch_size.bytes += estimate.batch_size.bytes;
    }
    rc = count == 0 ? apply_alone(apply, work) : apply_batch(apply, work, count, &batch_size);
    if (rc == MS_ENOSPC && apply->is_batch_open) {
        /* The state in memory is ahead of the engine, so a retry would skip these entries. */
        return ms_err_set(work->err, MS_EIO, 0, "a batch needs more space than it has reserved");
    }
    if (rc == MS_ENOSPC && count > 1) {
        /*
         * Retry with half as many entries. Pages that a batch frees can be reused only by later
         * batches, so two small batches need less free space than one large batch.
         */
        work->batch_max = count / 2;
        return MS_OK;
    }
    return rc;
}

/*
 * Points each result at its encoded data. This is done last, when the buffer that holds the data
 * can no longer be reallocated.
 */
static void set_body_pointers(const struct apply *apply, struct apply_result *results, size_t count)
{
    const uint8_t *at = apply->bodies.data;

    for (size_t i = 0; i < count; i++) {
        results[i].body = results[i].body_bytes > 0 ? at : NULL;
        at += results[i].body_bytes;
    }
}

int apply_entries(struct apply *apply, const struct apply_entry *entries, size_t count,
                  struct apply_result *results, size_t *result_count, struct ms_err *err)
{
    struct work work = {.entries = entries,
                        .count = count,
                        .batch_max = count,
                        .results = results,
                        .result_count = result_count,
                        .err = err};
    struct ms_store_meta meta;
    int rc;

    assert(count <= APPLY_BATCH_MAX);
    *result_count = 0;
    apply->keys_visited = 0;
    apply->bodies.used = 0;
    engine_meta(apply->engine, &meta);
    MS_TRY_GOTO(out, check_entries(entries, count, meta.applied, &work.done, err));
    while (work.done < count) {
        if (apply->bodies.used >= APPLY_BODIES_BYTES || apply->keys_visited >= APPLY_PAUSE_KEYS) {
            rc = MS_EAGAIN;
            goto out;
        }
        MS_TRY_GOTO(out, apply_some(apply, &work));
    }
out:
    set_body_pointers(apply, results, *result_count);
    return rc;
}
