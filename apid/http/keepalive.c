#include "apid/http/keepalive.h"

#include "common/base/clock.h"

#define STRIKES_MAX               2
#define NEEDLESS_PING_MIN_TIME_MS (UINT64_C(2) * 3600 * 1000)

enum keepalive_action keepalive_check(struct keepalive *state,
                                      const struct keepalive_options *options,
                                      struct ms_instant now)
{
    if (options->interval_ms == 0 || options->timeout_ms == 0) {
        return KEEPALIVE_WAIT;
    }
    if (state->has_received) {
        state->has_received = false;
        state->is_probing = false;
        state->since = now;
    }
    if (ms_clock_elapsed_ms(state->since, now) <
        (state->is_probing ? options->timeout_ms : options->interval_ms)) {
        return KEEPALIVE_WAIT;
    }
    if (state->is_probing) {
        return KEEPALIVE_CLOSE;
    }
    state->is_probing = true;
    state->since = now;
    return KEEPALIVE_PING;
}

bool keepalive_allows_ping(struct keepalive *state, const struct keepalive_options *options,
                           bool is_needless, struct ms_instant now)
{
    const uint64_t min_time_ms = is_needless ? NEEDLESS_PING_MIN_TIME_MS : options->min_time_ms;

    if (state->has_sent || options->min_time_ms == 0) {
        state->has_sent = false;
        state->strikes = 0;
    } else if (state->pinged_at.ns != 0 && state->strikes <= STRIKES_MAX &&
               ms_clock_elapsed_ms(state->pinged_at, now) < min_time_ms) {
        state->strikes++;
    }
    state->pinged_at = now;
    return state->strikes <= STRIKES_MAX;
}
