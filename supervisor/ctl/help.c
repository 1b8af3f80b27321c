/*
 * Prints the --help texts of both programs, and provides the helpers that the help code shares with
 * the man page generator.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/base/exit_codes.h"
#include "common/config/options.h"
#include "supervisor/ctl/cli/exits.h"
#include "supervisor/ctl/ctl.h"
#include "supervisor/ctl/manual.h"

#define LINE_WIDTH       80
#define LEFT_WIDTH       34 /* column at which descriptions start in metastorectl's help */
#define NODE_HELP_INDENT 7  /* column at which descriptions start in metastore's help */

const struct ctl_command *ctl_command_named(const struct ctl_command *commands, const char *name)
{
    for (const struct ctl_command *command = commands; command->syntax.name != NULL; command++) {
        if (strcmp(command->syntax.name, name) == 0) {
            return command;
        }
    }
    return NULL;
}

const struct ctl_command *ctl_command_sibling(const struct ctl_command *command)
{
    const char *next = command[1].syntax.name;

    return next != NULL && strcmp(next, command->syntax.name) == 0 ? command + 1 : NULL;
}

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
    /* A subcommand, such as `backup list`, is listed with the plain command that follows it. */
    if (ctl_command_sibling(command) == command + 1 && command[1].syntax.subcommand == NULL) {
        command++;
    }
    if (command->run_data != NULL) {
        return command->run != NULL
                   ? "Cluster commands (over the admin socket, or to any node with --endpoints)"
                   : "Data commands (over HTTP or HTTPS, to any node)";
    }
    return (command->syntax.options & OPTION(SOCKET)) != 0 ? "Node commands (over the admin socket)"
                                                           : "Offline commands";
}

const char *ctl_manual_heading(const struct ctl_command *commands,
                               const struct ctl_command *command)
{
    const char *group = group_of(command);

    return command == commands || strcmp(group, group_of(command - 1)) != 0 ? group : NULL;
}

const struct option_row *ctl_manual_option(option_set options, enum option_id id)
{
    return (options & OPTION_BIT(id)) != 0 && options_row(id)->help != NULL ? options_row(id)
                                                                            : NULL;
}

/* Output state for wrapping a help description at LINE_WIDTH columns. */
struct paragraph {
    int indent; /* left margin in columns; each word is also preceded by one space */
    int column; /* columns already printed on the current line */
};

/*
 * Moves to the position of the next word. Starts a new line if a word of `len` columns does not
 * fit.
 */
static void start_word(struct paragraph *paragraph, size_t len)
{
    if (paragraph->column > paragraph->indent && paragraph->column + 1 + (int)len > LINE_WIDTH) {
        (void)putchar('\n');
        paragraph->column = 0;
    }
    do {
        (void)putchar(' ');
    } while (++paragraph->column <= paragraph->indent);
    paragraph->column += (int)len;
}

static void print_words(struct paragraph *paragraph, const char *text)
{
    while (*text != '\0') {
        const size_t len = strcspn(text, " ");

        start_word(paragraph, len);
        (void)fwrite(text, 1, len, stdout);
        text += len + strspn(text + len, " ");
    }
}

/*
 * Prints `value` between the strings `before` and `after`, and keeps all three on one line. Prints
 * nothing if the value is NULL or empty.
 */
static void print_remark(struct paragraph *paragraph, const char *before, const char *value,
                         const char *after)
{
    if (value != NULL && value[0] != '\0') {
        start_word(paragraph, strlen(before) + strlen(value) + strlen(after));
        (void)printf("%s%s%s", before, value, after);
    }
}

static void print_options(option_set options)
{
    (void)puts("\nOptions:");
    for (enum option_id id = 0; id < OPTION_END; id++) {
        const struct option_row *row = ctl_manual_option(options, id);
        struct paragraph paragraph = {.indent = LEFT_WIDTH};

        if (row == NULL) {
            continue;
        }
        paragraph.column = row->letter != 0 ? printf("  -%c, ", row->letter) : printf("      ");
        paragraph.column += printf("%s %s", row->flag, row->metavar);
        print_words(&paragraph, row->help);
        print_remark(&paragraph, "(default ", row->default_value, ")");
        print_remark(&paragraph, "[", row->variable, "]");
        (void)putchar('\n');
    }
}

