/*
 * Tests for backing up running nodes and clusters, and for restoring the backups into new nodes and
 * clusters.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "common/base/clock.h"
#include "tests/support/cluster.h"
#include "tests/support/cluster_state.h"
#include "tests/system/backup_fixture.h"

SYSTEM_SUITE(backup);

enum {
    NODES = 3,
    /*
     * The backup starts once the background writer has updated its pair of keys this many times
     * (see struct pairs).
     */
    PAIRS_BEFORE = 50
};

/* Restores the backup into data_dir for the node with the given ID. */
static int restore(const char *data_dir, const char *id, const char *cluster_urls)
{
    return RUN(node_ctl(), "restore", backup_path, "--data-dir", data_dir, "--id", id, "--cluster",
               cluster_urls);
}

/* Returns the listing of all keys on a node. The caller frees it. */
static char *read_all(const char *url)
{
    struct http_client *reader = http_client_create(url);
    struct http_response listing = {0};
    char *text;

    cr_assert_eq(http_get(reader, "/?prefix=true&limit=10000", &listing), 200, "%s",
                 listing.body != NULL ? listing.body : listing.error);
    text = strdup(listing.body);
    cr_assert_not_null(text);
    http_response_fini(&listing);
    http_client_destroy(reader);
    return text;
}

/* ---- background writer of key pairs ---- */

/*
 * A writer that stores an increasing number in a pair of keys, always writing the first key before
 * the second. In any consistent state, the first key's value either equals the second key's value
 * or exceeds it by one.
 */
struct pairs {
    struct http_client *client;
    pthread_t thread;
    atomic_bool stopping;
    /*
     * The writer puts increasing numbers into two keys. This is the newest number whose writes to
     * both keys were acknowledged.
     */
    atomic_long acked;
};

static void *write_pairs(void *ctx)
{
    struct pairs *pairs = ctx;
    struct http_response reply = {0};

    for (long n = 1; !atomic_load(&pairs->stopping); n++) {
        char value[32];

        (void)snprintf(value, sizeof(value), "%ld", n);
        if (http_put(pairs->client, "/pair/first", value, &reply) != 204 ||
            http_put(pairs->client, "/pair/second", value, &reply) != 204) {
            break;
        }
        atomic_store(&pairs->acked, n);
    }
    http_response_fini(&reply);
    return NULL;
}

static void pairs_start(struct pairs *pairs, const char *url)
{
    pairs->client = http_client_create(url);
    atomic_init(&pairs->stopping, false);
    atomic_init(&pairs->acked, 0);
    cr_assert_eq(pthread_create(&pairs->thread, NULL, write_pairs, pairs), 0);
}

static void pairs_wait(struct pairs *pairs, long acked)
{
    const struct timespec pause = {.tv_nsec = 1000 * 1000};

    /* Poll, because the writer sends no notification when a write is acknowledged. */
    while (atomic_load(&pairs->acked) < acked) {
        (void)nanosleep(&pause, NULL);
    }
}

static void pairs_stop(struct pairs *pairs)
{
    atomic_store(&pairs->stopping, true);
    (void)pthread_join(pairs->thread, NULL);
    http_client_destroy(pairs->client);
}

static long read_number(const char *url, const char *path)
{
    struct http_client *reader = http_client_create(url);
    struct http_response reply = {0};
    long number;

    cr_assert_eq(http_get(reader, path, &reply), 200, "%s: %s", path, reply.error);
    number = strtol(reply.body, NULL, 10);
    http_response_fini(&reply);
    http_client_destroy(reader);
    return number;
}

/*
 * Asserts that a restored node has every write that was acknowledged before the backup. Also
 * asserts that the two test keys come from one consistent state: the first key's value must equal
 * the second key's value or exceed it by one.
 */
