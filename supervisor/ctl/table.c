#include "supervisor/ctl/table.h"

#include "supervisor/ctl/admin/commands.h"
#include "supervisor/ctl/auth/commands.h"
#include "supervisor/ctl/backup/commands.h"
#include "supervisor/ctl/clients.h"
#include "supervisor/ctl/cluster.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/events.h"
#include "supervisor/ctl/keys/commands.h"
#include "supervisor/ctl/manual.h"
#include "supervisor/ctl/offline/commands.h"
#include "supervisor/ctl/replace.h"
#include "supervisor/ctl/revert.h"
#include "supervisor/ctl/tenants/commands.h"
#include "supervisor/ctl/usage.h"

#define ANY                ARGUMENTS_MAX
#define READ_OPTIONS       (OPTIONS_DATA | OPTION(REVISION) | OPTION(LOCAL))
#define LOCK_OPTIONS       (OPTIONS_DATA | OPTION(TTL) | OPTION(WAIT))
#define PASSWORD_OPTIONS   (OPTIONS_DATA | OPTION(NEW_PASSWORD) | OPTION(INTERACTIVE))
#define PERMISSION_OPTIONS (OPTIONS_DATA | OPTION(PREFIX) | OPTION(OPEN_ENDED))
#define QUOTA_OPTIONS   (OPTIONS_DATA | OPTION(QUOTA) | OPTION(QUOTA_KEYS) | OPTION(QUOTA_LEASES))
#define PREVIEW_OPTIONS (OPTIONS_DATA | OPTION(FORCE) | OPTION(DRY_RUN) | OPTION(CONFIRM))
#define REVERT_OPTIONS  (PREVIEW_OPTIONS | OPTION(EXACT) | OPTION(SKIP_CHANGED))
#define PAST_OPTIONS \
    (OPTIONS_POINT | OPTION(NAMESPACE) | OPTION(FROM_BACKUP) | OPTION(BACKUP_KEY_FILE))

#define PATTERN_HELP                                                               \
    "A PATTERN matches a key and everything below it, and * stands for any text\n" \
    "without a slash. So /app does not match /apple, but '/app*' does.\n"

#define PAST_HELP                                                                       \
    "TIME is an age such as 15m, or a time such as 10:04Z or 2026-11-21T10:04+01:00.\n" \
    "With --confirm, pass the preview's to_revision as --to-revision instead.\n"        \
    "--from-backup accepts everything that restore does. With --namespace, the\n"       \
    "operand is the API server's --etcd-prefix, and defaults to /registry.\n"

#define PREVIEW_HELP                                                                    \
    "\nShows a preview and asks. A script passes the output of --dry-run -o raw to\n"   \
    "--confirm, with the same arguments. A later write is never overwritten. Up to\n"   \
    "128 keys and 1 MiB change atomically. If a larger change is interrupted, run it\n" \
    "again. The cluster holds the history for that, and the preview warns if it has\n"  \
    "too little space. Keys whose lease has ended are skipped. --force writes them\n"   \
    "without a lease, so they never expire. If all keys are skipped, the exit status\n" \
    "is 4.\n"

/*
 * Defines the table row of an admin command. The node checks the number of arguments, so the row
 * accepts any number and ignores the limits `min` and `max`.
 */
#define ADMIN_COMMAND(name, subcommand, min, max, usage, help, action)             \
    {{name, subcommand, 0, ANY, usage, .options = OPTIONS_NODE | OPTION(LEARNER)}, \
     help,                                                                         \
     .run = ctl_admin},
#define CLUSTER_COMMAND(name, subcommand, min, max, usage, help, action)                   \
    {{name, subcommand, 0, ANY, usage, .options = OPTIONS_NODE_OR_DATA | OPTION(LEARNER)}, \
     help,                                                                                 \
     .run = ctl_admin,                                                                     \
     .run_data = ctl_cluster},

