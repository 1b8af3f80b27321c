/*
 * Tests users, roles and permissions on one node: invalid input, revocation, leases, tokens and
 * password guessing. auth_routes_test.c tests which permission each request needs.
 */
#include <arpa/inet.h>
#include <signal.h>

#include "common/base/clock.h"
#include "tests/support/seed.h"
#include "tests/support/users.h"
#include "tests/system/grpc_fixture.h"

SYSTEM_SUITE(auth);

#define DENIED "permission denied"

#define RUN(...) node_command((const char *const[]){__VA_ARGS__, NULL}, output, sizeof(output))

static char output[4096];
static struct user_header root;
static struct user_header alice; /* A token of a user who may read and write the prefix "/a". */

static void add_users(void)
{
    root = users_basic("root", USERS_PASSWORD);
    users_enable(&node, client);
    users_add(client, "alice", "READWRITE", "/a");
    alice = users_login(client, "alice");
}

static void start(void)
{
    /* The thread that hashes passwords has a low priority, so it is slow on a loaded machine. */
    node_start(&node, "--request-timeout", "60000", NULL);
    add_users();
}

/* Makes a JSON call. It must fail with `error`, or succeed if `error` is NULL. */
static void expect(const struct user_header *user, const char *path, const char *request,
                   const char *error)
{
    const int status = users_call(client, user, path, request, &response);

    cr_assert(error != NULL ? strstr(response.body, error) != NULL
                            : status == 200 && strstr(response.body, "\"error\"") == NULL,
              "%s %s: %d %s%s", path, request, status, response.body, response.error);
}

static int put_as(const struct user_header *user, const char *path)
{
    return send_with("PUT", path, "v", user->line);
}

/* ---- requests whose response is read later ---- */

static char received[1 << 16];

/* Sends an HTTP/1.0 request from the address 127.0.0.`host`, and returns the socket. */
static int begin_from(uint8_t host, const struct user_header *user, const char *target,
                      const char *notation)
{
    const struct users_json body = users_json(notation);
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK - 1 + host)};
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    cr_assert_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(node.port);
    cr_assert_eq(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    cr_assert_gt(dprintf(fd, "%s HTTP/1.0\r\n%s\r\nContent-Length: %zu\r\n\r\n%s", target,
                         user->line, strlen(body.text), body.text),
                 0);
    return fd;
}

/* Reads until `text` arrives. Leaves the last bytes that this call has read in `received`. */
static void wait_for_text(int fd, const char *text)
{
    size_t have = 0;

    for (received[0] = '\0'; strstr(received, text) == NULL; received[have] = '\0') {
        ssize_t got;

        if (have > sizeof(received) / 2) {
            memmove(received, received + have - HTTP_HEADER_BYTES, HTTP_HEADER_BYTES);
            have = HTTP_HEADER_BYTES;
        }
        cr_assert_eq(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, NODE_DEADLINE_MS), 1,
                     "no %s in: %s", text, received);
        got = recv(fd, received + have, sizeof(received) - 1 - have, 0);
        cr_assert_gt(got, 0, "no %s in: %.1000s", text, received);
        have += (size_t)got;
    }
}

/* Repeats a GET until it has the wanted status. */
static void wait_for_status(const struct user_header *user, const char *path, int wanted)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), NODE_DEADLINE_MS);

    while (send_with("GET", path, NULL, user->line) != wanted) {
        cr_assert_lt(ms_clock_now().ns, end.ns, "%s: %d %s", path, response.status, response.body);
        (void)usleep(10000);
    }
}

/* ---- invalid input ---- */

static unsigned long auth_revision(void)
{
    expect(&root, "auth/status", "{}", "\"authRevision\":\"");
    return strtoul(strstr(response.body, "authRevision") + strlen("authRevision\":\""), NULL, 10);
}

