/*
 * Audit records. Each record describes one line of the audit log (deploy/docs/audit.md).
 *
 * apid sends records to the supervisor over a stream socket. Only the supervisor produces JSON, so
 * a compromised apid cannot break the format of the log or add fields of its own.
 *
 * A record is a length of 2 bytes, followed by that many bytes of fields in the order of
 * MS_AUDIT_FIELDS. Absent fields are omitted.
 */
#ifndef METASTORE_COMMON_IPC_AUDIT_RECORD_H
#define METASTORE_COMMON_IPC_AUDIT_RECORD_H

#include <stddef.h>
#include <stdint.h>

#include "common/ipc/member_request.h"

#define MS_AUDIT_NAME_BYTES_MAX        256
#define MS_AUDIT_CERTIFICATE_BYTES_MAX 64
#define MS_AUDIT_KEY_BYTES_MAX         768

/* Upper bound on the size of an encoded record. */
#define MS_AUDIT_RECORD_BYTES_MAX 4096

/* X(enumerator, JSON name, maximum length of the text, or 0 for a number) */
#define MS_AUDIT_FIELDS(X)                                                         \
    X(API, "api", 8)                                                               \
    X(ADDRESS, "address", 56)                                                      \
    X(USER, "user", MS_AUDIT_NAME_BYTES_MAX)                                       \
    X(CERTIFICATE, "certificate", MS_AUDIT_CERTIFICATE_BYTES_MAX)                  \
    X(UID, "uid", 0)                                                               \
    X(PID, "pid", 0)                                                               \
    X(OPERATION, "operation", 32)                                                  \
    X(REQUEST, "request", 32)                                                      \
    X(KEY, "key", MS_AUDIT_KEY_BYTES_MAX)                                          \
    X(RANGE_END, "range_end", MS_AUDIT_KEY_BYTES_MAX)                              \
    X(LEASE, "lease", 16)                                                          \
    X(TTL, "ttl", 0)                                                               \
    X(TARGET_USER, "target_user", MS_AUDIT_NAME_BYTES_MAX)                         \
    X(ROLE, "role", MS_AUDIT_NAME_BYTES_MAX)                                       \
    X(MEMBER, "member", 0)                                                         \
    X(DETAIL, "detail", 256)                                                       \
    X(OUTCOME, "outcome", 8)                                                       \
    X(ERROR, "error", 128)                                                         \
    X(REVISION, "revision", 0)                                                     \
    X(DELETED, "deleted", 0)                                                       \
    /* A record with this field only reports how many records apid has dropped. */ \
    X(DROPPED, "dropped", 0)

enum ms_audit_field {
#define MS_AUDIT_ENUM(name, json, limit) MS_AUDIT_##name,
    MS_AUDIT_FIELDS(MS_AUDIT_ENUM)
#undef MS_AUDIT_ENUM
    MS_AUDIT_FIELD_COUNT
};

/* The values of the field MS_AUDIT_OUTCOME. */
#define MS_AUDIT_OK      "ok"
#define MS_AUDIT_DENIED  "denied"
#define MS_AUDIT_FAILED  "failed"
#define MS_AUDIT_UNKNOWN "unknown"

struct ms_audit_value {
    bool is_set;
    uint64_t number;     /* the number, or the length of the text before truncation */
    const uint8_t *text; /* borrowed; holds ms_audit_text_bytes() bytes */
};

/* A zeroed record has no fields. */
struct ms_audit_record {
    struct ms_audit_value values[MS_AUDIT_FIELD_COUNT];
};

/* Sets a numeric field. */
void ms_audit_set_number(struct ms_audit_record *record, enum ms_audit_field field,
                         uint64_t number);

/* Sets a text field to borrowed bytes. Empty text makes the field absent. */
void ms_audit_set_bytes(struct ms_audit_record *record, enum ms_audit_field field, const void *data,
                        size_t len_bytes);

/* Sets a text field to a borrowed string. NULL or "" makes the field absent. */
void ms_audit_set_text(struct ms_audit_record *record, enum ms_audit_field field, const char *text);

/* Sets the outcome, and the reason for it. `error` may be NULL. */
void ms_audit_set_outcome(struct ms_audit_record *record, const char *outcome, const char *error);

/* Sets the operation and the member of a membership change or a leadership transfer. */
void ms_audit_set_member_change(struct ms_audit_record *record, enum ms_member_operation operation,
                                node_id id);

/* Returns the length of a field's text after truncation. Returns 0 for a numeric field. */
size_t ms_audit_text_bytes(const struct ms_audit_record *record, enum ms_audit_field field);

/* Encodes a record and returns its size. */
size_t ms_audit_encode(const struct ms_audit_record *record,
                       uint8_t dst[static MS_AUDIT_RECORD_BYTES_MAX]);

/*
 * Decodes the record at the front of `data`, and sets *used_bytes to its size. *out points into
 * `data`. Returns MS_EAGAIN if the record is incomplete, or MS_ECORRUPT if it is invalid.
 */
int ms_audit_decode(const uint8_t *data, size_t len_bytes, struct ms_audit_record *out,
                    size_t *used_bytes);

#endif