const struct ctl_command ctl_commands[] = {
    {{"get", NULL, 1, 1, "get KEY", .options = READ_OPTIONS},
     "print the value of a key",
     "With -o raw, prints only the bytes of the value. -o json adds the revisions.\n",
     .run_data = ctl_get},
    {{"put", NULL, 1, 2, "put KEY [VALUE]",
      .options =
          OPTIONS_DATA | OPTION(TTL) | OPTION(LEASE) | OPTION(IF_REVISION) | OPTION(IF_ABSENT)},
     "write a key",
     "If VALUE is omitted, it is read from standard input. Put -- before a key or\nvalue that "
     "starts with a dash.\n  metastorectl put /config/app <app.json\n  metastorectl put "
     "/config/offset -- -5\n",
     .run_data = ctl_put},
    {{"del", NULL, 1, 1, "del KEY", .options = OPTIONS_DATA | OPTION(PREFIX) | OPTION(IF_REVISION)},
     "delete a key, or all keys with a prefix",
     .run_data = ctl_del},
    {{"list", NULL, 0, 1, "list [PREFIX]",
      .options = READ_OPTIONS | OPTION(LIMIT) | OPTION(KEYS_ONLY) | OPTION(COUNT)},
     "list keys in sorted order, at a single revision",
     "The table shows the start of each value. -o json prints complete values, and\n-o raw "
     "prints only the keys.\n",
     .run_data = ctl_list},
    {{"watch", NULL, 1, 1, "watch PREFIX [-- COMMAND]",
      OPTIONS_DATA | OPTION(EXACT) | OPTION(SINCE) | OPTION(LIMIT), .takes_program = true},
     "print each change, or run a command for it",
     "No change is missed or repeated if a node fails. COMMAND receives the value on\nstandard "
     "input, and the environment variables METASTORECTL_EVENT (put or\ndelete), "
     "METASTORECTL_KEY (with \\x00 for a zero byte), METASTORECTL_KEY_BASE64\n"
     "and METASTORECTL_REVISION. If COMMAND fails, the watch stops and exits with the\n"
     "status of COMMAND.\n"
     "  metastorectl watch /config/nginx/ -- systemctl reload nginx\n",
     .run_data = ctl_watch},
    {{"history", NULL, 1, 1, "history KEY", .options = OPTIONS_DATA},
     "list a key's versions and deletions, oldest first",
     "Compacted versions are not shown. Times are those of the leader's clock. A\n"
     "version has none if it is older than the last compaction, was copied from\n"
     "another cluster, or was applied by a release before 0.4.0.\n",
     .run_data = ctl_history},
    {{"deleted", NULL, 0, ANY, "deleted [PATTERN...]", .options = OPTIONS_DATA},
     "list deleted keys, with revision and time",
     "The latest deletion is last. Keys that exist again are not shown. To bring keys\n"
     "back, pass their revision to undo, or use undelete.\n" PATTERN_HELP,
     .run_data = ctl_deleted},
    {{"undelete", NULL, 0, ANY, "undelete PATTERN...", .options = PREVIEW_OPTIONS | PAST_OPTIONS},
     "bring back the keys that were deleted since a time",
     "Writes the values of that time, and touches no key that exists, except what is\n"
     "still terminating in a named Kubernetes namespace.\n" PATTERN_HELP PAST_HELP PREVIEW_HELP
     "  metastorectl undelete '/tenants/*/config/' --to-time 10:04Z\n"
     "  metastorectl undelete --namespace shop --to-time 2h --from-backup /backups\n",
     .run_data = ctl_undelete},
    {{"undo", NULL, 1, ANY, "undo REVISION [PATTERN...]", .options = REVERT_OPTIONS},
     "take back a put, a deletion or a transaction",
     "Exits with status 4 if a key now differs from what that change left. Patterns\n"
     "select some of the keys, and are needed if you may not read all of the store.\n" PATTERN_HELP PREVIEW_HELP
     "  n=$(metastorectl undo 8127 --dry-run -o raw)\n"
     "  metastorectl undo 8127 --confirm \"$n\"\n",
     .run_data = ctl_undo},
    {{"revert", NULL, 0, ANY, "revert PATTERN...", .options = REVERT_OPTIONS | PAST_OPTIONS},
     "restore keys to an earlier revision or time",
     "Writes the old values again, and deletes the keys that were created since. Exits\n"
     "with status 4 if one of those keys changes after the preview.\n" PATTERN_HELP
         PAST_HELP PREVIEW_HELP "  metastorectl revert /app/ --to-time 10:04Z\n"
     "  metastorectl revert /app/ --to-time 10:04Z --from-backup s3://bucket/prod\n",
     .run_data = ctl_revert},
    {{"du", NULL, 0, 1, "du [PREFIX]",
      .options =
          OPTIONS_DATA | OPTION(LIMIT) | OPTION(FILE) | OPTIONS_POINT | OPTION(BACKUP_KEY_FILE)},
     "show the prefixes and keys that take the most space",
     "--file accepts everything that restore does.\n"
     "  metastorectl du /registry/ --file etcd-snapshot.db\n",
     .run_data = ctl_du},
    {{"top", NULL, 0, 1, "top [PREFIX]",
      .options = OPTIONS_DATA | OPTION(LIMIT) | OPTION(BY) | OPTION(LOCAL)},
     "show the busiest prefixes, keys and clients",
     "Covers the last minute on all members, or with --local only on the --endpoints.\n"
     "Under heavy load, some figures are estimates, which ~ marks.\n",
     .run_data = ctl_top},
    {{"clients", NULL, 0, 0, "clients", .options = OPTIONS_DATA | OPTION(LOCAL)},
     "list the clients that use each CA",
     "Covers all members since they started, or with --local only the --endpoints.\n"
     "Needs the root role. To compare a CA file with a fingerprint, run:\n"
     "  openssl x509 -noout -fingerprint -sha256 -in ca.pem\n",
     .run_data = ctl_clients},
    {{"txn", NULL, 0, 0, "txn", .options = OPTIONS_DATA},
     "run a transaction read from standard input",
     "If all conditions are true, the \"then\" operations run. Otherwise the \"else\"\n"
     "operations run and the exit status is 4. Write one item per line:\n  if "
     "value|version|create|mod|lease KEY =|!=|<|> OPERAND\n  then|else put KEY VALUE [LEASE]\n"
     "  then|else get|del KEY\n  then|else list|del-prefix PREFIX\nA double-quoted string may "
     "contain spaces and the escapes \\\\ \\\" \\n \\t \\xNN.\n",
     .run_data = ctl_txn},
    {{"lease", "grant", 1, 1, "lease grant SECONDS", .options = OPTIONS_DATA},
     "create a lease; its keys expire with it",
     .run_data = ctl_lease_grant},
    {{"lease", "keep-alive", 1, 1, "lease keep-alive ID", .options = OPTIONS_DATA | OPTION(ONCE)},
     "keep renewing a lease until interrupted",
     .run_data = ctl_lease_keep_alive},
    {{"lease", "show", 1, 1, "lease show ID", .options = OPTIONS_DATA},
     "show a lease's remaining time and its keys",
     .run_data = ctl_lease_show},
    {{"lease", "list", 0, 0, "lease list", .options = OPTIONS_DATA},
     "list all leases",
     .run_data = ctl_lease_list},
    {{"lease", "revoke", 1, 1, "lease revoke ID", .options = OPTIONS_DATA},
     "revoke a lease and delete its keys",
     .run_data = ctl_lease_revoke},
    {{"lock", NULL, 1, 1, "lock NAME [-- COMMAND]", LOCK_OPTIONS, .takes_program = true},
     "hold a lock while a command runs",
     "Exits with the status of COMMAND. Without COMMAND, prints the lock's key and\nholds the "
     "lock until SIGINT or SIGTERM. If the lease (10 s by default) cannot be\nrenewed, COMMAND "
     "gets SIGTERM, then SIGKILL when the lease may have expired.\nCOMMAND receives "
     "METASTORECTL_KEY and METASTORECTL_REVISION. The revision\nincreases with each new "
     "holder. The lock is compatible with etcdctl lock. It is\n"
     "held until COMMAND's whole process group has exited, and signals are forwarded\nto that group.\n  metastorectl lock /locks/backup "
     "--wait 0 -- ./backup.sh\n",
     .run_data = ctl_lock},
    {{"elect", NULL, 1, 2, "elect NAME [VALUE [-- COMMAND]]", LOCK_OPTIONS | OPTION(FOLLOW),
      .takes_program = true},
     "campaign in an election, or print the leader's value",
     "With VALUE, works like lock, and other clients can read the leader's VALUE.\nThe "
     "election is compatible with etcdctl elect.\n  metastorectl elect /scheduler "
     "\"$(hostname)\" -- ./scheduler\n  metastorectl elect /scheduler --follow\n",
     .run_data = ctl_elect},
    {{"export", NULL, 0, 1, "export [PREFIX]", .options = OPTIONS_DATA | OPTION(REVISION)},
     "print keys, values and leases as JSON lines",
     .run_data = ctl_export},
    {{"import", NULL, 0, 1, "import [FILE | --from URLS]",
      .options = OPTIONS_DATA | OPTIONS_MIGRATE | OPTION(UNCHECKED)},
     "load an export, or migrate from a running etcd",
     "An export is checked first. Nothing is written if it is invalid or incomplete,\n"
     "or if it exceeds a limit, the free space or the user's permissions.\n\n"
     "With --from, follows the source into an empty cluster, as mirror does. On SIGINT\n"
     "or SIGTERM, compares every key and promotes the cluster. Stop the writers first,\n"
     "because the source is not fenced. For a switch in seconds, see mirror takeover.\n"
     "  metastorectl import --from http://etcd1:2379,http://etcd2:2379\n",
     .run_data = ctl_import},
    {{"mirror", "takeover", 0, 0, "mirror takeover --from URLS",
      .options = OPTIONS_DATA | OPTIONS_FOLLOW | OPTION(DRY_RUN) | OPTION(ABORT) | OPTION(FORCE),
      .takes_program = true},
     "replace the source; clients keep watches and leases",
     "Compares all state, fences the source, copies the rest, and promotes the standby\n"
     "at the same revision. Before the promotion, it runs the command after \"--\", and\n"
     "waits until all members of an etcd have stopped. If it is interrupted, run it\n"
     "again, or with --abort. --from must name the members, not a load balancer.\n"
     "--force accepts the blockers that say so, and counts the members that cannot be\n"
     "reached as stopped. With --abort, it accepts users that have changed meanwhile.\n"
     "  metastorectl mirror takeover --from db1:2379,db2:2379,db3:2379 --dry-run\n"
     "  metastorectl mirror takeover --from db1:2379,db2:2379,db3:2379 -- ./stop-etcd\n",
     .run_data = ctl_mirror_takeover},
    {{"mirror", "promote", 0, 0, "mirror promote",
      .options = OPTIONS_DATA | OPTION(FORCE) | OPTION(MIN_REVISION)},
     "make a standby writable, and fence its mirror",
     "Promotion does not contact the source. The revision jumps above the source's,\n"
     "the history is compacted, and all leases start their TTL. Exits with status 4\n"
     "if a copy is incomplete or another cluster has taken over, except with --force.\n",
     .run_data = ctl_mirror_promote},
    {{"mirror", "demote", 0, 0, "mirror demote [--from URLS]",
      .options = OPTIONS_DATA | OPTIONS_SOURCE},
     "make a cluster a read-only standby",
     "--from names the future source, whose cluster ID is recorded. Only a mirror from\n"
     "that cluster may overwrite the data. Without --from, every mirror is rejected.\n"
     "Until a mirror starts, promote undoes the demotion.\n"
     "  metastorectl mirror demote -e db1:9121 --from dr1:9121,dr2:9121\n",
     .run_data = ctl_mirror_demote},
    /*
     * This row must come after the other `mirror` rows, because a row without a subcommand matches
     * any operand.
     */
    {{"mirror", NULL, 0, 0, "mirror --from URLS", .options = OPTIONS_DATA | OPTIONS_MIGRATE},
     "copy another cluster to a standby continuously",
     "With --from, the cluster at --endpoints becomes a read-only standby. It must be\n"
     "empty or a standby of this source (see mirror demote). The mirror resumes at the\n"
     "standby's stored position, retries outages, and stops on SIGINT or SIGTERM.\n"
     "With --once, it exits when it has caught up. It exits with status 4 if it is\n"
     "fenced, or if the standby does not belong to the source.\n"
     "  metastorectl mirror --from db1:9121,db2:9121 -e dr1:9121,dr2:9121\n",
     .run_data = ctl_mirror},
    {{"user", "add", 1, 1, "user add NAME[:PASSWORD]", PASSWORD_OPTIONS | OPTION(NO_PASSWORD),
      .takes_new_user = true},
     "create a user",
     "Prompts for the password. If standard input is not a terminal, reads the\n"
     "password from its first line instead.\n"
     "  metastorectl user add alice <password.txt\n",
     .run_data = ctl_user_add},
    {{"user", "delete", 1, 1, "user delete NAME", .options = OPTIONS_DATA},
     "delete a user",
     .run_data = ctl_user_delete},
    {{"user", "get", 1, 1, "user get NAME", .options = OPTIONS_DATA | OPTION(DETAIL)},
     "show a user's roles",
     .run_data = ctl_user_get},
    {{"user", "list", 0, 0, "user list", .options = OPTIONS_DATA},
     "list all users",
     .run_data = ctl_user_list},
    {{"user", "passwd", 1, 1, "user passwd NAME", .options = PASSWORD_OPTIONS},
     "change a user's password",
     .run_data = ctl_user_passwd},
    {{"user", "grant-role", 2, 2, "user grant-role NAME ROLE", .options = OPTIONS_DATA},
     "grant a role to a user",
     .run_data = ctl_user_grant_role},
    {{"user", "revoke-role", 2, 2, "user revoke-role NAME ROLE", .options = OPTIONS_DATA},
     "revoke a role from a user",
     .run_data = ctl_user_revoke_role},
    {{"role", "add", 1, 1, "role add ROLE", .options = OPTIONS_DATA},
     "create a role",
     .run_data = ctl_role_add},
    {{"role", "delete", 1, 1, "role delete ROLE", .options = OPTIONS_DATA},
     "delete a role and revoke it from all users",
     .run_data = ctl_role_delete},
    {{"role", "get", 1, 1, "role get ROLE", .options = OPTIONS_DATA},
     "show a role's permissions",
     .run_data = ctl_role_get},
    {{"role", "list", 0, 0, "role list", .options = OPTIONS_DATA},
     "list all roles",
     .run_data = ctl_role_list},
    {{"role", "grant-permission", 3, 4, "role grant-permission ROLE TYPE KEY [END]",
      .options = PERMISSION_OPTIONS},
     "give a role access to keys",
     "TYPE is read, write or readwrite. With END, the permission covers the keys from\n"
     "KEY up to but not including END. An empty KEY with --prefix means all keys.\n"
     "  metastorectl role grant-permission app readwrite /app/ --prefix\n",
     .run_data = ctl_role_grant_permission},
    {{"role", "revoke-permission", 2, 3, "role revoke-permission ROLE KEY [END]",
      .options = PERMISSION_OPTIONS},
     "remove a permission from a role",
     "Specify the keys exactly as they were granted.\n",
     .run_data = ctl_role_revoke_permission},
    {{"tenant", "add", 1, 1, "tenant add NAME",
      .options = QUOTA_OPTIONS | OPTION(TENANT_PREFIX) | OPTION(TENANT_USER)},
     "create a role that owns a prefix and has quotas",
     "The role may exist already, and the prefix may have keys. A new user has no\n"
     "password, so it needs a certificate or \"user passwd\". --user is your own login.\n"
     "  metastorectl tenant add blue --tenant-user blue --quota 1GiB\n",
     .run_data = ctl_tenant_add},
    {{"tenant", "ensure", 1, 1, "tenant ensure NAME",
      .options = QUOTA_OPTIONS | OPTION(TENANT_PREFIX) | OPTION(TENANT_USER)},
     "add a tenant, or set its quotas and user if it exists",
     .run_data = ctl_tenant_ensure},
    {{"tenant", "set", 1, 1, "tenant set NAME", .options = QUOTA_OPTIONS | OPTION(TENANT_USER)},
     "change a tenant's quotas, or add a user",
     .run_data = ctl_tenant_set},
    {{"tenant", "defaults", 0, 0, "tenant defaults",
      .options = QUOTA_OPTIONS | OPTION(AUTO) | OPTION(NO_AUTO)},
     "show or change the settings for new tenants",
     "With --auto, a role becomes a tenant if its first permission is readwrite on a\n"
     "free prefix that ends in a slash. That is how Kamaji sets up a control plane.\n",
     .run_data = ctl_tenant_defaults},
    {{"tenant", "list", 0, 1, "tenant list [NAME]", .options = OPTIONS_DATA},
     "show the tenants' sizes, quotas and load",
     "The load is the sum over all members, each since it started. DELAYED is the time\n"
     "that requests have waited for their turn. A tenant's user sees only that tenant.\n",
     .run_data = ctl_tenant_list},
    {{"tenant", "suspend", 1, 1, "tenant suspend NAME", .options = OPTIONS_DATA},
     "reject all requests of a tenant's users",
     "Its clients get the status Unavailable, and cannot renew their leases.\n",
     .run_data = ctl_tenant_suspend},
    {{"tenant", "resume", 1, 1, "tenant resume NAME", .options = OPTIONS_DATA},
     "serve a suspended tenant again",
     .run_data = ctl_tenant_resume},
    {{"tenant", "restore", 1, 1, "tenant restore NAME",
      .options = PREVIEW_OPTIONS | OPTION(SKIP_CHANGED) | OPTIONS_POINT | OPTION(FROM_BACKUP) |
                 OPTION(BACKUP_KEY_FILE)},
     "restore a tenant to an earlier revision or time",
     "Runs revert on the tenant's prefix. Its clients keep running, and their watches\n"
     "see the changes. See \"revert --help\".\n"
     "  metastorectl tenant restore blue --to-time 10:04Z\n",
     .run_data = ctl_tenant_restore},
    {{"tenant", "export", 1, 1, "tenant export NAME", .options = OPTIONS_DATA | OPTION(SUSPEND)},
     "print a tenant with its users, keys and leases",
     "The output contains password hashes. Without --suspend, it lacks later writes.\n"
     "  metastorectl tenant export blue --suspend |\n"
     "      metastorectl -e other:9121 tenant import\n",
     .run_data = ctl_tenant_export},
    {{"tenant", "import", 0, 1, "tenant import [FILE]", .options = OPTIONS_DATA},
     "create a tenant from an export",
     "The prefix must have no keys. The revision rises above that of the source, and\n"
     "the tenant's watches from older revisions fail as compacted. Other tenants keep\n"
     "their history. If the import is interrupted, run it again.\n",
     .run_data = ctl_tenant_import},
    {{"tenant", "remove", 1, 1, "tenant remove NAME",
      .options = OPTIONS_DATA | OPTION(DELETE_KEYS)},
     "delete a tenant's role and revoke its leases",
     "Its users stay, without access. So do its keys that have no lease.\n",
     .run_data = ctl_tenant_remove},
    {{"auth", "enable", 0, 0, "auth enable", .options = OPTIONS_DATA},
     "require all clients to authenticate",
     "The user root must exist. It is granted the role root if necessary.\n"
     "  metastorectl user add root && metastorectl auth enable\n",
     .run_data = ctl_auth_enable},
    {{"auth", "ensure", 0, 0, "auth ensure --user root",
      .options = OPTIONS_DATA | OPTION(SOCKET) | OPTION(NODE_DIR)},
     "require authentication, with this password for root",
     "Creates root and enables authentication, unless that has been done. If root has\n"
     "another password, replaces it through the admin socket of a member. Once set, a\n"
     "password is not set again, so a later \"user passwd root\" lasts until you pass a\n"
     "new one here. It is safe to run this at every start of a node.\n"
     "\n"
     "With --node-dir, only links that directory to --password-file, an absolute path.\n"
     "A node that starts there rejects \"auth disable\". It serves only its loopback and\n"
     "Unix URLs until authentication is enabled, and after a restore until this\n"
     "command has run. Add such a URL to its --listen-client-urls, and run the command\n"
     "there without --node-dir. To undo this, delete the link root-password from the\n"
     "directory, and restart the node.\n",
     .run_data = ctl_auth_ensure},
    {{"auth", "disable", 0, 0, "auth disable", .options = OPTIONS_DATA},
     "give all clients full access",
     .run_data = ctl_auth_disable},
    {{"auth", "status", 0, 0, "auth status", .options = OPTIONS_DATA},
     "show whether authentication is enabled",
     .run_data = ctl_auth_status},
    {{"auth", "reset-root", 0, 0, "auth reset-root", .options = OPTIONS_NODE | OPTION(INTERACTIVE)},
     "set a new password for root, without a login",
     "Uses the admin socket of a node on this machine. Prompts for the password, or\n"
     "reads it from the first line of standard input.\n",
     .run = ctl_reset_root},
    {{"snapshot", NULL, 0, 0, "snapshot", .options = OPTIONS_NODE},
     "take a snapshot of this node's state",
     .run = ctl_snapshot},

#include "supervisor/admin/commands.def"

    {{"member", "replace", 1, 2, "member replace MEMBER [URL]", .options = OPTIONS_NODE_OR_DATA},
     "replace a member with a new node of the same name",
     "Prints how to start the new node, whose peer URL is URL or else the old one, and\n"
     "waits until it has taken over. If it is interrupted, the cluster continues, and\n"
     "you can run it again. To replace a running member at the same URL, give its ID.\n",
     .run = ctl_replace_local,
     .run_data = ctl_replace_remote},
    {{"events", NULL, 0, ANY, "events [DIR...]",
      .options =
          OPTIONS_NODE_OR_DATA | OPTION(SINCE_TIME) | OPTION(UNTIL) | OPTION(KIND) | OPTION(LIMIT)},
     "show elections, crashes, stalls and other events",
     "With several --endpoints, merges the members' events by time. With DIR, reads a\n"
     "data directory instead, which also works for a stopped node. --limit keeps the\n"
     "newest events. TIME is a date and time (2026-11-21T10:04+01:00), a time in the\n"
     "last 12 hours (10:04Z), or an age (15m).\n"
     "The kinds are election, node, worker, slow, slow_fsync, write_stall, membership,\n"
     "alarm, quarantine, cluster_version, backup, standby and history. Root also sees\n"
     "request and undo, which name the client behind a transfer, a membership change\n"
     "or an undo.\n"
     "  metastorectl events --kind election --since 10:00Z --until 10:10Z\n",
     .run = ctl_events_local,
     .run_data = ctl_events_remote},
    {{"backup", "list", 1, 1, "backup list DIR", .options = OPTION(BACKUP_KEY_FILE) | OPTION(JSON)},
     "show the backups, and what can be restored",
     "The list verifies every file first, which Ctrl+C skips. Its only options are\n"
     "--backup-key-file and --json.\n",
     .run = ctl_backup_list},
    {{"backup", NULL, 0, 1, "backup FILE|-|--backup-dir DIR",
      .options = OPTIONS_NODE_OR_DATA | OPTION(LOCAL) | OPTION(BACKUP_DIR) | OPTION(BACKUP_KEEP) |
                 OPTION(BACKUP_KEY_FILE)},
     "write and verify a backup of the current data",
     "FILE must not exist yet, and - is standard output. With --endpoints, the backup\n"
     "is downloaded, which requires the root role. If the node has a backup key, the\n"
     "backup is encrypted with it. A download needs that key in --backup-key-file.\n"
     "FILE and DIR can be s3://BUCKET/NAME, with settings from the AWS_* variables.\n"
     "  metastorectl backup -e db1:9121,db2:9121 --backup-dir /backups --backup-keep 7\n",
     .run = ctl_backup,
     .run_data = ctl_backup_remote},

    {{"restore", NULL, 1, ANY, "restore FILE|DIR...",
      .options = OPTIONS_POINT | OPTION(DRY_RUN) | OPTION(DATA_DIR) | OPTION(ID) | OPTION(CLUSTER) |
                 OPTION(NODE_DIR) | OPTION(NAME) | OPTION(INITIAL_CLUSTER) |
                 OPTION(INITIAL_PEER_URLS) | OPTION(INITIAL_TOKEN) | OPTION(STORAGE) |
                 OPTION(RAFT_LOG) | OPTION(TOKEN) | OPTION(MIN_REVISION) | OPTION(KEEP_REVISION) |
                 OPTION(SALVAGE) | OPTION(WAL_DIR) | OPTION(BUMP_REVISION) |
                 OPTION(MARK_COMPACTED) | OPTION(SKIP_HASH_CHECK) | OPTION(MEMORY_MAP_SIZE) |
                 OPTION(WRITE_OUT) | OPTION(ETCD_WAL_DIR) | OPTION(SHRINK_CLUSTER) |
                 OPTION(BACKUP_KEY_FILE) | OPTION(JSON)},
     "create a new --data-dir from a backup or from etcd",
     "From a --backup-dir, restores the newest state, or the one that --to-time or\n"
     "--to-revision selects. TIME is a date and time (2026-11-21T10:04+01:00), a time\n"
     "in the last 12 hours (10:04Z), or an age (15m).\n"
     "  metastorectl restore s3://bucket/prod --to-time 10:04Z --data-dir restored\n\n"
     "The source may also be the data directory of a surviving member. If several\n"
     "sources are given, the one with the most up-to-date log is used. A corrupt\n"
     "source is an error. With --salvage, the readable parts of all sources are\n"
     "combined, and the output says what is missing.\n"
     "\nA snapshot of etcd, or the data directory or member/snap/db of a stopped etcd\n"
     "member, is converted. The source is never modified.\n"
     "\nWith --name or another option of etcdutl, the node is in DIR/member, not DIR/N.\n",
     .run = ctl_restore},
    {{"check", NULL, 1, 1, "check DIR|FILE",
      .options = OPTION(ETCD_WAL_DIR) | OPTION(BACKUP_KEY_FILE) | OPTION(JSON)},
     "check a data directory or backup for corruption",
     .run = ctl_check},
    {{"completion", "bash", 0, 0, "completion bash", .options = 0},
     "print the bash completion for both programs",
     "  source <(metastorectl completion bash)\n",
     .print = ctl_completion_bash},
    {{"completion", "zsh", 0, 0, "completion zsh", .options = 0},
     "print the same for zsh",
     "  source <(metastorectl completion zsh)   # after compinit\n",
     .print = ctl_completion_zsh},
    {{"completion", "fish", 0, 0, "completion fish", .options = 0},
     "print the same for fish",
     "  metastorectl completion fish | source\n",
     .print = ctl_completion_fish},
    {{"manual", "metastore", 0, 0, "manual metastore", .options = 0},
     "print the metastore man page",
     .print = ctl_node_manual},
    {{"manual", "metastorectl", 0, 0, "manual metastorectl", .options = 0},
     "print the metastorectl man page",
     .print = ctl_manual},
    {.syntax.name = NULL},
};
