/*
 * Corrupts the logs of simulated nodes, and records the loss as storaged's recovery does.
 *
 * Corruption can hit any number of nodes at any time, and must never break safety, whether its
 * extent is known or not. Release 0.3.0 records an invalid last write without an end. That is safe
 * only while an intact copy of each entry remains, so such a loss is limited to a minority of a
 * fixed membership. A torn write looks the same but loses nothing, so it can hit all nodes.
 */
#include <sys/param.h>

#include "tests/sim/sim.h"

void corruption_draw(struct sim *sim)
{
    sim->corruption_random = sim->seed ^ UINT64_C(0x64616d616765);
    /* This leaves the regression seeds for other bugs (main.c) without corruption. */
    sim->profile.corrupts_logs = sim->seed % 5 == 4;
}

static uint64_t draw(struct sim *sim, uint64_t n)
{
    return test_random_below(&sim->corruption_random, n);
}

/* Counts the nodes whose logs await a repair, except for `skipped`, which may be NULL. */
static size_t count_pending(const struct sim *sim, const struct sim_node *skipped)
{
    size_t count = 0;

    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        const struct sim_node *node = &sim->nodes[i];

        count += node->exists && node != skipped && ms_log_loss_is_pending(&node->disk.loss);
    }
    return count;
}

static struct ms_log_position end_of(const struct disk *disk)
{
    struct ms_log_position end = {.index = entry_log_last(&disk->log)};

    (void)entry_log_term(&disk->log, end.index, &end.term);
    return end;
}

/* Erases the last few entries, or any number of them, but none up to index `kept`. */
static void erase(struct sim *sim, struct sim_node *node, raft_index kept)
{
    const struct ms_log_position end = end_of(&node->disk);
    const uint64_t erasable = end.index - MIN(end.index, MAX(kept, node->disk.snapshot.applied));
    const uint64_t count = 1 + draw(sim, draw(sim, 2) == 0 ? 3 : erasable + 1);

    node->erased.term = MAX(node->erased.term, end.term);
    node->erased.index = MAX(node->erased.index, end.index);
    disk_erase_after(&node->disk, end.index - MIN(count, erasable));
}

void corruption_inject(struct sim *sim, struct sim_node *node)
{
    struct ms_log_loss *loss = &node->disk.loss;
    bool is_minority;

    if (!sim->profile.corrupts_logs || draw(sim, 2) == 0) {
        return;
    }
    is_minority = 2 * (count_pending(sim, node) + 1) < sim->profile.nodes;
    if (draw(sim, 2) == 0 && (is_minority || draw(sim, 16) == 0)) {
        loss->end = ms_log_position_max(loss->end, end_of(&node->disk));
        erase(sim, node, 0);
    } else if (draw(sim, 2) == 0 && (is_minority || draw(sim, 16) == 0)) {
        loss->uncertain_term = node->disk.hard.term;
        /* The mark is synced with the first term, so it always covers the bootstrap entries. */
        erase(sim, node, sim->profile.nodes);
        loss->end = ms_log_position_max(loss->end, end_of(&node->disk));
    } else {
        loss->uncertain_term = node->disk.hard.term;
        if (is_minority && !sim->profile.changes_members) {
            erase(sim, node, sim->profile.nodes);
        }
    }
    sim->totals->corrupt_logs++;
    REPORT(node->id, "log corrupt", "", "last lost_term lost_index uncertain_term",
           entry_log_last(&node->disk.log), loss->end.term, loss->end.index, loss->uncertain_term);
}

void corruption_record_repair(struct sim *sim, struct sim_node *node)
{
    if (ms_log_loss_is_pending(&node->disk.loss) && !node->basic.is_repairing &&
        STAILQ_EMPTY(&node->journal.writes)) {
        REPORT(node->id, "log repaired", "", "last", entry_log_last(&node->disk.log));
        node->disk.loss = (struct ms_log_loss){0};
        sim->totals->repaired_logs++;
    }
}

bool corruption_exceeds_minority(const struct sim *sim)
{
    bool has_known_loss = false;

    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        has_known_loss |= sim->nodes[i].exists && sim->nodes[i].disk.loss.end.index != 0;
    }
    /* After membership changes, even one node may be half of the voters. */
    return has_known_loss &&
           (sim->profile.changes_members || 2 * count_pending(sim, NULL) >= sim->profile.nodes);
}
