/*
 * Runs a workload with three kinds of faults: a simulated power cut at every file operation, a
 * process kill before every file operation, and a failure of the nth call of each kind, for
 * increasing n.
 */
#include "tests/faults/sweep.h"

#include <errno.h>
#include <ftw.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/faults/child.h"
#include "tests/faults/image.h"
#include "tests/support/seed.h"

/*
 * Number of power cuts simulated per operation. One cut loses all unsynced changes, one keeps all
 * of them, and the other cuts are random.
 */
#define CUTS_PER_POINT 4

/*
 * These constants control how often power cuts are simulated in a resumed workload. After about one
 * in CUTS_PER_RESUME power cuts, the test resumes the workload on the surviving files. That run
 * gets about CUTS_AFTER_RESUME further power cuts. A run that resumes after a process kill gets
 * about CUTS_AFTER_KILL.
 */
#define CUTS_PER_RESUME   25
#define CUTS_AFTER_RESUME 6
#define CUTS_AFTER_KILL   6

/*
 * Controls how often a power cut has an extreme outcome. With probability 1 / CUTS_PER_EXTREME, all
 * unsynced changes are lost. With half that probability, all of them are kept.
 */
#define CUTS_PER_EXTREME 4

struct run {
    const struct workload *workload;
    const struct sweep_options *options;
    struct journal *journal;
    /* Journal of file operations for the run that resumes after a simulated power cut. */
    struct journal *second;
    struct tally *tally;
    uint64_t random;
    struct place live; /* Directories in which the workload runs. */
    /* Directories that hold the files as a simulated power cut would leave them. */
    struct place cut;
    const char *part;
    /*
     * If true, the runs that inject a failing call do not start from scratch. Each starts from the
     * files that a process left behind when it was killed halfway through the script.
     */
    bool half_way;
};

/* ---- directories ----------------------------------------------------------------------------- */

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *where)
{
    (void)st;
    (void)type;
    (void)where;
    return remove(path);
}

static void remove_tree(const char *path)
{
    (void)nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
}

static void make_dir(const char *path)
{
    if (mkdir(path, 0700) != 0) {
        (void)fprintf(stderr, "faults: cannot create %s: %s\n", path, strerror(errno));
        exit(2);
    }
}

/* Replaces the workload's data directory and memory directory with empty directories. */
static void reset_directories(const struct place *place)
{
    remove_tree(place->data);
    remove_tree(place->memory);
    make_dir(place->data);
    make_dir(place->memory);
}

/* ---- reporting violations ---- */

static const char *op_text(const struct op *op, char *dst, size_t dst_bytes)
{
    static const char *const names[] = {
        [OP_CREATE] = "create",     [OP_MKDIR] = "mkdir",
        [OP_WRITE] = "write",       [OP_RESIZE] = "truncate",
        [OP_RESERVE] = "allocate",  [OP_SYNC] = "sync",
        [OP_REREAD] = "reread",     [OP_SYNC_FAILED] = "failed sync",
        [OP_RENAME] = "rename",     [OP_REMOVE] = "remove",
        [OP_TRY] = "start of step", [OP_ACK] = "acknowledgment",
    };

    (void)snprintf(dst, dst_bytes,
                   "%s%s%s%s%s of file %" PRIu32 " (in %" PRIu32 ") at %" PRIu64 ", %zu bytes",
                   names[op->kind], op->name[0] != '\0' ? " " : "", op->name,
                   op->other[0] != '\0' ? " to " : "", op->other, op->file, op->dir, op->offset,
                   op->len_bytes);
    return dst;
}

/* Writes the journal to a file, one operation per line. */
static void write_ops(const struct journal *journal, const char *path)
{
    FILE *file = fopen(path, "w");
    char text[2 * JOURNAL_NAME_BYTES + 100];

    for (size_t i = 0; file != NULL && i < journal->op_count; i++) {
        (void)fprintf(file, "%zu %s\n", i + 1, op_text(&journal->ops[i], text, sizeof(text)));
    }
    if (file != NULL) {
        (void)fclose(file);
    }
}

