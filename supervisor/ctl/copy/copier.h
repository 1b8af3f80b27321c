/*
 * Makes the keys and leases of a target store equal to those of a running source store, and keeps
 * them equal. The functions return the same errors as client_invoke().
 *
 * The copier reads all keys, one page at a time, which is called a walk. It also watches the
 * source, and applies the watched changes between pages. Each page is read at the revision of the
 * last applied change. The keys copied so far therefore always match the source at one recent
 * revision, and even a long walk never needs an old revision.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_COPIER_H
#define METASTORE_SUPERVISOR_CTL_COPY_COPIER_H

#include "supervisor/ctl/client/watcher.h"
#include "supervisor/ctl/copy/leases.h"

/* What the copier is doing, for showing progress. */
struct copier_activity {
    const char *what;
    const char *unit;
    uint64_t done;
    uint64_t total; /* 0 if unknown. */
};

struct copier {
    /*
     * All changes up to this revision of the source have been written to the target, or are pending
     * in the sink.
     */
    uint64_t revision;
    /*
     * Set when check_equal() finds that the target matches the source. Cleared when a key changes.
     */
    bool is_equal;
    uint64_t keys; /* Number of keys in the target when they were last counted. */
    struct copier_activity activity;
    /* If not NULL, this is called after each page of a copy, while no changes are pending. */
    int (*on_page)(void *ctx, struct ms_err *err);
    /*
     * If not NULL, this is called before pending changes are written. None of them was made after
     * the source's revision `revision`.
     */
    int (*before_write)(void *ctx, uint64_t revision, struct ms_err *err);
    void *ctx;

    struct copy_source source;
    struct copy_sink sink;
    struct copy_leases leases;
    struct client_watcher watcher;
    /* Owned copy of the first key that is not copied yet. Zeroed if no copy is in progress. */
    struct bytes copied_end;
    struct ms_instant changed_at; /* When the watch last delivered a change. */
    struct ms_instant sync_leases_at;
    struct ms_instant compare_at; /* A standby is not compared with the source before this time. */
};

/* Initializes a copier, which borrows both clients and the prefix. */
void copier_init(struct copier *copier, const struct copy_source *source, struct client *target);

/* Frees the copier's memory, and discards changes that have not been written. */
void copier_fini(struct copier *copier);

/* Counts the target's keys in the copied range, and stores the result in copier->keys. */
int copier_count(struct copier *copier, struct ms_err *err);

/*
 * Writes all differences between the source and the target. It assumes nothing about the target's
 * contents, and must succeed before the functions below are called.
 */
int copier_copy(struct copier *copier, struct ms_err *err);

/*
 * Resumes copying to a standby from sink.position. Call it instead of copier_copy(). If an earlier
 * copy was interrupted, only the remaining keys are copied.
 */
int copier_resume(struct copier *copier, struct ms_err *err);

/*
 * Returns true if a function of the copier failed with an error that copier_copy() can repair.
 * Examples are a write with an unknown outcome, and changes that the source has compacted.
 */
bool copier_can_recover(int status);

/* Applies the source's next changes, or waits briefly for them. Updates copier->is_equal. */
int copier_follow(struct copier *copier, struct ms_err *err);

/* Applies all changes of keys and leases that the source has made so far. */
int copier_catch_up(struct copier *copier, struct ms_err *err);

/* Receives the change that would make a key of the target equal to the source's key. */
typedef int copier_difference_fn(void *ctx, const struct record *change, struct ms_err *err);

/* Compares all keys while following the source, and reports the differences without fixing them. */
int copier_verify(struct copier *copier, copier_difference_fn *on_difference, void *ctx,
                  struct ms_err *err);

#endif
