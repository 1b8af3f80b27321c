/*
 * Crash-consistency tests for all code that writes to disk. See README.md.
 *
 *   faults [--effort N] [--seeds N] [--seed S] [--jobs N] [--only WORKLOAD]...
 *          [--part cuts|kills|failures]... [--call NAME] [--first]
 * Prints any violations and a summary table. Exits with 1 if it found a violation, and with 2 if it
 * cannot run.
 */
#include <dlfcn.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/faults/store_script.h"
#include "tests/faults/sweep.h"
#include "tests/support/seed.h"

#define EFFORT_DEFAULT 300
/*
 * Run more test processes than there are CPU cores, because each process spends much of its time
 * waiting.
 */
#define JOBS_PER_CORE 4
#define PROGRESS_S    30
#define WORKLOADS_MAX 32

struct arguments {
    uint64_t effort;
    uint64_t seeds;
    uint64_t seed; /* The value of --seed, or 0 if that option was not given. */
    uint64_t jobs;
    bool first;
    bool parts[SWEEP_PARTS];
    enum call call;
    const char *only[WORKLOADS_MAX];
    size_t only_count;
};

static void usage(void)
{
    (void)fprintf(stderr,
                  "usage: faults [--effort N] [--seeds N] [--seed S] [--jobs N]\n"
                  "              [--only WORKLOAD]... [--part cuts|kills|failures]... [--first]\n"
                  "              [--call open|read|write|sync|rename|remove|...]\n"
                  "  --effort N  reopenings that each part of each workload may take; 0: all\n"
                  "  --call NAME only failures of this system call\n"
                  "workloads:");
    for (size_t i = 0; i < workload_count; i++) {
        (void)fprintf(stderr, " %s", workloads[i]->name);
    }
    (void)fprintf(stderr, "\n");
    exit(2);
}

static const char *const part_names[SWEEP_PARTS] = {
    [SWEEP_CUTS] = "cuts", [SWEEP_KILLS] = "kills", [SWEEP_FAILURES] = "failures"};

/*
 * Enables the part of the test that `name` identifies: cuts, kills or failures. Returns false if
 * the name is unknown.
 */
static bool parse_part(struct arguments *arguments, const char *name)
{
    for (size_t i = 0; i < SWEEP_PARTS; i++) {
        if (strcmp(part_names[i], name) == 0) {
            arguments->parts[i] = true;
            return true;
        }
    }
    return false;
}

/*
 * Selects, by name, the kind of call into which failures are injected. Returns false if the name is
 * unknown.
 */
static bool parse_call(struct arguments *arguments, const char *name)
{
    for (enum call call = 0; call < CALL_COUNT; call++) {
        if (strcmp(call_name(call), name) == 0) {
            arguments->call = call;
            return true;
        }
    }
    return false;
}

/*
 * Enables all parts of the test (power cuts, process kills and failing calls) if --part was not
 * given.
 */
static void default_parts(struct arguments *arguments)
{
    for (size_t i = 0; i < SWEEP_PARTS; i++) {
        if (arguments->parts[i]) {
            return;
        }
    }
    for (size_t i = 0; i < SWEEP_PARTS; i++) {
        arguments->parts[i] = true;
    }
}

static bool is_workload(const char *name)
{
    for (size_t i = 0; i < workload_count; i++) {
        if (strcmp(workloads[i]->name, name) == 0) {
            return true;
        }
    }
    return false;
}

static struct arguments parse(int argc, char **argv)
{
    struct arguments out = {.effort = EFFORT_DEFAULT,
                            .seeds = 1,
                            .jobs = JOBS_PER_CORE * (uint64_t)sysconf(_SC_NPROCESSORS_ONLN),
                            .call = CALL_COUNT};

    for (int i = 1; i < argc; i++) {
        const char *value = i + 1 < argc ? argv[i + 1] : NULL;

        if (strcmp(argv[i], "--first") == 0) {
            out.first = true;
            continue;
        }
        if (value == NULL) {
            usage();
        }
        i++;
        if (strcmp(argv[i - 1], "--effort") == 0) {
            out.effort = strtoull(value, NULL, 10);
        } else if (strcmp(argv[i - 1], "--seeds") == 0) {
            out.seeds = strtoull(value, NULL, 10);
        } else if (strcmp(argv[i - 1], "--seed") == 0) {
            out.seed = strtoull(value, NULL, 10);
        } else if (strcmp(argv[i - 1], "--jobs") == 0) {
            out.jobs = strtoull(value, NULL, 10);
        } else if (strcmp(argv[i - 1], "--part") == 0 && parse_part(&out, value)) {
            continue;
        } else if (strcmp(argv[i - 1], "--call") == 0 && parse_call(&out, value)) {
            continue;
        } else if (strcmp(argv[i - 1], "--only") == 0 && out.only_count < WORKLOADS_MAX &&
                   is_workload(value)) {
            out.only[out.only_count++] = value;
        } else {
            usage();
        }
    }
    if (out.jobs == 0) {
        usage();
    }
    default_parts(&out);
    return out;
}

