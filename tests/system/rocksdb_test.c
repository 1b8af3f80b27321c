/*
 * Tests specific to nodes that store their state or their log in RocksDB. Other test files cover
 * the common behavior when run with $MS_TEST_STORAGE.
 */
#include "tests/system/fixture.h"

#include <signal.h>
#include <stdio.h>
#include <unistd.h>

SYSTEM_SUITE(rocksdb);

#if !MS_ROCKSDB

Test(rocksdb, build_without_rocksdb_rejects_its_options)
{
    static const char *const options[][2] = {{"--storage", "rocksdb"}, {"--raft-log", "rocksdb"}};
    const char *shorthand[] = {"--rocksdb", NULL};

    for (size_t i = 0; i < 2; i++) {
        const char *arguments[] = {options[i][0], options[i][1], NULL};

        cr_assert_eq(node_run(&node, &(struct node_launch){.arguments = arguments}), 1);
        cr_assert(node_log_has(&node, options[i][0]));
    }
    cr_assert_eq(node_run(&node, &(struct node_launch){.arguments = shorthand}), 1);
    cr_assert(node_log_has(&node, "this build does not include RocksDB"));
    cr_assert_not(files_exist(node.node_dir), "the node directory must not be created");
    node_finish(&node);
}

#else

enum {
    NAMES_MAX = 64,
    VALUE_BYTES = 1000
};

static char value[VALUE_BYTES + 1];

static void put_numbers(int from, int to)
{
    memset(value, 'v', VALUE_BYTES);
    for (int i = from; i < to; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/n/%05d", i);
        ASSERT_STATUS(http_put(client, key, value, &response), 204);
    }
}

static void assert_numbers(int from, int to)
{
    for (int i = from; i < to; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/n/%05d", i);
        ASSERT_STATUS(http_get(client, key, &response), 200);
        cr_assert_eq(response.body_bytes, VALUE_BYTES);
    }
}

static void reconnect(void)
{
    http_client_destroy(client);
    client = http_client_create(node.url);
}

/* Returns the value of a metric, or 0 if /metrics does not list it. */
static uint64_t metric(const char *name)
{
    char line[128];
    const char *at;

    ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
    (void)snprintf(line, sizeof(line), "\n%s ", name);
    at = strstr(response.body, line);
    return at != NULL ? strtoull(at + strlen(line), NULL, 10) : 0;
}

/* Stores the path of the node's only RocksDB state directory in `path`. */
static void find_state(char *path, size_t path_bytes)
{
    char names[NAMES_MAX][256];
    char parent[FILES_PATH_BYTES];

    files_path(parent, sizeof(parent), "%s/state-rocksdb", node.node_dir);
    cr_assert_eq(files_list(parent, "", names, NAMES_MAX), 1);
    files_path(path, path_bytes, "%s/%s", parent, names[0]);
}

Test(rocksdb, missing_library_exits_1_and_is_logged)
{
    char library[FILES_PATH_BYTES];
    char path[FILES_PATH_BYTES];
    const char *arguments[] = {"--rocksdb", NULL};
    const char *environment[] = {path, NULL};

    /* Shadow the RocksDB library with an empty file of the same name. */
    files_path(library, sizeof(library), "%s/" MS_ROCKSDB_LIBRARY, node.dir);
    files_write(library, "", 0);
    (void)snprintf(path, sizeof(path), "LD_LIBRARY_PATH=%s", node.dir);
    cr_assert_eq(
        node_run(&node, &(struct node_launch){.arguments = arguments, .environment = environment}),
        1);
    cr_assert(node_log_has(&node, MS_ROCKSDB_LIBRARY));
    node_finish(&node);
}

