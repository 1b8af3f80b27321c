#include "supervisor/ctl/cli/arguments.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/exit_codes.h"
#include "common/base/text.h"
#include "common/base/value.h"

static int add_positional(struct arguments *arguments, char *arg, struct ms_err *err)
{
    if (arguments->positional_count == ARGUMENTS_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0, "too many arguments (maximum %d)", ARGUMENTS_MAX);
    }
    arguments->positional[arguments->positional_count++] = arg;
    return MS_OK;
}

/* Points *out to a copy of `text`. If `text` contains a password, then erases it from `text`. */
static int move_credential(struct arguments *arguments, enum option_credential kind, char *text,
                           char **out, struct ms_err *err)
{
    const size_t size_bytes = strlen(text) + 1;
    char *copy = arguments->credentials + arguments->credentials_bytes;
    char *password = kind == CREDENTIAL_USER ? strchr(text, ':') : text;

    if (size_bytes > sizeof(arguments->credentials) - arguments->credentials_bytes) {
        return ms_err_set(err, MS_EUSAGE, 0, "the user names and passwords are too long");
    }
    memcpy(copy, text, size_bytes);
    arguments->credentials_bytes += size_bytes;
    if (kind != CREDENTIAL_FILE && password != NULL) {
        explicit_bzero(password, strlen(password));
    }
    *out = copy;
    return MS_OK;
}

/* Reads the credentials in environment variables, and unsets those variables. An option on the
 * command line takes precedence over its variable. */
static int take_variables(struct arguments *arguments, struct ms_err *err)
{
    for (enum option_id id = 0; id < OPTION_END; id++) {
        const struct option_row *row = options_row(id);
        char *text = row->credential != CREDENTIAL_NONE && row->variable != NULL
                         ? getenv(row->variable)
                         : NULL;

        if (text == NULL) {
            continue;
        }
        MS_TRY(move_credential(arguments, row->credential, text, &text, err));
        /* unsetenv() fails only if the name is invalid. */
        (void)unsetenv(row->variable);
        if (!arguments_has(arguments, id) && text[0] != '\0') {
            arguments->text[id] = text;
        }
    }
    return MS_OK;
}

/*
 * Returns the option named by arg, or OPTION_END if it is unknown. Sets *value to an attached value
 * (as in --name=value or -xvalue), or to NULL. Unlike getopt_long(), this function accepts no
 * abbreviations, because adding an option later could break scripts that use them.
 */
static enum option_id find_option(const char *command, char *arg, char **value)
{
    const size_t name_bytes = strcspn(arg, "=");

    for (enum option_id id = 0; id < OPTION_END; id++) {
        const struct option_row *row = options_row(id);

        if (row->command != NULL && (command == NULL || strcmp(row->command, command) != 0)) {
            continue;
        }
        if (arg[1] == row->letter) {
            *value = arg[2] != '\0' ? arg + 2 : NULL;
            return id;
        }
        if (strncmp(arg, row->flag, name_bytes) == 0 && row->flag[name_bytes] == '\0') {
            *value = arg[name_bytes] == '=' ? arg + name_bytes + 1 : NULL;
            return id;
        }
    }
    return OPTION_END;
}

/* Parses the option at argv[*at]. Advances *at if the value is a separate argument. */
static int add_option(struct arguments *arguments, char *const argv[], int *at, struct ms_err *err)
{
    char *value = NULL;
    const enum option_id id = find_option(arguments->positional[0], argv[*at], &value);
    bool wants_value;
    uint64_t is_on;
    int rc = MS_OK;

    if (id == OPTION_END) {
        return ms_err_set(err, MS_EUSAGE, 0, "unknown option %.64s", argv[*at]);
    }
    if (options_row(id)->is_unique && arguments_has(arguments, id)) {
        return ms_err_set(err, MS_EUSAGE, 0, "%s can be given only once", options_row(id)->flag);
    }
    wants_value = options_row(id)->metavar[0] != '\0';
    if (wants_value && value == NULL) {
        value = argv[++*at];
    }
    /* Scripts for etcdctl write --prefix=true. A number, as in --count=1, is a mistake. */
    if (!wants_value && value != NULL && ms_value_parse_choice(value, "false|true", &is_on)) {
        if (is_on == 0) {
            arguments->given &= ~OPTION_BIT(id);
            return MS_OK;
        }
        value = NULL;
    }
    if (wants_value != (value != NULL)) {
        return ms_err_set(err, MS_EUSAGE, 0, "%s %s value", options_row(id)->flag,
                          wants_value ? "requires a" : "does not take a");
    }
    if (value != NULL && options_row(id)->credential != CREDENTIAL_NONE) {
        rc = move_credential(arguments, options_row(id)->credential, value, &value, err);
    }
    arguments->given |= OPTION_BIT(id);
    arguments->text[id] = value;
    return rc;
}