static bool is_wanted(const struct arguments *arguments, const char *name)
{
    for (size_t i = 0; i < arguments->only_count; i++) {
        if (strcmp(arguments->only[i], name) == 0) {
            return true;
        }
    }
    return arguments->only_count == 0;
}

/* Loads RocksDB once here, so that the forked processes do not each have to load it. */
static void load_library(void)
{
#if MS_ROCKSDB
    if (dlopen(MS_ROCKSDB_LIBRARY, RTLD_NOW | RTLD_LOCAL | RTLD_NODELETE) == NULL) {
        (void)fprintf(stderr, "faults: %s\n", dlerror());
        exit(2);
    }
#endif
}

static void print_tally(const char *name, const struct tally *tally, uint64_t seconds)
{
    (void)printf("%-16s %7" PRIu64 " %7" PRIu64 " %7" PRIu64 " %7" PRIu64 " %6" PRIu64 " %8" PRIu64
                 " %7" PRIu64 " %6" PRIu64 "  %s\n",
                 name, tally->calls, tally->points, tally->cuts, tally->second_cuts, tally->kills,
                 tally->failures, tally->allocations, seconds, tally->bad == 0 ? "ok" : "BAD");
    (void)fflush(stdout);
}

static void add(struct tally *to, const struct tally *tally)
{
    to->calls += tally->calls;
    to->points += tally->points;
    to->cuts += tally->cuts;
    to->second_cuts += tally->second_cuts;
    to->kills += tally->kills;
    to->failures += tally->failures;
    to->allocations += tally->allocations;
    to->bad += tally->bad;
}

/*
 * A process that runs one shard, which is a share of a workload's test cases. This struct is in
 * shared memory.
 */
struct job {
    pid_t pid; /* The process that runs the job, or 0 if the job has not started. */
    struct ms_instant began;
    struct tally tally;
    bool has_ended;
};

/* All jobs for one seed. */
struct round {
    const struct sweep_options *options;
    struct job *jobs; /* Ordered by workload, then by shard. */
    size_t job_count;
    uint64_t running;
    struct tally *total;
};

static void begin_job(struct round *round, size_t number)
{
    const struct workload *workload = workloads[number / round->options->shards];
    struct job *job = &round->jobs[number];
    pid_t child = fork();

    if (child < 0) {
        perror("faults: fork");
        exit(2);
    }
    if (child == 0) {
        struct sweep_options own = *round->options;
        char scratch[JOURNAL_PATH_BYTES];

        /* Restore the default action of SIGALRM, because that signal must kill a run that hangs. */
        (void)signal(SIGALRM, SIG_DFL);
        own.shard = number % own.shards;
        (void)snprintf(scratch, sizeof(scratch), "%s/%s-%" PRIu64, own.scratch, workload->name,
                       own.shard);
        own.scratch = scratch;
        if (mkdir(scratch, 0700) != 0) {
            perror(scratch);
            exit(2);
        }
        (void)sweep(workload, &own, journal_create(), journal_create(), &job->tally);
        /*
         * If files were kept for inspection after a test failure, rmdir() fails and the directory
         * remains, as intended.
         */
        (void)rmdir(scratch);
        exit(0);
    }
    job->pid = child;
    job->began = ms_clock_now();
    round->running++;
}

/* Sums the statistics of all shards of a workload. Returns true if all shards have finished. */
static bool sum_up(const struct round *round, const struct job *first, struct tally *out)
{
    bool have_ended = true;

    *out = (struct tally){0};
    for (const struct job *job = first; job < first + round->options->shards; job++) {
        add(out, &job->tally);
        out->expected = job->tally.expected > out->expected ? job->tally.expected : out->expected;
        have_ended = have_ended && job->has_ended;
    }
    out->calls = first->tally.calls;
    return have_ended;
}

