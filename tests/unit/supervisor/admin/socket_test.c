/*
 * Tests that the admin socket keeps serving clients after an allocation failure, and rejects
 * workers.
 */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "supervisor/admin/private.h"
#include "tests/support/timeouts.h"

static unsigned failures_left;

/*
 * Replaces libc's calloc(). Allocations for a new admin client fail as long as failures_left is
 * above 0.
 */
__attribute__((no_sanitize("address", "undefined"))) void *calloc(size_t count, size_t size)
{
    void *memory;

    if (size == sizeof(struct client) && failures_left > 0) {
        failures_left--;
        return NULL;
    }
    memory = reallocarray(NULL, count, size);
    if (memory != NULL) {
        /*
         * Avoid memset(). The compiler could combine it with the preceding allocation into a call
         * to calloc(), which would make this function call itself.
         */
        explicit_bzero(memory, count * size);
    }
    return memory;
}

Test(admin_socket, client_is_served_after_an_allocation_failure)
{
    static const struct admin_actions actions;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char dir[] = "/tmp/metastore-admin-XXXXXX";
    struct admin *admin;
    uv_loop_t loop;
    char byte;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    cr_assert_not_null(mkdtemp(dir));
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s/socket", dir);
    cr_assert_eq(uv_loop_init(&loop), 0);
    cr_assert_eq(admin_create(&loop, address.sun_path, &actions, NULL, &admin, NULL), MS_OK);
    failures_left = 2;
    cr_assert_eq(connect(fd, (const struct sockaddr *)&address, sizeof(address)), 0);
    cr_assert_eq(send(fd, "help\n", 5, 0), 5);
    for (unsigned waited_ms = 0; recv(fd, &byte, 1, MSG_DONTWAIT) != 1; waited_ms++) {
        cr_assert_lt(waited_ms, TEST_TIMEOUT_MS, "the client got no response");
        (void)uv_run(&loop, UV_RUN_NOWAIT);
        (void)usleep(1000);
    }
    cr_assert_eq(failures_left, 0);
    (void)close(fd);
    admin_destroy(admin);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    cr_assert_eq(uv_loop_close(&loop), 0);
    cr_assert_eq(rmdir(dir), 0);
}

static bool is_this_process(void *ctx, int64_t pid)
{
    (void)ctx;
    return pid == getpid();
}

static void ignore_record(void *ctx, const struct ms_audit_record *record)
{
    (void)ctx;
    (void)record;
}

Test(admin_socket, worker_is_rejected)
{
    static const struct admin_actions actions = {.is_worker = is_this_process,
                                                 .audit = ignore_record};
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char dir[] = "/tmp/metastore-admin-XXXXXX";
    char response[128] = "";
    struct admin *admin;
    uv_loop_t loop;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    cr_assert_not_null(mkdtemp(dir));
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s/socket", dir);
    cr_assert_eq(uv_loop_init(&loop), 0);
    cr_assert_eq(admin_create(&loop, address.sun_path, &actions, NULL, &admin, NULL), MS_OK);
    cr_assert_eq(connect(fd, (const struct sockaddr *)&address, sizeof(address)), 0);
    while (recv(fd, response, sizeof(response) - 1, MSG_DONTWAIT) < 0) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    cr_assert_not_null(strstr(response, "permission denied"), "%s", response);
    (void)close(fd);
    admin_destroy(admin);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    cr_assert_eq(uv_loop_close(&loop), 0);
    cr_assert_eq(rmdir(dir), 0);
}
