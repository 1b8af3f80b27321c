/*
 * Fuzzes the decoder of a page of sizes, and the tables that add them up.
 */
#include <stdlib.h>
#include <string.h>

#include "common/read/size_scan.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A page ends with a cursor, which is too large for a fuzzer to find. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct v3_usage_request request;
    static struct ms_size_cursor cursor;
    uint8_t *page = calloc(1, size + sizeof(cursor));
    struct v3_usage_response report = {0};
    struct v3_arena arena;
    struct ms_usage usage;

    if (page == NULL) {
        abort();
    }
    memcpy(page, data, size);
    ms_usage_init(&usage, &request);
    v3_arena_init(&arena, MS_USAGE_TABLE_BYTES);
    (void)ms_size_scan_add(&usage, data, size, &cursor);
    (void)ms_size_scan_add(&usage, page, size + sizeof(cursor), &cursor);
    if (ms_usage_report(&usage, &arena, &report) != MS_OK ||
        report.keys.count > MS_USAGE_ROWS_DEFAULT) {
        abort();
    }
    v3_arena_fini(&arena);
    ms_usage_fini(&usage);
    free(page);
    return 0;
}
