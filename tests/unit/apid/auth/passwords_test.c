/*
 * Tests the login queues, with a clock that advances only when the test says so.
 */
#include "apid/auth/passwords.h"

#include <sys/syscall.h>
#include <time.h>

#include "tests/unit/apid/api_fixture.h"
#include "tests/unit/common/auth/fixture.h"

#define PASSWORD "secret"
#define HASH     "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"

static uint64_t now_ms = 1000;
static struct passwords *passwords;

int clock_gettime(clockid_t clock, struct timespec *out)
{
    if (clock != CLOCK_BOOTTIME) {
        return (int)syscall(SYS_clock_gettime, clock, out);
    }
    *out = (struct timespec){.tv_sec = (time_t)(now_ms / 1000),
                             .tv_nsec = (long)(now_ms % 1000 * MS_CLOCK_NS_PER_MS)};
    return 0;
}

static void set_up(void)
{
    fixture_start(FIXTURE_TIMEOUT_MS);
    fixture_init();
    cr_assert_eq(change(MS_AUTH_CHANGE_PASSWORD, "root", HASH), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_CHANGE_PASSWORD, "alice", HASH), MS_RESULT_OK);
    cr_assert_eq(passwords_create(fixture.apid.http, 0, 1, &passwords, NULL), MS_OK);
}

static void tear_down(void)
{
    passwords_destroy(passwords);
    fixture_fini();
}

TestSuite(passwords, .init = set_up, .fini = tear_down, .timeout = 120);

struct login {
    struct password_job job;
    int rc; /* MS_EAGAIN while the job is pending */
};

static void on_done(struct password_job *job, int rc)
{
    MS_CONTAINER_OF(job, struct login, job)->rc = rc;
}

static struct password_attempt attempt_of(uint8_t address, const char *name, const char *password)
{
    return (struct password_attempt){
        .name = text(name), .password = text(password), .address.bytes = {[7] = address}};
}

static void begin(struct login *login, uint8_t address, const char *name, const char *password)
{
    *login = (struct login){
        .job = {.done = on_done, .attempt = attempt_of(address, name, password)}, .rc = MS_EAGAIN};
    cr_assert_eq(passwords_verify(passwords, &login->job), MS_OK);
}

static void pump(void)
{
    passwords_pump(passwords, &auth, ms_clock_now());
}

static int finish(const struct login *login)
{
    for (pump(); login->rc == MS_EAGAIN; pump()) {
        http_run(fixture.apid.http, 1);
    }
    return login->rc;
}

static int log_in(uint8_t address, const char *name, const char *password)
{
    struct login login;

    begin(&login, address, name, password);
    return finish(&login);
}

static bool is_cached(uint8_t address, const char *name)
{
    const struct password_attempt attempt = attempt_of(address, name, PASSWORD);

    return passwords_is_cached(passwords, &attempt, id_of(name));
}

/* Makes guesses and cancels them at once, as an attacker would who wants to probe the cache. */
static void probe(uint8_t address, const char *name, int count)
{
    for (int i = 0; i < count; i++) {
        struct login login;

        begin(&login, address, name, "canceled guess");
        passwords_cancel(passwords, &login.job);
        pump();
    }
}

Test(passwords, only_the_current_password_of_the_same_user_is_cached)
{
    cr_assert_not(is_cached(1, "alice"));
    cr_assert_eq(log_in(1, "alice", PASSWORD), MS_OK);
    cr_assert(is_cached(2, "alice"));
    cr_assert_not(is_cached(1, "root"));
    cr_assert_eq(log_in(1, "alice", "secreT"), MS_EPERM);
    cr_assert_eq(log_in(1, "unknown", PASSWORD), MS_EPERM);
    cr_assert_eq(change(MS_AUTH_CHANGE_PASSWORD, "alice", ""), MS_RESULT_OK);
    cr_assert_not(is_cached(1, "alice"));
    cr_assert_eq(log_in(1, "alice", ""), MS_EPERM);
}

/* Uses up the failures that cause no delay. */
static void fail_freely(uint8_t address, const char *name)
{
    for (int i = 0; i < PASSWORDS_FREE_FAILURES; i++) {
        cr_assert_eq(log_in(address, name, "old"), MS_EPERM);
    }
}

