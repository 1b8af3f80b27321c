/*
 * ages: never more than the truth, and not much less.
 */
#include "storaged/apply/ages.h"

#include <criterion/criterion.h>

#include "common/clock.h"

#define STEP_MS UINT64_C(100)

static struct ages ages;

static struct ms_instant at_ms(uint64_t ms)
{
    return (struct ms_instant){.ns = ms * MS_CLOCK_NS_PER_MS};
}

Test(ages, an_age_is_a_close_lower_bound_however_old)
{
    const raft_index last = 1000000;

    for (raft_index index = 1; index <= last; index++) {
        ages_note(&ages, index, at_ms(index * STEP_MS));
    }
    for (uint64_t back = 0; back < last; back += 1 + back / 10) {
        cr_assert_leq(ages_of_ms(&ages, last - back), back * STEP_MS);
        cr_assert_geq(ages_of_ms(&ages, last - back), back * STEP_MS * 9 / 10);
    }
    cr_assert_eq(ages_of_ms(&ages, last + 1), 0);
}

Test(ages, a_long_absence_counts_little_and_another_term_not_at_all)
{
    ages_lead(&ages, 1);
    ages_note(&ages, 5, at_ms(1000));
    ages_lead(&ages, 1);
    ages_note(&ages, 5, at_ms(90000));
    cr_assert_eq(ages_of_ms(&ages, 5), AGES_GAP_MS);
    ages_lead(&ages, 2);
    cr_assert_eq(ages_of_ms(&ages, 5), 0);
}
