/*
 * Splits a history by key, searches each key's operations for a linearization, and explains any
 * violation.
 */
#include "tests/sim/linearizability.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "tests/sim/linearizability_search.h"

enum {
    STATES_DEFAULT = 4 * 1024 * 1024,
    STEPS_DEFAULT = 200 * 1000 * 1000,
    /* Limits on the effort spent shrinking a counterexample. */
    SHRINK_STATES = 20 * 1000,
    SHRINK_STEPS = 200 * 1000,
    SHRINK_STEPS_TOTAL = 100 * 1000 * 1000,
    LINES_MAX = 40,
    LINE_BYTES = 160
};

/* ---- text ------------------------------------------------------------------------------------ */

__attribute__((format(printf, 2, 3))) static void append_text(struct lin_report *report,
                                                              const char *format, ...)
{
    size_t used = strlen(report->text);
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(report->text + used, sizeof(report->text) - used, format, arguments);
    va_end(arguments);
}

static const char *kind_text(enum lin_kind kind)
{
    switch (kind) {
    case LIN_GET:
        return "GET";
    case LIN_PUT:
        return "PUT";
    case LIN_DELETE:
        return "DELETE";
    }
    return "?";
}

static const char *outcome_text(enum lin_outcome outcome)
{
    switch (outcome) {
    case LIN_UNKNOWN:
        return "unknown";
    case LIN_DONE:
        return "done";
    case LIN_ABSENT:
        return "absent";
    case LIN_REJECTED:
        return "rejected";
    }
    return "?";
}

static void describe_condition(const struct lin_operation *operation, char *dst, size_t dst_bytes)
{
    dst[0] = '\0';
    switch (operation->condition) {
    case LIN_ALWAYS:
        break;
    case LIN_IF_REVISION:
        (void)snprintf(dst, dst_bytes, " if revision %" PRIu64, operation->expected);
        break;
    case LIN_IF_ABSENT:
        (void)snprintf(dst, dst_bytes, " if absent");
        break;
    case LIN_IF_PRESENT:
        (void)snprintf(dst, dst_bytes, " if present");
        break;
    }
}

const char *linearizability_describe(const struct lin_operation *operation, char *dst,
                                     size_t dst_bytes)
{
    char condition[48];
    char value[32] = "";
    char revision[40] = "";
    char returned[24] = "-";

    describe_condition(operation, condition, sizeof(condition));
    if (operation->kind == LIN_PUT) {
        (void)snprintf(value, sizeof(value), " %" PRIu64, operation->value);
    } else if (operation->kind == LIN_GET && operation->outcome == LIN_DONE) {
        (void)snprintf(value, sizeof(value), " = %" PRIu64, operation->value);
    }
    if (operation->outcome == LIN_DONE && operation->revision != 0) {
        (void)snprintf(revision, sizeof(revision), " at revision %" PRIu64, operation->revision);
    }
    if (operation->outcome != LIN_UNKNOWN) {
        (void)snprintf(returned, sizeof(returned), "%" PRIu64, operation->returned);
    }
    (void)snprintf(
        dst, dst_bytes, "[%" PRIu64 " .. %s] client %" PRIu64 " #%" PRIu64 ": %s%s%s: %s%s",
        operation->invoked, returned, operation->client, operation->tag, kind_text(operation->kind),
        value, condition, outcome_text(operation->outcome), revision);
    return dst;
}

static void append_operation(struct lin_report *report, const struct lin_operation *operation)
{
    char line[LINE_BYTES * 2];

    append_text(report, "  %s\n", linearizability_describe(operation, line, sizeof(line)));
}

/* ---- validation ---- */

static bool is_valid(const struct lin_operation *operation)
{
    if (operation->kind < LIN_GET || operation->kind > LIN_DELETE ||
        operation->condition < LIN_ALWAYS || operation->condition > LIN_IF_PRESENT ||
        operation->outcome < LIN_UNKNOWN || operation->outcome > LIN_REJECTED) {
        return false;
    }
    if (operation->outcome == LIN_UNKNOWN) {
        return true;
    }
    if (operation->returned < operation->invoked) {
        return false;
    }
    if (operation->outcome == LIN_REJECTED) {
        return operation->condition != LIN_ALWAYS;
    }
    return operation->outcome == LIN_DONE || operation->kind != LIN_PUT;
}

