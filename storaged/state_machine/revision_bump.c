#include "storaged/state_machine/revision_bump.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/wire.h"
#include "common/kv/revision_jump.h"
#include "storaged/state_machine/private.h"

/* The step from a last term that is itself a clock reading, and is ahead of this clock: one day. */
#define TERM_STEP UINT64_C(86400000)

/* ---- the first term ---- */

raft_term revision_bump_first_term(uint64_t wall_ms, raft_term last_term)
{
    const uint64_t now = ms_revision_clock_ms(wall_ms);

    if (now > last_term) {
        return now;
    }
    return ms_revision_by_clock(last_term, 0) != 0 ? last_term + TERM_STEP : last_term;
}

raft_term revision_bump_term_above(raft_term term, uint64_t highest, uint64_t used)
{
    const bool is_long = highest >= MS_REVISION_LONG;
    const uint64_t reading =
        used / (is_long ? MS_REVISION_CLOCK_LONG_PER_MS : MS_REVISION_CLOCK_PER_MS);
    const raft_term above = MAX(reading, MS_REVISION_CLOCK_MS_MIN) + TERM_STEP;

    /* Only an unrelated cluster has long revisions while this one has short ones. */
    if (ms_revision_jump(term, highest) > used || (used >= MS_REVISION_LONG && !is_long) ||
        ms_revision_by_clock(above, highest) <= used) {
        return term;
    }
    return MAX(term, above);
}

bool revision_bump_follows_clock(uint64_t wall_ms, const struct ms_store_meta *backup)
{
    const uint64_t now = ms_revision_clock_ms(wall_ms);

    return now > backup->applied_term &&
           ms_revision_by_clock(now, backup->revision) > backup->revision;
}

/* ---- records ---- */

/* Format 2 is only read. It has no unconfirmed entries. */
static void wire_bump(struct ms_wire *wire, struct revision_bump *bump)
{
    uint8_t format = 3;

    MS_WIRE_U64(wire, &bump->last_term);
    MS_WIRE_U8(wire, &format);
    ms_wire_require(wire, format == 2 || format == 3);
    MS_WIRE_U64(wire, &bump->min_revision);
    if (format == 3) {
        MS_WIRE_U64(wire, &bump->confirmed_index);
        MS_WIRE_U64(wire, &bump->confirmed_revision);
    }
}

struct revision_bump_record revision_bump_encode(const struct revision_bump *bump)
{
    struct revision_bump_record record = {0};
    struct ms_wire name = ms_wire_writer(record.name, sizeof(record.name));
    struct ms_wire value = ms_wire_writer(record.value, sizeof(record.value));

    ms_wire_constant(&name, ENGINE_RECORD_RESTORED, 1);
    if (bump->follows_another) {
        (void)ms_wire_be(&name, bump->last_term, 8);
    }
    wire_bump(&value, (struct revision_bump *)bump);
    record.name_bytes = name.used_bytes;
    record.value_bytes = value.used_bytes;
    return record;
}

int revision_bump_decode(size_t name_bytes, const uint8_t *value, size_t value_bytes,
                         struct revision_bump *out, struct ms_err *err)
{
    struct ms_wire wire = ms_wire_reader(value, value_bytes);
    struct revision_bump bump = {.follows_another = name_bytes > 1};

    if (value_bytes == sizeof(bump.last_term)) {
        /* Builds before 0.2.0 wrote only the term, and jumped to a revision with 15 digits. */
        MS_WIRE_U64(&wire, &bump.last_term);
        bump.min_revision = MS_REVISION_LONG;
    } else {
        wire_bump(&wire, &bump);
    }
    if ((name_bytes != 1 && name_bytes != REVISION_BUMP_NAME_BYTES_MAX) ||
        !ms_wire_is_complete(&wire)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the restore marker record");
    }
    *out = bump;
    return MS_OK;
}

/* The first two bumps that are pending. */
struct pending {
    struct revision_bump bumps[2];
    size_t count;
};

static int add_pending(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                       size_t value_bytes, struct ms_err *err)
{
    struct pending *pending = ctx;

    (void)name;
    return pending->count < 2 ? revision_bump_decode(name_bytes, value, value_bytes,
                                                     &pending->bumps[pending->count++], err)
                              : MS_OK;
}

static int read_pending(struct engine *engine, struct pending *out, struct ms_err *err)
{
    static const uint8_t prefix[] = {ENGINE_RECORD_RESTORED};

    *out = (struct pending){.count = 0};
    return engine_records_with_prefix(engine, prefix, sizeof(prefix), add_pending, out, err);
}

int apply_revision_bump_load(struct apply *apply, struct ms_err *err)
{
    struct pending pending;
    const int rc = read_pending(apply->engine, &pending, err);

    apply->has_bump = pending.count > 0;
    apply->bump = pending.bumps[0];
    return rc;
}

static int confirm_revision(struct apply *apply, uint64_t revision, struct ms_err *err)
{
    struct revision_bump_record record;

    apply->bump.confirmed_revision = revision;
    record = revision_bump_encode(&apply->bump);
    return engine_record_put(apply->engine, record.name, record.name_bytes, record.value,
                             record.value_bytes, err);
}

