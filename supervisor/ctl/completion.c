/*
 * Generates the completion scripts. Each has two tables, and one function for both metastore and
 * metastorectl. The table "words" has what may follow a command, and "shapes" has the placeholder
 * for each option's value.
 */
#include <stdio.h>
#include <string.h>

#include "common/config/options.h"
#include "supervisor/ctl/manual.h"

#define KEY_BYTES 128

static const char bash_function[] =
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
    "            shape=${_metastore_shapes[\"${place% *} $word\"]-$shape}\n"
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

static const char zsh_function[] =
    "_metastore() {\n"
    "    local program=${words[1]:t} word shape= key\n"
    "    local place=$program\n"
    "    for word in \"${(@)words[2,CURRENT-1]}\"; do\n"
    "        if [[ $word == -- ]]; then\n"
    "            shape=FILE\n"
    "            break\n"
    "        elif [[ -n $shape ]]; then\n"
    "            shape=\n"
    "        elif [[ $word == -* ]]; then\n"
    "            for key in \"$program $word\" \"${place% *} $word\"; do\n"
    "                shape=${_metastore_shapes[$key]-$shape}\n"
    "            done\n"
    "        elif key=\"$place $word\"; [[ -n ${_metastore_words[$key]-} ]]; then\n"
    "            place=$key\n"
    "        fi\n"
    "    done\n"
    "    local -a offer\n"
    "    case $shape in\n"
    "    '') offer=(${=_metastore_words[$place]}) ;;\n"
    "    *'|'*) offer=(${(s:|:)shape}) ;;\n"
    "    esac\n"
    "    [[ -n $PREFIX ]] || offer=(${offer:#-*})\n"
    "    compadd -a offer || _files\n"
    "}\n"
    "if [[ ${funcstack[1]-} == _metastore ]]; then\n"
    "    _metastore\n"
    "else\n"
    "    compdef _metastore metastore metastorectl\n"
    "fi\n";

static const char fish_function[] =
    "function _metastore_look_up -a table key\n"
    "    set -l rows {$table}_rows\n"
    "    string replace -rf -- '^'(string escape --style=regex -- $key)'=' '' $$rows\n"
    "end\n"
    "function _metastore_offer\n"
    "    set -l typed (commandline -opc)\n"
    "    set -l program (string replace -r '.*/' '' -- $typed[1])\n"
    "    set -l place $program\n"
    "    set -l shape\n"
    "    for word in $typed[2..-1]\n"
    "        if test \"$word\" = --\n"
    "            return 1\n"
    "        else if test -n \"$shape\"\n"
    "            set shape\n"
    "        else if string match -q -- '-*' $word\n"
    "            set -l outer (string replace -r ' [^ ]*$' '' -- $place)\n"
    "            set shape (_metastore_look_up _metastore_shapes \"$program $word\"\n"
    "                       _metastore_look_up _metastore_shapes \"$outer $word\")[-1]\n"
    "        else if _metastore_look_up _metastore_words \"$place $word\" >/dev/null\n"
    "            set place \"$place $word\"\n"
    "        end\n"
    "    end\n"
    "    if test -n \"$shape\"\n"
    "        string match -- '*|*' $shape | string split '|'\n"
    "    else if string match -q -- '-*' (commandline -ct)\n"
    "        _metastore_look_up _metastore_words $place | string match -- '-*'\n"
    "    else\n"
    "        _metastore_look_up _metastore_words $place | string match -v -- '-*'\n"
    "    end\n"
    "end\n"
    "for program in metastore metastorectl\n"
    "    complete -e -c $program\n"
    "    complete -c $program -n '_metastore_offer >/dev/null' -f -a '(_metastore_offer)'\n"
    "end\n";

enum shell {
    BASH,
    ZSH,
    FISH
};

