/*
 * Tests reading entries and terms from the Raft log, including while the log is being written,
 * compacted and truncated.
 */
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

#include "common/ipc/ring.h"
#include "storaged/log/reads.h"
#include "tests/unit/storaged/link_fixture.h"
#include "tests/unit/storaged/log_stores.h"

struct fixture {
    char path[FIXTURE_PATH_BYTES];
    struct log_store *store;
    struct log_reads reads;
    struct ms_link storaged_end;
    struct ms_link raftd_end;
};

static void on_each(void (*run)(struct fixture *f))
{
    for (size_t i = 0; i < IMPLEMENTATIONS; i++) {
        struct ms_err err = {.status = MS_OK};
        struct fixture f;

        fixture_make_dir(f.path);
        cr_assert_eq(implementations[i].open(f.path, &f.store, &err), MS_OK, "%s", err.text);
        log_reads_init(&f.reads, f.store);
        link_fixture_make(MS_LINK_RAFT_APPLY, MS_ROLE_RAFTD, 1, &f.storaged_end, &f.raftd_end);
        run(&f);
        ms_link_fini(&f.storaged_end);
        ms_link_fini(&f.raftd_end);
        log_reads_fini(&f.reads);
        log_store_destroy(f.store);
        fixture_remove_dir(f.path);
    }
}

/* Appends and syncs the entries [first, last] with the given term. */
static void put_term(struct fixture *f, raft_index first, raft_index last, raft_term term)
{
    for (raft_index index = first; index <= last; index++) {
        cr_assert_eq(fixture_put(f->store, index, term, "entry"), MS_OK);
    }
    cr_assert_eq(fixture_sync(f->store, NULL), MS_OK);
}

static struct ms_log_terms read_terms(struct fixture *f, struct ms_log_term_run *runs)
{
    const struct ms_log_terms_read read = {.request = 5};
    struct ms_ipc_message message;
    struct ms_log_terms terms;

    cr_assert_eq(log_reads_terms(&f->reads, &read, &f->storaged_end, NULL), MS_OK);
    cr_assert_eq(ms_link_receive(&f->raftd_end, &message), MS_OK);
    cr_assert_eq(message.type, MS_IPC_LOG_TERMS);
    memcpy(&terms, message.body, sizeof(terms));
    cr_assert_eq(terms.request, 5);
    cr_assert_eq(message.payload_bytes, terms.count * sizeof(*runs));
    cr_assert_leq(terms.count, LOG_READS_RUNS_MAX);
    memcpy(runs, message.payload, message.payload_bytes);
    ms_link_release(&f->raftd_end);
    return terms;
}

static void expect_run(const struct ms_log_term_run *run, raft_index index, raft_term term)
{
    cr_assert_eq(run->index, index, "%llu", (unsigned long long)run->index);
    cr_assert_eq(run->term, term, "%llu", (unsigned long long)run->term);
}

static void run_terms(struct fixture *f)
{
    struct ms_log_term_run runs[LOG_READS_RUNS_MAX];
    struct ms_log_terms terms = read_terms(f, runs);

    cr_assert_eq(terms.count, 1);
    cr_assert_eq(terms.first_index, 1);
    cr_assert_eq(terms.last_index, 0);
    expect_run(&runs[0], 0, 0);

    put_term(f, 1, 100, 1);
    put_term(f, 101, 101, 4);
    put_term(f, 102, 300, 5);
    terms = read_terms(f, runs);
    cr_assert_eq(terms.count, 4);
    cr_assert_eq(terms.first_index, 1);
    cr_assert_eq(terms.last_index, 300);
    expect_run(&runs[0], 0, 0);
    expect_run(&runs[1], 1, 1);
    expect_run(&runs[2], 101, 4);
    expect_run(&runs[3], 102, 5);

    put_term(f, 200, 210, 6);
    cr_assert_eq(fixture_snapshot_and_compact(f->store, 100, 1, 50), MS_OK);
    terms = read_terms(f, runs);
    cr_assert_eq(terms.count, 4);
    cr_assert_eq(terms.first_index, 51);
    cr_assert_eq(terms.last_index, 210);
    expect_run(&runs[0], 50, 1);
    expect_run(&runs[1], 101, 4);
    expect_run(&runs[2], 102, 5);
    expect_run(&runs[3], 200, 6);
}

