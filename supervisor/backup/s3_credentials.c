/* Finds the access key in the environment or the profile, or asks the service that issues one. */
#include "supervisor/backup/s3_credentials.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/value.h"
#include "common/os/file.h"
#include "common/os/text_file.h"
#include "supervisor/backup/s3_http.h"

#define TOKEN_BYTES S3_XML_TEXT_BYTES
#define URL_BYTES   2048

/* The least time that a service on this machine gets. Most machines have no instance role. */
#define LINK_LOCAL_TIMEOUT_S 2

#define ECS_URL "http://169.254.170.2"

/* ---- configured keys ---- */

/* The names of the parts of the credentials. They must all come from one place. */
struct key_names {
    const char *key_id;
    const char *secret;
    const char *tokens[2];
};

static const struct key_names in_variables = {
    "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", {"AWS_SECURITY_TOKEN", "AWS_SESSION_TOKEN"}};
static const struct key_names in_files = {
    "aws_access_key_id", "aws_secret_access_key", {"aws_security_token", "aws_session_token"}};

/* Returns a key of `section`, or a variable if `section` is NULL. */
static const char *look_up(const json_t *section, const char *name)
{
    return section != NULL ? s3_profile_get(section, name) : s3_variable(name, NULL);
}

static int store(char *dst, size_t dst_bytes, const json_t *section, const char *name,
                 struct ms_err *err)
{
    const char *value = look_up(section, name);

    return s3_settings_store(dst, dst_bytes, name, value != NULL ? value : "", err);
}

static bool has_key(const json_t *section)
{
    return s3_profile_get(section, in_files.key_id) != NULL;
}

/* Takes the credentials from `section`, or from the variables if it is NULL. It must have a key. */
static int from_keys(struct s3_settings *settings, const json_t *section, struct ms_err *err)
{
    const struct key_names *names = section != NULL ? &in_files : &in_variables;
    const char *token = names->tokens[look_up(section, names->tokens[0]) == NULL];

    MS_TRY(store(settings->key_id, sizeof(settings->key_id), section, names->key_id, err));
    MS_TRY(store(settings->secret, sizeof(settings->secret), section, names->secret, err));
    MS_TRY(store(settings->token, sizeof(settings->token), section, token, err));
    return settings->key_id[0] != '\0' && settings->secret[0] != '\0'
               ? MS_OK
               : ms_err_set(err, MS_EINVAL, 0, "%s and %s must both have a value", names->key_id,
                            names->secret);
}

/* ---- temporary credentials ---- */

static int read_token(const char *path, char dst[static TOKEN_BYTES], struct ms_err *err)
{
    char text[TOKEN_BYTES];
    struct ms_bytes content;

    if (ms_text_file_take(ms_file_open(AT_FDCWD, path, O_RDONLY), path, text, sizeof(text),
                          &content, err) != MS_OK) {
        return MS_EINVAL;
    }
    return s3_settings_store(dst, TOKEN_BYTES, path, ms_bytes_chars(content), err);
}

/* Copies a field of a response to dst. STS responds with XML, and the other services with JSON. */
static bool find_field(const char *body, const char *name, char *dst, size_t dst_bytes)
{
    json_t *json = json_loads(body, 0, NULL);
    const char *value = json_string_value(json_object_get(json, name));
    char text[TOKEN_BYTES];
    const bool is_found =
        (value != NULL || s3_xml_find(body, name, text, sizeof(text))) &&
        s3_settings_store(dst, dst_bytes, name, value != NULL ? value : text, NULL) == MS_OK;

    json_decref(json);
    return is_found;
}