/* Adds a word to a row of "words", or sets a row of "shapes". No argument contains a quote. */
static void print_row(enum shell shell, bool is_word, const char *key, const char *value)
{
    const char *table = is_word ? "_metastore_words" : "_metastore_shapes";

    switch (shell) {
    case BASH:
        (void)printf("%s['%s']%s%s'\n", table, key, is_word ? "+=' " : "='", value);
        break;
    case ZSH:
        (void)printf("_metastore_key='%s'; %s[$_metastore_key]%s%s'\n", key, table,
                     is_word ? "+=' " : "='", value);
        break;
    case FISH:
        (void)printf("set -a %s_rows '%s=%s'\n", table, key, value);
        break;
    }
}

static void print_flags(enum shell shell, const char *key, option_set options)
{
    for (enum option_id id = 0; id < OPTION_END; id++) {
        const struct option_row *row = ctl_manual_option(options | OPTION(HELP), id);

        if (row != NULL) {
            print_row(shell, true, key, row->flag);
        }
    }
}

static void print_commands(enum shell shell, const struct ctl_command *commands)
{
    print_row(shell, true, "metastorectl", "help");
    print_flags(shell, "metastorectl", OPTIONS_GENERAL);
    for (const struct ctl_command *command = commands; command->syntax.name != NULL; command++) {
        const char *name = command->syntax.name;
        const char *subcommand = command->syntax.subcommand;
        char key[KEY_BYTES];

        if (command == ctl_command_named(commands, name)) {
            print_row(shell, true, "metastorectl", name);
        }
        (void)snprintf(key, sizeof(key), "metastorectl %s", name);
        if (subcommand != NULL) {
            print_row(shell, true, key, subcommand);
            (void)snprintf(key, sizeof(key), "metastorectl %s %s", name, subcommand);
        }
        print_flags(shell, key, command->syntax.options);
    }
}

static void print_metavars(enum shell shell)
{
    for (enum option_id id = 0; id < OPTION_END; id++) {
        const struct option_row *row = options_row(id);
        const bool is_general = row->command == NULL;
        char key[KEY_BYTES];

        (void)snprintf(key, sizeof(key), "metastorectl %s%s%s", is_general ? "" : row->command,
                       is_general ? "" : " ", row->flag);
        print_row(shell, false, key, row->metavar);
        if (is_general && row->letter != 0) {
            (void)snprintf(key, sizeof(key), "metastorectl -%c", row->letter);
            print_row(shell, false, key, row->metavar);
        }
    }
}

static void print_node_options(enum shell shell)
{
    const struct ms_option *option;

    print_row(shell, true, "metastore", "--help");
    print_row(shell, true, "metastore", "--help-all");
    print_row(shell, true, "metastore", "--version");
    for (size_t i = 0; (option = ms_option_at(i)) != NULL; i++) {
        char key[KEY_BYTES];

        (void)snprintf(key, sizeof(key), "metastore --%s", option->name);
        print_row(shell, true, "metastore", strchr(key, '-'));
        print_row(shell, false, key, option->metavar);
    }
}

static int print_script(enum shell shell, const char *preamble, const char *function,
                        const struct ctl_command *commands)
{
    (void)puts(preamble);
    print_commands(shell, commands);
    print_metavars(shell);
    print_node_options(shell);
    (void)fputs(function, stdout);
    return ctl_manual_end();
}

int ctl_completion_bash(const struct ctl_command *commands)
{
    return print_script(BASH,
                        "# Generated by 'metastorectl completion bash'.\n"
                        "declare -gA _metastore_words=() _metastore_shapes=()",
                        bash_function, commands);
}

int ctl_completion_zsh(const struct ctl_command *commands)
{
    return print_script(ZSH,
                        "#compdef metastore metastorectl\n"
                        "# Generated by 'metastorectl completion zsh'.\n"
                        "typeset -gA _metastore_words=() _metastore_shapes=()",
                        zsh_function, commands);
}

int ctl_completion_fish(const struct ctl_command *commands)
{
    return print_script(FISH,
                        "# Generated by 'metastorectl completion fish'.\n"
                        "set -g _metastore_words_rows\nset -g _metastore_shapes_rows",
                        fish_function, commands);
}
