/*
 * Prints --help, and provides the helpers that the man page generator shares with it.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/exit_codes.h"
#include "supervisor/ctl/cli/exits.h"
#include "supervisor/ctl/manual.h"

#define LEFT_WIDTH 34

int ctl_manual_end(void)
{
    if (fflush(stdout) != 0 || ferror(stdout)) {
        (void)fprintf(stderr, "error: cannot write the output: %s\n", strerror(errno));
        return MS_EXIT_CANNOT_RUN;
    }
    return MS_EXIT_OK;
}

static const char *group_of(const struct ctl_command *command)
{
    if (command->run_data != NULL) {
        return "Data commands (over HTTP or HTTPS, to any node)";
    }
    return (command->syntax.options & OPTION(SOCKET)) != 0 ? "Node commands (over the admin socket)"
                                                           : "Offline commands";
}

const char *ctl_manual_heading(const struct ctl_command *command)
{
    const char *group = group_of(command);

    return command == ctl_commands || strcmp(group, group_of(command - 1)) != 0 ? group : NULL;
}

const struct option_row *ctl_manual_option(uint64_t options, enum option_id id)
{
    return (options & OPTION_BIT(id)) != 0 && options_row(id)->help != NULL ? options_row(id)
                                                                            : NULL;
}

static void print_options(uint64_t options)
{
    (void)puts("\nOptions:");
    for (enum option_id id = 0; id < OPTION_END; id++) {
        const struct option_row *row = ctl_manual_option(options, id);
        int width;

        if (row == NULL) {
            continue;
        }
        width = row->letter != 0 ? printf("  -%c, ", row->letter) : printf("      ");
        width += printf("%s %s", row->flag, row->metavar);
        (void)printf("%*s %s", LEFT_WIDTH - width, "", row->help);
        if (row->default_value != NULL) {
            (void)printf(" (default %s)", row->default_value);
        }
        if (row->variable != NULL) {
            (void)printf(" [%s]", row->variable);
        }
        (void)putchar('\n');
    }
}

static void print_overview(void)
{
    (void)puts("usage: metastorectl [OPTIONS] COMMAND");
    for (const struct ctl_command *command = ctl_commands; command->syntax.name != NULL;
         command++) {
        const char *heading = ctl_manual_heading(command);

        if (heading != NULL) {
            (void)printf("\n%s:\n", heading);
        }
        (void)printf("  %-*s %s\n", LEFT_WIDTH - 2, command->syntax.usage, command->summary);
    }
    print_options(OPTIONS_GENERAL);
    (void)puts("\nExit status (3 and above apply only to data commands):");
#define PRINT_EXIT(number, status, meaning) (void)printf("  %d  %s\n", (number), (meaning));
    EXIT_LIST(PRINT_EXIT)
#undef PRINT_EXIT
    (void)puts("\nRun 'metastorectl help COMMAND' for details.");
}

static void print_command(const struct ctl_command *first)
{
    uint64_t options = OPTION(HELP);

    for (const struct ctl_command *row = first; row != NULL; row = ctl_command_sibling(row)) {
        (void)printf("%6s metastorectl %s\n         %s\n",
                     row == first ? "usage:" : "or:", row->syntax.usage, row->summary);
        if (row->details != NULL) {
            (void)printf("\n%s", row->details);
        }
        options |= row->syntax.options;
    }
    print_options(options);
}

int ctl_help(const struct ctl_command *command)
{
    if (command == NULL) {
        print_overview();
    } else {
        print_command(command);
    }
    return ctl_manual_end();
}
