/*
 * Tests the lease timers (the lessor) with a simulated clock.
 */
#include "storaged/state_machine/lessor.h"

#include <criterion/criterion.h>

#include "tests/support/seed.h"

#define MAX 64

static raft_term term = 1;
static raft_index last_index;

static struct ms_instant at_ms(uint64_t ms)
{
    return (struct ms_instant){1000 + ms * UINT64_C(1000000)};
}

static void update(struct lessor *lessor, struct lease lease, uint64_t now_ms)
{
    last_index = lease.renewal_index;
    cr_assert_eq(lessor_update(lessor, &lease, term, at_ms(now_ms)), MS_OK);
}

static struct lease lease_of(uint64_t id, uint64_t ttl_s, raft_index renewal_index)
{
    return (struct lease){.node = {.id = id}, .ttl_s = ttl_s, .renewal_index = renewal_index};
}

/* Makes the lessor's node the leader of a new term. */
static void take_over(struct lessor *lessor, uint64_t extend_ms, uint64_t paused_ms,
                      uint64_t now_ms)
{
    const struct lessor_leader_change change = {
        .term = ++term, .extend_ms = extend_ms, .paused_ms = paused_ms};

    lessor_change_leader(lessor, &change, at_ms(now_ms));
    lessor_promote(lessor, last_index, at_ms(now_ms));
}

static struct lessor *create_primary(uint64_t now_ms)
{
    struct lessor *lessor = NULL;

    cr_assert_eq(lessor_create(&lessor), MS_OK);
    take_over(lessor, 0, 0, now_ms);
    return lessor;
}

static void expect_nothing(struct lessor *lessor, uint64_t now_ms)
{
    struct lessor_due due[MAX];

    cr_assert_eq(lessor_take_due(lessor, at_ms(now_ms), due, MAX), 0, "at %llu ms",
                 (unsigned long long)now_ms);
}

static void expect_expired(struct lessor *lessor, uint64_t now_ms, uint64_t id,
                           raft_index renewal_index)
{
    struct lessor_due due[MAX];

    cr_assert_eq(lessor_take_due(lessor, at_ms(now_ms), due, MAX), 1);
    cr_assert_eq(due[0].id, id);
    cr_assert_eq(due[0].renewal_index, renewal_index);
    cr_assert(due[0].expired);
}

static void expect_remaining(const struct lessor *lessor, uint64_t now_ms, uint64_t id,
                             uint64_t wanted_ms)
{
    uint64_t left_ms = 0;

    cr_assert(lessor_remaining_ms(lessor, id, at_ms(now_ms), &left_ms));
    cr_assert_eq(left_ms, wanted_ms);
}

Test(lessor, an_expired_lease_is_reported_until_removed)
{
    struct lessor *lessor = create_primary(0);
    uint64_t left_ms;

    update(lessor, lease_of(1, 10, 5), 0);
    expect_remaining(lessor, 4000, 1, 6000);
    expect_nothing(lessor, 9999);
    expect_expired(lessor, 10000, 1, 5);
    expect_remaining(lessor, 10001, 1, 0);
    expect_nothing(lessor, 10000 + LESSOR_RETRY_MS - 1);
    expect_expired(lessor, 10000 + LESSOR_RETRY_MS, 1, 5);
    lessor_remove(lessor, 1);
    lessor_remove(lessor, 1);
    expect_nothing(lessor, 1000000);
    cr_assert(!lessor_remaining_ms(lessor, 1, at_ms(0), &left_ms));
    lessor_destroy(lessor);
}

Test(lessor, a_renewal_restarts_the_timer)
{
    struct lessor *lessor = create_primary(0);

    update(lessor, lease_of(1, 10, 5), 0);
    update(lessor, lease_of(1, 10, 8), 9000);
    expect_nothing(lessor, 18999);
    expect_expired(lessor, 19000, 1, 8);
    /* A renewal restarts the timer even after the lease was reported as expired. */
    update(lessor, lease_of(1, 10, 9), 19500);
    expect_nothing(lessor, 29499);
    expect_expired(lessor, 29500, 1, 9);
    lessor_destroy(lessor);
}

