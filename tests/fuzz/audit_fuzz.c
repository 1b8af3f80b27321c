/*
 * Fuzzes the audit records that a compromised apid could send. Each record that is accepted must
 * encode to the same bytes again, and must become at most one line of valid JSON.
 */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "supervisor/audit/line.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct audit_line_header header = {.source = "apid"};
    uint8_t encoded[MS_AUDIT_RECORD_BYTES_MAX];
    char line[AUDIT_LINE_BYTES_MAX];
    struct ms_audit_record record;
    size_t used_bytes;
    size_t line_bytes;
    json_t *parsed;

    if (ms_audit_decode(data, size, &record, &used_bytes) != MS_OK) {
        return 0;
    }
    if (ms_audit_encode(&record, encoded) != used_bytes || memcmp(encoded, data, used_bytes) != 0) {
        abort();
    }
    line_bytes = audit_line_format(&header, &record, line);
    if (line_bytes == 0) {
        return 0;
    }
    parsed = json_loadb(line, line_bytes,
                        JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    if (parsed == NULL || memchr(line, '\n', line_bytes) != line + line_bytes - 1) {
        abort();
    }
    json_decref(parsed);
    return 0;
}
