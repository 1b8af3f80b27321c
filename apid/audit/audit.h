/*
 * Sends audit records (common/ipc/audit_record.h) to the supervisor, which writes the audit log.
 *
 * Each request has an origin, which says who sent it. Without --audit-log, all origins are NULL and
 * nothing is recorded. Records wait in a bounded buffer. If it is full, apid waits for the
 * supervisor, and drops records only if the supervisor has stopped reading.
 */
#ifndef METASTORE_APID_AUDIT_AUDIT_H
#define METASTORE_APID_AUDIT_AUDIT_H

#include <netinet/in.h>
#include <sys/socket.h>

#include "common/base/err.h"
#include "common/ipc/audit_record.h"

struct audit;

/* Who sent a request. An origin may be copied, and does not depend on the request's memory. */
struct audit_origin {
    struct audit *audit;
    const char *api;    /* static; "rest", "grpc", "json" or "internal" */
    const char *method; /* static; the name of the etcd method that corresponds to the request */
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address;
    bool is_untrusted; /* the client has no role, so the rate of its records is limited */
    bool is_unix;      /* if true, `process` identifies the client instead of `address` */
    struct ucred process;
    /* The names are copied, because the request itself may delete or replace its user. */
    size_t user_bytes; /* can exceed the size of `user`, if the name was truncated */
    size_t certificate_bytes;
    uint8_t user[MS_AUDIT_NAME_BYTES_MAX];
    uint8_t certificate[MS_AUDIT_CERTIFICATE_BYTES_MAX];
};

/* Creates the module. `fd` is the non-blocking socket to the supervisor, which is borrowed. */
int audit_create(int fd, struct audit **out, struct ms_err *err);

/* Sends the remaining records, waiting briefly if necessary, and frees the module. Accepts NULL. */
void audit_destroy(struct audit *audit);

/* Replaces the user name in an origin. */
void audit_set_user(struct audit_origin *origin, const uint8_t *name, size_t name_bytes);

/* Queues a record, after adding the origin's fields. The operation defaults to origin->method. */
void audit_write(const struct audit_origin *origin, const struct ms_audit_record *record);

/* Sends queued records without blocking. Call it once per event loop iteration. Accepts NULL. */
void audit_pump(struct audit *audit);

/* Returns the milliseconds until audit_pump() has work to do, or -1 if it has none. Accepts NULL.
 */
int audit_next_due_ms(const struct audit *audit);

#define AUDIT_ADDRESS_BYTES (INET6_ADDRSTRLEN + sizeof("[]:65535"))

/* Writes the client's address as text, which is empty if the address is unknown. */
void audit_format_address(const struct audit_origin *origin, char dst[static AUDIT_ADDRESS_BYTES]);

#endif
