/*
 * A user's permissions are merged into sorted, disjoint intervals: one list for reading and one for
 * writing. Access to a key range is permitted if the intervals cover all of it. The range can thus
 * span permissions from several roles.
 *
 * A large role has lists of its own, which its users share. The lists are therefore never much
 * larger than the auth state, and none has to be evicted.
 */
#include "common/auth/decide.h"

#include <stdlib.h>

#include "common/auth/private.h"

/* A role with up to this many permissions is merged into the lists of each of its users. */
#define SMALL_ROLE_MAX 4

/* The keys from `start` up to but excluding `end`. An empty `end` means that there is no end. */
struct interval {
    struct ms_bytes start;
    struct ms_bytes end;
};

struct intervals {
    struct interval *items;
    size_t count;
};

struct ms_auth_grants {
    struct ms_auth_caller caller;
    struct intervals readable;
    struct intervals writable;
    struct ms_auth_row **large_roles; /* in the same allocation */
    size_t large_count;
    struct interval storage[];
};

/* ---- merging permissions ---- */

static struct interval interval_of(const struct ms_auth_change *permission)
{
    const struct ms_key_range range = ms_auth_change_range(permission);
    struct interval interval = {.start = permission->argument, .end = permission->range_end};

    if (ms_key_range_is_single(&range)) {
        /*
         * End the interval at the next possible key, which is this key plus a zero byte. The stored
         * permission already has a zero byte after the key, so adding 1 to the length is enough.
         */
        interval.end = (struct ms_bytes){range.key, range.key_bytes + 1};
    } else if (ms_key_range_is_open(&range)) {
        interval.end.len_bytes = 0;
    }
    return interval;
}

/*
 * Returns true if the interval extends at least to `end`. An empty `end` stands for the end of the
 * key space.
 */
static bool reaches(const struct interval *interval, struct ms_bytes end)
{
    return interval->end.len_bytes == 0 ||
           (end.len_bytes > 0 && ms_bytes_compare(interval->end, end) >= 0);
}

static int compare_starts(const void *a, const void *b)
{
    return ms_bytes_compare(((const struct interval *)a)->start,
                            ((const struct interval *)b)->start);
}

/* Sorts the intervals, and joins those that overlap or touch. */
static void merge(struct intervals *list)
{
    size_t count = 0;

    qsort(list->items, list->count, sizeof(list->items[0]), compare_starts);
    for (size_t i = 0; i < list->count; i++) {
        const struct interval next = list->items[i];

        if (count == 0 || !reaches(&list->items[count - 1], next.start)) {
            list->items[count++] = next;
        } else if (!reaches(&list->items[count - 1], next.end)) {
            list->items[count - 1].end = next.end;
        }
    }
    list->count = count;
}

static struct ms_auth_rows permissions_of(const struct ms_auth *auth,
                                          const struct ms_auth_row *granted_role)
{
    return ms_auth_named(auth, MS_AUTH_GRANT_PERMISSION, granted_role->value.argument);
}

static void add_permissions(struct ms_auth_grants *grants, struct ms_auth_rows permissions)
{
    for (size_t i = 0; i < permissions.count; i++) {
        const struct ms_auth_change *permission = &permissions.items[i]->value;

        if ((permission->access & MS_AUTH_READ) != 0) {
            grants->readable.items[grants->readable.count++] = interval_of(permission);
        }
        if ((permission->access & MS_AUTH_WRITE) != 0) {
            grants->writable.items[grants->writable.count++] = interval_of(permission);
        }
    }
}

/* Returns empty lists with space for the permissions and the large roles, or NULL. */
static struct ms_auth_grants *create_grants(size_t permissions, size_t large_roles)
{
    struct ms_auth_grants *grants =
        malloc(sizeof(*grants) + 2 * permissions * sizeof(grants->storage[0]) +
               large_roles * sizeof(struct ms_auth_row *));

    if (grants != NULL) {
        *grants =
            (struct ms_auth_grants){.readable.items = grants->storage,
                                    .writable.items = grants->storage + permissions,
                                    .large_roles = (void *)(grants->storage + 2 * permissions)};
    }
    return grants;
}

