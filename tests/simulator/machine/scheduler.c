/*
 * The main loop.
 */
#include "tests/simulator/machine/scheduler.h"

#include <stddef.h>

#include "tests/simulator/machine/calls.h"
#include "tests/simulator/machine/tcp.h"
#include "tests/simulator/machine/timers.h"

enum {
    /* Most slices let a thread run until it waits, which is fast. The short ones find races. */
    SHORT_SLICE_PERCENT = 20,
    SHORT_SLICE_CALLS = 16,
    LONG_SLICE_CALLS = 200,
};

static bool is_suspended(const struct thread *thread)
{
    return thread->process->is_stopped || hosts[thread->process->host].is_paused;
}

/* Returns a thread that can run, or NULL. Lowers *next_ns to the first deadline of the others. */
static struct thread *choose_thread(int64_t *next_ns)
{
    struct thread *chosen = NULL;
    int candidates = 0;

    FOR_EACH_THREAD(thread) {
        const int64_t due_ns =
            MAX(thread->is_waiting ? thread->call.deadline.due_ns : 0, thread->held_until_ns);

        if (due_ns > *next_ns || is_suspended(thread)) {
            continue;
        }
        if (due_ns > shared->now_ns) {
            *next_ns = due_ns;
        } else if (random_between(0, candidates++) == 0) {
            chosen = thread;
        }
    }
    return chosen;
}

static void record_call(const struct thread *thread, FILE *trace)
{
    const long *args = thread->call.args;

    /* Even unused registers count, so that a difference between two runs shows early. */
    shared_hash(shared, &thread->regs, offsetof(struct user_regs_struct, cs));
    shared_count_call(shared, thread->tid);
    if (trace != NULL) {
        REQUIRE(fprintf(trace, "%.9f %d %d %s %lx %lx %lx %lx %lx %lx at %llx hash %016lx\n",
                        (double)shared->now_ns / SEC, thread->process->host, thread->tid,
                        calls_name(thread->call.number), args[0], args[1], args[2], args[3],
                        args[4], args[5], thread->regs.rip, shared->hash) > 0);
    }
}

static void serve_call(struct thread *thread)
{
    const long result = calls_serve(thread);

    if (result == CALL_WAIT) {
        thread_wait(thread);
    } else if (!thread->is_dead) {
        thread_end_call(thread, result);
    }
}

static bool can_continue(const struct thread *thread)
{
    return !thread->is_dead && !thread->is_waiting && !is_suspended(thread);
}

static void run_slice(struct thread *thread, FILE *trace)
{
    const int64_t calls = random_chance(SHORT_SLICE_PERCENT) ? random_between(1, SHORT_SLICE_CALLS)
                                                             : LONG_SLICE_CALLS;

    shared->slice_end_ns = shared->now_ns + calls * CALL_NS;
    thread->is_waiting = false;
    while (can_continue(thread) && shared->now_ns < shared->slice_end_ns) {
        const int64_t start_ns = shared->now_ns;

        if (thread->is_in_call) {
            serve_call(thread);
            continue;
        }
        shared->clock = hosts[thread->process->host].clock;
        process_run_thread(thread);
        if (thread->is_in_call) {
            record_call(thread, trace);
        }
        thread->cpu_ns += shared->now_ns - start_ns;
        thread->process->cpu_ns += shared->now_ns - start_ns;
    }
}

/* A thread that has just been held back runs, so that each delay stays within its limit. */
static void run_or_hold_back(struct thread *thread, FILE *trace)
{
    const int64_t jitter_ns =
        thread->held_until_ns == 0 ? host_draw_jitter_ns(thread->process->host) : 0;

    if (jitter_ns > 0) {
        thread->held_until_ns = shared->now_ns + jitter_ns;
    } else {
        thread->held_until_ns = 0;
        run_slice(thread, trace);
    }
}

bool scheduler_run(const struct process *program, int64_t end_ns, FILE *trace)
{
    while (program->thread_count > 0 && shared->now_ns < end_ns) {
        int64_t next_ns = end_ns;
        struct thread *thread;

        process_free_dead();
        timers_run(&next_ns);
        events_dispatch();
        tcp_run();
        thread = choose_thread(&next_ns);
        if (thread != NULL) {
            run_or_hold_back(thread, trace);
        } else if (!tcp_run_until(next_ns)) {
            fail("deadlock: every thread waits, and none has a timeout");
        }
    }
    return program->thread_count == 0;
}
