/*
 * Tests for the memory engine at its limit. Puts get 507, and deletes continue. No worker may
 * crash.
 */
#include <signal.h>

#include "tests/system/space_fixture.h"

SYSTEM_SUITE(memory_full);

#define MEMORY_LIMIT      UINT64_C(33554432)
#define MEMORY_LIMIT_TEXT "33554432"

Test(memory_full, memory_limit_rejects_puts_but_allows_deletes, .timeout = 200)
{
    int accepted;

    make_value();
    node_start(&node, "--memory-limit", MEMORY_LIMIT_TEXT, "--history", "10", NULL);
    accepted = fill();
    cr_assert_gt(accepted, 50);
    /* The engine is allowed to exceed the memory limit by at most a quarter of the limit. */
    cr_assert_lt((uint64_t)accepted * VALUE_BYTES, MEMORY_LIMIT + MEMORY_LIMIT / 4, "%d values",
                 accepted);
    assert_filled(accepted);
    ASSERT_STATUS(http_get(client, "/livez", &response), 200);
    assert_no_worker_down();
    cr_assert(node_log_has(
        &node, "error storaged msg=\"rejecting puts: the memory limit has been reached"));

    /* Deleting keys frees memory once the history of those keys has been compacted. */
    for (int i = 0; i < accepted; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/fill/%05d", i);
        ASSERT_STATUS(http_delete(client, key, &response), 204);
    }
    assert_writable_again();
    cr_assert(
        node_log_has(&node, "info storaged msg=\"accepting puts again: memory is available\""));
    assert_no_worker_down();
    node_finish(&node);
}

/*
 * If storaged dies while the store is at its memory limit, the rebuilt state must still fit in
 * memory.
 */
Test(memory_full, a_full_memory_survives_kills, .timeout = 200)
{
    int accepted;

    make_value();
    node_start(&node, "--memory-limit", MEMORY_LIMIT_TEXT, NULL);
    accepted = fill();
    (void)admin_wait_replaced(&node, "storaged", admin_kill_worker(&node, "storaged", SIGKILL));
    assert_filled(accepted);
    ASSERT_STATUS(http_delete(client, "/fill/00000", &response), 204);
    (void)admin_wait_replaced(&node, "storaged", admin_kill_worker(&node, "storaged", SIGABRT));
    ASSERT_STATUS(http_get(client, "/fill/00001", &response), 200);
    ASSERT_STATUS(http_get(client, "/fill/00000", &response), 404);
    node_power_cut(&node);
    node_start(&node, "--memory-limit", MEMORY_LIMIT_TEXT, NULL);
    http_client_destroy(client);
    client = http_client_create(node.url);
    ASSERT_STATUS(http_get(client, "/fill/00001", &response), 200);
    node_finish(&node);
}

/* Writes many small keys under /fill/ until the store is full. Returns the number of keys. */
static int fill_with_small_keys(void)
{
    enum {
        KEYS_PER_REQUEST = 500
    };

    for (int keys = 0;; keys += KEYS_PER_REQUEST) {
        size_t used = 0;

        for (int i = 0; i < KEYS_PER_REQUEST; i++) {
            used += (size_t)snprintf(value + used, sizeof(value) - used, "%c\"%090d\":\"v\"",
                                     i == 0 ? '{' : ',', keys + i);
        }
        (void)snprintf(value + used, sizeof(value) - used, "}");
        if (http_send(
                client,
                &(struct http_request){
                    .method = "PATCH", .path = "/fill/", .body = value, .body_bytes = used + 1},
                &response) != 200) {
            assert_error_body(507);
            return keys;
        }
    }
}

/*
 * Deleting many keys temporarily needs more space than the keys occupy. Here neither memory nor the
 * disk has that much, so the delete waits. The test then enlarges the disk. The node must move its
 * state to the disk and apply the delete.
 */
Test(memory_full, a_delete_that_does_not_fit_in_memory_moves_the_state_to_disk)
{
    static const char request[] = "DELETE /fill/?prefix=true HTTP/1.1\r\nHost: localhost\r\n\r\n";
    char path[FILES_PATH_BYTES];
    char options[64];
    int fd;

    if (!mount_disk(DISK_BYTES)) {
        cr_skip("needs root and mount namespaces");
    }
    /*
     * The store can exceed its limit by 4 MiB before its usage is measured again. The last write
     * then reserves up to 25 MiB, which must fit. The delete reserves at least 37 MiB, which must
     * not.
     */
    cr_assert_eq(mount("none", node.memory_dir, "tmpfs", 0, "size=30m"), 0);
    node_start(&node, "--memory-limit", "8M", "--request-timeout", LONG_REQUEST_TIMEOUT, NULL);
    /*
     * Write so many keys that storaged applies the delete in several steps, with pauses between
     * them. Pausing must not hide the out-of-space error.
     */
    cr_assert_gt(fill_with_small_keys(), 20000);
    fd = http_raw_connect(node.port);
    cr_assert(http_raw_send(fd, request, sizeof(request) - 1));
    while (!node_log_has(&node, "cannot apply the next log entry until space is freed")) {
        (void)usleep(5000);
    }
    assert_no_worker_down();

    (void)snprintf(options, sizeof(options), "size=%d", LARGE_DISK_BYTES);
    cr_assert_eq(mount("none", node.data_dir, NULL, MS_REMOUNT, options), 0);
    while (http_put(client, "/again", "yes", &response) != 204) {
        cr_assert(response.status >= 503, "%d %s", response.status, response.body);
        (void)usleep(5000);
    }
    (void)close(fd);
    files_path(path, sizeof(path), "/fill/%090d", 0);
    ASSERT_STATUS(http_get(client, path, &response), 404);
    files_path(path, sizeof(path), "%s/memory", node.node_dir);
    cr_assert_eq(access(path, F_OK), 0);
    node_stop(&node);
    cr_assert_neq(access(path, F_OK), 0);
    cr_assert_eq(umount(node.memory_dir), 0);
    node_finish(&node);
}
