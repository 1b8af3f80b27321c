#include "supervisor/backup/s3_settings.h"

#include <ctype.h>
#include <fcntl.h>
#include <ini.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/value.h"
#include "common/os/file.h"
#include "common/os/text_file.h"

#define TOKEN_BYTES      S3_XML_TEXT_BYTES
#define URL_BYTES        2048
#define NAME_BYTES       64
#define TITLE_PADDING    " \t\"'"
#define FILE_BYTES_MAX   (16 << 20)
#define LABEL_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-"

static const struct setting {
    size_t offset;
    size_t size_bytes;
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

/* Returns an environment variable, or `fallback` if it is unset or empty. */
static const char *variable(const char *name, const char *fallback)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : fallback;
}

/* Stores the first line of a value, trimmed. Returns false if it is too long. */
static bool store(char *dst, size_t dst_bytes, const char *value)
{
    struct ms_bytes text = ms_text_trim(ms_bytes_of_text(value));
    struct ms_bytes line = text;

    (void)ms_text_take_line(&text, &line);
    return (size_t)snprintf(dst, dst_bytes, "%.*s", (int)line.len_bytes, line.data) < dst_bytes;
}

static bool starts_with(const char *text, const char *prefix)
{
    return strncasecmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_true(const char *value)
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
        (void)snprintf(standard, sizeof(standard), "https://s3%s%s.%s.%s",
                       is_true(settings->fips) ? "-fips" : "",
                       is_true(settings->dualstack) ? ".dualstack" : "", region,
                       partition_of(region)->domain);
        base = standard;
        /* The wildcard in Amazon's certificate matches only one label. */
        is_virtual = strcmp(settings->addressing, "path") != 0 &&
                     bucket[strspn(bucket, LABEL_CHARACTERS)] == '\0';
    }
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

/* ---- files and variables ---- */

/* In the order of precedence. */
enum source {
    VARIABLES,
    CREDENTIALS_FILE,
    CONFIG_FILE,
    SOURCE_COUNT
};

struct reader {
    json_t *sections[SOURCE_COUNT]; /* For each file, an object for each section. */
    enum source key_source;         /* Where the access key is from, or SOURCE_COUNT. */
    /* The file that is being parsed. */
    enum source source;
    struct ms_bytes rest;
    json_t *section; /* NULL if it could not be allocated, which makes on_line() fail. */
    size_t indent;
    size_t parent_indent;
    char parent[NAME_BYTES]; /* "s3" in the indented lines after "s3 =". */
};

/* Makes a section the current one. `title` is the text after the opening bracket. */
static void begin_section(struct reader *reader, const char *title)
{
    json_t *sections = reader->sections[reader->source];
    size_t len_bytes;

    title += starts_with(title, "profile ") ? strlen("profile ") : 0;
    title += strspn(title, TITLE_PADDING);
    len_bytes = strcspn(title, "]");
    while (len_bytes > 0 && strchr(TITLE_PADDING, title[len_bytes - 1]) != NULL) {
        len_bytes--;
    }
    if (json_object_getn(sections, title, len_bytes) == NULL) {
        (void)json_object_setn_new_nocheck(sections, title, len_bytes, json_object());
    }
    reader->section = json_object_getn(sections, title, len_bytes);
    reader->parent[0] = '\0';
}

/* inih truncates titles, and reports neither empty sections nor the indentation that nests keys. */
static char *read_line(char *dst, int dst_bytes, void *ctx)
{
    struct reader *reader = ctx;
    const uint8_t *start = reader->rest.data;
    struct ms_bytes line;

    if (!ms_text_take_line(&reader->rest, &line)) {
        return NULL;
    }
    reader->indent = (size_t)(line.data - start);
    line = ms_text_strip_comment(line, "#");
    /* A line that does not fit is replaced by one that inih reports as invalid. */
    line = line.len_bytes < (size_t)dst_bytes - 1 ? line : MS_BYTES_LITERAL("?");
    (void)snprintf(dst, (size_t)dst_bytes, "%.*s", (int)line.len_bytes, line.data);
    if (dst[0] == '[') {
        begin_section(reader, dst + strspn(dst, "[ \t"));
    }
    return dst;
}

