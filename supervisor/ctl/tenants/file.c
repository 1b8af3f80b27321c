#include "supervisor/ctl/tenants/file.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/array.h"
#include "common/base/base64.h"
#include "common/kv/command.h"
#include "common/kv/import.h"
#include "common/v3/proto.h"
#include "supervisor/ctl/tenants/tenant.h"

json_t *tenant_file_header_json(const struct tenant_file_header *header)
{
    const struct ms_bytes name = header->definition->tenants.items[0].name;
    size_t len_bytes = v3_proto.max_encoded_bytes(&v3_tenants_response_type, header->definition);
    uint8_t *encoded = malloc(len_bytes);
    json_t *line;

    if (encoded == NULL) {
        return NULL;
    }
    len_bytes = v3_proto.encode(&v3_tenants_response_type, header->definition, encoded, len_bytes);
    line = json_pack("{ss% so so so so}", "tenant", ms_bytes_chars(name), name.len_bytes,
                     "revision", message_number(header->revision), "leases",
                     message_number(header->leases), "keys", message_number(header->keys),
                     "definition", message_bytes(ms_bytes_of(encoded, len_bytes)));
    free(encoded);
    return line;
}

static bool are_valid_rows(const struct v3_tenants_response *definition)
{
    for (size_t i = 0; i < definition->rows.count; i++) {
        const struct ms_bytes encoded = definition->rows.items[i];
        struct ms_auth_change row;

        if (ms_auth_change_decode(encoded.data, encoded.len_bytes, &row) != MS_OK ||
            (row.action != MS_AUTH_ADD_USER && row.action != MS_AUTH_GRANT_PERMISSION)) {
            return false;
        }
    }
    return true;
}