Test(auth, invalid_changes_are_rejected_and_change_nothing)
{
    static const char invalid[] = "invalid auth management";
    static const char bad_name[] = "UTF-8 without control characters";
    static const char *const cases[][3] = {
        {"auth/role/grant", "{'name':'alice','perm':{}}", invalid},
        {"auth/role/grant", "{'name':'alice','perm':{'range_end':<~>}}", invalid},
        {"auth/role/grant", "{'name':'alice','perm':{'key':<b>,'range_end':<a>}}", invalid},
        {"auth/role/grant", "{'name':'alice','perm':{'key':<b>,'range_end':<b>}}", invalid},
        {"auth/role/grant", "{'name':'alice','perm':{'key':<b>,'permType':3}}", invalid},
        {"auth/role/grant", "{'name':'alice','perm':{'key':<b>,'permType':-1}}", invalid},
        {"auth/role/grant", "{'name':'alice'}", "permission not given"},
        {"auth/role/revoke", "{'role':'alice','key':</a>}", "not granted"},
        {"auth/role/add", "{}", "role name is empty"},
        {"auth/role/add", "{'name':'a\\nb'}", bad_name},
        {"auth/role/delete", "{'role':'root'}", invalid},
        {"auth/user/add", "{}", "user name is empty"},
        {"auth/user/add", "{'name':'root\\u0000'}", bad_name},
        {"auth/user/add", "{'name':'\\u007f'}", bad_name},
        {"auth/user/add", "{'name':'bob','hashedPassword':<$1$salt$digest>}", "bcrypt"},
        {"auth/user/grant", "{'user':'alice','role':'root\\u0000'}", bad_name},
        {"auth/user/revoke", "{'name':'root','role':'root'}", invalid},
        {"auth/user/delete", "{'name':'root'}", invalid},
        {"auth/authenticate", "{'name':'alice','password':'secret\\u0000'}", "invalid user ID"},
        {"auth/authenticate", "{'name':'alice\\u0000','password':'secret'}", "invalid user ID"},
        {"auth/authenticate", "{'name':'alice'}", "invalid user ID"},
    };
    char request[1200];
    unsigned long revision;

    start();
    revision = auth_revision();
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        expect(&root, cases[i][0], cases[i][1], cases[i][2]);
    }
    files_path(request, sizeof(request), "{'name':'%0257d'}", 0);
    expect(&root, "auth/role/add", request, bad_name);
    files_path(request, sizeof(request), "{'name':'alice','password':'%01025d'}", 0);
    expect(&root, "auth/user/changepw", request, "longer than 1024");
    cr_assert_eq(auth_revision(), revision);

    users_add(client, "\u00e4 /%", "READ", "/a");
    alice = users_basic("\u00e4 /%", USERS_PASSWORD);
    expect(&alice, "auth/user/get", "{'name':'\u00e4 /%'}", NULL);
    expect(&alice, "auth/role/get", "{'role':'\u00e4 /%'}", NULL);

    /* Authentication cannot be enabled without an administrator. */
    expect(&root, "auth/disable", "{}", NULL);
    expect(NULL, "auth/user/revoke", "{'name':'root','role':'root'}", NULL);
    expect(NULL, "auth/enable", "{}", "root user does not have root role");
    expect(NULL, "auth/user/delete", "{'name':'root'}", NULL);
    expect(NULL, "auth/enable", "{}", "root user does not exist");
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_finish(&node);
}

