/*
 * Checks Raft's safety properties (figure 3 of the Raft paper) after each event.
 *
 * The checks see the whole cluster, so they can compare a node's status and messages with every
 * node's disk. Compacted entries are not checked again, because they were checked when they were
 * committed.
 */
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "tests/sim/sim.h"

/* ---- known entries ---- */

/*
 * An entry that some node has created. By Raft's log matching property, the entry's index and term
 * also determine all earlier entries in the log.
 */
struct known_entry {
    raft_index index; /* The entry's log index, or 0 if this hash table slot is free. */
    raft_term term;
    raft_term term_before;
    uint64_t digest;
};

/*
 * All entries that any node has created, in a hash table with open addressing. The table is kept at
 * most half full.
 */
struct entry_oracle {
    struct known_entry *slots;
    size_t capacity;
    size_t count;
};

static size_t slot_of(const struct entry_oracle *oracle, raft_index index, raft_term term)
{
    uint64_t hash = (index * UINT64_C(0x9e3779b97f4a7c15)) ^ (term * UINT64_C(0xc2b2ae3d27d4eb4f));
    size_t slot = (size_t)(hash >> 20) & (oracle->capacity - 1);

    while (oracle->slots[slot].index != 0 &&
           (oracle->slots[slot].index != index || oracle->slots[slot].term != term)) {
        slot = (slot + 1) & (oracle->capacity - 1);
    }
    return slot;
}

static void grow(struct entry_oracle *oracle)
{
    struct entry_oracle old = *oracle;

    oracle->capacity *= 2;
    oracle->slots = report_calloc(oracle->capacity, sizeof(*oracle->slots));
    for (size_t i = 0; i < old.capacity; i++) {
        if (old.slots[i].index != 0) {
            oracle->slots[slot_of(oracle, old.slots[i].index, old.slots[i].term)] = old.slots[i];
        }
    }
    free(old.slots);
}

void check_create(struct sim *sim)
{
    sim->oracle = report_calloc(1, sizeof(*sim->oracle));
    sim->oracle->capacity = 1024;
    sim->oracle->slots = report_calloc(sim->oracle->capacity, sizeof(*sim->oracle->slots));
}

void check_destroy(struct sim *sim)
{
    free(sim->oracle->slots);
    free(sim->oracle);
    sim->oracle = NULL;
}

uint64_t check_digest(const void *bytes, size_t len_bytes)
{
    const uint8_t *at = bytes;
    uint64_t hash = UINT64_C(0xcbf29ce484222325) ^ len_bytes;

    for (size_t i = 0; i < len_bytes; i++) {
        hash = (hash ^ at[i]) * UINT64_C(0x100000001b3);
    }
    return hash;
}

static uint64_t digest_ids(const struct raft_ids *ids, uint64_t salt)
{
    uint64_t sum = salt;

    for (size_t i = 0; i < ids->count; i++) {
        /*
         * Adding up the hashes makes the result independent of the order of the node ids. The sums
         * of FNV hashes (check_digest()) collide for small ids, so this needs a stronger hash.
         */
        sum += XXH3_64bits_withSeed(&ids->ids[i], sizeof(ids->ids[i]), salt);
    }
    return sum;
}

uint64_t check_conf_digest(const struct raft_conf_state *conf)
{
    return digest_ids(&conf->voters, 1) + digest_ids(&conf->voters_outgoing, 2) +
           digest_ids(&conf->learners, 3) + digest_ids(&conf->learners_next, 4) +
           (conf->auto_leave ? 5 : 0);
}

static uint64_t digest_of(const struct raft_entry *entry)
{
    return check_digest(entry->data, entry->len_bytes) + (uint64_t)entry->type;
}

bool check_change_between(const struct sim_node *node, raft_index applied, raft_index index)
{
    raft_index last = entry_log_last(&node->store);

    for (raft_index at = applied + 1; at <= index && at <= last; at++) {
        if (at > node->store.base_index &&
            entry_log_at(&node->store, at)->type != RAFT_ENTRY_NORMAL) {
            return true;
        }
    }
    return false;
}

/*
 * Checks that a leader proposes a membership change only after applying the previous change.
 * Otherwise, two configurations that differ by two changes could be in use at once, and their
 * majorities might not overlap.
 */
