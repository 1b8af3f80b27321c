#include "supervisor/backup/s3_settings.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/text.h"
#include "common/base/value.h"

#define NAME_BYTES       64
#define LABEL_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-"

/* What a name with an empty value does to the later names of its setting. */
enum empty {
    SKIPPED,
    HIDES
};

static const struct setting {
    size_t offset;
    size_t size_bytes;
    enum empty empty;
    const char *names;
    const char *values;
} table[] = {
#define SETTING(field, ...) {offsetof(struct s3_settings, field), __VA_ARGS__},
#include "supervisor/backup/s3_settings.def"
#undef SETTING
};

/* The first prefix that matches a region decides its partition. */
static const struct partition {
    const char *prefix;
    const char *domain;
    const char *dualstack_domain; /* For services other than S3. */
} partitions[] = {
    {"cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"},
    {"eusc-", "amazonaws.eu", "api.amazonwebservices.eu"},
    {"us-iso-", "c2s.ic.gov", "api.aws.ic.gov"},
    {"us-isob-", "sc2s.sgov.gov", "api.aws.scloud"},
    {"eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"},
    {"us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"},
    {"us-gov-", "amazonaws.com", "api.aws"},
    {"", "amazonaws.com", "api.aws"},
};

int s3_settings_store(char *dst, size_t dst_bytes, const char *name, const char *value,
                      struct ms_err *err)
{
    const struct ms_bytes text = ms_text_trim(ms_bytes_of_text(value));

    if ((size_t)snprintf(dst, dst_bytes, "%.*s", (int)text.len_bytes, text.data) >= dst_bytes) {
        return ms_err_set(err, MS_EINVAL, 0, "%s is too long", name);
    }
    return strpbrk(dst, "\r\n") == NULL
               ? MS_OK
               : ms_err_set(err, MS_EINVAL, 0,
                            "%s has more than one line; in a file, an indented line continues the "
                            "value above it",
                            name);
}

static bool starts_with(const char *text, const char *prefix)
{
    return strncasecmp(text, prefix, strlen(prefix)) == 0;
}

bool s3_settings_is_true(const char *value)
{
    return strcasecmp(value, "true") == 0;
}

/* ---- hosts ---- */

static const struct partition *partition_of(const char *region)
{
    const struct partition *partition = partitions;

    while (!starts_with(region, partition->prefix)) {
        partition++;
    }
    return partition;
}

bool s3_settings_allow_region(const struct s3_settings *settings, const char *region)
{
    const size_t len_bytes = strspn(region, LABEL_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ_");

    return len_bytes > 0 && len_bytes < S3_REGION_BYTES && region[len_bytes] == '\0' &&
           (settings->endpoint[0] != '\0' ||
            partition_of(region) == partition_of(settings->region));
}

void s3_settings_locate(const struct s3_settings *settings, const char *region, const char *bucket,
                        char *dst, size_t dst_bytes)
{
    bool is_virtual = strcmp(settings->addressing, "virtual") == 0;
    const char *base = settings->endpoint;
    char standard[sizeof(settings->endpoint)];
    const char *host;

    if (base[0] == '\0') {
        const bool is_fips = s3_settings_is_true(settings->fips);
        const bool is_dualstack =
            s3_settings_is_true(settings->s3_dualstack) || s3_settings_is_true(settings->dualstack);
        const bool is_global = strcmp(settings->s3_scope, "legacy") == 0 &&
                               strcmp(region, "us-east-1") == 0 && !is_fips && !is_dualstack;

        (void)snprintf(standard, sizeof(standard), "https://s3%s%s.%s.%s", is_fips ? "-fips" : "",
                       is_dualstack ? ".dualstack" : "", region, partition_of(region)->domain);
        base = is_global ? "https://s3.amazonaws.com" : standard;
        is_virtual = strcmp(settings->addressing, "path") != 0;
    }
    /* The wildcard in a certificate matches only one label. */
    is_virtual &=
        bucket[strspn(bucket, starts_with(base, "https:") ? LABEL_CHARACTERS
                                                          : LABEL_CHARACTERS ".")] == '\0';
    host = strchrnul(base, ':') + strlen("://");
    /* An IP address has no subdomains. */
    if (is_virtual && host[0] != '[' && strspn(host, "0123456789.") < strcspn(host, ":/")) {
        (void)snprintf(dst, dst_bytes, "%.*s%s.%s", (int)(host - base), base, bucket, host);
    } else {
        (void)snprintf(dst, dst_bytes, "%s/%s", base, bucket);
    }
}

/* Removes a final slash, and a default port, which a proxy would drop from the signed host. */
static int normalize_endpoint(char *url, struct ms_err *err)
{
    const bool is_secure = starts_with(url, "https://");
    const char *standard = is_secure ? ":443" : ":80";
    char *port = strstr(url, standard);

    if (url[0] == '\0') {
        return MS_OK;
    }
    if (url[strlen(url) - 1] == '/') {
        url[strlen(url) - 1] = '\0';
    }
    if (port != NULL && strcspn(port, "/") == strlen(standard)) {
        memmove(port, port + strlen(standard), strlen(port) - strlen(standard) + 1);
    }
    /* libcurl would guess plain HTTP. */
    return starts_with(url, is_secure ? "https://" : "http://")
               ? MS_OK
               : ms_err_set(err, MS_EINVAL, 0,
                            "the endpoint %s must start with https:// or http://", url);
}

int s3_settings_locate_sts(const struct s3_settings *settings, char *dst, size_t dst_bytes,
                           struct ms_err *err)
{
    const struct partition *partition = partition_of(settings->region);
    const bool is_dualstack = s3_settings_is_true(settings->dualstack);
    /* In GovCloud, the standard host is the one for FIPS. */
    const bool is_fips = s3_settings_is_true(settings->fips) &&
                         (is_dualstack || !starts_with(settings->region, "us-gov-"));

    if (settings->sts_endpoint[0] != '\0') {
        (void)snprintf(dst, dst_bytes, "%s", settings->sts_endpoint);
        return normalize_endpoint(dst, err);
    }
    if (strcmp(settings->sts_scope, "legacy") == 0) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "sts_regional_endpoints (AWS_STS_REGIONAL_ENDPOINTS) must be unset or "
                          "regional");
    }
    (void)snprintf(dst, dst_bytes, "https://sts%s.%s.%s/", is_fips ? "-fips" : "", settings->region,
                   is_dualstack ? partition->dualstack_domain : partition->domain);
    return MS_OK;
}

