/*
 * options: see options.h.
 */
#include "supervisor/ctl/cli/options.h"

#include <assert.h>
#include <stddef.h>

#include "common/config/client_variables.h"

#define POSITIVE .min = 1, .max = INT64_MAX
#define SECONDS  .min = 1, .max = OPTION_SECONDS_MAX

static const struct option_row rows[OPTION_END] = {
    [OPTION_PREFIX] = {"--prefix", "", .help = "all keys that begin with KEY"},
    [OPTION_EXACT] = {"--exact", "", .help = "only the key of that very name"},
    [OPTION_REVISION] = {"--revision", "N", "as it was at that revision", POSITIVE},
    [OPTION_SINCE] = {"--since", "N", "begin with the changes of that revision", POSITIVE},
    [OPTION_LIMIT] = {"--limit", "N", "end after so many", POSITIVE},
    [OPTION_KEYS_ONLY] = {"--keys-only", "", .help = "without the values"},
    [OPTION_COUNT] = {"--count", "", "only how many there are", .excludes = OPTION(LIMIT)},
    [OPTION_LOCAL] = {"--local", "", .help = "what the node has, perhaps stale; needs no leader"},
    [OPTION_TTL] = {"--ttl", "SECONDS", "time to live of a new lease for the key", SECONDS},
    [OPTION_LEASE] = {"--lease", "ID", "the key ends with this lease", .excludes = OPTION(TTL)},
    [OPTION_IF_REVISION] = {"--if-revision", "N", "only if the key last changed at that revision",
                            POSITIVE, .excludes = OPTION(PREFIX) | OPTION(IF_ABSENT)},
    [OPTION_IF_ABSENT] = {"--if-absent", "", .help = "only if there is no such key"},
    [OPTION_WAIT] = {"--wait", "SECONDS", "give up after that time; 0: do not wait",
                     .max = OPTION_SECONDS_MAX},
    [OPTION_FOLLOW] = {"--follow", "", .help = "go on, and print each new leader"},
    [OPTION_FROM] = {"--from", "URLS", .help = "a running etcd or metastore to copy and follow"},
    [OPTION_FROM_PREFIX] = {"--from-prefix", "PREFIX", .help = "only the keys that begin with it"},
    [OPTION_FROM_CACERT] = {"--from-cacert", "FILE", .help = "as --cacert, for the source"},
    [OPTION_FROM_CERT] = {"--from-cert", "FILE", .help = "as --cert, for the source"},
    [OPTION_FROM_KEY] = {"--from-key", "FILE", .help = "as --key, for the source"},
    [OPTION_FROM_USER] = {"--from-user", "NAME:PASSWORD", "as --user, for the source",
                          .variable = MS_CLIENT_FROM_USER},
    [OPTION_REPLACE] = {"--replace", "",
                        .help = "overwrite and delete what the source does not have"},
    [OPTION_ONCE] = {"--once", "", .help = "do it once and end"},
    [OPTION_DATA_DIR] = {"--data-dir", "DIR", .help = "where the new node's directory is made"},
    [OPTION_ID] = {"--id", "N", .help = "the new node's position in --cluster"},
    [OPTION_CLUSTER] = {"--cluster", "URLS", .help = "peer URLs of all members of the new cluster"},
    [OPTION_STORAGE] = {"--storage", "memory|rocksdb", .help = "its state engine"},
    [OPTION_RAFT_LOG] = {"--raft-log", "wal|rocksdb", .help = "where its Raft log lives"},
    [OPTION_TOKEN] = {"--token", "TEXT",
                      .help = "tells the new cluster from others of that backup"},
    [OPTION_LEARNER] = {"--learner", "", .help = NULL},
    [OPTION_ENDPOINTS] = {"--endpoints", "URLS", "comma-separated nodes (default: this machine's)",
                          'e', .variable = MS_CLIENT_ENDPOINTS},
    [OPTION_CACERT] = {"--cacert", "FILE", "trust these authorities, not the system's",
                       .variable = MS_CLIENT_CACERT},
    [OPTION_CERT] = {"--cert", "FILE", "client certificate", .variable = MS_CLIENT_CERT},
    [OPTION_KEY] = {"--key", "FILE", "its private key", .variable = MS_CLIENT_KEY},
    [OPTION_USER] = {"--user", "NAME:PASSWORD", "log in, where the store has users",
                     .variable = MS_CLIENT_USER},
    [OPTION_TIMEOUT] = {"--timeout", "SECONDS", "for one request, over all nodes", SECONDS,
                        .variable = MS_CLIENT_TIMEOUT, .default_value = "10"},
    [OPTION_OUTPUT] = {"--output", "table|json|raw", "for people, programs or pipes", 'o',
                       .variable = MS_CLIENT_OUTPUT, .default_value = "table"},
    [OPTION_SOCKET] = {"--socket", "FILE", "admin socket (default: this machine's node)", 'S',
                       .variable = "METASTORE_ADMIN_SOCKET"},
    [OPTION_JSON] = {"--json", "", "answer in JSON", .excludes = OPTION(OUTPUT)},
    [OPTION_HELP] = {"--help", "", "show the help", .letter = 'h'},
    [OPTION_VERSION] = {"--version", "", .help = "show the version"},
};

const struct option_row *options_row(enum option_id id)
{
    assert(id < OPTION_END);
    return &rows[id];
}
