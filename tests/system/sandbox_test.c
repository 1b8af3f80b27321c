/*
 * Tests the sandbox of the workers, and --user. The escape attempts run inside the real workers.
 */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/sandbox/paths.h"
#include "tests/support/free_port.h"
#include "tests/system/escape_probe.h"
#include "tests/system/fixture.h"

#define OTHER_ID 54321 /* A user and group that have no account. */

SYSTEM_SUITE(sandbox);

static const char *const workers[] = {"apid", "raftd", "storaged"};
static struct probe_targets targets;
static char targets_path[FILES_PATH_BYTES];

static void skip_unless(bool condition, const char *reason)
{
    if (!condition) {
        node_finish(&node);
        cr_skip_test("%s", reason);
    }
}

static void require_sandbox(void)
{
    skip_unless(!node_is_sanitized(), "a build with sanitizers has no sandbox");
}

static void wait_for_log(const char *text)
{
    const struct ms_instant began = ms_clock_now();

    while (!node_log_has(&node, text)) {
        cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), NODE_DEADLINE_MS, "%s", text);
        (void)poll(NULL, 0, 2);
    }
}

static size_t count_in_log(const char *text)
{
    char *log = node_log(&node);
    size_t count = 0;

    for (const char *at = strstr(log, text); at != NULL; at = strstr(at + 1, text)) {
        count++;
    }
    free(log);
    return count;
}

static void assert_serves(void)
{
    ASSERT_STATUS(http_put(client, "/key", "value", &response), 204);
    ASSERT_STATUS(http_get(client, "/key", &response), 200);
}

static void assert_status_has(pid_t pid, const char *line)
{
    char path[FILES_PATH_BYTES];
    char text[4096];
    const char *const argv[] = {"cat", path, NULL};

    files_path(path, sizeof(path), "/proc/%d/status", (int)pid);
    cr_assert_eq(node_command(argv, text, sizeof(text)), 0);
    cr_assert_not_null(strstr(text, line), "\"%s\" is missing from:\n%s", line, text);
}

static void find_file(const char *directory, const char *pattern, char out[FILES_PATH_BYTES])
{
    glob_t found;

    files_path(out, FILES_PATH_BYTES, "%s/%s", directory, pattern);
    cr_assert_eq(glob(out, 0, NULL, &found), 0, "%s", out);
    files_path(out, FILES_PATH_BYTES, "%s", found.gl_pathv[0]);
    globfree(&found);
}

static void write_key(void)
{
    static const char key[] = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\n";

    files_path(targets.key, sizeof(targets.key), "%s/cluster.key", node.dir);
    files_write(targets.key, key, strlen(key));
    cr_assert_eq(chmod(targets.key, 0600), 0);
}

/* Starts a node whose processes have loaded the probe. `mode` is the value of --sandbox. */
static void start_with_probe(const char *mode)
{
    char *program = realpath("/proc/self/exe", NULL);
    char preload[FILES_PATH_BYTES];
    char variable[FILES_PATH_BYTES + 32];
    const char *const environment[] = {preload, variable, NULL};
    const char *const arguments[] = {
        "--sandbox", mode,         "--storage", "memory", "--cluster-key-file",
        targets.key, "--raft-log", "wal",       NULL};

    *strrchr(program, '/') = '\0';
    files_path(preload, sizeof(preload), "LD_PRELOAD=%s/escape_probe.so", program);
    free(program);
    files_path(targets_path, sizeof(targets_path), "%s/targets", node.dir);
    files_path(variable, sizeof(variable), PROBE_TARGETS_VARIABLE "=%s", targets_path);
    files_write(targets_path, "", 0);
    write_key();
    node.expects_blocked_calls = true;
    node_spawn(&node, &(struct node_launch){.arguments = arguments, .environment = environment});
    node_wait_ready(&node);
    assert_serves();
    targets.port = node.port;
    find_file(node.node_dir, "wal/0*", targets.wal);
    find_file(node.memory_dir, "*/epoch-*/data.mdb", targets.engine);
    files_path(targets.admin_socket, sizeof(targets.admin_socket), "%s", node.admin_path);
    files_path(targets.new_file, sizeof(targets.new_file), "%s/new", node.memory_dir);
}

/* Makes a worker attack the node and a sibling, and compares the attempts that succeed. */
static void assert_successes(const char *worker, const char *expected)
{
    const char *sibling = strcmp(worker, "raftd") == 0 ? "storaged" : "raftd";
    char line[512];

    targets.sibling = admin_worker(&node, sibling).pid;
    files_write(targets_path, &targets, sizeof(targets));
    cr_assert_eq(kill(admin_worker(&node, worker).pid, PROBE_SIGNAL), 0);
    files_path(line, sizeof(line), "probe %s succeeded:", worker);
    wait_for_log(line);
    files_path(line, sizeof(line), "probe %s succeeded: %s", worker, expected);
    cr_assert(node_log_has(&node, line), "expected \"%s\"", line);
}

