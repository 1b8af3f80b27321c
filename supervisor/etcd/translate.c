/*
 * Translates etcd's flags to metastore's options in three stages. The first stage fills in etcd's
 * defaults and handles the flags that metastore ignores or rejects. The second stage (the derive
 * functions) converts values to the form that metastore expects. The third stage sets the
 * corresponding metastore option, if there is one, for each flag that has a value.
 */
#include "supervisor/etcd/translate.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/decimal.h"
#include "common/config/initial_cluster.h"
#include "common/config/options.h"
#include "supervisor/datadir/datadir.h"
#include "supervisor/datadir/layout.h"
#include "supervisor/etcd/go_syntax.h"
#include "supervisor/etcd/restrictions.h"

#define DEFAULT_QUOTA_BYTES (INT64_C(2) << 30)
#define HOUR_MS             INT64_C(3600000)

/* etcd's rules for --election-timeout. Following them keeps a configuration valid for etcd. */
#define HEARTBEATS_PER_ELECTION_MIN 5
#define ELECTION_TIMEOUT_MAX_MS     50000

struct translator {
    struct etcd_settings *settings;
    struct etcd_translation *out;
    struct ms_err *err;
};

static struct etcd_setting *get(const struct translator *t, const char *name)
{
    return etcd_settings_get(t->settings, name);
}

static bool has_value(const struct etcd_setting *setting, const char *value)
{
    return setting->text != NULL && strcmp(setting->text, value) == 0;
}

/* Returns the flag, variable or YAML key with which the user set a flag, or else "--NAME". */
static const char *origin_of(const struct translator *t, const char *name)
{
    const char *origin = get(t, name)->origin;

    return origin != NULL ? origin : etcd_settings_format(t->settings, "--%s", name);
}

static int reject_value(const struct translator *t, const char *name, const char *expected)
{
    return ms_err_set(t->err, MS_EUSAGE, 0, "option %s must be %s, not \"%.64s\"",
                      origin_of(t, name), expected, get(t, name)->text);
}

/*
 * Adds the metastore argument --option=value to the output. It goes into the `given` list if the
 * user specified the etcd option `setting`, and into `defaults` otherwise. `setting` may be NULL.
 * A duration must be a number of milliseconds.
 */
static void emit(const struct translator *t, const struct etcd_setting *setting, const char *option,
                 const char *value)
{
    struct etcd_arguments *list =
        setting != NULL && setting->origin != NULL ? &t->out->given : &t->out->defaults;
    const struct ms_option *native = ms_option_find(option, strlen(option));

    assert(list->argc < ETCD_FLAGS_MAX && native != NULL);
    list->argv[list->argc++] = etcd_settings_format(t->settings, "--%s=%s%s", option, value,
                                                    native->kind == MS_OPTION_TIME ? "ms" : "");
}

static void set_number(const struct translator *t, struct etcd_setting *setting, int64_t number)
{
    setting->number = number;
    setting->text = etcd_settings_format(t->settings, "%" PRId64, number);
}

/* Clamps a value to the range of a native option. A changed value causes a warning at startup. */
static void limit(const struct translator *t, struct etcd_setting *setting, const char *name)
{
    const struct ms_option *option = ms_option_find(name, strlen(name));
    int64_t nearest = setting->number;

    assert(option != NULL);
    nearest = nearest < (int64_t)option->min ? (int64_t)option->min : nearest;
    nearest = nearest > (int64_t)option->max ? (int64_t)option->max : nearest;
    if (setting->text != NULL && nearest != setting->number) {
        etcd_names_add(&t->out->limited, "%s=%" PRId64 "%s", setting->origin, nearest,
                       option->kind == MS_OPTION_TIME ? "ms" : "");
        set_number(t, setting, nearest);
    }
}

/* Drops a flag that the other flags make ineffective. */
static void ignore(const struct translator *t, const char *name)
{
    struct etcd_setting *setting = get(t, name);

    if (setting->text != NULL && !has_value(setting, "false")) {
        etcd_names_add(&t->out->ignored, "%s", setting->origin);
        *setting = (struct etcd_setting){0};
    }
}

/* ---- defaults, and flags that are not translated --------------------------------------------- */

