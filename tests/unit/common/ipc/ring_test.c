/*
 * Tests that ring records arrive intact and in order, that no wakeup is lost, and that corrupt
 * shared memory is detected.
 */
#include "common/ipc/ring.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/ipc/ring_layout.h"
#include "tests/support/seed.h"

#define CAPACITY   4096u
#define GENERATION 7u
#define RECORD_MAX (CAPACITY / 2 - 8)

struct ring_fixture {
    int fd;
    struct ms_ring producer;
    struct ms_ring consumer;
    struct ms_ring_region *region; /* the ring's header in shared memory, which the tests corrupt */
};

static int create_ring(void)
{
    const struct ms_ring_spec spec = {.capacity_bytes = CAPACITY, .generation = GENERATION};
    struct ms_err err;
    int fd = -1;

    cr_assert_eq(ms_ring_create("test", &spec, &fd, &err), MS_OK, "%s", err.text);
    return fd;
}

static void attach_both(struct ring_fixture *f)
{
    struct ms_err err;

    cr_assert_eq(ms_ring_attach(f->fd, MS_RING_PRODUCER, GENERATION, &f->producer, &err), MS_OK,
                 "%s", err.text);
    cr_assert_eq(ms_ring_attach(f->fd, MS_RING_CONSUMER, GENERATION, &f->consumer, &err), MS_OK,
                 "%s", err.text);
    f->region = f->producer.region;
}

static void detach_both(struct ring_fixture *f)
{
    ms_ring_detach(&f->producer);
    ms_ring_detach(&f->consumer);
}

static void ring_fixture_init(struct ring_fixture *f)
{
    f->fd = create_ring();
    attach_both(f);
}

static void ring_fixture_fini(struct ring_fixture *f)
{
    detach_both(f);
    (void)close(f->fd);
}

/* Fills dst with a pattern derived from the record number n, so that records cannot be confused. */
static void fill(uint8_t *dst, size_t len_bytes, uint64_t n)
{
    for (size_t i = 0; i < len_bytes; i++) {
        dst[i] = (uint8_t)(n * 31 + i);
    }
}

static bool is_filled(const uint8_t *src, size_t len_bytes, uint64_t n)
{
    for (size_t i = 0; i < len_bytes; i++) {
        if (src[i] != (uint8_t)(n * 31 + i)) {
            return false;
        }
    }
    return true;
}

static int push(struct ms_ring *ring, size_t len_bytes, uint64_t n)
{
    void *record;
    int rc = ms_ring_reserve(ring, len_bytes, &record);

    if (rc == MS_OK) {
        fill(record, len_bytes, n);
        ms_ring_commit(ring);
    }
    return rc;
}

static void assert_pops(struct ms_ring *ring, size_t len_bytes, uint64_t n)
{
    const void *record;
    size_t got_bytes;

    cr_assert_eq(ms_ring_peek(ring, &record, &got_bytes), MS_OK);
    cr_assert_eq(got_bytes, len_bytes);
    cr_assert_eq((uintptr_t)record % 8, 0);
    cr_assert(is_filled(record, len_bytes, n));
    ms_ring_consume(ring);
}

static void assert_peek_fails(struct ms_ring *ring, int status)
{
    const void *record = ring;
    size_t len_bytes = 7;

    cr_assert_eq(ms_ring_peek(ring, &record, &len_bytes), status);
    cr_assert_eq(len_bytes, 7, "*len_bytes must be unchanged on error");
    cr_assert_eq(record, ring, "*out must be unchanged on error");
}

/* ---- records ------------------------------------------------------------------------------- */

Test(ring, empty_ring_has_nothing)
{
    struct ring_fixture f;

    ring_fixture_init(&f);
    assert_peek_fails(&f.consumer, MS_EAGAIN);
    ring_fixture_fini(&f);
}

Test(ring, every_length_arrives_whole)
{
    struct ring_fixture f;

    ring_fixture_init(&f);
    for (size_t len_bytes = 1; len_bytes <= RECORD_MAX; len_bytes++) {
        cr_assert_eq(push(&f.producer, len_bytes, len_bytes), MS_OK);
        assert_pops(&f.consumer, len_bytes, len_bytes);
    }
    assert_peek_fails(&f.consumer, MS_EAGAIN);
    ring_fixture_fini(&f);
}