static void check_change(const struct sim_node *node, const struct raft_entry *entry)
{
    if (entry->type != RAFT_ENTRY_NORMAL && node->basic.state == RAFT_STATE_LEADER &&
        entry->term == node->basic.term &&
        check_change_between(node, node->basic.applied, entry->index - 1)) {
        report_fail("two-changes",
                    "leader %lu proposed a second change at index %lu with applied index %lu",
                    node->id, entry->index, node->basic.applied);
    }
}

void check_entries(struct sim *sim, const struct sim_node *node, const struct raft_slice *entries)
{
    for (size_t i = 0; i < entries->count; i++) {
        const struct raft_entry *entry = &entries->entries[i];
        struct known_entry *known;
        raft_term before = 0;

        if (entry->index <= node->store.base_index) {
            continue;
        }
        if (entry->index >= SIM_INDEXES_MAX || entry->term >= SIM_TERMS_MAX) {
            report_fail("simulator", "entry %lu of term %lu exceeds the simulator's limits",
                        entry->index, entry->term);
        }
        check_change(node, entry);
        (void)entry_log_term(&node->store, entry->index - 1, &before);
        if (before > entry->term) {
            report_fail("log-matching", "node %lu: entry %lu of term %lu after one of term %lu",
                        node->id, entry->index, entry->term, before);
        }
        known = &sim->oracle->slots[slot_of(sim->oracle, entry->index, entry->term)];
        if (known->index == 0) {
            *known = (struct known_entry){.index = entry->index,
                                          .term = entry->term,
                                          .term_before = before,
                                          .digest = digest_of(entry)};
            sim->oracle->count++;
            if (2 * sim->oracle->count > sim->oracle->capacity) {
                grow(sim->oracle);
            }
        } else if (known->term_before != before || known->digest != digest_of(entry)) {
            report_fail("log-matching",
                        "node %lu: entry %lu of term %lu, or its predecessor of term %lu, "
                        "differs from another node's",
                        node->id, entry->index, entry->term, before);
        }
    }
}

/* ---- leaders, terms and commits ---- */

static bool on_disk(struct sim *sim, node_id id, raft_index index, raft_term term)
{
    const struct sim_node *node = sim_node(sim, id);
    raft_term own = 0;

    if (node == NULL || !node->exists) {
        return false;
    }
    if (index <= node->disk.snapshot.applied || index < node->disk.log.base_index) {
        /*
         * The entry at `index` is covered by the node's snapshot, or has been compacted out of its
         * log. The entry needs no check here, because it was checked when it was applied.
         */
        return true;
    }
    if (index <= node->erased.index && term <= node->erased.term) {
        return true; /* The node may have acknowledged the entry before its log was corrupt. */
    }
    return entry_log_term(&node->disk.log, index, &own) && own == term;
}

static bool majority_has(struct sim *sim, const struct raft_ids *voters, raft_index index,
                         raft_term term)
{
    size_t have = 0;

    for (size_t i = 0; i < voters->count; i++) {
        have += on_disk(sim, voters->ids[i], index, term);
    }
    return voters->count == 0 || have > voters->count / 2;
}

static bool majority_voted(struct sim *sim, const struct raft_ids *voters, node_id candidate,
                           raft_term term)
{
    size_t votes = 0;

    for (size_t i = 0; i < voters->count; i++) {
        votes += voters->ids[i] <= SIM_NODES_MAX && sim->votes[voters->ids[i]][term] == candidate;
    }
    return voters->count == 0 || votes > voters->count / 2;
}

/*
 * Checks that a new leader has votes from a majority, or from a majority of both voter sets in a
 * joint configuration. Also checks that the leader's term is durable. Otherwise the node could
 * crash, forget the term, and be elected again in the same term.
 */
static void check_election(struct sim *sim, const struct sim_node *node)
{
    struct raft_status status;

    raft_status(node->raft, &status);
    if (node->disk.hard.term < node->basic.term) {
        report_fail("term-not-durable", "node %lu leads in term %lu, its disk has term %lu",
                    node->id, node->basic.term, node->disk.hard.term);
    }
    if (!majority_voted(sim, &status.conf.voters, node->id, node->basic.term) ||
        !majority_voted(sim, &status.conf.voters_outgoing, node->id, node->basic.term)) {
        report_fail("election-quorum", "node %lu leads in term %lu, no majority voted for it",
                    node->id, node->basic.term);
    }
}

/*
 * Checks that no leader of an earlier term still holds a leader lease when this leader commits. A
 * read served under that lease would miss the committed entry.
 */