static int fetch(struct s3_settings *settings, struct s3_http *http,
                 const struct s3_http_request *request, struct ms_err *err)
{
    const char *token_name = request->link_local_timeout_s > 0 ? "Token" : "SessionToken";

    MS_TRY(s3_http_send(http, request, err));
    if (!(find_field(http->fetch.body, "AccessKeyId", settings->key_id, sizeof(settings->key_id)) &&
          find_field(http->fetch.body, "SecretAccessKey", settings->secret,
                     sizeof(settings->secret)) &&
          find_field(http->fetch.body, token_name, settings->token, sizeof(settings->token))) ||
        settings->secret[0] == '\0') {
        return ms_err_set(err, MS_EIO, 0, "the response has no valid credentials");
    }
    return MS_OK;
}

static int from_web_identity(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    char body[3 * (TOKEN_BYTES + sizeof(settings->role) + sizeof(settings->role_session)) + 128] =
        "Action=AssumeRoleWithWebIdentity&Version=2011-06-15";
    char url[URL_BYTES];
    struct s3_http_request request = {.method = "POST", .url = url, .body = body};
    char token[TOKEN_BYTES];

    if (settings->role[0] == '\0') {
        return ms_err_set(err, MS_EINVAL, 0, "AWS_ROLE_ARN or role_arn must name a role");
    }
    MS_TRY(read_token(settings->web_token_file, token, err));
    MS_TRY(s3_settings_locate_sts(settings, url, sizeof(url), err));
    s3_http_escape(settings->role_session[0] != '\0' ? settings->role_session : "metastore", "",
                   stpcpy(body + strlen(body), "&RoleSessionName="));
    s3_http_escape(settings->role, "", stpcpy(body + strlen(body), "&RoleArn="));
    s3_http_escape(token, "", stpcpy(body + strlen(body), "&WebIdentityToken="));
    request.body_bytes = strlen(body);
    return fetch(settings, http, &request, err);
}

/* Returns true if a request to `url` is encrypted or stays on this machine. */
static bool is_private(const char *url)
{
    static const char *const hosts[] = {"localhost", "[::1]", "169.254.170.2", "169.254.170.23",
                                        "[fd00:ec2::23]"};
    char host[INET6_ADDRSTRLEN] = "";
    char *port;
    struct in_addr address;

    if (sscanf(url, "http://%45[^/]", host) != 1 || strchr(url, '@') != NULL) {
        return strncmp(url, "https://", strlen("https://")) == 0;
    }
    port = strchrnul(host[0] == '[' ? strchrnul(host, ']') : host, ':');
    *port = '\0';
    for (size_t i = 0; i < sizeof(hosts) / sizeof(hosts[0]); i++) {
        if (strcasecmp(host, hosts[i]) == 0) {
            return true;
        }
    }
    return inet_pton(AF_INET, host, &address) == 1 &&
           ntohl(address.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

static int from_container(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    const char *path = settings->container_token_file;
    const char *uri = settings->container;
    char url[URL_BYTES];
    const struct s3_http_request request = {
        .method = "GET",
        .url = url,
        .link_local_timeout_s = LINK_LOCAL_TIMEOUT_S,
        .headers = {{"Authorization", settings->container_token}}};

    (void)snprintf(url, sizeof(url), "%s%s", uri[0] == '/' ? ECS_URL : "", uri);
    if (!is_private(url)) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "AWS_CONTAINER_CREDENTIALS_FULL_URI must use https://, a loopback "
                          "address, or the address of ECS or EKS");
    }
    if (path[0] != '\0') {
        MS_TRY(read_token(path, settings->container_token, err));
    }
    return fetch(settings, http, &request, err);
}

/* Writes the URL of `path` at the instance metadata service to dst. */
static void locate_instance(const struct s3_settings *settings, const char *path,
                            char dst[static URL_BYTES])
{
    const bool is_ipv6 = settings->imds_mode[0] != '\0' ? strcmp(settings->imds_mode, "IPv6") == 0
                                                        : s3_settings_is_true(settings->imds_ipv6);
    const char *standard = is_ipv6 ? "http://[fd00:ec2::254]" : "http://169.254.169.254";
    const char *service = settings->imds_endpoint[0] != '\0' ? settings->imds_endpoint : standard;

    (void)snprintf(dst, URL_BYTES, "%s%slatest/%s", service,
                   service[strlen(service) - 1] == '/' ? "" : "/", path);
}

