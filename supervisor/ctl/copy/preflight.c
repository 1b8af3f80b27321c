#include "supervisor/ctl/copy/preflight.h"

#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/config/options.h"
#include "supervisor/ctl/copy/etcd_http.h"
#include "supervisor/etcd/translate.h"

#define WORDS_MAX (2 * ETCD_FLAGS_MAX)

struct inspection {
    struct etcd_http http;
    json_t *reported;                         /* An object whose keys are the findings so far. */
    struct v3_cluster_status_response target; /* Empty if it could not be read. */
    struct copy_findings *findings;
};

__attribute__((format(printf, 3, 4))) static void
add_finding(const struct inspection *inspection, bool is_blocker, const char *format, ...)
{
    char text[2 * MS_ERR_TEXT_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    if (json_object_get(inspection->reported, text) == NULL) {
        (void)json_object_set_new_nocheck(inspection->reported, text, json_true());
        copy_report(inspection->findings, is_blocker ? COPY_FORCIBLE : COPY_WARNING, "%s", text);
    }
}

/* Returns the response, or NULL. `err` then says why, and otherwise calls the response invalid. */
static json_t *get_json(struct etcd_http *http, const char *endpoint, const char *path,
                        struct ms_err *err)
{
    if (etcd_http_get(http, endpoint, path, err) != MS_OK) {
        return NULL;
    }
    (void)ms_err_set(err, MS_EPROTO, 0, "invalid response for %s", path);
    /* Go's memory statistics are unsigned, and may not fit in a json_int_t. */
    return json_loadb(http->connection.body, http->connection.body_bytes, JSON_DECODE_INT_AS_REAL,
                      NULL);
}

static void check_flag(const struct inspection *inspection, const struct etcd_flag *flag,
                       const struct etcd_setting *setting)
{
    const bool is_compaction = strstr(flag->name, "auto-compaction-") != NULL;

    if (setting->text == NULL || strcmp(setting->text, flag->usual) == 0) {
        return;
    }
    if (flag->treatment == ETCD_IGNORED || flag->treatment == ETCD_REJECTED) {
        add_finding(inspection, false, "etcd runs with %s, which metastore %s%s%s", setting->origin,
                    flag->treatment == ETCD_IGNORED ? "ignores" : "rejects",
                    flag->note[0] != '\0' ? ". " : "", flag->note);
    }
    if (inspection->target.options.count == 0 &&
        (is_compaction || ms_option_affects_clients(flag->target))) {
        add_finding(inspection, false, "etcd runs with %s=%.256s%s; check the target's --%s",
                    setting->origin, setting->text, flag->type == ETCD_DURATION ? "ms" : "",
                    is_compaction ? "history and --history-retention" : flag->target);
    }
}

/* Reports an option of the target that differs from etcd's flags, or is below etcd's default. */
static void check_option(const struct inspection *inspection, const struct etcd_arguments *given,
                         const struct v3_option *option)
{
    /* etcd allows any number of streams, but metastore's default is not worth a warning. */
    static const char *const minimums[] = {
        "--max-request-bytes=1572864", "--max-txn-ops=128", "--max-concurrent-streams=10000",
        "--quota-backend-bytes=2147483648", "--auth-token-ttl=300000ms"};
    const struct ms_option *known =
        ms_option_find(ms_bytes_chars(option->name), option->name.len_bytes);
    char actual[2 * MS_CONFIG_LIST_BYTES];
    size_t name_bytes;
    uint64_t number;

    (void)snprintf(actual, sizeof(actual), "--%.*s=%.*s%s", (int)MIN(option->name.len_bytes, 64),
                   ms_bytes_chars(option->name), (int)option->value.len_bytes,
                   ms_bytes_chars(option->value),
                   known != NULL && known->kind == MS_OPTION_TIME ? "ms" : "");
    name_bytes = strcspn(actual, "=") + 1;
    number = strtoull(actual + name_bytes, NULL, 10);
    for (int i = 0; i < given->argc; i++) {
        /* The same file can have another path on another machine. */
        const bool is_file = ms_bytes_equal_text(option->name, "tls-client-ca") ||
                             ms_bytes_equal_text(option->name, "tls-client-crl");

        if (strncmp(given->argv[i], actual, name_bytes) == 0) {
            if (is_file ? option->value.len_bytes == 0 : strcmp(given->argv[i], actual) != 0) {
                add_finding(inspection, false,
                            "etcd's flags amount to %.256s, but the target has %.256s",
                            given->argv[i], actual);
            }
            return;
        }
    }
    for (size_t i = 0; i < sizeof(minimums) / sizeof(minimums[0]); i++) {
        if (strncmp(minimums[i], actual, name_bytes) == 0 && number != 0 &&
            number < strtoull(minimums[i] + name_bytes, NULL, 10)) {
            add_finding(inspection, false,
                        "etcd's default needs at least %s, but the target has %.256s", minimums[i],
                        actual);
        }
    }
}

/* Checks a JSON array of arguments. Returns false if it is invalid. */
static bool check_command_line(const struct inspection *inspection, const json_t *arguments,
                               struct etcd_settings *settings)
{
    char *const no_environment[] = {NULL};
    const size_t count = json_array_size(arguments);
    char *argv[WORDS_MAX];
    struct etcd_translation translation = {0};
    const struct etcd_flag *flag;
    const char *file;
    struct ms_err err;

    if (count == 0 || count > WORDS_MAX) {
        return false;
    }
    *settings = (struct etcd_settings){0};
    for (size_t i = 0; i < count; i++) {
        const char *argument = json_string_value(json_array_get(arguments, i));

        if (argument == NULL) {
            return false;
        }
        argv[i] = etcd_settings_format(settings, "%s", argument);
    }
    if (etcd_settings_read(settings, (int)count, argv, no_environment, &err) != MS_OK) {
        add_finding(inspection, false, "cannot check all of etcd's flags: %s", err.text);
    }
    for (size_t i = 0; (flag = etcd_flag_at(i)) != NULL; i++) {
        check_flag(inspection, flag, &settings->of[i]);
    }
    if (etcd_translate_client_flags(settings, &translation, &err) != MS_OK) {
        add_finding(inspection, false, "cannot check all of etcd's flags: %s", err.text);
    }
    for (size_t i = 0; i < inspection->target.options.count; i++) {
        check_option(inspection, &translation.given, &inspection->target.options.items[i]);
    }
    file = etcd_settings_get(settings, "config-file")->text;
    add_finding(
        inspection, false,
        "etcd's settings from %.256s are not visible; compare them with the target's options",
        file != NULL ? file : "the environment or a configuration file");
    return true;
}

static void check_v2_keys(struct inspection *inspection, const char *endpoint)
{
    struct ms_err err;
    json_t *response = get_json(&inspection->http, endpoint, "/v2/keys", &err);
    const json_t *root = json_object_get(response, "node");

    if (json_array_size(json_object_get(root, "nodes")) > 0) {
        add_finding(inspection, true,
                    "etcd has v2 keys, which metastore neither copies nor serves; move their "
                    "clients to the v3 API, and delete the keys");
    } else if (root == NULL && inspection->http.connection.status != 404) {
        add_finding(inspection, true, "cannot check %s for v2 keys: %s", endpoint, err.text);
    }
    json_decref(response);
}

static void check_endpoint(struct inspection *inspection, const char *endpoint,
                           struct etcd_settings *settings)
{
    struct ms_err err;
    json_t *variables = get_json(&inspection->http, endpoint, "/debug/vars", &err);

    if (inspection->http.connection.status == 0) {
        add_finding(inspection, true, "cannot check the flags and the v2 keys of %s: %s", endpoint,
                    err.text);
    } else if (!etcd_http_is_metastore(&inspection->http)) {
        if (!check_command_line(inspection, json_object_get(variables, "cmdline"), settings)) {
            add_finding(inspection, false, "cannot check the flags of %s: %s", endpoint, err.text);
        }
        check_v2_keys(inspection, endpoint);
    }
    json_decref(variables);
}

void copy_preflight_inspect(const struct client *source, const struct copy_members *members,
                            struct client *target, struct copy_findings *findings)
{
    struct inspection inspection = {.reported = json_object(), .findings = findings};
    struct etcd_settings *settings = malloc(sizeof(*settings));
    struct ms_err err;
    const bool has_http =
        (settings != NULL ? etcd_http_init(&inspection.http, source, &err)
                          : ms_err_set(&err, MS_ENOMEM, 0, "out of memory")) == MS_OK;

    if (!has_http) {
        add_finding(&inspection, true, "cannot check the source's flags and v2 keys: %s", err.text);
    }
    if (client_invoke(target, CLIENT_LOCAL, V3_CALL_CLUSTER_STATUS,
                      &(struct v3_cluster_status_request){}, &err) == MS_OK) {
        inspection.target = *(const struct v3_cluster_status_response *)target->response.fields;
    } else {
        add_finding(&inspection, false, "cannot read the target's options: %s", err.text);
    }
    for (size_t i = 0; has_http && i < members->count; i++) {
        if (members->at[i].is_reached) {
            check_endpoint(&inspection, members->at[i].client.endpoints[0], settings);
        }
    }
    etcd_http_fini(&inspection.http);
    json_decref(inspection.reported);
    free(settings);
}
