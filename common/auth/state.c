#include "common/auth/state.h"

#include <stdlib.h>
#include <string.h>

#include "common/auth/private.h"
#include "common/base/array.h"
#include "common/base/wire.h"

/* Size of the ID and the length that precede each record in the output of ms_auth_encode(). */
#define FRAME_BYTES 8

static uint64_t hash_of_holder(const struct ms_hash_table *table, const struct ms_hash_node *node)
{
    const struct ms_bytes role =
        MS_CONTAINER_OF(node, const struct ms_auth_row, holder)->value.argument;

    return ms_hash_table_hash(table, role.data, role.len_bytes);
}

void ms_auth_init(struct ms_auth *auth)
{
    *auth = (struct ms_auth){.revision = 1, .revoked_revision = 1, .next_id = 1};
    ms_hash_table_init(&auth->by_role, hash_of_holder);
    ms_hash_table_init(&auth->by_id, ms_hash_of_sequential_id);
}

void ms_auth_fini(struct ms_auth *auth)
{
    for (size_t i = 0; i < auth->count; i++) {
        free(auth->rows[i]->grants);
        free(auth->rows[i]);
    }
    free(auth->rows);
    free(auth->journal.data);
    free(auth->tenants);
    ms_hash_table_fini(&auth->by_id);
    ms_hash_table_fini(&auth->by_role);
    *auth = (struct ms_auth){0};
}

/* ---- lookups ---- */

/*
 * Which fields to compare in two auth rows: the action, the action and the name, or the whole sort
 * key.
 */
enum depth {
    BY_ACTION,
    BY_NAME,
    BY_ALL,
};

static int compare(const struct ms_auth_change *a, const struct ms_auth_change *b, enum depth depth)
{
    int order = (int)a->action - (int)b->action;

    if (order == 0 && depth >= BY_NAME) {
        order = ms_bytes_compare(a->name, b->name);
    }
    /*
     * Do not compare the `argument` field of user rows. That field holds the password hash, which
     * is not part of a user's identity. Neither are the settings of a tenant.
     */
    if (order == 0 && depth == BY_ALL && a->action != MS_AUTH_ADD_USER &&
        a->action < MS_AUTH_SET_TENANT) {
        order = ms_bytes_compare(a->argument, b->argument);
        order = order != 0 ? order : ms_bytes_compare(a->range_end, b->range_end);
    }
    return order;
}

/* Returns the number of rows that sort before `value`, including equal rows if with_equal is set.
 */
static size_t count_before(const struct ms_auth *auth, const struct ms_auth_change *value,
                           enum depth depth, bool with_equal)
{
    size_t low = 0;
    size_t high = auth->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        const int order = compare(&auth->rows[middle]->value, value, depth);

