/*
 * The allow-lists, and the code that compiles them with libseccomp.
 *
 * If the log reports a blocked call that a worker needs, add the call to a list in this file. First
 * make sure that the call cannot affect another process, or a file that Landlock would protect.
 * Landlock does not restrict chmod, chown, utimes or connections to Unix-domain sockets.
 */
#include "common/sandbox/syscalls.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/filter.h>
#include <linux/fs.h>
#include <linux/netlink.h>
#include <linux/seccomp.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/os/file.h"

#define RAFTD    (1U << MS_ROLE_RAFTD)
#define STORAGED (1U << MS_ROLE_STORAGED)
#define APID     (1U << MS_ROLE_APID)
#define ALL      (RAFTD | STORAGED | APID)

#define GROUP_CALLS_MAX 16
#define CONDITIONS_MAX  2

/* Calls that are allowed with any arguments. A name that this architecture lacks is skipped. */
static const struct {
    unsigned roles;
    const char *names[GROUP_CALLS_MAX];
} groups[] = {
    /* Descriptors that are already open. */
    {ALL,
     {"read", "readv", "pread64", "preadv", "write", "writev", "pwrite64", "pwritev", "lseek",
      "recvmsg", "recvfrom", "close", "dup", "dup2", "dup3"}},
    /* Event loops. */
    {ALL,
     {"epoll_create", "epoll_create1", "epoll_ctl", "epoll_wait", "epoll_pwait", "epoll_pwait2",
      "poll", "ppoll", "eventfd2", "pipe", "pipe2", "timerfd_create", "timerfd_settime"}},
    /* Memory. */
    {ALL,
     {"brk", "mmap", "munmap", "mremap", "mprotect", "madvise", "mlock", "mlock2", "munlock",
      "memfd_create", "ftruncate"}},
    /* Threads and signal handlers. */
    {ALL,
     {"futex", "set_robust_list", "rseq", "membarrier", "sched_yield", "rt_sigaction",
      "rt_sigprocmask", "rt_sigreturn", "sigaltstack", "restart_syscall", "exit", "exit_group"}},
    /* Time and random numbers. */
    {ALL,
     {"clock_gettime", "clock_getres", "gettimeofday", "time", "nanosleep", "clock_nanosleep",
      "alarm", "setitimer", "getrandom"}},
    /* Information about the process and the machine. */
    {ALL,
     {"getpid", "gettid", "getuid", "geteuid", "getgid", "getegid", "getrusage", "getpriority",
      "getcpu", "sched_getaffinity", "sched_getparam", "sched_getscheduler", "uname", "sysinfo"}},
    /* Information about files. */
    {ALL,
     {"stat", "lstat", "fstat", "newfstatat", "statx", "statfs", "fstatfs", "access", "faccessat",
      "faccessat2", "readlink", "readlinkat", "getcwd"}},
    /* Incoming connections. */
    {APID | RAFTD,
     {"accept", "accept4", "shutdown", "getsockname", "getpeername", "getsockopt", "setsockopt"}},
    /* Outgoing connections and name resolution. */
    {RAFTD, {"connect", "sendmmsg", "recvmmsg"}},
    /* Directories. */
    {STORAGED,
     {"getdents64", "mkdir", "mkdirat", "rmdir", "unlink", "unlinkat", "rename", "renameat",
      "renameat2", "link", "linkat", "symlinkat"}},
    /* File contents. */
    {STORAGED,
     {"fsync", "fdatasync", "msync", "sync_file_range", "fallocate", "fadvise64", "readahead",
      "flock", "copy_file_range"}},
    /* RocksDB lowers the priority of its background threads. */
    {STORAGED, {"sched_setscheduler", "ioprio_set"}},
};

/*
 * Conditions on the arguments of a system call. They compare only the low 32 bits, because the
 * kernel ignores the high bits of an int argument.
 */
/* clang-format off */
#define BITS(arg, mask, value) {(arg), SCMP_CMP_MASKED_EQ, (mask), (value)}
/* clang-format on */
#define IS(arg, value)     BITS(arg, UINT32_MAX, value)
#define WITHOUT(arg, mask) BITS(arg, mask, 0)

#define NAMESPACES                                                                                \
    (CLONE_NEWNS | CLONE_NEWCGROUP | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWUSER | CLONE_NEWPID | \
     CLONE_NEWNET)