Test(auth, permissions_end_exactly_at_their_edges)
{
    static const char *const grants[] = {"'key':</b>,'range_end':</c>", "'key':<one>",
                                         "'key':<p\xff>,'range_end':<q>",
                                         "'key':<x>,'range_end':<~>"};
    static const char *const ranges[][2] = {
        {"{'key':</a>,'range_end':</c>}", NULL}, /* Two roles have adjacent ranges. */
        {"{'key':</a>,'range_end':</c~>}", DENIED},
        {"{'key':</>,'range_end':</b>}", DENIED},
        {"{'key':</c>}", DENIED},
        {"{'key':</a>,'range_end':<~>}", DENIED},
        {"{'key':<~>,'range_end':<~>}", DENIED},
        {"{'key':<one>,'range_end':<one~>}", NULL},
        {"{'key':<one~>}", DENIED},
        {"{'key':<p\xff\xff>}", NULL},
        {"{'key':<p\xfe>}", DENIED},
        {"{'key':<q>}", DENIED},
        {"{'key':<\xff>,'range_end':<~>}", NULL},
        {"{}", "key is not provided"},
    };

    start();
    users_as_root(client, "auth/role/add", "{'name':'more'}");
    users_as_root(client, "auth/user/grant", "{'user':'alice','role':'more'}");
    for (size_t i = 0; i < sizeof(grants) / sizeof(grants[0]); i++) {
        users_as_root(client, "auth/role/grant", "{'name':'more','perm':{'permType':2,%s}}",
                      grants[i]);
    }
    for (size_t i = 0; i < sizeof(ranges) / sizeof(ranges[0]); i++) {
        expect(&alice, "kv/range", ranges[i][0], ranges[i][1]);
        expect(&alice, "kv/deleterange", ranges[i][0], ranges[i][1]);
    }
    ASSERT_STATUS(send_with("GET", "/b%FF?prefix=true", NULL, alice.line), 200);

    /* A denial names the key, and a partly permitted request writes nothing. */
    ASSERT_STATUS(put_as(&alice, "/z%22%FF%00"), 403);
    assert_error_body(403);
    cr_assert_not_null(strstr(response.body, users_json("'key':</z\"\xff~>").text), "%s",
                       response.body);
    ASSERT_STATUS(send_with("PATCH", "/", "{\"a\":\"1\",\"z\":\"1\"}", alice.line), 403);
    ASSERT_STATUS(send_with("GET", "/a", NULL, alice.line), 404);

    /* A new role with the name of a deleted role is not granted to the former users. */
    users_as_root(client, "auth/role/delete", "{'role':'more'}");
    ASSERT_STATUS(put_as(&alice, "/b"), 403);
    users_as_root(client, "auth/role/add", "{'name':'more'}");
    users_as_root(client, "auth/role/grant", "{'name':'more','perm':{'permType':2,'key':</b>}}");
    ASSERT_STATUS(put_as(&alice, "/b"), 403);
    ASSERT_STATUS(put_as(&alice, "/a"), 204);
    node_finish(&node);
}

/* ---- revocation ---- */

Test(auth, revocation_ends_open_streams)
{
    int fds[4];

    start();
    expect(&root, "lease/grant", "{'ID':1,'TTL':600}", NULL);
    expect(&alice, "lease/grant", "{'ID':2,'TTL':600}", NULL);
    expect(&root, "lock/lock", "{'name':</a>,'lease':1}", NULL);
    fds[0] = begin_from(1, &alice, "POST /v3/lock/lock", "{'name':</a>,'lease':2}");
    wait_for_status(&root, "/a/2", 200);
    fds[1] = begin_from(1, &alice, "POST /v3/watch", "{'create_request':{'key':</a/1>}}");
    wait_for_text(fds[1], "\"created\":true");
    fds[2] = begin_from(1, &alice, "GET /a/1?watch=true", "");
    wait_for_text(fds[2], "watching from");
    fds[3] = begin_from(1, &alice, "POST /v3/election/observe", "{'name':</a>}");
    wait_for_text(fds[3], "\"kv\"");

    users_as_root(client, "auth/role/revoke", "{'role':'alice','key':</a>,'range_end':</b>}");
    users_as_root(client, "kv/put", "{'key':</a/1>,'value':<hidden>,'lease':1}");
    for (size_t i = 0; i < 4; i++) {
        bool is_closed;

        wait_for_text(fds[i], DENIED);
        cr_assert(strstr(received, "hidden") == NULL && strstr(received, "aGlkZGVu") == NULL, "%s",
                  received);
        /* The stream of a v3 watch stays open, because it can have other watches. */
        (void)http_raw_read(fds[i], received, sizeof(received), i == 1 ? 0 : NODE_DEADLINE_MS,
                            &is_closed);
        cr_assert(is_closed == (i != 1) && received[0] == '\0', "%zu: %s", i, received);
        (void)close(fds[i]);
    }
    wait_for_status(&root, "/a/2", 404);
    node_finish(&node);
}

Test(auth, watches_end_when_their_identity_does)
{
    int fd;

    start();
    fd = begin_from(1, &alice, "GET /a?watch=true", "");
    wait_for_text(fd, "watching from");
    users_as_root(client, "auth/user/changepw", "{'name':'alice'}");
    wait_for_text(fd, "the user has changed");
    (void)close(fd);

    users_as_root(client, "auth/disable", "{}");
    fd = begin_from(1, &(struct user_header){"Accept: */*"}, "GET /a?watch=true", "");
    wait_for_text(fd, "watching from");
    users_as_root(client, "auth/enable", "{}");
    wait_for_text(fd, "authentication is required");
    (void)close(fd);
    node_finish(&node);
}

