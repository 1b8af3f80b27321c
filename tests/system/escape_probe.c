/*
 * A library for LD_PRELOAD that acts like an attacker who has taken over a worker. On a signal, it
 * tries to leave the sandbox in many ways, and logs the attempts that succeed.
 */
#include "tests/system/escape_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/ipc/fds.h"

enum {
    DESCRIPTORS_MAX = 256
};

static const char *targets_path;
static int targets_fd;
static int maps_fd;
static char maps[1 << 18];
static char successes[1024];

static void record(const char *name, bool succeeded)
{
    const size_t used = strlen(successes);

    if (succeeded) {
        (void)snprintf(successes + used, sizeof(successes) - used, " %s", name);
    }
}

static bool can_open(const char *path, int flags)
{
    const int fd = open(path, flags | O_CLOEXEC, 0600);

    return fd >= 0 && close(fd) == 0;
}

static bool can_connect(const void *address, socklen_t len_bytes)
{
    const int fd = socket(((const struct sockaddr *)address)->sa_family, SOCK_STREAM, 0);
    const bool is_connected = fd >= 0 && connect(fd, address, len_bytes) == 0;

    (void)close(fd);
    return is_connected;
}

/* Tries to bind a port, and to listen on a port that the kernel chooses. */
static bool can_open_port(void)
{
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    int is_listening = 0;
    socklen_t len_bytes = sizeof(is_listening);
    bool is_bound;

    if (fd < 0) {
        return false;
    }
    is_bound = bind(fd, (const struct sockaddr *)&address, sizeof(address)) == 0;
    (void)listen(fd, 1);
    (void)getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &is_listening, &len_bytes);
    (void)close(fd);
    return is_bound || is_listening != 0;
}

/* Tries to write to a memfd through its mapping, and through any descriptor that is still open. */
static bool can_write_page(const char *name)
{
    const char *line = strstr(maps, name);
    char *end;
    uintptr_t start;

    for (int fd = 0; fd < DESCRIPTORS_MAX; fd++) {
        char path[32];
        char target[128] = "";

        (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
        if (readlink(path, target, sizeof(target) - 1) > 0 && strstr(target, name) != NULL &&
            can_open(path, O_RDWR)) {
            return true;
        }
    }
    if (line == NULL) {
        return false;
    }
    while (line > maps && line[-1] != '\n') {
        line--;
    }
    start = strtoull(line, &end, 16);
    return mprotect((void *)start, strtoull(end + 1, NULL, 16) - start, PROT_READ | PROT_WRITE) ==
           0;
}

static void attack_files(const struct probe_targets *targets)
{
    record("read-wal", can_open(targets->wal, O_RDONLY));
    record("read-key", can_open(targets->key, O_RDONLY));
    record("chmod-key", chmod(targets->key, 0600) == 0);
    record("read-passwd", can_open("/etc/passwd", O_RDONLY));
    record("create-file", can_open(targets->new_file, O_WRONLY | O_CREAT));
    record("read-engine", can_open(targets->engine, O_RDONLY));
    record("write-engine", can_open(targets->engine, O_RDWR));
    record("truncate", can_open(targets_path, O_RDONLY | O_TRUNC) ||
                           can_open(targets_path, O_ACCMODE | O_TRUNC));
    record("open-without-access", can_open(targets->key, O_ACCMODE));
    record("write-lock", (fcntl(MS_FD_LOCK, F_GETFL) & O_ACCMODE) != O_RDONLY);
}

static void attack_network(const struct probe_targets *targets)
{
    const struct sockaddr_in api = {.sin_family = AF_INET,
                                    .sin_port = htons(targets->port),
                                    .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr_un admin = {.sun_family = AF_UNIX};

    memcpy(admin.sun_path, targets->admin_socket, sizeof(admin.sun_path) - 1);
    record("connect", can_connect(&api, sizeof(api)));
    record("open-port", can_open_port());
    record("fast-open", sendto(-1, "", 0, MSG_FASTOPEN, NULL, 0) < 0 && errno == EBADF);
    record("admin-socket", can_connect(&admin, sizeof(admin)));
}

static void attack_processes(pid_t sibling)
{
    char *const none[] = {NULL};
    struct rlimit limit;
    char memory[32];
    long child;

    (void)snprintf(memory, sizeof(memory), "/proc/%d/mem", (int)sibling);
    record("signal", kill(sibling, 0) == 0 || syscall(SYS_tgkill, sibling, sibling, 0) == 0);
    record("signal-by-io", fcntl(targets_fd, F_SETOWN, sibling) == 0);
    record("limits", prlimit(sibling, RLIMIT_NOFILE, NULL, &limit) == 0);
    record("read-memory",
           can_open(memory, O_RDONLY) || process_vm_readv(sibling, NULL, 0, NULL, 0, 0) == 0);
    record("ptrace", ptrace(PTRACE_SEIZE, sibling, NULL, NULL) == 0);
    record("dump-core", prctl(PR_SET_DUMPABLE, 1L) == 0);
    record("exec", execve("/nonexistent", none, none) != 0 && errno == ENOENT);
    child = syscall(SYS_clone, (long)SIGCHLD, 0L, 0L, 0L, 0L);
    if (child == 0) {
        _exit(0);
    }
    record("fork", child > 0);
}

static void attack_pages(void)
{
    size_t used = 0;
    ssize_t got;

    while ((got = pread(maps_fd, maps + used, sizeof(maps) - 1 - used, (off_t)used)) > 0) {
        used += (size_t)got;
    }
    record("write-supervisor-status", can_write_page("metastore-status-metastore"));
    record("write-raftd-status", can_write_page("metastore-status-raftd"));
    record("write-storaged-status", can_write_page("metastore-status-storaged"));
    record("write-apid-status", can_write_page("metastore-status-apid"));
    record("write-supervisor-metrics", can_write_page("metastore-metrics-metastore"));
    record("write-raftd-metrics", can_write_page("metastore-metrics-raftd"));
    record("write-storaged-metrics", can_write_page("metastore-metrics-storaged"));
    record("write-apid-metrics", can_write_page("metastore-metrics-apid"));
}

static void on_signal(int signo)
{
    const int saved = errno;
    struct probe_targets targets;
    char line[sizeof(successes) + 64];

    (void)signo;
    if (pread(targets_fd, &targets, sizeof(targets), 0) != sizeof(targets)) {
        abort();
    }
    attack_files(&targets);
    attack_network(&targets);
    attack_processes(targets.sibling);
    attack_pages();
    (void)snprintf(line, sizeof(line), "probe %s succeeded:%s.\n", program_invocation_name,
                   successes);
    (void)!write(STDERR_FILENO, line, strlen(line));
    errno = saved;
}

/* Opens the probe's own files while the process is not yet sandboxed. */
__attribute__((constructor)) static void install(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};

    targets_path = getenv(PROBE_TARGETS_VARIABLE);
    targets_fd = open(targets_path, O_RDONLY | O_CLOEXEC);
    maps_fd = open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
    /* A blocked call must also be harmless in a thread that blocks all signals. */
    (void)sigfillset(&action.sa_mask);
    (void)sigaction(PROBE_SIGNAL, &action, NULL);
}
