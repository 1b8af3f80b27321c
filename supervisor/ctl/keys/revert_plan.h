/*
 * A revert plan: the writes that return some keys to an earlier state. The plan neither prints nor
 * asks anything. common/kv/revert_rule.h decides about each key, and revert_apply.h makes the
 * writes.
 *
 * The plan is derived from the state at two revisions, the target and the preview, and has the
 * cluster hold their history. A later run can therefore derive it again, and recognize the writes
 * of an interrupted run. It is kept in memory, so not even a client's compaction stops it halfway.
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
#include "supervisor/ctl/keys/selection.h"

enum revert_action {
    REVERT_CREATE,
    REVERT_UPDATE,
    REVERT_DELETE,
    REVERT_SKIP, /* The key has a newer change, or else the lease of the old version has ended. */
    REVERT_DONE, /* This run or an earlier one has made the write. */
};

/* A key that differs from its old version. */
struct revert_step {
    struct record wanted;  /* The old version, or a deletion if the key did not exist. */
    uint64_t mod_revision; /* The key's at the preview, or 0 if it did not exist. */
    enum revert_action action;
    bool has_lost_lease;
    bool has_changed;
    bool is_skipped_late; /* True if the preview has shown a write instead. */
};

struct revert_plan {
    /* The caller sets these fields, and zeroes the others. */
    struct client *client;
    struct progress *progress;
    enum v3_revert_kind kind;
    struct selection selection; /* Owned. */
    uint64_t target;            /* The revision whose versions are written again. */
    uint64_t preview;           /* The store's revision at the time of the preview. */
    int backup_fd; /* A borrowed file of the target's keys (change_file.h), or -1 for the history.
                    */
    bool drops_lost_leases; /* If false, the keys of leases that have ended are skipped. */
    bool skips_changed; /* If true, a newer change skips its key instead of stopping the plan. */

    struct revert_step *steps; /* In key order, until the writes begin. */
    size_t count;
    size_t capacity;
    size_t size_bytes;
    size_t younger_count;    /* The deleted keys that did not exist yet at the target, if known. */
    size_t unselected_count; /* The keys that differ and are in the range, but are not selected. */
    struct client_hold hold;
    uint64_t needed_bytes; /* The space that the remaining writes take. */
    bool is_atomic;        /* True if they are one transaction. */
    bool needs_pacing;     /* True if they must wait for a compaction to stay within the quota. */
    size_t other_changes;  /* The changes after the preview that no write of the plan concerns. */
    size_t written;        /* The number of keys whose writes have been acknowledged. */
    uint64_t revision;     /* The store's revision at the last check or transaction, or 0. */
};

/* Computes the steps. Returns MS_EINVAL if a namespace would come back terminating. */
int revert_plan_build(struct revert_plan *plan, struct ms_err *err);

/* Sets *out to whether no selected key, or no such namespace, exists at the preview. */
int revert_plan_selects_nothing(const struct revert_plan *plan, bool *out, struct ms_err *err);

/* Returns a hash of everything that a preview shows. Call it before any step can change. */
uint64_t revert_plan_fingerprint(const struct revert_plan *plan);

/* Returns the number of steps that have an action. */
size_t revert_plan_count(const struct revert_plan *plan, enum revert_action action);

/*
 * Skips a step because of `change`, a newer version or deletion of its key, if the plan allows
 * that. Otherwise returns MS_EBUSY, with a message that ends in `ending`.
 */
int revert_plan_yield(const struct revert_plan *plan, struct revert_step *step,
                      const struct record *change, const char *ending, struct ms_err *err);

/* Frees the plan, in whatever state it is. */
void revert_plan_fini(struct revert_plan *plan);

#endif