static void wait_until_delayed(const struct login *login)
{
    for (pump(); login->job.queue != NULL; pump()) {
        http_run(fixture.apid.http, 1);
    }
}

/* Checks that the login ends with `rc` after exactly wait_ms. */
static void expect_after(const struct login *login, uint64_t wait_ms, int rc)
{
    now_ms += wait_ms - 1;
    pump();
    cr_assert_eq(login->rc, MS_EAGAIN);
    cr_assert_gt(passwords_next_due_ms(passwords, ms_clock_now()), 0);
    now_ms++;
    pump();
    cr_assert_eq(login->rc, rc);
}

Test(passwords, a_new_guess_pauses_only_its_user_and_address)
{
    struct login guess;
    struct login login;

    fail_freely(1, "alice");
    begin(&guess, 1, "alice", "guess");
    begin(&login, 1, "alice", PASSWORD);
    wait_until_delayed(&guess);
    cr_assert_eq(log_in(2, "alice", PASSWORD), MS_OK);
    cr_assert_eq(log_in(1, "root", PASSWORD), MS_OK);
    cr_assert_not(is_cached(1, "alice"));
    expect_after(&login, PASSWORDS_PAUSE_MS, MS_OK);
    expect_after(&guess, PASSWORDS_REJECTION_DELAY_MS - PASSWORDS_PAUSE_MS, MS_EPERM);

    now_ms += PASSWORDS_FORGET_MS;
    pump();
    cr_assert_eq(log_in(1, "alice", "another guess"), MS_EPERM);
    cr_assert(is_cached(1, "alice"));
}

Test(passwords, guesses_wait_for_their_rejection_outside_the_queue)
{
    static struct login guesses[100];

    fail_freely(1, "alice");
    for (size_t i = 0; i < 100; i++) {
        char password[16];
        size_t waiting = 0;

        (void)snprintf(password, sizeof(password), "guess%zu", i);
        begin(&guesses[i], 1, "alice", password);
        wait_until_delayed(&guesses[i]);
        now_ms += PASSWORDS_PAUSE_MS;
        cr_assert_eq(log_in(1, "alice", PASSWORD), MS_OK);
        for (size_t j = 0; j <= i; j++) {
            waiting += guesses[j].rc == MS_EAGAIN;
        }
        cr_assert_gt(waiting, i / 2);
    }
    now_ms += PASSWORDS_REJECTION_DELAY_MAX_MS;
    pump();
    cr_assert_eq(guesses[99].rc, MS_EPERM);
}

Test(passwords, an_outdated_password_delays_only_its_own_clients)
{
    static struct login outdated[100];

    fail_freely(1, "alice");
    for (size_t i = 0; i < 100; i++) {
        begin(&outdated[i], 1, "alice", "old");
    }
    cr_assert_eq(log_in(1, "alice", PASSWORD), MS_OK);
    passwords_cancel(passwords, &outdated[0].job);
    cr_assert(is_cached(1, "alice"));
    expect_after(&outdated[99], PASSWORDS_REJECTION_DELAY_MS, MS_EPERM);
    cr_assert_eq(outdated[0].rc, MS_EAGAIN);
}

Test(passwords, a_wrong_password_is_known_only_for_its_address_and_until_a_change)
{
    struct login guess;

    fail_freely(1, "alice");
    cr_assert_eq(log_in(1, "bob", PASSWORD), MS_EPERM);
    cr_assert_eq(change(MS_AUTH_ADD_USER, "bob", HASH), MS_RESULT_OK);
    cr_assert_eq(log_in(1, "bob", PASSWORD), MS_OK);

    cr_assert_eq(log_in(2, "alice", PASSWORD), MS_OK);
    probe(2, "alice", PASSWORDS_FREE_FAILURES);
    begin(&guess, 2, "alice", "old");
    wait_until_delayed(&guess);
    cr_assert_not(is_cached(2, "alice"), "this address has made a new guess");
}

Test(passwords, canceled_guesses_count_as_failures)
{
    struct login running;

    cr_assert_eq(log_in(1, "alice", PASSWORD), MS_OK);
    probe(1, "alice", PASSWORDS_FREE_FAILURES);
    cr_assert(is_cached(1, "alice"));
    begin(&running, 1, "alice", "guess");
    cr_assert_not(is_cached(1, "alice"));
    pump();
    passwords_cancel(passwords, &running.job);
    cr_assert_eq(log_in(2, "root", PASSWORD), MS_OK);
    cr_assert_eq(running.rc, MS_EAGAIN);
    cr_assert_not(is_cached(1, "alice"));
}