static int order_of(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int by_key(const void *a, const void *b)
{
    const struct lin_operation *left = a;
    const struct lin_operation *right = b;
    int order = order_of(left->key, right->key);

    return order != 0 ? order : order_of(left->invoked, right->invoked);
}

/* ---- the order of revisions ------------------------------------------------------------------ */

static bool has_revision(const struct lin_operation *operation)
{
    return operation->outcome == LIN_DONE && operation->revision != 0;
}

static int by_revision(const void *a, const void *b)
{
    const struct lin_operation *left = *(const struct lin_operation *const *)a;
    const struct lin_operation *right = *(const struct lin_operation *const *)b;
    int order = order_of(left->revision, right->revision);

    return order != 0 ? order : order_of(left->invoked, right->invoked);
}

/* Returns true if two operations with the same revision can refer to the same write. */
static bool same_write(const struct lin_operation *a, const struct lin_operation *b)
{
    if (a->key != b->key) {
        return false;
    }
    if (a->kind == LIN_DELETE || b->kind == LIN_DELETE) {
        return false;
    }
    return a->value == b->value && (a->kind == LIN_GET || b->kind == LIN_GET);
}

static void report_violation(struct lin_report *report, const char *what,
                             const struct lin_operation *a, const struct lin_operation *b)
{
    report->result = LIN_VIOLATED;
    report->key = b->key;
    append_text(report, "%s (keys %" PRIu64 " and %" PRIu64 "):\n", what, a->key, b->key);
    append_operation(report, a);
    append_operation(report, b);
}

/*
 * Checks that each revision belongs to one write, and that revisions follow the real-time order of
 * writes. `sorted` holds the operations that have a revision, sorted by revision.
 */
static void check_revisions(const struct lin_operation *const *sorted, size_t count,
                            struct lin_report *report)
{
    /*
     * Among the writes with a lower revision than the one being checked, the write with the latest
     * invocation time.
     */
    const struct lin_operation *latest = NULL;
    size_t next;

    for (size_t i = 0; i < count; i = next) {
        /* Of the operations that have the revision being checked, this one returned first. */
        const struct lin_operation *seen = sorted[i];
        const struct lin_operation *write = NULL;

        for (next = i; next < count && sorted[next]->revision == sorted[i]->revision; next++) {
            if (next > i && !same_write(sorted[i], sorted[next])) {
                report_violation(report, "one revision for two writes", sorted[i], sorted[next]);
                return;
            }
            if (sorted[next]->kind != LIN_GET) {
                write = sorted[next];
            }
            if (sorted[next]->returned < seen->returned) {
                seen = sorted[next];
            }
        }
        if (latest != NULL && seen->returned < latest->invoked) {
            report_violation(report, "a later write has a smaller revision", seen, latest);
            return;
        }
        if (write != NULL && (latest == NULL || write->invoked > latest->invoked)) {
            latest = write;
        }
    }
}

static int check_all_revisions(const struct lin_operation *operations, size_t count,
                               struct lin_report *report)
{
    const struct lin_operation **sorted = malloc((count + 1) * sizeof(*sorted));
    size_t kept = 0;

    if (sorted == NULL) {
        return MS_ENOMEM;
    }
    for (size_t i = 0; i < count; i++) {
        if (has_revision(&operations[i])) {
            sorted[kept++] = &operations[i];
        }
    }
    qsort(sorted, kept, sizeof(*sorted), by_revision);
    check_revisions(sorted, kept, report);
    free(sorted);
    return MS_OK;
}

/* ---- explanations ---------------------------------------------------------------------------- */

/* State for shrinking one key's non-linearizable history to a small counterexample. */
struct shrink {
    struct lin_operation *operations;
    size_t count;
    struct lin_operation *attempt;
    uint64_t steps;
};

/* Returns true if the first `count` operations of shrink->attempt are provably not linearizable. */
static bool still_violated(struct shrink *shrink, size_t count)
{
    const struct lin_limits limits = {.states_max = SHRINK_STATES, .steps_max = SHRINK_STEPS};
    enum lin_result result = LIN_UNDECIDED;

    if (shrink->steps > SHRINK_STEPS_TOTAL) {
        return false;
    }
    return lin_search(shrink->attempt, count, &limits, &result, &shrink->steps) == MS_OK &&
           result == LIN_VIOLATED;
}

static void accept(struct shrink *shrink, size_t count)
{
    memcpy(shrink->operations, shrink->attempt, count * sizeof(*shrink->attempt));
    shrink->count = count;
}

/*
 * Returns true if the operation changed nothing. Only such operations can be removed when a
 * counterexample is shrunk. Removing a write would create a false violation if another operation
 * read its value.
 */
static bool is_read_only(const struct lin_operation *operation)
{
    return operation->kind == LIN_GET || operation->outcome == LIN_REJECTED ||
           operation->outcome == LIN_ABSENT;
}

/*
 * Copies the operations that had been invoked by the time `instant` into shrink->attempt, and
 * returns their number. In the copy, operations that had not returned by then have no response.
 */
static size_t history_at(const struct shrink *shrink, uint64_t instant)
{
    size_t count = 0;

    for (size_t i = 0; i < shrink->count; i++) {
        struct lin_operation operation = shrink->operations[i];

        if (operation.invoked > instant) {
            continue;
        }
        if (operation.outcome != LIN_UNKNOWN && operation.returned > instant) {
            operation.outcome = LIN_UNKNOWN;
        }
        shrink->attempt[count++] = operation;
    }
    return count;
}

static int by_number(const void *a, const void *b)
{
    return order_of(*(const uint64_t *)a, *(const uint64_t *)b);
}

/*
 * Finds the first response that makes the history non-linearizable, and drops everything after it.
 */
static void shrink_end(struct shrink *shrink)
{
    uint64_t *returns = malloc((shrink->count + 1) * sizeof(*returns));
    size_t low = 0;
    size_t high = 0;
    size_t count;

    if (returns == NULL) {
        /*
         * Give up this attempt to shrink the counterexample. The only consequence is a longer
         * explanation.
         */
        return;
    }
    for (size_t i = 0; i < shrink->count; i++) {
        if (shrink->operations[i].outcome != LIN_UNKNOWN) {
            returns[high++] = shrink->operations[i].returned;
        }
    }
    qsort(returns, high, sizeof(*returns), by_number);
    while (low + 1 < high) {
        /*
         * Invariant: the history is not linearizable when it is cut off after its first `high`
         * responses.
         */
        size_t middle = low + (high - low) / 2;

        if (still_violated(shrink, history_at(shrink, returns[middle - 1]))) {
            high = middle;
        } else {
            low = middle;
        }
    }
    if (high > 0) {
        count = history_at(shrink, returns[high - 1]);
        if (still_violated(shrink, count)) {
            accept(shrink, count);
        }
    }
    free(returns);
}

/*
 * Copies the history, and makes `count` of its operations less constraining, starting at index
 * `first`. A read-only operation is removed. A write is treated as if it got no response, and its
 * revision is dropped unless keep_revisions is set. Returns the copy's length.
 */
static size_t weaken(const struct shrink *shrink, size_t first, size_t count, bool keep_revisions)
{
    size_t kept = 0;

    for (size_t i = 0; i < shrink->count; i++) {
        struct lin_operation operation = shrink->operations[i];

        if (i >= first && i < first + count) {
            if (is_read_only(&operation)) {
                continue;
            }
            operation.outcome = LIN_UNKNOWN;
            operation.revision = keep_revisions ? operation.revision : 0;
        }
        shrink->attempt[kept++] = operation;
    }
    return kept;
}

static bool any_response(const struct shrink *shrink, size_t first, size_t count)
{
    for (size_t i = first; i < first + count && i < shrink->count; i++) {
        if (shrink->operations[i].outcome != LIN_UNKNOWN) {
            return true;
        }
    }
    return false;
}

/*
 * Shrinks the counterexample by dropping the responses that the linearizability violation does not
 * depend on. Tries to drop many consecutive responses at once, and then fewer and fewer.
 */
static void shrink_responses(struct shrink *shrink)
{
    for (size_t run = shrink->count / 2 + 1; run > 0; run /= 2) {
        size_t first = 0;

        while (first < shrink->count) {
            size_t kept;
            size_t before = shrink->count;

            if (!any_response(shrink, first, run)) {
                first += run;
                continue;
            }
            kept = weaken(shrink, first, run, false);
            if (still_violated(shrink, kept) ||
                /*
                 * The first check dropped the revisions of the writes. That allows more possible
                 * orders, so the check might have reached its search limit without a result. Try
                 * again, this time keeping the revisions.
                 */
                still_violated(shrink, weaken(shrink, first, run, true))) {
                accept(shrink, kept);
                first += run - (before - kept);
            } else {
                first += run;
            }
        }
    }
}

/*
 * Returns true if a GET returned the value written by `operation`, which is a write that got no
 * response. The report of a linearizability violation must list such a write.
 */
static bool is_shown(const struct shrink *shrink, const struct lin_operation *operation)
{
    for (size_t i = 0; i < shrink->count; i++) {
        const struct lin_operation *other = &shrink->operations[i];

        if (operation->kind == LIN_PUT && other->kind == LIN_GET && other->outcome == LIN_DONE &&
            other->value == operation->value) {
            return true;
        }
    }
    return false;
}

static void explain(struct lin_report *report, struct shrink *shrink)
{
    size_t total = shrink->count;
    size_t before;
    size_t lines = 0;
    size_t hidden = 0;

    shrink_end(shrink);
    do { /* Repeat the shrinking, because each removal can make further removals possible. */
        before = shrink->count;
        shrink_responses(shrink);
    } while (shrink->count < before);
    append_text(report,
                "key %" PRIu64 ": no order of its %zu operations explains these responses:\n",
                report->key, total);
    for (size_t i = 0; i < shrink->count; i++) {
        const struct lin_operation *operation = &shrink->operations[i];

        if (operation->outcome == LIN_UNKNOWN && !is_shown(shrink, operation)) {
            hidden += operation->kind != LIN_GET;
        } else if (lines < LINES_MAX) {
            append_operation(report, operation);
            lines++;
        } else {
            lines++;
        }
    }
    if (lines > LINES_MAX) {
        append_text(report, "  ... and %zu more\n", lines - LINES_MAX);
    }
    if (hidden > 0) {
        append_text(report, "  (%zu more writes with unknown outcome are not shown)\n", hidden);
    }
}

/* ---- all keys -------------------------------------------------------------------------------- */

static int check_key(const struct lin_operation *operations, size_t count,
                     const struct lin_limits *limits, struct lin_report *report)
{
    enum lin_result result = LIN_UNDECIDED;
    struct shrink shrink = {.count = count};
    int rc = lin_search(operations, count, limits, &result, &report->steps);

    if (rc != MS_OK || result == LIN_OK) {
        return rc;
    }
    if (result == LIN_UNDECIDED) {
        if (report->result == LIN_OK) {
            report->result = LIN_UNDECIDED;
            report->key = operations[0].key;
            append_text(report, "key %" PRIu64 ": gave up on its %zu operations\n", report->key,
                        count);
        }
        return MS_OK;
    }
    report->result = LIN_VIOLATED;
    report->key = operations[0].key;
    report->text[0] = '\0';
    shrink.operations = malloc(count * sizeof(*shrink.operations));
    shrink.attempt = malloc(count * sizeof(*shrink.attempt));
    if (shrink.operations == NULL || shrink.attempt == NULL) {
        rc = MS_ENOMEM;
    } else {
        memcpy(shrink.operations, operations, count * sizeof(*operations));
        explain(report, &shrink);
    }
    free(shrink.operations);
    free(shrink.attempt);
    return rc;
}

static int check_keys(const struct lin_operation *sorted, size_t count,
                      const struct lin_limits *limits, struct lin_report *report)
{
    size_t next;
    int rc = MS_OK;

    for (size_t i = 0; i < count && rc == MS_OK && report->result != LIN_VIOLATED; i = next) {
        next = i;
        while (next < count && sorted[next].key == sorted[i].key) {
            next++;
        }
        report->keys++;
        rc = check_key(&sorted[i], next - i, limits, report);
    }
    return rc;
}

int linearizability_check(const struct lin_operation *operations, size_t count,
                          const struct lin_limits *limits, struct lin_report *report)
{
    struct lin_limits bounds = limits != NULL ? *limits : (struct lin_limits){0};
    struct lin_operation *sorted;
    int rc;

    report->result = LIN_OK;
    report->key = 0;
    report->keys = 0;
    report->steps = 0;
    report->text[0] = '\0';
    bounds.states_max = bounds.states_max != 0 ? bounds.states_max : STATES_DEFAULT;
    bounds.steps_max = bounds.steps_max != 0 ? bounds.steps_max : STEPS_DEFAULT;
    for (size_t i = 0; i < count; i++) {
        if (!is_valid(&operations[i])) {
            append_text(report, "operation %zu is invalid:\n", i);
            append_operation(report, &operations[i]);
            return MS_EINVAL;
        }
    }
    sorted = malloc((count + 1) * sizeof(*sorted));
    if (sorted == NULL) {
        return MS_ENOMEM;
    }
    if (count > 0) {
        memcpy(sorted, operations, count * sizeof(*sorted));
        qsort(sorted, count, sizeof(*sorted), by_key);
    }
    /*
     * Run the per-key checks first, because they explain a violation better than the global
     * revision check does.
     */
    rc = check_keys(sorted, count, &bounds, report);
    if (rc == MS_OK && report->result != LIN_VIOLATED) {
        rc = check_all_revisions(sorted, count, report);
    }
    free(sorted);
    return rc;
}
