/*
 * Simulated clients that read and write at random nodes and record a history.
 *
 * A client runs one operation at a time. After a timeout it retries the operation, possibly at
 * another node, or abandons it. The outcome of an abandoned write is recorded as unknown.
 */
#include <stdlib.h>

#include "tests/sim/sim.h"
#include "tests/sim/wire.h"

enum client_state {
    CLIENT_IDLE,
    CLIENT_WRITING,
    CLIENT_AWAITING_INDEX, /* Waiting for a read index. */
    CLIENT_AWAITING_APPLY, /* Waiting for the state machine to reach the read index. */
};

struct sim_client {
    enum client_state state;
    node_id node;  /* The node that the client is connected to. */
    uint64_t wait; /* Number of the current timer. Events from older timers are ignored. */
    uint64_t attempts;
    bool accepted; /* True if any node has accepted the client's current proposal. */
    struct machine_command command;
    struct lin_operation operation;
    raft_index floor; /* The cluster's commit index when the client's current read began. */
    raft_index read_index;
    struct raft_read_id read;
    /*
     * The last revision that the client saw on any key. The client uses it to build preconditions
     * that have a chance of being true.
     */
    uint64_t last_revision;
};

struct cluster_clients {
    struct sim_client clients[MACHINE_SESSIONS_MAX];
    struct lin_operation *history;
    size_t count;
    size_t capacity;
    uint64_t last_value;
};

static void wake_after(struct sim *sim, size_t number, uint64_t delay_us)
{
    struct sim_client *client = &sim->clients->clients[number];

    client->wait++;
    sim_schedule(sim, delay_us, EVENT_CLIENT, number, client->wait, NULL);
}

void clients_create(struct sim *sim)
{
    sim->clients = report_calloc(1, sizeof(*sim->clients));
    for (size_t i = 0; i < sim->profile.clients; i++) {
        sim->clients->clients[i].command.client_id = i;
        wake_after(sim, i, sim_below(sim, sim->profile.think_us + 1));
    }
}

void clients_destroy(struct sim *sim)
{
    free(sim->clients->history);
    free(sim->clients);
    sim->clients = NULL;
}

/* ---- the history ---- */

static void record(struct sim *sim, struct sim_client *client, enum lin_outcome outcome)
{
    struct cluster_clients *clients = sim->clients;

    client->operation.outcome = outcome;
    client->operation.returned = sim->now;
    if (clients->count == clients->capacity) {
        clients->capacity = clients->capacity == 0 ? 256 : 2 * clients->capacity;
        clients->history =
            report_realloc(clients->history, clients->capacity * sizeof(*clients->history));
    }
    clients->history[clients->count++] = client->operation;
}

static void finish(struct sim *sim, struct sim_client *client)
{
    client->state = CLIENT_IDLE;
    wake_after(sim, client->command.client_id, sim_below(sim, sim->profile.think_us + 1));
}

static void give_up(struct sim *sim, struct sim_client *client)
{
    REPORT(client->node, "client gives up", "", "client seq", client->command.client_id,
           client->command.seq);
    if (client->state == CLIENT_WRITING && client->accepted) {
        record(sim, client, LIN_UNKNOWN);
    }
    finish(sim, client);
}

void clients_check_history(struct sim *sim)
{
    struct lin_report *report = report_calloc(1, sizeof(*report));
    int rc;

    for (size_t i = 0; i < sim->profile.clients; i++) {
        struct sim_client *client = &sim->clients->clients[i];

        if (client->state == CLIENT_WRITING && client->accepted) {
            record(sim, client, LIN_UNKNOWN);
        }
    }
    rc = linearizability_check(sim->clients->history, sim->clients->count, NULL, report);
    if (rc != MS_OK || report->result == LIN_VIOLATED) {
        report_fail("linearizability", "%s\n%s", ms_status_text(rc), report->text);
    }
    sim->totals->operations += sim->clients->count;
    sim->totals->histories++;
    sim->totals->undecided += report->result == LIN_UNDECIDED;
    free(report);
}

/* ---- sending ---- */

