#include "supervisor/ctl/cli/target_time.h"

#include <stdio.h>

#include "common/base/clock.h"
#include "common/base/time_text.h"
#include "common/base/value.h"

bool target_time_is_age(const char *text)
{
    uint64_t age_ns;

    return ms_value_parse_duration(text, &age_ns);
}

int target_time_parse(const char *text, uint64_t *out_s, struct ms_err *err)
{
    char shown[MS_CLOCK_TIME_BYTES];
    uint64_t time_ms;

    MS_TRY(ms_time_text_parse("--to-time", text, ms_clock_wall_ms(), &time_ms, err));
    if (time_ms < 1000) {
        return ms_err_set(err, MS_EUSAGE, 0, "--to-time must be after the start of 1970");
    }
    *out_s = time_ms / 1000;
    (void)fprintf(stderr, "target time: %s\n", ms_clock_format_time(*out_s, shown));
    return MS_OK;
}
