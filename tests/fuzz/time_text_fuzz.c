/*
 * Fuzzes the parser for points in time. An accepted time must mean the same once it is printed.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/time_text.h"

#define NOW_MS       UINT64_C(1795219200000)
#define YEAR_10000_S UINT64_C(253402300800)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup((const char *)data, size);
    char shown[MS_CLOCK_TIME_BYTES];
    struct ms_err err;
    uint64_t time_ms;
    uint64_t again_ms;

    if (text != nullptr && ms_time_text_parse("--since", text, NOW_MS, &time_ms, &err) == MS_OK &&
        time_ms / 1000 < YEAR_10000_S &&
        (ms_time_text_parse("--since", ms_clock_format_time(time_ms / 1000, shown), NOW_MS,
                            &again_ms, &err) != MS_OK ||
         again_ms != time_ms / 1000 * 1000)) {
        abort();
    }
    free(text);
    return 0;
}