static int prepare(const struct translator *t, const struct etcd_flag *flag)
{
    struct etcd_setting *setting = &t->settings->of[etcd_flag_position(flag)];
    const bool is_unusual = setting->text != NULL && !has_value(setting, flag->usual);

    if (setting->text == NULL) {
        setting->origin = NULL;
    }
    switch (flag->treatment) {
    case ETCD_COPY:
    case ETCD_LIMIT:
    case ETCD_DERIVED:
        return setting->text == NULL && flag->usual[0] != '\0'
                   ? etcd_settings_set(t->settings, flag, flag->usual, NULL, t->err)
                   : MS_OK;
    case ETCD_IGNORED:
        if (is_unusual) {
            etcd_names_add(&t->out->ignored, "%s", setting->origin);
        }
        break;
    case ETCD_REJECTED:
        return is_unusual ? ms_err_set(t->err, MS_EUSAGE, 0, "option %s is not supported. %s",
                                       setting->origin, flag->note)
                          : MS_OK;
    case ETCD_ALIAS:
    case ETCD_BUILTIN:
        break;
    }
    return MS_OK;
}

/* ---- the member and the cluster -------------------------------------------------------------- */

/*
 * Sets the default data directory. If the directory already has an identity file, also selects the
 * storage engine and the log type that are recorded there.
 */
static int derive_data_dir(const struct translator *t)
{
    struct etcd_setting *dir = get(t, "data-dir");
    char member[MS_CONFIG_PATH_BYTES];
    struct datadir_info info;

    if (dir->text == NULL) {
        dir->text = etcd_settings_format(t->settings, "%s.etcd", get(t, "name")->text);
    }
    /* If the identity file is invalid, the node reports that when it opens the directory. */
    if (datadir_peek(layout_node_dir(dir->text, member), &info, NULL) == MS_OK) {
        emit(t, NULL, "storage", info.storage == MS_STORAGE_ROCKSDB ? "rocksdb" : "memory");
        emit(t, NULL, "raft-log", info.raft_log == MS_RAFT_LOG_ROCKSDB ? "rocksdb" : "wal");
    }
    return MS_OK;
}

static int derive_client_urls(const struct translator *t)
{
    struct etcd_setting *urls = get(t, "listen-client-urls");
    const struct etcd_setting *http_urls = get(t, "listen-client-http-urls");

    t->out->wants_v2 = get(t, "enable-v2")->number != 0;
    /* etcd makes this check only if there is no configuration file. */
    if (urls->origin != NULL && get(t, "advertise-client-urls")->origin == NULL &&
        get(t, "config-file")->text == NULL) {
        return ms_err_set(t->err, MS_EUSAGE, 0,
                          "--advertise-client-urls is required when %s is set explicitly",
                          urls->origin);
    }
    if (http_urls->text != NULL) {
        t->out->restrictions.grpc_urls_bytes = (uint32_t)strlen(urls->text);
        urls->text = etcd_settings_format(t->settings, "%s,%s", urls->text, http_urls->text);
        urls->origin = urls->origin == NULL ? http_urls->origin
                                            : etcd_settings_format(t->settings, "%s or %s",
                                                                   urls->origin, http_urls->origin);
    }
    return MS_OK;
}

static int derive_cluster(const struct translator *t)
{
    struct etcd_setting *cluster = get(t, "initial-cluster");
    struct etcd_setting *state = get(t, "initial-cluster-state");
    const bool uses_dns = get(t, "discovery-srv")->text != NULL;

    if (!has_value(state, "new") && !has_value(state, "existing")) {
        return reject_value(t, "initial-cluster-state", "new or existing");
    }
    state->text = has_value(state, "existing") ? "true" : "false";
    /* Sample files spell out the default. As in etcd, it then follows the name, or yields to DNS.
     */
    if (has_value(cluster, "default=" MS_ETCD_PEER_URL) &&
        (uses_dns || !has_value(get(t, "name"), "default"))) {
        cluster->text = NULL;
    }
    if (cluster->text == NULL && !uses_dns) {
        char *urls =
            etcd_settings_format(t->settings, "%s", get(t, "initial-advertise-peer-urls")->text);

        for (cluster->text = ""; urls != NULL;) {
            cluster->text = etcd_settings_format(t->settings, "%s%s%s=%s", cluster->text,
                                                 cluster->text[0] != '\0' ? "," : "",
                                                 get(t, "name")->text, strsep(&urls, ","));
        }
    }
    return MS_OK;
}

