/*
 * Flips a byte in the live state of a running member, and checks that the divergence is detected
 * and repaired while the other members keep serving writes.
 */
#include <signal.h>

#include "tests/system/divergence_fixture.h"

CLUSTER_SUITE(divergence);

static const char *const on_memory[] = {"--state-check-interval", "100ms", NULL};
static const char *const on_rocksdb[] = {"--state-check-interval", "100ms", "--storage", "rocksdb",
                                         NULL};
static const char *const rarely_on_rocksdb[] = {"--storage", "rocksdb", NULL};
static const char *const passive[] = {"--state-check-interval", "0", NULL};
static const char *const passive_rocksdb[] = {
    "--state-check-interval",      "0", "--storage", "rocksdb", "--snapshot-count", "100",
    "--snapshot-catch-up-entries", "0", NULL};

static void skip_without_rocksdb(void)
{
#if !MS_ROCKSDB
    cr_skip_test("built without RocksDB");
#endif
}

static void finish(void)
{
    http_response_fini(&response);
    cluster_end();
}

/*
 * Prepares node_count nodes, and starts the first three as voters. No background clients are
 * started.
 */
static void begin_idle(size_t node_count, const char *const *arguments)
{
    cluster_init(&cluster, NODES, node_count, arguments);
    for (size_t i = 0; i < NODES; i++) {
        cluster_spawn(&cluster, i);
    }
    for (size_t i = 0; i < NODES; i++) {
        cluster_wait_ready(&cluster, i);
    }
    for (size_t i = 0; i < NODES; i++) {
        WAIT_FOR(admin_status_number(node_at(i), "cluster_version") >= 2);
    }
    put_value();
}

static void finish_idle(void)
{
    http_response_fini(&response);
    cluster_fini(&cluster, true);
}

/* Starts a cluster whose members agree on the test value. Returns the leader's array index. */
static size_t begin_confirmed(const char *const *arguments)
{
    (void)cluster_begin(arguments);
    put_value();
    wait_confirmed();
    return cluster_state_wait_leader(&cluster);
}

/* Asserts that a member is repaired, and that no other member considers itself diverged. */
static void assert_only_repaired(size_t at)
{
    assert_repaired(at);
    admin_wait_event(node_at(at), "quarantine", "quarantined");
    admin_wait_event(node_at(at), "quarantine", "repaired");
    admin_wait_event(node_at(next_of(at)), "alarm", "corrupt_raised");
    cr_assert_not(node_log_has(node_at(next_of(at)), LOG_DETECTED));
    cr_assert_not(node_log_has(node_at(next_of(next_of(at))), LOG_DETECTED));
}

Test(divergence, leader_and_follower_are_repaired_with_the_memory_engine)
{
    const size_t first = begin_confirmed(on_memory);
    size_t second;

    flip_in_lmdb(first, 'X');
    assert_only_repaired(first);

    second = next_of(first) != cluster_state_wait_leader(&cluster) ? next_of(first)
                                                                   : next_of(next_of(first));
    flip_in_lmdb(second, 'X');
    assert_repaired(second);
    cr_assert_not(node_log_has(node_at(NODES - first - second), LOG_DETECTED));
    finish();
}

Test(divergence, leader_is_repaired_with_rocksdb)
{
    size_t at;

    skip_without_rocksdb();
    at = begin_confirmed(on_rocksdb);
    flip_in_memtable(at);
    assert_only_repaired(at);
    finish();
}

Test(divergence, follower_is_repaired_with_rocksdb)
{
    size_t at;

    skip_without_rocksdb();
    at = next_of(begin_confirmed(on_rocksdb));
    flip_in_memtable(at);
    assert_only_repaired(at);
    finish();
}

/*
 * Leaves `count` of the three members in the cluster. Corrupts the value on the first, and runs a
 * transaction whose write depends on the value. No periodic state check is due during the test.
 */
