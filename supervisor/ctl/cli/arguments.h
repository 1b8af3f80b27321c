/*
 * arguments: the command line, taken apart. Options may stand anywhere before a "--", so it is read
 * in two steps: first without knowing the command, then by that command's syntax.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_ARGUMENTS_H
#define METASTORE_SUPERVISOR_CTL_CLI_ARGUMENTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "supervisor/ctl/cli/options.h"

#define ARGUMENTS_MAX 128

/* How a command is written. */
struct syntax {
    const char *name;
    const char *subcommand; /* its second word, or NULL */
    size_t operands_min;
    size_t operands_max;
    const char *usage;
    uint64_t options;
    bool takes_program; /* behind "--"; for other commands operands stand there */
};

/* All texts are borrowed from argv, the environment or the table of options. */
struct arguments {
    char *positional[ARGUMENTS_MAX + 1]; /* what is no option; ends in NULL */
    size_t positional_count;
    char *const *program;         /* behind "--"; ends in NULL. NULL: there is none */
    uint64_t given;               /* the options on the command line itself */
    const char *text[OPTION_END]; /* NULL: no value from anywhere */

    /* Set by arguments_bind. */
    const struct syntax *syntax;
    char *const *operands; /* the words behind the command's own; ends in NULL */
    size_t operand_count;
    uint64_t number[OPTION_END]; /* of a choice its position; 0 without a value */
};

/* The first step. MS_EUSAGE: an unknown option, a missing value, too many words. */
int arguments_read(struct arguments *arguments, int argc, char *const argv[], struct ms_err *err);

/*
 * The second: adds what the environment and the defaults say, and checks all of it. syntax is
 * borrowed. MS_EUSAGE names the option or the variable.
 */
int arguments_bind(struct arguments *arguments, const struct syntax *syntax, struct ms_err *err);

/* Whether the option stands on the command line. */
bool arguments_has(const struct arguments *arguments, enum option_id id);

/* MS_EUSAGE if one of the options stands there: it does not go with what. */
int arguments_forbid(const struct arguments *arguments, uint64_t options, const char *what,
                     struct ms_err *err);

/* Tells the user of a wrong usage and where to find help. Returns the exit status. */
int arguments_usage_error(const struct arguments *arguments, const char *text);

#endif
