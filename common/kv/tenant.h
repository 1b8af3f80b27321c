/*
 * The formats of tenants. A tenant is a role that owns a prefix (common/auth/tenants.h).
 *
 * Settings are part of a row of the auth state, and a request is the body of MS_COMMAND_TENANT.
 * Both are stored on disk and sent to peers.
 */
#ifndef METASTORE_COMMON_KV_TENANT_H
#define METASTORE_COMMON_KV_TENANT_H

#include <stdint.h>

#include "common/base/wire.h"

/* A tenant has the lowest ID that was free when it was added. 0 stands for no tenant. */
#define MS_TENANTS_MAX  1023
#define MS_TENANT_SLOTS (MS_TENANTS_MAX + 1)

#define MS_TENANT_PREFIX_BYTES_MAX 256
#define MS_TENANT_SETTINGS_BYTES   44

/* The highest quota, and the highest revision of a tenant's former cluster. */
#define MS_TENANT_NUMBER_MAX (UINT64_C(1) << 52)

/* The key from which Kubernetes learns of compactions. Every tenant may read it. */
#define MS_TENANT_COMPACT_KEY "compact_rev_key"

/* The numbers of the following enums are stored on disk. In a request, 0 changes nothing. */
enum ms_tenant_state {
    MS_TENANT_ACTIVE = 1,
    MS_TENANT_SUSPENDED = 2, /* its users' requests are rejected */
    MS_TENANT_IMPORTING = 3, /* the same, and its keys are incomplete */
};

/* Whether a role becomes a tenant with its first permission. */
enum ms_tenant_creation {
    MS_TENANT_MANUAL = 1,
    MS_TENANT_AUTOMATIC = 2,
};

enum ms_tenant_action {
    MS_TENANT_ADD = 1,
    MS_TENANT_SET = 2,
    MS_TENANT_SET_DEFAULTS = 3,
};

/* A tenant's quotas, or what it uses of them. A key counts as it does for the database size. */
struct ms_tenant_amounts {
    uint64_t bytes;
    uint64_t keys;
    uint64_t leases;
};

/* The settings of a tenant. The defaults use only `creation` and `quota`. */
struct ms_tenant_settings {
    uint32_t id;
    enum ms_tenant_state state;
    enum ms_tenant_creation creation;
    struct ms_tenant_amounts quota;
    /*
     * The tenant's users find the revisions before first_revision compacted. For a tenant that came
     * from another cluster, the store's revision went there from jumped_from. Otherwise the two are
     * equal, and they are 0 if the tenant began with keys.
     */
    uint64_t jumped_from;
    uint64_t first_revision;
};

/* Fields that are 0 or empty keep their value, or get the default. */
struct ms_tenant_request {
    enum ms_tenant_action action;
    enum ms_tenant_state state;
    enum ms_tenant_creation creation;
    struct ms_tenant_amounts quota;
    uint64_t source_revision; /* of the former cluster; only to add with MS_TENANT_IMPORTING */
    struct ms_bytes name;
    struct ms_bytes prefix;
    struct ms_bytes user; /* gets the role, and is created without a password if it is missing */
};

/* The format of settings. It fails if a number is out of range. */
void ms_tenant_settings_wire(struct ms_wire *wire, struct ms_tenant_settings *settings);

/* Decodes settings that fill the input exactly. Returns false if they are invalid. */
bool ms_tenant_settings_decode(struct ms_bytes encoded, struct ms_tenant_settings *out);

/* The format of a request. It fails if a number or a length is out of range. */
void ms_tenant_request_wire(struct ms_wire *wire, struct ms_tenant_request *request);

/* Decodes a request, which then points into `encoded`. Returns false if it is invalid. */
bool ms_tenant_request_decode(struct ms_bytes encoded, struct ms_tenant_request *out);

/* Returns true if a tenant can own this prefix. */
bool ms_tenant_prefix_is_valid(struct ms_bytes prefix);

#endif