int arguments_read(struct arguments *arguments, int argc, char *const argv[], struct ms_err *err)
{
    *arguments = (struct arguments){.positional_count = 0};
    for (int at = 1; at < argc && arguments->program == NULL; at++) {
        if (strcmp(argv[at], "--") == 0) {
            arguments->program = argv + at + 1;
        } else if (argv[at][0] == '-' && argv[at][1] != '\0') {
            MS_TRY(add_option(arguments, argv, &at, err));
        } else {
            MS_TRY(add_positional(arguments, argv[at], err));
        }
    }
    return take_variables(arguments, err);
}

int arguments_parse_number(const struct option_row *row, const char *source, const char *text,
                           uint64_t *out, struct ms_err *err)
{
    static const struct {
        bool (*parse)(const char *text, uint64_t *out);
        uint64_t unit; /* That of a plain number, in the unit of `parse`. */
        const char *hint;
    } kinds[] = {
        [VALUE_PLAIN] = {ms_value_parse_number, 1, ""},
        [VALUE_SECONDS] = {ms_value_parse_duration, 1000000000,
                           " (whole seconds, as in 90 or 1m30s)"},
        [VALUE_BYTES] = {ms_value_parse_size, 1, " (bytes, as in 4096 or 2GiB)"},
        [VALUE_MIB] = {ms_value_parse_size, 1 << 20, " (whole MiB, as in 100 or 1GiB)"},
    };
    const uint64_t unit = kinds[row->value].unit;
    bool is_valid = ms_value_parse_number(text, out);

    if (!is_valid && kinds[row->value].parse(text, out)) {
        is_valid = *out % unit == 0;
        *out /= unit;
    }
    if (!is_valid || *out < row->min || *out > row->max) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "%s must be a number from %" PRIu64 " to %" PRIu64 "%s, not \"%.64s\"",
                          source, row->min, row->max, kinds[row->value].hint, text);
    }
    return MS_OK;
}

/* Replaces the list at *text with a copy that has nothing but a comma between its items. */
static int tidy_list(struct arguments *arguments, const char *source, const char **text,
                     struct ms_err *err)
{
    char *copy = arguments->lists + arguments->lists_bytes;
    const size_t space_bytes = sizeof(arguments->lists) - 1 - arguments->lists_bytes;

    if (!ms_text_append_items(ms_text_unquote(ms_bytes_of_text(*text)), copy, space_bytes)) {
        return ms_err_set(err, MS_EUSAGE, 0, "%s is too long", source);
    }
    if (copy[0] == '\0') {
        return ms_err_set(err, MS_EUSAGE, 0, "%s requires a value", source);
    }
    arguments->lists_bytes += strlen(copy) + 1;
    *text = copy;
    return MS_OK;
}

