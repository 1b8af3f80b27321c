/*
 * Lessor: tracks when leases expire.
 *
 * The replicated state has no clock, so the lease timers live here. Callers pass in the current
 * time (CLOCK_BOOTTIME). Every node runs the timers, but only the leader's lessor, called the
 * primary, reports leases that have expired or need a checkpoint of their remaining time. The
 * lessor never revokes a lease itself: expirations and checkpoints are proposed as commands.
 *
 * A lease can expire late, but never early. The leader renews a lease in its memory, so other nodes
 * do not see most renewals. The log records only whether such renewals are possible:
 *
 *   - A grant or renewal in the log makes the lease *active*. Only the leader that committed this
 *     entry may renew the lease in memory, and only until it proposes a checkpoint or an
 *     expiration. Those commands name the entry, so they have no effect after a later one.
 *   - A checkpoint, or a leader of a later term, makes the lease *idle*. Its next renewal must be a
 *     log entry. Every node's timer of an idle lease therefore covers all renewals.
 *
 * As in etcd, a leader change restarts the timer of an active lease. For an idle lease, it only
 * adds the time without a leader, so that repeated elections cannot keep an abandoned lease alive.
 * Such leases are also checkpointed early, so that a restarted member knows their remaining time.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_LESSOR_H
#define METASTORE_STORAGED_STATE_MACHINE_LESSOR_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "storaged/state_machine/lease_table.h"

/*
 * Minimum and maximum interval between checkpoints of a lease's remaining time. After an election,
 * each existing lease starts at the minimum, and its interval doubles after each checkpoint.
 * Frequent checkpoints matter only for abandoned leases, so a renewal sets the interval to
 * the maximum.
 */
#define LESSOR_CHECKPOINT_MIN_S 1
#define LESSOR_CHECKPOINT_S     300

/*
 * If an expired lease still exists after this delay, it is reported again, because the proposal to
 * revoke it may have been lost.
 */
#define LESSOR_RETRY_MS 2000

struct lessor;

struct lessor_due {
    uint64_t id;
    raft_index renewal_index;
    bool expired; /* true if the lease has expired, false if it needs a checkpoint */
    /* the lease's remaining time, to be recorded in a lease checkpoint; at least 1 */
    uint64_t remaining_s;
};

/*
 * Creates a lessor without leases. It reports no expired leases until lessor_promote() is called.
 * Returns MS_ENOMEM if allocation fails.
 */
int lessor_create(struct lessor **out);

/* Frees the lessor and its timers. Accepts NULL. */
void lessor_destroy(struct lessor *lessor);

/* Removes all lease timers. Like lessor_demote(), also stops the reporting of expired leases. */
void lessor_clear(struct lessor *lessor);

/*
 * Updates a lease's timer after a grant, renewal or checkpoint in the log. A grant or renewal
 * restarts the timer, and is recognized by a changed lease->renewal_index. `term` is the term of
 * the entry, or the applied term for a lease that is loaded. Returns MS_ENOMEM if allocation fails.
 */
int lessor_update(struct lessor *lessor, const struct lease *lease, raft_term term,
                  struct ms_instant now);

/* What a linearizable read found out about a lease after its client had sent a renewal. */
struct lessor_renewal {
    uint64_t id;
    raft_index renewal_index;
    raft_term term; /* the applied term */
};

/*
 * Restarts a lease's timer without a log entry. Returns false and changes nothing if that would not
 * be safe. The renewal must then be proposed as a command.
 */
bool lessor_renew(struct lessor *lessor, const struct lessor_renewal *renewal,
                  struct ms_instant now);

/* Removes a lease's timer. Unknown ids are ignored. */
void lessor_remove(struct lessor *lessor, uint64_t id);

struct lessor_leader_change {
    raft_term term; /* the new leader's term */
    /*
     * extra time that each lease gets when a leader change restarts its timer; it is needed because
     * clients might have been unable to renew during the election
     */
    uint64_t extend_ms;
    /* length of the period during the leader change in which clients could not renew leases */
    uint64_t paused_ms;
};

/*
 * Adjusts all lease timers when the leader of a new term becomes known. Also stops reporting
 * expired leases, as lessor_demote() does.
 */
void lessor_change_leader(struct lessor *lessor, const struct lessor_leader_change *change,
                          struct ms_instant now);

/*
 * Starts reporting leases that have expired or need a checkpoint. Call this function when this node
 * becomes the leader, after lessor_change_leader().
 *
 * last_index is the end of the log. A lease whose last logged renewal is not beyond it cannot be
 * renewed in memory, because an earlier leader or an earlier storaged may have proposed its expiry.
 */
void lessor_promote(struct lessor *lessor, raft_index last_index, struct ms_instant now);

/*
 * Makes the lessor stop reporting expired leases and leases that need a checkpoint. Call this
 * function when this node is no longer the leader.
 */
void lessor_demote(struct lessor *lessor);

/*
 * Returns true if this is the leader's lessor, meaning that lessor_promote() was called and has not
 * been undone.
 */
bool lessor_is_primary(const struct lessor *lessor);

/*
 * Moves a lease's deadline to `deadline` if that is earlier than the current deadline. The new
 * deadline may already have passed.
 */
void lessor_shorten(struct lessor *lessor, uint64_t id, struct ms_instant deadline);

/*
 * Finds leases that have expired or need a checkpoint of their remaining time. Writes up to `max`
 * of them to `out`, earliest first, and returns their number. Returns 0 unless this node is the
 * leader. An expired lease is reported again after LESSOR_RETRY_MS if it still exists. Any other
 * lease is reported again at its next checkpoint or when it expires.
 */
size_t lessor_take_due(struct lessor *lessor, struct ms_instant now, struct lessor_due *out,
                       size_t max);

/*
 * Stores a lease's remaining time in *out. That time is 0 if the lease has expired but is not
 * revoked yet. Returns false if the lease is unknown.
 */
bool lessor_remaining_ms(const struct lessor *lessor, uint64_t id, struct ms_instant now,
                         uint64_t *out);

/* Returns a lease's deadline, or the zero instant if the lease is unknown. */
struct ms_instant lessor_deadline(const struct lessor *lessor, uint64_t id);

#endif
