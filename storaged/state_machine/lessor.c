/*
 * Keeps lease timers in a min-heap, ordered by the time of their next expiry or checkpoint.
 */
#include "storaged/state_machine/lessor.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/heap.h"
#include "common/base/queue.h"

#define NS_PER_S UINT64_C(1000000000)

/* The timer of one lease. */
struct item {
    struct ms_id_node node;
    struct ms_heap_node due; /* due.key is the time of the next expiry or checkpoint, in ns */
    uint64_t ttl_s;
    /* remaining time that the last lease checkpoint recorded; 0 means the full TTL */
    uint64_t remaining_s;
    raft_index renewal_index;
    uint64_t deadline_ns;
    /*
     * Extra time that was added to the deadline because the leader changed. Lease checkpoints do
     * not include this time.
     */
    uint64_t extension_ns;
    /* the term in which the lease is active, or 0 if it is idle; see lessor.h */
    raft_term active_term;
    bool is_reported; /* true if a checkpoint or expiry was reported for this renewal_index */
};

struct lessor {
    struct ms_hash_table table;
    struct ms_heap heap;
    bool primary;
    raft_term term; /* term of the last known leader */
    struct ms_instant promoted_at;
    raft_index promoted_index; /* end of the log at promoted_at */
};

static struct item *item_of(const struct ms_heap_node *due)
{
    return MS_CONTAINER_OF(due, struct item, due);
}

/*
 * Orders leases that are due at the same time by their ids, so that the order in which they were
 * added does not matter.
 */
static bool has_lower_id(const void *ctx, const struct ms_heap_node *a,
                         const struct ms_heap_node *b)
{
    (void)ctx;
    return item_of(a)->node.id < item_of(b)->node.id;
}

int lessor_create(struct lessor **out)
{
    struct lessor *lessor = calloc(1, sizeof(*lessor));

    if (lessor == NULL) {
        return MS_ENOMEM;
    }
    ms_hash_table_init(&lessor->table, ms_hash_of_id);
    lessor->heap.break_tie = has_lower_id;
    *out = lessor;
    return MS_OK;
}

void lessor_clear(struct lessor *lessor)
{
    for (size_t i = 0; i < lessor->heap.count; i++) {
        free(item_of(lessor->heap.nodes[i]));
    }
    ms_heap_fini(&lessor->heap);
    ms_hash_table_fini(&lessor->table);
    lessor->primary = false;
}

void lessor_destroy(struct lessor *lessor)
{
    if (lessor != NULL) {
        lessor_clear(lessor);
        free(lessor);
    }
}

bool lessor_is_primary(const struct lessor *lessor)
{
    return lessor->primary;
}

/* ---- timers ---- */

static uint64_t time_left_s(const struct item *item)
{
    return item->remaining_s != 0 ? item->remaining_s : item->ttl_s;
}

/*
 * Returns the time that is `seconds` after `now`, in nanoseconds. The result cannot overflow,
 * because TTLs are limited.
 */
static uint64_t after_s(struct ms_instant now, uint64_t seconds)
{
    return now.ns + seconds * NS_PER_S;
}

/* Returns true if the lease was granted or renewed in the log after this node's promotion. */
static bool is_active_here(const struct lessor *lessor, const struct item *item)
{
    return item->active_term != 0 && item->renewal_index > lessor->promoted_index;
}

/* Returns the lease's expiry time or the time of its next checkpoint, whichever is earlier. */
static uint64_t next_due_ns(const struct lessor *lessor, const struct item *item,
                            struct ms_instant now)
{
    uint64_t interval_ns = LESSOR_CHECKPOINT_S * NS_PER_S;

    if (!is_active_here(lessor, item)) {
        interval_ns = MIN(interval_ns, MAX(ms_clock_elapsed_ns(lessor->promoted_at, now),
                                           LESSOR_CHECKPOINT_MIN_S * NS_PER_S));
    }
    return MIN(item->deadline_ns, now.ns + interval_ns);
}

static struct item *find(const struct lessor *lessor, uint64_t id)
{
    struct ms_id_node *node = ms_hash_table_find_id(&lessor->table, id);

    return node == NULL ? NULL : MS_CONTAINER_OF(node, struct item, node);
}

static int add(struct lessor *lessor, uint64_t id, struct item **out)
{
    struct item *item = calloc(1, sizeof(*item));

    if (item == NULL) {
        return MS_ENOMEM;
    }
    item->node.id = id;
    item->due.key = UINT64_MAX;
    if (ms_heap_reserve(&lessor->heap, lessor->heap.count + 1) != MS_OK ||
        ms_hash_table_add(&lessor->table, &item->node.link) != MS_OK) {
        free(item);
        return MS_ENOMEM;
    }
    /* cannot fail, because heap capacity was already reserved */
    (void)ms_heap_add(&lessor->heap, &item->due);
    *out = item;
    return MS_OK;
}

static void restart(struct lessor *lessor, struct item *item, struct ms_instant now)
{
    item->extension_ns = 0;
    item->deadline_ns = after_s(now, time_left_s(item));
    ms_heap_set_key(&lessor->heap, &item->due, next_due_ns(lessor, item, now));
}

int lessor_update(struct lessor *lessor, const struct lease *lease, raft_term term,
                  struct ms_instant now)
{
    struct item *item = find(lessor, lease->node.id);
    bool renewed = item == NULL || item->renewal_index != lease->renewal_index;

