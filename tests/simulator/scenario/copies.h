/*
 * Procedures that copy the cluster to a separate node, and check the data there.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_COPIES_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_COPIES_H

#include "tests/simulator/scenario/step.h"

/* Waits until a separate node, which has just started, serves. */
void copies_await_election(int host);

/* Waits until HOST_RESTORED is free, and starts an empty node there with additional options. */
void copies_start_spare(const char *options);

/* Erases that node, and frees its host. */
void copies_erase_spare(void);

/* Restores the newest state in the backup directory, or a revision in its archive. */
bool copies_restore_backup(struct step *step);

/* Restores the result of etcd's Snapshot call. */
bool copies_restore_etcd_snapshot(struct step *step);

/* Restores a member's local backup, or checks and restores or salvages its data directory. */
bool copies_restore_member(struct step *step);

/* Mirrors the cluster to a standby, kills and resumes the mirror, and promotes the standby. */
bool copies_promote_standby(struct step *step);

#endif