/* Returns the row of a granted role if it is large, and otherwise NULL. */
static struct ms_auth_row *large_role(const struct ms_auth *auth,
                                      const struct ms_auth_row *granted_role)
{
    return permissions_of(auth, granted_role).count > SMALL_ROLE_MAX
               ? ms_auth_find(auth, MS_AUTH_ADD_ROLE, granted_role->value.argument)
               : NULL;
}

static void join_tenant(struct ms_auth_grants *grants, const struct ms_tenant *tenant)
{
    static const struct ms_auth_change compactions = {
        .argument = {(const uint8_t *)MS_TENANT_COMPACT_KEY, sizeof(MS_TENANT_COMPACT_KEY) - 1}};

    if (tenant != NULL) {
        grants->caller.tenant = tenant->settings.id;
        grants->readable.items[grants->readable.count++] = interval_of(&compactions);
    }
}

static int cache_user(const struct ms_auth *auth, struct ms_auth_row *user)
{
    const struct ms_auth_rows roles = ms_auth_named(auth, MS_AUTH_GRANT_ROLE, user->value.name);
    struct ms_auth_grants *grants;
    size_t count = 0;

    for (size_t i = 0; i < roles.count; i++) {
        if (large_role(auth, roles.items[i]) == NULL) {
            count += permissions_of(auth, roles.items[i]).count;
        }
    }
    grants = create_grants(count + 1, roles.count);
    if (grants == NULL) {
        return MS_ENOMEM;
    }
    grants->caller.is_root = ms_auth_has_role(auth, user->value.name, MS_AUTH_ROOT);
    if (roles.count == 1) {
        join_tenant(grants, ms_tenants_by_name(auth, roles.items[0]->value.argument));
    }
    for (size_t i = 0; i < roles.count; i++) {
        struct ms_auth_row *role = large_role(auth, roles.items[i]);

        if (role != NULL) {
            grants->large_roles[grants->large_count++] = role;
        } else {
            add_permissions(grants, permissions_of(auth, roles.items[i]));
        }
    }
    merge(&grants->readable);
    merge(&grants->writable);
    user->grants = grants;
    return MS_OK;
}

static int cache_role(const struct ms_auth *auth, struct ms_auth_row *role)
{
    const struct ms_auth_rows permissions =
        ms_auth_named(auth, MS_AUTH_GRANT_PERMISSION, role->value.name);

    role->grants = create_grants(permissions.count, 0);
    if (role->grants == NULL) {
        return MS_ENOMEM;
    }
    add_permissions(role->grants, permissions);
    merge(&role->grants->readable);
    merge(&role->grants->writable);
    return MS_OK;
}

/* Builds the missing lists of a user and of its large roles. Returns MS_ENOMEM on failure. */
static int cache_grants(const struct ms_auth *auth, struct ms_auth_row *user)
{
    if (user->grants == NULL) {
        MS_TRY(cache_user(auth, user));
    }
    for (size_t i = 0; i < user->grants->large_count; i++) {
        if (user->grants->large_roles[i]->grants == NULL) {
            MS_TRY(cache_role(auth, user->grants->large_roles[i]));
        }
    }
    return MS_OK;
}

static void forget(const struct ms_auth *auth, enum ms_auth_action action, struct ms_bytes name)
{
    struct ms_auth_row *row = ms_auth_find(auth, action, name);

    if (row != NULL) {
        free(row->grants);
        row->grants = NULL;
    }
}

void ms_auth_forget_grants(struct ms_auth *auth, const struct ms_auth_change *row)
{
    const struct ms_auth_row *holder = NULL;

    if (row->action == MS_AUTH_GRANT_ROLE) {
        forget(auth, MS_AUTH_ADD_USER, row->name);
    }
    if (row->action == MS_AUTH_GRANT_PERMISSION) {
        forget(auth, MS_AUTH_ADD_ROLE, row->name);
    }
    if (row->action == MS_AUTH_ADD_ROLE || row->action == MS_AUTH_SET_TENANT ||
        (row->action == MS_AUTH_GRANT_PERMISSION &&
         ms_auth_named(auth, MS_AUTH_GRANT_PERMISSION, row->name).count <= SMALL_ROLE_MAX)) {
        while ((holder = ms_auth_next_holder(auth, row->name, holder)) != NULL) {
            forget(auth, MS_AUTH_ADD_USER, holder->value.name);
        }
    }
}

