/*
 * A change to the users, roles or permissions: the body of MS_COMMAND_AUTH.
 *
 * Changes are stored on disk and sent to peers.
 */
#ifndef METASTORE_COMMON_KV_AUTH_CHANGE_H
#define METASTORE_COMMON_KV_AUTH_CHANGE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/wire.h"
#include "common/kv/op.h"
#include "common/kv/result_code.h"

#define MS_AUTH_CHANGE_HEADER_BYTES 8
#define MS_AUTH_NAME_BYTES_MAX      256
#define MS_AUTH_HASH_BYTES_MAX      127
#define MS_AUTH_PUBLIC_KEY_BYTES    32

/* These numbers are stored on disk. Each comment lists the fields that the action uses. */
enum ms_auth_action {
    MS_AUTH_ENABLE = 1,
    MS_AUTH_DISABLE = 2,
    MS_AUTH_ADD_USER = 3,           /* name: user; argument: password hash, or empty for none */
    MS_AUTH_DELETE_USER = 4,        /* name: user */
    MS_AUTH_CHANGE_PASSWORD = 5,    /* name: user; argument: password hash, or empty for none */
    MS_AUTH_GRANT_ROLE = 6,         /* name: user; argument: role */
    MS_AUTH_REVOKE_ROLE = 7,        /* name: user; argument: role */
    MS_AUTH_ADD_ROLE = 8,           /* name: role */
    MS_AUTH_DELETE_ROLE = 9,        /* name: role */
    MS_AUTH_GRANT_PERMISSION = 10,  /* name: role; argument: key; also uses range_end and access */
    MS_AUTH_REVOKE_PERMISSION = 11, /* name: role; argument: start key; also uses range_end */
    MS_AUTH_ADD_TOKEN_KEY = 12,     /* name: holds a public key for verifying tokens */
    /*
     * The remaining actions need cluster version 4. Only MS_COMMAND_TENANT and a mirror cause them.
     * range_end holds encoded settings (common/kv/tenant.h).
     */
    MS_AUTH_SET_TENANT = 13,          /* name: role; argument: prefix; also uses range_end */
    MS_AUTH_REMOVE_TENANT = 14,       /* name: role */
    MS_AUTH_SET_TENANT_DEFAULTS = 15, /* uses range_end */
    MS_AUTH_RESET_TENANT_DEFAULTS = 16,
};
#define MS_AUTH_ACTION_MAX MS_AUTH_RESET_TENANT_DEFAULTS

enum ms_auth_access {
    MS_AUTH_READ = 1,
    MS_AUTH_WRITE = 2,
    MS_AUTH_READ_WRITE = MS_AUTH_READ | MS_AUTH_WRITE,
};

/* Fields that the action does not use are zero. */
struct ms_auth_change {
    enum ms_auth_action action;
    unsigned access;
    struct ms_bytes name;
    struct ms_bytes argument;
    struct ms_bytes range_end;
};

/*
 * Validates a change without looking at the stored users and roles. Returns MS_RESULT_OK or:
 *
 *   MS_RESULT_EMPTY_USER_NAME      a new user has no name
 *   MS_RESULT_EMPTY_ROLE_NAME      a new role has no name
 *   MS_RESULT_INVALID_NAME         a name is too long, is not UTF-8, or has a control character
 *   MS_RESULT_KEY_TOO_LONG         the range of a permission fails ms_key_range_fits()
 *   MS_RESULT_INVALID_TENANT       the name, the prefix or the settings of a tenant are invalid
 *   MS_RESULT_INVALID_AUTH_CHANGE  any other field is invalid, for example an empty range
 */
enum ms_result_code ms_auth_change_check(const struct ms_auth_change *change);

/* The format of a change. A reader fails unless the change passes ms_auth_change_check(). */
void ms_auth_change_wire(struct ms_wire *wire, struct ms_auth_change *change);

/* Returns the number of bytes that ms_auth_change_encode() writes. */
size_t ms_auth_change_encoded_bytes(const struct ms_auth_change *change);

/* Encodes a change that has passed ms_auth_change_check(). */
void ms_auth_change_encode(const struct ms_auth_change *change, uint8_t *dst);

/*
 * Decodes a change. The pointers in *out point into `data`. Returns MS_ECORRUPT if the encoding is
 * invalid or the change fails ms_auth_change_check().
 */
int ms_auth_change_decode(const uint8_t *data, size_t len_bytes, struct ms_auth_change *out);

/*
 * Returns the key range of the permission that `change` grants or revokes. The result points into
 * `change`.
 */
struct ms_key_range ms_auth_change_range(const struct ms_auth_change *change);

#endif
