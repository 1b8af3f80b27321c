#include "common/read/read_scheduler.h"

#include "common/read/events_page.h"

#define STEP_BYTES ((size_t)512 << 10)

/* A step on another thread delays no writes, and covers a whole page of a large response. */
#define THREAD_STEP_BYTES ((size_t)1 << 20)

/*
 * A read is first tried in a single step, and is queued if it scans more than TRY_BYTES.
 *
 * The queue is busy if it holds at least BUSY_QUEUE_LENGTH reads, or its share of the memory. To
 * save memory, a read that joins a busy queue discards its partial result. To waste less work, the
 * first try then scans only BUSY_TRY_BYTES.
 */
#define TRY_BYTES         ((size_t)128 << 10)
#define BUSY_TRY_BYTES    ((size_t)8 << 10)
#define BUSY_QUEUE_LENGTH 16

/*
 * Queued reads may hold at most 1/HELD_SHARE of the maximum result size in memory. Once they reach
 * this limit, they pause. The oldest read is an exception: its memory is not counted, and it keeps
 * running.
 */
#define HELD_SHARE 4

static size_t result_bytes_max(const struct ms_read_scheduler *scheduler)
{
    return scheduler->result_bytes_max != 0 ? scheduler->result_bytes_max : MS_READ_BODY_MAX;
}

/* Empties `writer`, and prepares `op_reader` to write the result of `op` to it. */
static void begin_op(struct ms_read_scheduler *scheduler, struct ms_op_reader *op_reader,
                     const struct ms_op *op, struct ms_result_writer *writer)
{
    writer->used = 0;
    writer->limit = result_bytes_max(scheduler);
    ms_op_reader_init(op_reader, op, writer);
    op_reader->counts = &scheduler->counts;
    op_reader->is_outline = op->read.is_outline != 0;
    if (op->read.bytes_max != 0 && op->read.bytes_max < writer->limit) {
        writer->limit = op->read.bytes_max;
    }
}

/* Discards the read that ms_read_scheduler_try() has paused, if there is one. */
static void drop_tried(struct ms_read_scheduler *scheduler)
{
    ms_op_reader_fini(&scheduler->tried_reader);
    scheduler->tried_reader.op = NULL;
}

void ms_read_scheduler_clear(struct ms_read_scheduler *scheduler)
{
    drop_tried(scheduler);
    ms_count_cache_clear(&scheduler->counts);
}

/* A large page at a fixed revision continues a long list, so a thread should read all of it. */
static bool is_page_for_thread(const struct ms_read_scheduler *scheduler, const struct ms_op *op)
{
    return scheduler->has_threads && op->kind == MS_OP_RANGE && op->get.page_bytes > TRY_BYTES &&
           op->get.page_bytes <= STEP_BYTES && op->get.revision != 0;
}

int ms_read_scheduler_try(struct ms_read_scheduler *scheduler, const struct ms_kv_reader *reader,
                          const struct ms_op *op, struct ms_result_writer *writer,
                          enum ms_result_code *code, size_t *cost_bytes)
{
    const bool is_busy = scheduler->count >= BUSY_QUEUE_LENGTH ||
                         scheduler->held_bytes >= result_bytes_max(scheduler) / HELD_SHARE;
    const size_t try_bytes = is_page_for_thread(scheduler, op) ? 0 : TRY_BYTES;
    struct ms_incremental_scan *scan = &scheduler->tried_scan;
    struct ms_kv_reader step_reader;
    int rc;

    drop_tried(scheduler);
    begin_op(scheduler, &scheduler->tried_reader, op, writer);
    ms_incremental_scan_init(scan);
    MS_TRY_GOTO(out, ms_incremental_scan_begin(scan, reader, is_busy ? BUSY_TRY_BYTES : try_bytes,
                                               &step_reader));
    rc = ms_op_reader_run(&scheduler->tried_reader, &step_reader, code);

out:
    if (rc != MS_EAGAIN || is_busy) {
        drop_tried(scheduler);
    }
    *cost_bytes += scan->cost_bytes;
    return rc == MS_EAGAIN && scheduler->count >= MS_LONG_READS_MAX ? MS_EBUSY : rc;
}

