/*
 * Simulates the lessors of three members that share a log. Each member applies the log and learns
 * of new leaders arbitrarily late, and restarts at random. Proposals and renewals arrive
 * arbitrarily late too, and a renewal can reach any member.
 */
#include <criterion/criterion.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "storaged/state_machine/lessor.h"
#include "tests/support/seed.h"

enum {
    MEMBERS = 3,
    LEASES = 3,
    PENDING = 4,
    STEPS = 3000,
    RUNS = 300,
    ENTRIES_MAX = 4 * STEPS
};
enum {
    EXTEND_MS = 300,
    ELECTION_INTERVAL_MS = 700
};

enum kind {
    NOTHING,
    GRANT,
    RENEW,
    CHECKPOINT,
    EXPIRE
};

struct entry {
    enum kind kind;
    raft_term term;
    struct lessor_due due; /* names the lease for every kind */
};

struct member {
    struct lessor *lessor;
    struct lease leases[LEASES]; /* ttl_s is 0 if the lease does not exist */
    raft_index applied;
    raft_term known_term;
};

struct renewal {
    uint64_t sent_ms;
    struct lessor_renewal read; /* term is 0 if the slot is free */
};

static struct world {
    uint64_t random;
    uint64_t now_ms;
    raft_term term;
    size_t leader;
    struct entry log[ENTRIES_MAX];
    raft_index last_index;
    struct lease leases[LEASES];  /* the state at last_index */
    uint64_t promised_ms[LEASES]; /* the lease must not expire before this time */
    struct member members[MEMBERS];
    struct entry proposals[PENDING];
    struct renewal renewals[PENDING];
    size_t renewals_in_memory;
} world;

static uint64_t below(uint64_t bound)
{
    return test_random_below(&world.random, bound);
}

static struct ms_instant now(void)
{
    return (struct ms_instant){.ns = world.now_ms * MS_CLOCK_NS_PER_MS};
}

static uint64_t ttl_s_of(uint64_t id)
{
    return 2 + 2 * id;
}

/* The rules of lease_commands.c and lease_revoke.c. Returns false if the entry has no effect. */
static bool execute(struct lease *leases, raft_index index)
{
    const struct entry *entry = &world.log[index];
    struct lease *lease = &leases[entry->due.id];
    const bool exists = lease->ttl_s != 0;
    const bool is_current = exists && lease->renewal_index == entry->due.renewal_index;

    if ((entry->kind == GRANT && !exists) || (entry->kind == RENEW && exists)) {
        *lease = (struct lease){
            .node.id = entry->due.id, .ttl_s = ttl_s_of(entry->due.id), .renewal_index = index};
    } else if (entry->kind == CHECKPOINT && is_current && entry->due.remaining_s <= lease->ttl_s) {
        lease->remaining_s = entry->due.remaining_s;
    } else if (entry->kind == EXPIRE && is_current) {
        lease->ttl_s = 0;
    } else {
        return false;
    }
    return true;
}

static void promise(uint64_t id, uint64_t sent_ms)
{
    world.promised_ms[id] = MAX(world.promised_ms[id], sent_ms + ttl_s_of(id) * 1000);
}

static bool commit(struct entry entry)
{
    bool has_effect;

    cr_assert_lt(world.last_index + 1, ENTRIES_MAX);
    entry.term = world.term;
    world.log[++world.last_index] = entry;
    has_effect = execute(world.leases, world.last_index);
    if (has_effect && entry.kind == EXPIRE) {
        cr_assert_geq(world.now_ms, world.promised_ms[entry.due.id], "a lease expired early");
    }
    return has_effect;
}

static void elect(void)
{
    world.term++;
    world.leader = below(MEMBERS);
    (void)commit((struct entry){.kind = NOTHING});
}

static void apply_up_to(struct member *member, raft_index index)
{
    while (member->applied < MIN(index, world.last_index)) {
        const struct entry *entry = &world.log[++member->applied];
        const struct lease *lease = &member->leases[entry->due.id];

        if (!execute(member->leases, member->applied)) {
            continue;
        }
        if (lease->ttl_s == 0) {
            lessor_remove(member->lessor, entry->due.id);
        } else {
            cr_assert_eq(lessor_update(member->lessor, lease, entry->term, now()), MS_OK);
        }
    }
}

static void learn_of_leader(struct member *member)
{
    const struct lessor_leader_change change = {.term = world.term, .extend_ms = EXTEND_MS};

    if (member->known_term != world.term) {
        member->known_term = world.term;
        lessor_change_leader(member->lessor, &change, now());
        if (member == &world.members[world.leader]) {
            lessor_promote(member->lessor, world.last_index, now());
        }
    }
}

