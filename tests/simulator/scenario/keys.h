/*
 * Writes and reads of the model's keys. Their responses go to the model, and their revisions must
 * follow every revision that was seen before they were sent. Together, that is linearizability.
 *
 * The functions run in the loop of async.h.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_KEYS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_KEYS_H

#include <stdint.h>

/* Seeds the choices. */
void keys_init(uint64_t random);

/*
 * Sends a put, a deletion or a transaction. `reader` gets a read at the same time, and another
 * right after the acknowledgment, as may a second member.
 */
void keys_write(int host, int reader);

/* Sends a transaction whose large values make a page of the history end within a revision. */
void keys_write_large(int host);

/* Sends a linearizable, serializable or historical read. */
void keys_read(int host);

/* Prints what was checked. */
void keys_finish(void);

#endif