    if (item == NULL && add(lessor, lease->node.id, &item) != MS_OK) {
        return MS_ENOMEM;
    }
    /* A deposed leader must not act on the entries of its successor, whose renewals it misses. */
    lessor->primary &= term <= lessor->term;
    item->ttl_s = lease->ttl_s;
    item->remaining_s = lease->remaining_s;
    item->renewal_index = lease->renewal_index;
    if (renewed) {
        item->active_term = lease->remaining_s == 0 ? term : 0;
        item->is_reported = false;
        restart(lessor, item, now);
    } else if (lease->remaining_s != 0) {
        /* A follower has not seen the renewals of an active lease, so its timer may be too short.
         */
        if (item->active_term != 0 && !lessor->primary) {
            item->deadline_ns = UINT64_MAX;
        }
        item->active_term = 0;
        lessor_shorten(lessor, item->node.id,
                       (struct ms_instant){after_s(now, item->remaining_s) + item->extension_ns});
    }
    return MS_OK;
}

bool lessor_renew(struct lessor *lessor, const struct lessor_renewal *renewal,
                  struct ms_instant now)
{
    struct item *item = find(lessor, renewal->id);

    if (!lessor->primary || lessor->term < renewal->term || item == NULL ||
        item->renewal_index != renewal->renewal_index || !is_active_here(lessor, item) ||
        item->is_reported) {
        return false;
    }
    restart(lessor, item, now);
    return true;
}

void lessor_remove(struct lessor *lessor, uint64_t id)
{
    struct item *item = find(lessor, id);

    if (item != NULL) {
        ms_hash_table_remove(&lessor->table, &item->node.link);
        ms_heap_remove(&lessor->heap, &item->due);
        free(item);
    }
}

void lessor_change_leader(struct lessor *lessor, const struct lessor_leader_change *change,
                          struct ms_instant now)
{
    lessor->primary = false;
    lessor->term = change->term;
    for (size_t i = 0; i < lessor->heap.count; i++) {
        struct item *item = item_of(lessor->heap.nodes[i]);
        const uint64_t resumed_ns = item->deadline_ns + change->paused_ms * MS_CLOCK_NS_PER_MS;
        const uint64_t restarted_ns = after_s(now, time_left_s(item));

        if (item->active_term == 0) {
            item->deadline_ns = MIN(resumed_ns, restarted_ns + item->extension_ns);
        } else {
            /* This node can apply a leader's entries before it learns of that leader. */
            item->active_term = item->active_term < change->term ? 0 : item->active_term;
            item->extension_ns = change->extend_ms * MS_CLOCK_NS_PER_MS;
            item->deadline_ns = restarted_ns + item->extension_ns;
        }
    }
}

void lessor_promote(struct lessor *lessor, raft_index last_index, struct ms_instant now)
{
    lessor->primary = true;
    lessor->promoted_at = now;
    lessor->promoted_index = last_index;
    for (size_t i = 0; i < lessor->heap.count; i++) {
        struct item *item = item_of(lessor->heap.nodes[i]);

        item->due.key = next_due_ns(lessor, item, now);
    }
    ms_heap_rebuild(&lessor->heap);
}

void lessor_shorten(struct lessor *lessor, uint64_t id, struct ms_instant deadline)
{
    struct item *item = find(lessor, id);

    if (item != NULL && deadline.ns < item->deadline_ns) {
        item->deadline_ns = deadline.ns;
        if (deadline.ns < item->due.key) {
            ms_heap_set_key(&lessor->heap, &item->due, deadline.ns);
        }
    }
}

void lessor_demote(struct lessor *lessor)
{
    lessor->primary = false;
}

size_t lessor_take_due(struct lessor *lessor, struct ms_instant now, struct lessor_due *out,
                       size_t max)
{
    struct ms_heap_node *first;
    size_t count = 0;

    while (lessor->primary && count < max && (first = ms_heap_first(&lessor->heap)) != NULL &&
           first->key <= now.ns) {
        struct item *item = item_of(first);
        struct lessor_due *due = &out[count++];

        *due = (struct lessor_due){.id = item->node.id, .renewal_index = item->renewal_index};
        item->is_reported = true;
        if (item->deadline_ns <= now.ns) {
            due->expired = true;
            ms_heap_set_key(&lessor->heap, first, now.ns + LESSOR_RETRY_MS * MS_CLOCK_NS_PER_MS);
        } else {
            const uint64_t left_ns = item->deadline_ns - now.ns;

            due->remaining_s = left_ns > item->extension_ns
                                   ? (left_ns - item->extension_ns + NS_PER_S - 1) / NS_PER_S
                                   : 1;
            ms_heap_set_key(&lessor->heap, &item->due, next_due_ns(lessor, item, now));
        }
    }
    return count;
}

bool lessor_remaining_ms(const struct lessor *lessor, uint64_t id, struct ms_instant now,
                         uint64_t *out)
{
    const struct item *item = find(lessor, id);

    if (item == NULL) {
        return false;
    }
    *out = item->deadline_ns > now.ns ? (item->deadline_ns - now.ns) / MS_CLOCK_NS_PER_MS : 0;
    return true;
}

struct ms_instant lessor_deadline(const struct lessor *lessor, uint64_t id)
{
    const struct item *item = find(lessor, id);

    return (struct ms_instant){.ns = item != NULL ? item->deadline_ns : 0};
}
