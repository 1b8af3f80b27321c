/*
 * table: see table.h.
 */
#include "supervisor/ctl/table.h"

#include <string.h>

#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/keys/commands.h"
#include "supervisor/ctl/manual.h"
#include "supervisor/ctl/admin/commands.h"

#define ANY        ARGUMENTS_MAX
#define READ_OPTIONS    (OPTIONS_DATA | OPTION(REVISION) | OPTION(LOCAL))
#define LOCK_OPTIONS (OPTIONS_DATA | OPTION(TTL) | OPTION(WAIT))

/* The node judges the words of its commands itself. */
#define ADMIN_COMMAND(name, subcommand, min, max, usage, help, function)           \
    {{name, subcommand, 0, ANY, usage, .options = OPTIONS_NODE | OPTION(LEARNER)}, \
     help,                                                                   \
     .run = ctl_admin},

const struct ctl_command ctl_commands[] = {
    {{"get", NULL, 1, 1, "get KEY", .options = READ_OPTIONS},
     "print the value of a key",
     "With -o raw its bytes and nothing else, with -o json also its revisions.\n",
     .run_data = ctl_get},
    {{"put", NULL, 1, 2, "put KEY [VALUE]",
      .options =
          OPTIONS_DATA | OPTION(TTL) | OPTION(LEASE) | OPTION(IF_REVISION) | OPTION(IF_ABSENT)},
     "write a key",
     "Without VALUE it is standard input. What begins with a dash goes behind --.\n"
     "  metastorectl put /config/app <app.json\n"
     "  metastorectl put /config/offset -- -5\n",
     .run_data = ctl_put},
    {{"del", NULL, 1, 1, "del KEY", .options = OPTIONS_DATA | OPTION(PREFIX) | OPTION(IF_REVISION)},
     "delete a key, or all with a prefix",
     .run_data = ctl_del},
    {{"list", NULL, 0, 1, "list [PREFIX]",
      .options = READ_OPTIONS | OPTION(LIMIT) | OPTION(KEYS_ONLY) | OPTION(COUNT)},
     "list keys in their order, all as of one revision",
     "The table shows the beginning of each value, -o json all of it, -o raw none.\n",
     .run_data = ctl_list},
    {{"watch", NULL, 1, 1, "watch PREFIX [-- COMMAND]",
      OPTIONS_DATA | OPTION(EXACT) | OPTION(SINCE) | OPTION(LIMIT), .takes_program = true},
     "print each change, or run a command for it",
     "No change is missed or told twice when a node dies. COMMAND has the value on\n"
     "standard input, and METASTORECTL_EVENT (put or delete), METASTORECTL_KEY and\n"
     "METASTORECTL_REVISION. If it fails, the watch ends with its exit status.\n"
     "  metastorectl watch /config/nginx/ -- systemctl reload nginx\n",
     .run_data = ctl_watch},
    {{"history", NULL, 1, 1, "history KEY", .options = OPTIONS_DATA},
     "the versions and deletions of a key, oldest first",
     "As far as they are not compacted. To bring one back:\n"
     "  metastorectl get /a --revision 7 -o raw >old && metastorectl put /a <old\n",
     .run_data = ctl_history},
    {{"txn", NULL, 0, 0, "txn", .options = OPTIONS_DATA},
     "carry out the transaction on standard input",
     "If all conditions hold, the operations marked then are carried out; if not,\n"
     "those marked else, and the exit status is 4. Each is one line:\n"
     "  if value|version|create|mod|lease KEY =|!=|<|> OPERAND\n"
     "  then|else put KEY VALUE [LEASE]\n"
     "  then|else get|del KEY\n"
     "  then|else list|del-prefix PREFIX\n"
     "A word in double quotes may have blanks, and \\\\ \\\" \\n \\t \\xNN.\n",
     .run_data = ctl_txn},
    {{"lease", "grant", 1, 1, "lease grant SECONDS", .options = OPTIONS_DATA},
     "make a lease; its keys end with it",
     .run_data = ctl_lease_grant},
    {{"lease", "keep-alive", 1, 1, "lease keep-alive ID", .options = OPTIONS_DATA | OPTION(ONCE)},
     "renew a lease until this is stopped",
     .run_data = ctl_lease_keep_alive},
    {{"lease", "show", 1, 1, "lease show ID", .options = OPTIONS_DATA},
     "the time that a lease has left, and its keys",
     .run_data = ctl_lease_show},
    {{"lease", "list", 0, 0, "lease list", .options = OPTIONS_DATA},
     "all leases",
     .run_data = ctl_lease_list},
    {{"lease", "revoke", 1, 1, "lease revoke ID", .options = OPTIONS_DATA},
     "end a lease and delete its keys",
     .run_data = ctl_lease_revoke},
    {{"lock", NULL, 1, 1, "lock NAME [-- COMMAND]", LOCK_OPTIONS, .takes_program = true},
     "hold a lock while a command runs",
     "The exit status is that of COMMAND. Without one the lock's key is printed, and\n"
     "held until SIGINT or SIGTERM. If the lease (10 s by default) cannot be renewed,\n"
     "COMMAND gets SIGTERM, and SIGKILL when it may have run out. COMMAND has\n"
     "METASTORECTL_KEY, and METASTORECTL_REVISION, which grows from holder to holder.\n"
     "It is the same lock as that of etcdctl.\n"
     "  metastorectl lock /locks/backup --wait 0 -- ./backup.sh\n",
     .run_data = ctl_lock},
    {{"elect", NULL, 1, 2, "elect NAME [VALUE [-- COMMAND]]", LOCK_OPTIONS | OPTION(FOLLOW),
      .takes_program = true},
     "stand for election, or print the leader's value",
     "With VALUE it is as lock, and others can read who leads. It is the same\n"
     "election as that of etcdctl.\n"
     "  metastorectl elect /scheduler \"$(hostname)\" -- ./scheduler\n"
     "  metastorectl elect /scheduler --follow\n",
     .run_data = ctl_elect},
    {{"export", NULL, 0, 1, "export [PREFIX]", .options = OPTIONS_DATA | OPTION(REVISION)},
     "print keys, values and leases as lines of JSON",
     .run_data = ctl_export},
    {{"import", NULL, 0, 1, "import [FILE | --from URLS]",
      .options = OPTIONS_DATA | OPTIONS_MIRROR},
     "read an export, or take over from a running etcd",
     "With --from it copies the keys and their leases, follows the changes, and says\n"
     "\"equal\" whenever none is outstanding. On SIGINT or SIGTERM it catches up,\n"
     "compares every key, and says \"verified\". Revisions are not copied.\n"
     "  metastorectl import --from http://etcd1:2379,http://etcd2:2379\n",
     .run_data = ctl_import},

#include "supervisor/admin/commands.def"

    {{"snapshot", NULL, 0, 0, "snapshot", .options = OPTIONS_NODE},
     "write a snapshot of this node's state now",
     .run = ctl_snapshot},
    {{"backup", NULL, 1, 1, "backup FILE", .options = OPTIONS_NODE | OPTION(LOCAL)},
     "a copy of the data as of now, in a new file",
     .run = ctl_backup},

    {{"restore", NULL, 1, ANY, "restore FILE|DIR/N...",
      .options = OPTION(DATA_DIR) | OPTION(ID) | OPTION(CLUSTER) | OPTION(STORAGE) |
                 OPTION(RAFT_LOG) | OPTION(TOKEN) | OPTION(JSON)},
     "make a new --data-dir out of a backup",
     "Or out of the directories of surviving nodes: the one that knows most is taken.\n",
     .run = ctl_restore},
    {{"check", NULL, 1, 1, "check DIR|FILE", .options = OPTION(JSON)},
     "whether a data dir, or a backup, is sound",
     .run = ctl_check},
    {{"completion", "bash", 0, 0, "completion bash", .options = 0},
     "print the completion for both programs",
     "  source <(metastorectl completion bash)\n",
     .run = ctl_completion},
    {{"manual", "metastore", 0, 0, "manual metastore", .options = 0},
     "print the node's man page",
     .run = ctl_node_manual},
    {{"manual", "metastorectl", 0, 0, "manual metastorectl", .options = 0},
     "print this program's man page",
     .run = ctl_manual},
    {.syntax.name = NULL},
};

const struct ctl_command *ctl_command_named(const char *name)
{
    for (const struct ctl_command *command = ctl_commands; command->syntax.name != NULL;
         command++) {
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