static int check_timeouts(const struct translator *t)
{
    const int64_t heartbeat_ms = get(t, "heartbeat-interval")->number;
    const int64_t election_ms = get(t, "election-timeout")->number;

    if (election_ms > ELECTION_TIMEOUT_MAX_MS) {
        return reject_value(t, "election-timeout", "at most 50000 (milliseconds)");
    }
    if (election_ms / HEARTBEATS_PER_ELECTION_MIN < heartbeat_ms) {
        return ms_err_set(
            t->err, MS_EUSAGE, 0,
            "option %s (%" PRId64 " ms) must be at least %d times %s (%" PRId64 " ms)",
            origin_of(t, "election-timeout"), election_ms, HEARTBEATS_PER_ELECTION_MIN,
            origin_of(t, "heartbeat-interval"), heartbeat_ms);
    }
    return MS_OK;
}

/* Translates the numeric etcd flags that need a unit conversion or give 0 a special meaning. */
static int derive_numbers(const struct translator *t)
{
    static const char *const zero_is_default[] = {
        "snapshot-count", "corrupt-check-time", "watch-progress-notify-interval", "auth-token-ttl"};
    struct etcd_setting *streams = get(t, "max-concurrent-streams");
    struct etcd_setting *ttl = get(t, "auth-token-ttl");
    struct etcd_setting *quota = get(t, "quota-backend-bytes");

    if (ttl->text != NULL) {
        set_number(t, ttl, ttl->number < INT64_MAX / 1000 ? ttl->number * 1000 : INT64_MAX);
    }
    for (size_t i = 0; i < sizeof(zero_is_default) / sizeof(zero_is_default[0]); i++) {
        const char *name = zero_is_default[i];
        struct etcd_setting *setting = get(t, name);

        setting->text = setting->number > 0 ? setting->text : NULL;
        limit(t, setting, etcd_flag_find(name, strlen(name))->target);
    }
    if (has_value(streams, "0")) {
        set_number(t, streams, UINT32_MAX);
    }
    limit(t, streams, "max-concurrent-streams");
    if (quota->number <= 0) {
        set_number(t, quota, quota->number == 0 ? DEFAULT_QUOTA_BYTES : 0);
    }
    return MS_OK;
}

/*
 * Adds the options that control history retention. `amount` is the history to keep, in milliseconds
 * if is_periodic is true and otherwise in revisions. 0 keeps all history.
 */
static void emit_history(const struct translator *t, bool is_periodic, int64_t amount)
{
    struct etcd_setting *retention = get(t, "auto-compaction-retention");
    const char *everything = etcd_settings_format(t->settings, "%" PRId64, INT64_MAX);

    /*
     * Express "no limit" as INT64_MAX, not as `--history 0`. With 0, history would not be compacted
     * even when space runs out.
     */
    emit(t, NULL, "history-max-bytes", everything);
    set_number(t, retention, amount);
    if (amount == 0) {
        emit(t, retention, "history", everything);
    } else if (is_periodic) {
        limit(t, retention, "history-retention");
        emit(t, retention, "history", "1");
        emit(t, retention, "history-retention", retention->text);
    } else {
        emit(t, retention, "history", retention->text);
        /* Keep each revision long enough for a client to reconnect and resume its watches. */
        emit(t, NULL, "history-retention", "5000");
    }
}

static int derive_compaction(const struct translator *t)
{
    const struct etcd_setting *mode = get(t, "auto-compaction-mode");
    const struct etcd_setting *retention = get(t, "auto-compaction-retention");
    const bool is_periodic = has_value(mode, "periodic");
    uint64_t count = 0;
    int64_t amount = 0;

    if (!is_periodic && !has_value(mode, "revision")) {
        return reject_value(t, "auto-compaction-mode", "periodic or revision");
    }
    if (ms_decimal_parse(retention->text, strlen(retention->text), &count)) {
        if (ckd_mul(&amount, count, is_periodic ? HOUR_MS : 1)) {
            return reject_value(t, "auto-compaction-retention", "smaller");
        }
    } else if (go_parse_duration(retention->text, &amount) &&
               (amount == 0 || (is_periodic && amount > 0))) {
        amount = amount / 1000000 + (amount % 1000000 > 0);
    } else {
        return reject_value(t, "auto-compaction-retention",
                            is_periodic ? "a number of hours or a duration, such as 1 or 30m"
                                        : "a number of revisions in the mode \"revision\"");
    }
    emit_history(t, is_periodic, amount);
    return MS_OK;
}

