/*
 * completion: for bash. The tables become two arrays, and one function serves both programs.
 * See manual.h.
 */
#include <stdio.h>
#include <string.h>

#include "common/config/options.h"
#include "supervisor/ctl/manual.h"

static const char function[] =
    "_metastore() {\n"
    "    local program=${1##*/} word shape= offer\n"
    "    local place=$program\n"
    "    for word in \"${COMP_WORDS[@]:1:COMP_CWORD-1}\"; do\n"
    "        if [[ $word == -- ]]; then\n"
    "            shape=FILE\n"
    "            break\n"
    "        elif [[ -n $shape ]]; then\n"
    "            [[ $word == = ]] || shape=\n"
    "        elif [[ $word == -* ]]; then\n"
    "            shape=${_metastore_shapes[\"$program $word\"]-}\n"
    "        elif [[ -n ${_metastore_words[\"$place $word\"]-} ]]; then\n"
    "            place+=\" $word\"\n"
    "        fi\n"
    "    done\n"
    "    case $shape in\n"
    "    '') offer=${_metastore_words[$place]} ;;\n"
    "    *'|'*) offer=${shape//|/ } ;;\n"
    "    *) offer= ;;\n"
    "    esac\n"
    "    COMPREPLY=()\n"
    "    for word in $offer; do\n"
    "        if [[ $word == \"$2\"* && ($word != -* || -n $2) ]]; then\n"
    "            COMPREPLY+=(\"$word\")\n"
    "        fi\n"
    "    done\n"
    "}\n"
    "complete -o default -F _metastore metastore metastorectl\n";

/* Ends a line that lists words. */
static void print_flags(uint64_t options)
{
    for (enum option_id id = 0; id < OPTION_END; id++) {
        const struct option_row *row = ctl_manual_option(options | OPTION(HELP), id);

        if (row != NULL) {
            (void)printf(" %s", row->flag);
        }
    }
    (void)puts("'");
}

static void print_commands(void)
{
    (void)printf("_metastore_words[metastorectl]='help");
    print_flags(OPTIONS_GENERAL);
    for (const struct ctl_command *command = ctl_commands; command->syntax.name != NULL;
         command++) {
        const char *name = command->syntax.name;
        const char *subcommand = command->syntax.subcommand;

        if (command == ctl_command_named(name)) {
            (void)printf("_metastore_words[metastorectl]+=' %s'\n", name);
        }
        (void)printf("_metastore_words['metastorectl %s']+='", name);
        if (subcommand != NULL) {
            (void)printf(" %s'\n_metastore_words['metastorectl %s %s']='", subcommand, name, subcommand);
        }
        print_flags(command->syntax.options);
    }
}

static void print_metavars(void)
{
    for (enum option_id id = 0; id < OPTION_END; id++) {
        const struct option_row *row = options_row(id);

        (void)printf("_metastore_shapes['metastorectl %s']='%s'\n", row->flag, row->metavar);
        if (row->letter != 0) {
            (void)printf("_metastore_shapes['metastorectl -%c']='%s'\n", row->letter, row->metavar);
        }
    }
}

static void print_node_options(void)
{
    const struct ms_option *option;

    (void)puts("_metastore_words[metastore]='--help --version'");
    for (size_t i = 0; (option = ms_option_at(i)) != NULL; i++) {
        if ((option->traits & MS_OPTION_HIDDEN) == 0) {
            (void)printf("_metastore_words[metastore]+=' --%s'\n", option->name);
            (void)printf("_metastore_shapes['metastore --%s']='%s'\n", option->name, option->metavar);
        }
    }
}

int ctl_completion(const struct arguments *arguments)
{
    (void)arguments;
    (void)puts(
        "# Made by 'metastorectl completion bash': what may follow which words and options.\n"
        "declare -gA _metastore_words=() _metastore_shapes=()");
    print_commands();
    print_metavars();
    print_node_options();
    (void)fputs(function, stdout);
    return ctl_manual_end();
}
