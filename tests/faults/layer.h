/*
 * layer: the file calls of libc, as this program and every library in it see them.
 *
 * The definitions in layer.c come before those of libc, also for libraries that are loaded later,
 * so the code under test is what is shipped. Outside the directory that is watched, and before
 * layer_start, a call is passed on unchanged. A child process starts it for itself.
 */
#ifndef METASTORE_TESTS_FAULTS_LAYER_H
#define METASTORE_TESTS_FAULTS_LAYER_H

#include "tests/faults/image.h"
#include "tests/faults/journal.h"

/* Exit status of a process that a fault ended as SIGKILL would. */
#define LAYER_KILLED 99

/*
 * From now on calls below journal->root are noted there, and fail as journal->fault says. image is
 * one of the journal's beginning: from it comes what a file really holds whose sync failed.
 */
void layer_start(struct journal *journal, struct image *image);

/* Files are left alone again; memory, too. */
void layer_stop(void);

/* The process begins a step, and says that it is done: what a reopening must have. */
void layer_try(uint64_t step);
void layer_ack(uint64_t step);

/* For heap.c: whether this allocation fails. */
bool layer_should_fail_alloc(void);

/* Whether a call of this run has failed so that trying it again is not enough. */
bool layer_has_failed(void);

#endif