/*
 * Gets a token for IMDSv2, or leaves it empty for IMDSv1. Older proxies reject the request, and its
 * response does not reach a container if the instance has a hop limit of 1.
 */
static int log_in_to_instance(const struct s3_settings *settings, struct s3_http *http,
                              long timeout_s, char token[static TOKEN_BYTES], struct ms_err *err)
{
    char url[URL_BYTES];
    const struct s3_http_request request = {
        .method = "PUT",
        .url = url,
        .body = "",
        .link_local_timeout_s = timeout_s,
        .headers = {{"X-aws-ec2-metadata-token-ttl-seconds", "21600"}}};
    struct ms_err cause;
    int rc;

    locate_instance(settings, "api/token", url);
    rc = s3_http_send(http, &request, &cause);
    if (rc == MS_OK) {
        return s3_settings_store(token, TOKEN_BYTES, "the IMDSv2 token", http->fetch.body, err);
    }
    return rc == MS_EAGAIN || http->fetch.status == 400 ||
                   s3_settings_is_true(settings->imds_v1_disabled)
               ? ms_err_set(err, rc, 0, "cannot get an IMDSv2 token: %s", cause.text)
               : MS_OK;
}

static int from_instance(struct s3_settings *settings, struct s3_http *http, struct ms_err *err)
{
    char token[TOKEN_BYTES] = "";
    char url[URL_BYTES];
    struct s3_http_request request = {
        .method = "GET", .url = url, .headers = {{"X-aws-ec2-metadata-token", token}}};
    uint64_t timeout_s = 0;
    int rc;

    if (s3_settings_is_true(settings->imds_disabled)) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "AWS_EC2_METADATA_DISABLED or disable_ec2_metadata is set");
    }
    if (settings->imds_timeout_s[0] != '\0' &&
        !ms_value_parse_number(settings->imds_timeout_s, &timeout_s)) {
        return ms_err_set(
            err, MS_EINVAL, 0,
            "metadata_service_timeout (AWS_METADATA_SERVICE_TIMEOUT) must be a number");
    }
    request.link_local_timeout_s = (long)MAX(timeout_s, LINK_LOCAL_TIMEOUT_S);
    MS_TRY(log_in_to_instance(settings, http, request.link_local_timeout_s, token, err));
    locate_instance(settings, "meta-data/iam/security-credentials/", url);
    rc = s3_http_send(http, &request, err);
    if (http->fetch.status == 401 && token[0] == '\0') {
        return ms_err_set(err, MS_EIO, 0,
                          "the instance requires an IMDSv2 token, but sent none; for a container, "
                          "raise its hop limit (HttpPutResponseHopLimit) to 2");
    }
    MS_TRY(rc);
    (void)snprintf(url + strlen(url), sizeof(url) - strlen(url), "%.*s",
                   (int)strcspn(http->fetch.body, "\r\n"), http->fetch.body);
    return fetch(settings, http, &request, err);
}

/* ---- the order ---- */

/* Rejects a source of credentials that the AWS tools would use here. */
static int reject(const json_t *section, const char *name, struct ms_err *err)
{
    return look_up(section, name) == NULL
               ? MS_OK
               : ms_err_set(
                     err, MS_EINVAL, 0,
                     "the AWS setting %s is not supported; remove it, or use another profile",
                     name);
}

/* Only AWS's command line and its SDK for Python read these files. */
static int reject_boto_file(const char *path, struct ms_err *err)
{
    json_t *sections;
    int rc;

    MS_TRY_GOTO(out, s3_profile_read_file(path, &sections, err));
    if (has_key(json_object_get(sections, "Credentials"))) {
        rc = ms_err_set(err, MS_EINVAL, 0,
                        "the key in %s (BOTO_CONFIG) is not supported; move it to "
                        "~/.aws/credentials",
                        path);
    }
out:
    json_decref(sections);
    return rc;
}