static void check_leases(struct sim *sim, const struct sim_node *node)
{
    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        const struct sim_node *other = &sim->nodes[i];

        if (other->raft != NULL && other->basic.term < node->basic.term &&
            other->lease_until > node_clock(sim, other)) {
            report_fail("lease-overlap", "leader %lu commits in term %lu, node %lu has a lease",
                        node->id, node->basic.term, other->id);
        }
    }
}

/*
 * Checks that the entry at the leader's new commit index is durable on a majority. A joint
 * configuration requires a majority of both voter sets.
 */
static void check_quorum(struct sim *sim, const struct sim_node *node)
{
    struct raft_status status;

    raft_status(node->raft, &status);
    if (!majority_has(sim, &status.conf.voters, node->basic.commit, node->basic.term) ||
        !majority_has(sim, &status.conf.voters_outgoing, node->basic.commit, node->basic.term)) {
        report_fail("commit-quorum",
                    "leader %lu committed %lu in term %lu, but no majority has it on disk",
                    node->id, node->basic.commit, node->basic.term);
    }
}

/* Returns the node's entry at `index`, or NULL if it is not in the node's log. */
static const struct raft_entry *own_entry(const struct sim_node *node, raft_index index)
{
    return index > node->store.base_index && index <= entry_log_last(&node->store)
               ? entry_log_at(&node->store, index)
               : NULL;
}

/*
 * Returns true if the node's log has a committed membership change that the node has not applied.
 * An entry does not count if the cluster committed a different entry at the same index. The Raft
 * core is about to replace such an entry.
 */
static bool change_is_pending(const struct sim *sim, const struct sim_node *node)
{
    for (raft_index at = node->basic.applied + 1; at <= node->basic.commit; at++) {
        const struct raft_entry *entry = own_entry(node, at);

        if (entry != NULL && at <= sim->commit && entry->term == sim->committed[at].term &&
            entry->type != RAFT_ENTRY_NORMAL) {
            return true;
        }
    }
    return false;
}

void check_basic(struct sim *sim, struct sim_node *node, const struct raft_basic_status *before)
{
    const struct raft_basic_status *now = &node->basic;

    if (now->term >= SIM_TERMS_MAX) {
        report_fail("simulator", "term %lu exceeds the simulator's limit", now->term);
    }
    if (now->term < before->term || now->commit < before->commit ||
        now->applied < before->applied) {
        report_fail("monotonic", "node %lu: term %lu, commit %lu, applied %lu after %lu, %lu, %lu",
                    node->id, now->term, now->commit, now->applied, before->term, before->commit,
                    before->applied);
    }
    if (now->term == before->term && before->vote != 0 && now->vote != before->vote) {
        report_fail("vote-changed", "node %lu votes for %lu in term %lu, before for %lu", node->id,
                    now->vote, now->term, before->vote);
    }
    if (now->applied > now->commit || now->commit > now->last_index) {
        report_fail("bounds", "node %lu: applied %lu, commit %lu, last %lu", node->id, now->applied,
                    now->commit, now->last_index);
    }
    if (before->state == RAFT_STATE_FOLLOWER && now->state != RAFT_STATE_FOLLOWER &&
        change_is_pending(sim, node)) {
        report_fail("campaign-by-old-members",
                    "node %lu campaigns at applied index %lu, with an unapplied change up to "
                    "commit index %lu",
                    node->id, now->applied, now->commit);
    }
    if (now->lead_transferee != 0 &&
        (now->state != RAFT_STATE_LEADER || before->state != RAFT_STATE_LEADER)) {
        report_fail("transfer-outlives-term",
                    "node %lu is transferring leadership to %lu but is not an established leader",
                    node->id, now->lead_transferee);
    }
    if (now->state != RAFT_STATE_LEADER) {
        return;
    }
    if (sim->leaders[now->term] != 0 && sim->leaders[now->term] != node->id) {
        report_fail("election-safety", "nodes %lu and %lu lead in term %lu",
                    sim->leaders[now->term], node->id, now->term);
    }
    sim->leaders[now->term] = node->id;
    if (before->state != RAFT_STATE_LEADER) {
        check_election(sim, node);
    }
    if (before->state == RAFT_STATE_LEADER && now->last_index < before->last_index) {
        report_fail("leader-append-only", "leader %lu shortens its log from %lu to %lu", node->id,
                    before->last_index, now->last_index);
    }
    if (now->commit > before->commit && before->state == RAFT_STATE_LEADER) {
        check_quorum(sim, node);
        check_leases(sim, node);
    }
}

