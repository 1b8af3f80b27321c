/*
 * Interposes on libc's file functions to record operations and inject faults.
 *
 * The definitions in layer.c take precedence over those of libc, even for libraries loaded later,
 * so the code under test needs no changes. Calls on files outside the watched directory
 * (journal->root), and calls before layer_start(), are forwarded to libc unchanged. Each child
 * process calls layer_start() itself.
 */
#ifndef METASTORE_TESTS_FAULTS_LAYER_H
#define METASTORE_TESTS_FAULTS_LAYER_H

#include "tests/faults/image.h"
#include "tests/faults/journal.h"

/* Exit status of a process that exits because an injected fault simulates SIGKILL. */
#define LAYER_KILLED 99

/*
 * Starts recording the file operations under the directory journal->root, and starts injecting
 * journal->fault. `image` is a model of the disk at the start of the journal. It is used to
 * determine what a file contains after a failed fsync.
 */
void layer_start(struct journal *journal, struct image *image);

/* Stops recording and stops injecting file and allocation faults. */
void layer_stop(void);

/* Records in the journal that the workload is starting the given step of its script. */
void layer_try(uint64_t step);

/*
 * Records in the journal that the workload has completed the given step of its script. The effects
 * of that step must survive any later failure.
 */
void layer_ack(uint64_t step);

/* Returns true if the current allocation should fail. Called by heap.c. */
bool layer_should_fail_alloc(void);

/*
 * Returns true if this run has injected a real error, as opposed to EINTR or a short read or write.
 */
bool layer_has_failed(void);

#endif
