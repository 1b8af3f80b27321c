/*
 * Kills a node's workers at random under load, and checks that no acknowledged write is lost.
 *
 * Writers continuously create keys and overwrite them with increasing values, using both plain
 * writes and compare-and-set. Readers run at the same time. In the first half of the run, only
 * raftd and storaged are killed, and no request may fail. In the second half, apid is killed too,
 * and only its open connections may break.
 *
 * Occasionally a worker is suspended with SIGSTOP instead, until the supervisor replaces it. With
 * the memory engine, reads must continue while storaged is suspended.
 *
 * Then each worker is killed several times on its own, to measure how long writes are unavailable.
 * These times depend on the machine. With --no-time-limit, they are only printed, and the node
 * gets timeouts that suit a busy machine.
 *
 * At the end, every key must have its last acknowledged value, and its version must show that no
 * write was applied twice. The check is repeated after a power failure.
 *
 * --auth enables authentication. The clients then identify themselves as a user who is not root.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/crash/connection.h"
#include "tests/crash/ledger.h"
#include "tests/support/admin.h"
#include "tests/support/check.h"
#include "tests/support/node.h"
#include "tests/support/seed.h"

enum {
    WRITERS = 4,
    READERS = 2,
    KILL_MIN_MS = 100,
    KILL_MAX_MS = 400,
    /*
     * With RocksDB, the test's intervals and time limits are multiplied by this factor, because
     * RocksDB is slow to open.
     */
    ROCKSDB_SLOWDOWN = 3,
    STOP_PERCENT = 4, /* Percentage of faults that use SIGSTOP instead of SIGKILL. */
    STEADY_KEYS = 16, /* Number of keys that are written once and read continuously. */
    /* Number of times that each worker is killed to measure its recovery time. */
    RECOVERY_SAMPLES = 11,
    MEDIAN_MAX_MS = 100
};

enum victim {
    VICTIM_RAFTD,
    VICTIM_STORAGED,
    VICTIM_APID,
    VICTIM_COUNT,
};

static const char *const victim_names[VICTIM_COUNT] = {"raftd", "storaged", "apid"};

/*
 * Time after which the supervisor replaces a worker that does not respond. It is shorter than the
 * default, so that several suspended workers get replaced even in a short run.
 */
#define LIVENESS_DEADLINE_MS "600"

/*
 * Number of responses that show that the node is serving. The test waits for this many before it
 * suspends a worker with SIGSTOP. One response is not enough, because the node might have sent it
 * before the wait began.
 */
#define RESPONSES_BEFORE_STOP 8

enum phase {
    PHASE_NO_FAILURE, /* Only raftd and storaged are killed. */
    PHASE_ALL,        /* apid is killed too, so connections may break. */
};

/* State shared by all threads. */
static struct node node;
static _Atomic bool stop_readers;
static _Atomic bool stop_writers;
static _Atomic int phase;
static _Atomic uint64_t failures;
static _Atomic uint64_t reads_done;
static _Atomic uint64_t writes_done;
static _Atomic uint64_t slowest_read_ns;
static _Atomic uint64_t kills[VICTIM_COUNT];
static _Atomic uint64_t stops[VICTIM_COUNT];
static uint64_t barriers_written;
static bool on_rocks; /* True if the key-value state or the Raft log is stored in RocksDB. */
static bool reads_need_storaged;
static const char *auth_kind; /* The argument of --auth, or NULL. */

struct writer {
    pthread_t thread;
    struct ledger ledger;
    uint64_t random;
    uint64_t next_value;
    uint64_t creates;
    uint64_t overwrites;
    uint64_t compare_and_sets;
};

struct reader {
    pthread_t thread;
    uint64_t random;
};

/*
 * Counts a request that failed although it should have succeeded. Only the first few such failures
 * are printed.
 */
static void count_failure(const char *what, const char *path, const struct reply *reply)
{
    if (atomic_fetch_add(&failures, 1) < 20) {
        (void)printf("  FAILED: %s %s: status %d%s%s %.200s\n", what, path, reply->status,
                     reply->status == 0 ? ", " : "",
                     reply->status == 0 ? strerror(reply->error) : "",
                     reply->body != NULL ? reply->body : "");
    }
}

/*
 * Returns true if the request's failure is acceptable: its connection broke during the test phase
 * in which apid is killed.
 */
static bool may_break(const struct reply *reply)
{
    return reply->status == 0 && atomic_load(&phase) == PHASE_ALL && reply->error != EAGAIN;
}

/* ---- writers ------------------------------------------------------------------------------- */

