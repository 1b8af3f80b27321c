/*
 * Injects random allocation failures into the Raft cores, and checks that a failed call changes
 * nothing and can be retried.
 *
 * The failures use a separate random generator, so they do not alter the other random choices of a
 * seed.
 */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/sim.h"
#include "tests/sim/wire.h"

/*
 * Maximum number of times that a call into the Raft core is retried after an allocation failure. A
 * real process would exit and restart instead of retrying.
 */
#define RETRIES_MAX 1000

void memory_draw(struct sim *sim)
{
    static const uint32_t choices[] = {0, 0, 0, 2, 20, 200};

    sim->memory_random = sim->seed ^ UINT64_C(0x6d656d6f7279);
    sim->profile.alloc_failure_permille = (uint32_t)
        choices[test_random_below(&sim->memory_random, sizeof(choices) / sizeof(choices[0]))];
    if (sim->profile.core_lease) {
        /*
         * Inject no allocation failures in a run with RAFT_READ_LEASE. That read mode needs
         * accurate clocks, and an allocation failure can make a node miss a tick.
         */
        sim->profile.alloc_failure_permille = 0;
    }
}

static void *failing_alloc(void *ctx, size_t len_bytes)
{
    struct sim_node *node = ctx;
    struct sim *sim = node->sim;

    if (sim->profile.alloc_failure_permille > 0 && !sim->healing &&
        test_random_below(&sim->memory_random, 1000) < sim->profile.alloc_failure_permille) {
        node->alloc_failures++;
        sim->totals->alloc_failures++;
        return NULL;
    }
    return wire_alloc.alloc(wire_alloc.ctx, len_bytes);
}

static void free_memory(void *ctx, void *memory)
{
    (void)ctx;
    wire_alloc.free(wire_alloc.ctx, memory);
}

struct raft_alloc memory_of(struct sim_node *node)
{
    return (struct raft_alloc){.alloc = failing_alloc, .free = free_memory, .ctx = node};
}

void memory_before(struct sim_node *node)
{
    if (node->sim->profile.alloc_failure_permille > 0 && node->raft != NULL) {
        raft_status(node->raft, &node->before);
        node->alloc_failures = 0;
    }
}

int memory_after(struct sim_node *node, const char *what, int rc)
{
    struct raft_status after;

    if (rc != MS_ENOMEM) {
        return rc;
    }
    if (node->alloc_failures == 0) {
        report_fail("memory", "node %lu: %s returned MS_ENOMEM although no allocation failed",
                    node->id, what);
    }
    if (node->raft != NULL) {
        raft_status(node->raft, &after);
        if (memcmp(&after, &node->before, sizeof(after)) != 0) {
            report_fail("memory",
                        "node %lu: %s changed the core's state despite returning MS_ENOMEM",
                        node->id, what);
        }
    }
    return rc;
}

bool memory_should_retry(const struct sim_node *node, int rc, size_t *tries)
{
    if (rc == MS_ENOMEM && ++*tries == RETRIES_MAX) {
        report_fail("memory", "node %lu: allocation still fails after %d attempts", node->id,
                    RETRIES_MAX);
    }
    return rc == MS_ENOMEM;
}