Test(lessor, only_the_primary_reports_due_leases)
{
    struct lessor *lessor = NULL;

    cr_assert_eq(lessor_create(&lessor), MS_OK);
    update(lessor, lease_of(1, 10, 5), 0);
    expect_nothing(lessor, 20000);
    expect_remaining(lessor, 3000, 1, 7000);
    /* A new leader restarts the lease's timer with the full TTL, plus the given extension. */
    take_over(lessor, 1500, 0, 20000);
    cr_assert(lessor_is_primary(lessor));
    expect_remaining(lessor, 31499, 1, 1);
    expect_expired(lessor, 31500, 1, 5);
    lessor_demote(lessor);
    expect_nothing(lessor, 99000);
    lessor_destroy(lessor);
}

Test(lessor, long_leases_are_checkpointed)
{
    const uint64_t interval_ms = LESSOR_CHECKPOINT_S * 1000;
    struct lessor *lessor = create_primary(0);
    struct lessor_due due[MAX];
    struct lease lease = lease_of(1, 1000, 5);

    update(lessor, lease, 0);
    update(lessor, lease_of(2, LESSOR_CHECKPOINT_S, 6), 0);
    lessor_remove(lessor, 2);
    expect_nothing(lessor, interval_ms - 1);
    cr_assert_eq(lessor_take_due(lessor, at_ms(interval_ms), due, MAX), 1);
    cr_assert(!due[0].expired);
    cr_assert_eq(due[0].remaining_s, 700);
    cr_assert_eq(due[0].renewal_index, 5);
    /* Applying the lease checkpoint does not change the leader's timer for the lease. */
    lease.remaining_s = 700;
    update(lessor, lease, interval_ms + 5000);
    expect_remaining(lessor, interval_ms + 5000, 1, 695000);
    /* After a leader change, the lease's timer continues instead of restarting. */
    lessor_demote(lessor);
    take_over(lessor, 0, 0, 400000);
    expect_remaining(lessor, 400000, 1, 600000);
    /* A renewal clears the lease's checkpointed remaining time. */
    update(lessor, lease_of(1, 1000, 9), 500000);
    expect_remaining(lessor, 500000, 1, 1000000);
    lessor_destroy(lessor);
}

Test(lessor, a_follower_adopts_checkpoints)
{
    struct lessor *lessor = NULL;
    struct lease lease = lease_of(1, 1000, 5);

    cr_assert_eq(lessor_create(&lessor), MS_OK);
    update(lessor, lease, 0);
    lease.remaining_s = 100;
    update(lessor, lease, 50000);
    expect_remaining(lessor, 50000, 1, 100000);
    lessor_destroy(lessor);
}

/*
 * A lease checkpoint records the lease's remaining time in the log. That time must exclude the
 * extension that a new leader adds to each lease. With the extension, the time could exceed the
 * TTL, and such a checkpoint is ignored.
 */
Test(lessor, a_checkpoint_never_exceeds_the_ttl)
{
    struct lessor *lessor = create_primary(0);
    struct lessor_due due[MAX];

    update(lessor, lease_of(1, 400, 5), 0);
    take_over(lessor, 1000000, 0, 0);
    cr_assert_eq(lessor_take_due(lessor, at_ms(LESSOR_CHECKPOINT_S * 1000), due, MAX), 1);
    cr_assert_eq(due[0].remaining_s, 400 - LESSOR_CHECKPOINT_S);
    lessor_destroy(lessor);
}

Test(lessor, leader_changes_restart_a_timer_once_per_renewal)
{
    struct lessor *lessor = create_primary(0);

    update(lessor, lease_of(1, 10, 5), 0);
    take_over(lessor, 1000, 0, 9000);
    expect_remaining(lessor, 9000, 1, 11000);
    take_over(lessor, 1000, 0, 12000);
    expect_remaining(lessor, 12000, 1, 8000);
    /* The cluster has no leader for 60 seconds. That time must not count against the lease. */
    take_over(lessor, 1000, 60000, 73000);
    expect_remaining(lessor, 73000, 1, 7000);
    update(lessor, lease_of(1, 10, 6), 74000);
    for (uint64_t now_ms = 80000; now_ms <= 91000; now_ms += 100) {
        take_over(lessor, 1000, 0, now_ms);
        expect_remaining(lessor, now_ms, 1, 91000 - now_ms);
    }
    expect_expired(lessor, 91000, 1, 6);
    lessor_destroy(lessor);
}

