/*
 * The three kinds of conformance scripts: interaction, quorum and confchange. Each kind has its own
 * commands.
 */
#ifndef METASTORE_TESTS_CONFORMANCE_KINDS_H
#define METASTORE_TESTS_CONFORMANCE_KINDS_H

#include "tests/conformance/buffer.h"
#include "tests/conformance/script.h"

#define KIND_ERROR_BYTES 320

struct raft_change; /* Defined in raftd/core/raft.h. */

struct kind {
    /*
     * Name of this kind of script, which is also the name of the directory that holds such scripts.
     */
    const char *name;
    /*
     * A script that starts with one of these commands is of this kind. The list is NULL-terminated,
     * and is empty for the default kind.
     */
    const char *const *commands;
    void *(*create)(uint64_t seed);
    void (*destroy)(void *state);
    /*
     * Runs one script step (a command with its input) and appends the output to `out`. If the step
     * is invalid or the Raft core fails unexpectedly, returns MS_EINVAL and writes a message to
     * `error`, a buffer of KIND_ERROR_BYTES.
     */
    int (*run)(void *state, const struct script_step *step, struct buffer *out, char *error);
};

extern const struct kind kind_interaction;
extern const struct kind kind_quorum;
extern const struct kind kind_confchange;

/*
 * Parses a decimal number. On failure, returns false and writes the message that Go would produce
 * to `error`, a buffer of KIND_ERROR_BYTES.
 */
bool kind_parse_number(const char *text, uint64_t *number, char *error);

/*
 * Parses a list of configuration changes such as "v1 l2 r3 u4", and stores the number of changes in
 * *count. On failure, returns false and writes a message to `error`, a buffer of KIND_ERROR_BYTES.
 */
bool kind_parse_changes(const char *text, struct raft_change *changes, size_t max, size_t *count,
                        char *error);

#endif
