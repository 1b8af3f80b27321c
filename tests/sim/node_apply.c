/*
 * Applies committed entries to the simulated state machine.
 *
 * A membership change takes three steps. The Raft core computes the new configuration. That
 * configuration is written to the log. When the write is durable, the state machine applies the
 * entry. A rebuild after a crash therefore finds a configuration for every applied change.
 */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/sim.h"
#include "tests/sim/wire.h"

static struct pending_conf *find_conf(struct sim_node *node, raft_index index)
{
    for (size_t i = 0; i < node->conf_count; i++) {
        if (node->confs[i].index == index) {
            return &node->confs[i];
        }
    }
    return NULL;
}

void node_conf_durable(struct sim_node *node, raft_index index)
{
    struct pending_conf *conf = find_conf(node, index);

    if (conf != NULL) {
        conf->durable = true;
        node->apply_blocked = false;
    }
}

static void drop_confs(struct sim_node *node)
{
    size_t applied_count = 0;

    while (applied_count < node->conf_count &&
           node->confs[applied_count].index <= node->machine.applied) {
        applied_count++;
    }
    node->conf_count -= applied_count;
    memmove(node->confs, node->confs + applied_count, node->conf_count * sizeof(node->confs[0]));
}

/*
 * Passes a committed configuration change to the core, and writes the resulting configuration to
 * the log.
 */
static void handle_conf_change(struct sim *sim, struct sim_node *node,
                               const struct raft_entry *entry)
{
    struct raft_conf_change change;
    struct raft_status before;
    struct pending_conf *conf;
    int rc;

    if (entry->index <= node->conf_seen) {
        return;
    }
    node->conf_seen = entry->index;
    drop_confs(node);
    if (node->conf_count == SIM_PENDING_CONFS_MAX) {
        report_fail("simulator", "too many pending configurations");
    }
    conf = &node->confs[node->conf_count];
    rc = raft_conf_change_decode(entry, &change);
    if (rc != MS_OK) {
        report_fail("entry-data", "entry %lu is not a valid configuration change", entry->index);
    }
    *conf = (struct pending_conf){.index = entry->index};
    raft_status(node->raft, &before);
    MEMORY_RETRY(node, rc, raft_apply_conf_change(node->raft, &change, &conf->conf));
    node_update_candidacy(node);
    node_refresh_status(sim, node);
    REPORT(node->id, rc == MS_OK ? "changes members" : "cannot change members", "",
           "index voters outgoing learners", entry->index, conf->conf.voters.count,
           conf->conf.voters_outgoing.count, conf->conf.learners.count);
    if (rc == MS_OK) {
        sim->totals->changes++;
        node->conf_count++;
        journal_write_conf(&node->journal, entry->index, &conf->conf);
        node_write_more(sim, node);
        members_changed(sim, node, entry->index, &before.conf, &conf->conf);
    } else if (rc != MS_EINVAL) {
        report_fail("change", "node %lu: %s", node->id, ms_status_text(rc));
    }
}

void node_want_snapshot(struct sim *sim, struct sim_node *node)
{
    if (!node->snapshot_scheduled) {
        node->snapshot_scheduled = true;
        sim_schedule(sim, sim_between(sim, SIM_MS, 20 * SIM_MS), EVENT_SNAPSHOT, node->id,
                     node->storage_generation, NULL);
    }
}

static void apply_one(struct sim *sim, struct sim_node *node, const struct raft_entry *entry)
{
    struct machine *machine = &node->machine;
    struct machine_command command = {0};
    struct machine_result result = {0};

    if (entry->index != machine->applied + 1) {
        report_fail("apply-order", "node %lu gets entry %lu after %lu", node->id, entry->index,
                    machine->applied);
    }
    if (entry->type == RAFT_ENTRY_NORMAL) {
        machine_apply(machine, entry, &command, &result);
    } else {
        const struct pending_conf *conf = find_conf(node, entry->index);

        machine->applied = entry->index;
        machine->applied_term = entry->term;
        if (conf != NULL) {
            machine->conf = conf->conf;
        }
    }
    check_applied(sim, node, entry);
    clients_applied(sim, node, &command, &result);
    if (machine->applied - node->disk.snapshot.applied >= sim->profile.snapshot_entries) {
        node_want_snapshot(sim, node);
    }
}

