/*
 * Runs a workload in a child process, and uses another child process to check the files that the
 * workload left behind. Threads and libraries thus start fresh each time, and the effects of a
 * fault end with the process.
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
 * root must be place->data. `image` is a model of the disk at the start of the journal (see
 * image.h). The child uses it to determine what a file contains after a failed fsync.
 */
enum child_exit child_run(const struct workload *workload, const struct place *place,
                          struct journal *journal, struct image *image);

/*
 * Runs the workload's check function in a child process. The function recovers the workload's files
 * and determines which step the workload had reached. That step must lie between the last
 * acknowledged step (`acked`) and the last started step (`tried`). Returns false on failure, with
 * the reason in journal->result.text.
 */
bool child_check(const struct workload *workload, const struct place *place,
                 struct journal *journal, uint64_t acked, uint64_t tried);

#endif
