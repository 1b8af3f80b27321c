/*
 * Carries out a revert plan. Each write is a compare-and-set, so it never overwrites a change that
 * follows the preview, and a step can only go from a write to being done or skipped.
 *
 * The functions return the errors of client_invoke(), and MS_EBUSY if a key or lease has changed.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_REVERT_APPLY_H
#define METASTORE_SUPERVISOR_CTL_KEYS_REVERT_APPLY_H

#include "supervisor/ctl/keys/revert_plan.h"

/* Updates the steps with what has happened since the preview, such as an earlier run's writes. */
int revert_apply_catch_up(struct revert_plan *plan, struct ms_err *err);

/*
 * Checks that the cluster would accept the remaining writes from this user, without changing a key.
 * Returns MS_EBUSY if all steps are skipped.
 */
int revert_apply_try(struct revert_plan *plan, struct ms_err *err);

/*
 * After revert_apply_try(), returns true if the writes would push the old versions out of the
 * history. One run still completes, but an interrupted one cannot be repeated.
 */
bool revert_apply_loses_history(const struct revert_plan *plan);

/*
 * Makes the remaining writes. Call revert_apply_catch_up() just before. Reorders the steps. A run
 * that loses the history outlasts an outage of up to ten minutes.
 */
int revert_apply_write(struct revert_plan *plan, struct ms_err *err);

#endif