/* Checks that a new leader's log has every entry that was committed in an earlier term. */
static void check_completeness(struct sim *sim, struct sim_node *node)
{
    for (raft_index index = sim->commit; index > node->store.base_index; index--) {
        const struct committed_entry *committed = &sim->committed[index];
        const struct raft_entry *entry = own_entry(node, index);

        if (committed->committed_in < node->basic.term &&
            (entry == NULL || entry->term != committed->term)) {
            report_fail("leader-completeness",
                        "node %lu leads in term %lu without entry %lu of term %lu, committed in "
                        "term %lu",
                        node->id, node->basic.term, index, committed->term,
                        committed->committed_in);
        }
    }
}

static void check_committed(struct sim *sim, struct sim_node *node, raft_index index)
{
    const struct raft_entry *entry = own_entry(node, index);
    struct committed_entry *committed;

    if (entry == NULL) {
        report_fail("commit-without-entry", "node %lu commits %lu and does not have it", node->id,
                    index);
    }
    committed = &sim->committed[index];
    if (index > sim->commit) {
        *committed = (struct committed_entry){
            .term = entry->term, .committed_in = node->basic.term, .digest = digest_of(entry)};
        sim->commit = index;
    } else if (committed->term != entry->term || committed->digest != digest_of(entry)) {
        report_fail("committed-differs",
                    "node %lu commits %lu as of term %lu, it was committed as of term %lu",
                    node->id, index, entry->term, committed->term);
    }
}

/*
 * Checks that a candidate has at most one unapplied membership change. If it were two changes
 * behind, a majority of its configuration might not overlap a majority of the current
 * configuration.
 */
static void check_candidate(const struct sim_node *node)
{
    size_t changes = 0;

    for (raft_index at = node->basic.applied + 1; at <= node->basic.last_index; at++) {
        changes += check_change_between(node, at - 1, at);
    }
    if (changes > 1) {
        report_fail("campaign-by-old-members",
                    "node %lu campaigns at applied index %lu, with %zu unapplied changes in "
                    "its log",
                    node->id, node->basic.applied, changes);
    }
}

void check_log(struct sim *sim, struct sim_node *node)
{
    if (node->basic.state == RAFT_STATE_PRE_CANDIDATE ||
        node->basic.state == RAFT_STATE_CANDIDATE) {
        check_candidate(node);
    }
    if (node->checked_commit < node->store.base_index) {
        node->checked_commit =
            /* Entries covered by a snapshot are checked by check_snapshot(). */
            node->store.base_index;
    }
    while (node->checked_commit < node->basic.commit) {
        node->checked_commit++;
        check_committed(sim, node, node->checked_commit);
    }
    if (node->basic.state == RAFT_STATE_LEADER && node->led_term != node->basic.term) {
        node->led_term = node->basic.term;
        check_completeness(sim, node);
    }
}

void check_streaming(const struct sim_node *node, node_id member)
{
    struct raft_status status;

    raft_status(node->raft, &status);
    for (size_t i = 0; i < status.progress_count; i++) {
        const struct raft_progress_status *progress = &status.progress[i];

        if (progress->id == member && progress->state == RAFT_PROGRESS_SNAPSHOT &&
            progress->match >= node->store.base_index) {
            report_fail("no-streaming",
                        "leader %lu did not resume replication to node %lu at match index %lu",
                        node->id, member, progress->match);
        }
    }
}

/* ---- durability of votes and acknowledgments ---- */

static void check_vote(struct sim *sim, const struct sim_node *node,
                       const struct raft_message *message)
{
    node_id *vote = &sim->votes[node->id][message->term];

    if (node->disk.hard.term < message->term ||
        (node->disk.hard.term == message->term && node->disk.hard.vote != message->to)) {
        report_fail("vote-not-durable",
                    "node %lu votes for %lu in term %lu, but its disk has a vote for %lu in "
                    "term %lu",
                    node->id, message->to, message->term, node->disk.hard.vote,
                    node->disk.hard.term);
    }
    if (message->term <= node->forgotten_term) {
        /*
         * Allow a second vote in this term. The first vote came from an earlier machine with the
         * same node id, so this machine cannot know about it. The simulation replaces a machine
         * only when no node relies on its votes anymore.
         */
        return;
    }
    if (*vote != 0 && *vote != message->to) {
        report_fail("two-votes", "node %lu votes for %lu in term %lu, before for %lu", node->id,
                    message->to, message->term, *vote);
    }
    *vote = message->to;
}

