#include "tests/simulator/scenario/long_leases.h"

#include <sys/param.h>

#include "tests/simulator/scenario/async.h"
#include "tests/simulator/scenario/config.h"
#include "tests/simulator/scenario/model.h"
#include "tests/simulator/scenario/task.h"

enum {
    BUSY_LEASES = 4, /* These have keys, and are revoked. */
    EXTENSION_S = 1, /* A new leader adds an election timeout. */
    GONE = -1        /* The remaining time of a lease that does not exist. */
};

static struct lease {
    int64_t id;          /* 0 before the grant has succeeded, and once a revocation was sent. */
    uint64_t renewed_ms; /* When the last acknowledged grant or renewal was sent. */
} leases[LONG_LEASES];

/* A call, with what was known when it was sent. */
struct call {
    struct lease *lease;
    struct lease known;
    uint64_t sent_ms;
    bool is_revoked;
    bool is_followed_up;
};

#define HANDLER(function) \
    (&(struct async_handler){.on_response = (function), .ctx_bytes = sizeof(struct call)})

static unsigned check_count;

static struct call call_about(struct lease *lease)
{
    return (struct call){.lease = lease, .known = *lease, .sent_ms = task_now_ms()};
}

/* `left_s` is rounded down. */
static void check_time_left(int host, const struct call *call, int64_t left_s)
{
    const int64_t passed_ms = (int64_t)(task_now_ms() + 1 - call->known.renewed_ms);
    const int64_t owed_ms = CONFIG_LONG_TTL_S * INT64_C(1000) - passed_ms -
                            passed_ms * CONFIG_DRIFT_MAX_PPM / 1000000 - 1;

    check_that(!call->is_revoked || left_s == GONE, "a revoked lease exists: %" PRId64 ", host %d",
               call->known.id, host);
    check_that(left_s <= CONFIG_LONG_TTL_S + EXTENSION_S,
               "a lease is too long: %" PRId64 " has %" PRId64 " s on host %d", call->known.id,
               left_s, host);
    if (call->lease->id != call->known.id) {
        return;
    }
    check_that((left_s + 1) * 1000 > owed_ms,
               "a lease is shortened: %" PRId64 " has %" PRId64 " s on host %d, %" PRId64
               " ms after its renewal",
               call->known.id, left_s, host, passed_ms);
    check_count++;
    if (left_s == GONE) {
        call->lease->id = 0;
    }
}

static void on_time_to_live(int host, const void *message, const void *ctx)
{
    const struct v3_lease_time_to_live_response *response = message;
    const struct model_witness witness = {"the keys of a lease", host};
    const struct call *call = ctx;
    unsigned keys = 0;

    check_time_left(host, call, response->ttl);
    for (size_t i = 0; i < response->keys.count; i++) {
        keys |=
            1u << model_find(response->keys.items[i], (struct model_range){0, MODEL_KEYS}, witness);
    }
    model_see_lease(call->known.id, response->header->revision, keys, witness);
}

static void ask(int host, struct call call)
{
    async_call(host, V3_CALL_LEASE_TIME_TO_LIVE,
               &(struct v3_lease_time_to_live_request){.id = call.known.id, .keys = true},
               HANDLER(on_time_to_live), &call);
}

static void on_renewed(int host, const void *message, const void *ctx)
{
    const struct v3_lease_keep_alive_response *response = message;
    const struct call *call = ctx;
    struct lease *lease = call->lease;

    check_time_left(host, call, response->ttl > 0 ? response->ttl : GONE);
    if (lease->id == call->known.id) {
        lease->renewed_ms = MAX(lease->renewed_ms, call->sent_ms);
        if (call->is_followed_up) {
            ask(async_any_host(host), call_about(lease));
        }
    }
}

static void renew(int host, struct call call)
{
    async_call(host, V3_CALL_LEASE_KEEP_ALIVE, &(struct v3_lease_keep_alive_request){call.known.id},
               HANDLER(on_renewed), &call);
}

static void on_revoked(int host, const void *message, const void *ctx)
{
    const struct v3_lease_revoke_response *response = message;
    struct call call = *(const struct call *)ctx;

    model_see_lease(call.known.id, response->header->revision, 0,
                    (struct model_witness){"a revocation", host});
    call.is_revoked = true;
    ask(async_any_host(host), call);
    renew(async_any_host(host), call);
}

static void on_granted(int host, const void *message, const void *ctx)
{
    const struct v3_lease_grant_response *response = message;
    const struct call *call = ctx;

    *call->lease = (struct lease){.id = response->id, .renewed_ms = call->sent_ms};
    if (call->lease < leases + BUSY_LEASES) {
        ask(async_any_host(host), call_about(call->lease));
    }
}

void long_leases_grant(void)
{
    const int host = async_any_host(0);

    for (struct lease *lease = leases; lease < leases + LONG_LEASES; lease++) {
        if (lease->id == 0) {
            const struct call call = call_about(lease);

            async_call(host, V3_CALL_LEASE_GRANT,
                       &(struct v3_lease_grant_request){.ttl = CONFIG_LONG_TTL_S},
                       HANDLER(on_granted), &call);
        }
    }
}

int64_t long_leases_any(uint64_t *random)
{
    return leases[test_random_below(random, BUSY_LEASES)].id;
}

void long_leases_renew(unsigned number)
{
    if (leases[number].id != 0) {
        renew(async_any_host(0), call_about(&leases[number]));
    }
}

void long_leases_act(uint64_t *random)
{
    struct call call = call_about(&leases[test_random_below(random, BUSY_LEASES)]);

    if (call.known.id == 0) {
        return;
    }
    if (task_one_in(random, 4)) {
        call.lease->id = 0;
        async_call(async_any_host(0), V3_CALL_LEASE_REVOKE,
                   &(struct v3_lease_revoke_request){call.known.id}, HANDLER(on_revoked), &call);
    } else {
        call.is_followed_up = true;
        renew(async_any_host(0), call);
    }
}

void long_leases_check(void)
{
    const int host = async_any_host(0);

    for (struct lease *lease = leases; lease < leases + LONG_LEASES; lease++) {
        if (lease->id != 0) {
            ask(host, call_about(lease));
        }
    }
}

void long_leases_finish(void)
{
    task_note("count: %u checks of long leases", check_count);
}
