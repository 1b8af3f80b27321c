/*
 * The auth state: the replicated users, roles and permissions. storaged updates it when it applies
 * MS_COMMAND_AUTH, and sends apid a copy and then each change.
 *
 * The state is a sorted table. Each row is the change that created it (common/kv/auth_change.h), so
 * rows and changes share one encoding. These actions create rows:
 *
 *   MS_AUTH_ENABLE            authentication is enabled
 *   MS_AUTH_ADD_USER          a user and its password hash
 *   MS_AUTH_GRANT_ROLE        one role of a user
 *   MS_AUTH_ADD_ROLE          a role
 *   MS_AUTH_GRANT_PERMISSION  one permission of a role
 *   MS_AUTH_ADD_TOKEN_KEY     a public key that verifies tokens
 *   MS_AUTH_SET_TENANT        the prefix and the settings of a role that is a tenant (tenants.h)
 *   MS_AUTH_SET_TENANT_DEFAULTS  the settings for new tenants
 *
 * Every row has an ID that is never reused. Tokens and commands name a user by the ID of its row. A
 * password change replaces that row, and so invalidates the user's tokens.
 *
 * The state is stored as one record per row, plus a header record. The header has the ID 0 and
 * holds the log index, the revision and the next ID.
 */
#ifndef METASTORE_COMMON_AUTH_STATE_H
#define METASTORE_COMMON_AUTH_STATE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/hash_table.h"
#include "common/base/types.h"
#include "common/base/wire.h"
#include "common/kv/auth_change.h"

/* The name of the administrator, and of the role that permits everything. */
#define MS_AUTH_ROOT MS_BYTES_LITERAL("root")

/* Maximum size of the state, counting each row as its encoding plus MS_AUTH_ROW_COST_BYTES. */
#define MS_AUTH_STATE_BYTES_MAX ((size_t)16 << 20)
#define MS_AUTH_ROW_COST_BYTES  128

/* Maximum number of token keys. Adding another one removes the oldest. */
#define MS_AUTH_TOKEN_KEYS_MAX 256

/* The name of a record in the storage engine is this tag, followed by the big-endian row ID. */
#define MS_AUTH_RECORD_TAG        'U'
#define MS_AUTH_RECORD_NAME_BYTES 5
#define MS_AUTH_HEADER_ID         0
#define MS_AUTH_HEADER_BYTES      24

struct ms_auth_grants;
struct ms_tenant_index;

struct ms_auth_row {
    /*
     * Links this struct into the hash table ms_auth.by_id. The hash key, node.id, is the unique ID
     * of this row of the auth state. It is always less than the reserved user ID MS_USER_SYSTEM.
     */
    struct ms_id_node node;
    /*
     * The row's content. value.argument is followed by a zero byte, so an argument that is a
     * password hash can be used as a C string.
     */
    struct ms_auth_change value;
    struct ms_hash_node holder; /* links a granted role into ms_auth.by_role */
    /* the permissions of a user or a role, as cached by ms_auth_decide(); may be NULL */
    struct ms_auth_grants *grants;
    size_t encoded_bytes;
    uint8_t encoded[];
};

/* The latest changes. `end` counts the bytes of all changes since the state was created or loaded.
 */
struct ms_auth_journal {
    uint8_t *data;
    size_t len_bytes;
    size_t capacity;
    uint64_t end;
};

/* All fields are read-only outside common/auth/. */
struct ms_auth {
    raft_index index;  /* log index of the last change, or 0 if there has been none */
    uint64_t revision; /* etcd's auth revision, which counts the changes starting from 1 */
    /* What was permitted at any revision from this one on is still permitted. */
    uint64_t revoked_revision;
    uint32_t next_id;
    bool is_enabled;
    struct ms_auth_row **rows; /* sorted by action, name, argument and range end */
    size_t count;
    size_t capacity;
    size_t size_bytes; /* counts toward MS_AUTH_STATE_BYTES_MAX */
    struct ms_hash_table by_id;
    struct ms_hash_table by_role; /* the MS_AUTH_GRANT_ROLE rows */
    struct ms_auth_journal journal;
    size_t tenant_count;
    struct ms_tenant_index *tenants; /* NULL until there has been a tenant */
};

/* Consecutive rows of the table. They are valid until the state changes. */
struct ms_auth_rows {
    struct ms_auth_row *const *items;
    size_t count;
};

/* Initializes an empty state, in which authentication is disabled. */
void ms_auth_init(struct ms_auth *auth);

/* Frees all rows. Accepts a zeroed struct. */
void ms_auth_fini(struct ms_auth *auth);

/* ---- lookups ---- */

/*
 * Returns all rows of one kind, sorted by name. `action` selects the kind. For example,
 * MS_AUTH_ADD_USER selects all users.
 */
struct ms_auth_rows ms_auth_all(const struct ms_auth *auth, enum ms_auth_action action);

