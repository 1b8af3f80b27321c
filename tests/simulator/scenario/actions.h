/*
 * The single actions of an operator, of which the steps in membership.h consist.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_ACTIONS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_ACTIONS_H

#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/step.h"

/* The symptoms of a node that leaves. */
#define ACTIONS_LEAVING \
    (SYMPTOM_ELECTION | SYMPTOM_LOST_LEASE | SYMPTOM_UNHEALTHY | SYMPTOM_EXIT | SYMPTOM_DEATH)

/* Sets step->spare to an unused machine. Returns false if there is none. */
bool actions_choose_spare(struct step *step);

/* Runs a `member` command, through the admin socket of a voter or through the API. */
void actions_change(struct step *step, const char *verb, uint64_t id, const char *rest);

/* Runs --resize-cluster, and returns true if it succeeds. */
bool actions_resize_by_command(unsigned hosts);

/* Returns the symptoms that a joining node may show. */
unsigned actions_joiner_symptoms(void);

/* Starts an empty node with the options for member `id`, which only --id needs. */
void actions_start_new_node(struct step *step, int host, uint64_t id, unsigned listed);

/* Erases a member's data without warning. */
void actions_lose_volume(int host);

/* From now on, no check relies on these voters, and their nodes may end. */
void actions_begin_leaving(unsigned hosts);

/* Ends what actions_begin_leaving() has begun. */
void actions_end_leaving(unsigned hosts);

/* Erases the data of nodes that have left. */
void actions_erase(unsigned hosts);

#endif