static void expect_pairs(const char *url, long acked_before, long acked_after)
{
    long first = read_number(url, "/pair/first");
    long second = read_number(url, "/pair/second");

    cr_assert_geq(second, acked_before, "a write acknowledged before the backup was lost");
    cr_assert_leq(first, acked_after + 1);
    cr_assert(first == second || first == second + 1,
              "%ld and %ld do not come from one consistent state", first, second);
}

/* ---- single nodes ---- */

Test(backup, restored_node_has_the_original_data)
{
    struct node other;
    struct pairs pairs;
    struct stat found;
    long before;
    long after;
    uint64_t revision;
    json_t *summary;

    name_backup();
    node_start(&node, NULL);
    put_numbers(20);
    pairs_start(&pairs, node.url);
    pairs_wait(&pairs, PAIRS_BEFORE);
    before = atomic_load(&pairs.acked);
    cr_assert_eq(RUN(node_ctl(), "-S", node.admin_path, "--json", "backup", backup_path), 0, "%s",
                 out);
    after = atomic_load(&pairs.acked);
    pairs_stop(&pairs);
    summary = json_loads(out, 0, NULL);
    cr_assert_str_eq(json_string_value(json_object_get(summary, "file")), backup_path);
    revision = (uint64_t)json_integer_value(json_object_get(summary, "revision"));
    cr_assert_eq(stat(backup_path, &found), 0);
    cr_assert_eq(found.st_size, json_integer_value(json_object_get(summary, "bytes")));
    cr_assert_eq(found.st_mode & 07777, 0600);
    json_decref(summary);

    cr_assert_eq(back_up(&node), 1, "%s", out);
    cr_assert_not_null(strstr(out, "already exists"), "%s", out);

    node_init(&other);
    cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", other.data_dir), 0, "%s",
                 out);
    cr_assert_not_null(strstr(out, "new cluster id"), "%s", out);
    node_start(&other, NULL);
    expect_pairs(other.url, before, after);
    {
        struct http_client *writer = http_client_create(other.url);

        ASSERT_STATUS(http_get(writer, "/number/7", &response), 200);
        assert_body("/number/7");
        ASSERT_STATUS(http_put(writer, "/number/7", "new", &response), 204);
        cr_assert_gt(http_revision(&response), revision + 1);
        http_client_destroy(writer);
    }
    node_stop(&other);
    node_start(&other, NULL); /* A restored node restarts like any other. */
    cr_assert_gt(admin_status_number(&other, "revision"), revision,
                 "a revision must never be reused");
    node_finish(&other);
    node_fini(&other);
    node_finish(&node);
}

/*
 * Restores the backup into a new node, writes value there, and returns the revision of that write.
 */
static uint64_t revision_after_restore(const char *value)
{
    struct http_client *writer;
    struct node restored;
    uint64_t revision;

    node_init(&restored);
    cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", restored.data_dir), 0, "%s",
                 out);
    node_start(&restored, NULL);
    writer = http_client_create(restored.url);
    ASSERT_STATUS(http_put(writer, "/k", value, &response), 204);
    revision = http_revision(&response);
    http_client_destroy(writer);
    /*
     * Replace the backup file, so that the next restore uses a backup of a store that was itself
     * restored.
     */
    cr_assert_eq(unlink(backup_path), 0);
    cr_assert_eq(back_up(&restored), 0, "%s", out);
    node_finish(&restored);
    node_fini(&restored);
    return revision;
}

/*
 * No revision may be used for two different values, even across restores. The test compares four
 * stores: the original, two restored from the same backup file, and one restored from a backup of a
 * restored store.
 */