/*
 * A lease must expire even if the leader keeps restarting. After each restart, the leader knows the
 * lease's remaining time only from the latest checkpoint.
 */
Test(lessor, checkpoints_let_a_lease_expire_under_leaders_that_restart)
{
    struct lessor *lessor = create_primary(0);
    struct lease lease = lease_of(1, 10, 5);
    struct lessor_due due[MAX] = {{.expired = false}};
    uint64_t now_ms = 0;

    while (!due[0].expired) {
        cr_assert_lt(now_ms, 15000);
        lessor_clear(lessor);
        update(lessor, lease, now_ms);
        take_over(lessor, 1000, 0, now_ms);
        now_ms += 1200;
        cr_assert_eq(lessor_take_due(lessor, at_ms(now_ms), due, MAX), 1);
        lease.remaining_s = due[0].remaining_s;
    }
    cr_assert_geq(now_ms, 10000);
    lessor_destroy(lessor);
}

Test(lessor, due_leases_are_returned_in_bounded_batches)
{
    struct lessor *lessor = create_primary(0);
    struct lessor_due due[MAX];

    for (uint64_t id = 1; id <= 100; id++) {
        update(lessor, lease_of(id, 1 + id % 7, id), 0);
    }
    cr_assert_eq(lessor_take_due(lessor, at_ms(10000), due, MAX), MAX);
    cr_assert_eq(lessor_take_due(lessor, at_ms(10000), due, MAX), 100 - MAX);
    cr_assert_eq(lessor_take_due(lessor, at_ms(10000), due, MAX), 0);
    lessor_clear(lessor);
    cr_assert(!lessor_is_primary(lessor));
    lessor_destroy(lessor);
}

/* Compares the lessor with a simple array of deadlines. */
Test(lessor, random_leases_expire_as_in_the_model)
{
    uint64_t random = test_seed("random_leases_expire_as_in_the_model");
    struct lessor *lessor = create_primary(0);
    struct {
        uint64_t end_ms; /* Time at which the lease expires, or 0 if the lease does not exist. */
        raft_index renewal_index;
    } model[50] = {{0}};
    uint64_t now_ms = 0;

    for (raft_index index = 1; index <= 20000; index++) {
        uint64_t id = 1 + test_random_below(&random, 49);
        struct lessor_due due[MAX];
        size_t count;

        switch (test_random_below(&random, 4)) {
        case 0:
            lessor_remove(lessor, id);
            model[id].end_ms = 0;
            break;
        case 1:
            now_ms += test_random_below(&random, 700);
            break;
        default:
            model[id].renewal_index = index;
            model[id].end_ms = now_ms + 1000 * (1 + index % 20);
            update(lessor, lease_of(id, 1 + index % 20, index), now_ms);
            break;
        }
        count = lessor_take_due(lessor, at_ms(now_ms), due, MAX);
        for (size_t i = 0; i < count; i++) {
            cr_assert(due[i].expired);
            cr_assert(model[due[i].id].end_ms != 0 && model[due[i].id].end_ms <= now_ms);
            cr_assert_eq(model[due[i].id].renewal_index, due[i].renewal_index);
            lessor_remove(lessor, due[i].id);
            model[due[i].id].end_ms = 0;
        }
        for (uint64_t k = 1; k < 50; k++) {
            uint64_t left_ms = 0;
            bool known = lessor_remaining_ms(lessor, k, at_ms(now_ms), &left_ms);

            cr_assert_eq(known, model[k].end_ms != 0);
            cr_assert(!known || left_ms == model[k].end_ms - now_ms);
        }
    }
    lessor_destroy(lessor);
}
