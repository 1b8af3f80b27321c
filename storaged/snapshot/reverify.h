/*
 * snapshot_doubt: looks through a snapshot that somebody could not read.
 *
 * A member that says so may be wrong: its own memory, disk or version can be the reason. So the
 * whole file is read here as well, on a thread of its own, and only what that finds counts. One
 * snapshot at a time; one that was found sound is not looked at again, whoever complains.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_REVERIFY_H
#define METASTORE_STORAGED_SNAPSHOT_REVERIFY_H

#include <stdbool.h>

#include "common/err.h"
#include "storaged/snapshot/files.h"

struct snapshot_reverify;

/* MS_ENOMEM, MS_EIO. */
int snapshot_reverify_create(struct snapshot_reverify **out, struct ms_err *err);
/* Calls off what is under way. NULL is allowed. */
void snapshot_reverify_destroy(struct snapshot_reverify *reverify);

/* Readable when a snapshot was looked through; borrowed. */
int snapshot_reverify_fd(const struct snapshot_reverify *reverify);

/* Whether one is being looked through. */
bool snapshot_reverify_is_busy(const struct snapshot_reverify *reverify);

/* Has the snapshot looked through that fd (borrowed) reads, unless another one is. */
void snapshot_reverify_start(struct snapshot_reverify *reverify, const struct snapshot_file *file, int fd);

/* Whether the snapshot was found sound; said once, for disks go bad while nobody looks. */
bool snapshot_reverify_take_valid(struct snapshot_reverify *reverify, const struct snapshot_file *file);

/* True: the snapshot *out was looked through and is damaged, as why says. */
bool snapshot_reverify_found_corrupt(struct snapshot_reverify *reverify, struct snapshot_file *out,
                              struct ms_err *why);

#endif