static void check_acknowledgment(const struct sim_node *node, const struct raft_message *message)
{
    raft_term on_disk_term = 0;
    raft_term own_term = 0;

    /*
     * Skip the check if the acknowledged entry may legitimately be gone from disk. It may have been
     * compacted, or replaced by a write from a later term.
     */
    if (message->index <= node->disk.log.base_index || node->disk.hard.term > message->term) {
        return;
    }
    if (!entry_log_term(&node->disk.log, message->index, &on_disk_term) ||
        node->disk.hard.term < message->term) {
        report_fail("ack-not-durable",
                    "node %lu acknowledges entry %lu in term %lu, its disk has %lu and term %lu",
                    node->id, message->index, message->term, entry_log_last(&node->disk.log),
                    node->disk.hard.term);
    }
    if (node->basic.term == message->term && message->index > node->store.base_index &&
        entry_log_term(&node->store, message->index, &own_term) && own_term != on_disk_term) {
        report_fail("ack-not-durable",
                    "node %lu acknowledges entry %lu of term %lu, but its disk has term %lu at "
                    "that index",
                    node->id, message->index, own_term, on_disk_term);
    }
}

void check_response_durable(struct sim *sim, const struct sim_node *node,
                            const struct raft_message *message)
{
    /* A rejection with a repair id is a conditional vote. */
    if (message->from != node->id || (message->reject && message->repair_id == 0)) {
        return;
    }
    if (message->type == RAFT_MSG_VOTE_RESP) {
        check_vote(sim, node, message);
    } else if (message->type == RAFT_MSG_APP_RESP && message->index > 0) {
        check_acknowledgment(node, message);
    }
}

/* ---- the state machine ---- */

/* Checks that every node has the same state and configuration after applying the same entry. */
static void compare_state(struct sim *sim, node_id id, const struct machine *machine,
                          const struct raft_conf_state *conf)
{
    struct committed_entry *committed = &sim->committed[machine->applied];
    uint64_t hash = machine_hash(machine);
    uint64_t conf_digest = check_conf_digest(conf);

    if (machine->applied > sim->commit || committed->term != machine->applied_term) {
        report_fail("state-machine-safety",
                    "node %lu applies entry %lu of term %lu, committed is term %lu", id,
                    machine->applied, machine->applied_term,
                    machine->applied > sim->commit ? 0 : committed->term);
    }
    if (committed->state_hash == 0) {
        committed->state_hash = hash;
        committed->conf_digest = conf_digest;
    } else if (committed->state_hash != hash || committed->conf_digest != conf_digest) {
        report_fail("state-differs", "node %lu has a different %s after entry %lu", id,
                    committed->state_hash != hash ? "state" : "configuration", machine->applied);
    }
}

void check_applied(struct sim *sim, const struct sim_node *node, const struct raft_entry *entry)
{
    raft_term on_disk_term = 0;

    compare_state(sim, node->id, &node->machine, &node->machine.conf);
    if (sim->committed[entry->index].digest != digest_of(entry)) {
        report_fail("state-machine-safety", "node %lu applies a different entry at index %lu",
                    node->id, entry->index);
    }
    if (entry->index > node->disk.log.base_index &&
        (!entry_log_term(&node->disk.log, entry->index, &on_disk_term) ||
         on_disk_term != entry->term)) {
        report_fail("applied-not-durable", "node %lu applies entry %lu, its disk ends at %lu",
                    node->id, entry->index, entry_log_last(&node->disk.log));
    }
}

void check_rebuilt(struct sim *sim, const struct sim_node *node)
{
    if (node->machine.applied > 0) {
        compare_state(sim, node->id, &node->machine, &node->machine.conf);
    }
}

void check_snapshot(struct sim *sim, const struct sim_node *node,
                    const struct raft_snapshot *snapshot)
{
    if (snapshot->index <= node->checked_commit) {
        report_fail("snapshot-older", "node %lu goes back to snapshot %lu from commit %lu",
                    node->id, snapshot->index, node->checked_commit);
    }
    compare_state(sim, node->id, machine_of_snapshot(snapshot), &snapshot->conf);
}

void check_read(const struct sim_node *node, raft_index index, raft_index floor, bool lease)
{
    if (index < floor) {
        report_fail(lease ? "lease-read-stale" : "read-index-stale",
                    "node %lu reads at index %lu, but index %lu was committed before the read "
                    "began",
                    node->id, index, floor);
    }
}