        if (order < 0 || (order == 0 && with_equal)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct ms_auth_rows equal_rows(const struct ms_auth *auth,
                                      const struct ms_auth_change *value, enum depth depth)
{
    const size_t first = count_before(auth, value, depth, false);
    const size_t count = count_before(auth, value, depth, true) - first;

    return (struct ms_auth_rows){.items = count > 0 ? auth->rows + first : NULL, .count = count};
}

struct ms_auth_rows ms_auth_all(const struct ms_auth *auth, enum ms_auth_action action)
{
    return equal_rows(auth, &(struct ms_auth_change){.action = action}, BY_ACTION);
}

struct ms_auth_rows ms_auth_named(const struct ms_auth *auth, enum ms_auth_action action,
                                  struct ms_bytes name)
{
    return equal_rows(auth, &(struct ms_auth_change){.action = action, .name = name}, BY_NAME);
}

struct ms_auth_row *ms_auth_find(const struct ms_auth *auth, enum ms_auth_action action,
                                 struct ms_bytes name)
{
    const struct ms_auth_rows rows = ms_auth_named(auth, action, name);

    return rows.count > 0 ? rows.items[0] : NULL;
}

struct ms_auth_row *ms_auth_find_exact(const struct ms_auth *auth,
                                       const struct ms_auth_change *value)
{
    const struct ms_auth_rows rows = equal_rows(auth, value, BY_ALL);

    return rows.count > 0 ? rows.items[0] : NULL;
}

struct ms_auth_row *ms_auth_find_id(const struct ms_auth *auth, enum ms_auth_action action,
                                    uint32_t id)
{
    struct ms_id_node *node = ms_hash_table_find_id(&auth->by_id, id);
    struct ms_auth_row *row = node != NULL ? MS_CONTAINER_OF(node, struct ms_auth_row, node) : NULL;

    return row != NULL && row->value.action == action ? row : NULL;
}

size_t ms_auth_position(const struct ms_auth *auth, const struct ms_auth_row *row)
{
    return count_before(auth, &row->value, BY_ALL, false);
}

struct ms_auth_row *ms_auth_next_holder(const struct ms_auth *auth, struct ms_bytes role,
                                        const struct ms_auth_row *previous)
{
    const struct ms_hash_table *table = &auth->by_role;
    struct ms_hash_node *node =
        previous != NULL
            ? previous->holder.next
            : ms_hash_table_find(table, ms_hash_table_hash(table, role.data, role.len_bytes));

    for (; node != NULL; node = node->next) {
        struct ms_auth_row *row = MS_CONTAINER_OF(node, struct ms_auth_row, holder);

        if (ms_bytes_equal(row->value.argument, role)) {
            return row;
        }
    }
    return NULL;
}

bool ms_auth_has_any_role(const struct ms_auth *auth, uint32_t user)
{
    const struct ms_auth_row *row = ms_auth_find_id(auth, MS_AUTH_ADD_USER, user);

    return row != NULL && ms_auth_find(auth, MS_AUTH_GRANT_ROLE, row->value.name) != NULL;
}

bool ms_auth_has_role(const struct ms_auth *auth, struct ms_bytes user, struct ms_bytes role)
{
    const struct ms_auth_change grant = {
        .action = MS_AUTH_GRANT_ROLE, .name = user, .argument = role};

    return ms_auth_find_exact(auth, &grant) != NULL;
}

/* ---- rows ---- */

/* Adds a copy of `value` to the table at the array index `at`. Returns NULL if out of memory. */
static struct ms_auth_row *add_row(struct ms_auth *auth, uint32_t id,
                                   const struct ms_auth_change *value, size_t at)
{
    const size_t encoded_bytes = ms_auth_change_encoded_bytes(value);
    struct ms_auth_row *row = calloc(1, sizeof(*row) + encoded_bytes + 1);

    if (row == NULL) {
        return NULL;
    }
    row->node.id = id;
    if (MS_ARRAY_RESERVE(&auth->rows, &auth->capacity, auth->count + 1) != MS_OK ||
        ms_hash_table_add(&auth->by_id, &row->node.link) != MS_OK) {
        free(row);
        return NULL;
    }
    row->encoded_bytes = encoded_bytes;
    ms_auth_change_encode(value, row->encoded);
    (void)ms_auth_change_decode(row->encoded, encoded_bytes, &row->value); /* `value` is valid */
    if (value->action == MS_AUTH_GRANT_ROLE &&
        ms_hash_table_add(&auth->by_role, &row->holder) != MS_OK) {
        ms_hash_table_remove(&auth->by_id, &row->node.link);
        free(row);
        return NULL;
    }
    memmove(auth->rows + at + 1, auth->rows + at,
            (auth->count - at) * sizeof(struct ms_auth_row *));
    auth->rows[at] = row;
    auth->count++;
    auth->size_bytes += encoded_bytes + MS_AUTH_ROW_COST_BYTES;
    auth->is_enabled = auth->is_enabled || value->action == MS_AUTH_ENABLE;
    return row;
}

static int index_row(struct ms_auth *auth, const struct ms_auth_row *row)
{
    return row->value.action == MS_AUTH_SET_TENANT ? ms_tenants_index(auth, &row->value) : MS_OK;
}

struct ms_auth_row *ms_auth_insert(struct ms_auth *auth, const struct ms_auth_change *value)
{
    struct ms_auth_row *row =
        add_row(auth, auth->next_id++, value, count_before(auth, value, BY_ALL, false));

    return row != NULL && index_row(auth, row) == MS_OK ? row : NULL;
}

void ms_auth_free_row(struct ms_auth *auth, struct ms_auth_row *row)
{
    auth->size_bytes -= row->encoded_bytes + MS_AUTH_ROW_COST_BYTES;
    auth->is_enabled = auth->is_enabled && row->value.action != MS_AUTH_ENABLE;
    ms_hash_table_remove(&auth->by_id, &row->node.link);
    if (row->value.action == MS_AUTH_GRANT_ROLE) {
        ms_hash_table_remove(&auth->by_role, &row->holder);
    }
    if (row->value.action == MS_AUTH_SET_TENANT) {
        ms_tenants_unindex(auth, &row->value);
    }
    free(row->grants);
    free(row);
}

/* ---- loading and copying ---- */

struct header {
    raft_index index;
    uint64_t revision;
    uint64_t next_id;
};

static MS_WIRE_INLINE void wire_header(struct ms_wire *wire, struct header *header)
{
    MS_WIRE_U64(wire, &header->index);
    MS_WIRE_U64(wire, &header->revision);
    MS_WIRE_U64(wire, &header->next_id);
}

void ms_auth_encode_header(const struct ms_auth *auth, uint8_t dst[MS_AUTH_HEADER_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, MS_AUTH_HEADER_BYTES);

    wire_header(&wire, &(struct header){auth->index, auth->revision, auth->next_id});
}

/* Returns zeros if the record has the wrong size. */
static MS_WIRE_INLINE struct header decode_header(const uint8_t *value, size_t value_bytes)
{
    struct ms_wire wire = ms_wire_reader(value, value_bytes);
    struct header header = {0};

    if (value_bytes == MS_AUTH_HEADER_BYTES) {
        wire_header(&wire, &header);
    }
    return header;
}

raft_index ms_auth_header_index(const uint8_t *value, size_t value_bytes)
{
    return decode_header(value, value_bytes).index;
}

static int load_header(struct ms_auth *auth, const uint8_t *value, size_t value_bytes)
{
    const struct header header = decode_header(value, value_bytes);

    if (auth->index != 0 || header.index == 0 || header.next_id == 0 ||
        header.next_id > MS_USER_SYSTEM) {
        return MS_ECORRUPT;
    }
    auth->index = header.index;
    auth->revision = header.revision;
    auth->revoked_revision = header.revision;
    auth->next_id = (uint32_t)header.next_id;
    return MS_OK;
}

static bool creates_row(enum ms_auth_action action)
{
    return action == MS_AUTH_ENABLE || action == MS_AUTH_ADD_USER || action == MS_AUTH_GRANT_ROLE ||
           action == MS_AUTH_ADD_ROLE || action == MS_AUTH_GRANT_PERMISSION ||
           action == MS_AUTH_ADD_TOKEN_KEY || action == MS_AUTH_SET_TENANT ||
           action == MS_AUTH_SET_TENANT_DEFAULTS;
}

int ms_auth_load_record(struct ms_auth *auth, uint32_t id, const uint8_t *value, size_t value_bytes)
{
    const struct ms_auth_row *row;
    struct ms_auth_change change;

    if (id == MS_AUTH_HEADER_ID) {
        return load_header(auth, value, value_bytes);
    }
    if (id >= auth->next_id || ms_hash_table_find_id(&auth->by_id, id) != NULL ||
        ms_auth_change_decode(value, value_bytes, &change) != MS_OK ||
        !creates_row(change.action) || auth->size_bytes > 2 * MS_AUTH_STATE_BYTES_MAX) {
        return MS_ECORRUPT;
    }
    row = add_row(auth, id, &change, auth->count);
    return row != NULL ? index_row(auth, row) : MS_ENOMEM;
}

static int compare_rows(const void *a, const void *b)
{
    return compare(&(*(struct ms_auth_row *const *)a)->value,
                   &(*(struct ms_auth_row *const *)b)->value, BY_ALL);
}

int ms_auth_load_finish(struct ms_auth *auth)
{
    if (auth->count > 0) {
        qsort(auth->rows, auth->count, sizeof(struct ms_auth_row *), compare_rows);
    }
    for (size_t i = 1; i < auth->count; i++) {
        if (compare_rows(&auth->rows[i - 1], &auth->rows[i]) == 0) {
            return MS_ECORRUPT;
        }
    }
    return MS_OK;
}

struct record {
    uint64_t id;
    const uint8_t *value;
    size_t value_bytes;
};

static void wire_record(struct ms_wire *wire, struct record *record)
{
    MS_WIRE_U32(wire, &record->id);
    MS_WIRE_U32(wire, &record->value_bytes);
    ms_wire_borrow(wire, &record->value, &record->value_bytes);
}

int ms_auth_encode(const struct ms_auth *auth, uint8_t **out, size_t *len_bytes)
{
    uint8_t header[MS_AUTH_HEADER_BYTES];
    const size_t capacity_bytes = FRAME_BYTES + sizeof(header) + auth->size_bytes;
    uint8_t *data = malloc(capacity_bytes);
    struct ms_wire wire = ms_wire_writer(data, capacity_bytes);

    static_assert(MS_AUTH_ROW_COST_BYTES >= FRAME_BYTES, "size_bytes must cover the frames");
    if (data == NULL) {
        return MS_ENOMEM;
    }
    ms_auth_encode_header(auth, header);
    wire_record(&wire, &(struct record){MS_AUTH_HEADER_ID, header, sizeof(header)});
    for (size_t i = 0; i < auth->count; i++) {
        const struct ms_auth_row *row = auth->rows[i];

        wire_record(&wire, &(struct record){row->node.id, row->encoded, row->encoded_bytes});
    }
    *out = data;
    *len_bytes = wire.used_bytes;
    return MS_OK;
}

int ms_auth_decode(struct ms_auth *auth, const uint8_t *data, size_t len_bytes)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct record record = {0};

    while (ms_wire_left_bytes(&wire) > 0) {
        wire_record(&wire, &record);
        if (wire.has_failed) {
            return MS_ECORRUPT;
        }
        MS_TRY(ms_auth_load_record(auth, (uint32_t)record.id, record.value, record.value_bytes));
    }
    return ms_auth_load_finish(auth);
}
