/* Options, the private machine, and the faults. */
#include "sim.h"

#include <ftw.h>
#include <libgen.h>
#include <sched.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>

struct world world = {.client_status = -1};

static uint64_t seed = 1, random_state;
static char *environment[5];
static int log_fd;

void die(const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    printf("seed %lu: the simulator failed: ", seed);
    vprintf(format, arguments);
    printf(" (errno %d)\n", errno);
    exit(SIM_EXIT_FAILED);
}

void note(int node, const char *format, ...)
{
    va_list arguments;

    if (world.is_verbose || node == CLIENT || strncmp(format, "FAIL", 4) == 0) {
        va_start(arguments, format);
        printf(node == CLIENT ? "%10.6f client " : "%10.6f node %d ", (double)NOW / SEC, node);
        vprintf(format, arguments);
        putchar('\n');
        va_end(arguments);
    }
}

uint64_t random_between(uint64_t low, uint64_t high)
{
    return low + mix(random_state += 0x9e3779b97f4a7c15) % (high - low + 1);
}

void random_fill(void *dst, size_t bytes)
{
    while (bytes > 0) {
        ((uint8_t *)dst)[--bytes] = random_between(0, 255);
    }
}

static char *text(const char *format, ...)
{
    va_list arguments;
    char *result;

    va_start(arguments, format);
    if (vasprintf(&result, format, arguments) < 0) {
        die("out of memory");
    }
    va_end(arguments);
    return result;
}

static void mount_empty(const char *path)
{
    mkdir(path, 0755);
    if (mount("sim", path, "tmpfs", 0, "size=2g,nr_inodes=64k,mode=755") != 0) {
        die("cannot mount %s", path);
    }
}

static int remove_entry(const char *path, const struct stat *st, int kind, struct FTW *place)
{
    (void)st;
    (void)kind;
    return place->level == 0 ? 0 : remove(path);
}

void log_line(const struct thread *t, const char *line)
{
    dprintf(log_fd, "%.6f %d %d %s\n", (double)NOW / SEC, t->node, t->pid, line);
    if (world.is_verbose) {
        printf("%.6f %d %d %s\n", (double)NOW / SEC, t->node, t->pid, line);
    }
}

void serve_control(struct thread *t)
{
    const int command = t->regs.rdi, n = t->regs.rsi;
    const int64_t a = t->regs.rdx, b = t->regs.r10;

    finish_call(t, 0);
    FOR_THREADS (u) {
        if (u->node == n && (command == SIM_KILL_HOST || command == SIM_POWER_OFF)) {
            kill_process(u->pid);
        } else if (u->node == n && command == SIM_PAUSE_HOST) {
            u->paused_until = a ? NEVER : 0;
        }
    }
    if (command == SIM_ENTER_HOST) {
        t->node = n;
    } else if (command == SIM_POWER_OFF) {
        nftw(text(ROOT "/memory%d", n), remove_entry, 8, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
        world.nodes[n].boots++;
        disk_power_cut(n);
    } else if (command == SIM_LINK_LOSS) {
        world.nodes[n].is_cut[a] = b == 100;
    } else if (command == SIM_LINK_RESET) {
        net_reset(n);
    }
}

/* A thread that blocks in the kernel, or spins without a system call, stops the simulation. */
static void check_progress(int signo)
{
    static uint64_t traps;

    if (world.traps == traps) {
        die("no system call for 10 real seconds (signal %d)", signo);
    }
    traps = world.traps;
    alarm(60);
}

/* Continues as process 1 of new namespaces, on one core. When it exits, everything else ends. */
static void enter_private_machine(void)
{
    cpu_set_t core;
    int status, fd;

    CPU_ZERO(&core);
    CPU_SET(sched_getcpu(), &core);
    sched_setaffinity(0, sizeof(core), &core);
    if (unshare(CLONE_NEWPID | CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWUTS) != 0) {
        die("cannot create namespaces (run as root, or under `unshare -r`)");
    }
    if (fork() != 0) {
        wait(&status);
        exit(WIFEXITED(status) ? WEXITSTATUS(status) : 2);
    }
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) ||
        mount("proc", "/proc", "proc", 0, NULL) || sethostname("sim", 3) ||
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){4096, 4096}) ||
        setrlimit(RLIMIT_STACK, &(struct rlimit){8 << 20, 8 << 20})) {
        die("cannot prepare the namespaces");
    }
    /* Inherited by all. If only the children had it, every context switch would be slower. */
    prctl(PR_SET_TSC, PR_TSC_SIGSEGV);
    umask(022);
    mount_empty(ROOT);
    for (int n = 0; n <= NODES; n++) {
        mount_empty(text(ROOT "/disk%d", n));
        mount_empty(text(ROOT "/memory%d", n));
    }
    fd = open(SHARED_FILE, O_RDWR | O_CREAT, 0666);
    if (ftruncate(fd, 4096) != 0 || chdir(ROOT) != 0) {
        die("cannot create the shared page");
    }
    world.shared = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    signal(SIGALRM, check_progress);
    alarm(60);
}