static int on_line(void *ctx, const char *title, const char *name, const char *value)
{
    struct reader *reader = ctx;
    const struct ms_bytes word = ms_text_trim(ms_bytes_of_text(name));
    const struct ms_bytes text = ms_text_unquote(ms_bytes_of_text(value));
    char key[2 * NAME_BYTES];

    if (reader->indent <= reader->parent_indent || reader->parent[0] == '\0') {
        (void)snprintf(reader->parent, sizeof(reader->parent), "%.*s",
                       value[0] == '\0' ? (int)word.len_bytes : 0, word.data);
        reader->parent_indent = reader->indent;
    }
    (void)snprintf(key, sizeof(key), "%s%s%.*s", reader->parent,
                   reader->parent[0] != '\0' ? "." : "", (int)word.len_bytes, word.data);
    for (char *c = key; *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    return title[0] == '\0' || json_object_set_new_nocheck(
                                   reader->section, key,
                                   json_stringn_nocheck(ms_bytes_chars(text), text.len_bytes)) == 0;
}

/* Reads the file that a variable names, or else the optional file `name` in ~/.aws. */
static int read_file(struct reader *reader, enum source source, const char *variable_name,
                     const char *name, struct ms_err *err)
{
    char standard[PATH_MAX];
    const char *path;
    struct ms_err why;
    char *text;
    int bad_line;

    (void)snprintf(standard, sizeof(standard), "%s/.aws/%s", variable("HOME", ""), name);
    path = variable(variable_name, standard);
    if (path == standard && access(path, F_OK) != 0) {
        return MS_OK;
    }
    reader->source = source;
    reader->sections[source] = json_object();
    text = malloc(FILE_BYTES_MAX);
    if (text == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    if (ms_text_file_take(open(path, O_RDONLY | O_CLOEXEC), path, text, FILE_BYTES_MAX,
                          &reader->rest, &why) != MS_OK) {
        free(text);
        return ms_err_set(err, MS_EINVAL, 0, "%s (%s)", why.text, variable_name);
    }
    ini_use_stack = false;
    ini_max_line = 2 * TOKEN_BYTES;
    ini_initial_alloc = ini_max_line;
    ini_allow_multiline = false;
    bad_line = ini_parse_stream(read_line, reader, on_line, reader);
    free(text);
    return bad_line != 0 ? ms_err_set(err, MS_EINVAL, 0, "line %d of %s is invalid", bad_line, path)
                         : MS_OK;
}

/* Returns the section of a file with the profile or with its services, or NULL. */
static const json_t *find_section(const struct s3_settings *settings, const json_t *sections,
                                  bool is_services)
{
    char title[sizeof(settings->services) + NAME_BYTES];

    (void)snprintf(title, sizeof(title), "services %s", settings->services);
    return json_object_get(sections, is_services ? title : settings->profile);
}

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

    if (values == NULL) {
        return store(dst, setting->size_bytes, value)
                   ? MS_OK
                   : ms_err_set(err, MS_EINVAL, 0, "%s is too long", name);
    }
    while (next_word(&values, word)) {
        if (ms_value_parse_choice(value, word, &position) &&
            store(dst, setting->size_bytes, word)) {
            return MS_OK;
        }
    }
    return ms_err_set(err, MS_EINVAL, 0, "the AWS setting %s %s%s", name,
                      setting->values[0] != '\0'
                          ? "must be unset or one of: "
                          : "is not supported; remove it, or use another profile",
                      setting->values);
}

/* Returns true if the settings that were read so far leave the one in `field` without effect. */
static bool is_overridden(const struct s3_settings *settings, enum source keys, const char *field)
{
    const bool has_key = keys == VARIABLES;
    const bool has_identity = has_key || variable("AWS_WEB_IDENTITY_TOKEN_FILE", NULL) != NULL;
    const bool has_endpoint = settings->endpoint[0] != '\0' && !is_true(settings->ignore_endpoints);

    return (field == settings->s3_scope &&
            (has_endpoint || strcmp(settings->region, "us-east-1") != 0)) ||
           (field == settings->sts_scope && (has_key || settings->web_token_file[0] == '\0')) ||
           (field == settings->role_source && (has_key || settings->role[0] == '\0')) ||
           (field == settings->process && (has_identity || keys == CREDENTIALS_FILE)) ||
           (field == settings->other_identity && has_identity);
}

static int read_setting(struct s3_settings *settings, struct reader *reader,
                        const struct setting *setting, struct ms_err *err)
{
    char *dst = (char *)settings + setting->offset;
    char name[NAME_BYTES];

    if (is_overridden(settings, reader->key_source, dst)) {
        return MS_OK;
    }
    if (dst == settings->role_source && settings->web_token_file[0] == '\0') {
        return ms_err_set(
            err, MS_EINVAL, 0,
            "role_arn (AWS_ROLE_ARN) is supported only with web_identity_token_file, not with source_profile or credential_source");
    }
    for (enum source source = VARIABLES; source < SOURCE_COUNT; source++) {
        /* The parts of the credentials must all come from one source. */
        if ((dst == settings->secret || dst == settings->token) && source != reader->key_source) {
            continue;
        }
        for (const char *names = setting->names; next_word(&names, name);) {
            const size_t skipped = starts_with(name, "services.") ? strlen("services.") : 0;
            const json_t *section = find_section(settings, reader->sections[source], skipped > 0);
            const char *value = source == VARIABLES && isupper((unsigned char)name[0])
                                    ? getenv(name)
                                    : json_string_value(json_object_get(section, name + skipped));

            if (value != NULL && value[0] != '\0') {
                reader->key_source = dst == settings->key_id ? source : reader->key_source;
                return accept_value(setting, name, value, dst, err);
            }
        }
    }
    return MS_OK;
}

/* Applies the rules that involve more than one setting. */
static int reconcile(struct s3_settings *settings, const struct reader *reader, struct ms_err *err)
{
    const json_t *config = reader->sections[CONFIG_FILE];

    if (strcmp(settings->profile, "default") != 0 &&
        find_section(settings, config, false) == NULL &&
        find_section(settings, reader->sections[CREDENTIALS_FILE], false) == NULL) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "cannot find the profile %s (AWS_PROFILE, AWS_DEFAULT_PROFILE)",
                          settings->profile);
    }
    if (settings->services[0] != '\0' && find_section(settings, config, true) == NULL) {
        return ms_err_set(err, MS_EINVAL, 0, "cannot find [services %s]", settings->services);
    }
    if (!s3_settings_allow_region(settings, settings->region)) {
        return ms_err_set(err, MS_EINVAL, 0, "\"%s\" is not a valid region", settings->region);
    }
    if (is_true(settings->ignore_endpoints)) {
        settings->endpoint[0] = settings->sts_endpoint[0] = '\0';
    }
    if (settings->endpoint[0] != '\0' &&
        (is_true(settings->fips) || is_true(settings->dualstack))) {
        return ms_err_set(err, MS_EINVAL, 0, "%s cannot be combined with an endpoint URL",
                          is_true(settings->fips)
                              ? "use_fips_endpoint (AWS_USE_FIPS_ENDPOINT)"
                              : "use_dualstack_endpoint (AWS_USE_DUALSTACK_ENDPOINT)");
    }
    if (settings->kms_key[0] != '\0' && settings->encryption[0] == '\0') {
        (void)stpcpy(settings->encryption, "aws:kms");
    }
    return normalize_endpoint(settings->endpoint, err);
}

