/*
 * What the clients know about the history of a few keys.
 *
 * Each response of a write, a read or a watch reveals a part of that history, and the run fails as
 * soon as two parts contradict each other. No witness is the reference, so the check needs neither
 * the outcome of every write nor a watch that never falls behind a compaction.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_MODEL_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_MODEL_H

#include <stdint.h>

#include "common/v3/messages.h"

/*
 * Keys are numbered in their order. Those from MODEL_SMALL_KEYS on have large values, and names
 * that keep them from the other clients' watches. Those need a small key in each revision.
 */
enum {
    MODEL_SMALL_KEYS = 6,
    MODEL_KEYS = 8
};

/* A set of changes is a bit mask. */
enum model_change {
    MODEL_UNCHANGED = 1,
    MODEL_PUT = 2,
    MODEL_DELETE = 4
};

/* The keys from `first` to before `end`. */
struct model_range {
    unsigned first;
    unsigned end;
};

/* The kind of response that reveals something, as a static string, and who has sent it. */
struct model_witness {
    const char *what;
    int host;
};

/* Returns the name of a key. */
struct ms_bytes model_key(unsigned key);

/* Returns the number of a key in a response. Fails the run if it is outside the range. */
unsigned model_find(struct ms_bytes name, struct model_range range, struct model_witness witness);

/* Draws a single key or several, all below `end`. */
struct model_range model_draw_range(unsigned end, uint64_t *random);

/* Returns the `range_end` of a request for the range. */
struct ms_bytes model_range_end(struct model_range range);

/* Returns a number for a write, which must then take effect in at most one revision. */
uint64_t model_new_write(void);

/* Returns the value that a write gives to a key. It is valid until a call for another write. */
struct ms_bytes model_value(uint64_t write, unsigned key);

/* Returns the highest revision that any response has had. */
int64_t model_revision(void);

/* Records that the cluster has reached a revision. */
void model_see_revision(int64_t revision);

/* Records that a write has been rejected, so that no key may ever have its value. */
void model_see_rejection(uint64_t write);

/* Records that each revision from `first` to `last` has done one of `changes` to the key. */
void model_see_changes(unsigned key, int64_t first, int64_t last, unsigned changes,
                       struct model_witness witness);

/* Records the state of a key at a revision. `kv` is NULL if the key does not exist. */
void model_see_state(unsigned key, int64_t revision, const struct v3_key_value *kv,
                     struct model_witness witness);

/* Records the set of keys that a lease has at a revision, as a bit mask. */
void model_see_lease(int64_t lease, int64_t revision, unsigned keys, struct model_witness witness);

/* Checks what follows only from several records, such as the state of an unchanged key. */
void model_check(void);

#endif