/* ---- TLS ------------------------------------------------------------------------------------- */

/* Returns true if a flag lists a URL with the scheme https or unixs. */
static bool lists_tls_url(const struct translator *t, const char *name)
{
    const char *urls = get(t, name)->text;

    return urls != NULL && (strstr(urls, "https:") != NULL || strstr(urls, "unixs:") != NULL);
}

/* Puts `prefix` before each name in a list, so that it matches only that kind of name. */
static void prefix_names(const struct translator *t, const char *flag, const char *prefix)
{
    struct etcd_setting *setting = get(t, flag);
    char list[2 * MS_CONFIG_LIST_BYTES] = ""; /* If this fills up, the option is too long anyway. */

    for (const char *name = setting->text; name != NULL; name = strchr(name, ',')) {
        name += strspn(name, ", ");
        (void)snprintf(list + strlen(list), sizeof(list) - strlen(list), ",%s%.*s", prefix,
                       (int)strcspn(name, ","), name);
    }
    if (setting->text != NULL) {
        setting->text = etcd_settings_format(t->settings, "%s", list + 1);
    }
}

static int reject_both(const struct translator *t, const char *first, const char *second)
{
    return get(t, first)->text == NULL || get(t, second)->text == NULL
               ? MS_OK
               : ms_err_set(t->err, MS_EUSAGE, 0, "options %s and %s are mutually exclusive",
                            origin_of(t, first), origin_of(t, second));
}

/*
 * As in etcd, ignores the client TLS flags unless a listen URL uses TLS, and ignores --auto-tls if
 * a certificate is given.
 */
static int derive_client_tls(const struct translator *t)
{
    static const char *const flags[] = {
        "cert-file",       "key-file", "trusted-ca-file",        "client-cert-auth",
        "client-crl-file", "auto-tls", "client-cert-allowed-cn", "client-cert-allowed-hostname"};

    if (!lists_tls_url(t, "listen-client-urls") && !lists_tls_url(t, "listen-metrics-urls")) {
        for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++) {
            ignore(t, flags[i]);
        }
    }
    if (get(t, "cert-file")->text != NULL) {
        ignore(t, "auto-tls");
    }
    if (get(t, "client-cert-auth")->number != 0 && get(t, "trusted-ca-file")->text == NULL) {
        return ms_err_set(t->err, MS_EUSAGE, 0, "option %s requires --trusted-ca-file",
                          origin_of(t, "client-cert-auth"));
    }
    prefix_names(t, "client-cert-allowed-cn", "CN=");
    prefix_names(t, "client-cert-allowed-hostname", "SAN=");
    return reject_both(t, "client-cert-allowed-cn", "client-cert-allowed-hostname");
}

/*
 * Returns the file with the CAs that etcd would trust without --peer-trusted-ca-file. If the system
 * has none, the node trusts only its own certificate file, which is enough for a single member.
 */
static const char *default_peer_cas(const struct translator *t)
{
    const char *const paths[] = {getenv("SSL_CERT_FILE"), "/etc/ssl/certs/ca-certificates.crt",
                                 "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem"};
    /* If the variable is set, it replaces the files of Debian, Red Hat and SUSE. */
    const size_t count = paths[0] != NULL ? 1 : sizeof(paths) / sizeof(paths[0]);

    for (size_t i = 0; i < count; i++) {
        if (paths[i] != NULL && access(paths[i], R_OK) == 0) {
            return paths[i];
        }
    }
    return get(t, "peer-cert-file")->text;
}