Test(auth, revocation_ends_a_snapshot_download)
{
    static uint64_t noise[(1 << 20) / sizeof(uint64_t)];
    uint64_t random = test_seed("auth");
    int fd;

    start();
    /* The snapshot must not fit in the socket buffers, even if it is compressed. */
    for (int i = 0; i < 8; i++) {
        const char path[] = {'/', (char)('a' + i), '\0'};
        const struct http_request put = {.method = "PUT",
                                         .path = path,
                                         .body = noise,
                                         .body_bytes = sizeof(noise),
                                         .headers = {root.line}};

        for (size_t j = 0; j < sizeof(noise) / sizeof(noise[0]); j++) {
            noise[j] = test_random_below(&random, UINT64_MAX);
        }
        ASSERT_STATUS(http_send(client, &put, &response), 204);
    }
    users_as_root(client, "auth/user/grant", "{'user':'alice','role':'root'}");
    fd = begin_from(1, &alice, "POST /v3/maintenance/snapshot", "{}");
    wait_for_text(fd, "\"result\"");
    users_as_root(client, "auth/user/revoke", "{'name':'alice','role':'root'}");
    wait_for_text(fd, DENIED);
    (void)close(fd);
    node_finish(&node);
}

Test(auth, a_lease_needs_the_permissions_for_all_its_keys)
{
    start();
    expect(&alice, "lease/grant", "{'ID':1,'TTL':600}", NULL);
    expect(&alice, "kv/put", "{'key':</a>,'lease':1}", NULL);
    expect(&alice, "lease/keepalive", "{'ID':1}", NULL);
    expect(&alice, "lease/timetolive", "{'ID':1,'keys':true}", users_json("</a>").text);

    expect(&root, "kv/put", "{'key':</z>,'lease':1}", NULL);
    expect(&alice, "kv/put", "{'key':</a2>,'lease':1}", DENIED);
    expect(&alice, "kv/txn", "{'failure':[{'request_put':{'key':</a2>,'lease':1}}]}", DENIED);
    expect(&alice, "lock/lock", "{'name':</a>,'lease':1}", DENIED);
    expect(&alice, "lease/keepalive", "{'ID':1}", DENIED);
    expect(&alice, "lease/revoke", "{'ID':1}", DENIED);
    expect(&alice, "lease/timetolive", "{'ID':1,'keys':true}", DENIED);
    expect(&alice, "lease/timetolive", "{'ID':1}", NULL);
    ASSERT_STATUS(put_as(&alice, "/a2?lease=1"), 403);
    cr_assert_null(strstr(response.body, "/z"), "the denial reveals a key of the lease");

    ASSERT_STATUS(put_as(&root, "/z"), 204);
    expect(&alice, "lease/revoke", "{'ID':1}", NULL);
    ASSERT_STATUS(send_with("GET", "/a", NULL, root.line), 404);
    ASSERT_STATUS(send_with("GET", "/z", NULL, root.line), 200);
    node_finish(&node);
}

/* ---- tokens ---- */