static void write_once(struct writer *writer, struct connection *connection)
{
    struct ledger *ledger = &writer->ledger;
    uint64_t dice = check_random_between(&writer->random, 0, 99);
    struct ledger_key *key = NULL;
    size_t position;
    struct reply reply;
    char path[64];
    char headers[64] = "";
    char value[32];
    uint64_t *counter = &writer->creates;

    if (dice >= 40 && ledger->count > 0) {
        position = (size_t)check_random_between(&writer->random, 0, ledger->count - 1);
        key = &ledger->keys[position];
        if (key->unknown != 0) {
            /* An earlier write to this key has an unknown outcome, so use a new key instead. */
            key = NULL;
        }
    }
    if (key == NULL) {
        key = ledger_add(ledger);
        position = ledger->count - 1;
        (void)snprintf(headers, sizeof(headers), "If-None-Match: *\r\n");
    } else if (dice >= 80) {
        (void)snprintf(headers, sizeof(headers), "If-Match: \"%" PRIu64 "\"\r\n", key->revision);
        counter = &writer->compare_and_sets;
    } else {
        counter = &writer->overwrites;
    }
    ledger_path(ledger, position, path, sizeof(path));
    (void)snprintf(value, sizeof(value), "%" PRIu64, ++writer->next_value);
    connection_send(connection, "PUT", path, headers, value, &reply);
    if (reply.status == 204) {
        atomic_fetch_add(&writes_done, 1);
        if (reply.revision <= key->revision) {
            count_failure("PUT with a revision that did not grow:", path, &reply);
        }
        key->value = writer->next_value;
        key->version++;
        key->revision = reply.revision;
        (*counter)++;
        return;
    }
    if (reply.sent_ns != 0) {
        key->unknown = writer->next_value;
    }
    if (!may_break(&reply)) {
        count_failure("PUT", path, &reply);
    }
}

/*
 * Checks that a random key still has its last acknowledged value, even if workers have died since
 * that write.
 */
static void read_back(struct writer *writer, struct connection *connection)
{
    struct ledger *ledger = &writer->ledger;
    size_t position = (size_t)check_random_between(&writer->random, 0, ledger->count - 1);
    const struct ledger_key *key = &ledger->keys[position];
    struct reply reply;
    char path[64];

    if (key->unknown != 0 || key->version == 0) {
        return;
    }
    ledger_path(ledger, position, path, sizeof(path));
    connection_send(connection, "GET", path, "", "", &reply);
    if (reply.status == 0 && may_break(&reply)) {
        return;
    }
    if (reply.status != 200 || strtoull(reply.body, NULL, 10) != key->value) {
        count_failure("GET of an acknowledged value", path, &reply);
    }
}

static void *run_writer(void *ctx)
{
    struct writer *writer = ctx;
    struct connection connection;

    connection_init(&connection, node.port);
    while (!atomic_load(&stop_writers)) {
        write_once(writer, &connection);
        if (check_random_between(&writer->random, 0, 9) == 0) {
            read_back(writer, &connection);
        }
    }
    connection_fini(&connection);
    return NULL;
}

/* ---- readers ------------------------------------------------------------------------------- */

static void steady_path(uint64_t number, char *dst, size_t dst_bytes)
{
    (void)snprintf(dst, dst_bytes, "/steady/%02" PRIu64, number);
}

static void *run_reader(void *ctx)
{
    struct reader *reader = ctx;
    struct connection connection;

    connection_init(&connection, node.port);
    while (!atomic_load(&stop_readers)) {
        uint64_t number = check_random_between(&reader->random, 0, STEADY_KEYS - 1);
        struct reply reply;
        char path[64];

        steady_path(number, path, sizeof(path));
        connection_send(&connection, "GET", path, "", "", &reply);
        if (reply.status == 200 && strtoull(reply.body, NULL, 10) == number) {
            uint64_t took_ns = reply.responded_ns - reply.sent_ns;
            uint64_t slowest = atomic_load(&slowest_read_ns);

            atomic_fetch_add(&reads_done, 1);
            while (atomic_load(&phase) == PHASE_NO_FAILURE && took_ns > slowest &&
                   !atomic_compare_exchange_weak(&slowest_read_ns, &slowest, took_ns)) {
            }
        } else if (!may_break(&reply)) {
            count_failure("GET", path, &reply);
        }
    }
    connection_fini(&connection);
    return NULL;
}

