/*
 * State and helpers shared by the source files of the fault injection layer. layer_lock protects
 * all the state.
 *
 * The state is global because libc's functions take no context pointer.
 */
#ifndef METASTORE_TESTS_FAULTS_LAYER_PRIVATE_H
#define METASTORE_TESTS_FAULTS_LAYER_PRIVATE_H

#include <pthread.h>
#include <stddef.h>

#include "tests/faults/journal.h"

/*
 * The journal in which file operations are recorded, or NULL while the fault injection layer is
 * inactive.
 */
extern struct journal *layer_journal;
extern pthread_mutex_t layer_lock;

/*
 * A path, split into the number that identifies its parent directory and the path's last component.
 */
struct layer_location {
    uint32_t dir;
    const char *name;
};

/*
 * Splits a path into its parent directory and its last component. Returns false if the path is
 * outside journal->root.
 */
bool layer_locate(int dir_fd, const char *path, struct layer_location *out);

/*
 * Counts an intercepted call of the given kind. If the injected fault should make this call fail,
 * sets errno and returns true.
 */
bool layer_should_fail(enum call call);

/* Returns how many bytes a read should request. Returns 0 and sets errno if it should fail. */
size_t layer_allowed_read_bytes(int fd, size_t len_bytes);

/*
 * Appends a file operation to the journal. If a simulated SIGKILL is due, exits the process
 * instead.
 */
struct op *layer_record(enum op_kind kind, const void *data, size_t len_bytes);

/*
 * Stores the directory and the names in the record of a directory operation. The `other` argument
 * may be NULL.
 */
void layer_set_names(struct op *op, const struct layer_location *place, const char *other);

#endif