/* A node that does not use RocksDB does not need the RocksDB library. */
Test(rocksdb, memory_engine_runs_without_the_library)
{
    char library[FILES_PATH_BYTES];
    char path[FILES_PATH_BYTES];
    const char *environment[] = {path, NULL};

    files_path(library, sizeof(library), "%s/" MS_ROCKSDB_LIBRARY, node.dir);
    files_write(library, "", 0);
    (void)snprintf(path, sizeof(path), "LD_LIBRARY_PATH=%s", node.dir);
    node_spawn(&node, &(struct node_launch){.environment = environment});
    node_wait_ready(&node);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_finish(&node);
}

Test(rocksdb, data_of_another_backend_is_rejected)
{
    const char *memory[] = {"--storage", "memory", NULL};
    const char *wal[] = {"--storage", "rocksdb", "--raft-log", "wal", NULL};
    char path[FILES_PATH_BYTES];
    size_t identity_bytes;
    char *identity;

    node_start(&node, "--storage", "rocksdb", "--raft-log", "rocksdb", NULL);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_stop(&node);
    cr_assert_eq(node_run(&node, &(struct node_launch){.arguments = memory}), 1);
    cr_assert(node_log_has(&node, "was created with --storage rocksdb, not memory"));
    cr_assert_eq(node_run(&node, &(struct node_launch){.arguments = wal}), 1);
    cr_assert(node_log_has(&node, "was created with --raft-log rocksdb, not wal"));
    files_path(path, sizeof(path), "%s/identity.copy", node.node_dir);
    cr_assert_eq(unlink(path), 0);
    files_path(path, sizeof(path), "%s/identity", node.node_dir);
    identity = files_read(path, &identity_bytes);
    cr_assert_eq(unlink(path), 0);
    cr_assert_eq(node_run(&node, &(struct node_launch){.arguments = wal}), 1,
                 "without its identity it must not start empty");
    cr_assert(node_log_has(&node, "this node was created with --raft-log rocksdb"));
    files_write(path, identity, identity_bytes);
    free(identity);
    node_start(&node, "--storage", "rocksdb", "--raft-log", "rocksdb", NULL);
    reconnect();
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    node_finish(&node);
}

/*
 * Once RocksDB has flushed the state, the Raft log can be compacted. No snapshot is written, and
 * none is needed to recover from a power failure.
 */
Test(rocksdb, log_is_compacted_after_flushes)
{
    char names[NAMES_MAX][256];
    char snap_dir[FILES_PATH_BYTES];

    files_path(snap_dir, sizeof(snap_dir), "%s/snap", node.node_dir);
    node_start(&node, "--rocksdb", "--snapshot-count", "100", "--snapshot-catch-up-entries", "10",
               NULL);
    for (int i = 0; i < 400 && admin_status_number(&node, "first_index") <= 1; i++) {
        put_numbers(i * 10, i * 10 + 10);
    }
    cr_assert_gt(admin_status_number(&node, "first_index"), 1);
    cr_assert_eq(files_list(snap_dir, ".snap", names, NAMES_MAX), 0);
    cr_assert_gt(metric("metastore_rocksdb_flushes_total"), 0);
    cr_assert_gt(metric("metastore_rocksdb_flushed_index"), 0);
    put_numbers(5000, 5020);
    node_power_cut(&node);
    node_start(&node, "--rocksdb", NULL);
    reconnect();
    assert_numbers(0, 10);
    assert_numbers(5000, 5020);
    node_finish(&node);
}

/* Even after a crash, storaged continues from the state on disk instead of rebuilding it. */
Test(rocksdb, a_crash_of_storaged_costs_no_rebuild)
{
    pid_t pid;

    node_start(&node, "--rocksdb", "--snapshot-count", "50", NULL);
    for (int i = 0; i < 400 && metric("metastore_rocksdb_flushed_index") == 0; i++) {
        put_numbers(i * 10, i * 10 + 10);
    }
    cr_assert_gt(metric("metastore_rocksdb_flushed_index"), 0);
    pid = admin_kill_worker(&node, "storaged", SIGABRT);
    put_numbers(9000, 9001);
    (void)admin_wait_replaced(&node, "storaged", pid);
    cr_assert(node_log_has(&node, "engine=reused"));
    assert_numbers(0, 10);
    node_finish(&node);
}

