#include "supervisor/backup/s3_settings.h"

#include <errno.h>
#include <fcntl.h>
#include <ini.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/os/file.h"

#define TOKEN_BYTES S3_XML_TEXT_BYTES
#define URL_BYTES   2048
#define ROLE_BYTES  2048

#define FIELD(name) offsetof(struct s3_settings, name), sizeof(((struct s3_settings *)NULL)->name)

/* The names of each setting in its sources. Only credentials have the last two. */
static const struct setting {
    size_t offset;
    size_t size_bytes;
    const char *variable;
    const char *other_variable;
    const char *in_file;
    const char *in_xml;
    const char *in_json;
} table[] = {
    {FIELD(endpoint), "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "endpoint_url", NULL, NULL},
    {FIELD(region), "AWS_REGION", "AWS_DEFAULT_REGION", "region", NULL, NULL},
    {FIELD(ca_file), "AWS_CA_BUNDLE", "", "ca_bundle", NULL, NULL},
    {FIELD(key_id), "AWS_ACCESS_KEY_ID", "", "aws_access_key_id", "AccessKeyId", "AccessKeyId"},
    {FIELD(secret), "AWS_SECRET_ACCESS_KEY", "", "aws_secret_access_key", "SecretAccessKey",
     "SecretAccessKey"},
    {FIELD(token), "AWS_SESSION_TOKEN", "", "aws_session_token", "SessionToken", "Token"},
};

#define SETTING_COUNT (sizeof(table) / sizeof(table[0]))

/* Returns an environment variable, or `fallback` if it is unset or empty. */
static const char *variable(const char *name, const char *fallback)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : fallback;
}

/* Stores the first line of a value. Returns false if it is too long. */
static bool store(struct s3_settings *settings, const struct setting *setting, const char *value)
{
    return (size_t)snprintf((char *)settings + setting->offset, setting->size_bytes, "%.*s",
                            (int)strcspn(value, "\r\n"), value) < setting->size_bytes;
}

/* ---- files and variables ---- */