static void propose(struct sim *sim, struct sim_client *client)
{
    struct sim_node *node = sim_node(sim, client->node);
    struct raft_entry entry = {
        .type = RAFT_ENTRY_NORMAL, .data = &client->command, .len_bytes = sizeof(client->command)};
    struct raft_slice copy;
    int rc;

    if (node->raft == NULL || node->paused_until > sim->now) {
        return;
    }
    copy = wire_copy_entries(&entry, 1);
    rc = MEMORY_TRY(node, raft_propose(node->raft, copy.entries, copy.count));
    raft_slice_release(&copy);
    REPORT(node->id, rc == MS_OK ? "proposes" : "rejects", "", "client seq key kind",
           client->command.client_id, client->command.seq, client->command.key,
           client->command.kind);
    if (rc == MS_OK) {
        client->accepted = true;
    } else if (rc != MS_EDROPPED && rc != MS_EFULL && rc != MS_ENOMEM) {
        report_fail("propose", "node %lu: %s", node->id, ms_status_text(rc));
    }
    node_refresh_status(sim, node);
    node_touch(sim, node);
}

static void complete_read(struct sim *sim, struct sim_client *client)
{
    struct sim_node *node = sim_node(sim, client->node);
    const struct machine_cell *cell = &node->machine.cells[client->operation.key];

    if (node->machine.applied < client->read_index) {
        client->state = CLIENT_AWAITING_APPLY;
        return;
    }
    REPORT(node->id, "reads", "", "client key value applied", client->command.client_id,
           client->operation.key, cell->value, node->machine.applied);
    client->operation.value = cell->value;
    client->operation.revision = cell->revision;
    client->last_revision = cell->revision;
    record(sim, client, cell->revision == 0 ? LIN_ABSENT : LIN_DONE);
    finish(sim, client);
}

static void start_read(struct sim *sim, struct sim_client *client)
{
    struct sim_node *node = sim_node(sim, client->node);

    if (node->raft == NULL || node->paused_until > sim->now) {
        return;
    }
    if (sim->profile.lease && node->lease_until > node_clock(sim, node)) {
        client->read_index = node->basic.commit;
        check_read(node, client->read_index, client->floor, true);
        sim->totals->lease_reads++;
        complete_read(sim, client);
        return;
    }
    client->read =
        (struct raft_read_id){.client_id = node->read_client_id, .seq = ++node->read_seq};
    if (MEMORY_TRY(node, raft_read_index(node->raft, client->read)) == MS_OK) {
        REPORT(node->id, "asks for a read index", "", "client seq floor", client->command.client_id,
               client->read.seq, client->floor);
    }
    node_refresh_status(sim, node);
    node_touch(sim, node);
}

/* ---- choosing ---- */

static void choose_write(struct sim *sim, struct sim_client *client)
{
    struct machine_command *command = &client->command;

    client->state = CLIENT_WRITING;
    client->accepted = false;
    command->seq++;
    command->ack = command->seq;
    command->key = sim_below(sim, sim->profile.keys);
    command->kind = sim_chance(sim, 250) ? LIN_DELETE : LIN_PUT;
    command->condition = sim_chance(sim, 500) ? LIN_ALWAYS : (uint32_t)sim_below(sim, 4);
    command->expected = 0;
    if (command->condition == LIN_IF_REVISION) {
        command->expected = client->last_revision != 0 ? client->last_revision : 1;
    }
    if (command->kind == LIN_DELETE && command->condition == LIN_IF_ABSENT) {
        /* Real clients never send a delete that requires the key to be absent. */
        command->condition = LIN_ALWAYS;
    }
    command->value = command->kind == LIN_PUT ? ++sim->clients->last_value : 0;
    client->operation = (struct lin_operation){.kind = (enum lin_kind)command->kind,
                                               .condition = (enum lin_condition)command->condition,
                                               .key = command->key,
                                               .value = command->value,
                                               .expected = command->expected};
}

static void choose(struct sim *sim, struct sim_client *client)
{
    client->node = sim_any_node(sim)->id;
    client->attempts = 0;
    if (sim_chance(sim, 450)) {
        client->state = CLIENT_AWAITING_INDEX;
        /* Clear the read id, so that late responses to earlier reads are ignored. */
        client->read = (struct raft_read_id){0};
        client->floor = sim->commit;
        client->operation =
            (struct lin_operation){.kind = LIN_GET, .key = sim_below(sim, sim->profile.keys)};
    } else {
        choose_write(sim, client);
    }
    client->operation.invoked = sim->now;
    client->operation.client = client->command.client_id;
    client->operation.tag = sim->step;
}