Test(backup, revisions_are_never_reused)
{
    char first_backup[FILES_PATH_BYTES];
    char condition[64];
    uint64_t revisions[4];

    name_backup();
    files_path(first_backup, sizeof(first_backup), "%s/first", node.dir);
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "old", &response), 204);
    cr_assert_eq(back_up(&node), 0, "%s", out);
    cr_assert_eq(link(backup_path, first_backup), 0);
    ASSERT_STATUS(http_put(client, "/k", "new", &response), 204);
    revisions[0] = http_revision(&response);
    revisions[1] = revision_after_restore("one");
    revisions[2] = revision_after_restore("two");
    cr_assert_eq(unlink(backup_path), 0);
    cr_assert_eq(link(first_backup, backup_path), 0);
    revisions[3] = revision_after_restore("three");
    for (size_t i = 1; i < 4; i++) {
        cr_assert_gt(revisions[i], revisions[i - 1], "restore %zu", i);
    }
    /* Conditional writes work normally in a restored store. */
    node_stop(&node);
    cr_assert(files_remove_tree(node.data_dir));
    cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", node.data_dir), 0, "%s",
                 out);
    node_start(&node, NULL);
    (void)snprintf(condition, sizeof(condition), "If-Match: \"%llu\"",
                   (unsigned long long)revisions[0]);
    ASSERT_STATUS(send_with("PUT", "/k", "4", condition), 412);
    (void)snprintf(condition, sizeof(condition), "If-Match: \"%llu\"",
                   (unsigned long long)revisions[3]);
    ASSERT_STATUS(send_with("PUT", "/k", "4", condition), 204);
    node_finish(&node);
}

Test(backup, a_restore_warns_of_a_clock_that_is_behind)
{
    const struct timespec tomorrow[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = time(NULL) + 86400}};

    name_backup();
    node_start(&node, NULL);
    cr_assert_eq(back_up(&node), 0, "%s", out);
    node_stop(&node);
    for (int is_behind = 0; is_behind < 2; is_behind++) {
        cr_assert(files_remove_tree(node.data_dir));
        cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", node.data_dir), 0);
        cr_assert_eq(strstr(out, "clock is behind") != NULL, is_behind, "%s", out);
        cr_assert_eq(utimensat(AT_FDCWD, backup_path, tomorrow, 0), 0);
    }
    node_finish(&node);
}

/*
 * A restore normally derives the new revision from the clock, and warns if the backup's revision is
 * already higher than that value. This test runs two rounds of backup and restore. The first
 * restore uses --min-revision to raise the revision above the clock-based value. The second backup
 * thus has too high a revision, and restoring it without the option must warn.
 */
Test(backup, a_restore_stays_above_the_minimum_revision)
{
    name_backup();
    node_start(&node, NULL);
    for (int round = 0; round < 2; round++) {
        const char *minimum = round == 0 ? "80000000000000" : "90000000000000";
        const char *revision;

        cr_assert(round == 0 || unlink(backup_path) == 0);
        cr_assert_eq(back_up(&node), 0, "%s", out);
        node_stop(&node);
        cr_assert(files_remove_tree(node.data_dir));
        cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", node.data_dir), 0);
        cr_assert_eq(strstr(out, "--min-revision") != NULL, round == 1, "%s", out);
        cr_assert(files_remove_tree(node.data_dir));
        cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", node.data_dir,
                         "--min-revision", minimum),
                     0);
        cr_assert_null(strstr(out, "warning"), "%s", out);
        node_start(&node, NULL);
        put_numbers(1);
        admin_command(&node, "snapshot\n", out, sizeof(out));
        revision = strstr(out, "revision ");
        cr_assert_not_null(revision, "%s", out);
        cr_assert_gt(strtoull(revision + strlen("revision "), NULL, 10),
                     strtoull(minimum, NULL, 10));
    }
    node_finish(&node);
}

/* ---- clusters -------------------------------------------------------------------------------- */

static struct cluster cluster;

static void list_urls(const struct cluster *source, char *dst, size_t dst_bytes)
{
    size_t used = 0;

    for (size_t i = 0; i < NODES; i++) {
        used += (size_t)snprintf(dst + used, dst_bytes - used, "%s%s", i > 0 ? "," : "",
                                 source->nodes[i].peer_url);
    }
}

