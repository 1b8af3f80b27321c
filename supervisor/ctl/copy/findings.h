/*
 * Collects what a comparison or a check before a takeover has found.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_FINDINGS_H
#define METASTORE_SUPERVISOR_CTL_COPY_FINDINGS_H

#include "common/base/err.h"

enum copy_severity {
    COPY_WARNING,
    COPY_FORCIBLE, /* Blocks a takeover without --force. */
    COPY_BLOCKER,
};

/* Starts zeroed. */
struct copy_findings {
    bool prints;
    enum copy_severity severity;
    char worst[MS_ERR_TEXT_BYTES]; /* The first finding of that severity. Never a warning. */
};

/* Adds one sentence, which can quote any bytes. */
void copy_report(struct copy_findings *findings, enum copy_severity severity, const char *format,
                 ...) __attribute__((format(printf, 3, 4)));

#endif