Test(ring, longer_than_the_limit_is_rejected)
{
    struct ring_fixture f;
    void *record = &f;

    ring_fixture_init(&f);
    cr_assert_eq(ms_ring_record_max(&f.producer), RECORD_MAX);
    cr_assert_eq(ms_ring_reserve(&f.producer, RECORD_MAX + 1, &record), MS_ERANGE);
    cr_assert_eq(ms_ring_reserve(&f.producer, SIZE_MAX, &record), MS_ERANGE);
    cr_assert_eq(record, &f, "*out must be unchanged on error");
    ring_fixture_fini(&f);
}

Test(ring, records_wrap_around_at_every_offset)
{
    struct ring_fixture f;

    ring_fixture_init(&f);
    for (uint64_t offset = MS_RING_PAGE_BYTES - CAPACITY; offset < MS_RING_PAGE_BYTES;
         offset += 8) {
        detach_both(&f);
        attach_both(&f);
        atomic_store(&f.region->head, offset);
        atomic_store(&f.region->tail, offset);
        detach_both(&f);
        attach_both(&f);
        for (uint64_t n = 0; n < 3; n++) {
            cr_assert_eq(push(&f.producer, 1000 + n, offset + n), MS_OK);
        }
        for (uint64_t n = 0; n < 3; n++) {
            assert_pops(&f.consumer, 1000 + n, offset + n);
        }
    }
    ring_fixture_fini(&f);
}

Test(ring, nothing_is_visible_before_commit)
{
    struct ring_fixture f;
    void *record;

    ring_fixture_init(&f);
    cr_assert_eq(ms_ring_reserve(&f.producer, 100, &record), MS_OK);
    assert_peek_fails(&f.consumer, MS_EAGAIN);
    /* A second reservation of ring space replaces the first reservation. */
    cr_assert_eq(push(&f.producer, 9, 1), MS_OK);
    assert_pops(&f.consumer, 9, 1);
    assert_peek_fails(&f.consumer, MS_EAGAIN);
    ring_fixture_fini(&f);
}

Test(ring, peek_is_repeatable_until_consume)
{
    struct ring_fixture f;
    const void *first;
    const void *second;
    size_t len_bytes;

    ring_fixture_init(&f);
    cr_assert_eq(push(&f.producer, 9, 1), MS_OK);
    cr_assert_eq(ms_ring_peek(&f.consumer, &first, &len_bytes), MS_OK);
    cr_assert_eq(ms_ring_peek(&f.consumer, &second, &len_bytes), MS_OK);
    cr_assert_eq(first, second);
    assert_pops(&f.consumer, 9, 1);
    ring_fixture_fini(&f);
}

Test(ring, reattach_continues_from_shared_indexes)
{
    struct ring_fixture f;

    ring_fixture_init(&f);
    for (uint64_t n = 0; n < 10; n++) {
        cr_assert_eq(push(&f.producer, 50, n), MS_OK);
    }
    assert_pops(&f.consumer, 50, 0);
    detach_both(&f);
    attach_both(&f);
    cr_assert_eq(push(&f.producer, 50, 10), MS_OK);
    for (uint64_t n = 1; n <= 10; n++) {
        assert_pops(&f.consumer, 50, n);
    }
    assert_peek_fails(&f.consumer, MS_EAGAIN);
    ring_fixture_fini(&f);
}

/* Compares random pushes and pops of random lengths with a simple model. */
Test(ring, behaves_like_a_queue)
{
    uint64_t random = test_seed("ring behaves_like_a_queue");
    struct ring_fixture f;
    uint64_t lengths[CAPACITY];
    uint64_t pushed = 0;
    uint64_t popped = 0;

    ring_fixture_init(&f);
    for (int step = 0; step < 200000; step++) {
        bool wants_push = test_random_below(&random, 2) == 0;

        if (wants_push) {
            size_t bound = test_random_below(&random, 8) == 0 ? RECORD_MAX : 64;
            size_t len_bytes = 1 + test_random_below(&random, bound);
            int rc = push(&f.producer, len_bytes, pushed);

            if (rc == MS_OK) {
                lengths[pushed % CAPACITY] = len_bytes;
                pushed++;
            } else {
                cr_assert_eq(rc, MS_EAGAIN);
                cr_assert_gt(pushed, popped, "an empty ring must accept any valid record");
            }
        } else if (pushed > popped) {
            assert_pops(&f.consumer, lengths[popped % CAPACITY], popped);
            popped++;
        } else {
            assert_peek_fails(&f.consumer, MS_EAGAIN);
        }
    }
    ring_fixture_fini(&f);
}

