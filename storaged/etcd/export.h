/*
 * Converts a metastore snapshot (storaged/snapshot/format.h) to etcd's format (schema.h).
 *
 * The result contains the keys with their history, the compact revision, the leases, and the users
 * and roles. To etcd it has no members and no alarms, because a restore creates a new cluster. It
 * names no storage version, so that every etcd release from 3.4 on accepts it.
 */
#ifndef METASTORE_STORAGED_ETCD_EXPORT_H
#define METASTORE_STORAGED_ETCD_EXPORT_H

#include <stddef.h>

#include "common/base/err.h"
#include "storaged/etcd/bolt_writer.h"
#include "storaged/snapshot/reader.h"

#define ETCD_EXPORT_NAMES_BYTES 320

struct etcd_export_summary {
    struct bolt_layout layout;
    /* Number of users whose password hash etcd cannot verify, because it is not a bcrypt hash. */
    size_t argon2_users;
    /* Comma-separated names of the users counted in argon2_users, as many as fit. */
    char argon2_names[ETCD_EXPORT_NAMES_BYTES];
};

/*
 * Reads a whole snapshot and converts it. Like the bbolt writer, this takes two passes. The first
 * call passes NULL as `output`, and fills in *summary. The second call passes the same snapshot and
 * the same *summary, and writes the bbolt file without its SHA-256.
 *
 * Memory use is proportional to the largest value, plus the users and roles. Returns MS_ECORRUPT if
 * the snapshot is invalid, and MS_EBUSY if it is of a standby whose copy is incomplete. Errors from
 * the input and the output are passed on.
 */
int etcd_export(const struct snapshot_input *input, const struct snapshot_output *output,
                struct etcd_export_summary *summary, struct ms_err *err);

#endif
