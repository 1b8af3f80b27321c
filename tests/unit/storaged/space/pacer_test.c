/*
 * Tests the pacing of tenants, with a simulated clock and writers that obey it.
 */
#include "storaged/space/pacer.h"

#include <criterion/criterion.h>

#include "tests/support/seed.h"

#define TICKS       1000 /* per period */
#define TICK_MS     100
#define LIMIT_BYTES (UINT64_C(1) << 30)

static struct ms_tenant_index tenants;
static struct ms_auth auth;
static struct tenant_usage usage;
static struct pacer pacer;
static struct pacer_input input;
static uint64_t written[TICKS]; /* in each tick of the last period */
static unsigned delays[MS_TENANT_SLOTS];

static void begin(uint32_t count)
{
    auth = (struct ms_auth){.tenants = &tenants, .tenant_count = count};
    usage = (struct tenant_usage){0};
    pacer = (struct pacer){0};
    input = (struct pacer_input){
        .auth = &auth, .usage = &usage, .period_ms = TICKS * TICK_MS, .limit_bytes = LIMIT_BYTES};
    memset(written, 0, sizeof(written));
    memset(delays, 0, sizeof(delays));
    for (uint32_t id = 1; id <= count; id++) {
        tenants.by_prefix[id - 1] = (uint16_t)id;
        tenants.by_id[id].settings.id = id;
    }
}

/* Each tenant writes its bytes unless it is delayed. */
static void run_tick(unsigned tick, const uint64_t *bytes_by_id)
{
    uint64_t *slot = &written[tick % TICKS];

    input.recent_bytes -= *slot;
    *slot = 0;
    for (uint32_t id = 1; id <= auth.tenant_count; id++) {
        if (pacer_delays(&pacer, id)) {
            delays[id]++;
        } else {
            usage.by_id[id].put_bytes += bytes_by_id[id];
            *slot += bytes_by_id[id];
        }
    }
    input.recent_bytes += *slot;
    input.now = ms_clock_add_ms(input.now, TICK_MS);
    pacer_run(&pacer, &input);
}

Test(pacer, the_history_fits_and_a_tenant_below_its_share_never_waits)
{
    uint64_t random = test_seed("pacer");

    for (int run = 0; run < 20; run++) {
        const uint32_t count = 2 + (uint32_t)test_random_below(&random, 100);
        const uint64_t share_bytes = LIMIT_BYTES / 4 / TICKS / count;
        uint64_t bytes[MS_TENANT_SLOTS] = {0};

        begin(count);
        for (uint32_t id = 1; id <= count; id++) {
            bytes[id] = test_random_below(&random, share_bytes);
            bytes[id] *= test_random_below(&random, 3) == 0 ? 100 : 1;
        }
        for (unsigned tick = 0; tick < 4 * TICKS; tick++) {
            run_tick(tick, bytes);
            cr_assert_lt(input.recent_bytes, LIMIT_BYTES);
        }
        for (uint32_t id = 1; id <= count; id++) {
            cr_assert(delays[id] == 0 || bytes[id] >= share_bytes);
            cr_assert(delays[id] == 0 || usage.by_id[id].put_bytes >= share_bytes * 4 * TICKS);
        }
    }
}

Test(pacer, nobody_waits_without_a_shortage_or_a_neighbor)
{
    begin(1);
    for (unsigned tick = 0; tick < 2 * TICKS; tick++) {
        run_tick(tick, (const uint64_t[MS_TENANT_SLOTS]){0, LIMIT_BYTES});
    }
    cr_assert_eq(delays[1], 0);
    begin(2);
    for (unsigned tick = 0; tick < 2 * TICKS; tick++) {
        run_tick(tick, (const uint64_t[MS_TENANT_SLOTS]){0, LIMIT_BYTES / 2 / TICKS, 0});
    }
    cr_assert_eq(delays[1], 0);
    cr_assert(!pacer_has_rivals(&pacer, 1) && pacer_has_rivals(&pacer, 2));
    for (unsigned tick = 0; tick < PACER_ACTIVE_MS / TICK_MS; tick++) {
        run_tick(tick, (const uint64_t[MS_TENANT_SLOTS]){0, 0, 1});
    }
    cr_assert(pacer_has_rivals(&pacer, 1) && !pacer_has_rivals(&pacer, 2));
}