static void write_steady_keys(void)
{
    struct connection connection;

    connection_init(&connection, node.port);
    for (uint64_t i = 0; i < STEADY_KEYS; i++) {
        struct reply reply;
        char path[64];
        char value[16];

        steady_path(i, path, sizeof(path));
        (void)snprintf(value, sizeof(value), "%" PRIu64, i);
        connection_send(&connection, "PUT", path, "", value, &reply);
        check_that(reply.status == 204, "PUT %s: status %d", path, reply.status);
    }
    connection_fini(&connection);
}

/* ---- killer -------------------------------------------------------------------------------- */

static void sleep_until(struct ms_instant at)
{
    const struct timespec when = {.tv_sec = (time_t)(at.ns / 1000000000),
                                  .tv_nsec = (long)(at.ns % 1000000000)};

    while (clock_nanosleep(CLOCK_BOOTTIME, TIMER_ABSTIME, &when, NULL) == EINTR) {
    }
}

static void wait_for_growth(_Atomic uint64_t *counter)
{
    uint64_t wanted = atomic_load(counter) + RESPONSES_BEFORE_STOP;

    while (atomic_load(counter) < wanted) {
        sleep_until(ms_clock_add_ms(ms_clock_now(), 1));
    }
}

/*
 * Waits until both writes and reads succeed, which shows that the node has fully started. The test
 * must not suspend storaged before then, because the other workers need storaged to start. apid
 * needs it to locate the data, and raftd needs it to become the leader.
 */
static void wait_until_all_serve(void)
{
    wait_for_growth(&writes_done);
    wait_for_growth(&reads_done);
}

/*
 * Suspends a worker with SIGSTOP and waits until the supervisor kills that worker. If the worker is
 * storaged, checks that reads continue.
 */
static void stop_until_replaced(enum victim victim, pid_t pid)
{
    uint64_t reads_before;

    if (victim == VICTIM_STORAGED) {
        wait_until_all_serve();
    }
    if (kill(pid, SIGSTOP) != 0) {
        return;
    }
    atomic_fetch_add(&stops[victim], 1);
    reads_before = atomic_load(&reads_done);
    check_that(node_wait_gone(pid, NODE_DEADLINE_MS),
               "%s was stopped, but the supervisor did not replace it", victim_names[victim]);
    if (victim == VICTIM_STORAGED && !reads_need_storaged &&
        atomic_load(&reads_done) == reads_before) {
        (void)printf("  FAILED: no read succeeded while storaged was stopped\n");
        atomic_fetch_add(&failures, 1);
    }
}

static void kill_or_stop(enum victim victim, uint64_t *random)
{
    const char *name =
        victim == VICTIM_APID ? node_api_worker(atomic_load(&kills[victim])) : victim_names[victim];
    struct admin_worker worker = admin_worker(&node, name);

    if (worker.pid <= 0 || (on_rocks && strcmp(worker.state, "running") != 0)) {
        return; /* The worker is restarting, so do not inject a fault this time. */
    }
    if (check_random_between(random, 0, 99) < STOP_PERCENT) {
        stop_until_replaced(victim, worker.pid);
        return;
    }
    if (kill(worker.pid, SIGKILL) == 0) {
        atomic_fetch_add(&kills[victim], 1);
    }
}

/* Returns a random time for the next kill. */
static struct ms_instant draw_due(uint64_t *random)
{
    uint64_t wait_ms = check_random_between(random, KILL_MIN_MS, KILL_MAX_MS);

    return ms_clock_add_ms(ms_clock_now(), wait_ms * (on_rocks ? ROCKSDB_SLOWDOWN : 1));
}

/*
 * For a period of duration_ms, kills or suspends each of the first victim_count workers at random
 * intervals.
 */
static void run_killer(int victim_count, uint64_t duration_ms, uint64_t *random)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), duration_ms);
    struct ms_instant due[VICTIM_COUNT];

    for (int i = 0; i < VICTIM_COUNT; i++) {
        due[i] = draw_due(random);
    }
    for (;;) {
        int next = 0;

        for (int i = 1; i < victim_count; i++) {
            next = due[i].ns < due[next].ns ? i : next;
        }
        if (due[next].ns > end.ns) {
            sleep_until(end);
            return;
        }
        sleep_until(due[next]);
        kill_or_stop((enum victim)next, random);
        due[next] = draw_due(random);
    }
}

/* ---- test driver ---- */

/*
 * Performs one more write and waits for its response, which ensures that all earlier writes have
 * been applied. Earlier writes can be pending even after the clients have stopped, because a killed
 * apid can leave proposals in its IPC ring.
 */