void ms_read_scheduler_measure(struct ms_read_scheduler *scheduler, struct ms_long_read *read)
{
    scheduler->held_bytes -= read->held_bytes;
    read->held_bytes = read->result.capacity + ms_range_reader_bytes(read->op_reader.range);
    scheduler->held_bytes += read->held_bytes;
}

static void restart_read(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                         const struct ms_op *op)
{
    begin_op(scheduler, &read->op_reader, op, &read->result);
    ms_incremental_scan_init(&read->scan);
}

static void enqueue(struct ms_read_scheduler *scheduler, struct ms_long_read *read)
{
    if (scheduler->count++ == 0) {
        ms_queue_init(&scheduler->by_age);
        ms_queue_init(&scheduler->round_robin);
    }
    *read = (struct ms_long_read){0};
    ms_queue_append(&scheduler->by_age, &read->age_node);
    ms_queue_append(&scheduler->round_robin, &read->round_robin_node);
}

void ms_read_scheduler_add(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                           const struct ms_op *op)
{
    enqueue(scheduler, read);
    if (scheduler->tried_reader.op == op) {
        ms_op_reader_move(&read->op_reader, &scheduler->tried_reader, &read->result);
        read->scan = scheduler->tried_scan;
        drop_tried(scheduler);
        ms_read_scheduler_measure(scheduler, read);
    } else {
        restart_read(scheduler, read, op);
    }
}

void ms_read_scheduler_add_events(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                                  const struct ms_events_request *request)
{
    enqueue(scheduler, read);
    read->events = request;
}

void ms_read_scheduler_remove(struct ms_read_scheduler *scheduler, struct ms_long_read *read)
{
    ms_queue_remove(&read->age_node);
    ms_queue_remove(&read->round_robin_node);
    scheduler->count--;
    scheduler->held_bytes -= read->held_bytes;
    ms_op_reader_fini(&read->op_reader);
    ms_result_writer_fini(&read->result);
}

struct ms_long_read *ms_read_scheduler_next(struct ms_read_scheduler *scheduler)
{
    struct ms_long_read *oldest;

    if (scheduler->count == 0) {
        return NULL;
    }
    oldest = MS_CONTAINER_OF(ms_queue_first(&scheduler->by_age), struct ms_long_read, age_node);
    scheduler->is_for_oldest = !scheduler->is_for_oldest;
    if ((scheduler->is_for_oldest && !oldest->is_claimed) ||
        scheduler->held_bytes - oldest->held_bytes >= result_bytes_max(scheduler) / HELD_SHARE) {
        return oldest->is_claimed ? NULL : oldest;
    }
    MS_QUEUE_FOR_EACH(read, &scheduler->round_robin, struct ms_long_read, round_robin_node) {
        if (!read->is_claimed) {
            ms_queue_remove(&read->round_robin_node);
            ms_queue_append(&scheduler->round_robin, &read->round_robin_node);
            return read;
        }
    }
    return NULL;
}

static int run_op(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                  const struct ms_kv_reader *reader)
{
    struct ms_kv_reader step_reader;
    int rc = ms_incremental_scan_begin(
        &read->scan, reader, scheduler->has_threads ? THREAD_STEP_BYTES : STEP_BYTES, &step_reader);

    if (rc == MS_ECOMPACTED) {
        ms_op_reader_fini(&read->op_reader);
        restart_read(scheduler, read, read->op_reader.op);
        rc = MS_EAGAIN;
    }
    MS_TRY(rc);
    return ms_op_reader_run(&read->op_reader, &step_reader, &read->code);
}

int ms_read_scheduler_run(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                          const struct ms_kv_reader *reader)
{
    struct ms_events_page page;

    return read->events != NULL
               ? ms_events_page_write(reader, read->events, &read->result, &read->code, &page)
               : run_op(scheduler, read, reader);
}

int ms_read_scheduler_step(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                           const struct ms_kv_reader *reader)
{
    const int rc = ms_read_scheduler_run(scheduler, read, reader);

    ms_read_scheduler_measure(scheduler, read);
    return rc;
}
