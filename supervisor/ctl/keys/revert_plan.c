#include "supervisor/ctl/keys/revert_plan.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/array.h"
#include "common/base/ascii.h"
#include "common/base/le.h"
#include "common/kv/revert_rule.h"
#include "supervisor/ctl/client/change_file.h"
#include "supervisor/ctl/client/lease.h"

/* Keys are compared in batches, so that memory is needed only for those that differ. */
struct builder {
    struct revert_plan *plan;
    struct client_lease_cache leases;
    struct records changes; /* From the history: each key's last change that is taken back. */
    size_t count;
    struct record wanted[CLIENT_VERSIONS_MAX];
    struct record current[CLIENT_VERSIONS_MAX];
};

/* ---- steps ---- */

int revert_plan_yield(const struct revert_plan *plan, struct revert_step *step,
                      const struct record *change, const char *ending, struct ms_err *err)
{
    char shown[200];
    char when[40] = "";

    /* Without their namespace, the other keys would be of no use. */
    if (plan->skips_changed && !selection_names_namespace(&plan->selection, change->key)) {
        step->action = REVERT_SKIP;
        step->has_changed = true;
        return MS_OK;
    }
    if (change->mod_revision != 0) {
        (void)snprintf(when, sizeof(when), " at revision %" PRIu64, change->mod_revision);
    }
    /* Whoever wrote the key must not be able to send control sequences to a terminal. */
    return ms_err_set(err, MS_EBUSY, 0, "%s was %s%s%s",
                      ms_ascii_copy(shown, sizeof(shown), change->key, '?'),
                      change->is_deletion ? "deleted" : "written", when, ending);
}

static int compare_records(const void *one, const void *other)
{
    return ms_bytes_compare(((const struct record *)one)->key, ((const struct record *)other)->key);
}

static int compare_steps(const void *one, const void *other)
{
    return compare_records(&((const struct revert_step *)one)->wanted,
                           &((const struct revert_step *)other)->wanted);
}

static const struct record *find_change(const struct records *changes, const struct record *like)
{
    return changes->count > 0
               ? bsearch(like, changes->at, changes->count, sizeof(*like), compare_records)
               : NULL;
}

/* Returns true if Kubernetes has begun to delete the key's object since the target. */
static bool is_being_deleted(const struct revert_plan *plan, const struct record *wanted,
                             const struct record *current)
{
    return selection_awaits_deletion(&plan->selection, current) &&
           !selection_awaits_deletion(&plan->selection, wanted);
}

/* Returns the facts for the rule, except whether the old lease has ended. */
static struct v3_revert_facts facts_of(const struct builder *builder, const struct record *wanted,
                                       const struct record *current)
{
    const struct revert_plan *plan = builder->plan;

    return (struct v3_revert_facts){
        .kind = plan->kind,
        .drops_lost_leases = plan->drops_lost_leases,
        .existed = !wanted->is_deletion,
        .exists = !current->is_deletion,
        .has_old_value = ms_bytes_equal(wanted->value, current->value),
        .old_lease = (int64_t)wanted->lease,
        .lease = (int64_t)current->lease,
        .has_newer_change = plan->kind == V3_REVERT_ONE_REVISION &&
                            !record_is_equivalent(current, find_change(&builder->changes, current)),
        .is_recreated = current->create_revision != wanted->create_revision,
        .is_being_deleted = is_being_deleted(plan, wanted, current)};
}

static int follow_decision(const struct revert_plan *plan, enum v3_revert_decision decision,
                           struct revert_step *step, const struct record *current,
                           struct ms_err *err)
{
    switch (decision) {
    case V3_DECISION_CREATE:
        step->action = REVERT_CREATE;
        break;
    case V3_DECISION_UPDATE:
        step->action = REVERT_UPDATE;
        break;
    case V3_DECISION_DELETE:
        step->action = REVERT_DELETE;
        break;
    case V3_DECISION_NOTHING:
    case V3_DECISION_SKIP_LOST_LEASE:
    case V3_DECISION_SKIP_RECREATED:
        step->action = REVERT_SKIP;
        step->has_changed = decision == V3_DECISION_SKIP_RECREATED;
        break;
    case V3_DECISION_CONFLICT:
        return revert_plan_yield(plan, step, current,
                                 ", after that change; undo that first, keep it with "
                                 "--skip-changed, or discard it with revert",
                                 err);
    }
    return MS_OK;
}

static int reject_terminating(const struct record *wanted, struct ms_err *err)
{
    char time[MS_CLOCK_TIME_BYTES];
    const bool has_time = selection_read_deletion_time(wanted->value, time);

    return ms_err_set(err, MS_EINVAL, 0,
                      "%.200s was already terminating at revision %" PRIu64
                      "; choose a time before its deletion began%s%s",
                      ms_bytes_chars(wanted->key), wanted->mod_revision,
                      has_time ? ", as with --to-time " : "", has_time ? time : "");
}

