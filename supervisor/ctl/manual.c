/*
 * manual: the man pages, in the macros of man(7). See manual.h.
 */
#include "supervisor/ctl/manual.h"

#include <stdio.h>
#include <string.h>

#include "common/config/options.h"
#include "supervisor/ctl/cli/exits.h"

/* Markup as it is, then text up to its first line end, then more markup. */
static void print(const char *before, const char *text, const char *after)
{
    (void)printf("%s\\&", before);
    for (; *text != '\0' && *text != '\n'; text++) {
        if (*text == '\\' || *text == '-') {
            (void)fputs(*text == '-' ? "\\-" : "\\e", stdout);
        } else {
            (void)putchar(*text);
        }
    }
    (void)fputs(after, stdout);
}

static void print_details(const char *details)
{
    (void)puts(".IP");
    for (const char *line = details; *line != '\0'; line = strchr(line, '\n') + 1) {
        const bool is_example = line[0] == ' ';

        print(is_example ? ".EX\n" : "", line, is_example ? "\n.EE\n" : "\n");
    }
}

static void print_options(uint64_t options)
{
    for (enum option_id id = 0; id < OPTION_END; id++) {
        const struct option_row *row = ctl_manual_option(options, id);

        if (row == NULL) {
            continue;
        }
        (void)puts(".TP");
        if (row->letter != 0) {
            (void)printf("\\fB\\-%c\\fR, ", row->letter);
        }
        print("\\fB", row->flag, "\\fR ");
        print("\\fI", row->metavar, "\\fR\n");
        print("", row->help, "\n");
        if (row->default_value != NULL) {
            print("(default ", row->default_value, ")\n");
        }
        if (row->variable != NULL) {
            print("[\\fB", row->variable, "\\fR]\n");
        }
    }
}

static void print_command(const struct ctl_command *command)
{
    const char *heading = ctl_manual_heading(command);

    if (heading != NULL) {
        print(".SS ", heading, "\n");
    }
    print(".TP\n.B ", command->syntax.usage, "\n");
    print("", command->summary, "\n");
    if (command->details != NULL) {
        print_details(command->details);
    }
    (void)puts(".RS");
    print_options(command->syntax.options & ~OPTIONS_GENERAL);
    (void)puts(".RE");
}

int ctl_manual(const struct arguments *arguments)
{
    (void)arguments;
    (void)puts(".TH METASTORECTL 1 \"\" \"metastore " MS_VERSION "\"\n.nh\n.ad l\n"
               ".SH NAME\nmetastorectl \\- read and write keys of metastore, and run its nodes\n"
               ".SH SYNOPSIS\n.B metastorectl\n.RI [ OPTIONS \"] \" COMMAND\n"
               ".SH DESCRIPTION\n"
               "Unless a node is named, it talks to the one that runs on its defaults in the\n"
               "working directory, else to the installed service. Commands for data go on with\n"
               "the next endpoint when one fails, but never carry out a write twice.\n"
               ".SH COMMANDS");
    for (const struct ctl_command *command = ctl_commands; command->syntax.name != NULL;
         command++) {
        print_command(command);
    }
    (void)puts(".SH OPTIONS\nThe command line has precedence over the variables in brackets.");
    print_options(OPTIONS_GENERAL);
    (void)puts(".SH EXIT STATUS\nFrom 3 on they are of the commands for data.");
#define PRINT_EXIT(number, status, meaning) print(".TP\n.B " #number "\n", (meaning), "\n");
    EXIT_LIST(PRINT_EXIT)
#undef PRINT_EXIT
    (void)puts(".SH SEE ALSO\n.BR metastore (1)");
    return ctl_manual_end();
}

int ctl_node_manual(const struct arguments *arguments)
{
    const struct ms_option *option;

    (void)arguments;
    (void)puts(".TH METASTORE 1 \"\" \"metastore " MS_VERSION "\"\n.nh\n.ad l\n"
               ".SH NAME\nmetastore \\- replicated key-value store for metadata\n"
               ".SH SYNOPSIS\n.B metastore\n.RI [ OPTIONS ]\n"
               ".SH DESCRIPTION\n" MS_OPTION_INTRODUCTION ".SH OPTIONS");
    for (size_t i = 0; (option = ms_option_at(i)) != NULL; i++) {
        if ((option->traits & MS_OPTION_HIDDEN) != 0) {
            continue;
        }
        print(".TP\n\\fB\\-\\-", option->name, "\\fR ");
        print("\\fI", option->metavar, "\\fR\n");
        print("", option->help, "\n");
        if (option->default_value[0] != '\0') {
            print("(default ", option->default_value, ")\n");
        }
        if ((option->traits & (MS_OPTION_RELOADS | MS_OPTION_TLS)) != 0) {
            (void)puts("[reloads]");
        }
    }
    (void)puts(".SH SIGNALS\n"
               "SIGTERM and SIGINT stop the node. SIGHUP reloads the options that are marked so.\n"
               ".SH EXIT STATUS\n"
               ".TP\n.B 0\nstopped on request\n"
               ".TP\n.B 1\ncannot run: a port is in use, the data dir is locked or damaged\n"
               ".TP\n.B 2\nwrong usage\n"
               ".TP\n.B 3\na worker kept dying\n"
               ".SH FILES\n"
               ".TP\n.I /etc/metastore/metastore.ini\nthe service's configuration\n"
               ".TP\n.I /var/lib/metastore\nits data\n"
               ".TP\n.I /run/metastore/admin.sock\nits admin socket\n"
               ".SH SEE ALSO\n.BR metastorectl (1)");
    return ctl_manual_end();
}