int apply_revision_bump_store(struct apply *apply, const struct ms_store_meta *meta,
                              struct ms_err *err)
{
    return apply->has_bump && meta->applied <= apply->bump.confirmed_index
               ? confirm_revision(apply, meta->revision, err)
               : MS_OK;
}

/* ---- keys that unconfirmed entries have changed ---- */

struct rewrite {
    uint64_t confirmed_revision;
    struct ms_kv *keys; /* This struct owns their keys and values. */
    size_t count;
    size_t capacity;
    bool is_out_of_memory;
    /* The revisions of `keys` that are above confirmed_revision, sorted and without duplicates. */
    uint64_t *revisions;
    size_t revision_count;
    struct engine_batch_size batch_size;
};

static const uint8_t *copy_bytes(struct rewrite *rewrite, const uint8_t *data, size_t len_bytes)
{
    uint8_t *copy = malloc(len_bytes + 1);

    if (copy != NULL && len_bytes > 0) {
        memcpy(copy, data, len_bytes);
    }
    rewrite->is_out_of_memory |= copy == NULL;
    return copy;
}

static void free_key(const struct ms_kv *kv)
{
    free((void *)(uintptr_t)kv->key);
    free((void *)(uintptr_t)kv->value);
}

static bool note_key(void *ctx, const struct ms_kv *kv)
{
    struct rewrite *rewrite = ctx;

    if (kv->mod_revision <= rewrite->confirmed_revision) {
        return true;
    }
    if (MS_ARRAY_RESERVE(&rewrite->keys, &rewrite->capacity, rewrite->count + 1) != MS_OK) {
        rewrite->is_out_of_memory = true;
        return false;
    }
    rewrite->keys[rewrite->count++] =
        (struct ms_kv){.key = copy_bytes(rewrite, kv->key, kv->key_bytes),
                       .key_bytes = kv->key_bytes,
                       .mod_revision = kv->mod_revision};
    return !rewrite->is_out_of_memory;
}

static bool note_change(void *ctx, const struct ms_change *change)
{
    return change->tombstone || note_key(ctx, &change->kv);
}

/* Completes the noted keys, and drops the versions that a later change has replaced. */
static int load_keys(struct engine *engine, struct rewrite *rewrite, struct ms_err *err)
{
    size_t kept = 0;

    for (size_t i = 0; i < rewrite->count; i++) {
        const struct ms_kv noted = rewrite->keys[i];
        struct ms_kv kv;
        const int rc = engine_get(engine, noted.key, noted.key_bytes, 0, &kv, err);

        if (rc != MS_OK && rc != MS_ENOENT) {
            return rc;
        }
        rewrite->keys[i] = (struct ms_kv){0}; /* After an error, the caller frees every element. */
        if (rc == MS_OK && kv.mod_revision == noted.mod_revision) {
            kv.key = noted.key;
            kv.value = copy_bytes(rewrite, kv.value, kv.value_bytes);
            rewrite->keys[kept++] = kv;
            /* A key is detached from its lease, deleted, written and attached. */
            rewrite->batch_size.operations += 4;
            rewrite->batch_size.bytes += 3 * kv.key_bytes + kv.value_bytes;
        } else {
            free_key(&noted);
        }
    }
    rewrite->count = kept;
    return MS_OK;
}

static int compare_positions(const void *left, const void *right)
{
    const struct ms_kv *a = left;
    const struct ms_kv *b = right;
    const int order = ms_array_compare_u64(&a->mod_revision, &b->mod_revision);

    return order != 0 ? order : (a->sub > b->sub) - (a->sub < b->sub);
}

static void sort_revisions(struct rewrite *rewrite)
{
    uint64_t *revisions = reallocarray(NULL, 2 * rewrite->count, sizeof(*revisions));
    uint64_t last = rewrite->confirmed_revision;

    rewrite->revisions = revisions;
    if (revisions == NULL) {
        rewrite->is_out_of_memory = true;
        return;
    }
    qsort(rewrite->keys, rewrite->count, sizeof(*rewrite->keys), compare_positions);
    for (size_t i = 0; i < rewrite->count; i++) {
        revisions[2 * i] = rewrite->keys[i].create_revision;
        revisions[2 * i + 1] = rewrite->keys[i].mod_revision;
    }
    qsort(revisions, 2 * rewrite->count, sizeof(*revisions), ms_array_compare_u64);
    for (size_t i = 0; i < 2 * rewrite->count; i++) {
        if (revisions[i] > last) {
            last = revisions[i];
            revisions[rewrite->revision_count++] = last;
        }
    }
}

static int plan_rewrite(struct engine *engine, const struct ms_store_meta *meta,
                        struct rewrite *rewrite, struct ms_err *err)
{
    const struct ms_history_pos from = {.revision = rewrite->confirmed_revision + 1};
    const struct ms_scan all = {.keys_only = true};