void clients_wake(struct sim *sim, const struct event *event)
{
    struct sim_client *client = &sim->clients->clients[event->node];

    if (event->generation != client->wait) {
        return;
    }
    if (client->state == CLIENT_IDLE) {
        if (sim->healing) {
            return;
        }
        choose(sim, client);
    } else if (client->attempts > 2 && sim_chance(sim, 400)) {
        give_up(sim, client);
        return;
    } else if (sim_chance(sim, 300)) {
        client->node = sim_any_node(sim)->id;
    }
    client->attempts++;
    wake_after(sim, event->node,
               sim_between(sim, sim->profile.tick_us,
                           2 * sim->profile.tick_us * sim->profile.election_ticks));
    if (client->state == CLIENT_WRITING) {
        propose(sim, client);
    } else {
        client->state = CLIENT_AWAITING_INDEX;
        start_read(sim, client);
    }
}

/* ---- responses ---- */

void clients_applied(struct sim *sim, struct sim_node *node, const struct machine_command *command,
                     const struct machine_result *result)
{
    for (size_t i = 0; i < sim->profile.clients; i++) {
        struct sim_client *client = &sim->clients->clients[i];

        if (client->node != node->id) {
            continue;
        }
        if (client->state == CLIENT_AWAITING_APPLY) {
            complete_read(sim, client);
        } else if (client->state == CLIENT_WRITING && command->seq != 0 &&
                   command->client_id == i && command->seq == client->command.seq &&
                   result->seq != 0) {
            REPORT(node->id, "responds", "", "client seq outcome revision", i, result->seq,
                   (uint64_t)result->outcome, result->revision);
            client->operation.revision = result->revision;
            if (result->revision != 0) {
                client->last_revision = result->revision;
            }
            record(sim, client, result->outcome);
            finish(sim, client);
        }
    }
}

void clients_reads_ready(struct sim *sim, struct sim_node *node,
                         const struct raft_read_state *state)
{
    if (state->id.client_id != node->read_client_id) {
        /*
         * Ignore this ReadIndex result, because it belongs to a request from before this node
         * restarted.
         */
        return;
    }
    if (state->id.seq == node->renew_seq) {
        /*
         * The leader lease starts when the ReadIndex request is made, not when its result arrives.
         * The quorum's responses prove only that this node was the leader at the time of the
         * request.
         */
        if (node->renew_term == node->basic.term && node->basic.state == RAFT_STATE_LEADER) {
            node->lease_until =
                node->renew_asked_at + sim->profile.election_ticks * sim->profile.tick_us * 7 / 10;
        }
        node->renew_seq = 0;
        return;
    }
    for (size_t i = 0; i < sim->profile.clients; i++) {
        struct sim_client *client = &sim->clients->clients[i];

        if (client->state == CLIENT_AWAITING_INDEX && client->node == node->id &&
            client->read.client_id == state->id.client_id && client->read.seq == state->id.seq) {
            check_read(node, state->index, client->floor, false);
            sim->totals->index_reads++;
            client->read_index = state->index;
            complete_read(sim, client);
        }
    }
}

void clients_renew_lease(struct sim *sim, struct sim_node *node)
{
    uint64_t clock = node_clock(sim, node);

    if (!sim->profile.lease || node->basic.state != RAFT_STATE_LEADER ||
        node->no_lease_term == node->basic.term ||
        (node->renew_seq != 0 && clock - node->renew_asked_at < 3 * sim->profile.tick_us)) {
        return;
    }
    node->renew_seq = ++node->read_seq;
    node->renew_asked_at = clock;
    node->renew_term = node->basic.term;
    (void)raft_read_index(node->raft,
                          /*
                           * If this request to renew the leader lease fails, a later tick retries
                           * it.
                           */
                          (struct raft_read_id){node->read_client_id, node->renew_seq});
    node_refresh_status(sim, node);
}
