/*
 * The export of a tenant. It consists of JSON lines:
 *
 *   {"tenant":"blue","revision":41675,"leases":1,"keys":2,"definition":"CgQ..."}
 *   {"lease":"1f","ttl":15}
 *
 * and then the keys in order, as supervisor/ctl/client/record.h writes them. `definition` is the
 * response of the call Tenants, with the permissions and the users, in protobuf and base64.
 *
 * This module does no I/O, and treats all input as untrusted.
 */
#ifndef METASTORE_SUPERVISOR_CTL_TENANTS_FILE_H
#define METASTORE_SUPERVISOR_CTL_TENANTS_FILE_H

#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/record.h"

/* What the first line says. */
struct tenant_file_header {
    uint64_t revision;
    uint64_t leases;
    uint64_t keys;
    const struct v3_tenants_response *definition;
};

/* An export that is being checked. Zero-initialize it. */
struct tenant_file {
    struct tenant_file_header header;
    const struct v3_tenant *tenant; /* NULL until the first line has been read. */
    /* The leases of the tenant and of its keys. tenant_file_finish() sorts them. */
    struct v3_import_lease *leases;
    size_t lease_count;
    uint64_t size_bytes; /* Of the keys and values. */
    /* The remaining fields are private. */
    uint64_t lines;
    size_t lease_capacity;
    uint8_t *encoded;
    struct message decoded;
    struct ms_bytes last_key;
};

/* Returns the first line, or NULL if out of memory. */
json_t *tenant_file_header_json(const struct tenant_file_header *header);

/* Checks the next line that is not empty. Returns MS_EINVAL or MS_ENOMEM on failure. */
int tenant_file_add_line(struct tenant_file *file, struct ms_bytes line, struct ms_err *err);

/* Returns MS_EINVAL unless the export is complete. */
int tenant_file_finish(struct tenant_file *file, struct ms_err *err);

/* Returns true if a finished export has a lease with this ID. */
bool tenant_file_has_lease(const struct tenant_file *file, int64_t id);

/* Frees the struct's memory. */
void tenant_file_fini(struct tenant_file *file);

#endif