Test(sandbox, no_worker_can_escape)
{
    require_sandbox();
    skip_unless(ms_sandbox_has_landlock(), "needs Landlock");
    start_with_probe("on");
    assert_successes("apid", "read-engine write-apid-status write-apid-metrics.");
    assert_successes("raftd", "connect write-raftd-status write-raftd-metrics.");
    assert_successes(
        "storaged",
        "read-wal read-engine write-engine write-storaged-status write-storaged-metrics.");
    for (size_t i = 0; i < sizeof(workers) / sizeof(workers[0]); i++) {
        const struct admin_worker worker = admin_worker(&node, workers[i]);

        cr_assert_eq(worker.restarts, 0, "a blocked call must not kill %s", workers[i]);
        assert_status_has(worker.pid, "CapInh:\t0000000000000000\nCapPrm:\t0000000000000000\n");
        assert_status_has(worker.pid, "NoNewPrivs:\t1\nSeccomp:\t2\n");
    }
    assert_serves();
    ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
    cr_assert_not_null(strstr(response.body, "metastore_blocked_system_calls_total"
                                             "{worker=\"apid\",call=\"socket\"} 3\n"));
    cr_assert_eq(count_in_log("worker=apid call=socket "), 1);
    cr_assert_eq(count_in_log("worker=storaged call=execve "), 1);
    node_finish(&node);
}

/* This test also shows that the probe's attempts succeed unless something stops them. */
Test(sandbox, can_be_turned_off_with_a_warning)
{
    require_sandbox();
    start_with_probe("off");
    assert_successes("apid", "read-wal read-key chmod-key read-passwd create-file read-engine "
                             "write-engine truncate open-without-access connect open-port "
                             "fast-open admin-socket signal signal-by-io limits read-memory");
    cr_assert(node_log_has(&node, "dump-core exec fork"));
    cr_assert(node_log_has(&node, "--sandbox is off"));
    /* apid may now be tracing raftd, which would keep raftd from stopping. */
    (void)admin_wait_replaced(&node, "apid", admin_kill_worker(&node, "apid", SIGKILL));
    node_finish(&node);
}

/* Imitates a container runtime that hides Landlock, and that has its own seccomp listener. */
static void enter_restrictive_container(void)
{
    struct sock_filter instructions[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_landlock_create_ruleset, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog program = {sizeof(instructions) / sizeof(instructions[0]),
                                       instructions};

    cr_assert_eq(prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L), 0);
    skip_unless(syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER,
                        &program) >= 0,
                "needs a seccomp listener");
}

Test(sandbox, without_landlock_the_node_warns_once_and_still_filters_calls)
{
    require_sandbox();
    enter_restrictive_container();
    start_with_probe("on");
    (void)admin_wait_replaced(&node, "raftd", admin_kill_worker(&node, "raftd", SIGKILL));
    assert_successes("raftd",
                     "read-wal read-key read-passwd read-engine connect write-raftd-status "
                     "write-raftd-metrics.");
    cr_assert_eq(count_in_log("Landlock is not available"), 1);
    node_finish(&node);
}

static void replace_hosts(const char *name, const char *text)
{
    char path[FILES_PATH_BYTES];

    files_path(path, sizeof(path), "%s/%s", node.dir, name);
    files_write(path, text, strlen(text));
    skip_unless(mount(path, "/etc/hosts", NULL, MS_BIND, NULL) == 0, "cannot replace /etc/hosts");
}

Test(sandbox, raftd_resolves_names_after_etc_hosts_is_replaced)
{
    const uint16_t port = free_port();
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(0x7f000003)};
    struct pollfd peer = {.events = POLLIN};
    char cluster[128];

    skip_unless(unshare(CLONE_NEWNS) == 0 &&
                    mount("none", "/", NULL, (unsigned long)MS_REC | MS_PRIVATE, NULL) == 0,
                "needs mount namespaces");
    replace_hosts("old-hosts", "127.0.0.2 peer.test\n");
    peer.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq(bind(peer.fd, (const struct sockaddr *)&address, sizeof(address)), 0);
    cr_assert_eq(listen(peer.fd, 8), 0);
    write_key();
    files_path(cluster, sizeof(cluster), "http://127.0.0.1:%u,http://peer.test:%u", free_port(),
               port);
    node_start(&node, "--cluster", cluster, "--cluster-key-file", targets.key, NULL);
    replace_hosts("new-hosts", "127.0.0.3 peer.test\n");
    cr_assert_eq(poll(&peer, 1, NODE_DEADLINE_MS), 1, "raftd does not use the new address");
    (void)close(peer.fd);
    node_finish(&node);
}

