/*
 * Execution context of a data command (a command that uses the etcd API). This module sets up the
 * client and the output, runs the command, and maps its result to an exit status.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_COMMAND_CONTEXT_H
#define METASTORE_SUPERVISOR_CTL_KEYS_COMMAND_CONTEXT_H

#include "supervisor/ctl/cli/arguments.h"
#include "supervisor/ctl/cli/progress.h"
#include "supervisor/ctl/client/buffer.h"
#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/client/query.h"
#include "supervisor/ctl/keys/output.h"

/*
 * Size limit for a value, a transaction or one line of an import. The limit is higher than the
 * request size limit of any node.
 */
#define COMMAND_INPUT_BYTES_MAX ((size_t)128 << 20)

struct command_context {
    const struct arguments *arguments;
    struct client client;
    struct output output;
    struct progress progress;
    /*
     * Exit status to use if the command returns MS_OK. A command that runs a child program can
     * store that program's exit status here.
     */
    int exit_status;
};

/*
 * Handler of a data command (a command that uses the etcd API). The handler's return code
 * determines the exit status (see exits.h). err is never NULL.
 */
typedef int data_command_fn(struct command_context *ctx, struct ms_err *err);

/* Runs command, prints any error, and returns the exit status. */
int command_context_run(data_command_fn *command, const struct arguments *arguments);

/*
 * Builds a range request for the key given as the command's first operand, taking --prefix,
 * --revision and --local into account. If is_prefix is true, the operand is treated as a prefix
 * even without --prefix.
 */
struct query command_context_range(const struct command_context *ctx, bool is_prefix);

/* Reads all of standard input into *input. The caller must free *input, even after an error. */
int command_context_read_input(struct buffer *input, struct ms_err *err);

/* Parses a lease id from the command line. Returns MS_EUSAGE if it is invalid. */
int command_context_parse_lease(const char *text, uint64_t *out, struct ms_err *err);

/*
 * Executes one write operation in a transaction. If --if-revision or --if-absent was given, the
 * transaction checks that condition on the key given as the first operand. Returns MS_EBUSY if
 * the condition is false, or an error from client_invoke(). On MS_OK, the client holds the
 * transaction's response.
 */
int command_context_write(struct command_context *ctx, struct v3_request_op operation,
                          struct ms_err *err);

#endif
