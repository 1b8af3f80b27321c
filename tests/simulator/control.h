/*
 * The interface between the simulator and the scenario that runs inside it.
 *
 *   simulator --seed N [--log] [--trace FILE] [--gdb SECONDS:HOST:NAME] [--install NAME=PATH]...
 *             -- PROGRAM [ARGUMENT]...
 *
 * The simulator provides hosts, and knows nothing about metastore. PROGRAM runs on host 0, and the
 * run ends when it exits. Each installed file appears as SIM_BIN_DIR/NAME. Host N has:
 *
 *   - the address 10.0.0.(N + 100), and a loopback address of its own;
 *   - the disk SIM_ROOT/diskN, which follows the model of tests/faults/image.h;
 *   - the directory SIM_ROOT/memoryN, which a power cut empties;
 *   - its own clocks and boot ID. Those of host 0 show the true time.
 *
 * A child runs on the host of its parent. Each line that a process writes to its original standard
 * output or error is appended to SIM_ROOT/log as "SECONDS HOST PID TEXT", and printed with --log.
 * A process that aborts, or dies of a signal that no process has sent, fails the run, as does an
 * unknown system call. An abort after an injected write error is left to PROGRAM to check. The last
 * line of the output is "hash HASH simulated SECONDS cpu SECONDS". The exit status is that of
 * PROGRAM, SIM_EXIT_FAILED, or SIM_EXIT_UNSUPPORTED if this machine cannot simulate. Every program
 * must inherit LD_PRELOAD and OPENSSL_ia32cap.
 */
#ifndef METASTORE_TESTS_SIMULATOR_CONTROL_H
#define METASTORE_TESTS_SIMULATOR_CONTROL_H

#include <stdint.h>
#include <unistd.h>

#define SIM_ROOT    "/dev/shm"
#define SIM_BIN_DIR SIM_ROOT "/bin"

enum {
    SIM_HOSTS = 16,
    SIM_CONTROL_CALL = 4000, /* No kernel has a system call with this number. */
    SIM_EXIT_FAILED = 70,
    SIM_EXIT_UNSUPPORTED = 77,
};

/* A setting lasts until it is set to 0. Signals, including SIGSTOP, need no command. */
enum sim_command {
    SIM_ENTER_HOST, /* Moves the calling process, which has just been forked, to `host`. */
    SIM_KILL_HOST,  /* Kills all processes of the host in one step. */
    SIM_PAUSE_HOST, /* With a = 1, nothing runs on the host, and it acknowledges no packets. */
    SIM_POWER_OFF,  /* Kills the host without a word to its peers, and tears unsynced writes. */
    SIM_POWER_ON,   /* The host has a new boot ID and uptime, and resets its old connections. */

    /*
     * Holds a thread of the host back before `a` percent of its turns, for up to b microseconds. A
     * packet from or to the host is half as likely to hold back its connection or its whole link.
     */
    SIM_JITTER,
    /* Process `a`, if it is on the host, does not run for b microseconds, and cannot tell why. */
    SIM_HOLD_PROCESS,

    /* These affect the packets from `host` to host a. */
    SIM_LINK_LOSS, /* b percent are lost, and TCP retransmits them. 100 cuts this direction. */
    SIM_LINK_MTU,  /* Those with more than b bytes of data are lost, however often they are sent. */
    SIM_LINK_DELAY, /* Each takes up to b microseconds longer. */
    SIM_LINK_RESET, /* Resets the connections between the two hosts, once. */

    SIM_DISK_DELAY, /* A sync takes up to `a` microseconds longer. */
    SIM_DISK_FULL,  /* With a = 1, only b more bytes are free. */
    /* b holds up to 7 characters. The errors hit only the files whose names contain them. */
    SIM_DISK_READ_ERRORS,  /* `a` percent of the reads fail with EIO. */
    SIM_DISK_WRITE_ERRORS, /* `a` percent of the writes and syncs fail with EIO. */

    SIM_CLOCK_DRIFT, /* All clocks of the host gain `a` parts per million, which can be negative. */
    SIM_CLOCK_STEP,  /* The wall clock jumps by `a` microseconds, once. */

    /*
     * Waits for up to b microseconds until a host in the bit mask `a` begins to sync a directory,
     * which marks a step in a change of several files. Returns that host, or 0. `host` must be 0.
     */
    SIM_AWAIT_DIRECTORY_SYNC,
};

/*
 * Performs a command. An invalid one fails the run. The processes of host 0 see no disk faults, and
 * what they write to another host's disk while it is off is durable, so they can corrupt its files.
 */
static inline int sim_control(enum sim_command command, int host, int64_t a, int64_t b)
{
    return (int)syscall(SIM_CONTROL_CALL, (long)command, (long)host, a, b, 0L, 0L);
}

#endif