static int read_token(const char *path, char dst[static TOKEN_BYTES], struct ms_err *err)
{
    char text[TOKEN_BYTES];
    struct ms_bytes content;

    if (ms_text_file_take(ms_file_open(AT_FDCWD, path, O_RDONLY), path, text, sizeof(text),
                          &content, err) != MS_OK) {
        return MS_EINVAL;
    }
    /* The token fits, because dst is as large as `text`. */
    (void)store(dst, TOKEN_BYTES, ms_bytes_chars(content));
    return MS_OK;
}

/* ---- temporary credentials ---- */

/* Copies a field of a response to dst. STS responds with XML, and the other services with JSON. */
static bool find_field(const char *body, const char *name, char *dst, size_t dst_bytes)
{
    json_t *json = json_loads(body, 0, NULL);
    const char *value = json_string_value(json_object_get(json, name));
    char text[TOKEN_BYTES];
    const bool is_found = (value != NULL || s3_xml_find(body, name, text, sizeof(text))) &&
                          store(dst, dst_bytes, value != NULL ? value : text);

    json_decref(json);
    return is_found;
}

static int fetch(struct s3_settings *settings, struct s3_http *http,
                 const struct s3_http_request *request, struct ms_err *err)
{
    const char *token_name = request->is_link_local ? "Token" : "SessionToken";

    MS_TRY(s3_http_send(http, request, err));
    if (!(find_field(http->fetch.body, "AccessKeyId", settings->key_id, sizeof(settings->key_id)) &&
          find_field(http->fetch.body, "SecretAccessKey", settings->secret,
                     sizeof(settings->secret)) &&
          find_field(http->fetch.body, token_name, settings->token, sizeof(settings->token)))) {
        return ms_err_set(err, MS_EIO, 0, "the response has no valid credentials");
    }
    return MS_OK;
}

