/*
 * layer_private: what the files that make up the layer share. All of it belongs to the lock.
 *
 * A definition of libc's has no context pointer: what it needs has to be a variable of the program.
 */
#ifndef METASTORE_TESTS_FAULTS_LAYER_PRIVATE_H
#define METASTORE_TESTS_FAULTS_LAYER_PRIVATE_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>

#include "tests/faults/journal.h"

extern struct journal *layer_journal; /* NULL: off */
extern pthread_mutex_t layer_lock;

/* Where a name lies: the number of its directory, and the last part of it. */
struct layer_location {
    uint32_t dir;
    const char *name;
};

/* False: what the path names is not watched. */
bool layer_locate(int dir_fd, const char *path, struct layer_location *out);

/* True if this call is to fail; errno is set. */
bool layer_should_fail(enum call call);

/* A new operation in the journal; before it the process may end. */
struct op *layer_record(enum op_kind kind, const void *data, size_t len_bytes);

/* Of an operation on names; other may be NULL. */
void layer_set_names(struct op *op, const struct layer_location *place, const char *other);

#endif