/* Returns true if the entry can be applied now, or false if it must wait for a disk write. */
static bool may_apply(struct sim_node *node, const struct raft_entry *entry)
{
    const struct pending_conf *conf;

    if (entry->type == RAFT_ENTRY_NORMAL || entry->index <= node->machine.applied) {
        return true;
    }
    conf = find_conf(node, entry->index);
    if (conf == NULL) {
        /*
         * No configuration write is pending for this membership change. If the change's index is
         * above snapshot_seen, the reason is that the change was invalid, and its entry can be
         * applied now. Otherwise the reason is that a received snapshot already includes the
         * change, and the entry must wait until that snapshot is durable.
         */
        return entry->index > node->snapshot_seen;
    }
    return conf->durable;
}

/*
 * Applies up to `budget` entries of a MsgStorageApply. Returns true if all of its entries have been
 * processed.
 */
static bool apply_some(struct sim *sim, struct sim_node *node, struct apply_item *item,
                       size_t budget)
{
    const struct raft_slice *entries = &item->message.entries;

    while (item->done < entries->count) {
        const struct raft_entry *entry = &entries->entries[item->done];

        if (entry->type != RAFT_ENTRY_NORMAL) {
            handle_conf_change(sim, node, entry);
        }
        if (!may_apply(node, entry)) {
            node->apply_blocked = true;
            return false;
        }
        if (budget == 0) {
            return false;
        }
        if (entry->index > node->machine.applied) {
            /*
             * Apply only entries above the applied index. The state machine already got the others,
             * from a snapshot or from the previous raftd.
             */
            apply_one(sim, node, entry);
            budget--;
        }
        item->done++;
    }
    return true;
}

void node_apply_more(struct sim *sim, struct sim_node *node)
{
    if (node->raft == NULL || !node->storage_up || node->apply_scheduled || node->apply_blocked ||
        STAILQ_EMPTY(&node->applying)) {
        return;
    }
    node->apply_scheduled = true;
    sim_schedule(sim, sim_between(sim, 10, 300), EVENT_APPLY, node->id, node->storage_generation,
                 NULL);
}

void node_apply(struct sim *sim, struct sim_node *node)
{
    struct apply_item *item = STAILQ_FIRST(&node->applying);

    node->apply_scheduled = false;
    if (item == NULL || !apply_some(sim, node, item, 1 + (size_t)sim_below(sim, 8))) {
        node_touch(sim, node);
        return;
    }
    STAILQ_REMOVE_HEAD(&node->applying, next);
    node_deliver(sim, node, &item->message);
    raft_message_release(&wire_alloc, &item->message);
    free(item);
    node_touch(sim, node);
}

void node_apply_leftovers(struct sim *sim, struct sim_node *node)
{
    struct apply_item *item = STAILQ_FIRST(&node->applying);
    uint64_t budget = sim_below(sim, 6);

    /*
     * After raftd crashes, storaged can still apply the entries that it has already received. Stop
     * at the next membership change, because raftd had not yet sent that change or any later entry.
     */
    while (node->storage_up && item != NULL && item->done < item->message.entries.count &&
           budget > 0) {
        const struct raft_entry *entry = &item->message.entries.entries[item->done];

        if (entry->type != RAFT_ENTRY_NORMAL) {
            return;
        }
        if (entry->index > node->machine.applied) {
            apply_one(sim, node, entry);
        }
        item->done++;
        budget--;
    }
}

void node_take_snapshot(struct sim *sim, struct sim_node *node)
{
    raft_index keep_after = node->machine.applied;
    uint64_t kept = sim_below(sim, sim->profile.snapshot_entries + 1);

    node->snapshot_scheduled = false;
    keep_after -= kept < keep_after ? kept : keep_after;
    if (keep_after < node->disk.log.base_index) {
        keep_after = node->disk.log.base_index;
    }
    disk_snapshot(&node->disk, &node->machine, keep_after);
    REPORT(node->id, "snapshot", "", "index first", node->machine.applied,
           node->disk.log.base_index + 1);
    if (node->raft != NULL) {
        entry_log_compact(&node->store,
                          keep_after < node->basic.applied ? keep_after : node->basic.applied);
    }
}
