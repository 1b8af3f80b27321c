/*
 * Copies the source's changes, leases and compactions to a standby that has been seeded. One watch
 * on all keys delivers the changes, and each revision of the source becomes the same revision.
 *
 * The functions return the errors of client_invoke(). MS_ECOMPACTED and MS_ERANGE mean that the
 * standby needs another seed, and MS_ECORRUPT that it differs from the source.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_COPIER_H
#define METASTORE_SUPERVISOR_CTL_COPY_COPIER_H

#include "supervisor/ctl/client/watcher.h"
#include "supervisor/ctl/copy/leases.h"

struct copier {
    /* Is called before changes are written. None of them is later than `revision`. */
    int (*before_write)(void *ctx, uint64_t revision, struct ms_err *err);
    void *ctx;
    bool tries_first_seed; /* If true, no key is written unless the standby accepts them all. */

    struct copy_source source;
    struct copy_sink sink;
    struct copy_leases leases;
    struct client_watcher watcher;
    struct ms_instant advanced_at; /* When the watch last had a change, or had none to deliver. */
    struct ms_instant refresh_at;
};

/* Initializes a copier, which borrows both clients. */
void copier_init(struct copier *copier, const struct copy_source *source, struct client *target);

/* Frees the copier's memory, and discards changes that have not been written. */
void copier_fini(struct copier *copier);

/* Starts to watch for the changes after sink.position, and copies the leases. */
int copier_start(struct copier *copier, struct ms_err *err);

/* Collects changes for a moment, but at most until `until` if there are few, and writes them. */
int copier_follow(struct copier *copier, struct ms_instant until, struct ms_err *err);

/* Copies all changes of keys and leases that the source has made so far. */
int copier_catch_up(struct copier *copier, struct ms_err *err);

/* Compares the numbers of keys at the standby's revision. */
int copier_compare_counts(struct copier *copier, struct ms_err *err);

/* Reads the source's revision into sink.position. Fails if that is below `at_least`. */
int copier_read_revision(struct copier *copier, uint64_t at_least, struct ms_err *err);

/* Raises sink.compact_revision to that of either cluster, but not beyond sink.position. */
int copier_read_floor(struct copier *copier, struct client *client, struct ms_err *err);

/* Returns MS_ECOMPACTED if a cluster cannot be read at the revision any more. */
int copier_check_readable(struct client *client, uint64_t revision, struct ms_err *err);

#endif
