/*
 * Parses the options, and sets up the namespaces. The simulation runs in a child, as process 1, so
 * that all simulated processes end with it. The parent is the watchdog.
 */
#include <getopt.h>
#include <libgen.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "tests/simulator/machine/calls.h"
#include "tests/simulator/machine/debugger.h"
#include "tests/simulator/machine/disk.h"
#include "tests/simulator/machine/files.h"
#include "tests/simulator/machine/relay.h"
#include "tests/simulator/machine/scheduler.h"
#include "tests/simulator/machine/watchdog.h"

#define NAMESPACES (CLONE_NEWPID | CLONE_NEWNS | CLONE_NEWNET)

enum {
    INSTALLS_MAX = 64,
    OPEN_FILES_MAX = 4096,
    STACK_BYTES = 8 << 20,
    EXIT_USAGE = 2
};

struct options {
    uint64_t seed;
    bool prints_log;
    FILE *trace;
    double watchdog_s;
    int64_t gdb_ns;
    int gdb_host;
    char gdb_name[32];
    struct install {
        char source[PATH_BYTES];
        char target[PATH_BYTES];
    } installs[INSTALLS_MAX];
    size_t install_count;
    char **program;
};

[[noreturn]] static void usage(void)
{
    (void)fputs(
        "usage: simulator --seed N [OPTION]... -- PROGRAM [ARGUMENT]...\n"
        "  --log                    print the output of all processes\n"
        "  --trace FILE             write each trapped system call to FILE\n"
        "  --gdb SECONDS:HOST:NAME  stop at that time, and run gdb on a process (name or pid)\n"
        "  --install NAME=PATH      provide a file as " SIM_BIN_DIR "/NAME\n"
        "  --watchdog SECONDS       processor time allowed between two calls (default 30)\n",
        stderr);
    exit(EXIT_USAGE);
}

/* Notes a file that gets the same path in every run, wherever it really is. Returns that path. */
static char *add_install(struct options *options, const char *source, const char *target)
{
    struct install *install = &options->installs[options->install_count++];

    REQUIRE(options->install_count <= INSTALLS_MAX);
    format_path(install->source, "%s", source);
    return format_path(install->target, "%s", target);
}

/* Returns false if the option or its value is invalid. */
static bool parse_option(struct options *options, int option, char *value)
{
    double seconds;
    char *end;

    switch (option) {
    case 's':
        options->seed = strtoull(value, &end, 0);
        return end != value && *end == '\0';
    case 'l':
        options->prints_log = true;
        return true;
    case 't':
        options->trace = fopen(value, "w");
        if (options->trace == NULL) {
            fail("cannot create %s: %s", value, strerror(errno));
        }
        return true;
    case 'g':
        if (sscanf(value, "%lf:%d:%31s", &seconds, &options->gdb_host, options->gdb_name) != 3) {
            return false;
        }
        options->gdb_ns = (int64_t)(seconds * SEC);
        return true;
    case 'i':
        end = strchr(value, '=');
        if (end != NULL) {
            add_install(options, end + 1, PATH(SIM_BIN_DIR "/%.*s", (int)(end - value), value));
        }
        return end != NULL;
    case 'w':
        options->watchdog_s = strtod(value, &end);
        return options->watchdog_s > 0 && *end == '\0';
    default:
        return false;
    }
}

static void parse_options(struct options *options, int argc, char **argv)
{
    static const struct option known[] = {
        {"seed", required_argument, NULL, 's'},
        {"log", no_argument, NULL, 'l'},
        {"trace", required_argument, NULL, 't'},
        {"gdb", required_argument, NULL, 'g'},
        {"install", required_argument, NULL, 'i'},
        {"watchdog", required_argument, NULL, 'w'},
        {0},
    };
    char self[PATH_MAX];
    char *program;

    for (int option; (option = getopt_long(argc, argv, "+", known, NULL)) != -1;) {
        if (!parse_option(options, option, optarg)) {
            usage();
        }
    }
    if (optind == argc) {
        usage();
    }
    options->program = argv + optind;
    program = options->program[0];
    if (strchr(program, '/') != NULL && !starts_with(program, SIM_BIN_DIR "/")) {
        options->program[0] =
            add_install(options, program, PATH(PRIVATE_DIR "/%s", basename(program)));
    }
    REQUIRE(realpath("/proc/self/exe", self) != NULL);
    add_install(options, PATH("%s/simulator-shim.so", dirname(self)), SHIM_FILE);
}

static void write_id_file(const char *name, const char *text)
{
    const int fd = open(PATH("/proc/self/%s", name), O_WRONLY);

    if (fd < 0 || write(fd, text, strlen(text)) < 0 || close(fd) != 0) {
        fail_unsupported("become root in a user namespace");
    }
}

