/*
 * Randomized test of a single node whose workers run and crash at random times.
 *
 * Two apids send commands while storaged writes and applies in small steps. storaged crashes before
 * or after acknowledging its work, and raftd is destroyed and recreated. The fake storaged checks
 * every message (see fake_store.h). At the end, all entries must be applied, and each apid's
 * commands must be in the log once and in order. A command is allowed to be missing only if raftd
 * crashed.
 */
#include <time.h>

#include "tests/unit/raftd/node/fixture.h"

#define STEPS 4000

static uint64_t state;

/* Returns a random number below n. xorshift64* gives the same sequence on every platform. */
static uint64_t choose(uint64_t n)
{
    state ^= state >> 12;
    state ^= state << 25;
    state ^= state >> 27;
    return (state * UINT64_C(0x2545F4914F6CDD1D)) % n;
}

static uint64_t seed(void)
{
    const char *given = getenv("MS_SEED");
    uint64_t value = given != NULL ? strtoull(given, NULL, 0) : (uint64_t)time(NULL);

    printf("MS_SEED=%ju\n", (uintmax_t)value);
    return value | 1;
}

static bool store_is_running(const struct world *world)
{
    return ms_link_is_open(&world->store.log);
}

static void kill_store(struct world *world)
{
    if (!store_is_running(world)) {
        return;
    }
    world_kill_store(world);
    ms_link_fini(&world->store.log);
    ms_link_fini(&world->store.apply);
    /*
     * Sometimes simulate a state machine that was rebuilt from the log. Its applied index can be
     * any index that is both durable and known to be committed.
     */
    if (choose(3) == 0) {
        raft_index commit = ms_status_page_commit(world->page);
        raft_index end = commit < world->store.last ? commit : world->store.last;

        if (end > world->store.applied && world->store.applied > 0) {
            world->store.applied += choose(end - world->store.applied + 1);
        }
    }
}

static void restart_raftd(struct world *world)
{
    raftd_node_destroy(world->node);
    world_create_node(world);
    world_link_api(world, 0);
    world_link_api(world, 1);
    /* storaged keeps running, and handles the messages that the old raftd had sent. */
    if (store_is_running(world)) {
        (void)store_write(&world->store, UINT32_MAX);
        (void)store_apply(&world->store, UINT32_MAX);
        world_start_store(world);
    }
}

static void step(struct world *world, bool raftd_dies)
{
    struct fake_store *store = &world->store;

    switch (choose(12)) {
    case 0:
    case 1:
    case 2:
        for (uint64_t i = choose(20); i > 0; i--) {
            (void)api_propose_sized(world, (uint32_t)choose(2), 49 + choose(6000));
        }
        break;
    case 3:
    case 4:
        if (store_is_running(world)) {
            (void)store_write(store, 1 + (uint32_t)choose(4));
        }
        break;
    case 5:
        if (store_is_running(world) && store->received_seq > 0) {
            store_send_durable(store);
        }
        break;
    case 6:
    case 7:
        if (store_is_running(world)) {
            (void)store_apply(&world->store, 1 + (uint32_t)choose(4));
        }
        break;
    case 8:
        if (store_is_running(world)) {
            store_send_done(store);
        }
        break;
    case 9:
        world_tick(world, 100);
        break;
    case 10:
        if (choose(10) == 0) {
            kill_store(world);
        }
        if (!store_is_running(world) && choose(2) == 0) {
            world_start_store(world);
        }
        break;
    default:
        if (choose(20) == 0 && raftd_dies) {
            restart_raftd(world);
        }
        break;
    }
    if (choose(4) != 0) {
        world_run_ok(world);
    }
}

/*
 * Runs until all work is done and checks the final invariants. Returns the number of commands in
 * the log.
 */
static uint64_t finish(struct world *world)
{
    struct fake_store *store = &world->store;
    uint64_t last_op[FIXTURE_APIS] = {0};
    uint64_t commands = 0;

    if (!store_is_running(world)) {
        world_start_store(world);
    }
    if (store->received_seq > 0) {
        store_send_durable(store);
    }
    store_send_done(store);
    world_settle(world);
    cr_assert_eq(world->reports, 0);
    cr_assert_eq(world_status(world).role, MS_RAFT_LEADER);
    cr_assert_eq(world_status(world).commit, store->last);
    cr_assert_eq(store->applied, store->last);
    for (raft_index i = 1; i <= store->last; i++) {
        uint64_t op = store_op(store, i);

        cr_assert(store_term(store, i) >= store_term(store, i - 1));
        if (op != 0) {
            uint32_t instance = store_instance(store, i);

            cr_assert(op > last_op[instance], "command %ju of apid %u is out of order",
                      (uintmax_t)op, instance);
            last_op[instance] = op;
            commands++;
        }
    }
    return commands;
}

static void run(uint64_t from, bool raftd_dies)
{
    struct world *world = world_create();
    uint64_t commands;

    state = from;
    world_create_node(world);
    world_start_store(world);
    world_link_api(world, 0);
    world_link_api(world, 1);
    for (unsigned i = 0; i < STEPS; i++) {
        step(world, raftd_dies);
    }
    commands = finish(world);
    cr_assert(commands > 0);
    if (!raftd_dies) {
        cr_assert_eq(commands, world->next_op - 1);
    }
    world_destroy(world);
}

Test(node_chaos, random_crashes_preserve_invariants)
{
    uint64_t first = seed();

    for (uint64_t i = 0; i < 6; i++) {
        run(first + 2 * i, true);
    }
}

Test(node_chaos, storaged_crashes_never_lose_or_duplicate_commands)
{
    uint64_t first = seed();

    for (uint64_t i = 0; i < 6; i++) {
        run(first + 2 * i, false);
    }
}
