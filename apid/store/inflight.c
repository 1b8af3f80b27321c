/*
 * The in-flight table is a hash table keyed by sequence number, plus three queues.
 */
#include "apid/store/inflight.h"

#include <assert.h>

/* Sequence numbers are consecutive and clients cannot choose them, so they need no hashing. */
static uint64_t hash_of(const struct ms_hash_table *table, const struct ms_hash_node *node)
{
    (void)table;
    return MS_CONTAINER_OF(node, const struct inflight_op, by_seq)->seq;
}

int inflight_init(struct inflight *table, size_t limit)
{
    assert(limit > 0);
    *table = (struct inflight){.limit = limit, .next_seq = 1};
    ms_queue_init(&table->order);
    ms_queue_init(&table->unsent);
    ms_queue_init(&table->sent);
    ms_hash_table_init(&table->by_seq, hash_of);
    return ms_hash_table_reserve(&table->by_seq, limit);
}

void inflight_fini(struct inflight *table)
{
    ms_hash_table_fini(&table->by_seq);
}

int inflight_add(struct inflight *table, struct inflight_op *op)
{
    if (table->by_seq.count == table->limit) {
        return MS_EFULL;
    }
    *op = (struct inflight_op){.seq = table->next_seq++};
    /* This cannot fail, because inflight_init() reserved space for `limit` operations. */
    (void)ms_hash_table_add(&table->by_seq, &op->by_seq);
    ms_queue_append(&table->order, &op->order);
    ms_queue_append(&table->unsent, &op->send_node);
    return MS_OK;
}

void inflight_remove(struct inflight *table, struct inflight_op *op)
{
    ms_hash_table_remove(&table->by_seq, &op->by_seq);
    ms_queue_remove(&op->send_node);
    ms_queue_remove(&op->order);
    op->seq = 0;
}

struct inflight_op *inflight_find(const struct inflight *table, uint64_t seq)
{
    struct ms_hash_node *node = ms_hash_table_find(&table->by_seq, seq);

    while (node != NULL && hash_of(&table->by_seq, node) != seq) {
        node = node->next;
    }
    return node == NULL ? NULL : MS_CONTAINER_OF(node, struct inflight_op, by_seq);
}

uint64_t inflight_ack(const struct inflight *table)
{
    const struct inflight_op *oldest = MS_QUEUE_FIRST(&table->order, struct inflight_op, order);

    return oldest != NULL ? oldest->seq : table->next_seq;
}

struct inflight_op *inflight_next_unsent(const struct inflight *table)
{
    return MS_QUEUE_FIRST(&table->unsent, struct inflight_op, send_node);
}

void inflight_mark_sent(struct inflight *table, struct inflight_op *op, struct ms_instant now)
{
    assert(op == inflight_next_unsent(table));
    ms_queue_remove(&op->send_node);
    ms_queue_append(&table->sent, &op->send_node);
    op->sent = true;
    op->sent_at = now;
    op->copies++;
}

/*
 * Moves the operations that were sent at or before the time `limit` to `queue`. Returns how many
 * were moved.
 */
static size_t move_sent(struct inflight *table, struct ms_instant limit, struct ms_queue *queue)
{
    size_t count = 0;
    struct inflight_op *op;

    while ((op = MS_QUEUE_FIRST(&table->sent, struct inflight_op, send_node)) != NULL &&
           op->sent_at.ns <= limit.ns) {
        ms_queue_remove(&op->send_node);
        ms_queue_append(queue, &op->send_node);
        op->sent = false;
        count++;
    }
    return count;
}

size_t inflight_resend_all(struct inflight *table)
{
    struct ms_queue all;
    size_t count;

    ms_queue_init(&all);
    count = move_sent(table, (struct ms_instant){.ns = UINT64_MAX}, &all);
    ms_queue_append_all(&all, &table->unsent);
    ms_queue_append_all(&table->unsent, &all);
    return count;
}

size_t inflight_resend_older(struct inflight *table, struct ms_instant limit)
{
    return move_sent(table, limit, &table->unsent);
}

void inflight_resend(struct inflight *table, struct inflight_op *op)
{
    if (op->sent) {
        op->sent = false;
        ms_queue_remove(&op->send_node);
        ms_queue_append(&table->unsent, &op->send_node);
    }
}

bool inflight_oldest_sent(const struct inflight *table, struct ms_instant *out)
{
    const struct inflight_op *oldest = MS_QUEUE_FIRST(&table->sent, struct inflight_op, send_node);

    if (oldest != NULL) {
        *out = oldest->sent_at;
    }
    return oldest != NULL;
}

bool inflight_rejected(struct inflight_op *op)
{
    /*
     * An operation can be sent several times. It counts as rejected only when all copies have been
     * rejected. op->copies is the number of copies that have not been rejected yet.
     */
    if (op->copies > 0) {
        op->copies--;
        return op->copies == 0;
    }
    return false;
}
