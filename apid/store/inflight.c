/*
 * The in-flight table is a chained hash table keyed by sequence number, plus three queues.
 */
#include "apid/store/inflight.h"

#include <assert.h>
#include <stdlib.h>

static struct inflight_op *op_of_order(struct ms_queue_node *node)
{
    return node == NULL ? NULL : MS_QUEUE_OWNER(node, struct inflight_op, order);
}

static struct inflight_op *op_of_send_node(struct ms_queue_node *node)
{
    return node == NULL ? NULL : MS_QUEUE_OWNER(node, struct inflight_op, send_node);
}

static struct inflight_op **bucket_of(const struct inflight *table, uint64_t seq)
{
    return &table->buckets[seq & table->bucket_mask];
}

int inflight_init(struct inflight *table, size_t limit)
{
    size_t buckets = 1;

    assert(limit > 0);
    while (buckets < limit) {
        buckets *= 2;
    }
    *table = (struct inflight){.bucket_mask = buckets - 1, .limit = limit, .next_seq = 1};
    ms_queue_init(&table->order);
    ms_queue_init(&table->unsent);
    ms_queue_init(&table->sent);
    table->buckets = calloc(buckets, sizeof(struct inflight_op *));
    return table->buckets != NULL ? MS_OK : MS_ENOMEM;
}

void inflight_fini(struct inflight *table)
{
    free(table->buckets);
    table->buckets = NULL;
    table->count = 0;
}

int inflight_add(struct inflight *table, struct inflight_op *op)
{
    struct inflight_op **bucket;

    if (table->count == table->limit) {
        return MS_EFULL;
    }
    *op = (struct inflight_op){.seq = table->next_seq++};
    bucket = bucket_of(table, op->seq);
    op->chain = *bucket;
    *bucket = op;
    ms_queue_append(&table->order, &op->order);
    ms_queue_append(&table->unsent, &op->send_node);
    table->count++;
    return MS_OK;
}

void inflight_remove(struct inflight *table, struct inflight_op *op)
{
    struct inflight_op **link = bucket_of(table, op->seq);

    while (*link != op) {
        assert(*link != NULL);
        link = &(*link)->chain;
    }
    *link = op->chain;
    ms_queue_remove(&op->send_node);
    ms_queue_remove(&op->order);
    table->count--;
    op->seq = 0;
}

struct inflight_op *inflight_find(const struct inflight *table, uint64_t seq)
{
    struct inflight_op *op = *bucket_of(table, seq);

    while (op != NULL && op->seq != seq) {
        op = op->chain;
    }
    return op;
}

uint64_t inflight_ack(const struct inflight *table)
{
    const struct inflight_op *oldest = op_of_order(ms_queue_first(&table->order));

    return oldest != NULL ? oldest->seq : table->next_seq;
}

struct inflight_op *inflight_next_unsent(const struct inflight *table)
{
    return op_of_send_node(ms_queue_first(&table->unsent));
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

/* Moves the operations sent at or before limit to queue. Returns how many were moved. */
static size_t move_sent(struct inflight *table, struct ms_instant limit, struct ms_queue *queue)
{
    size_t count = 0;
    struct inflight_op *op;

    while ((op = op_of_send_node(ms_queue_first(&table->sent))) != NULL &&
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

bool inflight_oldest_sent(const struct inflight *table, struct ms_instant *out)
{
    const struct inflight_op *oldest = op_of_send_node(ms_queue_first(&table->sent));

    if (oldest != NULL) {
        *out = oldest->sent_at;
    }
    return oldest != NULL;
}

bool inflight_rejected(struct inflight_op *op)
{
    if (op->copies > 0) { /* ignore a rejection if no copy is outstanding */
        op->copies--;
        return op->copies == 0;
    }
    return false;
}
