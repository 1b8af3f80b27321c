/*
 * The table of metastorectl's options. Argument parsing, the help text, the man page and shell
 * completion are all based on this table.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_OPTIONS_H
#define METASTORE_SUPERVISOR_CTL_CLI_OPTIONS_H

#include <stdint.h>

/* All options, in the order shown in the help. */
enum option_id {
    OPTION_TENANT_PREFIX,
    OPTION_TENANT_USER,
    OPTION_QUOTA,
    OPTION_QUOTA_KEYS,
    OPTION_QUOTA_LEASES,
    OPTION_AUTO,
    OPTION_NO_AUTO,
    OPTION_DELETE_KEYS,
    OPTION_SUSPEND,
    OPTION_PREFIX,
    OPTION_OPEN_ENDED,
    OPTION_EXACT,
    OPTION_NAMESPACE,
    OPTION_REVISION,
    OPTION_SINCE_TIME,
    OPTION_SINCE,
    OPTION_UNTIL,
    OPTION_KIND,
    OPTION_LIMIT,
    OPTION_KEYS_ONLY,
    OPTION_COUNT,
    OPTION_LOCAL,
    OPTION_TTL,
    OPTION_LEASE,
    OPTION_IF_REVISION,
    OPTION_IF_ABSENT,
    OPTION_WAIT,
    OPTION_FOLLOW,
    OPTION_DETAIL,
    OPTION_NO_PASSWORD,
    OPTION_NEW_PASSWORD,
    OPTION_INTERACTIVE,
    OPTION_FROM,
    OPTION_FROM_CACERT,
    OPTION_FROM_CERT,
    OPTION_FROM_KEY,
    OPTION_FROM_USER,
    OPTION_FROM_PASSWORD,
    OPTION_FROM_PASSWORD_FILE,
    OPTION_MAX_RATE,
    OPTION_ABORT,
    OPTION_ONCE,
    OPTION_INTERVAL,
    OPTION_FORCE,
    OPTION_FILE,
    OPTION_BY,
    OPTION_TO_TIME,
    OPTION_TO_REVISION,
    OPTION_FROM_BACKUP,
    OPTION_SERIES,
    OPTION_SKIP_CHANGED,
    OPTION_DRY_RUN,
    OPTION_CONFIRM,
    OPTION_DATA_DIR,
    OPTION_ID,
    OPTION_CLUSTER,
    OPTION_NODE_DIR,
    OPTION_NAME,
    OPTION_INITIAL_CLUSTER,
    OPTION_INITIAL_PEER_URLS,
    OPTION_INITIAL_TOKEN,
    OPTION_STORAGE,
    OPTION_RAFT_LOG,
    OPTION_TOKEN,
    OPTION_MIN_REVISION,
    OPTION_KEEP_REVISION,
    OPTION_SALVAGE,
    OPTION_WAL_DIR,
    OPTION_BUMP_REVISION,
    OPTION_MARK_COMPACTED,
    OPTION_SKIP_HASH_CHECK,
    OPTION_MEMORY_MAP_SIZE,
    OPTION_WRITE_OUT,
    OPTION_ETCD_WAL_DIR,
    OPTION_SHRINK_CLUSTER,
    OPTION_BACKUP_DIR,
    OPTION_BACKUP_KEEP,
    OPTION_BACKUP_KEY_FILE,
    OPTION_UNCHECKED,
    OPTION_LEARNER,
    OPTION_ENDPOINTS,
    OPTION_CACERT,
    OPTION_CERT,
    OPTION_KEY,
    OPTION_USER,
    OPTION_PASSWORD,
    OPTION_PASSWORD_FILE,
    OPTION_TIMEOUT,
    OPTION_OUTPUT,
    OPTION_SOCKET,
    OPTION_JSON,
    OPTION_HELP,
    OPTION_VERSION,
    OPTION_END,
};

/* A set of options, as a bit mask. */
__extension__ typedef unsigned __int128 option_set;
#define OPTION_BIT(id) ((option_set)1 << (id))
#define OPTION(name)   OPTION_BIT(OPTION_##name)
static_assert(OPTION_END <= 8 * sizeof(option_set), "there are too many options for option_set");