Test(sandbox, the_wal_may_be_a_link_to_another_disk)
{
    char elsewhere[FILES_PATH_BYTES];
    char wal[FILES_PATH_BYTES];

    files_path(elsewhere, sizeof(elsewhere), "%s/elsewhere", node.dir);
    files_path(wal, sizeof(wal), "%s/wal", node.node_dir);
    node_start(&node, "--raft-log", "wal", NULL);
    node_stop(&node);
    cr_assert_eq(rename(wal, elsewhere), 0);
    cr_assert_eq(symlink(elsewhere, wal), 0);
    node_start(&node, "--raft-log", "wal", NULL);
    assert_serves();
    node_finish(&node);
}

Test(sandbox, a_large_request_needs_no_temporary_file)
{
    const size_t len_bytes = 34 << 20;
    char *body;

    require_sandbox();
    body = calloc(1, len_bytes + 1);
    memset(body, ' ', len_bytes);
    memcpy(body, "{\"key\":\"YQ==\"}", strlen("{\"key\":\"YQ==\"}"));
    node_start(&node, "--max-request-bytes", "32M", NULL);
    ASSERT_STATUS(send_with("POST", "/v3/kv/put", body, "Expect:"), 200);
    free(body);
    node_finish(&node);
}

/* ---- --user ---- */

static void require_root(void)
{
    skip_unless(geteuid() == 0 && chown(node.memory_dir, OTHER_ID, OTHER_ID) == 0, "needs root");
    cr_assert_eq(chmod(node.dir, 0755), 0);
    cr_assert_eq(chmod(node.ready_path, 0777), 0);
}

static void assert_runs_as_other_user(pid_t pid)
{
    assert_status_has(pid, "Uid:\t54321\t54321\t54321\t54321\nGid:\t54321\t54321\t54321\t54321\n");
    assert_status_has(pid, "CapPrm:\t0000000000000000\n");
}

Test(sandbox, user_drops_root_in_every_process)
{
    char path[FILES_PATH_BYTES];
    const char *const foreign_files[] = {"find", node.data_dir, "!", "-uid", "54321", NULL};
    char out[1024];
    struct stat st;

    require_sandbox();
    require_root();
    write_key();
    node_start(&node, "--user", "54321", "--cluster-key-file", targets.key, NULL);
    assert_serves();
    assert_runs_as_other_user(node.pid);
    for (size_t i = 0; i < sizeof(workers) / sizeof(workers[0]); i++) {
        const pid_t pid =
            admin_wait_replaced(&node, workers[i], admin_kill_worker(&node, workers[i], SIGKILL));

        assert_runs_as_other_user(pid);
        /* This file belongs to root only if the process cannot be dumped or traced. */
        files_path(path, sizeof(path), "/proc/%d/mem", (int)pid);
        cr_assert(stat(path, &st) == 0 && st.st_uid == 0);
    }
    files_path(path, sizeof(path), "/proc/%d/mem", (int)node.pid);
    cr_assert(stat(path, &st) == 0 && st.st_uid == 0);
    node_stop(&node);
    cr_assert_eq(node_command(foreign_files, out, sizeof(out)), 0, "%s", out);
    cr_assert_str_eq(out, "");
    node_finish(&node);
}

Test(sandbox, user_can_write_the_audit_log_to_roots_standard_error)
{
    require_sandbox();
    require_root();
    node_start(&node, "--user", "54321", "--audit-log", "/dev/stderr", NULL);
    assert_serves();
    wait_for_log("\"key\":\"");
    node_finish(&node);
}

static void assert_user_is_rejected(const char *user, const char *message)
{
    const char *const arguments[] = {"--user", user, NULL};

    cr_assert_eq(node_run(&node, &(struct node_launch){.arguments = arguments}), 1, "%s", user);
    cr_assert(node_log_has(&node, message), "%s", message);
}

Test(sandbox, an_unusable_user_is_rejected)
{
    assert_user_is_rejected("no-such-user", "no-such-user\\\" does not exist");
    assert_user_is_rejected("4294967295", "4294967295\\\" does not exist");
    assert_user_is_rejected("0:no-such-group", "no-such-group\\\" does not exist");
    cr_assert_not(files_exist(node.data_dir));
    cr_assert_eq(mkdir(node.data_dir, 0700), 0);
    assert_user_is_rejected("54321", geteuid() == 0 ? "must own data dir" : "only root can switch");
    node_finish(&node);
}