static int ask(int (*service)(struct s3_settings *, struct s3_http *, struct ms_err *),
               const char *problem, struct s3_settings *settings, struct s3_http *http,
               struct ms_err *err)
{
    struct ms_err cause;
    const int rc = service(settings, http, &cause);

    return rc == MS_OK ? MS_OK : ms_err_set(err, rc, 0, "%s: %s", problem, cause.text);
}

static int find(struct s3_settings *settings, const struct s3_profile *profile,
                struct s3_http *http, struct ms_err *err)
{
    const json_t *keys = profile->merged;
    const char *boto_file = getenv("BOTO_CONFIG");

    if (look_up(NULL, in_variables.key_id) != NULL) {
        return from_keys(settings, NULL, err);
    }
    /* Only some of AWS's SDKs read this name, and the others would sign with another key. */
    if (look_up(NULL, "AWS_ACCESS_KEY") != NULL) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "rename AWS_ACCESS_KEY to AWS_ACCESS_KEY_ID, and AWS_SECRET_KEY to "
                          "AWS_SECRET_ACCESS_KEY");
    }
    if (look_up(keys, "role_arn") != NULL && look_up(keys, "web_identity_token_file") == NULL) {
        MS_TRY(reject(keys, "source_profile", err));
        MS_TRY(reject(keys, "credential_source", err));
        if (settings->web_token_file[0] == '\0') {
            return ms_err_set(err, MS_EINVAL, 0,
                              "role_arn is supported only with web_identity_token_file");
        }
    }
    if (settings->web_token_file[0] != '\0') {
        return ask(from_web_identity, "cannot get credentials for the web identity token", settings,
                   http, err);
    }
    MS_TRY(reject(keys, "sso_account_id", err));
    MS_TRY(reject(keys, "sso_role_name", err));
    if (has_key(profile->credentials)) {
        return from_keys(settings, profile->credentials, err);
    }
    MS_TRY(reject(keys, "login_session", err));
    MS_TRY(reject(keys, "credential_process", err));
    if (has_key(profile->config)) {
        return from_keys(settings, profile->config, err);
    }
    MS_TRY(reject(NULL, "AWS_CREDENTIAL_FILE", err));
    MS_TRY(reject_boto_file(boto_file != NULL ? boto_file : "/etc/boto.cfg", err));
    MS_TRY(reject_boto_file(boto_file != NULL ? "" : "~/.boto", err));
    if (settings->container[0] != '\0') {
        return ask(from_container, "cannot get the container's credentials", settings, http, err);
    }
    MS_TRY(reject(NULL, "AWS_EC2_INSTANCE_PROFILE_NAME", err));
    MS_TRY(reject(keys, "ec2_instance_profile_name", err));
    return ask(from_instance,
               "no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
               "AWS_SHARED_CREDENTIALS_FILE; there is no instance role",
               settings, http, err);
}

int s3_credentials_refresh(struct s3_settings *settings, const struct backup_monitor *monitor,
                           struct ms_err *err)
{
    struct s3_settings fresh = {};
    struct s3_http http = {.monitor = monitor, .fetch.ca_file = fresh.ca_file};
    struct s3_profile profile;
    int rc;

    MS_TRY_GOTO(out, s3_profile_init(&profile, err));
    MS_TRY_GOTO(out, s3_settings_read(&fresh, &profile, err));
    MS_TRY_GOTO(out, s3_http_init(&http, err));
    MS_TRY_GOTO(out, find(&fresh, &profile, &http, err));
    rc = memcmp(&fresh, settings, sizeof(fresh)) == 0 ? MS_EEXIST : MS_OK;
    *settings = fresh;
out:
    s3_profile_fini(&profile);
    s3_http_fini(&http);
    explicit_bzero(&fresh, sizeof(fresh));
    return rc;
}
