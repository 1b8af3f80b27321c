/*
 * A record is one version of a key. This module decodes records from API responses, and reads and
 * writes records in the user-facing format. The module does no I/O and treats all input as
 * untrusted.
 *
 * In -o json output and in exports, a record is one JSON object:
 *
 *   {"key":"/a","value":"1","create_revision":2,"mod_revision":5,"version":3,"lease":"1f"}
 *
 * Keys and values that are not text appear as key_base64 and value_base64. Lease ids are
 * hexadecimal, as in etcdctl.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_RECORD_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_RECORD_H

#include <jansson.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/v3/messages.h"

/*
 * One version of a key. The struct owns its key and value. Both are followed by a NUL byte that is
 * not counted in their lengths.
 */
struct record {
    struct ms_bytes key;
    struct ms_bytes value;
    uint64_t create_revision;
    uint64_t mod_revision;
    uint64_t version;
    uint64_t lease;
    bool is_deletion;
};

/* A list of records. Zero-initialize it. */
struct records {
    struct record *at;
    size_t count;
    size_t capacity;
};

/* Appends a copy of a key-value pair. Returns MS_EPROTO if it is NULL or has no key. */
int records_add(struct records *records, const struct v3_key_value *kv, bool is_deletion,
                struct ms_err *err);

/* Replaces *records with copies of the keys in a range response. */
int records_of_range(struct records *records, const struct v3_range_response *response,
                     struct ms_err *err);

/* Frees all records. The list is left empty and can be reused. */
void records_fini(struct records *records);

/* Returns the record in the user-facing JSON format, or NULL if out of memory. */
json_t *record_to_json(const struct record *record, bool with_value);

/* The field in the first line of an export that holds the number of keys in the export. */
#define RECORD_EXPORT_KEYS "export_keys"

/* One line of an export. */
struct record_line {
    struct record record; /* The key is empty only if the export contains no keys. */
    uint64_t ttl_s;
    bool starts_export; /* True if the line has the field RECORD_EXPORT_KEYS. */
    uint64_t export_keys;
};

/*
 * Parses one line written by `metastorectl export`. The line has a key, a value, and optionally a
 * lease with its "ttl". On MS_OK, the caller must free out->record with record_fini(). Returns
 * MS_EINVAL if the line is invalid.
 */
int record_parse(struct ms_bytes line, struct record_line *out, struct ms_err *err);

/* Returns true if two records are the same version of the same key. */
bool record_is_same(const struct record *a, const struct record *b);

/* Returns true if both are deletions, or if they have the same value and lease. */
bool record_is_equivalent(const struct record *a, const struct record *b);

/* Replaces *copy, which is zeroed or owns its bytes, with a copy of *record. Returns MS_ENOMEM. */
int record_copy(struct record *copy, const struct record *record, struct ms_err *err);

/* Frees the record's key and value. */
void record_fini(struct record *record);

/*
 * Replaces *copy, which is zeroed or an earlier copy, with a copy of `bytes` that is followed by a
 * NUL byte. Returns MS_ENOMEM, and then leaves *copy unchanged.
 */
int record_copy_bytes(struct ms_bytes *copy, struct ms_bytes bytes, struct ms_err *err);

/* Frees what record_copy_bytes() has allocated, and zeroes *copy. */
void record_free_bytes(struct ms_bytes *copy);

/* Returns a lease id as a hexadecimal JSON string. */
json_t *record_lease_to_json(uint64_t lease);

/* Parses a hexadecimal lease id. Returns false if text is invalid or the id is 0. */
bool record_lease_parse(struct ms_bytes text, uint64_t *out);

/*
 * The keys that a permission covers. An empty `end` means a single key, and "\0" means no end. Both
 * strings are borrowed.
 */
struct key_range {
    struct ms_bytes key;
    struct ms_bytes end;
};

/* Returns the range in the user-facing JSON format, or NULL if out of memory. */
json_t *key_range_to_json(const struct key_range *range);

#endif