static int from_web_identity(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    const struct partition *partition = partition_of(settings->region);
    const bool is_dualstack = is_true(settings->dualstack);
    /* In GovCloud, the standard host is the one for FIPS. */
    const bool is_fips =
        is_true(settings->fips) && (is_dualstack || !starts_with(settings->region, "us-gov-"));
    char body[3 * (TOKEN_BYTES + sizeof(settings->role) + sizeof(settings->role_session)) + 128] =
        "Action=AssumeRoleWithWebIdentity&Version=2011-06-15";
    struct s3_http_request request = {.method = "POST", .body = body};
    char token[TOKEN_BYTES];
    char url[URL_BYTES];

    if (settings->role[0] == '\0') {
        return ms_err_set(err, MS_EINVAL, 0, "AWS_ROLE_ARN or role_arn must name a role");
    }
    if (read_token(settings->web_token_file, token, err) != MS_OK ||
        normalize_endpoint(settings->sts_endpoint, err) != MS_OK) {
        return MS_EINVAL;
    }
    s3_http_escape(settings->role_session, "", stpcpy(body + strlen(body), "&RoleSessionName="));
    s3_http_escape(settings->role, "", stpcpy(body + strlen(body), "&RoleArn="));
    s3_http_escape(token, "", stpcpy(body + strlen(body), "&WebIdentityToken="));
    (void)snprintf(url, sizeof(url), "https://sts%s.%s.%s/", is_fips ? "-fips" : "",
                   settings->region,
                   is_dualstack ? partition->dualstack_domain : partition->domain);
    request.url = settings->sts_endpoint[0] != '\0' ? settings->sts_endpoint : url;
    request.body_bytes = strlen(body);
    return fetch(settings, http, &request, err);
}

static int from_container(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    const char *path = settings->container_token_file;
    const char *uri = settings->container;
    char url[URL_BYTES];
    const struct s3_http_request request = {
        .method = "GET",
        .url = url,
        .is_link_local = true,
        .headers = {{"Authorization", settings->container_token}}};

    if (path[0] != '\0') {
        MS_TRY(read_token(path, settings->container_token, err));
    }
    (void)snprintf(url, sizeof(url), "%s%s", uri[0] == '/' ? "http://169.254.170.2" : "", uri);
    return fetch(settings, http, &request, err);
}