/* A value for rule.error that makes the system call do nothing and return 0. */
#define SKIP_CALL (-1)

/*
 * A rule for one system call. It applies if the arguments meet all conditions. If `error` is 0, the
 * call is then allowed. Otherwise the call fails with that error (or is skipped, for SKIP_CALL),
 * and the supervisor is not told.
 */
struct rule {
    unsigned roles;
    int error; /* 0 allows the call */
    const char *name;
    struct scmp_arg_cmp conditions[CONDITIONS_MAX];
};

static const struct rule rules[] = {
    /*
     * A worker may start threads, but not processes. seccomp cannot inspect the flags of clone3, so
     * clone3 fails with ENOSYS, and glibc falls back to clone.
     */
    {ALL, 0, "clone", {BITS(0, CLONE_THREAD | NAMESPACES, CLONE_THREAD)}},
    {ALL, ENOSYS, "clone3", {{0}}},
    /* Libraries probe for io_uring, whose operations would bypass the filter. */
    {ALL, ENOSYS, "io_uring_setup", {{0}}},
    {ALL, 0, "prlimit64", {IS(0, 0)}},
    {ALL, 0, "prctl", {IS(0, PR_SET_NAME)}},
    {ALL, 0, "prctl", {IS(0, PR_GET_NAME)}},
    {ALL, 0, "prctl", {IS(0, PR_SET_VMA)}},
    {APID | STORAGED, 0, "setpriority", {IS(0, PRIO_PROCESS)}},

    /* MSG_FASTOPEN would open a connection without a call to connect. */
    {ALL, 0, "sendmsg", {WITHOUT(2, MSG_FASTOPEN)}},
    {ALL, 0, "sendto", {WITHOUT(3, MSG_FASTOPEN)}},
    {RAFTD, 0, "socket", {IS(0, AF_INET)}},
    {RAFTD, 0, "socket", {IS(0, AF_INET6)}},
    /* getaddrinfo() asks the kernel for the machine's addresses. */
    {RAFTD, 0, "socket", {IS(0, AF_NETLINK), IS(2, NETLINK_ROUTE)}},
    /*
     * raftd must not listen on a new port, because it could then pose as apid. bind() is therefore
     * allowed only with the length of a netlink address, which is too short for an IP address.
     * listen() does nothing but reports success, because libuv calls it on the peer sockets, which
     * are already listening.
     */
    {RAFTD, 0, "bind", {IS(2, sizeof(struct sockaddr_nl))}},
    {RAFTD, SKIP_CALL, "listen", {{0}}},

    /*
     * These rules close two gaps in Landlock. Older versions do not restrict O_TRUNC, so the flag
     * is allowed only when a file is opened for writing. No version checks access mode 3 (neither
     * reading nor writing), so that mode is rejected. apid needs O_RDWR and O_CREAT for LMDB's lock
     * files.
     */
    {STORAGED, 0, "open", {WITHOUT(1, O_ACCMODE | O_TRUNC)}},
    {STORAGED, 0, "open", {BITS(1, O_ACCMODE, O_WRONLY)}},
    {STORAGED, 0, "open", {BITS(1, O_ACCMODE, O_RDWR)}},
    {STORAGED, 0, "openat", {WITHOUT(2, O_ACCMODE | O_TRUNC)}},
    {STORAGED, 0, "openat", {BITS(2, O_ACCMODE, O_WRONLY)}},
    {STORAGED, 0, "openat", {BITS(2, O_ACCMODE, O_RDWR)}},
    {APID, 0, "openat", {WITHOUT(2, O_WRONLY | O_TRUNC)}},
    {RAFTD, 0, "openat", {WITHOUT(2, O_ACCMODE | O_CREAT | O_TRUNC)}},

    /*
     * Allow only harmless uses of fcntl(). With O_ASYNC, F_SETOWN or F_SETLEASE, a worker could
     * signal or stall other processes.
     */
    {ALL, 0, "fcntl", {IS(1, F_SETFL), WITHOUT(2, O_ASYNC)}},
    {ALL, 0, "fcntl", {IS(1, F_GETFL)}},
    {ALL, 0, "fcntl", {IS(1, F_GETFD)}},
    {ALL, 0, "fcntl", {IS(1, F_SETFD)}},
    {ALL, 0, "fcntl", {IS(1, F_DUPFD)}},
    {ALL, 0, "fcntl", {IS(1, F_DUPFD_CLOEXEC)}},
    {ALL, 0, "fcntl", {IS(1, F_GET_SEALS)}},
    {ALL, 0, "fcntl", {IS(1, F_ADD_SEALS)}},
    {APID | STORAGED, 0, "fcntl", {IS(1, F_GETLK)}},
    {APID | STORAGED, 0, "fcntl", {IS(1, F_SETLK)}},
    {APID | STORAGED, 0, "fcntl", {IS(1, F_SETLKW)}},
    {STORAGED, 0, "fcntl", {IS(1, F_SET_RW_HINT)}},

    {ALL, 0, "ioctl", {IS(1, FIONBIO)}},
    {ALL, 0, "ioctl", {IS(1, FIONREAD)}},
    {ALL, 0, "ioctl", {IS(1, FIOCLEX)}},
    {ALL, 0, "ioctl", {IS(1, TCGETS)}},
    {APID | RAFTD, 0, "ioctl", {IS(1, SIOCOUTQ)}},
    {RAFTD, 0, "ioctl", {IS(1, SIOCGIFINDEX)}},
    {STORAGED, 0, "ioctl", {IS(1, FS_IOC_GETVERSION)}},
    {STORAGED, 0, "ioctl", {IS(1, FS_IOC_GETFLAGS)}},
    {STORAGED, 0, "ioctl", {IS(1, FS_IOC_SETFLAGS)}},
};

