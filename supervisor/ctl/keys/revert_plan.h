/*
 * A revert plan: the writes that take back the changes of some revisions.
 *
 * The plan is derived from the history, so a later run can derive it again, and recognize the
 * writes of an interrupted run. It is kept in memory, so a history compaction cannot stop it
 * halfway. Each write is a compare-and-set, so it never overwrites a concurrent change.
 *
 * The plan also depends on which leases have ended. That can change without a new revision, and in
 * both directions, because anyone may grant the id of an ended lease again. A later run must
 * therefore compare the fingerprints of the two plans.
 *
 * The functions return the errors of client_invoke(), and MS_EBUSY if a key or lease has changed.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_REVERT_PLAN_H
#define METASTORE_SUPERVISOR_CTL_KEYS_REVERT_PLAN_H

#include "supervisor/ctl/cli/progress.h"
#include "supervisor/ctl/client/history.h"

enum revert_action {
    REVERT_CREATE,
    REVERT_UPDATE,
    REVERT_DELETE,
    REVERT_SKIP,     /* The lease of the old version has ended. */
    REVERT_NONE,     /* The key is as it should be. */
    REVERT_CONFLICT, /* The key has a later change that is not to be taken back. */
};

struct revert_step {
    struct record wanted; /* The old version, or a deletion if the key did not exist. */
    bool has_lost_lease;
    enum revert_action action;
    uint64_t changed_at; /* The revision of the key's latest change. */
};

struct revert_plan {
    /* The caller sets these fields, and zeroes the others. */
    struct client_history history; /* The changes to take back. */
    bool covers_all_keys;          /* If false, only the keys of those changes must not change. */
    bool drops_lost_leases;        /* If false, the keys of leases that have ended are skipped. */
    struct progress *progress;

    struct records changes;    /* The last of those changes for each key, in key order. */
    struct revert_step *steps; /* One for each of `changes`. */
    size_t written;            /* The number of keys whose writes have been acknowledged. */
    uint64_t revision;         /* The store's revision after the last transaction. */
};

/* Computes the steps for the keys as they were at the revision `preview`. */
int revert_plan_build(struct revert_plan *plan, uint64_t preview, struct ms_err *err);

/* Returns a hash of everything that a preview shows. Call it before revert_plan_apply(). */
uint64_t revert_plan_fingerprint(const struct revert_plan *plan);

/* Checks that the cluster would accept all writes from this user, without changing a key. */
int revert_plan_try(struct revert_plan *plan, struct ms_err *err);

/*
 * Checks that only the plan has changed its keys since the preview, and that their leases still
 * exist. Then makes the writes that are left.
 */
int revert_plan_apply(struct revert_plan *plan, struct ms_err *err);

/* Frees the plan, in whatever state it is. */
void revert_plan_fini(struct revert_plan *plan);

#endif
