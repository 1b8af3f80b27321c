/*
 * Converts etcd's users, roles and permissions to an auth state (common/auth/state.h).
 */
#ifndef METASTORE_STORAGED_ETCD_READ_AUTH_H
#define METASTORE_STORAGED_ETCD_READ_AUTH_H

#include "common/auth/state.h"
#include "storaged/engine/engine.h"
#include "storaged/etcd/bolt_reader.h"
#include "storaged/etcd/read_events.h"

struct etcd_auth {
    struct ms_auth state;
    uint64_t revision; /* etcd's auth revision, or 0 if the database has none */
};

/*
 * Reads the auth buckets into *auth, which must be zeroed. The caller releases auth->state with
 * ms_auth_fini(), even after an error. Returns MS_EINVAL if metastore cannot store a user or role,
 * or an error of bolt_reader_scan().
 */
int etcd_auth_read(const struct bolt_reader *bolt, const struct etcd_read_events *events,
                   struct etcd_auth *auth, struct ms_err *err);

/*
 * Writes the records of the auth state to a sink. `index` is stored as the log index of the last
 * change to the auth state. Returns the sink's error on failure.
 */
int etcd_auth_export(const struct etcd_auth *auth, raft_index index, const struct engine_sink *sink,
                     struct ms_err *err);

#endif
