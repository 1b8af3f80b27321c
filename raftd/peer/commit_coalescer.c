#include "raftd/peer/commit_coalescer.h"

#include <string.h>

void commit_coalescer_init(struct commit_coalescer *coalescer, const struct raft_alloc *alloc,
                           uint64_t delay_ms)
{
    memset(coalescer, 0, sizeof(*coalescer));
    coalescer->alloc = alloc;
    coalescer->delay_ms = delay_ms;
}

void commit_coalescer_fini(struct commit_coalescer *coalescer)
{
    for (size_t i = 0; i < coalescer->used; i++) {
        raft_message_release(coalescer->alloc, &coalescer->slots[i].message);
    }
    coalescer->held = 0;
}

static bool is_held(const struct commit_slot *slot)
{
    return slot->message.to != RAFT_NONE;
}

/*
 * Returns the struct that tracks a peer's delayed commit index update. If the peer has none and
 * `create` is true, assigns an unused struct to the peer. Returns NULL if no struct is found.
 */
static struct commit_slot *find(struct commit_coalescer *coalescer, node_id peer, bool create)
{
    struct commit_slot *unused = NULL;

    for (size_t i = 0; i < coalescer->used; i++) {
        struct commit_slot *slot = &coalescer->slots[i];

        if (slot->peer == peer) {
            return slot;
        }
        if (unused == NULL && !is_held(slot) && slot->urgent_index == 0) {
            unused = slot;
        }
    }
    if (!create) {
        return NULL;
    }
    if (unused == NULL && coalescer->used < MS_STATUS_MEMBERS_MAX) {
        unused = &coalescer->slots[coalescer->used++];
    }
    if (unused != NULL) {
        unused->peer = peer;
    }
    return unused;
}

void commit_coalescer_expedite(struct commit_coalescer *coalescer, node_id peer, raft_index index)
{
    struct commit_slot *slot = coalescer->delay_ms > 0 ? find(coalescer, peer, true) : NULL;

    if (slot != NULL && index > slot->urgent_index) {
        slot->urgent_index = index;
    }
}

/*
 * Returns true for a commit index update, meaning a MsgApp without entries. An empty MsgApp that
 * probes a follower's log (Raft 5.3) also matches, and is safe to delay.
 */
static bool is_commit_update(const struct raft_message *message)
{
    return message->type == RAFT_MSG_APP && message->entries.count == 0;
}

/* Returns true if `message` carries all the information in the delayed commit index update. */
static bool supersedes(const struct raft_message *message, const struct raft_message *update)
{
    return message->term == update->term && message->commit >= update->commit &&
           (message->type == RAFT_MSG_HEARTBEAT ||
            (message->type == RAFT_MSG_APP && message->index >= update->index));
}

static void take(struct commit_coalescer *coalescer, struct commit_slot *slot,
                 struct raft_message *out)
{
    raft_message_take(out, &slot->message);
    coalescer->held--;
}

bool commit_coalescer_hold(struct commit_coalescer *coalescer, struct raft_message *message,
                           struct ms_instant now, struct raft_message *before)
{
    const bool carries_commit =
        message->type == RAFT_MSG_APP || message->type == RAFT_MSG_HEARTBEAT;
    struct commit_slot *slot;

    memset(before, 0, sizeof(*before));
    if (coalescer->delay_ms == 0) {
        return false;
    }
    slot = find(coalescer, message->to, is_commit_update(message));
    if (slot == NULL) {
        return false;
    }
    if (is_held(slot) && supersedes(message, &slot->message)) {
        raft_message_release(coalescer->alloc, &slot->message);
        coalescer->held--;
        if (is_commit_update(message) && slot->urgent_index == 0) {
            /*
             * The new commit index update keeps the send deadline of the update that it replaces.
             */
            raft_message_take(&slot->message, message);
            coalescer->held++;
            return true;
        }
    } else if (is_held(slot)) {
        take(coalescer, slot, before);
    } else if (is_commit_update(message) && coalescer->backoff > 0) {
        coalescer->backoff--;
    } else if (is_commit_update(message) && slot->urgent_index == 0) {
        raft_message_take(&slot->message, message);
        slot->due = ms_clock_add_ms(now, coalescer->delay_ms);
        coalescer->held++;
        return true;
    }
    if (carries_commit && message->commit >= slot->urgent_index) {
        slot->urgent_index = 0;
    }
    return false;
}

bool commit_coalescer_next(struct commit_coalescer *coalescer, struct ms_instant now, bool all,
                           struct raft_message *out)
{
    for (size_t i = 0; i < coalescer->used && coalescer->held > 0; i++) {
        struct commit_slot *slot = &coalescer->slots[i];

        if (is_held(slot) && (all || slot->due.ns <= now.ns)) {
            coalescer->backoff = all ? 0 : COMMIT_COALESCER_BACKOFF;
            take(coalescer, slot, out);
            return true;
        }
    }
    return false;
}

int commit_coalescer_wait_ms(const struct commit_coalescer *coalescer, struct ms_instant now)
{
    int wait_ms = -1;

    for (size_t i = 0; i < coalescer->used && coalescer->held > 0; i++) {
        const struct commit_slot *slot = &coalescer->slots[i];

        if (is_held(slot)) {
            wait_ms = ms_clock_min_wait_ms(wait_ms, ms_clock_wait_ms(now, slot->due));
        }
    }
    return wait_ms;
}

bool commit_coalescer_drops_ack(struct commit_coalescer *coalescer,
                                const struct raft_message *message, raft_index commit)
{
    const struct commit_ack last = coalescer->ack;

    if (coalescer->delay_ms == 0 || message->type != RAFT_MSG_APP_RESP) {
        return false;
    }
    if (message->reject) {
        commit_coalescer_forget_ack(coalescer);
        return false;
    }
    coalescer->ack = (struct commit_ack){message->term, message->index, commit};
    return message->term == last.term && message->index == last.index && commit > last.commit;
}

void commit_coalescer_forget_ack(struct commit_coalescer *coalescer)
{
    coalescer->ack = (struct commit_ack){0};
}