/* ---- ranges ---- */

/* Returns the interval that contains `key` in one of the two lists, or NULL. */
static const struct interval *find_interval(const struct ms_auth_grants *grants, unsigned access,
                                            struct ms_bytes key)
{
    const struct intervals *list = access == MS_AUTH_READ ? &grants->readable : &grants->writable;
    const struct interval *found;
    size_t low = 0;
    size_t high = list->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (ms_bytes_compare(list->items[middle].start, key) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == 0) {
        return NULL;
    }
    found = &list->items[low - 1];
    return found->end.len_bytes == 0 || ms_bytes_compare(key, found->end) < 0 ? found : NULL;
}

/* Returns true if a user has one kind of access to every possible key in the range. */
static bool covers(const struct ms_auth_grants *user, unsigned access,
                   const struct ms_key_range *range)
{
    static const uint8_t lowest_key;
    struct ms_bytes start = {range->key, range->key_bytes};
    const struct ms_bytes end = {range->end, ms_key_range_is_open(range) ? 0 : range->end_bytes};

    if (start.len_bytes == 0) {
        start = (struct ms_bytes){&lowest_key, 1};
    }
    if (end.len_bytes > 0 && ms_bytes_compare(end, start) <= 0) {
        return true; /* the range is empty */
    }
    /* Each list in turn moves `start` past the keys that it permits, until none can. */
    for (size_t i = 0, misses = 0; misses <= user->large_count;
         i = i < user->large_count ? i + 1 : 0) {
        const struct interval *found =
            find_interval(i == 0 ? user : user->large_roles[i - 1]->grants, access, start);

        if (found == NULL) {
            misses++;
        } else if (ms_key_range_is_single(range) || reaches(found, end)) {
            return true;
        } else {
            start = found->end;
            misses = 0;
        }
    }
    return false;
}

/* ---- requests; a check returns MS_OK, MS_EPERM, MS_ECOMPACTED or check_lease's error ---- */

struct check {
    const struct ms_auth_grants *grants;
    const struct ms_auth_request *request;
    uint64_t first_revision; /* of the user's tenant */
    struct ms_bytes denied_key;
};

static int check_range(struct check *check, const struct ms_key_range *range, unsigned access)
{
    if (((access & MS_AUTH_READ) == 0 || covers(check->grants, MS_AUTH_READ, range)) &&
        ((access & MS_AUTH_WRITE) == 0 || covers(check->grants, MS_AUTH_WRITE, range))) {
        return MS_OK;
    }
    check->denied_key = (struct ms_bytes){range->key, range->key_bytes};
    return MS_EPERM;
}

static int check_lease(const struct check *check, uint64_t lease)
{
    const struct ms_auth_request *request = check->request;

    return request->check_lease != NULL ? request->check_lease(request->ctx, lease) : MS_EPERM;
}

static int check_op(struct check *check, const struct ms_op *op);

static int check_txn(struct check *check, const struct ms_op *op)
{
    for (size_t i = 0; i < op->txn.compare_count; i++) {
        MS_TRY(check_range(check, &op->txn.compares[i].range, MS_AUTH_READ));
    }
    for (size_t i = 0; i < op->txn.success.count; i++) {
        MS_TRY(check_op(check, &op->txn.success.ops[i]));
    }
    for (size_t i = 0; i < op->txn.failure.count; i++) {
        MS_TRY(check_op(check, &op->txn.failure.ops[i]));
    }
    return MS_OK;
}

static int check_op(struct check *check, const struct ms_op *op)
{
    const unsigned to_write = (op->flags & MS_OP_PREV_KV) != 0 ? MS_AUTH_READ_WRITE : MS_AUTH_WRITE;

    switch (op->kind) {
    case MS_OP_RANGE:
        MS_TRY(check_range(check, &op->range, MS_AUTH_READ));
        return op->get.revision != 0 && op->get.revision < check->first_revision ? MS_ECOMPACTED
                                                                                 : MS_OK;
    case MS_OP_DELETE_RANGE:
        return check_range(check, &op->range, to_write);
    case MS_OP_PUT:
        MS_TRY(check_range(check, &op->range, to_write));
        return op->put.lease != 0 && (op->flags & MS_OP_OWN_LEASE) == 0
                   ? check_lease(check, op->put.lease)
                   : MS_OK;
    case MS_OP_TXN:
        return check_txn(check, op);
    }
    return MS_EPERM;
}