Test(log_reads, returns_the_first_index_of_each_term)
{
    on_each(run_terms);
}

static void run_many_terms(struct fixture *f)
{
    struct ms_log_term_run runs[LOG_READS_RUNS_MAX];
    struct ms_log_terms terms;

    for (raft_index i = 1; i <= 300; i++) {
        cr_assert_eq(fixture_put(f->store, 2 * i - 1, i, "a"), MS_OK);
        cr_assert_eq(fixture_put(f->store, 2 * i, i, "b"), MS_OK);
    }
    cr_assert_eq(fixture_sync(f->store, NULL), MS_OK);
    terms = read_terms(f, runs);
    cr_assert_eq(terms.count, LOG_READS_RUNS_MAX);
    cr_assert_eq(terms.last_index, 600);
    cr_assert_eq(terms.first_index, runs[0].index + 1);
    for (uint32_t i = 0; i < terms.count; i++) {
        raft_term term = 300 - LOG_READS_RUNS_MAX + 1 + i;

        expect_run(&runs[i], 2 * term - 1, term);
    }
}

Test(log_reads, returns_the_newest_terms_if_there_are_too_many)
{
    on_each(run_many_terms);
}

static struct ms_log_entries read_entries(struct fixture *f, raft_index low, raft_index high,
                                          uint64_t max_bytes, struct ms_ipc_entry *last)
{
    const struct ms_log_read read = {
        .request = 9, .low = low, .high = high, .max_bytes = max_bytes};
    struct ms_log_entries response;
    struct ms_ipc_message message;
    struct ms_entries walk;
    const uint8_t *data;

    cr_assert_eq(log_reads_entries(&f->reads, &read, &f->storaged_end, NULL), MS_OK);
    cr_assert_eq(ms_link_receive(&f->raftd_end, &message), MS_OK);
    cr_assert_eq(message.type, MS_IPC_LOG_ENTRIES);
    memcpy(&response, message.body, sizeof(response));
    walk = (struct ms_entries){.payload = message.payload, .payload_bytes = message.payload_bytes};
    for (uint32_t i = 0; i < response.count; i++) {
        raft_term before = i > 0 ? last->term : 0;

        cr_assert_eq(ms_entries_next(&walk, last, &data), MS_OK);
        cr_assert_eq(last->index, low + i);
        cr_assert_geq(last->term, before, "terms must not decrease along the log");
    }
    ms_link_release(&f->raftd_end);
    return response;
}

static void run_entries(struct fixture *f)
{
    struct ms_ipc_entry last;

    put_term(f, 1, 100, 1);
    put_term(f, 101, 200, 2);
    cr_assert_eq(read_entries(f, 95, 105, 1 << 20, &last).count, 10);
    cr_assert_eq(last.term, 2);
    cr_assert_eq(read_entries(f, 95, 105, 0, &last).count, 1,
                 "at least one entry must be returned");
    cr_assert_eq(read_entries(f, 95, 105, 11, &last).count, 2,
                 "all entries within the size limit must be returned");
    cr_assert_eq(read_entries(f, 190, 202, 1 << 20, &last).status, MS_EUNAVAILABLE);
    cr_assert_eq(fixture_snapshot_and_compact(f->store, 150, 2, 99), MS_OK);
    cr_assert_eq(read_entries(f, 99, 110, 1 << 20, &last).status, MS_ECOMPACTED);
    cr_assert_eq(read_entries(f, 100, 110, 1 << 20, &last).count, 10);
}

Test(log_reads, entry_reads_respect_range_and_size_limits)
{
    on_each(run_entries);
}