/* A backup from any member can restore all three nodes of a new cluster. */
Test(backup, a_cluster_is_restored_as_a_new_one)
{
    const char *const arguments[] = {NULL};
    struct cluster restored;
    char urls[NODES * CLUSTER_URL_BYTES];
    struct pairs pairs;
    size_t leader;
    long before;
    long after;
    char *state;

    name_backup();
    cluster_init(&cluster, NODES, NODES, arguments);
    cluster_start_all(&cluster);
    leader = cluster_state_wait_leader(&cluster);
    pairs_start(&pairs, cluster.nodes[leader].node.url);
    pairs_wait(&pairs, PAIRS_BEFORE);
    before = atomic_load(&pairs.acked);
    /* Back up a follower, which might not have applied all acknowledged writes yet. */
    cr_assert_eq(back_up(&cluster.nodes[(leader + 1) % NODES].node), 0, "%s", out);
    after = atomic_load(&pairs.acked);
    pairs_stop(&pairs);

    cluster_init(&restored, NODES, NODES, arguments);
    list_urls(&restored, urls, sizeof(urls));
    for (size_t i = 0; i < NODES; i++) {
        char id[8];

        (void)snprintf(id, sizeof(id), "%zu", i + 1);
        cr_assert_eq(restore(restored.nodes[i].node.data_dir, id, urls), 0, "%s", out);
    }
    cluster_start_all(&restored);
    (void)cluster_state_wait_leader(&restored);
    for (size_t i = 0; i < NODES; i++) {
        expect_pairs(restored.nodes[i].node.url, before, after);
    }
    state = cluster_state_wait_equal(&restored, "/");
    cr_assert_not_null(strstr(state, "/pair/first"));
    free(state);
    for (size_t i = 0; i < NODES; i++) {
        node_stop(&restored.nodes[i].node);
        node_stop(&cluster.nodes[i].node);
    }
    cluster_fini(&restored, true);
    cluster_fini(&cluster, true);
    node_finish(&node);
}

/* Waits until a node reports a leader. */
static void wait_leader_at(size_t position)
{
    const struct ms_instant deadline = ms_clock_add_ms(ms_clock_now(), NODE_DEADLINE_MS);
    const struct timespec pause = {.tv_nsec = 10 * 1000 * 1000};

    while (cluster_state_leader(&cluster, position) == CLUSTER_NODES_MAX) {
        cr_assert_lt(ms_clock_now().ns, deadline.ns, "no leader");
        /* Poll, because a node sends no notification when it finds a leader. */
        (void)nanosleep(&pause, NULL);
    }
}

/* Waits until any node has logged `text`. */
static void wait_log_anywhere(const char *text)
{
    const struct ms_instant deadline = ms_clock_add_ms(ms_clock_now(), NODE_DEADLINE_MS);
    const struct timespec pause = {.tv_nsec = 10 * 1000 * 1000};

    for (size_t i = 0; !node_log_has(&cluster.nodes[i].node, text); i = (i + 1) % NODES) {
        cr_assert_lt(ms_clock_now().ns, deadline.ns, "no node logged \"%s\"", text);
        (void)nanosleep(&pause, NULL);
    }
}

/*
 * Two nodes are restored from a backup, and the third restarts with the old cluster's data. The
 * restored nodes must reject the third node and must not receive any of its data.
 */