static int on_line(void *ctx, const char *section, const char *name, const char *value)
{
    static const char prefix[] = "profile ";

    section += strncmp(section, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0;
    for (size_t i = 0; i < SETTING_COUNT; i++) {
        if (strcmp(name, table[i].in_file) == 0 &&
            strcmp(section, variable("AWS_PROFILE", "default")) == 0) {
            return store(ctx, &table[i], value);
        }
    }
    return true;
}

/* Reads the file that a variable names, or else the optional file `name` in ~/.aws. */
static int read_file(struct s3_settings *settings, const char *variable_name, const char *name,
                     struct ms_err *err)
{
    char standard[PATH_MAX];
    const char *path;
    int bad_line;

    (void)snprintf(standard, sizeof(standard), "%s/.aws/%s", variable("HOME", ""), name);
    path = variable(variable_name, standard);
    ini_use_stack = false;
    ini_max_line = 2 * TOKEN_BYTES;
    ini_initial_alloc = ini_max_line;
    ini_allow_multiline = false;
    bad_line = ini_parse(path, on_line, settings);
    if (bad_line < 0 && path != standard) {
        return ms_err_set(err, MS_EINVAL, errno, "cannot read %s, which %s names", path,
                          variable_name);
    }
    return bad_line > 0 ? ms_err_set(err, MS_EINVAL, 0, "line %d of %s is invalid", bad_line, path)
                        : MS_OK;
}

static int read_variables(struct s3_settings *settings, bool has_key, struct ms_err *err)
{
    for (size_t i = 0; i < SETTING_COUNT; i++) {
        const char *value = variable(table[i].variable, variable(table[i].other_variable, ""));

        /* The parts of the credentials must all come from one source. */
        if ((table[i].in_xml != NULL ? has_key : value[0] != '\0') &&
            !store(settings, &table[i], value)) {
            return ms_err_set(err, MS_EINVAL, 0, "%s is too long", table[i].variable);
        }
    }
    if (strspn(settings->region,
               "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_") !=
        strlen(settings->region)) {
        return ms_err_set(err, MS_EINVAL, 0, "\"%s\" is not a valid region", settings->region);
    }
    /* libcurl would guess plain HTTP. */
    if (settings->endpoint[0] != '\0' && strstr(settings->endpoint, "://") == NULL) {
        return ms_err_set(err, MS_EINVAL, 0, "the endpoint %s must start with https:// or http://",
                          settings->endpoint);
    }
    return MS_OK;
}

static int read_token(const char *path, char dst[static TOKEN_BYTES], struct ms_err *err)
{
    const int fd = ms_file_open(AT_FDCWD, path, O_RDONLY);
    const ssize_t got = fd >= 0 ? ms_file_read(fd, dst, TOKEN_BYTES) : -1;
    const int cause = got < 0 ? errno : EFBIG;

    ms_file_close(fd);
    if (got < 0 || got == TOKEN_BYTES) {
        return ms_err_set(err, MS_EINVAL, cause, "cannot read the token in %s", path);
    }
    dst[got] = '\0';
    dst[strcspn(dst, "\r\n")] = '\0';
    return MS_OK;
}

/* ---- temporary credentials ---- */

/* Requests credentials. STS responds with XML, and the other services with JSON. */
static int fetch(struct s3_settings *settings, struct s3_http *http,
                 const struct s3_http_request *request, struct ms_err *err)
{
    int rc = s3_http_send(http, request, err);
    json_t *json = json_loads(http->body, 0, NULL);

    for (size_t i = 0; rc == MS_OK && i < SETTING_COUNT; i++) {
        char text[TOKEN_BYTES];
        const char *value;

        if (table[i].in_xml == NULL) {
            continue;
        }
        value = s3_xml_find(http->body, table[i].in_xml, text, sizeof(text))
                    ? text
                    : json_string_value(json_object_get(json, table[i].in_json));
        if (value == NULL || !store(settings, &table[i], value)) {
            rc = ms_err_set(err, MS_EIO, 0, "the response has no valid %s", table[i].in_xml);
        }
    }
    json_decref(json);
    return rc;
}

static int from_web_identity(struct s3_settings *settings, struct s3_http *http, const char *path,
                             struct ms_err *err)
{
    const char *role = variable("AWS_ROLE_ARN", NULL);
    char body[3 * (TOKEN_BYTES + ROLE_BYTES) + 128] =
        "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleSessionName=metastore&RoleArn=";
    struct s3_http_request request = {.method = "POST", .body = body};
    char token[TOKEN_BYTES];
    char url[URL_BYTES];

    if (role == NULL || strlen(role) >= ROLE_BYTES) {
        return ms_err_set(err, MS_EINVAL, 0, "AWS_ROLE_ARN must name a role");
    }
    if (read_token(path, token, err) != MS_OK) {
        return MS_EINVAL;
    }
    s3_http_escape(role, "", body + strlen(body));
    s3_http_escape(token, "", stpcpy(body + strlen(body), "&WebIdentityToken="));
    (void)snprintf(url, sizeof(url), "https://sts.%s.amazonaws.com/", settings->region);
    request.url = variable("AWS_ENDPOINT_URL_STS", variable("AWS_ENDPOINT_URL", url));
    request.body_bytes = strlen(body);
    return fetch(settings, http, &request, err);
}

static int from_container(struct s3_settings *settings, struct s3_http *http, const char *uri,
                          struct ms_err *err)
{
    const char *path = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", NULL);
    char token[TOKEN_BYTES];
    char url[URL_BYTES];
    const struct s3_http_request request = {
        .method = "GET",
        .url = url,
        .is_link_local = true,
        .headers = {
            {"Authorization", path != NULL ? token : getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN")}}};
    const int rc = path != NULL ? read_token(path, token, err) : MS_OK;

    (void)snprintf(url, sizeof(url), "%s%s", uri[0] == '/' ? "http://169.254.170.2" : "", uri);
    return rc == MS_OK ? fetch(settings, http, &request, err) : rc;
}

static int from_instance(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    const char *service = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://169.254.169.254");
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
    int rc;

    if (strcasecmp(variable("AWS_EC2_METADATA_DISABLED", ""), "true") == 0) {
        return ms_err_set(err, MS_EINVAL, 0, "AWS_EC2_METADATA_DISABLED is set");
    }
    (void)snprintf(url, sizeof(url), "%s%slatest/api/token", service, slash);
    rc = s3_http_send(http, &login, err);
    if (rc == MS_OK) {
        (void)snprintf(token, sizeof(token), "%.*s", (int)strcspn(http->body, "\r\n"), http->body);
        (void)snprintf(url, sizeof(url), "%s%slatest/meta-data/iam/security-credentials/", service,
                       slash);
        rc = s3_http_send(http, &request, err);
    }
    if (rc == MS_OK) {
        (void)snprintf(url + strlen(url), sizeof(url) - strlen(url), "%.*s",
                       (int)strcspn(http->body, "\r\n"), http->body);
        rc = fetch(settings, http, &request, err);
    }
    return rc;
}

/* Finds credentials if the environment has none. */
static int find_credentials(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    const char *token_file = variable("AWS_WEB_IDENTITY_TOKEN_FILE", NULL);
    const char *profile = variable("AWS_PROFILE", NULL);
    const char *container = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
                                     variable("AWS_CONTAINER_CREDENTIALS_FULL_URI", NULL));
    const char *problem;
    struct ms_err cause;
    int rc;

    if (token_file != NULL) {
        problem = "cannot get credentials for the web identity token";
        rc = from_web_identity(settings, http, token_file, &cause);
    } else if (settings->key_id[0] != '\0') {
        return MS_OK;
    } else if (profile != NULL) {
        return ms_err_set(err, MS_EINVAL, 0, "the profile %s has no aws_access_key_id", profile);
    } else if (container != NULL) {
        problem = "cannot get the container's credentials";
        rc = from_container(settings, http, container, &cause);
    } else {
        problem =
            "no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE; there is no instance role";
        rc = from_instance(settings, http, &cause);
    }
    return rc == MS_OK ? MS_OK : ms_err_set(err, rc, 0, "%s: %s", problem, cause.text);
}

int s3_settings_load(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    const bool has_key = variable("AWS_ACCESS_KEY_ID", NULL) != NULL;
    int rc;

    *settings = (struct s3_settings){.region = "us-east-1"};
    http->ca_file = settings->ca_file;
    rc = read_file(settings, "AWS_CONFIG_FILE", "config", err);
    rc = rc == MS_OK ? read_file(settings, "AWS_SHARED_CREDENTIALS_FILE", "credentials", err) : rc;
    rc = rc == MS_OK ? read_variables(settings, has_key, err) : rc;
    rc = rc == MS_OK && !has_key ? find_credentials(settings, http, err) : rc;
    return rc == MS_OK && settings->secret[0] == '\0'
               ? ms_err_set(err, MS_EINVAL, 0,
                            "the access key has no secret; set AWS_SECRET_ACCESS_KEY")
               : rc;
}