static void run_large_entry(struct fixture *f)
{
    static char data[3 * MS_RING_CAPACITY_MIN + 1];
    const struct ms_log_read read = {.request = 9, .low = 3, .high = 4};
    struct ms_ipc_message message;
    struct ms_entries walk;
    const uint8_t *bytes;
    struct ms_ipc_entry last;

    ms_link_fini(&f->storaged_end);
    ms_link_fini(&f->raftd_end);
    link_fixture_make_sized(MS_LINK_RAFT_APPLY, MS_ROLE_RAFTD, 1, MS_RING_CAPACITY_MIN,
                            &f->storaged_end, &f->raftd_end);
    memset(data, 'x', sizeof(data) - 1);
    put_term(f, 1, 2, 1);
    cr_assert_eq(fixture_put(f->store, 3, 1, data), MS_OK);
    cr_assert_eq(fixture_sync(f->store, NULL), MS_OK);
    cr_assert_eq(read_entries(f, 1, 4, 1 << 20, &last).count, 2);
    while (log_reads_entries(&f->reads, &read, &f->storaged_end, NULL) == MS_EAGAIN) {
        cr_assert_eq(ms_link_receive(&f->raftd_end, &message), MS_EAGAIN);
    }
    cr_assert_eq(ms_link_receive(&f->raftd_end, &message), MS_OK);
    walk = (struct ms_entries){.payload = message.payload, .payload_bytes = message.payload_bytes};
    cr_assert_eq(ms_entries_next(&walk, &last, &bytes), MS_OK);
    cr_assert_eq(last.len_bytes, strlen(data));
    cr_assert_eq(memcmp(bytes, data, last.len_bytes), 0);
    ms_link_release(&f->raftd_end);
    cr_assert_eq(read_entries(f, 1, 4, 1 << 20, &last).count, 2,
                 "reads must still work after a large entry");
}

Test(log_reads, entry_larger_than_the_ring_is_sent_in_parts)
{
    on_each(run_large_entry);
}

/* ---- concurrent writes --------------------------------------------------------------------- */

/*
 * The writer stops after this many rounds. Otherwise a slow reader might never finish, because the
 * reader starts over whenever the log is truncated.
 */
#define ROUNDS 300

struct writer {
    struct log_store *store;
    atomic_uint rounds;
};

/* Repeatedly overwrites the end of the log, each time with a higher term. */
static void *write_and_truncate(void *ctx)
{
    struct writer *writer = ctx;

    for (raft_term term = 2; atomic_load(&writer->rounds) < ROUNDS; term++) {
        raft_index first = 21 + term * 7 % 20;

        for (raft_index index = first; index <= 60; index++) {
            cr_assert_eq(fixture_put(writer->store, index, term, "other"), MS_OK);
        }
        cr_assert_eq(fixture_sync(writer->store, NULL), MS_OK);
        atomic_fetch_add(&writer->rounds, 1);
    }
    return NULL;
}

static void run_concurrently(struct fixture *f)
{
    struct ms_log_term_run runs[LOG_READS_RUNS_MAX];
    struct writer writer = {.store = f->store};
    pthread_t thread;

    put_term(f, 1, 60, 1);
    cr_assert_eq(pthread_create(&thread, NULL, write_and_truncate, &writer), 0);
    while (atomic_load(&writer.rounds) < ROUNDS) {
        struct ms_log_terms terms = read_terms(f, runs);
        struct ms_ipc_entry last;

        cr_assert_eq(read_entries(f, 1, 61, 1 << 20, &last).count, 60);
        cr_assert_eq(terms.first_index, 1);
        for (uint32_t i = 1; i < terms.count; i++) {
            cr_assert_gt(runs[i].index, runs[i - 1].index);
            cr_assert_gt(runs[i].term, runs[i - 1].term);
        }
        /* Yield the CPU. Otherwise the writer would rarely get the log's lock on a busy machine. */
        (void)sched_yield();
    }
    cr_assert_eq(pthread_join(thread, NULL), 0);
}

Test(log_reads, responses_are_consistent_during_truncation)
{
    on_each(run_concurrently);
}
