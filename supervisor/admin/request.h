/*
 * Describes an admin command that completes asynchronously.
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_REQUEST_H
#define METASTORE_SUPERVISOR_ADMIN_REQUEST_H

#include "common/ipc/control.h"

enum admin_request_kind {
    ADMIN_REQUEST_NONE,
    ADMIN_REQUEST_MEMBER, /* raftd executes a membership change or leadership transfer. */
    ADMIN_REQUEST_RELOAD,
    ADMIN_REQUEST_SNAPSHOT, /* storaged takes a snapshot. */
    /* storaged takes a snapshot, whose descriptor is passed to the client. */
    ADMIN_REQUEST_BACKUP,
    ADMIN_REQUEST_RESET_ROOT, /* apid proposes a new password for the user root. */
};

struct admin_request {
    enum admin_request_kind kind;
    bool json; /* True if the response should be JSON. */
    /* The following three fields are for the audit log, and also apply to synchronous commands. */
    const char *operation; /* Static name of the command, or NULL if it changes nothing. */
    const char *argument;  /* Argument of a synchronous command, which points into its line. */
    bool is_outcome_unknown;
    struct ms_control_reset_root reset_root;
    /* The code that sends this request to raftd fills in the request id and the deadline. */
    struct ms_control_member_request member;
    bool local; /* If true, a backup takes this node's data without contacting the leader. */
    raft_index after_index; /* If not 0, the backup is an archive segment after this entry. */
};

#endif
