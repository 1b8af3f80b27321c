/*
 * child: runs a workload, or the judgement of what it left, in a process of its own: threads and
 * libraries start anew each time, and what a fault does to a process ends with it.
 */
#ifndef METASTORE_TESTS_FAULTS_CHILD_H
#define METASTORE_TESTS_FAULTS_CHILD_H

#include "tests/faults/image.h"
#include "tests/faults/journal.h"
#include "tests/faults/workload.h"

enum child_exit {
    CHILD_FINISHED,   /* it came to its end: journal->verdict */
    CHILD_KILLED,  /* as the fault ordered */
    CHILD_HUNG,    /* and was ended for that */
    CHILD_CRASHED, /* verdict.text says how */
};

/*
 * Runs the workload with the journal, whose root is place->data. image is the one of the journal's
 * beginning; the child reads files anew with it.
 */
enum child_exit child_run(const struct workload *workload, const struct place *place,
                         struct journal *journal, struct image *image);

/* The workload's check. False: journal->verdict.text tells what is wrong. */
bool child_check(const struct workload *workload, const struct place *place,
                 struct journal *journal, uint64_t acked, uint64_t tried);

#endif
