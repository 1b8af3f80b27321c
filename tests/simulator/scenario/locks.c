#include "tests/simulator/scenario/locks.h"

#include "common/base/clock.h"
#include "supervisor/ctl/client/mutex.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"

enum {
    CONTENDERS = 2,
    TTL_S = 3
};

static struct contender {
    pthread_t thread;
    uint64_t random;
    struct ms_instant holds_until; /* Until then, it may act as the holder. */
} contenders[CONTENDERS];

static uint64_t last_token;
static unsigned acquisitions;
static bool is_done; /* The lock has had a holder since the clients were told to stop. */

static void claim(struct contender *self, const struct client_mutex *mutex)
{
    for (const struct contender *other = contenders; other < contenders + CONTENDERS; other++) {
        check_that(other == self || client_has_passed(other->holds_until),
                   "a lock has two holders: tokens %" PRIu64 " and %" PRIu64, last_token,
                   mutex->revision);
    }
    check_that(mutex->revision >= last_token,
               "a lock's token went back: %" PRIu64 " after %" PRIu64, mutex->revision, last_token);
    acquisitions += mutex->revision > last_token;
    is_done = task_clients_stop;
    last_token = mutex->revision;
    self->holds_until = mutex->lease.give_up_at;
}

static void contend(struct contender *self, struct client *client)
{
    struct client_mutex mutex = {.client = client, .prefix = "/lock/", .lease.ttl_s = TTL_S};
    struct ms_instant release_at = CLIENT_NEVER;
    struct ms_err err;
    int rc = client_mutex_enqueue(&mutex, ms_bytes_of_text(""), &err);

    while (rc == MS_OK && !is_done && !client_has_passed(release_at)) {
        rc = client_mutex_poll(&mutex, release_at, &err);
        if (rc == MS_OK && mutex.is_holder && !client_has_passed(mutex.lease.give_up_at)) {
            claim(self, &mutex);
            if (release_at.ns == CLIENT_NEVER.ns) {
                release_at =
                    ms_clock_add_ms(ms_clock_now(), ONE_OF_NUMBERS(&self->random, 10, 500, 5000));
                (void)rpc_note(client, mutex.key, rc, &err);
            }
        }
    }
    /* A holder that has failed keeps its claim, so that an early expiry shows as a second holder.
     */
    if (!rpc_note(client, "hold the lock", rc, &err) || task_one_in(&self->random, 5)) {
        free(mutex.key);
        mutex.key = NULL; /* The release then leaves the lease to expire. */
    } else {
        self->holds_until.ns = 0;
    }
    (void)client_mutex_release(&mutex, &err);
}

static void *run_contender(void *ctx)
{
    struct contender *self = ctx;
    struct client client;

    rpc_init(&client, RPC_ANY_MEMBER, "tester");
    while (!is_done) {
        contend(self, &client);
        client_next_endpoint(&client);
        task_sleep_ms(test_random_below(&self->random, config.pause_max_ms));
    }
    client_fini(&client);
    return NULL;
}

void locks_start(uint64_t random)
{
    for (size_t i = 0; i < CONTENDERS; i++) {
        contenders[i].random = test_random(&random);
        contenders[i].thread = task_start(run_contender, &contenders[i]);
    }
}

void locks_finish(void)
{
    TASK_AWAIT(is_done, CONFIG_RECOVERY_MS, "nobody acquires the lock");
    for (size_t i = 0; i < CONTENDERS; i++) {
        (void)pthread_join(contenders[i].thread, NULL);
    }
    task_note("count: %u lock acquisitions", acquisitions);
}