/* ---- waiting ------------------------------------------------------------------------------- */

Test(ring, waiting_producer_is_woken_once)
{
    struct ring_fixture f;
    void *record;
    uint64_t n = 0;

    ring_fixture_init(&f);
    /*
     * The first call to ms_ring_producer_waits() after a consumer attaches is a special case: it
     * always checks whether the producer is waiting. Make that call now, so that it does not affect
     * the test.
     */
    (void)ms_ring_producer_waits(&f.consumer);
    while (push(&f.producer, 100, n) == MS_OK) {
        n++;
    }
    cr_assert_eq(n, CAPACITY / 112, "records must be packed without gaps");
    cr_assert_not(ms_ring_producer_waits(&f.consumer), "no space has been freed yet");
    assert_pops(&f.consumer, 100, 0);
    cr_assert(ms_ring_producer_waits(&f.consumer));
    assert_pops(&f.consumer, 100, 1);
    cr_assert_not(ms_ring_producer_waits(&f.consumer), "the wakeup must be reported only once");
    cr_assert_eq(ms_ring_reserve(&f.producer, 100, &record), MS_OK);
    ring_fixture_fini(&f);
}

Test(ring, sleeping_consumer_is_woken_once)
{
    struct ring_fixture f;

    ring_fixture_init(&f);
    cr_assert(ms_ring_prepare_sleep(&f.consumer));
    cr_assert_eq(push(&f.producer, 1, 0), MS_OK);
    cr_assert(ms_ring_consumer_sleeps(&f.producer));
    cr_assert_eq(push(&f.producer, 1, 1), MS_OK);
    cr_assert_not(ms_ring_consumer_sleeps(&f.producer), "the wakeup must be reported only once");
    ring_fixture_fini(&f);
}

Test(ring, consumer_does_not_sleep_with_pending_records)
{
    struct ring_fixture f;

    ring_fixture_init(&f);
    cr_assert_eq(push(&f.producer, 1, 0), MS_OK);
    cr_assert_not(ms_ring_prepare_sleep(&f.consumer),
                  "must not sleep with a newly committed record");
    cr_assert_eq(push(&f.producer, 1, 1), MS_OK);
    assert_pops(&f.consumer, 1, 0);
    cr_assert_not(ms_ring_prepare_sleep(&f.consumer), "must not sleep with an unconsumed record");
    cr_assert_not(ms_ring_consumer_sleeps(&f.producer), "the sleep flag must have been cleared");
    assert_pops(&f.consumer, 1, 1);
    cr_assert(ms_ring_prepare_sleep(&f.consumer));
    ring_fixture_fini(&f);
}

Test(ring, no_wakeup_without_progress)
{
    struct ring_fixture f;

    ring_fixture_init(&f);
    cr_assert_eq(push(&f.producer, 1, 0), MS_OK);
    cr_assert_not(ms_ring_consumer_sleeps(&f.producer));
    assert_pops(&f.consumer, 1, 0);
    cr_assert(ms_ring_prepare_sleep(&f.consumer));
    cr_assert_not(ms_ring_consumer_sleeps(&f.producer), "no wakeup is needed without a new commit");
    ring_fixture_fini(&f);
}

/*
 * The previous producer might have died after adding a record to the ring but before waking the
 * consumer.
 */
Test(ring, new_producer_sends_a_missed_wakeup)
{
    struct ring_fixture f;

    ring_fixture_init(&f);
    cr_assert(ms_ring_prepare_sleep(&f.consumer));
    cr_assert_eq(push(&f.producer, 1, 0), MS_OK);
    ms_ring_detach(&f.producer);
    cr_assert_eq(ms_ring_attach(f.fd, MS_RING_PRODUCER, GENERATION, &f.producer, NULL), MS_OK);
    cr_assert(ms_ring_consumer_sleeps(&f.producer));
    ring_fixture_fini(&f);
}