static int read_header(struct tenant_file *file, json_t *object, struct ms_err *err)
{
    const struct v3_tenant *tenant;
    json_int_t revision;
    json_int_t leases;
    json_int_t keys;
    const char *name;
    const char *text;
    size_t len_bytes;

    if (json_unpack(object, "{ss sI sI sI ss%}", "tenant", &name, "revision", &revision, "leases",
                    &leases, "keys", &keys, "definition", &text, &len_bytes) != 0 ||
        revision < 1 || (uint64_t)revision > MS_TENANT_NUMBER_MAX || leases < 0 || keys < 0) {
        return ms_err_set(err, MS_EINVAL, 0, "it is not the start of a `tenant export`");
    }
    file->encoded = malloc(MS_BASE64_DECODED_BYTES(len_bytes) + 1);
    if (file->encoded == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    if (!ms_base64_decode(text, len_bytes, file->encoded, &len_bytes) ||
        message_decode(&file->decoded, &v3_tenants_response_type,
                       ms_bytes_of(file->encoded, len_bytes), err) != MS_OK ||
        tenant_of_response(file->decoded.fields, &tenant, err) != MS_OK ||
        !are_valid_rows(file->decoded.fields)) {
        return ms_err_set(err, MS_EINVAL, 0, "the definition of the tenant is invalid");
    }
    if (!ms_bytes_equal_text(tenant->name, name)) {
        return ms_err_set(err, MS_EINVAL, 0, "the name differs from that in the definition");
    }
    file->header = (struct tenant_file_header){(uint64_t)revision, (uint64_t)leases, (uint64_t)keys,
                                               file->decoded.fields};
    file->tenant = tenant;
    return MS_OK;
}

static int add_lease(struct tenant_file *file, uint64_t id, uint64_t ttl_s, struct ms_err *err)
{
    if (ttl_s == 0 || ttl_s > MS_LEASE_TTL_MAX_S) {
        return ms_err_set(err, MS_EINVAL, 0, "\"ttl\" is out of range");
    }
    if (file->lease_count > 0 && file->leases[file->lease_count - 1].id == (int64_t)id) {
        return MS_OK;
    }
    if (MS_ARRAY_RESERVE(&file->leases, &file->lease_capacity, file->lease_count + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    file->leases[file->lease_count++] = (struct v3_import_lease){.id = (int64_t)id, .ttl = ttl_s};
    return MS_OK;
}

static int read_lease(struct tenant_file *file, json_t *object, struct ms_err *err)
{
    const char *text;
    json_int_t ttl_s;
    uint64_t id;

    return json_unpack(object, "{ss sI !}", "lease", &text, "ttl", &ttl_s) == 0 &&
                   record_lease_parse(ms_bytes_of_text(text), &id)
               ? add_lease(file, id, (uint64_t)ttl_s, err)
               : ms_err_set(err, MS_EINVAL, 0, "it is not a lease with its \"ttl\"");
}

static int check_key(struct tenant_file *file, const struct record_line *line, struct ms_err *err)
{
    const struct record *record = &line->record;

    if (!ms_bytes_has_prefix(record->key, file->tenant->prefix) ||
        record->key.len_bytes > MS_KEY_BYTES_MAX) {
        return ms_err_set(err, MS_EINVAL, 0, "the key is too long, or outside the tenant's prefix");
    }
    if (ms_bytes_compare(file->last_key, record->key) >= 0) {
        return ms_err_set(err, MS_EINVAL, 0, "the key is out of order");
    }
    if (record->create_revision == 0 || record->create_revision > file->header.revision ||
        record->version == 0 || record->version > MS_IMPORT_NUMBER_MAX) {
        return ms_err_set(err, MS_EINVAL, 0, "\"create_revision\" or \"version\" is out of range");
    }
    file->size_bytes += record->key.len_bytes + record->value.len_bytes;
    MS_TRY(record_copy_bytes(&file->last_key, record->key, err));
    return record->lease != 0 ? add_lease(file, record->lease, line->ttl_s, err) : MS_OK;
}

int tenant_file_add_line(struct tenant_file *file, struct ms_bytes line, struct ms_err *err)
{
    struct record_line key;
    json_t *object;
    int rc;

    if (file->lines++ > file->header.leases) {
        MS_TRY(record_parse(line, &key, err));
        rc = check_key(file, &key, err);
        record_fini(&key.record);
        return rc;
    }
    object = json_loadb(ms_bytes_chars(line), line.len_bytes, JSON_REJECT_DUPLICATES, NULL);
    rc = file->tenant == NULL ? read_header(file, object, err) : read_lease(file, object, err);
    json_decref(object);
    return rc;
}

static int by_id(const void *left, const void *right)
{
    const uint64_t a = (uint64_t)((const struct v3_import_lease *)left)->id;
    const uint64_t b = (uint64_t)((const struct v3_import_lease *)right)->id;

    return (a > b) - (a < b);
}

int tenant_file_finish(struct tenant_file *file, struct ms_err *err)
{
    const uint64_t expected = 1 + file->header.leases + file->header.keys;
    size_t count = 0;

    if (file->lines == 0) {
        return ms_err_set(err, MS_EINVAL, 0, "the input is empty; export again");
    }
    if (file->lines != expected) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "the export has %" PRIu64 " lines instead of %" PRIu64 "; export again",
                          file->lines, expected);
    }
    if (file->lease_count > 0) {
        qsort(file->leases, file->lease_count, sizeof(file->leases[0]), by_id);
    }
    for (size_t i = 0; i < file->lease_count; i++) {
        if (count == 0 || file->leases[i].id != file->leases[count - 1].id) {
            file->leases[count++] = file->leases[i];
        }
    }
    file->lease_count = count;
    return MS_OK;
}

bool tenant_file_has_lease(const struct tenant_file *file, int64_t id)
{
    const struct v3_import_lease wanted = {.id = id};

    return file->lease_count > 0 &&
           bsearch(&wanted, file->leases, file->lease_count, sizeof(wanted), by_id) != NULL;
}

void tenant_file_fini(struct tenant_file *file)
{
    message_fini(&file->decoded);
    record_free_bytes(&file->last_key);
    free(file->encoded);
    free(file->leases);
}