/* ---- installing the filter ------------------------------------------------------------------- */

/* Adds a rule to the filter. Returns 0 or a negative errno value, as libseccomp does. */
static int add_rule(scmp_filter_ctx filter, const struct rule *rule)
{
    const int number = seccomp_syscall_resolve_name(rule->name);
    const int error = rule->error == SKIP_CALL ? 0 : rule->error;
    const uint32_t action = rule->error == 0 ? SCMP_ACT_ALLOW : SCMP_ACT_ERRNO(error);
    unsigned count = 0;

    while (count < CONDITIONS_MAX && rule->conditions[count].op == SCMP_CMP_MASKED_EQ) {
        count++;
    }
    return number < 0 ? 0 : seccomp_rule_add_array(filter, action, number, count, rule->conditions);
}

static int add_rules(scmp_filter_ctx filter, enum ms_role role, bool has_unix_peers)
{
    /* abort() and raise() send a signal to the calling process. */
    const struct rule signal_self = {.name = "tgkill", .conditions = {IS(0, (uint64_t)getpid())}};
    /*
     * seccomp cannot filter by socket path, so allowing Unix-domain sockets lets raftd connect to
     * other local services too. Allow them only if a peer uses one. Name resolution works without
     * them: getaddrinfo() falls back to DNS if it cannot reach nscd or systemd-resolved.
     */
    const struct rule unix_socket = {
        .error = has_unix_peers ? 0 : EACCES, .name = "socket", .conditions = {IS(0, AF_UNIX)}};
    int code = add_rule(filter, &signal_self);

    if (code == 0 && role == MS_ROLE_RAFTD) {
        code = add_rule(filter, &unix_socket);
    }
    for (size_t i = 0; code == 0 && i < sizeof(groups) / sizeof(groups[0]); i++) {
        for (size_t k = 0; code == 0 && k < GROUP_CALLS_MAX; k++) {
            if ((groups[i].roles & (1U << role)) != 0 && groups[i].names[k] != NULL) {
                code = add_rule(filter, &(struct rule){.name = groups[i].names[k]});
            }
        }
    }
    for (size_t i = 0; code == 0 && i < sizeof(rules) / sizeof(rules[0]); i++) {
        if ((rules[i].roles & (1U << role)) != 0) {
            code = add_rule(filter, &rules[i]);
        }
    }
    return code;
}

/*
 * Compiles the filter into program->filter, which must have space for BPF_MAXINSNS instructions.
 * The caller loads the filter itself, because it needs a seccomp listener (the descriptor that
 * reports blocked calls). seccomp_load() creates no listener if only the filter's default action
 * needs one.
 */