static void restart(struct member *member)
{
    lessor_clear(member->lessor);
    member->known_term = 0;
    for (size_t id = 0; id < LEASES; id++) {
        if (member->leases[id].ttl_s != 0) {
            cr_assert_eq(lessor_update(member->lessor, &member->leases[id],
                                       world.log[member->applied].term, now()),
                         MS_OK);
        }
    }
}

/* Returns an entry of the kind NOTHING if no lease is due. */
static struct entry take_due(struct member *member)
{
    struct entry entry = {.kind = NOTHING};

    if (lessor_take_due(member->lessor, now(), &entry.due, 1) == 1) {
        entry.kind = entry.due.expired ? EXPIRE : CHECKPOINT;
    }
    return entry;
}

/* The linearizable read with which a renewal begins. Grants the lease if it does not exist. */
static void begin_renewal(struct member *member, struct renewal *renewal, uint64_t id)
{
    if (world.leases[id].ttl_s == 0) {
        (void)commit((struct entry){.kind = GRANT, .due.id = id});
        promise(id, world.now_ms);
        return;
    }
    apply_up_to(member, world.last_index);
    *renewal = (struct renewal){
        .sent_ms = world.now_ms,
        .read = {.id = id, .renewal_index = member->leases[id].renewal_index, .term = world.term}};
}

static void finish_renewal(struct member *member, struct renewal *renewal)
{
    const uint64_t id = renewal->read.id;

    if (lessor_renew(member->lessor, &renewal->read, now())) {
        world.renewals_in_memory++;
        promise(id, renewal->sent_ms);
        cr_assert(world.leases[id].ttl_s != 0 || world.promised_ms[id] <= world.now_ms,
                  "a lease was renewed after its expiry");
    } else if (commit((struct entry){.kind = RENEW, .due.id = id})) {
        promise(id, renewal->sent_ms);
    }
    renewal->read.term = 0;
}

/* On average, one in `calm` steps is an election or a restart. */
static void step(uint64_t calm)
{
    struct member *member = &world.members[below(2) == 0 ? world.leader : below(MEMBERS)];
    struct entry *proposal = &world.proposals[below(PENDING)];
    struct renewal *renewal = &world.renewals[below(PENDING)];
    const uint64_t action = below(8);

    if (below(calm) == 0) {
        below(2) == 0 ? elect() : restart(member);
    } else if (action == 0) {
        world.now_ms += below(600);
    } else if (action == 1) {
        apply_up_to(member, member->applied + 1 + below(8));
    } else if (action == 2 && (member == &world.members[world.leader] || below(8) == 0)) {
        learn_of_leader(member);
    } else if (action == 3) {
        *proposal = take_due(member);
    } else if (action == 4 && proposal->kind != NOTHING) {
        (void)commit(*proposal);
    } else if (action == 5) {
        begin_renewal(member, renewal, below(LEASES));
    } else if (action >= 6 && renewal->read.term != 0) {
        finish_renewal(member, renewal);
    }
}

/* Stops all renewals and keeps electing leaders. Every lease must end within twice its TTL. */
static void abandon_leases(void)
{
    const uint64_t end_ms = world.now_ms + 2 * ttl_s_of(LEASES - 1) * 1000;

    for (uint64_t tick = 0; world.now_ms < end_ms; tick++, world.now_ms += 100) {
        if (tick % (ELECTION_INTERVAL_MS / 100) == 0) {
            elect();
        }
        for (struct member *member = world.members; member < world.members + MEMBERS; member++) {
            struct entry entry;

            apply_up_to(member, world.last_index);
            learn_of_leader(member);
            while ((entry = take_due(member)).kind != NOTHING) {
                (void)commit(entry);
            }
        }
    }
    for (size_t id = 0; id < LEASES; id++) {
        cr_assert_eq(world.leases[id].ttl_s, 0, "an abandoned lease did not expire");
    }
}

Test(lessor_cluster, a_lease_expires_but_never_early)
{
    uint64_t seeds = test_seed("a_lease_expires_but_never_early");
    size_t renewals_in_memory = 0;

    for (size_t run = 0; run < RUNS; run++) {
        world = (struct world){.random = test_random(&seeds)};
        for (size_t i = 0; i < MEMBERS; i++) {
            cr_assert_eq(lessor_create(&world.members[i].lessor), MS_OK);
        }
        elect();
        for (size_t i = 0; i < STEPS; i++) {
            step(UINT64_C(20) << run % 5);
        }
        abandon_leases();
        renewals_in_memory += world.renewals_in_memory;
        for (size_t i = 0; i < MEMBERS; i++) {
            lessor_destroy(world.members[i].lessor);
        }
    }
    cr_assert_gt(renewals_in_memory, RUNS * 10);
}