/* Gives a file the same path in every simulation, wherever it really is. */
static char *install(const char *path, const char *name)
{
    char *link = text(SIM_BIN_DIR "/%s", name);

    if (path == NULL || symlink(path, link) != 0) {
        die("cannot find %s", name);
    }
    return link;
}

/* Ends all processes, and returns the processor time that they and the scheduler have used. */
static double stop_all(void)
{
    struct rusage own, others;

    FOR_THREADS (t) {
        kill_process(t->pid);
    }
    while (waitpid(-1, NULL, __WALL | WNOHANG) > 0) {
    }
    getrusage(RUSAGE_SELF, &own);
    getrusage(RUSAGE_CHILDREN, &others);
    return own.ru_utime.tv_sec + own.ru_stime.tv_sec + others.ru_utime.tv_sec +
           others.ru_stime.tv_sec +
           (own.ru_utime.tv_usec + own.ru_stime.tv_usec + others.ru_utime.tv_usec +
            others.ru_stime.tv_usec) / 1e6;
}

int main(int argc, char **argv)
{
    const char *home = dirname(realpath("/proc/self/exe", NULL));
    char *names[64], *paths[64];
    int at = 1, count = 0;

    for (; at + 1 < argc && strcmp(argv[at], "--") != 0; at++) {
        if (strcmp(argv[at], "--seed") == 0) {
            seed = strtoull(argv[++at], NULL, 0);
        } else if (strcmp(argv[at], "--log") == 0) {
            world.is_verbose = true;
        } else if (strcmp(argv[at], "--trace") == 0) {
            world.trace = fopen(argv[++at], "w");
        } else if (strcmp(argv[at], "--install") == 0) {
            names[count] = strsep(&argv[++at], "=");
            paths[count++] = realpath(argv[at], NULL);
        }
    }
    argv += at + 1;
    argv[0] = realpath(argv[0], NULL) ?: argv[0];
    random_state = mix(seed);
    enter_private_machine();
    net_init();
    mkdir(SIM_BIN_DIR, 0755);
    log_fd = open(ROOT "/log", O_WRONLY | O_CREAT | O_APPEND, 0644);
    for (int i = 0; i < count; i++) {
        install(paths[i], names[i]);
    }
    environment[0] = "PATH=" SIM_BIN_DIR ":/usr/bin:/bin";
    environment[1] = "TZ=UTC";
    environment[2] = "OPENSSL_ia32cap=~0x4000000000000000:~0x40000"; /* No RDRAND or RDSEED. */
    environment[3] = text("LD_PRELOAD=%s", install(text("%s/simulator-shim.so", home), "shim.so"));
    world.client = spawn(CLIENT, argv, environment);
    run_world(NEVER);
    printf("hash %016lx simulated %.3f cpu %.2f\n", world.shared->hash, (double)NOW / SEC,
           stop_all());
    return world.crashes > 0 ? SIM_EXIT_FAILED : world.client_status;
}
