#include "tests/simulator/scenario/roster.h"

#include <string.h>

#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"

static int host_of(struct ms_bytes url)
{
    for (int host = 1; host <= HOST_LAST_MEMBER; host++) {
        struct urls own = machine_peer_url(host);

        strrchr(own.text, ':')[1] = '\0';
        if (ms_bytes_starts_with(url, own.text)) {
            return host;
        }
    }
    check_fail("a member has an unknown peer URL: %.*s", (int)url.len_bytes, url.data);
}

bool roster_read(struct client *client, struct roster *out)
{
    const struct v3_member_list_request request = {.linearizable = true};
    const struct v3_member_list_response *list = rpc_call(client, V3_CALL_MEMBER_LIST, &request);

    *out = (struct roster){0};
    for (size_t i = 0; list != NULL && i < list->members.count; i++) {
        const struct v3_member *member = &list->members.items[i];
        const struct ms_bytes url = member->peer_urls.items[0];
        const int host = host_of(url);

        *(member->is_learner ? &out->learners : &out->voters) |= HOST_BIT(host);
        out->voter_count += !member->is_learner;
        if (!ms_bytes_equal(url, ms_bytes_of_text(machine_peer_url(host).text))) {
            out->moved |= HOST_BIT(host);
        }
        if (member->is_learner || out->ids[host] == 0) {
            out->ids[host] = member->id;
        }
    }
    return list != NULL;
}

struct roster roster_ask(int host)
{
    struct roster roster;
    struct client client;

    rpc_init(&client, HOST_BIT(host), "root");
    (void)roster_read(&client, &roster);
    client_fini(&client);
    return roster;
}

struct roster roster_get(void)
{
    struct roster roster;
    struct client client;

    rpc_init(&client, RPC_ANY_MEMBER, "root");
    while (!roster_read(&client, &roster)) {
        task_sleep_ms(TASK_POLL_MS);
    }
    client_fini(&client);
    return roster;
}

bool roster_equals(struct roster roster, unsigned hosts)
{
    return roster.voters == hosts && roster.voter_count == __builtin_popcount(hosts) &&
           ((roster.learners | roster.moved) & hosts) == 0;
}
