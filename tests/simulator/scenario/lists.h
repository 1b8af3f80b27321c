/*
 * The members that the operator declares with --auto-membership, and the way of that list to the
 * machines.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_LISTS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_LISTS_H

#include <stdint.h>

/*
 * Declares a set of hosts. A list file reaches each member late, and an unlisted one perhaps never.
 * A list in a flag takes effect at the next start. `random` may be NULL if there is no member yet.
 */
void lists_declare(unsigned hosts, uint64_t *random);

/* Writes the declaration to a host's list file now. */
void lists_deliver(int host);

/* Returns true if all declared hosts have had the time to read the declaration. */
bool lists_have_arrived(void);

/* Returns the set of hosts that a host's file declares. */
unsigned lists_on(int host);

#endif
