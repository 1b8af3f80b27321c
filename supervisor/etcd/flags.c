#include "supervisor/etcd/flags.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define COPY(name, type, option, usual, note)  {name, ETCD_##type, ETCD_COPY, option, usual, note}
#define LIMIT(name, type, option, usual, note) {name, ETCD_##type, ETCD_LIMIT, option, usual, note}
#define DERIVED(name, type, option, usual, note) \
    {name, ETCD_##type, ETCD_DERIVED, option, usual, note}
#define ALIAS(name, type, flag)   {name, ETCD_##type, ETCD_ALIAS, flag, "", ""}
#define BUILTIN(name, type, note) {name, ETCD_##type, ETCD_BUILTIN, "", "", note}
#define IGNORED(name, type, reason, usual, note) \
    {name, ETCD_##type, ETCD_IGNORED,            \
     "",   usual,       sizeof(note) > 1 ? BECAUSE_##reason " " note : BECAUSE_##reason}
#define REJECTED(name, type, usual, note) {name, ETCD_##type, ETCD_REJECTED, "", usual, note}
/* The name that a flag had before etcd 3.6. */
#define EXPERIMENTAL(name, type) ALIAS("experimental-" name, type, name)

/*
 * The only reasons to ignore a flag. None covers a flag that restricts access or shortens a
 * lifetime: such a flag must be honored (restrictions.h) or REJECTED.
 */
#define BECAUSE_TUNING      "It tunes etcd's internals."
#define BECAUSE_DIAGNOSTICS "It affects only diagnostics."
#define BECAUSE_ABSENT      "It belongs to a feature that is always off."
#define BECAUSE_OBSOLETE    "etcd ignores it too."

#define NO_DISCOVERY \
    "metastore has no discovery service. Use --initial-cluster or --discovery-srv instead."
#define NO_V2        "A v2 request gets an error that says so."
#define STATE_CHECKS "The members always compare hashes of their state."
#define LEASE_TTLS   "The remaining TTLs of leases are always recorded."

/* clang-format off */
static const struct etcd_flag flags[] = {
    /* The program */
    DERIVED("config-file", STRING, "", "", "Reads the flags from a YAML file, and ignores all other flags and ETCD_* variables."),
    DERIVED("version", BOOL, "", "", "Prints the version and exits."),

    /* The member */
    COPY("name", STRING, "name", "default", ""),
    DERIVED("data-dir", STRING, "node-dir", "", "The default is NAME.etcd."),
    COPY("wal-dir", STRING, "wal-dir", "", ""),
    COPY("listen-peer-urls", LIST, "listen-peer-urls", "http://localhost:2380", ""),
    COPY("listen-client-urls", LIST, "listen-client-urls", "http://localhost:2379", ""),
    DERIVED("listen-client-http-urls", LIST, "", "", "These URLs serve everything but gRPC. The other client URLs then serve only gRPC, health checks and metrics."),
    COPY("listen-metrics-urls", LIST, "listen-metrics", "", "As in etcd, an https URL requires the same certificates as a client URL."),
    DERIVED("snapshot-count", UINT, "snapshot-count", "", "0 selects the default, 10000."),
    LIMIT("snapshot-catchup-entries", UINT, "snapshot-catch-up-entries", "", ""),
    COPY("heartbeat-interval", UINT, "heartbeat-interval", "100", ""),
    COPY("election-timeout", UINT, "election-timeout", "1000", ""),
    DERIVED("quota-backend-bytes", INT, "quota-backend-bytes", "0", "0 means 2 GiB, and a negative value means no quota."),
    DERIVED("auto-compaction-mode", STRING, "", "periodic", "Selects how --auto-compaction-retention is read: periodic or revision."),
    DERIVED("auto-compaction-retention", STRING, "", "0", "The history to keep: a number of hours, a duration, or a number of revisions. With 0, history is compacted only if space runs out."),
    LIMIT("max-txn-ops", UINT, "max-txn-ops", "", ""),
    LIMIT("max-request-bytes", UINT, "max-request-bytes", "", ""),
    DERIVED("max-concurrent-streams", UINT, "max-concurrent-streams", "", "The default is 10000, and 0 selects the highest limit."),
    LIMIT("grpc-keepalive-min-time", DURATION, "grpc-keepalive-min-time", "5s", ""),
    LIMIT("grpc-keepalive-interval", DURATION, "grpc-keepalive-interval", "2h", ""),
    LIMIT("grpc-keepalive-timeout", DURATION, "grpc-keepalive-timeout", "20s", ""),
    DERIVED("watch-progress-notify-interval", DURATION, "watch-progress-notify-interval", "", "0 selects the default, 10m."),

    /* The cluster */
    COPY("initial-advertise-peer-urls", LIST, "advertise-peer-urls", "http://localhost:2380", ""),
    COPY("advertise-client-urls", LIST, "advertise", "http://localhost:2379", ""),
    DERIVED("initial-cluster", LIST, "initial-cluster", "", "The default is this member alone."),
    DERIVED("initial-cluster-state", STRING, "join", "new", "The value is new or existing."),
    COPY("initial-cluster-token", STRING, "cluster-token", "etcd-cluster", ""),
    COPY("strict-reconfig-check", BOOL, "strict-reconfig-check", "true", ""),
    LIMIT("max-learners", INT, "max-learners", "1", ""),
    COPY("force-new-cluster", BOOL, "force-new-cluster", "", ""),
    IGNORED("pre-vote", BOOL, TUNING, "true", "Pre-vote is always on."),

    /* TLS for clients */
    COPY("cert-file", STRING, "tls-cert", "", ""),
    COPY("key-file", STRING, "tls-key", "", ""),
    COPY("trusted-ca-file", STRING, "tls-client-ca", "", "As in etcd, clients must then present a certificate."),
    COPY("client-cert-auth", BOOL, "tls-client-login", "false", "Requires --trusted-ca-file."),
    COPY("client-crl-file", STRING, "tls-client-crl", "", "Requires --trusted-ca-file."),
    COPY("auto-tls", BOOL, "auto-tls", "", ""),
    DERIVED("cipher-suites", LIST, "tls-cipher-suites", "", "Applies only to clients, because peers use TLS 1.3. Suites with 3DES or RC4 are left out, with a warning."),
    COPY("tls-min-version", STRING, "tls-min-version", "", ""),
    DERIVED("tls-max-version", STRING, "", "TLS1.3", "Applies only to clients, because peers use TLS 1.3."),
    DERIVED("client-cert-allowed-hostname", LIST, "tls-client-allowed-names", "", "Only alternative names match. Requires --trusted-ca-file."),
    DERIVED("client-cert-allowed-cn", LIST, "tls-client-allowed-names", "", "Only the common name matches. etcd has this setting only in its YAML file, as allowed-cn."),
    BUILTIN("client-cert-file", STRING, "etcd's JSON gateway needs this certificate to connect to its own client port. metastore makes no such connection."),
    BUILTIN("client-key-file", STRING, ""),
    DERIVED("self-signed-cert-validity", UINT, "", "", "The validity of a new self-signed certificate, in years. The default is 10 instead of 1."),

    /* TLS between peers */
    COPY("peer-cert-file", STRING, "peer-tls-cert", "", ""),
    COPY("peer-key-file", STRING, "peer-tls-key", "", ""),
    COPY("peer-trusted-ca-file", STRING, "peer-tls-ca", "", "The default is the system's CA file, or SSL_CERT_FILE. SSL_CERT_DIR is not read. Peers must still present a certificate."),
    DERIVED("peer-client-cert-auth", BOOL, "", "", "With --peer-cert-file, peers must always present a certificate."),
    COPY("peer-crl-file", STRING, "peer-tls-crl", "", ""),
    DERIVED("peer-cert-allowed-cn", LIST, "peer-tls-allowed-names", "", "Only the common name matches."),
    DERIVED("peer-cert-allowed-hostname", LIST, "peer-tls-allowed-names", "", "Only alternative names match. With the system's CAs, the default is the domain in --discovery-srv."),
    COPY("peer-auto-tls", BOOL, "peer-auto-tls", "", ""),
    COPY("peer-client-cert-file", STRING, "peer-tls-client-cert", "", ""),
    COPY("peer-client-key-file", STRING, "peer-tls-client-key", "", ""),
    COPY("peer-skip-client-san-verification", BOOL, "peer-tls-skip-host-check", "", "Without it, a certificate is compared with the member's peer URL, not with the source address."),

    /* HTTP and authentication */
    COPY("cors", LIST, "cors", "*", ""),
    COPY("host-whitelist", LIST, "allowed-hosts", "*", "IP addresses and the node's own names are always allowed."),
    DERIVED("enable-grpc-gateway", BOOL, "", "true", "The value false turns off the JSON API, the REST API and the web console. Health checks and metrics stay on."),
    DERIVED("auth-token", STRING, "", "simple", "With jwt, a token expires after its ttl (5m by default) even if it is used, and --auth-token-ttl does not apply. With an empty value, or jwt without priv-key, the member accepts no passwords. Tokens are always signed with metastore's own keys."),
    DERIVED("auth-token-ttl", UINT, "auth-token-ttl", "", "The value is in seconds. The default is 3600 instead of 300."),
    LIMIT("bcrypt-cost", UINT, "bcrypt-cost", "10", ""),

    /* Logging and monitoring */
    DERIVED("log-level", STRING, "log-level", "", "The levels dpanic, panic and fatal mean error."),
    DERIVED("debug", BOOL, "", "", "Same as --log-level debug."),
    DERIVED("log-format", STRING, "log-format", "json", "The value is json or console."),
    DERIVED("log-outputs", LIST, "log-file", "", "Lists one or two of stderr, stdout and file names. The values default and systemd/journal mean stderr."),
    ALIAS("log-output", LIST, "log-outputs"),
    IGNORED("logger", STRING, DIAGNOSTICS, "zap", ""),
    IGNORED("log-package-levels", STRING, DIAGNOSTICS, "", ""),
    IGNORED("enable-log-rotation", BOOL, DIAGNOSTICS, "false", "Use logrotate with copytruncate."),
    IGNORED("log-rotation-config-json", STRING, DIAGNOSTICS, "", ""),
    IGNORED("metrics", STRING, DIAGNOSTICS, "basic", "The set of metrics is fixed."),
    IGNORED("enable-pprof", BOOL, DIAGNOSTICS, "false", ""),
    IGNORED("warning-apply-duration", DURATION, DIAGNOSTICS, "", "The log line of a slow request includes the time to apply it."),
    LIMIT("warning-unary-request-duration", DURATION, "slow-request-threshold", "300ms", ""),
    IGNORED("enable-distributed-tracing", BOOL, DIAGNOSTICS, "false", ""),
    IGNORED("distributed-tracing-address", STRING, DIAGNOSTICS, "", ""),
    IGNORED("distributed-tracing-service-name", STRING, DIAGNOSTICS, "", ""),
    IGNORED("distributed-tracing-instance-id", STRING, DIAGNOSTICS, "", ""),
    IGNORED("distributed-tracing-sampling-rate", INT, DIAGNOSTICS, "", ""),

    /* Corruption checks and feature gates */
    DERIVED("feature-gates", LIST, "", "", "InitialCorruptCheck, CompactHashCheck, LeaseCheckpoint and LeaseCheckpointPersist are always on. The other gates have no effect."),
    DERIVED("corrupt-check-time", DURATION, "state-check-interval", "", "0 selects the default, 5m."),
    BUILTIN("compact-hash-check-time", DURATION, STATE_CHECKS),
    BUILTIN("experimental-initial-corrupt-check", BOOL, STATE_CHECKS),
    BUILTIN("experimental-compact-hash-check-enabled", BOOL, STATE_CHECKS),
    BUILTIN("experimental-enable-lease-checkpoint", BOOL, LEASE_TTLS),
    BUILTIN("experimental-enable-lease-checkpoint-persist", BOOL, LEASE_TTLS),

    /* etcd's internals */
    IGNORED("unsafe-no-fsync", BOOL, TUNING, "false", "Writes are always synced to disk."),
    IGNORED("max-snapshots", UINT, TUNING, "", ""),
    IGNORED("max-wals", UINT, TUNING, "", ""),
    IGNORED("initial-election-tick-advance", BOOL, TUNING, "", ""),
    IGNORED("backend-batch-interval", DURATION, TUNING, "", ""),
    IGNORED("backend-batch-limit", INT, TUNING, "", ""),
    IGNORED("backend-bbolt-freelist-type", STRING, TUNING, "", ""),
    IGNORED("bootstrap-defrag-threshold-megabytes", UINT, TUNING, "", ""),
    IGNORED("compaction-batch-limit", INT, TUNING, "", ""),
    IGNORED("compaction-sleep-interval", DURATION, TUNING, "", ""),
    IGNORED("downgrade-check-time", DURATION, ABSENT, "", ""),
    IGNORED("next-cluster-version-compatible", BOOL, TUNING, "false", ""),
    IGNORED("memory-mlock", BOOL, TUNING, "false", ""),
    IGNORED("raft-read-timeout", DURATION, TUNING, "", ""),
    IGNORED("raft-write-timeout", DURATION, TUNING, "", ""),
    IGNORED("socket-reuse-port", BOOL, TUNING, "false", ""),
    IGNORED("socket-reuse-address", BOOL, TUNING, "", ""),
    IGNORED("experimental-stop-grpc-service-on-defrag", BOOL, TUNING, "false", ""),
    IGNORED("experimental-txn-mode-write-with-shared-buffer", BOOL, TUNING, "", ""),

    /* The v2 API and its proxy */
    IGNORED("enable-v2", BOOL, ABSENT, "false", NO_V2),
    IGNORED("experimental-enable-v2v3", STRING, ABSENT, "", NO_V2),
    IGNORED("v2-deprecation", STRING, ABSENT, "", ""),
    REJECTED("proxy", STRING, "off", "metastore has no proxy mode. Connect the clients to the members."),
    IGNORED("proxy-failure-wait", UINT, ABSENT, "", ""),
    IGNORED("proxy-refresh-interval", UINT, ABSENT, "", ""),
    IGNORED("proxy-dial-timeout", UINT, ABSENT, "", ""),
    IGNORED("proxy-write-timeout", UINT, ABSENT, "", ""),
    IGNORED("proxy-read-timeout", UINT, ABSENT, "", ""),

    /* Discovery */
    REJECTED("discovery", STRING, "", NO_DISCOVERY),
    COPY("discovery-srv", STRING, "discovery-srv", "", ""),
    COPY("discovery-srv-name", STRING, "discovery-srv-name", "", ""),
    REJECTED("discovery-endpoints", LIST, "", NO_DISCOVERY),
    REJECTED("discovery-token", STRING, "", NO_DISCOVERY),
    IGNORED("discovery-fallback", STRING, ABSENT, "", ""),
    IGNORED("discovery-proxy", STRING, ABSENT, "", ""),
    IGNORED("discovery-dial-timeout", DURATION, ABSENT, "", ""),
    IGNORED("discovery-request-timeout", DURATION, ABSENT, "", ""),
    IGNORED("discovery-keepalive-time", DURATION, ABSENT, "", ""),
    IGNORED("discovery-keepalive-timeout", DURATION, ABSENT, "", ""),
    IGNORED("discovery-insecure-transport", BOOL, ABSENT, "", ""),
    IGNORED("discovery-insecure-skip-tls-verify", BOOL, ABSENT, "", ""),
    IGNORED("discovery-cert", STRING, ABSENT, "", ""),
    IGNORED("discovery-key", STRING, ABSENT, "", ""),
    IGNORED("discovery-cacert", STRING, ABSENT, "", ""),
    IGNORED("discovery-user", STRING, ABSENT, "", ""),
    IGNORED("discovery-password", STRING, ABSENT, "", ""),

    /* Earlier names */
    EXPERIMENTAL("backend-bbolt-freelist-type", STRING),
    EXPERIMENTAL("bootstrap-defrag-threshold-megabytes", UINT),
    EXPERIMENTAL("compact-hash-check-time", DURATION),
    EXPERIMENTAL("compaction-batch-limit", INT),
    EXPERIMENTAL("compaction-sleep-interval", DURATION),
    EXPERIMENTAL("corrupt-check-time", DURATION),
    EXPERIMENTAL("distributed-tracing-address", STRING),
    EXPERIMENTAL("distributed-tracing-instance-id", STRING),
    EXPERIMENTAL("distributed-tracing-sampling-rate", INT),
    EXPERIMENTAL("distributed-tracing-service-name", STRING),
    EXPERIMENTAL("downgrade-check-time", DURATION),
    EXPERIMENTAL("enable-distributed-tracing", BOOL),
    EXPERIMENTAL("max-learners", INT),
    EXPERIMENTAL("memory-mlock", BOOL),
    EXPERIMENTAL("peer-skip-client-san-verification", BOOL),
    EXPERIMENTAL("snapshot-catchup-entries", UINT),
    EXPERIMENTAL("warning-apply-duration", DURATION),
    EXPERIMENTAL("warning-unary-request-duration", DURATION),
    EXPERIMENTAL("watch-progress-notify-interval", DURATION),

    /* Flags that etcd itself ignores */
    IGNORED("cluster-active-size", LEGACY, OBSOLETE, "", ""),
    IGNORED("cluster-remove-delay", LEGACY, OBSOLETE, "", ""),
    IGNORED("cluster-sync-interval", LEGACY, OBSOLETE, "", ""),
    IGNORED("config", LEGACY, OBSOLETE, "", ""),
    IGNORED("force", LEGACY, OBSOLETE, "", ""),
    IGNORED("max-result-buffer", LEGACY, OBSOLETE, "", ""),
    IGNORED("max-retry-attempts", LEGACY, OBSOLETE, "", ""),
    IGNORED("peer-election-timeout", LEGACY, OBSOLETE, "", ""),
    IGNORED("peer-heartbeat-interval", LEGACY, OBSOLETE, "", ""),
    IGNORED("retry-interval", LEGACY, OBSOLETE, "", ""),
    IGNORED("snapshot", LEGACY, OBSOLETE, "", ""),
    IGNORED("test.coverprofile", LEGACY, OBSOLETE, "", ""),
    IGNORED("test.outputdir", LEGACY, OBSOLETE, "", ""),
    IGNORED("v", LEGACY, OBSOLETE, "", ""),
    IGNORED("vv", LEGACY, OBSOLETE, "", ""),
};
/* clang-format on */

#define FLAG_COUNT (sizeof(flags) / sizeof(flags[0]))
static_assert(FLAG_COUNT <= ETCD_FLAGS_MAX, "raise ETCD_FLAGS_MAX");

const struct etcd_flag *etcd_flag_at(size_t position)
{
    return position < FLAG_COUNT ? &flags[position] : NULL;
}

size_t etcd_flag_position(const struct etcd_flag *flag)
{
    return (size_t)(flag - flags);
}

const struct etcd_flag *etcd_flag_find(const char *name, size_t name_bytes)
{
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        if (strlen(flags[i].name) == name_bytes && memcmp(flags[i].name, name, name_bytes) == 0) {
            return &flags[i];
        }
    }
    return NULL;
}

const struct etcd_flag *etcd_flag_resolve(const struct etcd_flag *flag)
{
    return flag->treatment == ETCD_ALIAS ? etcd_flag_find(flag->target, strlen(flag->target))
                                         : flag;
}

void etcd_flag_describe(const struct etcd_flag *flag, char dst[static ETCD_FLAG_DESCRIPTION_BYTES])
{
    const char *verb = "";
    const char *object = "";
    const char *end = "";

    switch (flag->treatment) {
    case ETCD_COPY:
    case ETCD_LIMIT:
    case ETCD_DERIVED:
        if (flag->target[0] != '\0') {
            verb = "Sets the native option --";
            object = flag->target;
        }
        break;
    case ETCD_ALIAS:
        verb = "Same as --";
        object = flag->target;
        break;
    case ETCD_BUILTIN:
        verb = "Not needed";
        break;
    case ETCD_IGNORED:
        verb = "Has no effect";
        break;
    case ETCD_REJECTED:
        verb = flag->usual[0] != '\0' ? "Is an error unless the value is " : "Is an error";
        object = flag->usual;
        break;
    }
    if (verb[0] != '\0') {
        end = flag->note[0] != '\0' ? ". " : ".";
    }
    (void)snprintf(dst, ETCD_FLAG_DESCRIPTION_BYTES, "%s%s%s%s", verb, object, end, flag->note);
}