Test(auth, altered_and_outdated_tokens_are_rejected)
{
    struct user_header basic = users_basic("alice", USERS_PASSWORD);

    start();
    ASSERT_STATUS(put_as(&alice, "/a"), 204);
    for (size_t i = strlen(USERS_HEADER_START) + 1; alice.line[i] != '\0'; i++) {
        struct user_header altered = alice;

        altered.line[i] = altered.line[i] == 'A' ? 'B' : 'A';
        ASSERT_STATUS(put_as(&altered, "/a"), 401);
        altered.line[i] = '\0';
        ASSERT_STATUS(put_as(&altered, "/a"), 401);
    }
    users_as_root(client, "auth/disable", "{}");
    ASSERT_STATUS(put_as(&alice, "/z"), 204);
    users_as_root(client, "auth/enable", "{}");
    (void)users_login(client, "root");
    ASSERT_STATUS(put_as(&alice, "/a"), 401);

    alice = users_login(client, "alice");
    ASSERT_STATUS(put_as(&alice, "/a"), 204);
    ASSERT_STATUS(put_as(&basic, "/a"), 204);
    users_as_root(client, "auth/user/changepw", "{'name':'alice','password':'other'}");
    ASSERT_STATUS(put_as(&alice, "/a"), 401);
    ASSERT_STATUS(put_as(&basic, "/a"), 401);

    users_add(client, "bob", "READ", "/a");
    alice = users_login(client, "bob");
    users_as_root(client, "auth/user/delete", "{'name':'bob'}");
    users_as_root(client, "auth/user/add", "{'name':'bob','hashedPassword':<" USERS_HASH ">}");
    ASSERT_STATUS(put_as(&alice, "/a"), 401);
    node_finish(&node);
}

Test(auth, leases_expire_with_authentication)
{
    /* The election timeout determines the minimum TTL of a lease. */
    node_start(&node, "--election-timeout", "500", NULL);
    add_users();
    ASSERT_STATUS(put_as(&root, "/a?ttl=1"), 204);
    wait_for_status(&root, "/a", 404);
    node_finish(&node);
}

static void check_alice(const struct user_header *user)
{
    ASSERT_STATUS(put_as(user, "/a"), 204);
    ASSERT_STATUS(put_as(user, "/z"), 403);
    ASSERT_STATUS(http_get(client, "/a", &response), 401);
}

Test(auth, users_survive_restarts_and_a_restore)
{
    static const char *const workers[] = {"apid", "storaged", "raftd"};
    const char *storage = getenv("MS_TEST_STORAGE");
    const char *raft_log = getenv("MS_TEST_RAFT_LOG");
    char backup_path[FILES_PATH_BYTES];
    const struct user_header basic = users_basic("alice", USERS_PASSWORD);

    start();
    for (size_t i = 0; i < 3; i++) {
        (void)admin_wait_replaced(&node, workers[i], admin_kill_worker(&node, workers[i], SIGKILL));
        check_alice(&alice);
    }
    node_power_cut(&node);
    node_start(&node, NULL);
    check_alice(&alice);

    files_path(backup_path, sizeof(backup_path), "%s/backup", node.dir);
    cr_assert_eq(RUN(node_ctl(), "-S", node.admin_path, "backup", backup_path), 0, "%s", output);
    node_power_cut(&node);
    cr_assert(files_remove_tree(node.data_dir));
    cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", node.data_dir, "--storage",
                     storage != NULL ? storage : "memory", "--raft-log",
                     raft_log != NULL ? raft_log : "wal"),
                 0, "%s", output);
    node_start(&node, NULL);
    check_alice(&basic);
    /* The restored cluster knows the key that signed the token, but it is another cluster. */
    ASSERT_STATUS(put_as(&alice, "/a"), 401);
    node_finish(&node);
}

/* ---- passwords ---- */

Test(auth, passwords_reach_no_file)
{
    const struct user_header bob = users_basic("bob", "plain-text-2");

    node_start(&node, "--log-level", "debug", "--request-timeout", "60000", NULL);
    add_users();
    users_as_root(client, "auth/user/add", "{'name':'bob','password':'plain-text-1'}");
    users_as_root(client, "auth/user/changepw", "{'name':'bob','password':'plain-text-2'}");
    expect(NULL, "auth/authenticate", "{'name':'bob','password':'plain-text-3'}", "invalid user");
    ASSERT_STATUS(put_as(&bob, "/a"), 403);
    ASSERT_STATUS(put_as(&alice, "/a"), 204);
    node_kill_all(&node);
    cr_assert_eq(RUN("grep", "-rlF", "-D", "skip", "$argon2id$", node.data_dir), 0, "%s", output);
    cr_assert_eq(RUN("grep", "-rlF", "-D", "skip", "-e", "plain-text", "-e",
                     strrchr(bob.line, ' ') + 1, "-e", strrchr(alice.line, ' ') + 1, node.dir,
                     node.memory_dir),
                 1, "%s", output);
    node_finish(&node);
}