Test(passwords, many_user_names_neither_end_nor_avoid_a_delay)
{
    cr_assert_eq(log_in(2, "alice", PASSWORD), MS_OK);
    cr_assert_eq(log_in(2, "root", PASSWORD), MS_OK);
    probe(1, "alice", PASSWORDS_FREE_FAILURES + 1);
    for (int i = 1; i < PASSWORDS_ADDRESS_QUEUES_MAX; i++) {
        char name[16];

        (void)snprintf(name, sizeof(name), "user%d", i);
        probe(1, name, 1);
    }
    cr_assert(is_cached(1, "root"));
    probe(1, "root", PASSWORDS_FREE_FAILURES + 1);
    cr_assert_not(is_cached(1, "root"));
    cr_assert_not(is_cached(1, "alice"));
    cr_assert(is_cached(2, "root"));
}

Test(passwords, address_with_the_fewest_failures_goes_first)
{
    struct login suspect;
    struct login innocent;

    probe(1, "unknown", 1);
    begin(&suspect, 1, "root", "guess");
    begin(&innocent, 2, "alice", PASSWORD);
    cr_assert_eq(finish(&innocent), MS_OK);
    cr_assert_eq(suspect.rc, MS_EAGAIN);
    cr_assert_eq(finish(&suspect), MS_EPERM);
}

static void begin_from(struct login *login, struct http_address address, const char *password)
{
    *login = (struct login){.job = {.done = on_done, .attempt = attempt_of(0, "alice", password)},
                            .rc = MS_EAGAIN};
    login->job.attempt.address = address;
    cr_assert_eq(passwords_verify(passwords, &login->job), MS_OK);
}

/*
 * Lets alice mistype her password, and then log in behind 200 guesses. Their addresses differ from
 * hers in the byte at index `differing`, and from each other in the next byte.
 */
static void expect_early_turn(struct http_address home, size_t differing)
{
    static struct login guesses[200];
    struct login login;
    size_t served = 0;

    begin_from(&login, home, "typo");
    cr_assert_eq(finish(&login), MS_EPERM);
    for (size_t i = 0; i < 200; i++) {
        struct http_address address = home;

        address.bytes[differing]++;
        address.bytes[differing + 1] = (uint8_t)i;
        begin_from(&guesses[i], address, "guess");
    }
    cr_assert_eq(finish(&guesses[0]), MS_EPERM);
    begin_from(&login, home, PASSWORD);
    cr_assert_eq(finish(&login), MS_OK);
    for (size_t i = 0; i < 200; i++) {
        served += guesses[i].rc != MS_EAGAIN;
    }
    cr_assert_leq(served, 5);
}

Test(passwords, many_addresses_in_another_ipv4_network_block_no_login)
{
    expect_early_turn((struct http_address){{[10] = 0xff, 0xff, 10, 0, 0, 1}}, 13);
}

Test(passwords, many_addresses_in_another_ipv4_subnet_block_no_login)
{
    expect_early_turn((struct http_address){{[10] = 0xff, 0xff, 10, 0, 0, 1}}, 14);
}

Test(passwords, many_addresses_in_another_ipv6_subnet_block_no_login)
{
    expect_early_turn((struct http_address){{0x20, 0x01, 0x0d, 0xb8}}, 5);
}

Test(passwords, waiting_jobs_see_a_user_who_was_added_meanwhile)
{
    struct login logins[10];

    for (size_t i = 0; i < 10; i++) {
        begin(&logins[i], 1, "bob", PASSWORD);
    }
    pump();
    cr_assert_eq(change(MS_AUTH_ADD_USER, "bob", HASH), MS_RESULT_OK);
    cr_assert_eq(finish(&logins[0]), MS_EPERM);
    cr_assert_eq(finish(&logins[1]), MS_OK);
    for (size_t i = 1; i < 10; i++) {
        cr_assert_eq(logins[i].rc, MS_OK, "one verification must serve all jobs");
        cr_assert_eq(logins[i].job.user, id_of("bob"));
    }
}
