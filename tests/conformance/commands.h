/*
 * Argument helpers for the commands of interaction scripts.
 *
 * On an invalid argument, these functions abort the script with world_break() and return false or
 * NULL.
 */
#ifndef METASTORE_TESTS_CONFORMANCE_COMMANDS_H
#define METASTORE_TESTS_CONFORMANCE_COMMANDS_H

#include "tests/conformance/script.h"
#include "tests/conformance/world.h"

#define COMMAND_ELECTION_TICKS  3
#define COMMAND_HEARTBEAT_TICKS 1

/*
 * Parses a command's positional argument as a number. `at` is the zero-based position of the
 * argument.
 */
bool command_number_at(struct world *world, const struct script_step *step, size_t at,
                       uint64_t *number);
/* Returns the node whose id is the argument at position `at`. */
struct world_node *command_node_at(struct world *world, const struct script_step *step, size_t at);
/* Parses the argument key=N as a number. */
bool command_number_of(struct world *world, const struct script_step *step, const char *key,
                       uint64_t *number);
/*
 * Handles a status returned by the Raft core. If a proposal was dropped, that error becomes the
 * command's output. Any other error aborts the script.
 */
void command_check(struct world *world, int rc);

/* Runs the command "add-nodes N [voters=(...)] [learners=(...)] [index=I] [options]". */
void command_add_nodes(struct world *world, const struct script_step *step);

#endif