/* ---- corrupt shared memory ---------------------------------------------------------------- */

Test(ring, invalid_tail_is_corrupt)
{
    /* These tail positions are invalid for a consumer at position 48. */
    static const uint64_t tails[] = {0, 40, 49, 52, 48 + CAPACITY + 8, UINT64_MAX - 7};

    for (size_t i = 0; i < sizeof(tails) / sizeof(tails[0]); i++) {
        struct ring_fixture f;

        ring_fixture_init(&f);
        for (uint64_t n = 0; n < 3; n++) {
            cr_assert_eq(push(&f.producer, 8, n), MS_OK);
            assert_pops(&f.consumer, 8, n);
        }
        cr_assert_eq(f.consumer.position, 48);
        atomic_store(&f.region->tail, tails[i]);
        assert_peek_fails(&f.consumer, MS_ECORRUPT);
        cr_assert_not(ms_ring_prepare_sleep(&f.consumer), "must not sleep on a corrupt ring");
        ring_fixture_fini(&f);
    }
}

Test(ring, invalid_head_is_corrupt)
{
    /*
     * The test fills the ring, and the producer last sees the consumer's index (the head) at
     * position 16. None of these values is then a valid new head.
     */
    static const uint64_t heads[] = {0, 8, 17, CAPACITY + 24, UINT64_MAX - 7};

    for (size_t i = 0; i < sizeof(heads) / sizeof(heads[0]); i++) {
        struct ring_fixture f;
        void *record = &f;

        ring_fixture_init(&f);
        while (push(&f.producer, 8, 0) == MS_OK) {
        }
        assert_pops(&f.consumer, 8, 0);
        cr_assert_eq(push(&f.producer, 8, 0), MS_OK);
        cr_assert_eq(f.producer.peer_position, 16);
        atomic_store(&f.region->head, heads[i]);
        cr_assert_eq(ms_ring_reserve(&f.producer, 8, &record), MS_ECORRUPT, "head %zu", i);
        cr_assert_eq(record, &f, "*out must be unchanged on error");
        ring_fixture_fini(&f);
    }
}

Test(ring, invalid_length_is_corrupt)
{
    /*
     * These record lengths are invalid when the producer has made only 16 bytes available to the
     * consumer.
     */
    static const uint64_t lengths[] = {0,        9,          RECORD_MAX,    RECORD_MAX + 1,
                                       CAPACITY, UINT64_MAX, UINT64_MAX - 8};

    for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
        struct ring_fixture f;

        ring_fixture_init(&f);
        cr_assert_eq(push(&f.producer, 8, 0), MS_OK);
        memcpy(f.producer.data, &lengths[i], sizeof(lengths[i]));
        assert_peek_fails(&f.consumer, MS_ECORRUPT);
        ring_fixture_fini(&f);
    }
}

/* ---- attaching ----------------------------------------------------------------------------- */

static void assert_rejected(int fd, uint64_t generation)
{
    struct ms_ring ring = {.position = 77};
    struct ms_err err;

    cr_assert_eq(ms_ring_attach(fd, MS_RING_CONSUMER, generation, &ring, &err), MS_ECORRUPT);
    cr_assert_eq(err.status, MS_ECORRUPT);
    cr_assert_eq(ring.position, 77, "*out must be unchanged on error");
}

Test(ring, create_rejects_invalid_capacities)
{
    static const uint64_t capacities[] = {
        0, 1, CAPACITY / 2, CAPACITY + 1, CAPACITY * 3, 2 * MS_RING_CAPACITY_MAX, UINT64_MAX};

    for (size_t i = 0; i < sizeof(capacities) / sizeof(capacities[0]); i++) {
        const struct ms_ring_spec spec = {.capacity_bytes = capacities[i]};
        int fd = -7;

        cr_assert_eq(ms_ring_create("test", &spec, &fd, NULL), MS_EINVAL);
        cr_assert_eq(fd, -7);
    }
}

Test(ring, attach_rejects_another_generation)
{
    int fd = create_ring();

    assert_rejected(fd, GENERATION + 1);
    (void)close(fd);
}