static void enter_namespaces(void)
{
    const uid_t user = geteuid();
    const gid_t group = getegid();

    if (unshare(NAMESPACES) == 0) {
        return;
    }
    if (unshare(CLONE_NEWUSER | NAMESPACES) != 0) {
        fail_unsupported("create namespaces");
    }
    write_id_file("setgroups", "deny");
    write_id_file("uid_map", PATH("0 %u 1", user));
    write_id_file("gid_map", PATH("0 %u 1", group));
}

static void mount_root(const struct options *options)
{
    int fds[INSTALLS_MAX];

    /* The new root could hide these files. */
    for (size_t i = 0; i < options->install_count; i++) {
        fds[i] = open(options->installs[i].source, O_PATH);
        if (fds[i] < 0) {
            fail("cannot open %s: %s", options->installs[i].source, strerror(errno));
        }
    }
    if (mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("simulator", SIM_ROOT, "tmpfs", 0, "size=4g,nr_inodes=64k,mode=755") != 0) {
        fail_unsupported("mount a file system on " SIM_ROOT);
    }
    umask(022);
    REQUIRE(mkdir(PRIVATE_DIR, 0755) == 0 && mkdir(SIM_BIN_DIR, 0755) == 0 &&
            mkdir(PRIVATE_DIR "/tmp", 0755) == 0);
    for (size_t i = 0; i < options->install_count; i++) {
        const char *target = options->installs[i].target;

        if (mknod(target, S_IFREG, 0) != 0 ||
            mount(PATH("/proc/self/fd/%d", fds[i]), target, NULL, MS_BIND, NULL) != 0) {
            fail("cannot install %s: %s", target, strerror(errno));
        }
        REQUIRE(close(fds[i]) == 0);
    }
}

/* Sets what all simulated processes inherit. */
static void prepare_process(void)
{
    cpu_set_t core;

    REQUIRE(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && signal(SIGPIPE, SIG_IGN) != SIG_ERR);
    if (mount("proc", "/proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL) != 0) {
        fail_unsupported("mount /proc");
    }
    /* A core limit of 1 also stops dumps to a pipe. */
    if (setrlimit(RLIMIT_NOFILE, &(struct rlimit){OPEN_FILES_MAX, OPEN_FILES_MAX}) != 0 ||
        setrlimit(RLIMIT_STACK, &(struct rlimit){STACK_BYTES, STACK_BYTES}) != 0 ||
        (setrlimit(RLIMIT_CORE, &(struct rlimit){1, 1}) != 0 && errno != EPERM)) {
        fail_unsupported("set its resource limits");
    }
    /* If only the children had this setting, every context switch would be slower. */
    if (prctl(PR_SET_TSC, PR_TSC_SIGSEGV) != 0) {
        fail_unsupported("trap RDTSC");
    }
    /* Switching between threads is several times faster on one core. */
    CPU_ZERO(&core);
    CPU_SET(sched_getcpu(), &core);
    REQUIRE(sched_setaffinity(0, sizeof(core), &core) == 0);
}

/* Reaps every process, so that its processor time is counted. */
static void end_processes(void)
{
    if (getpid() == 1 && kill(-1, SIGKILL) == 0) {
        while (waitpid(-1, NULL, __WALL) > 0) {
        }
    }
}

static int exit_status_of(int status)
{
    if (WIFEXITED(status)) {
        return WEXITSTATUS(status);
    }
    (void)printf("FAIL: simulator: the run was ended by signal %d\n", WTERMSIG(status));
    return SIM_EXIT_FAILED;
}

static int simulate(const struct options *options)
{
    const struct process *program;

    prepare_process();
    REQUIRE(atexit(end_processes) == 0);
    program = process_start(options->program, calls_filter());
    disk_init();
    files_init();
    events_init();
    relay_init();
    if (scheduler_run(program, options->gdb_ns, options->trace)) {
        return exit_status_of(program->status);
    }
    return exit_status_of(debugger_run(options->gdb_host, options->gdb_name));
}

int main(int argc, char **argv)
{
    static struct options options = {.gdb_ns = NEVER, .watchdog_s = 30};
    struct rusage usage;
    pid_t simulation;
    int status;

    setlinebuf(stdout);
    parse_options(&options, argc, argv);
    enter_namespaces();
    mount_root(&options);
    world_init(options.seed, options.prints_log);
    simulation = fork();
    REQUIRE(simulation >= 0);
    if (simulation == 0) {
        return simulate(&options);
    }
    status = exit_status_of(watchdog_wait(simulation, options.watchdog_s));
    REQUIRE(getrusage(RUSAGE_CHILDREN, &usage) == 0);
    if (status != SIM_EXIT_UNSUPPORTED) {
        (void)printf("hash %016lx simulated %.3f cpu %.2f\n", shared->hash,
                     (double)shared->now_ns / SEC,
                     (double)(timeval_ns(usage.ru_utime) + timeval_ns(usage.ru_stime)) / SEC);
    }
    return status;
}