/*
 * Prints a test failure, keeps the data directory and the journal for inspection, and returns
 * false.
 */
static bool report_violation(struct run *run, const struct place *place, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static bool report_violation(struct run *run, const struct place *place, const char *format, ...)
{
    char kept[JOURNAL_PATH_BYTES + 64];
    va_list args;

    run->tally->bad++;
    (void)printf("%s: %s: ", run->workload->name, run->part);
    va_start(args, format);
    (void)vprintf(format, args);
    va_end(args);
    (void)snprintf(kept, sizeof(kept), "%s/found-%s-%" PRIu64, run->options->scratch,
                   run->workload->name, run->tally->bad);
    if (rename(place->data, kept) == 0) {
        make_dir(place->data);
        (void)printf("\n    left in %s", kept);
    }
    (void)strncat(kept, ".ops", sizeof(kept) - strlen(kept) - 1);
    write_ops(run->journal, kept);
    (void)printf("\ninvariant=%s seed=%" PRIu64 "\n", run->workload->name, run->options->seed);
    (void)fflush(stdout);
    return false;
}

static bool should_continue(const struct run *run)
{
    return run->tally->bad == 0 || (!run->options->stop_at_first_failure && run->tally->bad < 5);
}

/*
 * Returns how many of the `total` test cases to run within the budget options->effort. The budget
 * limits how often the workload's files are reopened in total. Each test case reopens them
 * `reopenings` times.
 */
static uint64_t sample_count(const struct run *run, uint64_t total, uint64_t reopenings)
{
    uint64_t budget = run->options->effort / run->workload->cost / reopenings;

    if (run->options->effort == 0) {
        return total;
    }
    return budget == 0 ? 1 : budget < total ? budget : total;
}

/* Returns true with probability wanted / total. */
static bool is_drawn(struct run *run, uint64_t wanted, uint64_t total)
{
    return test_random_below(&run->random, total) < wanted;
}

/* ---- power cuts ------------------------------------------------------------------------------ */

static const char *cut_text(enum cut cut)
{
    switch (cut) {
    case CUT_LOSES_ALL:
        return "loses all";
    case CUT_KEEPS_ALL:
        return "keeps all";
    case CUT_RANDOM:
        return "random";
    }
    return "?";
}

static enum cut draw_cut(struct run *run)
{
    uint64_t drawn = test_random_below(&run->random, CUTS_PER_EXTREME * 2);

    return drawn == 0 ? CUT_KEEPS_ALL : drawn <= 2 ? CUT_LOSES_ALL : CUT_RANDOM;
}

/*
 * Simulates a power cut during the last file operation that was applied to the disk image. Then
 * reopens and checks the resulting directory.
 */
static bool cut_here(struct run *run, struct journal *journal, struct image *image, enum cut cut)
{
    char text[2 * JOURNAL_NAME_BYTES + 100];

    run->tally->cuts++;
    remove_tree(run->cut.data);
    remove_tree(run->cut.memory);
    make_dir(run->cut.memory);
    image_cut(image, cut, &run->random, run->cut.data);
    if (child_check(run->workload, &run->cut, journal, image_acked(image), image_tried(image))) {
        return true;
    }
    return report_violation(run, &run->cut, "power cut (%s) at operation %zu, %s: %s",
                            cut_text(cut), image_position(image),
                            op_text(&journal->ops[image_position(image) - 1], text, sizeof(text)),
                            journal->result.text);
}

/* Runs the workload without faults. The workload must reach its last step and leak nothing. */
static bool run_to_end(struct run *run, const struct place *place, struct journal *journal,
                       struct image *image)
{
    const struct run_result *result = &journal->result;
    enum child_exit end;

    journal->fault.armed = false;
    journal->fault.no_direct_io = run->workload->no_direct_io;
    end = child_run(run->workload, place, journal, image);
    if (end != CHILD_FINISHED || result->status != MS_OK) {
        return report_violation(
            run, place,
            "a fault-free run failed (acknowledged step %" PRIu64 ", started step %" PRIu64 "): "
            "%s: %s",
            journal->acked, journal->tried, ms_status_text(result->status), result->text);
    }
    if (result->leaked_allocations > 0 || result->leaked_descriptors != 0) {
        return report_violation(run, place,
                                "a run leaked %" PRId64 " allocations and %d descriptors",
                                result->leaked_allocations, result->leaked_descriptors);
    }
    if (journal->acked != run->workload->last_step) {
        return report_violation(run, place, "a run reached only step %" PRIu64 " of %u",
                                journal->acked, run->workload->last_step);
    }
    return true;
}

/* Resumes the workload after a power cut, and checks a few more power cuts in the resumed run. */
static bool resume_and_cut(struct run *run, uint64_t acked, uint64_t tried)
{
    struct journal *journal = run->second;
    struct image *image;
    bool good;

    journal_reset(journal, run->cut.data);
    journal->acked = acked;
    journal->tried = tried;
    image = image_create(journal, run->workload->has_atomic_sectors);
    good = run_to_end(run, &run->cut, journal, image);
    while (good && image_advance(image)) {
        if (is_drawn(run, CUTS_AFTER_RESUME, journal->op_count)) {
            run->tally->second_cuts++;
            good = cut_here(run, journal, image, draw_cut(run));
        }
    }
    image_destroy(image);
    return good;
}

static bool sweep_cuts(struct run *run)
{
    struct journal *journal = run->journal;
    struct image *image;
    uint64_t points;
    bool good;

    run->part = "power cuts";
    reset_directories(&run->live);
    journal_reset(journal, run->live.data);
    image = image_create(journal, run->workload->has_atomic_sectors);
    good = run_to_end(run, &run->live, journal, image);
    run->tally->calls = journal->op_count;
    points = sample_count(run, journal->op_count, CUTS_PER_POINT);
    while (good && image_advance(image)) {
        if (run->workload->in_memory || !run->options->parts[SWEEP_CUTS] ||
            run->options->shard > 0 || !is_drawn(run, points, journal->op_count)) {
            continue;
        }
        run->tally->points++;
        good = cut_here(run, journal, image, CUT_LOSES_ALL) &&
               cut_here(run, journal, image, CUT_KEEPS_ALL);
        for (unsigned i = 2; good && i < CUTS_PER_POINT; i++) {
            good = cut_here(run, journal, image, CUT_RANDOM);
        }
        if (good && test_random_below(&run->random, CUTS_PER_RESUME) < CUTS_PER_POINT) {
            good = resume_and_cut(run, image_acked(image), image_tried(image));
        }
        good = good || should_continue(run);
    }
    image_destroy(image);
    return good;
}

/* ---- kills ----------------------------------------------------------------------------------- */

/*
 * Kills the workload's process before its nth file operation, and resumes the workload in a new
 * process. Then checks that the data would survive power cuts during the resumed run.
 */
static bool kill_at(struct run *run, uint64_t nth)
{
    struct journal *journal = run->journal;
    struct image *image;
    uint64_t first;
    bool good = true;

    reset_directories(&run->live);
    journal_reset(journal, run->live.data);
    image = image_create(journal, run->workload->has_atomic_sectors);
    journal->fault = (struct fault){
        .armed = true, .kill = true, .nth = nth, .no_direct_io = run->workload->no_direct_io};
    if (child_run(run->workload, &run->live, journal, image) != CHILD_KILLED) {
        /*
         * The kill was planned for the nth file operation but did not happen. The number of
         * operations varies with thread scheduling, so this is acceptable if the workload finished
         * successfully.
         */
        good = journal->result.finished && journal->result.status == MS_OK;
        image_destroy(image);
        return good ||
               report_violation(run, &run->live,
                                "the run failed before the kill at operation %" PRIu64 ": %s", nth,
                                journal->result.text);
    }
    run->tally->kills++;
    first = journal->op_count;
    good = run_to_end(run, &run->live, journal, image);
    while (good && !run->workload->in_memory && image_advance(image)) {
        if (image_position(image) > first &&
            is_drawn(run, CUTS_AFTER_KILL, journal->op_count - first)) {
            good = cut_here(run, journal, image, draw_cut(run));
        }
    }
    image_destroy(image);
    return good &&
           (child_check(run->workload, &run->live, journal, run->workload->last_step,
                        run->workload->last_step) ||
            report_violation(run, &run->live,
                             "check failed after resuming from a kill at operation %" PRIu64 ": %s",
                             nth, journal->result.text));
}

static bool sweep_kills(struct run *run)
{
    uint64_t total = run->tally->calls;
    uint64_t wanted = sample_count(run, total, 2 + CUTS_AFTER_KILL);
    bool good = true;

    run->part = "kill";
    for (uint64_t nth = 1 + run->options->shard; good && nth <= total;
         nth += run->options->shards) {
        if (is_drawn(run, wanted, total)) {
            good = kill_at(run, nth) || should_continue(run);
        }
    }
    return good;
}

/* ---- failing calls --------------------------------------------------------------------------- */

struct failure {
    enum call call;
    /*
     * The errno value that the call fails with, or 0 to make a read or write transfer fewer bytes
     * than requested.
     */
    int error;
    bool persistent;
    /*
     * True if the code under test is expected to retry the failed call and finish without an error.
     */
    bool must_succeed;
};

static const struct failure failures[] = {
    {CALL_OPEN, EIO, false, false},      {CALL_OPEN, ENOSPC, true, false},
    {CALL_READ, EIO, false, false},      {CALL_READ, EINTR, false, true},
    {CALL_READ, 0, false, true},         {CALL_WRITE, EIO, false, false},
    {CALL_WRITE, ENOSPC, false, false},  {CALL_WRITE, ENOSPC, true, false},
    {CALL_WRITE, EINTR, false, true},    {CALL_WRITE, 0, false, true},
    {CALL_SYNC, EIO, false, false},      {CALL_SYNC, ENOSPC, false, false},
    {CALL_SYNC_DIR, EIO, false, false},  {CALL_RENAME, EIO, false, false},
    {CALL_RENAME, ENOSPC, true, false},  {CALL_REMOVE, EIO, false, false},
    {CALL_MKDIR, EIO, false, false},     {CALL_MKDIR, ENOSPC, true, false},
    {CALL_RESIZE, EIO, false, false},    {CALL_RESERVE, EIO, false, false},
    {CALL_RESERVE, ENOSPC, true, false}, {CALL_RESERVE, EINTR, false, false},
    {CALL_ALLOC, ENOMEM, false, false},
};

#define FAILURE_COUNT (sizeof(failures) / sizeof(failures[0]))

static const char *failure_text(const struct failure *failure, uint64_t nth, char *dst,
                                size_t dst_bytes)
{
    (void)snprintf(dst, dst_bytes, "%s number %" PRIu64 "%s %s", call_name(failure->call), nth,
                   failure->persistent ? " and all after it" : "",
                   failure->error == 0 ? "is short" : strerrorname_np(failure->error));
    return dst;
}

/*
 * Returns true if a run's result is acceptable after the injected failure. The run must either
 * succeed or return a matching error (I/O, disk space or memory) with a message.
 */
static bool is_acceptable(const struct failure *failure, const struct run_result *result)
{
    switch (result->status) {
    case MS_OK:
        return true;
    case MS_EIO:
        return result->text[0] != '\0';
    case MS_ENOSPC:
    case MS_EAGAIN:
        return failure->error == ENOSPC && result->text[0] != '\0';
    case MS_ENOMEM:
        return failure->error == ENOMEM && result->text[0] != '\0';
    default: /* A disk failure must not be reported as corruption or as a caller's error. */
        return false;
    }
}

/*
 * After a run in which a call was made to fail, simulates power cuts on the run's files and checks
 * the results. Then resumes the workload, runs it to its end, and checks the files again.
 */
static bool after_failure(struct run *run, struct image *image, const char *text)
{
    struct journal *journal = run->journal;
    bool good = true;

    while (image_advance(image)) {
        ;
    }
    if (!run->workload->in_memory) {
        good = cut_here(run, journal, image, CUT_LOSES_ALL) &&
               cut_here(run, journal, image, CUT_RANDOM);
    }
    good = good && run_to_end(run, &run->live, journal, image);
    while (image_advance(image)) {
        ;
    }
    if (good && !run->workload->in_memory) {
        good = cut_here(run, journal, image, CUT_LOSES_ALL);
    }
    if (good && !child_check(run->workload, &run->live, journal, run->workload->last_step,
                             run->workload->last_step)) {
        good = report_violation(run, &run->live, "check failed after resuming: %s",
                                journal->result.text);
    }
    if (!good) {
        (void)printf("    injected fault: %s\n", text);
    }
    return good;
}

/*
 * Prepares the directories for a run that injects a failure into one call. The directories normally
 * start empty. If run->half_way is set, they hold the files of a process that was killed halfway
 * through the workload. The run then also tests failures during recovery.
 */
static struct image *begin_failing(struct run *run)
{
    struct journal *journal = run->journal;
    struct image *image;

    reset_directories(&run->live);
    journal_reset(journal, run->live.data);
    image = image_create(journal, run->workload->has_atomic_sectors);
    journal->fault.no_direct_io = run->workload->no_direct_io;
    if (run->half_way) {
        journal->fault.armed = true;
        journal->fault.kill = true;
        journal->fault.nth = run->tally->calls / 2;
        (void)child_run(run->workload, &run->live, journal, image);
        journal->fault = (struct fault){.no_direct_io = run->workload->no_direct_io};
        journal->fired = 0;
        memset(journal->calls, 0, sizeof(journal->calls));
    }
    return image;
}

/*
 * Runs the workload with one injected failure. `failure` selects a kind of call, and the nth call
 * of that kind fails. Sets *fired if the run made enough such calls to trigger the failure.
 */
static bool fail_at(struct run *run, const struct failure *failure, uint64_t nth, bool *fired)
{
    struct journal *journal = run->journal;
    const struct run_result *result = &journal->result;
    struct image *image = begin_failing(run);
    enum child_exit end;
    char text[128];
    bool good;

    journal->fault = (struct fault){.armed = true,
                                    .call = failure->call,
                                    .nth = nth,
                                    .persistent = failure->persistent,
                                    .error = failure->error,
                                    .no_direct_io = run->workload->no_direct_io};
    end = child_run(run->workload, &run->live, journal, image);
    /*
     * Do not count an exit with MS_EIO as a crash. The real supervisor makes the same distinction:
     * it keeps the in-memory state after a disk error, but discards it after a crash.
     */
    run->live.crashed = result->status != MS_OK && result->status != MS_EIO;
    *fired = journal->fired > 0;
    (void)failure_text(failure, nth, text, sizeof(text));
    if (end == CHILD_HUNG && result->in_rocksdb_close && failure->error == ENOSPC && *fired) {
        (void)dprintf(STDOUT_FILENO, "  %s: %s: RocksDB did not close, and was killed\n",
                      run->workload->name, text);
        good = after_failure(run, image, text);
    } else if (end != CHILD_FINISHED) {
        good = report_violation(run, &run->live, "%s: %s", text, result->text);
    } else if (failure->must_succeed ? result->status != MS_OK : !is_acceptable(failure, result)) {
        good = report_violation(run, &run->live, "%s: %s: %s", text, ms_status_text(result->status),
                                result->text);
    } else if (result->leaked_allocations > 0 || result->leaked_descriptors != 0) {
        good = report_violation(run, &run->live,
                                "%s: leaked %" PRId64 " allocations and %d descriptors", text,
                                result->leaked_allocations, result->leaked_descriptors);
    } else {
        good = !*fired || after_failure(run, image, text);
    }
    run->live.crashed = false;
    image_destroy(image);
    return good;
}

static bool sweep_failure(struct run *run, const struct failure *failure, uint64_t total)
{
    /*
     * Runs with a persistent failure are slower, because the code under test waits for the failure
     * to end. Give them a higher cost, so that fewer of them fit into the budget options->effort.
     */
    uint64_t each = (failure->persistent ? 24 : 6) * FAILURE_COUNT;
    uint64_t wanted = sample_count(run, total, each);
    bool good = true;
    bool fired = true;

    for (uint64_t nth = 1 + run->options->shard; good && fired; nth += run->options->shards) {
        /*
         * Inject failures into only a random sample of the first `total` calls. `total` is the
         * number of calls in one run without faults. Another run can make hundreds more, depending
         * on the timing of background threads. Only an exhaustive sweep tests those extra calls.
         */
        if (nth > total && run->options->effort != 0) {
            break;
        }
        if (nth <= total && !is_drawn(run, wanted, total)) {
            continue;
        }
        good = fail_at(run, failure, nth, &fired) || should_continue(run);
        *(failure->call == CALL_ALLOC ? &run->tally->allocations : &run->tally->failures) += fired;
    }
    return good;
}

static bool is_wanted(const struct run *run, const struct failure *failure)
{
    return run->options->call == CALL_COUNT || run->options->call == failure->call;
}

static void choose_start(struct run *run, bool half_way)
{
    run->part = half_way ? "failing call, from halfway" : "failing call";
    run->half_way = half_way;
}

/* Counts the calls of each kind in a fault-free run. */
static bool count_calls(struct run *run, uint64_t calls[CALL_COUNT])
{
    struct image *image = begin_failing(run);
    bool good = run_to_end(run, &run->live, run->journal, image);

    image_destroy(image);
    memcpy(calls, run->journal->calls, CALL_COUNT * sizeof(calls[0]));
    for (size_t i = 0; i < FAILURE_COUNT; i++) {
        run->tally->expected += is_wanted(run, &failures[i]) ? calls[failures[i].call] : 0;
    }
    return good;
}

static bool sweep_failures(struct run *run)
{
    uint64_t calls[2][CALL_COUNT];
    bool good = true;

    for (int half_way = 0; good && half_way < 2; half_way++) {
        choose_start(run, half_way);
        good = count_calls(run, calls[half_way]);
    }
    for (int half_way = 0; half_way < 2; half_way++) {
        choose_start(run, half_way);
        for (size_t i = 0; good && i < FAILURE_COUNT; i++) {
            good = !is_wanted(run, &failures[i]) ||
                   sweep_failure(run, &failures[i], calls[half_way][failures[i].call]) ||
                   should_continue(run);
        }
    }
    return good;
}

/* ---- entry point ---- */

bool sweep(const struct workload *workload, const struct sweep_options *options,
           struct journal *journal, struct journal *second, struct tally *tally)
{
    struct run run = {.workload = workload,
                      .options = options,
                      .journal = journal,
                      .second = second,
                      .tally = tally,
                      .random = options->seed + options->shard};

    for (const char *c = workload->name; *c != '\0'; c++) {
        run.random = run.random * 31 + (uint8_t)*c;
    }
    (void)snprintf(run.live.data, sizeof(run.live.data), "%s/live", options->scratch);
    (void)snprintf(run.live.memory, sizeof(run.live.memory), "%s/live-memory", options->scratch);
    (void)snprintf(run.cut.data, sizeof(run.cut.data), "%s/cut", options->scratch);
    (void)snprintf(run.cut.memory, sizeof(run.cut.memory), "%s/cut-memory", options->scratch);
    *tally = (struct tally){0};
    /*
     * Always call sweep_cuts(), even if power cuts were not selected. It counts the workload's file
     * operations, and the other sweeps need those counts.
     */
    (void)(sweep_cuts(&run) && (!options->parts[SWEEP_KILLS] || sweep_kills(&run)) &&
           (!options->parts[SWEEP_FAILURES] || sweep_failures(&run)));
    remove_tree(run.live.data);
    remove_tree(run.live.memory);
    remove_tree(run.cut.data);
    remove_tree(run.cut.memory);
    return tally->bad == 0;
}