Test(ring, attach_rejects_a_broken_header)
{
    struct ring_fixture f;

    ring_fixture_init(&f);
    f.region->magic++;
    assert_rejected(f.fd, GENERATION);
    f.region->magic--;
    f.region->version++;
    assert_rejected(f.fd, GENERATION);
    f.region->version--;
    f.region->capacity_bytes = 2 * MS_RING_PAGE_BYTES;
    assert_rejected(f.fd, GENERATION);
    f.region->capacity_bytes = CAPACITY + 8;
    assert_rejected(f.fd, GENERATION);
    f.region->capacity_bytes = CAPACITY;
    atomic_store(&f.region->tail, 4);
    assert_rejected(f.fd, GENERATION);
    atomic_store(&f.region->tail, CAPACITY + 8);
    assert_rejected(f.fd, GENERATION);
    atomic_store(&f.region->tail, CAPACITY);
    atomic_store(&f.region->head, CAPACITY + 8);
    assert_rejected(f.fd, GENERATION);
    ring_fixture_fini(&f);
}

Test(ring, attach_rejects_unsealed_or_wrongly_sized_memory)
{
    static const off_t sizes[] = {0, 100, MS_RING_HEADER_BYTES, CAPACITY + 100,
                                  MS_RING_HEADER_BYTES + CAPACITY - 1};
    int fd;

    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        fd = memfd_create("short", MFD_CLOEXEC | MFD_ALLOW_SEALING);
        cr_assert_eq(ftruncate(fd, sizes[i]), 0);
        cr_assert_eq(fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL), 0);
        assert_rejected(fd, 0);
        (void)close(fd);
    }
    fd = memfd_create("unsealed", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    cr_assert_eq(ftruncate(fd, MS_RING_HEADER_BYTES + MS_RING_PAGE_BYTES), 0);
    assert_rejected(fd, 0);
    (void)close(fd);
    fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    assert_rejected(fd, 0);
    (void)close(fd);
}

Test(ring, memory_cannot_be_resized)
{
    int fd = create_ring();

    cr_assert_neq(ftruncate(fd, 0), 0);
    cr_assert_neq(ftruncate(fd, 2 * MS_RING_PAGE_BYTES + MS_RING_HEADER_BYTES), 0);
    (void)close(fd);
}

Test(ring, descriptor_may_be_closed_once_attached_and_detach_is_repeatable)
{
    struct ring_fixture f;

    ring_fixture_init(&f);
    (void)close(f.fd);
    cr_assert_eq(push(&f.producer, 8, 1), MS_OK);
    assert_pops(&f.consumer, 8, 1);
    detach_both(&f);
    detach_both(&f);
}

/* ---- two processes ------------------------------------------------------------------------- */

#define STRESS_RECORDS    200000u
#define STRESS_TIMEOUT_MS 20000

/*
 * Waits until the wakeup eventfd is signaled. Returns false on timeout, which indicates a lost
 * wakeup.
 */
static bool wait_doorbell(int fd)
{
    struct pollfd wait = {.fd = fd, .events = POLLIN};
    uint64_t count;

    return poll(&wait, 1, STRESS_TIMEOUT_MS) == 1 &&
           read(fd, &count, sizeof(count)) == (ssize_t)sizeof(count);
}

static void ring_doorbell(int fd)
{
    const uint64_t one = 1;

    cr_assert_eq(write(fd, &one, sizeof(one)), (ssize_t)sizeof(one));
}

/* Runs the producer process. Returns its exit status, which is 0 on success. */
static int produce(int ring_fd, int own_bell, int other_bell, uint64_t random)
{
    struct ms_ring ring;

    if (ms_ring_attach(ring_fd, MS_RING_PRODUCER, GENERATION, &ring, NULL) != MS_OK) {
        return 1;
    }
    for (uint64_t n = 0; n < STRESS_RECORDS;) {
        uint64_t batch = 1 + test_random_below(&random, 8);
        int rc = MS_OK;

        for (; batch > 0 && n < STRESS_RECORDS && rc == MS_OK; batch--) {
            rc = push(&ring, 1 + n % 300, n);
            n += rc == MS_OK;
        }
        if (ms_ring_consumer_sleeps(&ring)) {
            ring_doorbell(other_bell);
        }
        if (rc == MS_EAGAIN && !wait_doorbell(own_bell)) {
            return 2;
        }
        if (rc != MS_OK && rc != MS_EAGAIN) {
            return 3;
        }
    }
    return 0;
}

