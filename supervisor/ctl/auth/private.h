/*
 * Helpers that the commands for authentication, users and roles share.
 */
#ifndef METASTORE_SUPERVISOR_CTL_AUTH_PRIVATE_H
#define METASTORE_SUPERVISOR_CTL_AUTH_PRIVATE_H

#include "supervisor/ctl/keys/command_context.h"

/* Returns MS_EUSAGE unless the first `count` operands are non-empty UTF-8 text. */
int auth_check_names(const struct command_context *ctx, size_t count, struct ms_err *err);

/*
 * Sends a change, and prints `sentence` if it succeeds. Each % in the sentence stands
 * for the next string in `names`, which is quoted if necessary. The JSON format prints the sentence
 * as the member "result". `request` is the method's request struct.
 */
int auth_change(struct command_context *ctx, enum v3_call_id method, const void *request,
                const char *sentence, const struct ms_bytes *names, struct ms_err *err);

/* Prints the sentence of auth_change(), for a change that has been made. */
int auth_report(struct command_context *ctx, const char *sentence, const struct ms_bytes *names,
                struct ms_err *err);

/*
 * Prints the names of all users or all roles, one per line. `kind` is "user" or "role".
 */
int auth_list(struct command_context *ctx, const char *kind, struct ms_err *err);

/* Reads the permissions of a role and prints them. */
int auth_show_role(struct command_context *ctx, const char *role, struct ms_err *err);

#endif