static int bind_option(struct arguments *arguments, enum option_id id, struct ms_err *err)
{
    const struct option_row *row = options_row(id);
    const char *inherited = row->variable != NULL ? getenv(row->variable) : NULL;
    const char *source = row->flag;
    const char *text = row->default_value;
    uint64_t *number = &arguments->number[id];

    if (arguments_has(arguments, id) || row->credential != CREDENTIAL_NONE) {
        text = arguments->text[id];
    } else if (inherited != NULL && inherited[0] != '\0') {
        text = inherited;
        source = row->variable;
    }
    arguments->text[id] = text;
    if (text != NULL && row->is_list) {
        MS_TRY(tidy_list(arguments, source, &arguments->text[id], err));
    }
    if (text != NULL && row->max != 0) {
        MS_TRY(arguments_parse_number(row, source, text, number, err));
    }
    if (text != NULL && strchr(row->metavar, '|') != NULL &&
        !ms_value_parse_choice(text, row->metavar, number)) {
        return ms_err_set(err, MS_EUSAGE, 0, "%s must be one of %s, not \"%.64s\"", source,
                          row->metavar, text);
    }
    return arguments_has(arguments, id) ? arguments_forbid(arguments, row->excludes, row->flag, err)
                                        : MS_OK;
}

static int bind_operands(struct arguments *arguments, struct ms_err *err)
{
    const struct syntax *syntax = arguments->syntax;
    const size_t name_count = syntax->subcommand != NULL && arguments->positional_count > 1 ? 2 : 1;

    if (arguments->program != NULL && !syntax->takes_program) {
        for (char *const *arg = arguments->program; *arg != NULL; arg++) {
            MS_TRY(add_positional(arguments, *arg, err));
        }
        arguments->program = NULL;
    }
    arguments->operands = arguments->positional + name_count;
    arguments->operand_count = arguments->positional_count - name_count;
    if (arguments->operand_count < syntax->operands_min ||
        arguments->operand_count > syntax->operands_max ||
        (arguments->program != NULL && arguments->program[0] == NULL)) {
        return ms_err_set(err, MS_EUSAGE, 0, "usage: metastorectl %s", syntax->usage);
    }
    if (syntax->takes_new_user) {
        char **user = &arguments->positional[name_count];

        return move_credential(arguments, CREDENTIAL_USER, *user, user, err);
    }
    return MS_OK;
}

int arguments_bind(struct arguments *arguments, const struct syntax *syntax, struct ms_err *err)
{
    const bool has_subcommand = syntax->subcommand != NULL;
    char command[64];

    (void)snprintf(command, sizeof(command), "%s%s%s", syntax->name, has_subcommand ? " " : "",
                   has_subcommand ? syntax->subcommand : "");
    arguments->syntax = syntax;
    MS_TRY(arguments_forbid(arguments, ~syntax->options, command, err));
    for (enum option_id id = 0; id < OPTION_END; id++) {
        if ((syntax->options & OPTION_BIT(id)) != 0) {
            MS_TRY(bind_option(arguments, id, err));
        }
    }
    return bind_operands(arguments, err);
}

bool arguments_has(const struct arguments *arguments, enum option_id id)
{
    return (arguments->given & OPTION_BIT(id)) != 0;
}

bool arguments_want_json(const struct arguments *arguments)
{
    const char *output = arguments->text[OPTION_OUTPUT];
    uint64_t position;

    return arguments_has(arguments, OPTION_JSON) ||
           (output != NULL && ms_value_parse_choice(output, "json", &position));
}

int arguments_forbid(const struct arguments *arguments, option_set options, const char *what,
                     struct ms_err *err)
{
    for (enum option_id id = 0; id < OPTION_END; id++) {
        if ((arguments->given & options & OPTION_BIT(id)) != 0) {
            return ms_err_set(err, MS_EUSAGE, 0, "%s cannot be used with %s", options_row(id)->flag,
                              what);
        }
    }
    return MS_OK;
}

int arguments_usage_error(const struct arguments *arguments, const char *text)
{
    const bool is_bound = arguments->syntax != NULL;

    (void)fprintf(stderr, "error: %s\nTry 'metastorectl %s%s--help'.\n", text,
                  is_bound ? arguments->syntax->name : "", is_bound ? " " : "");
    return MS_EXIT_USAGE;
}

struct ms_bytes arguments_operand(const struct arguments *arguments, size_t index)
{
    return ms_bytes_of_text(index < arguments->operand_count ? arguments->operands[index] : "");
}