static void diverge_write(const char *const *arguments, size_t count)
{
    static char txn[2 * VALUE_BYTES];
    char encoded[sodium_base64_ENCODED_LEN(VALUE_BYTES, sodium_base64_VARIANT_ORIGINAL)];
    uint64_t applied;

    begin_idle(NODES, arguments);
    applied = admin_status_number(node_at(0), "applied");
    for (size_t i = 0; i < NODES; i++) {
        WAIT_FOR(metric(i, PASSED) > 0 && metric(i, "metastore_state_confirmed_index") >= applied);
    }
    if (count == 2) {
        WAIT_FOR(node_command((const char *const[]){node_ctl(), "-S", node_at(0)->admin_path,
                                                    "member", "remove", "3", NULL},
                              txn, sizeof(txn)) == 0);
    }
    if (arguments == rarely_on_rocksdb) {
        flip_in_memtable(0);
    } else {
        flip_in_lmdb(0, 'X');
    }
    (void)sodium_bin2base64(encoded, sizeof(encoded), (const uint8_t *)value, VALUE_BYTES,
                            sodium_base64_VARIANT_ORIGINAL);
    (void)snprintf(
        txn, sizeof(txn),
        "{\"compare\":[{\"key\":\"L3ByZWNpb3Vz\",\"target\":\"VALUE\",\"value\":\"%s\"}],"
        "\"success\":[{\"requestPut\":{\"key\":\"L2E=\"}}],"
        "\"failure\":[{\"requestPut\":{\"key\":\"L2I=\"}}]}",
        encoded);
    WAIT_FOR(request(1, "POST", "/v3/kv/txn", txn) == 200);
}

static void find_diverged_write(const char *const *arguments)
{
    diverge_write(arguments, NODES);
    WAIT_FOR(node_log_has(node_at(0), LOG_REPAIRED));
    cr_assert(node_log_has(node_at(0), "running hash"));
    WAIT_FOR(request(0, "GET", "/a", NULL) == 200);
    cr_assert_eq(request(0, "GET", "/b", NULL), 404);
    cr_assert_not(node_log_has(node_at(1), LOG_DETECTED) || node_log_has(node_at(2), LOG_DETECTED));
    finish_idle();
}

Test(divergence, a_diverged_write_is_found_between_checks_with_the_memory_engine)
{
    find_diverged_write(NULL);
}

Test(divergence, a_diverged_write_is_found_between_checks_with_rocksdb)
{
    skip_without_rocksdb();
    find_diverged_write(rarely_on_rocksdb);
}

Test(divergence, a_diverged_write_without_a_majority_begins_a_check)
{
    diverge_write(NULL, 2);
    WAIT_FOR(node_log_has(node_at(1), "there is no clear majority"));
    cr_assert_not(node_log_has(node_at(0), LOG_DETECTED) || node_log_has(node_at(1), LOG_DETECTED));
    finish_idle();
}

/*
 * Two members are corrupted in different ways, so all three states differ. State checks are off at
 * first, so that the first member is not repaired before the second is corrupted. The third member
 * then restarts with state checks on.
 */
Test(divergence, nothing_is_overwritten_without_a_majority)
{
    (void)cluster_begin(passive);
    put_value();
    flip_in_lmdb(0, 'X');
    flip_in_lmdb(1, 'Y');
    node_stop(node_at(2));
    cluster.node_arguments[2] = on_memory;
    cluster_spawn(&cluster, 2);
    cluster_wait_ready(&cluster, 2);
    for (size_t i = 0; i < NODES; i++) {
        WAIT_FOR(node_log_has(node_at(i), "there is no clear majority"));
    }
    WAIT_FOR(lists_alarm(0, true));
    WAIT_FOR(request(2, "PUT", "/other", "x") == 500);
    for (size_t i = 0; i < NODES; i++) {
        cr_assert_not(node_log_has(node_at(i), LOG_DETECTED));
    }

    /*
     * Undo the corruption of the first member. A majority then agrees, so the next state check
     * clears the alarm and repairs the second member.
     */
    flip_in_lmdb(0, 'v');
    (void)admin_kill_worker(node_at(2), "storaged", SIGKILL);
    WAIT_FOR(node_log_has(node_at(1), LOG_REPAIRED));
    WAIT_FOR(has_value(1));
    finish();
}

/*
 * Returns true once the member at array index *ctx is quarantined and its alarm is visible on
 * another member. The alarm can come later than the quarantine, because the member's state hash
 * must first be committed through Raft.
 */