static void print_progress(const struct round *round)
{
    for (size_t i = 0; i < workload_count; i++) {
        const struct job *first = &round->jobs[i * round->options->shards];
        struct tally tally;

        if (first->pid == 0 || sum_up(round, first, &tally)) {
            continue;
        }
        (void)fprintf(stderr, "  %s: %" PRIu64 " cuts, %" PRIu64 " kills, %" PRIu64 " failures",
                      workloads[i]->name, tally.cuts, tally.kills,
                      tally.failures + tally.allocations);
        if (round->options->effort == 0 && tally.expected > 0) {
            (void)fprintf(stderr, " of about %" PRIu64, tally.expected);
        }
        (void)fputc('\n', stderr);
    }
}

static void on_job_ended(struct round *round, size_t number, int status)
{
    const size_t workload = number / round->options->shards;
    const struct job *first = &round->jobs[workload * round->options->shards];
    struct tally tally;

    round->running--;
    round->jobs[number].has_ended = true;
    if (status != 0) {
        (void)printf("%s: the sweep itself failed, status %#x\n", workloads[workload]->name,
                     (unsigned)status);
        round->jobs[number].tally.bad++;
    }
    if (sum_up(round, first, &tally)) {
        print_tally(workloads[workload]->name, &tally,
                    ms_clock_elapsed_ms(first->began, ms_clock_now()) / 1000);
        add(round->total, &tally);
    }
}

static void interrupt_wait(int number)
{
    (void)number;
}

/* Waits until at most running_max jobs are running. */
static void await_jobs(struct round *round, uint64_t running_max)
{
    (void)sigaction(SIGALRM, &(struct sigaction){.sa_handler = interrupt_wait}, NULL);
    while (round->running > running_max) {
        int status;
        pid_t child;

        (void)alarm(PROGRESS_S);
        child = wait(&status);
        (void)alarm(0);
        if (child < 0 && errno != EINTR) {
            perror("faults: wait");
            exit(2);
        }
        if (child < 0) {
            print_progress(round);
        }
        for (size_t i = 0; i < round->job_count; i++) {
            if (round->jobs[i].pid == child && !round->jobs[i].has_ended) {
                on_job_ended(round, i, status);
            }
        }
    }
}

/* Runs all selected workloads with one seed. */
static void run_seed(const struct arguments *arguments, const struct sweep_options *options,
                     struct tally *total)
{
    const struct ms_instant began = ms_clock_now();
    struct round round = {
        .options = options, .job_count = workload_count * options->shards, .total = total};
    const size_t bytes = round.job_count * sizeof(struct job);

    round.jobs = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (round.jobs == MAP_FAILED) {
        perror("faults: mmap");
        exit(2);
    }
    (void)printf("%-16s %7s %7s %7s %7s %6s %8s %7s %6s\n", "workload", "calls", "points", "cuts",
                 "2nd cut", "kills", "failures", "no mem", "s");
    (void)fflush(stdout);
    for (size_t i = 0; i < round.job_count; i++) {
        if (!is_wanted(arguments, workloads[i / options->shards]->name)) {
            continue;
        }
        await_jobs(&round, arguments->jobs - 1);
        if (arguments->first && total->bad > 0) {
            break;
        }
        begin_job(&round, i);
    }
    await_jobs(&round, 0);
    print_tally("all", total, ms_clock_elapsed_ms(began, ms_clock_now()) / 1000);
    (void)munmap(round.jobs, bytes);
}

int main(int argc, char **argv)
{
    struct arguments arguments = parse(argc, argv);
    struct sweep_options options = {.effort = arguments.effort,
                                    .call = arguments.call,
                                    .stop_at_first_failure = arguments.first};
    /*
     * Prefer a directory on a memory file system. No real disk is needed, because fsync is only
     * simulated.
     */
    const char *given = getenv("TMPDIR");
    const char *base = given != NULL ? given : access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp";
    struct tally total = {0};
    char scratch[JOURNAL_PATH_BYTES / 2];

    options.seed = arguments.seed != 0 ? arguments.seed : test_seed("faults");
    (void)snprintf(scratch, sizeof(scratch), "%s/metastore-faults-XXXXXX", base);
    if (strlen(base) > sizeof(scratch) / 2 || mkdtemp(scratch) == NULL) {
        perror(scratch);
        return 2;
    }
    memcpy(options.parts, arguments.parts, sizeof(options.parts));
    options.scratch = scratch;
    options.shards = arguments.effort == 0 ? arguments.jobs : 1;
    load_library();
    if (!store_script_prepare(scratch)) {
        return 2;
    }
    for (uint64_t i = 0; i < arguments.seeds && total.bad == 0; i++) {
        run_seed(&arguments, &options, &total);
        options.seed++;
    }
    if (rmdir(scratch) != 0) {
        (void)printf("the files of the failed runs are in %s\n", scratch);
    }
    return total.bad == 0 ? 0 : 1;
}