/*
 * The producer and the consumer sleep at every opportunity, thousands of times. Any wait that times
 * out fails the test.
 */
Test(ring, no_wake_up_is_lost_between_processes)
{
    uint64_t random = test_seed("ring no_wake_up_is_lost_between_processes");
    struct ring_fixture f;
    int producer_bell = eventfd(0, EFD_CLOEXEC);
    int consumer_bell = eventfd(0, EFD_CLOEXEC);
    uint64_t sleeps = 0;
    int status;
    pid_t child;

    ring_fixture_init(&f);
    child = fork();
    cr_assert_geq(child, 0);
    if (child == 0) {
        _exit(produce(f.fd, producer_bell, consumer_bell, random));
    }
    for (uint64_t n = 0; n < STRESS_RECORDS;) {
        uint64_t batch = 1 + test_random_below(&random, 8);
        const void *record;
        size_t len_bytes;
        int rc = MS_OK;

        for (; batch > 0 && n < STRESS_RECORDS && rc == MS_OK; batch--) {
            rc = ms_ring_peek(&f.consumer, &record, &len_bytes);
            if (rc == MS_OK) {
                assert_pops(&f.consumer, 1 + n % 300, n);
                n++;
            }
        }
        if (ms_ring_producer_waits(&f.consumer)) {
            ring_doorbell(producer_bell);
        }
        if (rc == MS_EAGAIN && ms_ring_prepare_sleep(&f.consumer)) {
            cr_assert(wait_doorbell(consumer_bell), "lost wake-up at record %lu", (unsigned long)n);
            sleeps++;
        }
    }
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == 0, "producer: status %x", status);
    cr_assert_gt(sleeps, 0);
    (void)close(producer_bell);
    (void)close(consumer_bell);
    ring_fixture_fini(&f);
}

Test(ring, used_bytes_counts_unconsumed_records)
{
    struct ring_fixture f;
    const void *record;
    void *reserved;
    size_t len_bytes;

    ring_fixture_init(&f);
    cr_assert_eq(ms_ring_used_bytes(&f.producer), 0);
    cr_assert_eq(ms_ring_reserve(&f.producer, 24, &reserved), MS_OK);
    ms_ring_commit(&f.producer);
    cr_assert_eq(ms_ring_used_bytes(&f.producer), 32, "used bytes must include the length prefix");
    cr_assert_eq(ms_ring_peek(&f.consumer, &record, &len_bytes), MS_OK);
    ms_ring_consume(&f.consumer);
    cr_assert_eq(ms_ring_used_bytes(&f.producer), 0);
    atomic_store(&f.region->head, UINT64_MAX / 2);
    cr_assert_eq(ms_ring_used_bytes(&f.producer), CAPACITY, "a corrupt index counts as full");
    ring_fixture_fini(&f);
}

Test(ring, light_traffic_stays_at_the_start_and_a_backlog_gets_the_whole_capacity)
{
    const struct ms_ring_spec spec = {.capacity_bytes = 1 << 20, .generation = GENERATION};
    struct ring_fixture f;
    uint64_t count = 0;

    cr_assert_eq(ms_ring_create("test", &spec, &f.fd, NULL), MS_OK);
    attach_both(&f);
    for (uint64_t n = 0; n < 5000; n++) {
        cr_assert_eq(push(&f.producer, 1016, n), MS_OK);
        assert_pops(&f.consumer, 1016, n);
    }
    for (size_t at = 65536; at < spec.capacity_bytes; at += 1024) {
        cr_assert_eq(f.producer.data[at + 1], 0, "a record has a length here");
    }
    while (push(&f.producer, 1016, count) == MS_OK) {
        count++;
    }
    cr_assert_eq(count, spec.capacity_bytes / 1024);
    detach_both(&f);
    attach_both(&f);
    for (uint64_t n = 0; n < count; n++) {
        assert_pops(&f.consumer, 1016, n);
    }
    ring_fixture_fini(&f);
}