static bool is_quarantined(const void *ctx)
{
    const size_t at = *(const size_t *)ctx;
    char path[FILES_PATH_BYTES];

    files_path(path, sizeof(path), "%s/quarantine", node_at(at)->node_dir);
    return files_exist(path) && lists_alarm(next_of(at), true);
}

Test(divergence, quarantine_survives_a_power_cut_and_rejects_clients)
{
    const size_t at = next_of(begin_confirmed(on_memory));
    struct halt halt;

    if (!halt_init(&halt, admin_worker(node_at(at), "storaged").pid, is_quarantined, &at)) {
        finish();
        cr_skip_test("ptrace is not permitted");
    }
    flip_in_lmdb(at, 'X');
    halt_wait(&halt);
    cluster_kill(&cluster, at, true);
    halt_fini(&halt);

    /* One member's corruption alarm does not stop the other members from serving writes. */
    WAIT_FOR(lists_alarm(next_of(at), true));
    (void)wait_success_on_others(at, ms_clock_now());

    /*
     * Suspend the other two members, so that there is no leader from which the quarantined member
     * could be repaired.
     */
    cluster_suspend(&cluster, next_of(at));
    cluster_suspend(&cluster, next_of(next_of(at)));
    cluster_spawn(&cluster, at);
    WAIT_FOR(request(at, "GET", "/readyz", NULL) == 503 &&
             strstr(response.body, "differs") != NULL);
    admin_wait_summary(node_at(at), "is quarantined");
    cr_assert_eq(request(at, "GET", "/precious", NULL), 503);
    cr_assert_eq(request(at, "PUT", "/other", "x"), 503);
    cr_assert_eq(request(at, "POST", "/v3/kv/range", "{\"key\":\"AA==\",\"serializable\":true}"),
                 503);
    cluster_signal_all(&cluster, next_of(at), SIGCONT);
    cluster_signal_all(&cluster, next_of(next_of(at)), SIGCONT);
    assert_repaired(at);
    finish();
}

/*
 * Simulates a member that found its state to be diverged, but crashed before its report of the
 * state hash was committed to the Raft log. Such a member leaves behind an empty quarantine file,
 * which marks its state as diverged. The test creates that file.
 */
Test(divergence, member_that_restarts_in_quarantine_raises_its_alarm)
{
    char path[FILES_PATH_BYTES];
    size_t at;

    begin_idle(NODES, passive);
    at = next_of(cluster_state_wait_leader(&cluster));
    cluster_kill(&cluster, at, true);
    files_path(path, sizeof(path), "%s/quarantine", node_at(at)->node_dir);
    cr_assert_eq(close(open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600)), 0);
    cluster_spawn(&cluster, at);
    WAIT_FOR(node_log_has(node_at(next_of(at)), LOG_CLEARED));
    cr_assert(node_log_has(node_at(at), LOG_REPAIRED));
    WAIT_FOR(has_value(at));
    finish_idle();
}

Test(divergence, learner_is_repaired)
{
    char output[1024];

    begin_idle(NODES + 1, on_memory);
    WAIT_FOR(node_command((const char *const[]){node_ctl(), "-S", node_at(0)->admin_path, "member",
                                                "add", "4", cluster.nodes[NODES].peer_url,
                                                "--learner", NULL},
                          output, sizeof(output)) == 0);
    cluster_spawn(&cluster, NODES);
    WAIT_FOR(has_value(NODES));
    wait_confirmed();
    flip_in_lmdb(NODES, 'X');
    assert_repaired(NODES);
    WAIT_FOR(node_log_has(node_at(NODES), LOG_CLEARED));
    finish_idle();
}

/* Stops the member at index 1, and starts it again once it needs a snapshot. */
static void make_member_install_a_snapshot(void)
{
    uint64_t applied;

    node_stop(node_at(1));
    /*
     * Make both running members compact away log entries that the stopped member needs. Each PUT
     * fails but still adds a log entry, so the PUTs eventually trigger snapshots and log
     * compaction.
     */
    for (size_t i = 0; i < NODES; i += 2) {
        WAIT_FOR(lists_alarm(i, true));
        applied = admin_status_number(node_at(i), "applied");
        WAIT_FOR(request(i, "PUT", "/other", value) >= 500 &&
                 admin_status_number(node_at(i), "first_index") > applied + 10);
    }
    /*
     * Restart raftd to clear its cache of log entries. Without the cache, raftd no longer has the
     * compacted entries and must send a snapshot.
     */
    (void)admin_kill_worker(node_at(0), "raftd", SIGKILL);
    (void)admin_kill_worker(node_at(2), "raftd", SIGKILL);
    cluster_spawn(&cluster, 1);
    WAIT_FOR(request(1, "GET", "/livez", NULL) == 200 &&
             admin_status_number(node_at(1), "applied") > applied + 10);
}

