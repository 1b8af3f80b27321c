/*
 * The committed membership, by host.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_ROSTER_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_ROSTER_H

#include "tests/simulator/scenario/config.h"

struct client;

struct roster {
    unsigned voters; /* Sets of hosts. One host can have a member and its successor. */
    unsigned learners;
    unsigned moved; /* The hosts whose members have an outdated peer URL. */
    int voter_count;
    uint64_t ids[HOSTS]; /* Of the learner on each host, or else of the voter, or 0. */
};

/* Reads the membership with a root client. Returns false if the cluster does not respond. */
bool roster_read(struct client *client, struct roster *out);

/* Asks one host once. Returns an empty roster if it does not respond. */
struct roster roster_ask(int host);

/* Waits without a time limit until the cluster tells its membership. */
struct roster roster_get(void);

/* Returns true if each of the hosts has one voter at its peer URL, and there is no other voter. */
bool roster_equals(struct roster roster, unsigned hosts);

#endif