/*
 * Like ms_auth_all(), but returns only the rows of the user or role `name`. For example,
 * MS_AUTH_GRANT_ROLE selects the roles granted to a user. The rows are sorted by their argument,
 * which in this example is the role.
 */
struct ms_auth_rows ms_auth_named(const struct ms_auth *auth, enum ms_auth_action action,
                                  struct ms_bytes name);

/* Returns the first row of ms_auth_named(), or NULL if there is none. */
struct ms_auth_row *ms_auth_find(const struct ms_auth *auth, enum ms_auth_action action,
                                 struct ms_bytes name);

/*
 * Returns the row with this ID, or NULL if it is missing or of the wrong kind. `action` selects the
 * kind of row, for example MS_AUTH_ADD_USER for a user.
 */
struct ms_auth_row *ms_auth_find_id(const struct ms_auth *auth, enum ms_auth_action action,
                                    uint32_t id);

/*
 * Returns the next MS_AUTH_GRANT_ROLE row of a role after `previous`, in no particular order, or
 * NULL at the end. Pass NULL to get the first.
 */
struct ms_auth_row *ms_auth_next_holder(const struct ms_auth *auth, struct ms_bytes role,
                                        const struct ms_auth_row *previous);

/* Returns true if the user has been granted the role. */
bool ms_auth_has_role(const struct ms_auth *auth, struct ms_bytes user, struct ms_bytes role);

/* Returns true if the user with this ID exists and has been granted at least one role. */
bool ms_auth_has_any_role(const struct ms_auth *auth, uint32_t user);

/* ---- changes (update.c) ---- */

/*
 * Callbacks through which a change to the users or roles writes and removes storage records. If a
 * callback returns an error, the change is aborted.
 */
struct ms_auth_records {
    int (*put)(void *ctx, uint32_t id, const uint8_t *value, size_t value_bytes);
    int (*remove)(void *ctx, uint32_t id);
    void *ctx;
};

/* Stores nothing, for a state that exists only in memory. */
extern const struct ms_auth_records ms_auth_no_records;

/* Returns an upper bound on the number of records that applying the change writes or removes. */
size_t ms_auth_count_affected(const struct ms_auth *auth, const struct ms_auth_change *change);

/*
 * Applies the change in the log entry at `index`, following etcd's rules. The change must have
 * passed ms_auth_change_check(). Sets *code to the outcome; a rejected change has no effect. On
 * failure, returns MS_ENOMEM or the error of a callback. After a failure, the only valid call on
 * `auth` is ms_auth_fini().
 */
int ms_auth_apply(struct ms_auth *auth, const struct ms_auth_change *change, raft_index index,
                  const struct ms_auth_records *records, enum ms_result_code *code);

/* ---- loading and copying ---- */

/*
 * Adds a stored record to a state that is being loaded. The header record must come first. Returns
 * MS_ECORRUPT or MS_ENOMEM on failure.
 */
int ms_auth_load_record(struct ms_auth *auth, uint32_t id, const uint8_t *value,
                        size_t value_bytes);

/* Completes loading. Returns MS_ECORRUPT if two rows describe the same thing. */
int ms_auth_load_finish(struct ms_auth *auth);

/* Returns the log index in a header record, or 0 if the record is invalid. */
raft_index ms_auth_header_index(const uint8_t *value, size_t value_bytes);

/* Encodes all records of the state. The caller frees *out. Returns MS_ENOMEM on failure. */
int ms_auth_encode(const struct ms_auth *auth, uint8_t **out, size_t *len_bytes);

/* Loads the output of ms_auth_encode() into an empty state. Returns MS_ECORRUPT or MS_ENOMEM. */
int ms_auth_decode(struct ms_auth *auth, const uint8_t *data, size_t len_bytes);

/*
 * Returns the changes since auth->journal.end was `end`, which are valid until the next change.
 * Returns no bytes if there are none, or if the journal no longer has all of them.
 */
struct ms_bytes ms_auth_changes_since(const struct ms_auth *auth, uint64_t end);

/* Returns true for the output of ms_auth_changes_since(), and false for that of ms_auth_encode().
 */
bool ms_auth_are_changes(const uint8_t *data, size_t len_bytes);

/*
 * Applies the output of ms_auth_changes_since() to a copy, except for the changes that the copy
 * already has. Returns MS_ECORRUPT if they do not continue the copy, or MS_ENOMEM as
 * ms_auth_apply() does.
 */
int ms_auth_replay(struct ms_auth *auth, const uint8_t *data, size_t len_bytes);

/* Encodes the header record. */
void ms_auth_encode_header(const struct ms_auth *auth, uint8_t dst[MS_AUTH_HEADER_BYTES]);

/* The name of the record with this row ID. */
static inline void ms_auth_wire_record_name(struct ms_wire *wire, uint32_t *id)
{
    ms_wire_constant(wire, MS_AUTH_RECORD_TAG, 1);
    MS_WIRE_BE32(wire, id);
}

#endif
