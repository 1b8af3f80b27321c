/*
 * Faults and checks that work on the files in a data directory.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_DISK_FILES_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_DISK_FILES_H

#include "tests/simulator/scenario/step.h"

/*
 * Corrupts one file of a member, and waits until the member serves again. A corruption can stay
 * unnoticed for long, so a run corrupts only a minority of the members, and each only once.
 */
bool disk_files_corrupt(struct step *step);

/* Returns true if the cluster can afford to lose the data of this voter, after earlier corruption.
 */
bool disk_files_may_lose(int host);

/* Returns true if these voters have enough intact data to be the only ones. */
bool disk_files_may_keep_only(unsigned hosts);

/*
 * Changes a value in the memory of a follower, and waits until the follower has repaired itself.
 * Replaces the follower if another voter's snapshot leaves no clear majority.
 */
bool disk_files_diverge(struct step *step);

/* Returns true if a member could serve that value at some time after since_ms (task_now_ms()). */
bool disk_files_was_diverged(uint64_t since_ms);

/* Notes that members have lost their disks or are being taken away, or that this is over. */
void disk_files_set_lost(unsigned hosts, bool is_lost);

/* Returns the set of hosts that have not served since their corruption or loss. */
unsigned disk_files_unrepaired(void);

/* Runs a copy of a member's data directory at another address, where clients also use it. */
bool disk_files_clone(struct step *step);

/* Returns the number of files of a host's node whose paths match a shell pattern. */
unsigned disk_files_count(int host, const char *pattern);

#endif