Test(backup, node_of_the_old_cluster_is_rejected)
{
    const char *const arguments[] = {NULL};
    char urls[NODES * CLUSTER_URL_BYTES];
    struct http_client *writer;
    struct node *old;
    char *state;

    name_backup();
    cluster_init(&cluster, NODES, NODES, arguments);
    list_urls(&cluster, urls, sizeof(urls));
    old = &cluster.nodes[2].node;
    cluster_start_all(&cluster);
    (void)cluster_state_wait_leader(&cluster);
    writer = http_client_create(old->url);
    ASSERT_STATUS(http_put(writer, "/kept", "1", &response), 204);
    cr_assert_eq(back_up(old), 0, "%s", out);
    ASSERT_STATUS(http_put(writer, "/gone", "1", &response), 204);
    http_client_destroy(writer);
    for (size_t i = 0; i < NODES; i++) {
        node_stop(&cluster.nodes[i].node);
    }
    for (size_t i = 0; i < NODES - 1; i++) {
        char id[8];

        (void)snprintf(id, sizeof(id), "%zu", i + 1);
        cr_assert(files_remove_tree(cluster.nodes[i].node.data_dir));
        cr_assert_eq(restore(cluster.nodes[i].node.data_dir, id, urls), 0, "%s", out);
    }
    for (size_t i = 0; i < NODES; i++) {
        cluster_spawn(&cluster, i);
    }
    for (size_t i = 0; i < NODES - 1; i++) {
        cluster_wait_ready(&cluster, i);
    }
    wait_log_anywhere("a peer belongs to another cluster");
    wait_leader_at(0);
    writer = http_client_create(cluster.nodes[0].node.url);
    ASSERT_STATUS(http_put(writer, "/new", "1", &response), 204);
    ASSERT_STATUS(http_get(writer, "/kept", &response), 200);
    ASSERT_STATUS(http_get(writer, "/gone", &response), 404);
    http_client_destroy(writer);
    state = read_all(cluster.nodes[1].node.url);
    cr_assert_null(strstr(state, "/gone"));
    free(state);
    node_kill_all(old);
    for (size_t i = 0; i < NODES - 1; i++) {
        node_stop(&cluster.nodes[i].node);
    }
    cluster_fini(&cluster, true);
    node_finish(&node);
}

/* ---- interrupted backups ---- */

/*
 * storaged is killed at various moments during a backup. Each backup must either complete or fail
 * without leaving a file.
 */
Test(backup, killing_storaged_yields_a_complete_backup_or_no_file)
{
    const char *const argv[] = {node_ctl(), "-S", node.admin_path, "backup", backup_path, NULL};
    uint64_t random = test_seed("killed");
    char target[FILES_PATH_BYTES];
    char names[NAMES_MAX][256];

    files_path(target, sizeof(target), "%s/target", node.dir);
    cr_assert_eq(mkdir(target, 0700), 0);
    files_path(backup_path, sizeof(backup_path), "%s/file", target);
    node_start(&node, NULL);
    put_numbers(300);
    for (int round = 0; round < KILL_ROUNDS; round++) {
        struct admin_worker storaged = admin_worker(&node, "storaged");
        const struct timespec pause = {.tv_nsec =
                                           (long)check_random_between(&random, 0, 8 * 1000 * 1000)};
        bool stopped = round % 3 == 0;
        pid_t pid;
        int status;

        /*
         * Write new data, so that the backup needs a new snapshot. In some rounds, also suspend
         * storaged. This ensures that storaged has not written the snapshot yet when the test kills
         * it.
         */
        put_numbers(1 + round);
        if (stopped) {
            (void)admin_kill_worker(&node, "storaged", SIGSTOP);
        }
        pid = spawn(argv);
        (void)nanosleep(&pause, NULL);
        (void)admin_kill_worker(&node, "storaged", SIGKILL);
        status = wait_for(pid);
        (void)admin_wait_replaced(&node, "storaged", storaged.pid);
        if (status == 0) {
            cr_assert_eq(RUN(node_ctl(), "check", backup_path), 0, "%s", out);
            cr_assert_eq(unlink(backup_path), 0);
        } else {
            cr_assert_eq(status, 1);
        }
        cr_assert_eq(files_list(target, "", names, NAMES_MAX), 0, "leftover file %s", names[0]);
        put_numbers(1);
    }
    cr_assert_eq(back_up(&node), 0, "%s", out);
    node_finish(&node);
}
