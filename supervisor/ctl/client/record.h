/*
 * record: a version of a key, as the API tells it and as users get it. Pure; trusts no input.
 *
 * For users it is one JSON object, in -o json and in exports alike:
 *
 *   {"key":"/a","value":"1","create_revision":2,"mod_revision":5,"version":3,"lease":"1f"}
 *
 * Bytes that are no text come as key_base64 or value_base64. Leases are hexadecimal, as in etcdctl.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_RECORD_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_RECORD_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "supervisor/ctl/client/bytes.h"

/* Owns key and value. A zero byte, which is not counted, follows each. */
struct record {
    struct bytes key;
    struct bytes value;
    uint64_t create_revision;
    uint64_t mod_revision;
    uint64_t version;
    uint64_t lease;
    bool is_deletion;
};

/* Begins as all zero. */
struct records {
    struct record *at;
    size_t count;
};

/*
 * Replaces *records by what an answer holds: the keys of a range or of a lease, or the events of a
 * watch. After an error (MS_EPROTO, MS_ENOMEM) there are none.
 */
int records_decode(struct records *records, const json_t *response, struct ms_err *err);

/* Leaves none; they can be used again. */
void records_fini(struct records *records);

/* The form for users; NULL without memory. */
json_t *record_to_json(const struct record *record, bool with_value);

/*
 * Reads a line of an export: key, value and, if there is a lease, its "ttl". On MS_OK *out is the
 * caller's. MS_EINVAL says what is wrong.
 */
int record_parse(struct bytes line, struct record *out, uint64_t *ttl_s, struct ms_err *err);

void record_fini(struct record *record);

/* A lease's id as users write it. Parsing is false for anything else, and for 0. */
json_t *record_lease_to_json(uint64_t lease);
bool record_lease_parse(struct bytes text, uint64_t *out);

#endif