static int derive_peer_tls(const struct translator *t)
{
    static const char *const flags[] = {"peer-cert-file",        "peer-key-file",
                                        "peer-client-cert-file", "peer-client-key-file",
                                        "peer-trusted-ca-file",  "peer-crl-file",
                                        "peer-cert-allowed-cn",  "peer-cert-allowed-hostname",
                                        "peer-client-cert-auth"};
    const bool uses_tls =
        lists_tls_url(t, "listen-peer-urls") || lists_tls_url(t, "initial-cluster");
    struct etcd_setting *cas = get(t, "peer-trusted-ca-file");
    struct etcd_setting *hosts = get(t, "peer-cert-allowed-hostname");

    /* As in etcd, a certificate overrides --peer-auto-tls, which overrides all other flags. */
    if (!uses_tls || get(t, "peer-cert-file")->text != NULL ||
        get(t, "peer-key-file")->text != NULL) {
        ignore(t, "peer-auto-tls");
    }
    if (!uses_tls || get(t, "peer-auto-tls")->number != 0) {
        for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++) {
            ignore(t, flags[i]);
        }
    }
    if (get(t, "peer-cert-file")->text == NULL && get(t, "peer-client-cert-auth")->number != 0) {
        return ms_err_set(t->err, MS_EUSAGE, 0, "option %s requires --peer-cert-file",
                          origin_of(t, "peer-client-cert-auth"));
    }
    if (get(t, "peer-cert-file")->text != NULL && cas->text == NULL) {
        cas->text = default_peer_cas(t);
        /* Anyone can get a public certificate for the host in a forged SRV record. */
        if (hosts->text == NULL && get(t, "peer-cert-allowed-cn")->text == NULL) {
            hosts->text = get(t, "discovery-srv")->text;
        }
    }
    prefix_names(t, "peer-cert-allowed-cn", "CN=");
    prefix_names(t, "peer-cert-allowed-hostname", "SAN=");
    return reject_both(t, "peer-cert-allowed-cn", "peer-cert-allowed-hostname");
}

/*
 * Drops the cipher suites that Go has and OpenSSL lacks, which hardening guides still list. Appends
 * _SHA256 to the names of the ChaCha20 suites that lack it, because Go accepts both spellings.
 */
static int derive_cipher_suites(const struct translator *t)
{
    struct etcd_setting *suites = get(t, "cipher-suites");
    char *rest =
        suites->text != NULL ? etcd_settings_format(t->settings, "%s", suites->text) : NULL;

    for (suites->text = NULL; rest != NULL;) {
        const char *name = strsep(&rest, ",");
        const char *last_part = strrchr(name, '_');

        if (strstr(name, "_3DES_") != NULL || strstr(name, "_RC4_") != NULL) {
            etcd_names_add(&t->out->ignored, "%s %s", suites->origin, name);
            continue;
        }
        suites->text = etcd_settings_format(
            t->settings, "%s%s%s%s", suites->text != NULL ? suites->text : "",
            suites->text != NULL ? "," : "", name,
            last_part != NULL && strcmp(last_part, "_POLY1305") == 0 ? "_SHA256" : "");
    }
    /* An empty list would allow every suite. */
    return suites->origin != NULL && suites->text == NULL
               ? ms_err_set(t->err, MS_EUSAGE, 0, "option %s needs a suite without 3DES and RC4",
                            suites->origin)
               : MS_OK;
}

/* ---- logging and feature gates --------------------------------------------------------------- */

static bool lists(const char *list, const char *item)
{
    const size_t item_bytes = strlen(item);

    while (*list != '\0') {
        const size_t listed_bytes = strcspn(list, ",");

        if (listed_bytes == item_bytes && memcmp(list, item, item_bytes) == 0) {
            return true;
        }
        list += listed_bytes + (list[listed_bytes] == ',');
    }
    return false;
}

static int derive_log_outputs(const struct translator *t)
{
    struct etcd_setting *outputs = get(t, "log-outputs");
    char *rest =
        outputs->text != NULL ? etcd_settings_format(t->settings, "%s", outputs->text) : NULL;
    const char *list = "";

    while (rest != NULL) {
        const char *output = strsep(&rest, ",");

        output = lists("default,systemd/journal", output) ? "stderr" : output;
        if (!lists(list, output)) {
            list = etcd_settings_format(t->settings, "%s%s%s", list, list[0] != '\0' ? "," : "",
                                        output);
        }
        outputs->text = list;
    }
    return MS_OK;
}

static int derive_logging(const struct translator *t)
{
    struct etcd_setting *level = get(t, "log-level");
    struct etcd_setting *format = get(t, "log-format");

    if (get(t, "debug")->number != 0) {
        *level = (struct etcd_setting){.text = "debug", .origin = get(t, "debug")->origin};
    } else if (level->text != NULL) {
        char *name = etcd_settings_format(t->settings, "%s", level->text);

        for (char *c = name; *c != '\0'; c++) {
            *c = (char)tolower((unsigned char)*c);
        }
        level->text = lists("dpanic,panic,fatal", name) ? "error" : name;
    }
    if (!has_value(format, "json") && !has_value(format, "console")) {
        return reject_value(t, "log-format", "json or console");
    }
    format->text = has_value(format, "console") ? "text" : "json";
    return derive_log_outputs(t);
}

