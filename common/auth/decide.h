/*
 * Authorization: decides whether a user may perform a request.
 *
 * ms_auth_decide() is the only code that interprets roles and permissions. It has two callers:
 * storaged/state_machine/auth.c for log entries, and apid/store/access.c for everything else.
 */
#ifndef METASTORE_COMMON_AUTH_DECIDE_H
#define METASTORE_COMMON_AUTH_DECIDE_H

#include "common/auth/state.h"
#include "common/kv/command.h"

/* The permission that a request requires. The default (0) is the root role. */
enum ms_auth_need {
    MS_NEED_ROOT = 0,
    MS_NEED_ANY_USER,
    MS_NEED_OP, /* the permissions for `op`, including both branches of each transaction */
    /*
     * the permissions to run `command`; `op` must be set to the command's operation, if it has one
     */
    MS_NEED_COMMAND,
    MS_NEED_OWN_USER,  /* being the user `name` */
    MS_NEED_OWN_ROLE,  /* having the role `name` */
    MS_NEED_ANY_WRITE, /* being allowed to write at least one key */
};

struct ms_auth_request {
    enum ms_auth_need need;
    const struct ms_command *command;
    const struct ms_op *op;
    struct ms_bytes name;
    /*
     * Called for each lease that the request renews or revokes, or to which it attaches a key.
     * Returns MS_OK if the user may write all keys of the lease, MS_EPERM if not, or another error.
     * If this callback is NULL, any request that needs it is denied.
     */
    int (*check_lease)(void *ctx, uint64_t lease);
    void *ctx;
};

/* Whom a request counts against. It also decides which leases exist for the request. */
struct ms_auth_caller {
    uint32_t tenant; /* the ID of the user's tenant, or 0 if it has none or is root */
    bool is_root;    /* also true for the node itself, and without authentication */
};

/* Returns true if a lease exists for a caller. `owner` is the ID of the lease's tenant, or 0. */
static inline bool ms_auth_sees_lease(struct ms_auth_caller caller, uint32_t owner)
{
    return owner == 0 || owner == caller.tenant || caller.is_root;
}

struct ms_auth_decision {
    /*
     * MS_RESULT_OK                 permitted
     * MS_RESULT_NO_CREDENTIALS     the user is anonymous
     * MS_RESULT_INVALID_TOKEN      the user has been deleted or has a new password
     * MS_RESULT_PERMISSION_DENIED  the user lacks a permission
     * MS_RESULT_TENANT_SUSPENDED   the user's tenant is not active
     * MS_RESULT_COMPACTED          it reads a revision from before the user's tenant moved here
     */
    enum ms_result_code code;
    /* The key, or the first key of the range, to which access was denied. Empty if there is none.
     */
    struct ms_bytes key;
    struct ms_auth_caller caller; /* set before check_lease is called */
};

/*
 * Decides whether `user` may perform the request. `user` is the ID of a user's row,
 * MS_USER_ANONYMOUS or MS_USER_SYSTEM. Everything is permitted while authentication is disabled.
 *
 * out->key points into the request. The function modifies `auth`, but only to cache the user's
 * permissions, which does not affect any decision. If no decision can be made, returns MS_ENOMEM or
 * the error from the check_lease callback.
 */
int ms_auth_decide(struct ms_auth *auth, uint32_t user, const struct ms_auth_request *request,
                   struct ms_auth_decision *out);

/* Returns who a user is. Without memory, the result is that of a user who has no role. */
struct ms_auth_caller ms_auth_caller_of(struct ms_auth *auth, uint32_t user);

#endif