/* ---- reading ---- */

/* Copies the next word of *list to dst. Returns false at the end of the list. */
static bool next_word(const char **list, char dst[static NAME_BYTES])
{
    int len_bytes = 0;

    (void)sscanf(*list, "%63s%n", dst, &len_bytes);
    *list += len_bytes;
    return len_bytes > 0;
}

static int accept_value(const struct setting *setting, const char *name, const char *value,
                        char *dst, struct ms_err *err)
{
    const char *values = setting->values;
    char word[NAME_BYTES];
    uint64_t position;

    if (values == NULL || value[0] == '\0') {
        return s3_settings_store(dst, setting->size_bytes, name, value, err);
    }
    while (next_word(&values, word)) {
        if (ms_value_parse_choice(value, word, &position)) {
            return s3_settings_store(dst, setting->size_bytes, name, word, err);
        }
    }
    return ms_err_set(err, MS_EINVAL, 0, "the AWS setting %s %s%s", name,
                      setting->values[0] != '\0'
                          ? "must be unset or one of: "
                          : "is not supported; remove it, or use another profile",
                      setting->values);
}

static int read_setting(struct s3_settings *settings, const struct s3_profile *profile,
                        const struct setting *setting, struct ms_err *err)
{
    char name[NAME_BYTES];

    for (const char *names = setting->names; next_word(&names, name);) {
        const char *value = isupper((unsigned char)name[0]) ? getenv(name)
                            : starts_with(name, "services.")
                                ? s3_profile_get(profile->services, name + strlen("services."))
                                : s3_profile_get(profile->merged, name);

        if (value != NULL && (value[0] != '\0' || setting->empty == HIDES)) {
            return accept_value(setting, name, value, (char *)settings + setting->offset, err);
        }
    }
    return MS_OK;
}

/* Returns true for a name such as aws-global or fips-us-east-1, which some SDKs take for a host. */
static bool is_pseudo_region(const char *region)
{
    return starts_with(region, "fips-") || strstr(region, "-fips") != NULL ||
           (starts_with(region, "aws-") && strstr(region, "-global") != NULL);
}

/* Checks the endpoint against the other settings. */
static int check_endpoint(struct s3_settings *settings, const struct s3_profile *profile,
                          struct ms_err *err)
{
    const bool is_fips = s3_settings_is_true(settings->fips);

    if (s3_settings_is_true(settings->ignore_endpoints)) {
        settings->endpoint[0] = settings->sts_endpoint[0] = '\0';
        return MS_OK;
    }
    /* Only a plugin of AWS's command line reads these. Without it, the requests go to Amazon. */
    if (settings->endpoint[0] == '\0' &&
        (s3_profile_get(profile->merged, "s3.endpoint_url") != NULL ||
         s3_profile_get(profile->merged, "s3api.endpoint_url") != NULL)) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "endpoint_url is not supported below s3 or s3api; set it in the profile "
                          "itself");
    }
    if (settings->endpoint[0] != '\0' && (is_fips || s3_settings_is_true(settings->dualstack) ||
                                          s3_settings_is_true(settings->s3_dualstack))) {
        return ms_err_set(err, MS_EINVAL, 0, "%s cannot be combined with an endpoint URL",
                          is_fips ? "use_fips_endpoint (AWS_USE_FIPS_ENDPOINT)"
                                  : "use_dualstack_endpoint (AWS_USE_DUALSTACK_ENDPOINT)");
    }
    return normalize_endpoint(settings->endpoint, err);
}

int s3_settings_read(struct s3_settings *settings, const struct s3_profile *profile,
                     struct ms_err *err)
{
    *settings = (struct s3_settings){.region = "us-east-1"};
    for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
        MS_TRY(read_setting(settings, profile, &table[i], err));
    }
    if (!s3_settings_allow_region(settings, settings->region) ||
        is_pseudo_region(settings->region)) {
        return ms_err_set(err, MS_EINVAL, 0, "\"%s\" is not a valid region", settings->region);
    }
    if (settings->kms_key[0] != '\0' && settings->encryption[0] == '\0') {
        (void)stpcpy(settings->encryption, "aws:kms");
    }
    return check_endpoint(settings, profile, err);
}
