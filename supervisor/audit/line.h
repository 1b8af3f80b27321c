/*
 * Formats an audit record as one line of JSON. The record may come from a compromised worker, so
 * any content results in valid JSON of bounded length.
 */
#ifndef METASTORE_SUPERVISOR_AUDIT_LINE_H
#define METASTORE_SUPERVISOR_AUDIT_LINE_H

#include <limits.h>

#include "common/ipc/audit_record.h"

/* Maximum length of a line, including its newline. A pipe accepts this many bytes atomically. */
#define AUDIT_LINE_BYTES_MAX PIPE_BUF

/* The fields that the supervisor adds to each record. */
struct audit_line_header {
    uint64_t wall_ms;
    uint64_t seq;
    node_id node;
    const char *source; /* "supervisor" or the name of a worker; must need no escaping */
};

/*
 * Formats the record as one audit log line in dst, and returns the line's length. Returns 0 if the
 * line does not fit in dst, which never happens for the record of a real request.
 */
size_t audit_line_format(const struct audit_line_header *header,
                         const struct ms_audit_record *record,
                         char dst[static AUDIT_LINE_BYTES_MAX]);

#endif
