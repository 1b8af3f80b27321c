#include "supervisor/etcd/restrictions.h"

#include <string.h>
#include <sys/param.h>

#include "supervisor/etcd/go_syntax.h"

#define JWT_TTL_NS            INT64_C(300000000000)
#define SELF_SIGNED_YEARS_MAX 1000

static bool equals(const char *text, const char *expected)
{
    return text != NULL && strcmp(text, expected) == 0;
}

/* Parses, and overwrites, the value of --auth-token. Returns false if it is invalid. */
static bool parse_tokens(char *rest, struct ms_restrictions *out)
{
    const char *type = strsep(&rest, ",");
    int64_t ttl_ns = JWT_TTL_NS;

    /* etcd accepts no password if it cannot issue a token: without a type, or a key for a JWT. */
    out->no_passwords = !equals(type, "simple");
    if (!equals(type, "jwt")) {
        return equals(type, "simple") || equals(type, "");
    }
    while (rest != NULL) {
        char *value = strsep(&rest, ",");
        const char *name = strsep(&value, "=");

        if (value == NULL ||
            (equals(name, "ttl") && value[0] != '\0' && !go_parse_duration(value, &ttl_ns))) {
            return false;
        }
        out->no_passwords &= !equals(name, "priv-key") || value[0] == '\0';
    }
    out->token_lifetime_ms = (uint64_t)MAX(ttl_ns / 1000000, 1);
    return true;
}

int etcd_restrictions_read(struct etcd_settings *settings, struct ms_restrictions *out,
                           struct ms_err *err)
{
    const struct etcd_setting *tokens = etcd_settings_get(settings, "auth-token");
    const struct etcd_setting *tls_max = etcd_settings_get(settings, "tls-max-version");
    const int64_t years = etcd_settings_get(settings, "self-signed-cert-validity")->number;

    *out = (struct ms_restrictions){
        .self_signed_days = 365 * (uint32_t)MIN(years, SELF_SIGNED_YEARS_MAX),
        .grpc_only = equals(etcd_settings_get(settings, "enable-grpc-gateway")->text, "false"),
        .no_passwords = tokens->origin != NULL && tokens->text == NULL,
        .no_tls_1_3 = equals(tls_max->text, "TLS1.2"),
        .verifies_monitoring = 1};
    if (tokens->text != NULL &&
        !parse_tokens(etcd_settings_format(settings, "%s", tokens->text), out)) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option %s must be simple, or have the form jwt,priv-key=FILE,ttl=10m",
                          tokens->origin);
    }
    if (out->no_tls_1_3 ? equals(etcd_settings_get(settings, "tls-min-version")->text, "TLS1.3")
                        : tls_max->text != NULL && !equals(tls_max->text, "TLS1.3")) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option %s must be TLS1.2 or TLS1.3, and at least --tls-min-version",
                          tls_max->origin);
    }
    return MS_OK;
}