/*
 * All three members have different states, so no state has a majority. One member then falls so far
 * behind that it needs a snapshot from the leader.
 */
Test(divergence, members_catch_up_from_a_snapshot_during_a_dispute)
{
    static const char *const short_log[] = {"--state-check-interval",
                                            "0",
                                            "--snapshot-count",
                                            "1",
                                            "--snapshot-catch-up-entries",
                                            "0",
                                            NULL};
    static const char *const checking[] = {"--state-check-interval", "100ms", NULL};
    char names[2][256];
    char later[2][256];
    char path[FILES_PATH_BYTES];

    begin_idle(NODES, short_log);
    flip_in_lmdb(0, 'X');
    flip_in_lmdb(1, 'Y');
    node_stop(node_at(2));
    cluster.node_arguments[2] = checking;
    cluster_spawn(&cluster, 2);
    WAIT_FOR(node_log_has(node_at(1), "there is no clear majority"));
    make_member_install_a_snapshot();
    files_path(path, sizeof(path), "%s/diverged-state", node_at(1)->node_dir);
    cr_assert_eq(files_list(path, "", names, 2), 1, "the disputed state is kept");
    cr_assert(lists_alarm(1, true), "a copy does not decide the dispute");

    make_member_install_a_snapshot();
    cr_assert_eq(files_list(path, "", later, 2), 1);
    cr_assert_str_eq(later[0], names[0], "the copy must not displace the disputed state");
    finish_idle();
}

/*
 * Corrupts the RocksDB files of a stopped member, and then starts the member. The corruption is in
 * the first block of each SST file that holds keys.
 */
static void start_with_corrupt_sst(size_t at)
{
    /*
     * Text that identifies an SST file of the column family "versions". It is the end of the
     * property name "rocksdb.column.family.name", directly followed by the property's value.
     */
    static const char property[] = "nameversions";
    static char bytes[1 << 20];
    char pattern[FILES_PATH_BYTES];
    size_t count = 0;
    glob_t found;

    files_path(pattern, sizeof(pattern), "%s/state-rocksdb/*/*.sst", node_at(at)->node_dir);
    cr_assert_eq(glob(pattern, 0, NULL, &found), 0);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const int fd = open(found.gl_pathv[i], O_RDWR | O_CLOEXEC);
        const ssize_t got = read(fd, bytes, sizeof(bytes));

        cr_assert_geq(got, 0); /* A node that is killed during a flush can leave an empty file. */
        if (memmem(bytes, (size_t)got, property, strlen(property)) != NULL) {
            bytes[0] ^= 1;
            cr_assert_eq(pwrite(fd, bytes, 1, 0), 1);
            count++;
        }
        (void)close(fd);
    }
    globfree(&found);
    cr_assert_gt(count, 0);
    cluster_spawn(&cluster, at);
}

/* Makes a member compact its log, so that it cannot rebuild its state from the log alone. */
static void compact_log(size_t at)
{
    WAIT_FOR(request(at, "PUT", "/filler", "x") / 100 == 2 &&
             admin_status_number(node_at(at), "first_index") > 1);
}

static void assert_corruption_repaired(size_t at)
{
    char path[FILES_PATH_BYTES];

    WAIT_FOR(has_value(at) && node_log_has(node_at(at), LOG_REPAIRED));
    cr_assert(node_log_has(node_at(at), LOG_CORRUPT));
    WAIT_FOR(node_log_has(node_at(at), LOG_CLEARED));
    files_path(path, sizeof(path), "%s/placeholder-state", node_at(at)->node_dir);
    cr_assert_not(files_exist(path));
}

/* Returns the number of worker deaths that a member's log reports. */
static size_t restarts(size_t at)
{
    char *log = node_log(node_at(at));
    size_t count = 0;

    for (const char *found = log; (found = strstr(found, "worker died")) != NULL; found++) {
        count++;
    }
    free(log);
    return count;
}

