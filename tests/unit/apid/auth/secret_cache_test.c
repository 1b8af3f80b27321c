/*
 * Tests how many secrets the cache keeps when they are used in turn.
 */
#include "apid/auth/secret_cache.h"

#include <criterion/criterion.h>

/* Uses `count` secrets in turn, several times, and returns the misses of the last turn. */
static uint32_t count_misses(uint32_t count, size_t extra_entries)
{
    struct secret_cache cache;
    uint32_t misses = 0;

    cr_assert_geq(sodium_init(), 0);
    secret_cache_init(&cache);
    for (int turn = 0; turn < 4; turn++) {
        misses = 0;
        for (uint32_t user = 1; user <= count; user++) {
            const struct token_claims *found = secret_cache_find(&cache, &user, sizeof(user));

            if (found == NULL) {
                misses++;
                secret_cache_add(&cache, &user, sizeof(user), &(struct token_claims){.user = user},
                                 extra_entries);
            } else if (found->user != user) {
                cr_assert_fail("the secret of %u has the claims of %u", user, found->user);
            }
        }
    }
    cr_assert_leq(cache.count, SECRET_CACHE_ENTRIES + extra_entries);
    secret_cache_fini(&cache);
    return misses;
}

Test(secret_cache, every_user_keeps_a_secret)
{
    cr_assert_eq(count_misses(50000, 50000), 0);
}

Test(secret_cache, a_few_secrets_too_many_cause_few_misses)
{
    const uint32_t misses = count_misses(SECRET_CACHE_ENTRIES + SECRET_CACHE_ENTRIES / 20, 0);

    cr_assert(misses > 0 && misses < SECRET_CACHE_ENTRIES / 7, "%u", misses);
}