/* Options that have a meaning only for a connection to the client API. */
#define OPTIONS_CONNECTION                                                            \
    (OPTION(ENDPOINTS) | OPTION(CACERT) | OPTION(CERT) | OPTION(KEY) | OPTION(USER) | \
     OPTION(PASSWORD) | OPTION(PASSWORD_FILE))
/* Options accepted by all data commands (the commands that use the etcd API). */
#define OPTIONS_DATA (OPTIONS_CONNECTION | OPTION(TIMEOUT) | OPTION(OUTPUT) | OPTION(JSON))
/* Options accepted by all commands that use the admin socket. */
#define OPTIONS_NODE (OPTION(SOCKET) | OPTION(JSON))
/* Options accepted by the commands that use either the admin socket or the etcd API. */
#define OPTIONS_NODE_OR_DATA (OPTIONS_DATA | OPTION(SOCKET))
/* Options that connect to the source of `import --from` and `mirror`. */
#define OPTIONS_SOURCE                                                           \
    (OPTION(FROM) | OPTION(FROM_CACERT) | OPTION(FROM_CERT) | OPTION(FROM_KEY) | \
     OPTION(FROM_USER) | OPTION(FROM_PASSWORD) | OPTION(FROM_PASSWORD_FILE))
/* Options that select a state in a backup directory. */
#define OPTIONS_POINT (OPTION(TO_TIME) | OPTION(TO_REVISION) | OPTION(SERIES))
/* Options of the commands that follow a source. */
#define OPTIONS_FOLLOW  (OPTIONS_SOURCE | OPTION(MAX_RATE) | OPTION(INTERVAL))
#define OPTIONS_MIGRATE (OPTIONS_FOLLOW | OPTION(ONCE))

/* Options listed in the general help instead of under a command. */
#define OPTIONS_GENERAL (OPTIONS_DATA | OPTION(SOCKET) | OPTION(HELP) | OPTION(VERSION))

/* Upper limit for durations in seconds, chosen so that the value in nanoseconds fits in 63 bits. */
#define OPTION_SECONDS_MAX UINT64_C(9000000000)

/*
 * The kind of credential that an option holds. The parser erases passwords from the command line,
 * and removes the variables of all credentials from the environment.
 */
enum option_credential {
    CREDENTIAL_NONE,
    CREDENTIAL_USER, /* NAME or NAME:PASSWORD */
    CREDENTIAL_PASSWORD,
    CREDENTIAL_FILE, /* The path of a file that contains a password. */
};

/* The unit of a numeric option. Its value may also be written with other units of that kind. */
enum option_value {
    VALUE_PLAIN,
    VALUE_SECONDS,
    VALUE_BYTES,
    VALUE_MIB,
};

struct option_row {
    const char *flag; /* Long name, including the leading dashes. */
    /*
     * Placeholder for the option's value in the help text. "" means that the option takes no value,
     * and "a|b" lists the allowed choices.
     */
    const char *metavar;
    /*
     * Help text. If NULL, the option is omitted from the option lists and appears only in its
     * command's usage line.
     */
    const char *help;
    char letter;               /* Short option letter, or 0. */
    const char *variable;      /* Environment variable that supplies the value, or NULL. */
    const char *default_value; /* Default value, or NULL. */
    uint64_t min;
    uint64_t max; /* Largest allowed number, or 0 if the value is not numeric. */
    enum option_value value;
    bool is_list;
    bool is_unique;      /* If true, a second use is an error, instead of replacing the first. */
    option_set excludes; /* Set of options that cannot be combined with this option. */
    enum option_credential credential;
    /*
     * If not NULL, the option is recognized only if it follows this command name on the command
     * line. If several rows match the same flag, the first one is used.
     */
    const char *command;
};

/* Returns the table row for id, which must not be OPTION_END. */
const struct option_row *options_row(enum option_id id);

#endif
