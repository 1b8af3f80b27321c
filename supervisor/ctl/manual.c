/*
 * Generates the man pages, using the man(7) macros.
 */
#include "supervisor/ctl/manual.h"

#include <stdio.h>
#include <string.h>

#include "common/config/options.h"
#include "supervisor/ctl/cli/exits.h"

/*
 * Prints the first line of `text`, escaped for troff. The markup strings `before` and `after` are
 * printed around that line without escaping.
 */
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

static void print_options(option_set options)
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

static void print_command(const struct ctl_command *commands, const struct ctl_command *command)
{
    const char *heading = ctl_manual_heading(commands, command);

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

int ctl_manual(const struct ctl_command *commands)
{
    (void)puts(".TH METASTORECTL 1 \"\" \"metastore " MS_VERSION
               "\"\n.nh\n.ad l\n.SH NAME\nmetastorectl \\- command-line client for "
               "metastore\n.SH SYNOPSIS\n.B metastorectl\n.RI [ OPTIONS \"] \" COMMAND\n.SH "
               "DESCRIPTION\nmetastorectl reads and writes keys and administers metastore "
               "nodes.\nBy default, it connects to a node that runs with default settings "
               "in the\nworking directory, or else to the installed service. If an endpoint "
               "fails, data\ncommands try the next endpoint, but they never apply a write "
               "twice.\n.SH COMMANDS");
    for (const struct ctl_command *command = commands; command->syntax.name != NULL; command++) {
        print_command(commands, command);
    }
    (void)puts(".SH OPTIONS\nCommand-line options override the environment variables shown in "
               "brackets.");
    print_options(OPTIONS_GENERAL);
    (void)puts(".SH EXIT STATUS\nStatuses 3 and above apply only to data commands.");
#define PRINT_EXIT(number, status, meaning) print(".TP\n.B " #number "\n", (meaning), "\n");
    EXIT_LIST(PRINT_EXIT)
#undef PRINT_EXIT
    (void)puts(".SH SEE ALSO\n.BR metastore (1)");
    return ctl_manual_end();
}

int ctl_node_manual(const struct ctl_command *commands)
{
    const struct ms_option *option;

    (void)commands;
    (void)puts(".TH METASTORE 1 \"\" \"metastore " MS_VERSION "\"\n.nh\n.ad l\n"
               ".SH NAME\nmetastore \\- replicated key-value store for metadata\n"
               ".SH SYNOPSIS\n.B metastore\n.RI [ OPTIONS ]\n"
               ".SH DESCRIPTION\n" MS_OPTION_INTRODUCTION ".SH OPTIONS");
    for (size_t i = 0; (option = ms_option_at(i)) != NULL; i++) {
        if (option->heading != NULL) {
            print(".SS ", option->heading, "\n");
        }
        print(".TP\n\\fB\\-\\-", option->name, "\\fR ");
        print("\\fI", option->metavar, "\\fR\n");
        print("", option->help, "\n");
        if (option->default_value[0] != '\0') {
            print("(default ", option->default_value, ")\n");
        }
        if ((option->traits & (MS_OPTION_RELOADS | MS_OPTION_TLS)) != 0) {
            (void)puts("[reloadable]");
        }
    }
    (void)puts(".SH SIGNALS\nSIGTERM and SIGINT stop the node. SIGHUP reloads the options "
               "marked as reloadable.\n.SH EXIT STATUS\n.TP\n.B 0\nstopped on request\n.TP\n.B "
               "1\ncannot run, for example because a port is in use or the data directory is "
               "locked or corrupt\n.TP\n.B 2\nusage error\n.TP\n.B 3\nworker restart limit "
               "reached\n.SH FILES\n.TP\n.I /etc/metastore/metastore.ini\nconfiguration file "
               "of the service\n.TP\n.I /var/lib/metastore\ndata directory of the service\n"
               ".TP\n.I /run/metastore/admin.sock\nadmin socket of the service\n.SH SEE ALSO\n"
               ".BR metastorectl (1)\n.PP\nThe operator's guide starts at deploy/README.md in the "
               "documentation directory, which is usually /usr/share/doc/metastore.");
    return ctl_manual_end();
}