static void write_barrier(void)
{
    struct connection connection;
    struct reply reply;

    connection_init(&connection, node.port);
    connection_send(&connection, "PUT", "/barrier", "", "1", &reply);
    check_that(reply.status == 204, "PUT /barrier: status %d", reply.status);
    barriers_written++;
    connection_fini(&connection);
}

/*
 * Compares the store with the ledgers (each writer's record of its acknowledged writes). Also
 * checks that the store's revision equals the number of applied writes.
 */
static bool check_store(struct writer *writers, const char *when)
{
    struct ledger ledgers[WRITERS];
    struct ledger_totals totals = {0};
    struct connection connection;
    uint64_t revision;
    uint64_t expected;

    for (int i = 0; i < WRITERS; i++) {
        ledgers[i] = writers[i].ledger;
    }
    write_barrier();
    connection_init(&connection, node.port);
    ledger_check(ledgers, WRITERS, &connection, &totals);
    connection_fini(&connection);
    revision = admin_status_number(&node, "revision");
    expected = 1 + STEADY_KEYS + barriers_written + totals.versions;
    if (revision != expected) {
        (void)printf("  ERROR: the store's revision is %" PRIu64 ", but its key versions imply "
                     "%" PRIu64 "\n",
                     revision, expected);
        totals.errors++;
    }
    (void)printf("%s: %" PRIu64 " keys, %" PRIu64 " acknowledged writes, %" PRIu64 " with "
                 "unknown outcome (%" PRIu64 " took effect), revision %" PRIu64 ", errors %" PRIu64
                 "\n",
                 when, totals.keys, totals.acknowledged, totals.unknown, totals.unknown_applied,
                 revision, totals.errors);
    return totals.errors == 0;
}

/* Kills one worker of a fully running node, and returns the milliseconds until a write succeeds. */
static double time_recovery(enum victim victim)
{
    struct ms_instant killed;
    double took_ms;
    pid_t pid;

    wait_for_growth(&writes_done);
    pid = admin_wait_replaced(&node, victim_names[victim], 0);
    killed = ms_clock_now();
    check_that(kill(pid, SIGKILL) == 0 && node_wait_gone(pid, NODE_DEADLINE_MS), "cannot kill %s",
               victim_names[victim]);
    write_barrier();
    took_ms = (double)(ms_clock_now().ns - killed.ns) / 1e6;
    /* Another API worker may have served the write, before this one was restarted. */
    (void)admin_wait_replaced(&node, victim_names[victim], pid);
    return took_ms;
}

static int compare_samples(const void *left, const void *right)
{
    double a = *(const double *)left;
    double b = *(const double *)right;

    return (a > b) - (a < b);
}

/*
 * Measures and prints each worker's recovery time while the writers run. Returns false if
 * `enforced` is true and a worker's median recovery time exceeds the limit.
 *
 * This function kills the workers itself, one at a time. The test's random kills are unsuitable for
 * the measurement, because their restarts overlap.
 */
static bool check_recovery_times(bool enforced)
{
    bool good = true;

    for (int victim = 0; victim < VICTIM_COUNT; victim++) {
        double samples_ms[RECOVERY_SAMPLES];
        double median;

        for (size_t i = 0; i < RECOVERY_SAMPLES; i++) {
            samples_ms[i] = time_recovery((enum victim)victim);
        }
        qsort(samples_ms, RECOVERY_SAMPLES, sizeof(samples_ms[0]), compare_samples);
        median = samples_ms[RECOVERY_SAMPLES / 2];
        (void)printf("%-8s killed %3" PRIu64 " times, stopped %2" PRIu64 "; kill to next "
                     "successful write: median %.1f ms, maximum %.1f ms\n",
                     victim_names[victim], atomic_load(&kills[victim]), atomic_load(&stops[victim]),
                     median, samples_ms[RECOVERY_SAMPLES - 1]);
        if (enforced && median > MEDIAN_MAX_MS * (on_rocks ? ROCKSDB_SLOWDOWN : 1)) {
            (void)printf("  FAILED: the median recovery time is too long\n");
            good = false;
        }
    }
    return good;
}

