/*
 * Runs a workload in a child process. The check of the files that a workload left behind also runs
 * in a child process. Threads and libraries then start fresh each time, and the effects of a fault
 * end with the process.
 */
#ifndef METASTORE_TESTS_FAULTS_CHILD_H
#define METASTORE_TESTS_FAULTS_CHILD_H

#include "tests/faults/image.h"
#include "tests/faults/journal.h"
#include "tests/faults/workload.h"

enum child_exit {
    CHILD_FINISHED, /* The child finished, and journal->result is valid. */
    CHILD_KILLED,   /* The injected fault killed the child. */
    CHILD_HUNG,     /* The child exceeded its time limit and was killed. */
    CHILD_CRASHED,  /* The child died, and journal->result.text describes how. */
};

/*
 * Runs the workload in a child process that records its file operations in `journal`. The journal's
 * root must be place->data. `image` must model the disk as it was when the journal began (see
 * image.h). After a failed fsync, the child takes a file's real content from that model.
 */
enum child_exit child_run(const struct workload *workload, const struct place *place,
                          struct journal *journal, struct image *image);

/*
 * Runs the workload's check function in a child process. That function recovers the workload's
 * files and determines which workload step they correspond to. That step must be between `acked`,
 * the last acknowledged step, and `tried`, the last started step. Returns false on failure, with
 * the reason in journal->result.text.
 */
bool child_check(const struct workload *workload, const struct place *place,
                 struct journal *journal, uint64_t acked, uint64_t tried);

#endif
