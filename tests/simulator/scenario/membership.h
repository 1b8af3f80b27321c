/*
 * The procedures that change the members, as the guides describe them for each kind of membership.
 * Each ends only when the voters are the declared ones.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_MEMBERSHIP_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_MEMBERSHIP_H

#include "tests/simulator/scenario/step.h"

/* Adds a voter on an unused machine. */
bool membership_add(struct step *step);

/* Removes a voter, checks that its node stays out, and erases its machine. */
bool membership_remove(struct step *step);

/* Does both. */
bool membership_remove_and_add(struct step *step);

/* Adds a member, and removes the same one, whose options still say that it joins. */
bool membership_add_and_remove(struct step *step);

/* Declares any other size. Surplus nodes may be killed, and another may lose its volume. */
bool membership_resize(struct step *step);

/* Runs `member replace` on a running or a lost member, with a new peer URL or the same one. */
bool membership_replace(struct step *step);

/* Erases a voter's machine, and replaces its member with a new one there. */
void membership_replace_volume(struct step *step);

/* The same, if the cluster can afford it. */
bool membership_lose_volume(struct step *step);

/* Gives some or all of the voters new peer URLs. */
bool membership_readdress(struct step *step);

/* Sends SIGTERM to a voter, waits until it exits, and starts it again. */
bool membership_drain(struct step *step);

/* Drains one of three nodes while another replaces its lost volume. */
bool membership_drain_and_replace(struct step *step);

/* With a list file, stops the nodes for good, one after another. Checks that each drain ends. */
void membership_stop_all(void);

/* Waits for the end of a node that HOLD_STOPPED holds, or briefly if the quorum always needs it. */
void membership_await_exit(struct step *step, int host);

#endif
