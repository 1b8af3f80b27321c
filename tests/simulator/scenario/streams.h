/*
 * Many watches of the model's keys on one gRPC stream for each member. They replay the history,
 * start at the present or in the future, have filters, and ask for previous values and progress.
 *
 * Events must be in order and unique. Each event and each progress notification also tells the
 * model that the watch has missed nothing before it. The functions run in the loop of async.h.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_STREAMS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_STREAMS_H

#include <stdint.h>

/* Creates some watches on the host at once, and perhaps requests progress right behind them. */
void streams_add(int host, unsigned count, uint64_t *random);

/*
 * Creates enough watches of all keys that the large values after a revision exceed what a member
 * queues for a stream. Some watches must then wait for the client, while the writes go on.
 */
void streams_flood(int host, int64_t revision, uint64_t *random);

/* Creates a watch on the host, cancels one, or requests progress. */
void streams_act(int host, uint64_t *random);

/* Requests progress on all streams. */
void streams_request_progress(void);

/* Cancels most watches. The others stay through the faults that follow. */
void streams_thin_out(uint64_t *random);

/* Returns true if every watch has delivered a revision, or reported progress up to it. */
bool streams_have_reached(int64_t revision);

/* Prints what the watches have done. */
void streams_finish(void);

#endif
