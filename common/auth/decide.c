/*
 * The permissions of all roles of a user are merged into sorted, disjoint intervals: one list for
 * reading and one for writing. Access to a key range is permitted if one merged interval contains
 * the whole range. The range can thus span permissions from several roles.
 */
#include "common/auth/decide.h"

#include <stdlib.h>

#include "common/auth/private.h"

/* The cached permissions of all users are dropped when they exceed this size. */
#define GRANTS_BYTES_MAX ((size_t)16 << 20)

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
    bool is_root;
    struct intervals readable;
    struct intervals writable;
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

/*
 * Collects the permissions of all of the user's roles and caches them in user->grants. Returns
 * MS_ENOMEM on failure.
 */
static int cache_grants(struct ms_auth *auth, struct ms_auth_row *user)
{
    const struct ms_auth_rows roles = ms_auth_named(auth, MS_AUTH_GRANT_ROLE, user->value.name);
    struct ms_auth_grants *grants;
    size_t size_bytes;
    size_t count = 0;

    for (size_t i = 0; i < roles.count; i++) {
        count += permissions_of(auth, roles.items[i]).count;
    }
    size_bytes = sizeof(*grants) + 2 * count * sizeof(grants->storage[0]);
    if (auth->grants_bytes + size_bytes > GRANTS_BYTES_MAX) {
        ms_auth_drop_grants(auth);
    }
    grants = malloc(size_bytes);
    if (grants == NULL) {
        return MS_ENOMEM;
    }
    grants->is_root = ms_auth_has_role(auth, user->value.name, MS_AUTH_ROOT);
    grants->readable = (struct intervals){.items = grants->storage};
    grants->writable = (struct intervals){.items = grants->storage + count};
    for (size_t i = 0; i < roles.count; i++) {
        add_permissions(grants, permissions_of(auth, roles.items[i]));
    }
    merge(&grants->readable);
    merge(&grants->writable);
    auth->grants_bytes += size_bytes;
    user->grants = grants;
    return MS_OK;
}

/* ---- ranges ---- */

/* Returns true if every possible key in the range lies in one of the intervals. */
static bool covers(const struct intervals *list, const struct ms_key_range *range)
{
    static const uint8_t lowest_key;
    struct ms_bytes start = {range->key, range->key_bytes};
    struct ms_bytes end = {range->end, ms_key_range_is_open(range) ? 0 : range->end_bytes};
    const struct interval *found;
    size_t low = 0;
    size_t high = list->count;

    if (start.len_bytes == 0) {
        start = (struct ms_bytes){&lowest_key, 1};
    }
    if (end.len_bytes > 0 && ms_bytes_compare(end, start) <= 0) {
        return true; /* the range is empty */
    }
    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (ms_bytes_compare(list->items[middle].start, start) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == 0) {
        return false;
    }
    found = &list->items[low - 1];
    if (ms_key_range_is_single(range)) {
        return found->end.len_bytes == 0 || ms_bytes_compare(start, found->end) < 0;
    }
    return reaches(found, end);
}

/* ---- requests; each check returns MS_OK, MS_EPERM or an error of check_lease ---- */

struct check {
    const struct ms_auth_grants *grants;
    const struct ms_auth_request *request;
    struct ms_bytes denied_key;
};

static int check_range(struct check *check, const struct ms_key_range *range, unsigned access)
{
    if (((access & MS_AUTH_READ) == 0 || covers(&check->grants->readable, range)) &&
        ((access & MS_AUTH_WRITE) == 0 || covers(&check->grants->writable, range))) {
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
        return check_range(check, &op->range, MS_AUTH_READ);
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
        *out = (struct ms_auth_decision){.code = MS_RESULT_OK};
        return MS_OK;
    }
    *out = (struct ms_auth_decision){.code = MS_RESULT_PERMISSION_DENIED};
    row = ms_auth_find_id(auth, MS_AUTH_ADD_USER, user);
    if (row == NULL) {
        out->code = user == MS_USER_ANONYMOUS ? MS_RESULT_NO_CREDENTIALS : MS_RESULT_INVALID_TOKEN;
        return MS_OK;
    }
    if (row->grants == NULL && cache_grants(auth, row) != MS_OK) {
        return MS_ENOMEM;
    }
    check.grants = row->grants;
    rc = row->grants->is_root ? MS_OK : check_request(&check, auth, row->value.name);
    if (rc == MS_OK) {
        out->code = MS_RESULT_OK;
    }
    out->key = check.denied_key;
    return rc == MS_EPERM ? MS_OK : rc;
}