    /* An unconfirmed entry can have compacted the history. */
    MS_TRY(meta->compact_revision < from.revision
               ? engine_history(engine, &from, note_change, rewrite, err)
               : engine_range(engine, &all, note_key, rewrite, err));
    if (!rewrite->is_out_of_memory) {
        MS_TRY(load_keys(engine, rewrite, err));
    }
    if (rewrite->count > 0) {
        sort_revisions(rewrite);
    }
    return rewrite->is_out_of_memory
               ? ms_err_set(err, MS_ENOMEM, 0, "out of memory while renumbering restored keys")
               : MS_OK;
}

/*
 * Returns the new number of a revision. The new numbers are consecutive from `first`. Adding a
 * constant instead would repeat any jump between them, and put the store far ahead of the clock.
 */
static uint64_t renumber(const struct rewrite *rewrite, uint64_t first, uint64_t revision)
{
    const uint64_t *found = bsearch(&revision, rewrite->revisions, rewrite->revision_count,
                                    sizeof(revision), ms_array_compare_u64);

    return found != NULL ? first + (uint64_t)(found - rewrite->revisions) : revision;
}

/* Deletes the keys and creates them again, because a plain put could not keep their versions. */
static int write_again(struct apply_step *step, const struct rewrite *rewrite)
{
    const uint64_t deleted_at = step->meta->revision + 1;

    for (size_t i = 0; i < rewrite->count; i++) {
        struct ms_kv old = rewrite->keys[i];
        const struct engine_change deletion = {
            .kv = {.key = old.key, .key_bytes = old.key_bytes, .mod_revision = deleted_at},
            .sub = (uint32_t)i,
            .tombstone = true};

        /* apply_change() would also end a lease that was granted for this key alone. */
        if (old.lease != 0) {
            MS_TRY(lease_table_detach(step->apply->engine, &old, step->err));
        }
        old.lease = 0;
        MS_TRY(apply_change(step, &deletion, &old));
    }
    for (size_t i = 0; i < rewrite->count; i++) {
        struct engine_change change = {.kv = rewrite->keys[i], .sub = rewrite->keys[i].sub};

        change.kv.create_revision = renumber(rewrite, deleted_at + 1, change.kv.create_revision);
        change.kv.mod_revision = renumber(rewrite, deleted_at + 1, change.kv.mod_revision);
        step->meta->revision = change.kv.mod_revision;
        MS_TRY(apply_change(step, &change, NULL));
    }
    return MS_OK;
}

/* ---- the bump ---- */

bool apply_has_pending_bump(const struct apply *apply)
{
    return apply->has_bump;
}

bool apply_has_unconfirmed_writes(const struct apply *apply)
{
    return apply->has_bump && apply->bump.confirmed_index != 0;
}

bool apply_revision_bump_is_due(const struct apply *apply, const struct apply_entry *entry)
{
    return apply->has_bump && entry->type == MS_ENTRY_NORMAL && entry->len_bytes == 0 &&
           entry->term > apply->bump.last_term;
}

/* Replaces the bump that has taken place with the next one, if there is one. */
static int advance(struct apply *apply, const struct pending *pending, uint64_t old_revision,
                   struct ms_err *err)
{
    const struct revision_bump_record done = revision_bump_encode(&apply->bump);

    MS_TRY(engine_record_remove(apply->engine, done.name, done.name_bytes, err));
    apply->has_bump = pending->count > 1;
    apply->bump = pending->bumps[1];
    return apply->has_bump ? confirm_revision(apply, old_revision, err) : MS_OK;
}

int apply_revision_bump(struct apply *apply, const struct apply_entry *entry,
                        struct ms_store_meta *meta, struct ms_err *err)
{
    static const struct ms_command by_nobody = {.user = MS_USER_ANONYMOUS};
    struct rewrite rewrite = {.confirmed_revision = apply->bump.confirmed_revision,
                              .batch_size = {.operations = 2 + REVISION_TIMES_OPERATIONS}};
    struct apply_step step = {
        .apply = apply, .index = entry->index, .command = &by_nobody, .meta = meta, .err = err};
    struct pending pending;
    uint64_t old_revision;
    int rc;

    MS_TRY(read_pending(apply->engine, &pending, err));
    engine_meta(apply->engine, meta);
    old_revision = meta->revision;
    if (apply->bump.confirmed_index != 0) {
        MS_TRY_GOTO(out, plan_rewrite(apply->engine, meta, &rewrite, err));
    }
    MS_TRY_GOTO(out, apply_begin(apply, &rewrite.batch_size, err));
    MS_TRY_GOTO(out, revision_times_end(&apply->times, old_revision, apply->engine, err));
    meta->revision = ms_revision_jump(entry->term, MAX(old_revision, apply->bump.min_revision));
    MS_TRY_GOTO(out, write_again(&step, &rewrite));
    MS_TRY_GOTO(out, advance(apply, &pending, old_revision, err));
    meta->applied = entry->index;
    meta->applied_term = entry->term;
    meta->compact_revision = meta->revision;
    history_size_drop(&apply->history_size, meta->compact_revision);
out:
    for (size_t i = 0; i < rewrite.count; i++) {
        free_key(&rewrite.keys[i]);
    }
    free(rewrite.keys);
    free(rewrite.revisions);
    return rc;
}
