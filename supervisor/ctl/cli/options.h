/*
 * options: the one table of metastorectl's options, for parsing, help, manual and completion.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_OPTIONS_H
#define METASTORE_SUPERVISOR_CTL_CLI_OPTIONS_H

#include <stdint.h>

/* In the order of the help. */
enum option_id {
    OPTION_PREFIX,
    OPTION_EXACT,
    OPTION_REVISION,
    OPTION_SINCE,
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
    OPTION_FROM,
    OPTION_FROM_PREFIX,
    OPTION_FROM_CACERT,
    OPTION_FROM_CERT,
    OPTION_FROM_KEY,
    OPTION_FROM_USER,
    OPTION_REPLACE,
    OPTION_ONCE,
    OPTION_DATA_DIR,
    OPTION_ID,
    OPTION_CLUSTER,
    OPTION_STORAGE,
    OPTION_RAFT_LOG,
    OPTION_TOKEN,
    OPTION_LEARNER,
    OPTION_ENDPOINTS,
    OPTION_CACERT,
    OPTION_CERT,
    OPTION_KEY,
    OPTION_USER,
    OPTION_TIMEOUT,
    OPTION_OUTPUT,
    OPTION_SOCKET,
    OPTION_JSON,
    OPTION_HELP,
    OPTION_VERSION,
    OPTION_END,
};

/* Sets of options are bits of a uint64_t. */
#define OPTION_BIT(id) (UINT64_C(1) << (id))
#define OPTION(name)   OPTION_BIT(OPTION_##name)
_Static_assert(OPTION_END <= 64, "option sets must fit in a uint64_t");

/* Those of all commands for data; of all for a running node; of a copy of a running store. */
#define OPTIONS_DATA                                                                  \
    (OPTION(ENDPOINTS) | OPTION(CACERT) | OPTION(CERT) | OPTION(KEY) | OPTION(USER) | \
     OPTION(TIMEOUT) | OPTION(OUTPUT) | OPTION(JSON))
#define OPTIONS_NODE (OPTION(SOCKET) | OPTION(JSON))
#define OPTIONS_MIRROR                                                              \
    (OPTION(FROM) | OPTION(FROM_PREFIX) | OPTION(FROM_CACERT) | OPTION(FROM_CERT) | \
     OPTION(FROM_KEY) | OPTION(FROM_USER) | OPTION(REPLACE) | OPTION(ONCE))

/* Those that belong to no command in particular. */
#define OPTIONS_GENERAL (OPTIONS_DATA | OPTION(SOCKET) | OPTION(HELP) | OPTION(VERSION))

/* Of any time span: in nanoseconds it still fits the clock. */
#define OPTION_SECONDS_MAX UINT64_C(9000000000)

struct option_row {
    const char *flag;     /* with its dashes */
    const char *metavar;    /* of its value; "": it has none; "a|b": one of these words */
    const char *help;     /* NULL: only the usage of its command tells of it */
    char letter;          /* the short form, or 0 */
    const char *variable; /* in the environment, or NULL */
    const char *default_value; /* the default, or NULL */
    uint64_t min;
    uint64_t max;      /* 0: the value is no number */
    uint64_t excludes; /* options that contradict it */
};

/* The row of any id but OPTION_END. */
const struct option_row *options_row(enum option_id id);

#endif
