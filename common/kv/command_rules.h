/*
 * The columns of common/kv/commands.def that decide whether a command may enter the log and take
 * effect.
 */
#ifndef METASTORE_COMMON_KV_COMMAND_RULES_H
#define METASTORE_COMMON_KV_COMMAND_RULES_H

#include "common/base/bytes.h"
#include "common/kv/command.h"
#include "common/kv/import.h"
#include "common/kv/op.h"
#include "common/node/version.h"

/*
 * A command that this build cannot decode is treated as requiring this cluster version. No cluster
 * ever reaches it.
 */
#define MS_COMMAND_VERSION_UNKNOWN UINT32_MAX

/*
 * Returns the lowest cluster version that allows this command in the Raft log. Returns
 * MS_COMMAND_VERSION_UNKNOWN if the command's operation cannot be decoded. Overwrites *scratch.
 * `scratch` may be NULL unless the command is an MS_COMMAND_OP.
 *
 * The state machine stops at a command that the cluster version does not allow, so raftd runs the
 * same check before it proposes a command.
 */
uint32_t ms_command_required_version(const struct ms_command *command, struct ms_op_tree *scratch);

/* The states of the cluster in which a command is rejected. */
struct ms_command_rejection {
    bool if_full;    /* it can grow the store, so low space and the NOSPACE alarm reject it */
    bool if_corrupt; /* the CORRUPT alarm rejects it */
    bool on_standby; /* it changes data that a standby takes only from its mirror */
};

/* Returns when a command is rejected. `op` is the operation of a valid MS_COMMAND_OP, or NULL. */
struct ms_command_rejection ms_command_rejection(const struct ms_command *command,
                                                 const struct ms_op *op);

/*
 * Returns true if an encoded command could increase the size of the store, or cannot be decoded.
 * Decoding a transaction is expensive, so call this only when space is low.
 */
bool ms_command_grows_store(const uint8_t *data, size_t len_bytes);

/* What raftd must know about every entry, and learns without decoding it. */
struct ms_command_outline {
    bool is_raftd_only;  /* raftd proposes it, and accepts it from no other process */
    bool is_bookkeeping; /* it changes no key, lease or user, so no timestamp need precede it */
    bool changes_auth;   /* it changes users or roles */
};

/* Returns the outline of an encoded command. Does not validate the command. */
static inline struct ms_command_outline ms_command_outline(const uint8_t *data, size_t len_bytes)
{
    struct ms_bytes body;

    if (len_bytes < MS_COMMAND_HEADER_BYTES) {
        return (struct ms_command_outline){.is_bookkeeping = true};
    }
    body = ms_bytes_of(data + MS_COMMAND_HEADER_BYTES, len_bytes - MS_COMMAND_HEADER_BYTES);
    switch (ms_command_kind_of(data)) {
#define RAFTD(raftd_only, bookkeeping, auth) raftd_only, bookkeeping, auth
#define COMMAND(name, number, encoding, version, permission, rejected, raftd, ...) \
    case number:                                                                   \
        return (struct ms_command_outline){raftd};
#include "common/kv/commands.def"
#undef RAFTD
    }
    return (struct ms_command_outline){0};
}

#endif
