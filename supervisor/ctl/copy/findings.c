#include "supervisor/ctl/copy/findings.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"

void copy_report(struct copy_findings *findings, enum copy_severity severity, const char *format,
                 ...)
{
    char text[sizeof(findings->worst)];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    ms_ascii_sanitize(text);
    if (findings->prints) {
        (void)fprintf(stderr, "%s: %s%s\n", severity == COPY_WARNING ? "warning" : "blocker", text,
                      severity == COPY_FORCIBLE ? " (--force accepts this)" : "");
    }
    if (severity > findings->severity) {
        findings->severity = severity;
        memcpy(findings->worst, text, strlen(text) + 1);
    }
}