/* A condition also needs read permission, because it reveals as much as a compare does. */
static int check_key(struct check *check, const struct ms_command *command)
{
    const struct ms_key_range key = {.key = command->key, .key_bytes = command->key_bytes};

    return check_range(
        check, &key, command->condition != MS_CONDITION_NONE ? MS_AUTH_READ_WRITE : MS_AUTH_WRITE);
}

static int check_command(struct check *check, const struct ms_command *command)
{
    switch (command->kind) {
#define PERMISSION(status) (status)
#define COMMAND(name, number, encoding, version, permission, ...) \
    case number:                                                  \
        return permission;
#include "common/kv/commands.def"
    }
    return MS_EPERM;
}

static bool may_write_any_key(const struct ms_auth_grants *user)
{
    bool may_write = user->writable.count > 0;

    for (size_t i = 0; i < user->large_count; i++) {
        may_write |= user->large_roles[i]->grants->writable.count > 0;
    }
    return may_write;
}

/* Checks the request of a user who does not have the root role. */
static int check_request(struct check *check, const struct ms_auth *auth, struct ms_bytes user)
{
    const struct ms_auth_request *request = check->request;

    switch (request->need) {
    case MS_NEED_ANY_USER:
        return MS_OK;
    case MS_NEED_OP:
        return check_op(check, request->op);
    case MS_NEED_COMMAND:
        return check_command(check, request->command);
    case MS_NEED_OWN_USER:
        return ms_bytes_equal(user, request->name) ? MS_OK : MS_EPERM;
    case MS_NEED_OWN_ROLE:
        return ms_auth_has_role(auth, user, request->name) ? MS_OK : MS_EPERM;
    case MS_NEED_ANY_WRITE:
        return may_write_any_key(check->grants) ? MS_OK : MS_EPERM;
    case MS_NEED_ROOT:
        break;
    }
    return MS_EPERM;
}

int ms_auth_decide(struct ms_auth *auth, uint32_t user, const struct ms_auth_request *request,
                   struct ms_auth_decision *out)
{
    struct check check = {.request = request};
    struct ms_auth_row *row;
    int rc;

    if (!auth->is_enabled || user == MS_USER_SYSTEM) {
        *out = (struct ms_auth_decision){.code = MS_RESULT_OK, .caller.is_root = true};
        return MS_OK;
    }
    *out = (struct ms_auth_decision){.code = MS_RESULT_PERMISSION_DENIED};
    row = ms_auth_find_id(auth, MS_AUTH_ADD_USER, user);
    if (row == NULL) {
        out->code = user == MS_USER_ANONYMOUS ? MS_RESULT_NO_CREDENTIALS : MS_RESULT_INVALID_TOKEN;
        return MS_OK;
    }
    MS_TRY(cache_grants(auth, row));
    check.grants = row->grants;
    out->caller = row->grants->caller;
    if (out->caller.tenant != 0) {
        const struct ms_tenant *tenant = ms_tenants_by_id(auth, out->caller.tenant);

        if (tenant->settings.state != MS_TENANT_ACTIVE) {
            out->code = MS_RESULT_TENANT_SUSPENDED;
            return MS_OK;
        }
        check.first_revision = tenant->settings.first_revision;
    }
    rc = out->caller.is_root ? MS_OK : check_request(&check, auth, row->value.name);
    if (rc == MS_OK || rc == MS_ECOMPACTED) {
        out->code = rc == MS_OK ? MS_RESULT_OK : MS_RESULT_COMPACTED;
    }
    out->key = check.denied_key;
    return rc == MS_EPERM || rc == MS_ECOMPACTED ? MS_OK : rc;
}

struct ms_auth_caller ms_auth_caller_of(struct ms_auth *auth, uint32_t user)
{
    struct ms_auth_decision decision;

    (void)ms_auth_decide(auth, user, &(struct ms_auth_request){.need = MS_NEED_ANY_USER},
                         &decision);
    return decision.caller;
}