static int from_instance(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    const char *standard = strcmp(settings->imds_mode, "IPv6") == 0 ? "http://[fd00:ec2::254]"
                                                                    : "http://169.254.169.254";
    const char *service = settings->imds_endpoint[0] != '\0' ? settings->imds_endpoint : standard;
    const char *slash = service[strlen(service) - 1] == '/' ? "" : "/";
    char token[TOKEN_BYTES];
    char url[URL_BYTES];
    const struct s3_http_request login = {
        .method = "PUT",
        .url = url,
        .body = "",
        .is_link_local = true,
        .headers = {{"X-aws-ec2-metadata-token-ttl-seconds", "60"}}};
    const struct s3_http_request request = {.method = "GET",
                                            .url = url,
                                            .is_link_local = true,
                                            .headers = {{"X-aws-ec2-metadata-token", token}}};

    if (is_true(settings->imds_disabled)) {
        return ms_err_set(err, MS_EINVAL, 0, "AWS_EC2_METADATA_DISABLED is set");
    }
    (void)snprintf(url, sizeof(url), "%s%slatest/api/token", service, slash);
    MS_TRY(s3_http_send(http, &login, err));
    (void)snprintf(token, sizeof(token), "%.*s", (int)strcspn(http->fetch.body, "\r\n"),
                   http->fetch.body);
    (void)snprintf(url, sizeof(url), "%s%slatest/meta-data/iam/security-credentials/", service,
                   slash);
    MS_TRY(s3_http_send(http, &request, err));
    (void)snprintf(url + strlen(url), sizeof(url) - strlen(url), "%.*s",
                   (int)strcspn(http->fetch.body, "\r\n"), http->fetch.body);
    return fetch(settings, http, &request, err);
}

/* Finds credentials if the environment has none. */
static int find_credentials(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    const char *problem;
    struct ms_err cause;
    int rc;

    if (settings->web_token_file[0] != '\0') {
        problem = "cannot get credentials for the web identity token";
        rc = from_web_identity(settings, http, &cause);
    } else if (settings->key_id[0] != '\0') {
        return MS_OK;
    } else if (settings->container[0] != '\0') {
        problem = "cannot get the container's credentials";
        rc = from_container(settings, http, &cause);
    } else {
        problem =
            "no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE; there is no instance role";
        rc = from_instance(settings, http, &cause);
    }
    return rc == MS_OK ? MS_OK : ms_err_set(err, rc, 0, "%s: %s", problem, cause.text);
}

static int load(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    struct reader reader = {.key_source = SOURCE_COUNT};
    int rc;

    MS_TRY_GOTO(out, read_file(&reader, CONFIG_FILE, "AWS_CONFIG_FILE", "config", err));
    MS_TRY_GOTO(out, read_file(&reader, CREDENTIALS_FILE, "AWS_SHARED_CREDENTIALS_FILE",
                               "credentials", err));
    for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
        MS_TRY_GOTO(out, read_setting(settings, &reader, &table[i], err));
    }
    MS_TRY_GOTO(out, reconcile(settings, &reader, err));
    if (reader.key_source != VARIABLES) {
        MS_TRY_GOTO(out, find_credentials(settings, http, err));
    }
    if (settings->secret[0] == '\0') {
        rc = ms_err_set(err, MS_EINVAL, 0,
                        "the access key has no secret; set AWS_SECRET_ACCESS_KEY");
    }
out:
    json_decref(reader.sections[CONFIG_FILE]);
    json_decref(reader.sections[CREDENTIALS_FILE]);
    return rc;
}

int s3_settings_refresh(struct s3_settings *settings, const struct backup_monitor *monitor,
                        struct ms_err *err)
{
    struct s3_settings fresh = {
        .profile = "default", .region = "us-east-1", .role_session = "metastore"};
    struct s3_http http = {.monitor = monitor, .fetch.ca_file = fresh.ca_file};
    int rc;

    MS_TRY_GOTO(out, s3_http_init(&http, err));
    MS_TRY_GOTO(out, load(&fresh, &http, err));
    rc = memcmp(&fresh, settings, sizeof(fresh)) == 0 ? MS_EEXIST : MS_OK;
    *settings = fresh;
out:
    s3_http_fini(&http);
    explicit_bzero(&fresh, sizeof(fresh));
    return rc;
}
