/*
 * Tests that all members of a cluster agree on the users, roles and tokens.
 */
#include <signal.h>

#include "tests/support/users.h"
#include "tests/system/members_fixture.h"

MEMBERS_SUITE(auth_cluster);

static int send_at(unsigned at, const struct user_header *user, const char *method,
                   const char *path)
{
    const struct http_request request = {.method = method, .path = path, .headers = {user->line}};

    return http_send(peers[at].client, &request, &response);
}

Test(auth_cluster, changes_apply_at_once_on_every_member)
{
    start_three();
    users_enable(&peers[1].node, peers[1].client);
    for (unsigned i = 0; i < 6; i++) {
        const char name[] = {(char)('a' + i), '\0'};
        struct http_client *admin = peers[1 + i % 3].client;
        const unsigned second = 1 + (i + 1) % 3;
        const unsigned third = 1 + (i + 2) % 3;
        const struct user_header basic = users_basic(name, USERS_PASSWORD);
        struct user_header token;

        users_add(admin, name, "READWRITE", "/k");
        ASSERT_STATUS(send_at(second, &basic, "PUT", "/k"), 204);
        token = users_login(peers[second].client, name);
        for (unsigned at = 1; at <= 3; at++) {
            ASSERT_STATUS(send_at(at, &token, "GET", "/k"), 200);
        }
        users_as_root(admin, "auth/role/delete", "{'role':'%s'}", name);
        ASSERT_STATUS(send_at(third, &token, "GET", "/k"), 403);
        users_as_root(admin, "auth/user/delete", "{'name':'%s'}", name);
        ASSERT_STATUS(send_at(second, &basic, "GET", "/k"), 401);
        ASSERT_STATUS(send_at(third, &token, "PUT", "/k"), 401);
    }
    finish(1, 2, 3, 0);
}

/* Sends a request to a node that is starting, and returns the socket. */
static int begin_get(unsigned at, const struct user_header *user)
{
    const struct ms_instant since = ms_clock_now();
    int fd;

    while (http_get(peers[at].client, "/version", &response) != 200) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS);
        pause_briefly();
    }
    fd = http_raw_connect(peers[at].node.port);
    cr_assert_gt(dprintf(fd, "GET /k HTTP/1.0\r\n%s\r\n\r\n", user->line), 0);
    return fd;
}

Test(auth_cluster, new_member_gets_the_users_from_a_snapshot)
{
    struct user_header users[2];
    char text[1024];
    int fds[2];

    short_log = true;
    spawn(1, peer_urls(1, 0), false);
    node_wait_ready(&peers[1].node);
    users_enable(&peers[1].node, peers[1].client);
    users_add(peers[1].client, "alice", "READWRITE", "/k");
    users[0] = users_login(peers[1].client, "alice");
    users[1] = users_basic("alice", USERS_PASSWORD);
    while (status_number_at(1, "first_index") < 20) {
        ASSERT_STATUS(send_at(1, &users[0], "PUT", "/k"), 204);
    }
    /* A new raftd has no cache of the compacted entries, so it must send a snapshot. */
    (void)admin_kill_worker(&peers[1].node, "raftd", SIGKILL);
    ASSERT_STATUS(send_at(1, &users[0], "PUT", "/k"), 204);

    /* A member that does not know the users yet must not reject valid credentials. */
    spawn(2, peer_urls(1, 2, 0), true);
    for (size_t i = 0; i < 2; i++) {
        fds[i] = begin_get(2, &users[i]);
    }
    ASSERT_CTL(ctl(1, "member add 2 %s --learner", peers[2].url), 0);
    for (size_t i = 0; i < 2; i++) {
        bool is_closed;

        (void)http_raw_read(fds[i], text, sizeof(text), WAIT_TIMEOUT_MS, &is_closed);
        cr_assert(strstr(text, " 200 ") != NULL || strstr(text, " 503 ") != NULL ||
                      strstr(text, " 504 ") != NULL,
                  "%s", text);
        (void)close(fds[i]);
    }
    node_wait_ready(&peers[2].node);
    wait_caught_up(2, 1);
    cr_assert_gt(status_number_at(2, "first_index"), 19);
    for (size_t i = 0; i < 2; i++) {
        ASSERT_STATUS(send_at(2, &users[i], "GET", "/k"), 200);
        ASSERT_STATUS(send_at(2, &users[i], "GET", "/z"), 403);
    }
    ASSERT_STATUS(http_get(peers[2].client, "/k?consistency=serializable", &response), 401);
    finish(1, 2, 0);
}
