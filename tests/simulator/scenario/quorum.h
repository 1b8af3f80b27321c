/*
 * Checks that no change of the membership costs a working quorum, or creates a second cluster.
 *
 * A quorum *works* if the cluster accepts a write, and has a majority of voters that the scenario
 * knows to be intact and connected. All faults must be steady, and old enough to be noticed. Until
 * the next fault begins, only the cluster's own promotions, removals and releases can end that.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_QUORUM_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_QUORUM_H

/* Starts to watch the quorum. The cluster must serve. */
void quorum_start(void);

/* Checks in the background that the empty node on a host never serves without the data. */
void quorum_watch_new_node(int host);

/* Call it when a drained node has exited, because the next probe can no longer see that drain. */
void quorum_note_drained(void);

/* Sends one write to a host, and returns true if it is acknowledged within a second. */
bool quorum_accepts_write(int host);

#endif
