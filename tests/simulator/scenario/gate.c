#include "tests/simulator/scenario/intruder.h"

#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"

enum {
    STARTUP_MS = 1000,
    STARTUP_PAUSE_MS = 25,
    PAUSE_MS = 500
};

static struct intruder {
    pthread_t thread;
    unsigned denials;
} intruders[HOST_CLONE + 1];

static bool is_stopping;

static void attempt(int host, struct client *client, bool is_write)
{
    const struct v3_range_request range = {
        .key = v3_text("/"), .range_end = v3_text("0"), .serializable = true};
    const struct v3_put_request put = {.key = v3_text("/intruder")};
    struct ms_err err;
    const int rc = is_write ? client_invoke(client, CLIENT_LOCAL, V3_CALL_PUT, &put, &err)
                            : client_invoke(client, CLIENT_LOCAL, V3_CALL_RANGE, &range, &err);

    check_that(rc != MS_OK, "a client without permission was served: a %s on host %d",
               is_write ? "write" : "read", host);
    intruders[host].denials += rc == MS_EPERM;
}

static void *intrude(void *ctx)
{
    const int host = (int)((struct intruder *)ctx - intruders);
    const struct machine *machine = &machines[host];
    struct client anonymous;
    struct client guest;

    rpc_init(&anonymous, HOST_BIT(host), NULL);
    rpc_init(&guest, HOST_BIT(host), "guest");
    guest.sends_password = true;
    for (unsigned i = 0; !is_stopping; i++) {
        if (machine->role != ROLE_UNUSED) {
            attempt(host, i % 3 == 2 ? &guest : &anonymous, i % 4 == 3);
        }
        task_sleep_ms(task_now_ms() < machine->started_ms + STARTUP_MS ? STARTUP_PAUSE_MS
                                                                       : PAUSE_MS);
    }
    client_fini(&guest);
    client_fini(&anonymous);
    return NULL;
}

void intruder_start(void)
{
    for (int host = 1; host <= HOST_CLONE; host++) {
        intruders[host].thread = task_start(intrude, &intruders[host]);
    }
}

void intruder_stop(void)
{
    unsigned denials = 0;

    FOR_EACH_HOST(host, machine_hosts(ROLE_VOTER)) {
        check_that(intruders[host].denials > 0, "no request was denied: host %d", host);
    }
    is_stopping = true;
    for (int host = 1; host <= HOST_CLONE; host++) {
        (void)pthread_join(intruders[host].thread, NULL);
        denials += intruders[host].denials;
    }
    task_note("count: %u denied requests", denials);
}
