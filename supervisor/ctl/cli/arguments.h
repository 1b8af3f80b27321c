/*
 * Command-line parser of metastorectl.
 *
 * Options may appear anywhere before "--", so parsing has two steps. arguments_read() separates
 * options from positional arguments without knowing the command. arguments_bind() then validates
 * the options and arguments against the command's syntax.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_ARGUMENTS_H
#define METASTORE_SUPERVISOR_CTL_CLI_ARGUMENTS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "supervisor/ctl/cli/options.h"

#define ARGUMENTS_MAX 128

/* Limit on the total size of the credentials on the command line and in the environment. */
#define ARGUMENTS_CREDENTIALS_BYTES 16384

/* Limit on the total size of the options that are lists. */
#define ARGUMENTS_LISTS_BYTES 32768

/* The syntax of one command. */
struct syntax {
    const char *name;
    const char *subcommand; /* Subcommand name, or NULL. */
    size_t operands_min;
    size_t operands_max;
    const char *usage;
    option_set options;
    /*
     * True if the arguments after "--" specify a program to run. If false, those arguments are
     * ordinary operands of the command.
     */
    bool takes_program;
    bool takes_new_user; /* True if the first operand is NAME or NAME:PASSWORD. */
};

/*
 * A parsed command line. All strings are borrowed from argv, the environment or the option table,
 * except for credentials and lists, which are copied into the struct.
 */
struct arguments {
    char *positional[ARGUMENTS_MAX + 1]; /* Positional arguments, NULL-terminated. */
    size_t positional_count;
    char *const *program; /* NULL-terminated arguments after "--", or NULL if there are none. */
    option_set given;     /* Bit set of the options given on the command line. */
    /* Value of each option as text, or NULL if the option has no value. */
    const char *text[OPTION_END];
    char credentials[ARGUMENTS_CREDENTIALS_BYTES]; /* Storage for the copied credentials. */
    size_t credentials_bytes;

    /* The following fields are set by arguments_bind(). */
    const struct syntax *syntax;
    char *const *operands; /* Positional arguments after the command name, NULL-terminated. */
    size_t operand_count;
    /*
     * Numeric value of each option. For an option with a list of choices, this is the index of the
     * selected choice. 0 if the option is not set.
     */
    uint64_t number[OPTION_END];
    char lists[ARGUMENTS_LISTS_BYTES]; /* Storage for the copied lists. */
    size_t lists_bytes;
};

/*
 * Splits argv into options and positional arguments. Returns MS_EUSAGE for an unknown option, a
 * missing option value or too many arguments.
 *
 * Erases passwords from argv, so that other processes cannot read them from /proc. Also removes all
 * credentials from the environment, so that child processes do not inherit them.
 */
int arguments_read(struct arguments *arguments, int argc, char *const argv[], struct ms_err *err);

/*
 * Fills in option values from the environment and the defaults, and validates the options and
 * operands against `syntax` (borrowed). On MS_EUSAGE, the message names the invalid option or
 * variable.
 */
int arguments_bind(struct arguments *arguments, const struct syntax *syntax, struct ms_err *err);

/* Returns true if the option was given on the command line. */
bool arguments_has(const struct arguments *arguments, enum option_id id);

/* Returns true if --json or --output selects JSON. Call it after arguments_bind(). */
bool arguments_want_json(const struct arguments *arguments);

/*
 * Returns MS_EUSAGE if any option in the bit set `options` was given on the command line. The
 * message states that the option cannot be used with `what`.
 */
int arguments_forbid(const struct arguments *arguments, option_set options, const char *what,
                     struct ms_err *err);

/* Prints text as a usage error, with a hint to run --help. Returns MS_EXIT_USAGE. */
int arguments_usage_error(const struct arguments *arguments, const char *text);

/* Returns an optional operand, or an empty string if it was omitted. */
struct ms_bytes arguments_operand(const struct arguments *arguments, size_t index);

/*
 * Parses `text` as a value of the numeric option `row`, into the unit of that option. Returns
 * MS_EUSAGE, with a message about `source`, if the text is invalid or out of range.
 */
int arguments_parse_number(const struct option_row *row, const char *source, const char *text,
                           uint64_t *out, struct ms_err *err);

#endif
