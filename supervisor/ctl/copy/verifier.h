/*
 * Compares a standby's keys, leases and range of history with the source's. A pass compares every
 * key, one page at a time.
 *
 * Both clusters read each page at the revision that the standby has then reached. A pass therefore
 * never needs an old revision, however long it takes.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_VERIFIER_H
#define METASTORE_SUPERVISOR_CTL_COPY_VERIFIER_H

#include "supervisor/ctl/copy/copier.h"
#include "supervisor/ctl/copy/findings.h"

/* Starts zeroed. */
struct copy_verifier {
    struct ms_instant due_at; /* When the next page should be compared. */
    uint64_t passes;          /* The number of completed passes. */
    uint64_t keys;            /* The number of keys that this pass has compared. */
    struct scan standby;      /* Its client is NULL between two passes. */
    uint64_t first_revision;
    struct ms_instant began;
};

/*
 * Compares the next page. At the end of a pass, sets sink->position.verified_revision. Unless
 * is_urgent, the pages keep the source busy for at most a tenth of the time. Returns MS_ECORRUPT
 * for a key that differs, or the errors of client_invoke().
 */
int copy_verifier_step(struct copy_verifier *verifier, struct copier *copier, bool is_urgent,
                       struct copy_activity *activity, struct ms_err *err);

/*
 * Makes one pass over the keys of two members of the source, at the rate limit of the first.
 * Returns the same errors as copy_verifier_step().
 */
int copy_verifier_compare_members(const struct copy_source pair[2], struct copy_activity *activity,
                                  struct ms_err *err);

/* Reports if the source has history from before sink.compact_revision. */
int copy_verifier_check_floor(const struct copier *copier, struct copy_findings *findings,
                              struct ms_err *err);

/* Compares the range of the history and the leases of a standby that `copier` is following. */
int copy_verifier_check_state(struct copier *copier, struct copy_findings *findings,
                              struct ms_err *err);

/* Abandons the pass, and zeroes the struct. */
void copy_verifier_fini(struct copy_verifier *verifier);

#endif
