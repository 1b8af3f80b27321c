/*
 * Tests the apply_times module, which reports how long ago each log index was applied. A reported
 * age must be close to the true age and must never exceed it.
 */
#include "storaged/state_machine/apply_times.h"

#include <criterion/criterion.h>

#include "common/base/clock.h"

#define STEP_MS UINT64_C(100)
#define LEASE   7

static struct apply_times apply_times;

static struct ms_instant at_ms(uint64_t ms)
{
    return (struct ms_instant){.ns = ms * MS_CLOCK_NS_PER_MS};
}

Test(apply_times, an_age_is_always_a_close_lower_bound)
{
    const raft_index last = 1000000;

    for (raft_index index = 1; index <= last; index++) {
        apply_times_record(&apply_times, index, at_ms(index * STEP_MS));
    }
    for (uint64_t back = 0; back < last; back += 1 + back / 10) {
        cr_assert_leq(apply_times_age_ms(&apply_times, LEASE, last - back), back * STEP_MS);
        cr_assert_geq(apply_times_age_ms(&apply_times, LEASE, last - back),
                      back * STEP_MS * 9 / 10);
    }
    cr_assert_eq(apply_times_age_ms(&apply_times, LEASE, last + 1), 0);
}

Test(apply_times, downtime_is_capped_and_a_new_term_resets_samples)
{
    apply_times_set_term(&apply_times, 1);
    apply_times_record(&apply_times, 5, at_ms(1000));
    apply_times_set_term(&apply_times, 1);
    apply_times_record(&apply_times, 5, at_ms(90000));
    cr_assert_eq(apply_times_age_ms(&apply_times, LEASE, 5), APPLY_TIMES_GAP_MAX_MS);
    apply_times_set_term(&apply_times, 2);
    cr_assert_eq(apply_times_age_ms(&apply_times, LEASE, 5), 0);
}

Test(apply_times, a_renewal_in_memory_resets_the_age_of_its_lease)
{
    for (uint64_t ms = 0; ms <= 9000; ms += STEP_MS) {
        apply_times_record(&apply_times, 5, at_ms(ms));
        if (ms == 4000) {
            apply_times_record_renewal(&apply_times, LEASE);
            cr_assert_eq(apply_times_age_ms(&apply_times, LEASE, 5), 0);
        }
    }
    cr_assert_eq(apply_times_age_ms(&apply_times, LEASE, 5), 5000 - APPLY_TIMES_GAP_MAX_MS);
    cr_assert_geq(apply_times_age_ms(&apply_times, LEASE + 1, 5), 8000);
}