static int check_feature_gates(const struct translator *t)
{
    static const char always_on[] =
        "InitialCorruptCheck,CompactHashCheck,LeaseCheckpoint,LeaseCheckpointPersist";
    static const char without_effect[] =
        "AllAlpha,AllBeta,FastLeaseKeepAlive,PriorityRequest,SetMemberLocalAddr,"
        "StopGRPCServiceOnDefrag,TxnModeWriteWithSharedBuffer";
    const struct etcd_setting *gates = get(t, "feature-gates");
    char *rest = gates->text != NULL ? etcd_settings_format(t->settings, "%s", gates->text) : NULL;

    while (rest != NULL) {
        char *value = strsep(&rest, ",");
        const char *name = strsep(&value, "=");
        bool is_on;

        if (value == NULL || !go_parse_bool(value, &is_on)) {
            return reject_value(t, "feature-gates", "a list of NAME=true and NAME=false");
        }
        if (!lists(always_on, name) && !lists(without_effect, name)) {
            return ms_err_set(t->err, MS_EUSAGE, 0, "option %s: unrecognized feature gate %.64s",
                              gates->origin, name);
        }
        if (!is_on || !lists(always_on, name)) {
            etcd_names_add(&t->out->ignored, "%s %s", gates->origin, name);
        }
    }
    return MS_OK;
}

/* ---- the whole translation ------------------------------------------------------------------- */

static void emit_all(const struct translator *t)
{
    const struct etcd_flag *flag;

    emit(t, NULL, "password-hash", "bcrypt");
    emit(t, NULL, "peer-allow-plaintext", "true");
    for (size_t i = 0; (flag = etcd_flag_at(i)) != NULL; i++) {
        struct etcd_setting *setting = &t->settings->of[i];

        if (flag->treatment == ETCD_LIMIT) {
            limit(t, setting, flag->target);
        }
        if (setting->text != NULL && flag->target[0] != '\0') {
            emit(t, setting, flag->target, setting->text);
        }
    }
}

int etcd_translate(struct etcd_settings *settings, struct etcd_translation *out, struct ms_err *err)
{
    static int (*const steps[])(const struct translator *t) = {
        derive_data_dir, derive_client_urls,   derive_cluster,     check_timeouts,
        derive_numbers,  derive_compaction,    derive_client_tls,  derive_peer_tls,
        derive_logging,  derive_cipher_suites, check_feature_gates};
    const struct translator t = {.settings = settings, .out = out, .err = err};
    const struct etcd_flag *flag;
    int rc;

    out->given.argv[out->given.argc++] = etcd_settings_format(settings, "etcd");
    out->defaults.argv[out->defaults.argc++] = out->given.argv[0];
    MS_TRY_GOTO(out, etcd_restrictions_read(settings, &out->restrictions, err));
    for (size_t i = 0; (flag = etcd_flag_at(i)) != NULL; i++) {
        MS_TRY_GOTO(out, prepare(&t, flag));
    }
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        MS_TRY_GOTO(out, steps[i](&t));
    }
    emit_all(&t);
out:
    return settings->is_full ? ms_err_set(err, MS_EUSAGE, 0, "the options are too long") : rc;
}

int etcd_translate_client_flags(struct etcd_settings *settings, struct etcd_translation *out,
                                struct ms_err *err)
{
    const struct translator t = {.settings = settings, .out = out, .err = err};
    const struct etcd_flag *flag;
    int rc;

    for (size_t i = 0; (flag = etcd_flag_at(i)) != NULL; i++) {
        MS_TRY_GOTO(out, flag->treatment != ETCD_REJECTED ? prepare(&t, flag) : MS_OK);
    }
    MS_TRY_GOTO(out, derive_numbers(&t));
    MS_TRY_GOTO(out, derive_compaction(&t));
    rc = derive_cipher_suites(&t);
out:
    prefix_names(&t, "client-cert-allowed-hostname", "SAN=");
    emit_all(&t);
    return rc;
}