static int compile(enum ms_role role, bool has_unix_peers, struct sock_fprog *program,
                   struct ms_err *err)
{
    const int fd = memfd_create("metastore-filter", MFD_CLOEXEC);
    scmp_filter_ctx filter;
    ssize_t len_bytes = -1;
    int code;

    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create a file for the seccomp filter");
    }
    filter = seccomp_init(SCMP_ACT_NOTIFY);
    code = filter == NULL ? -ENOMEM
                          : seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_NOTIFY);
    if (code == 0) {
        code = add_rules(filter, role, has_unix_peers);
    }
    if (code == 0) {
        code = seccomp_export_bpf(filter, fd);
    }
    if (code == 0) {
        len_bytes =
            ms_file_read_at(fd, program->filter, BPF_MAXINSNS * sizeof(*program->filter), 0);
        code = len_bytes < 0 ? -errno : 0;
    }
    seccomp_release(filter);
    (void)close(fd);
    if (code != 0) {
        return ms_err_set(err, MS_EIO, -code, "cannot compile the seccomp filter");
    }
    program->len = (unsigned short)((size_t)len_bytes / sizeof(*program->filter));
    return MS_OK;
}

#define SECCOMP_HINT \
    " (the kernel or the container must support them; to run without the sandbox, set METASTORE_SANDBOX=off)"

int ms_syscalls_restrict(enum ms_role role, bool has_unix_peers, int *out_listener,
                         struct ms_err *err)
{
    struct sock_filter instructions[BPF_MAXINSNS];
    struct sock_fprog program = {.filter = instructions};
    const uint32_t action = SECCOMP_RET_USER_NOTIF;

    /* Ask the kernel first, because libseccomp fails without giving a reason. */
    if (syscall(SYS_seccomp, SECCOMP_GET_ACTION_AVAIL, 0, &action) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot use seccomp filters" SECCOMP_HINT);
    }
    MS_TRY(compile(role, has_unix_peers, &program, err));
    /*
     * By default, older kernels enable a slow Spectre mitigation for every process that uses
     * seccomp. SPEC_ALLOW prevents that.
     */
    *out_listener =
        (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                     SECCOMP_FILTER_FLAG_SPEC_ALLOW | SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
    if (*out_listener >= 0) {
        return MS_OK;
    }
    /* Retry without a listener. The kernel then fails blocked calls with ENOSYS. */
    if (syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                SECCOMP_FILTER_FLAG_SPEC_ALLOW | SECCOMP_FILTER_FLAG_LOG, &program) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot install seccomp filters" SECCOMP_HINT);
    }
    return MS_OK;
}

/* ---- blocked calls --------------------------------------------------------------------------- */

int ms_syscalls_reject_next(int listener, uint32_t *out_number, struct ms_err *err)
{
    struct pollfd waiting = {.fd = listener, .events = POLLIN};
    struct seccomp_notif call = {0};
    struct seccomp_notif_resp response = {.error = -ENOSYS};

    /* Poll first, because reading from a seccomp listener blocks even with O_NONBLOCK. */
    if (poll(&waiting, 1, 0) <= 0) {
        return MS_EAGAIN;
    }
    if ((waiting.revents & POLLIN) == 0) {
        return (waiting.revents & POLLHUP) != 0 ? MS_EPEER : MS_EAGAIN;
    }
    /* ENOENT means that a signal has interrupted the call. */
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
        return errno == ENOENT || errno == EINTR
                   ? MS_EAGAIN
                   : ms_err_set(
                         err, MS_EIO, errno,
                         "cannot receive the seccomp notification for a blocked system call");
    }
    response.id = call.id;
    while (ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response) != 0 && errno != ENOENT) {
        if (errno != EINTR) {
            return ms_err_set(
                err, MS_EIO, errno,
                "cannot respond to the seccomp notification for a blocked system call");
        }
    }
    *out_number = (uint32_t)call.data.nr;
    if (call.data.arch != seccomp_arch_native() || *out_number > MS_SYSCALL_OTHER) {
        *out_number = MS_SYSCALL_OTHER;
    }
    return MS_OK;
}

void ms_syscalls_name(uint32_t number, char dst[static MS_SYSCALL_NAME_BYTES])
{
    char *name = seccomp_syscall_resolve_num_arch(SCMP_ARCH_NATIVE, (int)number);

    if (name != NULL || number == MS_SYSCALL_OTHER) {
        (void)snprintf(dst, MS_SYSCALL_NAME_BYTES, "%s", name != NULL ? name : "other");
    } else {
        (void)snprintf(dst, MS_SYSCALL_NAME_BYTES, "%" PRIu32, number);
    }
    free(name);
}
