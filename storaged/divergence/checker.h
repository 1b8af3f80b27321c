/*
 * State checks detect members whose key-value states differ. The checker begins a check, hashes the
 * local state, reports the hash and acts on the result.
 *
 * A check begins with a log entry. When a member applies that entry, it opens an engine snapshot
 * and hashes the snapshot on a background thread. Later entries are applied in the meantime. Each
 * member reports its hash in another log entry, and state_machine/state_check.h compares the
 * hashes.
 *
 * A member acts on the result of a check only if the current storaged process computed a hash for
 * that check. Otherwise an old result could start a repair when the log is replayed or a backup is
 * restored.
 *
 * Between checks, the checker publishes this member's running hash and compares it with the others'
 * (divergence/running_check.h).
 */
#ifndef METASTORE_STORAGED_DIVERGENCE_CHECKER_H
#define METASTORE_STORAGED_DIVERGENCE_CHECKER_H

#include "common/base/clock.h"
#include "common/config/config.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"
#include "storaged/divergence/quarantine.h"
#include "storaged/raft_link/applier.h"

/* All pointers are borrowed. */
struct checker_options {
    const struct ms_config *config; /* may change at run time */
    struct ms_status_page *page;
    struct applier *applier;
    struct quarantine *quarantine; /* the checker changes only is_copy */
    struct ms_metrics *metrics;    /* may be NULL */
};

struct checker;

/* Creates a checker and its hashing thread, and requests a check. Returns MS_ENOMEM or MS_EIO. */
int checker_create(const struct checker_options *options, struct checker **out, struct ms_err *err);

/* Cancels any hashing and frees the checker. Accepts NULL. */
void checker_destroy(struct checker *checker);

/* Returns a borrowed descriptor that becomes readable when checker_collect() has work to do. */
int checker_fd(const struct checker *checker);

/* Observes the applier's new state machine, and requests a check. Call it after applier_switch().
 */
void checker_attach(struct checker *checker);

/* Makes this member propose a check itself, instead of waiting for the leader. */
void checker_request(struct checker *checker);

/*
 * Compares this member's hash with the result of the latest check, and its running hash with the
 * other members'. Returns true if the state differs from the majority's. The caller must then begin
 * a repair.
 */
bool checker_evaluate(struct checker *checker, struct ms_instant now);

/*
 * Publishes the alarms, and proposes this member's hash or a new check if one is due. Call it after
 * checker_evaluate().
 */
void checker_run(struct checker *checker, struct ms_instant now);

/*
 * Collects the result of hashing the state. Returns true, and sets *cause, if the state has been
 * unreadable in two checks in a row.
 */
bool checker_collect(struct checker *checker, struct ms_err *cause);

/* Returns true while the hashing thread holds an engine snapshot. */
bool checker_is_hashing(const struct checker *checker);

/* Cancels any hashing. Returns true if the thread is idle and therefore no longer uses the engine.
 */
bool checker_cancel(struct checker *checker);

/* Returns true if this member is in quarantine and still has to raise its CORRUPT alarm. */
bool checker_owes_alarm(const struct checker *checker);

/* Durably records that the state is being replaced with a copy of another member's state. */
void checker_mark_copy(struct checker *checker);

#endif
