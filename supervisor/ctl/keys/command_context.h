/*
 * task: one run of a command for data, from its arguments to its exit status.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_COMMAND_CONTEXT_H
#define METASTORE_SUPERVISOR_CTL_KEYS_COMMAND_CONTEXT_H

#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/keys/output.h"
#include "supervisor/ctl/cli/arguments.h"
#include "supervisor/ctl/cli/progress.h"

/* Of a value, a transaction, or one line of an import: more than any node takes. */
#define COMMAND_INPUT_BYTES_MAX ((size_t)128 << 20)

struct command_context {
    const struct arguments *arguments;
    struct client client;
    struct output output;
    struct progress progress;
    int exit_status; /* counts if the command returns MS_OK: that of a program which it ran */
};

/* A command. Its status decides the exit status (exits.h); err is never NULL. */
typedef int data_command_fn(struct command_context *ctx, struct ms_err *err);

/* Runs it, prints its error, and returns the exit status. */
int command_context_run(data_command_fn *command, const struct arguments *arguments);

/* The first operand as a request, with --prefix, --revision and --local. */
json_t *command_context_range(const struct command_context *ctx, bool is_prefix);

/* Reads standard input to its end into *input, which is the caller's also after an error. */
int command_context_read_input(struct buffer *input, struct ms_err *err);

/* A lease's id from the command line. MS_EUSAGE. */
int command_context_parse_lease(const char *text, uint64_t *out, struct ms_err *err);

/*
 * Carries out one operation of a transaction, which it takes, if --if-revision or --if-absent hold
 * of the first operand. MS_EBUSY if not; else as client_call. *answer is the caller's in any case.
 */
int command_context_write(struct command_context *ctx, json_t *operation, json_t **response, struct ms_err *err);

#endif
