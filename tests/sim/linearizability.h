/*
 * Linearizability checker for recorded client histories, either simulated or real.
 *
 * The checker uses the search of Wing and Gong (JPDC 1993) with Lowe's memoization of visited
 * states (CPE 2017). Each key is checked separately, because a history is linearizable if each
 * key's history is (Herlihy and Wing, TOPLAS 1990, 3.3). One further check verifies the order of
 * revisions across all keys.
 *
 * Each key is modeled as a register with conditional operations. Ranges, transactions and leases
 * are not supported. The checker keeps no state between calls.
 */
#ifndef METASTORE_TESTS_SIM_LINEARIZABILITY_H
#define METASTORE_TESTS_SIM_LINEARIZABILITY_H

#include <stddef.h>
#include <stdint.h>

enum lin_kind {
    LIN_GET = 0,
    LIN_PUT = 1,
    LIN_DELETE = 2,
};

/* The precondition of an operation. If it does not hold, the operation is rejected. */
enum lin_condition {
    LIN_ALWAYS = 0,
    /* If-Match with a revision: the key exists and its last revision is `expected`. */
    LIN_IF_REVISION = 1,
    LIN_IF_ABSENT = 2,  /* If-None-Match: * (the key does not exist). */
    LIN_IF_PRESENT = 3, /* If-Match: * (the key exists). */
};

enum lin_outcome {
    /* No response arrived. The operation might take effect at any later time, or never. */
    LIN_UNKNOWN = 0,
    LIN_DONE = 1,     /* HTTP 200 or 204. */
    LIN_ABSENT = 2,   /* HTTP 404: GET or DELETE of a key that does not exist. */
    LIN_REJECTED = 3, /* HTTP 412: the precondition did not hold. */
};

/*
 * One client operation. Times may come from any clock that all clients share, and are used only for
 * ordering. Operation a precedes operation b if a.returned < b.invoked. Otherwise the two are
 * concurrent.
 *
 * Omit operations that are known to have had no effect, such as those rejected for lack of a
 * leader. Record a request that was retried under the same operation id as a single operation.
 */
struct lin_operation {
    enum lin_kind kind;
    enum lin_condition condition;
    enum lin_outcome outcome;
    uint64_t key; /* Any number that identifies the key. */
    /*
     * The value written by a PUT, or read by a successful GET. The check is stronger and faster if
     * no value is written to the same key twice.
     */
    uint64_t value;
    uint64_t expected; /* The revision required by LIN_IF_REVISION. */
    /*
     * The key's mod revision, or 0 if it is not known. If the operation succeeded (LIN_DONE), this
     * is the revision in the response. If its outcome is unknown (LIN_UNKNOWN), this revision
     * applies only if the write took effect.
     */
    uint64_t revision;
    uint64_t invoked;
    /* Time at which the response arrived. Must not be before `invoked`. Ignored for LIN_UNKNOWN. */
    uint64_t returned;
    uint64_t client; /* Client number, used only in the report. */
    /*
     * A number that helps to locate the operation, such as a node id, a line number or an index. It
     * is used only in the report.
     */
    uint64_t tag;
};

enum lin_result {
    LIN_OK = 0,        /* The history is linearizable. */
    LIN_VIOLATED = 1,  /* The history is not linearizable. */
    LIN_UNDECIDED = 2, /* The search reached a limit before it could decide. */
};

/* Search limits. A value of 0 selects the default. */
struct lin_limits {
    /* Maximum number of visited search states that are stored per key. Each state uses 44 bytes. */
    size_t states_max;
    uint64_t steps_max; /* Maximum number of times that the search tries an operation, per key. */
};

enum {
    LIN_TEXT_BYTES = 8192
};

struct lin_report {
    enum lin_result result;
    /* The key whose history is not linearizable or could not be decided. */
    uint64_t key;
    size_t keys;               /* Number of keys checked. */
    uint64_t steps;            /* Operations tried, summed over all keys. */
    char text[LIN_TEXT_BYTES]; /* Multi-line explanation. Empty for LIN_OK. */
};

/*
 * Checks a history of `count` operations, given in any order. `limits` may be NULL. A violation on
 * one key is reported even if the search gave up on another key. The report then lists a few
 * operations that are enough to show the violation.
 *
 *   MS_OK      The check ran, and *report holds the result.
 *   MS_EINVAL  An operation is invalid, for example it returned before it was invoked.
 *              report->text identifies the operation.
 *   MS_ENOMEM  Allocation failed.
 */
int linearizability_check(const struct lin_operation *operations, size_t count,
                          const struct lin_limits *limits, struct lin_report *report);

/* Formats an operation as one line without a newline. Returns dst. */
const char *linearizability_describe(const struct lin_operation *operation, char *dst,
                                     size_t dst_bytes);

#endif