static bool run(unsigned seconds, uint64_t seed, bool has_time_limit)
{
    static struct writer writers[WRITERS];
    static struct reader readers[READERS];
    uint64_t killer_random = seed;
    uint64_t creates = 0;
    uint64_t overwrites = 0;
    uint64_t compare_and_sets = 0;
    bool good;

    node_init(&node);
    node_start(&node, "--liveness-deadline", has_time_limit ? LIVENESS_DEADLINE_MS : "2s",
               "--request-timeout", has_time_limit ? "5s" : "25s", "--snapshot-count", "5000",
               "--history", "2000", "--history-retention", "0", "--log-level", "warn", NULL);
    if (has_time_limit && node_is_sanitized()) {
        has_time_limit = false;
        (void)printf("SKIP: recovery times are not checked under a sanitizer\n");
    }
    if (auth_kind != NULL) {
        connection_enable_auth(&node, auth_kind);
    }
    write_steady_keys();
    for (unsigned i = 0; i < WRITERS; i++) {
        ledger_init(&writers[i].ledger, i);
        writers[i].random = seed + 1 + i;
        check_that(pthread_create(&writers[i].thread, NULL, run_writer, &writers[i]) == 0,
                   "pthread_create");
    }
    for (unsigned i = 0; i < READERS; i++) {
        readers[i].random = seed + 101 + i;
        check_that(pthread_create(&readers[i].thread, NULL, run_reader, &readers[i]) == 0,
                   "pthread_create");
    }

    run_killer(VICTIM_APID, seconds * 500, &killer_random);
    (void)printf("only raftd and storaged died: %" PRIu64
                 " requests failed, slowest read %.1f ms\n",
                 atomic_load(&failures), (double)atomic_load(&slowest_read_ns) / 1e6);
    atomic_store(&phase, PHASE_ALL);
    run_killer(VICTIM_COUNT, seconds * 500, &killer_random);

    /*
     * Stop the reader threads. They send requests without pausing, so they would compete with the
     * restarting worker for the CPU.
     */
    atomic_store(&stop_readers, true);
    for (unsigned i = 0; i < READERS; i++) {
        (void)pthread_join(readers[i].thread, NULL);
    }
    good = check_recovery_times(has_time_limit);

    atomic_store(&stop_writers, true);
    for (unsigned i = 0; i < WRITERS; i++) {
        (void)pthread_join(writers[i].thread, NULL);
        creates += writers[i].creates;
        overwrites += writers[i].overwrites;
        compare_and_sets += writers[i].compare_and_sets;
    }
    (void)printf("%" PRIu64 " creates, %" PRIu64 " overwrites, %" PRIu64
                 " compare-and-sets, %" PRIu64 " reads\n",
                 creates, overwrites, compare_and_sets, atomic_load(&reads_done));
    good = check_store(writers, "at the end") && good;
    node_power_cut(&node);
    node_start(&node, NULL);
    good = check_store(writers, "after a power cut") && good;
    good = atomic_load(&failures) == 0 && good;

    for (unsigned i = 0; i < WRITERS; i++) {
        ledger_fini(&writers[i].ledger);
    }
    if (good) {
        node_finish(&node);
    }
    node_fini(&node);
    return good;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"seconds", required_argument, NULL, 's'},
                                            {"seed", required_argument, NULL, 'r'},
                                            {"storage", required_argument, NULL, 'e'},
                                            {"raft-log", required_argument, NULL, 'l'},
                                            {"auth", required_argument, NULL, 'a'},
                                            {"no-time-limit", no_argument, NULL, 'n'},
                                            {NULL, 0, NULL, 0}};
    unsigned seconds = 60;
    bool has_time_limit = true;
    uint64_t seed;
    int option;
    bool good;

    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        switch (option) {
        case 's':
            seconds = (unsigned)strtoul(optarg, NULL, 10);
            break;
        case 'a':
            auth_kind = optarg;
            break;
        case 'n':
            has_time_limit = false;
            break;
        case 'r':
            (void)setenv("MS_SEED", optarg, 1);
            break;
        case 'e':
            (void)setenv("MS_TEST_STORAGE", optarg, 1);
            reads_need_storaged = strcmp(optarg, "memory") != 0;
            on_rocks = on_rocks || reads_need_storaged;
            break;
        case 'l':
            (void)setenv("MS_TEST_RAFT_LOG", optarg, 1);
            on_rocks = on_rocks || strcmp(optarg, "wal") != 0;
            break;
        default:
            (void)fprintf(stderr, "usage: crash-test [--seconds N] [--seed N] [--storage KIND] "
                                  "[--raft-log KIND] [--auth basic|token] [--no-time-limit]\n");
            return 2;
        }
    }
    if (seconds == 0 || seconds > 86400) {
        (void)fprintf(stderr, "crash-test: --seconds must be 1 to 86400\n");
        return 2;
    }
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    seed = test_seed("crash test");
    good = run(seconds, seed, has_time_limit);
    (void)printf("crash test: %s\n", good ? "passed" : "FAILED");
    return good ? 0 : 1;
}