Test(rocksdb, a_corrupt_state_is_kept_and_rebuilt_from_a_complete_log)
{
    char names[NAMES_MAX][256];
    char state[FILES_PATH_BYTES];
    char path[FILES_PATH_BYTES];
    size_t count;

    node_start(&node, "--rocksdb", NULL);
    put_numbers(0, 10);
    node_stop(&node);
    find_state(state, sizeof(state));
    count = files_list(state, "", names, NAMES_MAX);
    for (size_t i = 0; i < count; i++) {
        if (strstr(names[i], ".sst") != NULL) {
            files_path(path, sizeof(path), "%s/%s", state, names[i]);
            cr_assert_eq(truncate(path, 10), 0);
        }
    }
    node_start(&node, "--rocksdb", NULL);
    cr_assert(node_log_has(&node, state), "the message names the directory");
    files_path(path, sizeof(path), "%s/diverged-state%s", node.node_dir, strrchr(state, '/'));
    cr_assert(files_exist(path));
    reconnect();
    assert_numbers(0, 10);
    node_finish(&node);
}

Test(rocksdb, log_older_than_the_state_is_rebuilt)
{
    char kept[FILES_PATH_BYTES];
    char wal[FILES_PATH_BYTES];

    files_path(wal, sizeof(wal), "%s/wal", node.node_dir);
    files_path(kept, sizeof(kept), "%s/kept", node.dir);
    node_start(&node, "--rocksdb", NULL);
    put_numbers(0, 5);
    node_stop(&node);
    files_copy_tree(wal, kept); /* Simulate an operator who backs up only the log. */
    node_start(&node, "--rocksdb", NULL);
    reconnect();
    put_numbers(5, 10);
    node_stop(&node);
    cr_assert(files_remove_tree(wal));
    files_copy_tree(kept, wal);
    node_start(&node, "--rocksdb", NULL);
    reconnect();
    assert_numbers(0, 10);
    cr_assert(node_log_has(&node, "rebuilt without loss"));
    node_finish(&node);
}

/*
 * The key listing is so long that storaged sends it to apid in several pages, and the client needs
 * several HTTP requests to fetch it.
 */
Test(rocksdb, long_listings_are_complete)
{
    enum {
        KEYS = 900
    };
    char path[128] = "/n/?prefix=true&limit=400";
    json_error_t error;
    size_t seen = 0;
    size_t pages = 0;

    node_start(&node, "--rocksdb", NULL);
    put_numbers(0, KEYS);
    for (int i = 0; i < KEYS; i += 3) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/n/%05d", i);
        ASSERT_STATUS(http_delete(client, key, &response), 204);
    }
    for (bool more = true; more; pages++) {
        json_t *page;
        const char *last = NULL;

        ASSERT_STATUS(http_get(client, path, &response), 200);
        page = json_loads(response.body, 0, &error);
        cr_assert(json_is_array(page), "%s", error.text);
        for (size_t i = 0; i < json_array_size(page); i++) {
            char wanted[32];

            last = json_string_value(json_object_get(json_array_get(page, i), "key"));
            (void)snprintf(wanted, sizeof(wanted), "/n/%05zu", seen / 2 * 3 + seen % 2 + 1);
            cr_assert_str_eq(last, wanted);
            seen++;
        }
        more = http_header(&response, "x-metastore-more") != NULL;
        (void)snprintf(path, sizeof(path), "/n/?prefix=true&limit=400&after=%s", last);
        json_decref(page);
    }
    cr_assert_eq(seen, KEYS / 3 * 2);
    cr_assert_gt(pages, 1);
    node_finish(&node);
}