static void print_overview(const struct ctl_command *commands)
{
    (void)puts("usage: metastorectl [OPTIONS] COMMAND");
    for (const struct ctl_command *command = commands; command->syntax.name != NULL; command++) {
        const char *heading = ctl_manual_heading(commands, command);
        struct paragraph paragraph = {.indent = LEFT_WIDTH};

        if (heading != NULL) {
            (void)printf("\n%s:\n", heading);
        }
        paragraph.column = printf("  %s", command->syntax.usage);
        if (paragraph.column > LEFT_WIDTH) {
            (void)putchar('\n');
            paragraph.column = 0;
        }
        print_words(&paragraph, command->summary);
        (void)putchar('\n');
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
    option_set options = OPTION(HELP);

    for (const struct ctl_command *row = first; row != NULL; row = ctl_command_sibling(row)) {
        (void)printf("%6s metastorectl %s\n         %s\n",
                     row == first ? "usage:" : "or:", row->syntax.usage, row->summary);
        if (row->details != NULL) {
            (void)printf("\n%s%s", row->details, ctl_command_sibling(row) != NULL ? "\n" : "");
        }
        options |= row->syntax.options;
    }
    print_options(options);
}

int ctl_help(const struct ctl_command *commands, const struct ctl_command *command)
{
    if (command == NULL) {
        print_overview(commands);
    } else {
        print_command(command);
    }
    return ctl_manual_end();
}

int ctl_node_help(void)
{
    (void)puts(
        "usage: metastore [OPTIONS]\n"
        "\n"
        "Runs one node of a metastore cluster in the foreground.\n"
        "\n"
        "A single node on 127.0.0.1:" MS_DEFAULT_PORT ", with its data in ./data:\n"
        "  metastore\n"
        "The first of three nodes, which all have a copy of the same key file:\n"
        "  (umask 077; openssl rand -hex 32 > cluster.key)\n"
        "  metastore --id 1 --listen 0.0.0.0 --cluster-key-file cluster.key \\\n"
        "      --cluster http://db1:9021,http://db2:9021,http://db3:9021\n"
        "\n"
        "Cluster:\n"
        "  --id N                    position of this node in --cluster (default 1)\n"
        "  --cluster URLS            comma-separated peer URLs of all members\n"
        "  --join                    join a running cluster, after `member add`\n"
        "  --cluster-key-file FILE   shared key for TLS between the members\n"
        "\n"
        "Clients:\n"
        "  --listen ADDR             address of the client API (default 127.0.0.1)\n"
        "  --port P                  port for REST, gRPC and the console (default " MS_DEFAULT_PORT
        ")\n"
        "  --tls-cert FILE           serve HTTPS with this certificate chain\n"
        "  --tls-key FILE            private key for --tls-cert\n"
        "  --tls-client-ca FILE      require client certificates from these CAs\n"
        "\n"
        "Data:\n"
        "  --data-dir DIR            where all persistent data is kept (default ./data)\n"
        "  --storage memory|rocksdb  use rocksdb for more data than fits in memory\n"
        "  --backup-dir DIR          write a verified backup there every hour\n"
        "\n"
        "Other:\n"
        "  --config FILE             read options from an INI file\n"
        "  --log-level LEVEL         debug, info, warn or error (default info)\n"
        "  --help-all                show all options\n"
        "  --version                 show the version\n"
        "\n"
        "To use etcd's flags instead, see `metastore etcd --help`.\n"
        "To read and write keys, and to administer a node, see `metastorectl --help`.");
    return ctl_manual_end();
}

int ctl_node_help_all(void)
{
    const struct ms_option *option;

    (void)fputs("usage: metastore [OPTIONS]\n\n" MS_OPTION_INTRODUCTION, stdout);
    for (size_t i = 0; (option = ms_option_at(i)) != NULL; i++) {
        struct paragraph paragraph = {.indent = NODE_HELP_INDENT};

        if (option->heading != NULL) {
            (void)printf("\n%s:\n", option->heading);
        }
        (void)printf("  --%s%s%s\n", option->name, option->metavar[0] != '\0' ? " " : "",
                     option->metavar);
        print_words(&paragraph, option->help);
        print_remark(&paragraph, "(default ", option->default_value, ")");
        (void)putchar('\n');
    }
    (void)puts("\nHelp:\n  --help\n        Show the common options and exit\n"
               "  --help-all\n        Show all options and exit\n"
               "  --version\n        Show the version and exit");
    return ctl_manual_end();
}
