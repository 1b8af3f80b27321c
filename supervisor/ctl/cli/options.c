#include "supervisor/ctl/cli/options.h"

#include <assert.h>
#include <stddef.h>

#include "common/config/client_variables.h"

#define POSITIVE .min = 1, .max = INT64_MAX
#define SECONDS  .min = 1, .max = OPTION_SECONDS_MAX

static const struct option_row rows[OPTION_END] = {
    [OPTION_PREFIX] = {"--prefix", "", .help = "apply to all keys that start with KEY"},
    [OPTION_EXACT] = {"--exact", "", .help = "match only this key, not a prefix"},
    [OPTION_REVISION] = {"--revision", "N", "read at revision N", POSITIVE},
    [OPTION_SINCE] = {"--since", "N", "start with the changes at revision N", POSITIVE},
    [OPTION_LIMIT] = {"--limit", "N", "stop after N results", POSITIVE},
    [OPTION_KEYS_ONLY] = {"--keys-only", "", .help = "omit the values"},
    [OPTION_COUNT] = {"--count", "", "print only the number of keys", .excludes = OPTION(LIMIT)},
    [OPTION_LOCAL] = {"--local", "",
                      .help = "use the node's local data, which may be stale; needs no leader"},
    [OPTION_TTL] = {"--ttl", "SECONDS", "TTL of a new lease for the key", SECONDS},
    [OPTION_LEASE] = {"--lease", "ID", "attach the key to this lease", .excludes = OPTION(TTL)},
    [OPTION_IF_REVISION] = {"--if-revision", "N", "only if the key was last modified at revision N",
                            POSITIVE, .excludes = OPTION(PREFIX) | OPTION(IF_ABSENT)},
    [OPTION_IF_ABSENT] = {"--if-absent", "", .help = "only if the key does not exist"},
    [OPTION_WAIT] = {"--wait", "SECONDS", "maximum time to wait; 0 means do not wait",
                     .max = OPTION_SECONDS_MAX},
    [OPTION_FOLLOW] = {"--follow", "", .help = "keep running and print each new leader"},
    [OPTION_FROM] = {"--from", "URLS", .help = "running etcd or metastore to copy and follow"},
    [OPTION_FROM_PREFIX] = {"--from-prefix", "PREFIX",
                            .help = "copy only the keys with this prefix"},
    [OPTION_FROM_CACERT] = {"--from-cacert", "FILE", .help = "like --cacert, for the source"},
    [OPTION_FROM_CERT] = {"--from-cert", "FILE", .help = "like --cert, for the source"},
    [OPTION_FROM_KEY] = {"--from-key", "FILE", .help = "like --key, for the source"},
    [OPTION_FROM_USER] = {"--from-user", "NAME:PASSWORD", "like --user, for the source",
                          .variable = MS_CLIENT_FROM_USER},
    [OPTION_REPLACE] = {"--replace", "",
                        .help = "overwrite existing keys and delete keys not in the source"},
    [OPTION_ONCE] = {"--once", "", .help = "run once and exit"},
    [OPTION_DATA_DIR] = {"--data-dir", "DIR", .help = "where to create the new node's directory"},
    [OPTION_ID] = {"--id", "N", .help = "the new node's position in --cluster"},
    [OPTION_CLUSTER] = {"--cluster", "URLS", .help = "peer URLs of all members of the new cluster"},
    [OPTION_STORAGE] = {"--storage", "memory|rocksdb", .help = "storage engine of the new node"},
    [OPTION_RAFT_LOG] = {"--raft-log", "wal|rocksdb", .help = "Raft log backend of the new node"},
    [OPTION_TOKEN] = {"--token", "TEXT",
                      .help = "distinguishes clusters restored from the same backup"},
    [OPTION_MIN_REVISION] = {"--min-revision", "N", "use only revisions above N", .min = 1,
                             .max = UINT64_C(1) << 62},
    [OPTION_LEARNER] = {"--learner", "", .help = NULL},
    [OPTION_ENDPOINTS] = {"--endpoints", "URLS",
                          "comma-separated node URLs (default: the local node)", 'e',
                          .variable = MS_CLIENT_ENDPOINTS},
    [OPTION_CACERT] = {"--cacert", "FILE", "CA certificates to trust instead of the system's",
                       .variable = MS_CLIENT_CACERT},
    [OPTION_CERT] = {"--cert", "FILE", "client certificate", .variable = MS_CLIENT_CERT},
    [OPTION_KEY] = {"--key", "FILE", "private key of the client certificate",
                    .variable = MS_CLIENT_KEY},
    [OPTION_USER] = {"--user", "NAME:PASSWORD",
                     "credentials, if the server requires authentication",
                     .variable = MS_CLIENT_USER},
    [OPTION_TIMEOUT] = {"--timeout", "SECONDS", "time limit per request, across all endpoints",
                        SECONDS, .variable = MS_CLIENT_TIMEOUT, .default_value = "10"},
    [OPTION_OUTPUT] = {"--output", "table|json|raw", "output format", 'o',
                       .variable = MS_CLIENT_OUTPUT, .default_value = "table"},
    [OPTION_SOCKET] = {"--socket", "FILE", "admin socket (default: the local node's)", 'S',
                       .variable = "METASTORE_ADMIN_SOCKET"},
    [OPTION_JSON] = {"--json", "", "print JSON", .excludes = OPTION(OUTPUT)},
    [OPTION_HELP] = {"--help", "", "show the help", .letter = 'h'},
    [OPTION_VERSION] = {"--version", "", .help = "show the version"},
};

const struct option_row *options_row(enum option_id id)
{
    assert(id < OPTION_END);
    return &rows[id];
}