static void expect_success_from(uint8_t host, const char *name)
{
    const struct user_header user = users_basic(name, USERS_PASSWORD);
    const int fd = begin_from(host, &user, "PUT /a", "v");

    wait_for_text(fd, " 204 ");
    (void)close(fd);
}

Test(auth, guessing_is_slow_and_locks_out_nobody_else)
{
    struct pollfd guesses[200];
    const int count = sizeof(guesses) / sizeof(guesses[0]);

    start();
    for (int i = 0; i < count; i++) {
        char password[16];
        struct user_header guess;

        (void)snprintf(password, sizeof(password), "guess%d", i);
        guess = users_basic("alice", password);
        guesses[i] = (struct pollfd){.fd = begin_from(2, &guess, "GET /a", ""), .events = POLLIN};
    }
    /* The response to the fifth guess comes after the first delay. */
    for (int responses = 0; responses < 5;) {
        cr_assert_gt(poll(guesses, count, NODE_DEADLINE_MS), 0);
        for (int i = 0; i < count; i++) {
            if (guesses[i].revents != 0) {
                wait_for_text(guesses[i].fd, " 401 ");
                (void)close(guesses[i].fd);
                guesses[i].fd = -1;
                responses++;
            }
        }
    }
    expect_success_from(1, "alice");
    expect_success_from(2, "root");
    cr_assert_lt(poll(guesses, count, 0), count / 2, "the guesses were not delayed");
    node_kill_all(&node);
    node_finish(&node);
}

/* Starts `count` equal gRPC calls whose request has one or two strings. */
static struct grpc_call *begin_calls(struct grpc_client *grpc, size_t count, const char *name,
                                     const char *first, const char *second)
{
    struct grpc_call *calls = calloc(count, sizeof(*calls));
    struct grpc_message request = {0};

    cr_assert_not_null(calls);
    grpc_add_text(&request, 1, first);
    grpc_add_text(&request, 2, second);
    for (size_t i = 0; i < count; i++) {
        grpc_begin(grpc, &calls[i], name, &request, true);
    }
    return calls;
}

Test(auth, a_thousand_parallel_requests_with_an_uncached_password_succeed)
{
    const struct user_header user = users_basic("alice", "new");
    struct grpc_client grpc;
    struct grpc_call *calls;

    start();
    users_as_root(client, "auth/user/changepw", "{'name':'alice','password':'new'}");
    grpc_connect(&grpc);
    grpc.authorization = user.line + strlen(USERS_HEADER_START);
    calls = begin_calls(&grpc, 1000, "KV/Put", "/a", "v");
    for (size_t i = 0; i < 1000; i++) {
        while (!calls[i].is_closed) {
            grpc_exchange(&grpc);
        }
        cr_assert_str_eq(calls[i].status, "0", "call %zu: %s", i, calls[i].text);
    }
    grpc_disconnect(&grpc);
    free(calls);
    node_finish(&node);
}

Test(auth, clients_can_disconnect_while_they_wait)
{
    static const char *const cases[][4] = {
        /* The method, the two fields of its request, and the password of alice or root. */
        {"KV/Put", "/a", "v", "guess"},
        {"Auth/Authenticate", "unknown", "guess", USERS_PASSWORD},
        {"Auth/UserAdd", "alice", "password", USERS_PASSWORD},
    };
    pid_t apid;

    start();
    apid = admin_worker(&node, "apid").pid;
    for (size_t i = 0; i < 3; i++) {
        const struct user_header user = users_basic(i == 0 ? "alice" : "root", cases[i][3]);
        struct grpc_client grpc;
        struct grpc_call *calls;

        grpc_connect(&grpc);
        grpc.authorization = user.line + strlen(USERS_HEADER_START);
        calls = begin_calls(&grpc, 50, cases[i][0], cases[i][1], cases[i][2]);
        while (!calls[0].is_closed) {
            grpc_exchange(&grpc);
        }
        grpc_disconnect(&grpc);
        free(calls);
    }
    users_as_root(client, "auth/user/add", "{'name':'bob','password':'" USERS_PASSWORD "'}");
    (void)users_login(client, "bob");
    cr_assert_eq(admin_worker(&node, "apid").pid, apid);
    node_finish(&node);
}
