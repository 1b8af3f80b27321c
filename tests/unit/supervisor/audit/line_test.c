/*
 * Tests the limits of audit lines, and the decoding of records that a compromised apid could send.
 */
#include <criterion/criterion.h>
#include <string.h>

#include "common/base/err.h"
#include "supervisor/audit/line.h"

static const struct audit_line_header header = {
    .seq = UINT64_MAX, .node = UINT64_MAX, .source = "supervisor"};

Test(audit_line, the_longest_real_record_fits_and_a_longer_one_is_dropped)
{
    static const enum ms_audit_field used[] = {
        MS_AUDIT_API,  MS_AUDIT_ADDRESS,   MS_AUDIT_USER,    MS_AUDIT_CERTIFICATE, MS_AUDIT_KEY,
        MS_AUDIT_ROLE, MS_AUDIT_RANGE_END, MS_AUDIT_OUTCOME, MS_AUDIT_OPERATION,   MS_AUDIT_ERROR};
    struct ms_audit_record record = {0};
    char line[AUDIT_LINE_BYTES_MAX];
    uint8_t binary[8193];

    memset(binary, 0xff, sizeof(binary));
    for (size_t i = 0; i < sizeof(used) / sizeof(used[0]); i++) {
        ms_audit_set_bytes(&record, used[i], binary, sizeof(binary));
    }
    ms_audit_set_text(&record, MS_AUDIT_DETAIL, "readwrite");
    cr_assert_gt(audit_line_format(&header, &record, line), 0);
    ms_audit_set_bytes(&record, MS_AUDIT_DETAIL, binary, sizeof(binary));
    ms_audit_set_bytes(&record, MS_AUDIT_TARGET_USER, binary, sizeof(binary));
    cr_assert_eq(audit_line_format(&header, &record, line), 0);
}

Test(audit_line, malformed_records_are_rejected)
{
    uint8_t data[MS_AUDIT_RECORD_BYTES_MAX];
    struct ms_audit_record record = {0};
    size_t used_bytes;
    size_t len_bytes;

    ms_audit_set_text(&record, MS_AUDIT_API, "rest");
    ms_audit_set_text(&record, MS_AUDIT_KEY, "k");
    len_bytes = ms_audit_encode(&record, data);
    cr_assert_eq(ms_audit_decode(data, len_bytes, &record, &used_bytes), MS_OK);
    cr_assert_eq(used_bytes, len_bytes);
    cr_assert_eq(ms_audit_decode(data, len_bytes - 1, &record, &used_bytes), MS_EAGAIN);

    data[len_bytes - 9] = 2; /* The key is longer than the record. */
    cr_assert_eq(ms_audit_decode(data, len_bytes, &record, &used_bytes), MS_ECORRUPT);
    data[len_bytes - 9] = 1;
    data[len_bytes - 10] = MS_AUDIT_API; /* A field occurs twice. */
    cr_assert_eq(ms_audit_decode(data, len_bytes, &record, &used_bytes), MS_ECORRUPT);
    data[1] = 0xff; /* The record is too long. */
    cr_assert_eq(ms_audit_decode(data, len_bytes, &record, &used_bytes), MS_ECORRUPT);
}