Test(rocksdb, values_of_any_size_that_is_allowed_are_read)
{
    enum {
        MAX = 1572864
    };
    static char big[MAX];
    const struct http_request put = {
        .method = "PUT", .path = "/big/1", .body = big, .body_bytes = sizeof(big)};
    const struct http_request other = {
        .method = "PUT", .path = "/big/2", .body = big, .body_bytes = sizeof(big)};

    memset(big, 'b', sizeof(big));
    node_start(&node, "--rocksdb", NULL);
    ASSERT_STATUS(http_send(client, &put, &response), 204);
    ASSERT_STATUS(http_send(client, &other, &response), 204);
    ASSERT_STATUS(http_get(client, "/big/1", &response), 200);
    cr_assert_eq(response.body_bytes, sizeof(big));
    cr_assert_eq(memcmp(response.body, big, sizeof(big)), 0);
    ASSERT_STATUS(http_get(client, "/big/?prefix=true", &response), 200);
    cr_assert_gt(response.body_bytes, sizeof(big) / 3 * 4);
    node_finish(&node);
    /*
     * Lowering --max-request-bytes limits new requests, but larger values that are already stored
     * stay readable.
     */
    node_start(&node, "--rocksdb", "--max-request-bytes", "1000", NULL);
    reconnect();
    ASSERT_STATUS(http_get(client, "/big/1", &response), 200);
    cr_assert_eq(response.body_bytes, sizeof(big));
    cr_assert_eq(memcmp(response.body, big, sizeof(big)), 0);
    ASSERT_STATUS(http_get(client, "/big/?prefix=true", &response), 200);
    cr_assert_gt(response.body_bytes, sizeof(big) / 3 * 4);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_finish(&node);
}

Test(rocksdb, reload_applies_dynamic_options)
{
    char path[FILES_PATH_BYTES];
    char out[1024];
    const char *arguments[] = {"--config", path, NULL};
    const char *command[] = {node_ctl(), "-S", node.admin_path, "reload", NULL};
    static const char before[] = "storage = rocksdb\nrocksdb-cache = 8388608\n";
    static const char after[] = "storage = rocksdb\nrocksdb-cache = 16777216\n"
                                "rocksdb-write-buffer = 1048576\nrocksdb-compression = zstd\n"
                                "rocksdb-bloom-bits = 5\nrocksdb-background-jobs = 3\n";

    files_path(path, sizeof(path), "%s/metastore.ini", node.dir);
    files_write(path, before, sizeof(before) - 1);
    node_spawn(&node, &(struct node_launch){.arguments = arguments});
    node_wait_ready(&node);
    put_numbers(0, 10);
    files_write(path, after, sizeof(after) - 1);
    cr_assert_eq(node_command(command, out, sizeof(out)), 0, "%s", out);
    cr_assert_not_null(strstr(out, "rocksdb-bloom-bits, rocksdb-background-jobs"), "%s", out);
    cr_assert_null(strstr(out, "rocksdb-cache"), "%s", out);
    /*
     * The reload has made the write buffers smaller, so they fill up quickly and are flushed in the
     * background.
     */
    for (int i = 1; i < 1000 && metric("metastore_rocksdb_sst_bytes") == 0; i++) {
        put_numbers(i * 10, i * 10 + 10);
    }
    cr_assert_gt(metric("metastore_rocksdb_sst_bytes"), 0);
    cr_assert_eq(metric("metastore_rocksdb_background_errors"), 0);
    assert_numbers(0, 10);
    node_finish(&node);
}

/*
 * Each --rocksdb-compression value must work, which requires support in the installed RocksDB
 * library.
 */
Test(rocksdb, each_compression_works)
{
    static const char *const kinds[] = {"none", "lz4", "zstd"};

    for (size_t i = 0; i < 3; i++) {
        node_start(&node, "--rocksdb", "--rocksdb-compression", kinds[i], "--rocksdb-bloom-bits",
                   i == 0 ? "0" : "10", NULL);
        reconnect();
        put_numbers((int)i * 10, (int)i * 10 + 10);
        assert_numbers(0, (int)i * 10 + 10);
        node_stop(&node);
    }
    node_finish(&node);
}

#endif