/* If the key needs a step, takes *wanted and zeroes it. */
static int add_step(struct builder *builder, struct record *wanted, const struct record *current,
                    struct ms_err *err)
{
    struct revert_plan *plan = builder->plan;
    struct revert_step step = {.wanted = *wanted, .mod_revision = current->mod_revision};
    struct v3_revert_facts facts = facts_of(builder, wanted, current);

    if (selection_is_terminating(&plan->selection, wanted)) {
        return reject_terminating(wanted, err);
    }
    plan->younger_count += plan->kind == V3_REVERT_DELETIONS && wanted->is_deletion &&
                           current->is_deletion && find_change(&builder->changes, wanted) != NULL;
    if (ms_revert_decide(&facts) != V3_DECISION_NOTHING) {
        MS_TRY(client_lease_has_ended(plan->client, &builder->leases, wanted->lease,
                                      &step.has_lost_lease, err));
        facts.has_lost_lease = step.has_lost_lease;
        step.wanted.lease = step.has_lost_lease ? 0 : wanted->lease;
    }
    if (ms_revert_decide(&facts) == V3_DECISION_NOTHING) {
        return MS_OK;
    }
    MS_TRY(follow_decision(plan, ms_revert_decide(&facts), &step, current, err));
    if (MS_ARRAY_RESERVE(&plan->steps, &plan->capacity, plan->count + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    plan->steps[plan->count++] = step;
    *wanted = (struct record){0};
    return client_history_charge(&plan->size_bytes, &step.wanted, err);
}

static int flush(struct builder *builder, struct ms_err *err)
{
    struct revert_plan *plan = builder->plan;
    const size_t count = builder->count;

    builder->count = 0;
    MS_TRY(client_hold_renew(plan->client, &plan->hold, err));
    /* A watch could deliver the old versions too, but all those of a range delete in one message.
     */
    if (plan->backup_fd < 0) {
        MS_TRY(client_history_read(plan->client, builder->wanted, count, plan->target, err));
    }
    MS_TRY(client_history_read(plan->client, builder->current, count, plan->preview, err));
    for (size_t i = 0; i < count; i++) {
        MS_TRY(add_step(builder, &builder->wanted[i], &builder->current[i], err));
    }
    return MS_OK;
}

/* Adds a key that may need a step. Without a backup, only the key of `old` matters. */
static int consider(struct builder *builder, const struct record *old, struct ms_err *err)
{
    if (!selection_has(&builder->plan->selection, old->key)) {
        builder->plan->unselected_count++;
        return MS_OK;
    }
    MS_TRY(record_copy(&builder->wanted[builder->count], old, err));
    MS_TRY(record_copy_bytes(&builder->current[builder->count].key, old->key, err));
    return ++builder->count == CLIENT_VERSIONS_MAX ? flush(builder, err) : MS_OK;
}

/* ---- sources ---- */

static int read_history(struct builder *builder, struct ms_err *err)
{
    struct revert_plan *plan = builder->plan;
    const bool is_undo = plan->kind == V3_REVERT_ONE_REVISION;
    const struct records *namespaces = &plan->selection.namespaces;
    /* Kubernetes begins to delete an object with a put. */
    const bool omits_puts =
        plan->kind == V3_REVERT_DELETIONS && plan->selection.namespace_name == NULL;
    struct client_history history = {.client = plan->client,
                                     .keys = plan->selection.range,
                                     .first = plan->target + 1,
                                     .last = is_undo ? plan->target + 1 : plan->preview,
                                     .omits_puts = omits_puts,
                                     .progress = plan->progress};
    const struct v3_range_request old = {.key = query_first_key(&history.keys),
                                         .revision = (int64_t)plan->target,
                                         .count_only = true};

    /* A watch may start at the compact revision, although the state before it is gone. */
    MS_TRY(client_invoke(plan->client, CLIENT_IDEMPOTENT, V3_CALL_RANGE, &old, err));
    MS_TRY(client_history_latest(&history, is_undo, &builder->changes, err));
    /* A namespace that is still terminating has no deletion yet. */
    for (size_t i = 0; !is_undo && i < namespaces->count; i++) {
        if (find_change(&builder->changes, &namespaces->at[i]) == NULL) {
            MS_TRY(consider(builder, &namespaces->at[i], err));
        }
    }
    for (size_t i = 0; i < builder->changes.count; i++) {
        MS_TRY(consider(builder, &builder->changes.at[i], err));
        progress_show_keys(plan->progress, "reading", i, builder->changes.count);
    }
    if (is_undo && plan->unselected_count == builder->changes.count) {
        return ms_err_set(err, MS_ENOENT, 0, "revision %" PRIu64 " changed no matching key",
                          history.last);
    }
    return MS_OK;
}

/* Merges the backup's keys with the cluster's, which matter only if they may have to be deleted. */
static int merge(struct builder *builder, struct buffer *input, struct scan *scan,
                 struct ms_err *err)
{
    struct revert_plan *plan = builder->plan;
    const struct record *live = NULL;
    uint64_t done_bytes = 0;
    struct record old;

    MS_TRY(change_file_next(plan->backup_fd, input, &old, &done_bytes, err));
    if (plan->kind == V3_REVERT_EVERYTHING) {
        MS_TRY(scan_next(scan, &live, err));
    }
    while (live != NULL || old.key.len_bytes > 0) {
        const int order = live == NULL             ? -1
                          : old.key.len_bytes == 0 ? 1
                                                   : compare_records(&old, live);

        if (order > 0) {
            MS_TRY(consider(builder, &(struct record){.key = live->key, .is_deletion = true}, err));
        } else if (order < 0 || !record_is_equivalent(&old, live) ||
                   selection_is_terminating(&plan->selection, &old)) {
            MS_TRY(consider(builder, &old, err));
        }
        if (order <= 0) {
            MS_TRY(change_file_next(plan->backup_fd, input, &old, &done_bytes, err));
        }
        if (order >= 0) {
            MS_TRY(scan_next(scan, &live, err));
        }
        progress_show(plan->progress, "comparing", done_bytes, 0);
    }
    return MS_OK;
}

static int read_backup(struct builder *builder, struct ms_err *err)
{
    struct query query = builder->plan->selection.range;
    struct buffer input = {.limit_bytes = CHANGE_FILE_BUFFER_BYTES};
    struct scan scan;
    int rc;

    query.request.revision = (int64_t)builder->plan->preview;
    scan_init(&scan, builder->plan->client, query);
    rc = merge(builder, &input, &scan, err);
    scan_fini(&scan);
    buffer_fini(&input);
    return rc;
}

int revert_plan_build(struct revert_plan *plan, struct ms_err *err)
{
    const bool has_backup = plan->backup_fd >= 0;
    struct builder builder = {.plan = plan};
    int rc;

    plan->skips_changed |= plan->kind == V3_REVERT_DELETIONS;
    plan->hold.revision = has_backup ? plan->preview : plan->target;
    MS_TRY(client_hold_renew(plan->client, &plan->hold, err));
    MS_TRY_GOTO(out, (has_backup ? read_backup : read_history)(&builder, err));
    MS_TRY_GOTO(out, flush(&builder, err));
    if (plan->count > 0) {
        qsort(plan->steps, plan->count, sizeof(*plan->steps), compare_steps);
    }
out:
    progress_end(plan->progress);
    for (size_t i = 0; i < CLIENT_VERSIONS_MAX; i++) {
        record_fini(&builder.wanted[i]);
        record_fini(&builder.current[i]);
    }
    records_fini(&builder.changes);
    return rc;
}

/* ---- the result ---- */

int revert_plan_selects_nothing(const struct revert_plan *plan, bool *out, struct ms_err *err)
{
    const struct selection *selection = &plan->selection;
    struct query query = selection->namespace_name != NULL
                             ? query_key(selection->namespaces.at->key)
                             : selection->range;
    const struct record *record = NULL;
    struct scan scan;
    int rc;

    query.request.revision = (int64_t)plan->preview;
    query.request.keys_only = true;
    scan_init(&scan, plan->client, query);
    do {
        MS_TRY_GOTO(out, scan_next(&scan, &record, err));
    } while (record != NULL && !selection_has(selection, record->key));
    *out = record == NULL;
out:
    scan_fini(&scan);
    return rc;
}

/* The hash is cryptographic, because other users choose the keys and the ids of leases. */
uint64_t revert_plan_fingerprint(const struct revert_plan *plan)
{
    uint8_t digest[crypto_hash_sha256_BYTES];
    crypto_hash_sha256_state state;

    (void)crypto_hash_sha256_init(&state);
    for (size_t i = 0; i < plan->count; i++) {
        const struct revert_step *step = &plan->steps[i];
        const struct record *wanted = &step->wanted;
        const uint64_t numbers[] = {step->action, wanted->mod_revision, wanted->lease,
                                    wanted->key.len_bytes, wanted->value.len_bytes};

        (void)crypto_hash_sha256_update(&state, (const uint8_t *)numbers, sizeof(numbers));
        (void)crypto_hash_sha256_update(&state, wanted->key.data, wanted->key.len_bytes);
        /* The backups of two clusters can have different values at one revision. */
        if (plan->backup_fd >= 0) {
            (void)crypto_hash_sha256_update(&state, wanted->value.data, wanted->value.len_bytes);
        }
    }
    (void)crypto_hash_sha256_final(&state, digest);
    return ms_le_get_u64(digest);
}

size_t revert_plan_count(const struct revert_plan *plan, enum revert_action action)
{
    size_t count = 0;

    for (size_t i = 0; i < plan->count; i++) {
        count += plan->steps[i].action == action;
    }
    return count;
}

void revert_plan_fini(struct revert_plan *plan)
{
    for (size_t i = 0; i < plan->count; i++) {
        record_fini(&plan->steps[i].wanted);
    }
    free(plan->steps);
    selection_fini(&plan->selection);
}