Test(divergence, corrupt_sst_is_repaired_when_a_read_or_the_startup_finds_it)
{
    char path[FILES_PATH_BYTES];

    skip_without_rocksdb();
    begin_idle(NODES, passive_rocksdb);
    compact_log(0);
    node_stop(node_at(0));
    start_with_corrupt_sst(0);
    assert_corruption_repaired(0);

    /*
     * Make the next startup itself find the corruption. The repair flushed the value to an SST
     * file, which the test corrupts next. Writing the value again gives the startup writes to
     * replay, and replaying them reads that file.
     */
    put_value();
    put_value();
    cluster_kill(&cluster, 0, false);
    cr_assert_eq(truncate(node_at(0)->log_path, 0), 0);
    files_path(path, sizeof(path), "%s/snap", node_at(0)->node_dir);
    cr_assert(files_remove_tree(path), "the leader's snapshot would allow a local rebuild");
    start_with_corrupt_sst(0);
    assert_corruption_repaired(0);
    cr_assert_eq(restarts(0), 1, "the startup must find the corruption without a restart");
    finish_idle();
}

Test(divergence, corrupt_sst_is_repaired_when_an_apply_finds_it)
{
    size_t at;

    skip_without_rocksdb();
    at = next_of(cluster_begin(passive_rocksdb));
    WAIT_FOR(admin_status_number(node_at(at), "cluster_version") >= 2);
    compact_log(at);
    put_value();
    node_stop(node_at(at));
    start_with_corrupt_sst(at);
    WAIT_FOR(request(next_of(at), "PUT", "/precious", value) / 100 == 2);
    WAIT_FOR(node_log_has(node_at(at), LOG_CORRUPT));
    assert_corruption_repaired(at);
    finish();
}

/*
 * A lease id is corrupted and then saved in a snapshot. The snapshot can still be loaded, so the
 * corruption shows only when the lease is revoked. Reloading the snapshot does not help, so the
 * member must be repaired from another member.
 */
Test(divergence, corruption_in_a_snapshot_is_repaired_when_an_apply_finds_it)
{
    /* In little-endian order, the bytes of this lease id spell "leaseid!". */
    static const char lease[] = "{\"ID\":2406163985371063660,\"TTL\":600}";
    static const char put[] = "{\"key\":\"aw==\",\"lease\":2406163985371063660}";
    char output[1024];
    size_t leader;
    size_t at;

    begin_idle(NODES, passive);
    leader = cluster_state_wait_leader(&cluster);
    at = next_of(leader);
    WAIT_FOR(request(at, "POST", "/v3/lease/grant", lease) == 200 ||
             request(at, "POST", "/v3/kv/put", put) == 200);
    WAIT_FOR(request(at, "POST", "/v3/kv/put", put) == 200);
    marker = "leaseid";
    flip_in_lmdb(at, 'X');
    WAIT_FOR(node_command(
                 (const char *const[]){node_ctl(), "-S", node_at(at)->admin_path, "snapshot", NULL},
                 output, sizeof(output)) == 0);
    WAIT_FOR(request(leader, "POST", "/v3/lease/revoke", lease) == 200 || response.status == 404);
    assert_corruption_repaired(at);
    finish_idle();
}

Test(divergence, hash_kv_reports_the_compact_revision)
{
    static const char hash_kv[] = "/v3/maintenance/hashkv";

    cluster_init(&cluster, 1, 1, on_memory);
    cluster_start_all(&cluster);
    cr_assert_eq(request(0, "PUT", "/key", "x") / 100, 2);
    cr_assert_eq(request(0, "POST", hash_kv, "{}"), 200);
    cr_assert_not_null(strstr(response.body, "\"compact_revision\":\"-1\""), "%s", response.body);
    cr_assert_eq(request(0, "POST", "/v3/kv/compaction", "{\"revision\":2}"), 200);
    WAIT_FOR(request(0, "POST", hash_kv, "{}") == 200 &&
             strstr(response.body, "\"compact_revision\":\"2\"") != NULL);
    http_response_fini(&response);
    node_stop(node_at(0));
    cluster_fini(&cluster, true);
}
