/*
 * Background verification of a local snapshot that a peer has reported as corrupt.
 *
 * The report alone is not trusted, because the real cause can be the peer's own memory, disk or
 * software version. This module reads the whole local file on a background thread, and the node
 * acts only on that result. One snapshot is verified at a time. The module remembers the last
 * snapshot that passed verification, and ignores further reports about that snapshot.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_REVERIFY_H
#define METASTORE_STORAGED_SNAPSHOT_REVERIFY_H

#include "common/base/err.h"
#include "storaged/snapshot/files.h"

struct snapshot_reverify;

/* Creates an idle verifier. Fails with MS_ENOMEM or MS_EIO. */
int snapshot_reverify_create(struct snapshot_reverify **out, struct ms_err *err);
/* Cancels any running verification and frees the verifier. Accepts NULL. */
void snapshot_reverify_destroy(struct snapshot_reverify *reverify);

/* Returns a borrowed descriptor that becomes readable when a verification has finished. */
int snapshot_reverify_fd(const struct snapshot_reverify *reverify);

/* Returns true while a verification is running. */
bool snapshot_reverify_is_busy(const struct snapshot_reverify *reverify);

/*
 * Starts verifying the snapshot that is open as fd (borrowed). Does nothing if a verification is
 * already running or if this is the snapshot that most recently passed verification.
 */
void snapshot_reverify_start(struct snapshot_reverify *reverify, const struct snapshot_file *file,
                             int fd);

/*
 * Returns true if this snapshot has passed verification. The call consumes that result. The file
 * could become corrupt later, so it must be verified again before its next use.
 */
bool snapshot_reverify_take_valid(struct snapshot_reverify *reverify,
                                  const struct snapshot_file *file);

/*
 * Collects the result of a finished verification. Returns true if the snapshot is corrupt or
 * unreadable. In that case *out identifies the snapshot and *why describes the failure.
 */
bool snapshot_reverify_found_corrupt(struct snapshot_reverify *reverify, struct snapshot_file *out,
                                     struct ms_err *why);

#endif
