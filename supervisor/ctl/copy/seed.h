/*
 * Brings a standby's keys and history up to a snapshot of the source, from any earlier revision.
 *
 * The snapshot's changes after the standby's revision are written as they are. If the source has
 * compacted some of them, the keys that they removed are deleted first. That history is compacted
 * in the standby too, so the result equals the source. An interrupted seed is such an earlier
 * revision.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_SEED_H
#define METASTORE_SUPERVISOR_CTL_COPY_SEED_H

#include "supervisor/ctl/copy/copier.h"

/*
 * Seeds a standby whose store is at `revision`. The first write sets MS_STANDBY_COPYING_KEYS, which
 * the caller clears once it has copied the leases. Returns the errors of client_invoke(), or
 * MS_ECORRUPT, with nothing written, if the standby's data is not an earlier state of the source.
 */
int copy_seed(struct copier *copier, uint64_t revision, struct copy_activity *activity,
              struct ms_err *err);

/*
 * Passes what a standby at `revision` lacks to a sink that is in a trial. With has_history, first
 * compares the standby's events after sink.compact_revision with the snapshot's. A watch of etcd's
 * whole history would stall its writes. Raises sink.compact_revision to the revision from which the
 * two histories would be equal. Returns the errors of copy_seed().
 */
int copy_seed_try(struct copier *copier, uint64_t revision, bool has_history,
                  struct copy_activity *activity, struct ms_err *err);

#endif
