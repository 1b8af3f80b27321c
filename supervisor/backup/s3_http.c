#include "supervisor/backup/s3_http.h"

/* The type checks are macros, which do not work with function pointers. */
#define CURL_DISABLE_TYPECHECK

#include <ctype.h>
#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/os/dynlib.h"
#include "common/os/file.h"
#include "supervisor/backup/s3_signature.h"
#include "supervisor/backup/s3_xml.h"

/* The delay doubles after each attempt. A timeout counts as TIMEOUT_ATTEMPTS attempts. */
#define ATTEMPTS_MAX     7
#define TIMEOUT_ATTEMPTS 4
#define FIRST_DELAY_MS   100

/* A request times out if connecting takes this long, or if it then hardly moves for this long. */
#define STALL_S              10L
#define STALL_BYTES_PER_S    256L
#define SLOW_STALL_S         300L
#define LINK_LOCAL_TIMEOUT_S 2L
#define PROBE_TIMEOUT_S      5L

/* The tarball has Debian's libcurl, which does not look for Red Hat's certificates. */
#define RED_HAT_CA_FILE "/etc/pki/tls/certs/ca-bundle.crt"

#define FUNCTIONS(X)      \
    X(curl_easy_init)     \
    X(curl_easy_cleanup)  \
    X(curl_easy_reset)    \
    X(curl_easy_setopt)   \
    X(curl_easy_perform)  \
    X(curl_easy_getinfo)  \
    X(curl_easy_header)   \
    X(curl_easy_strerror) \
    X(curl_slist_append)  \
    X(curl_slist_free_all)

static const char *const names[] = {FUNCTIONS(MS_DYNLIB_NAME)};

static struct {
    FUNCTIONS(MS_DYNLIB_POINTER)
} library;

/* The error codes of S3 that have an obvious remedy. */
static const struct {
    const char *code;
    const char *advice;
} remedies[] = {
    {"InvalidAccessKeyId", "check the credentials"},
    {"SignatureDoesNotMatch", "check the secret access key"},
    {"AccessDenied", "check the credentials and the bucket's policy"},
    {"NoSuchBucket", "create the bucket"},
    {"RequestTimeTooSkewed", "set this machine's clock"},
    {"PermanentRedirect", "set AWS_REGION to the bucket's region"},
    {"AuthorizationHeaderMalformed", "set AWS_REGION to the bucket's region"},
    {"ExpiredToken", "renew the credentials"},
    {"InvalidObjectState", "the object is archived; restore it with `aws s3api restore-object`"},
};

/* The error codes after which another attempt may succeed, whatever the status is. */
static const char *const transient_codes[] = {"RequestTimeout",
                                              "BadDigest",
                                              "XAmzContentSHA256Mismatch",
                                              "IncompleteBody",
                                              "SlowDown",
                                              "Throttling",
                                              "ThrottlingException",
                                              "RequestThrottled",
                                              "RequestLimitExceeded",
                                              "OperationAborted",
                                              "ConditionalRequestConflict",
                                              "IDPCommunicationError"};

int s3_http_init(struct s3_http *http, struct ms_err *err)
{
    struct ms_err cause;

    if (ms_dynlib_load("libcurl.so.4", names, sizeof(names) / sizeof(names[0]), &library, &cause) !=
        MS_OK) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "libcurl 7.88 or later is required: %s",
                          cause.text);
    }
    http->activity = "connecting";
    http->curl = library.curl_easy_init();
    return http->curl != NULL && MS_ARRAY_RESERVE(&http->body, &http->capacity, 1) == MS_OK
               ? MS_OK
               : ms_err_set(err, MS_ENOMEM, 0, "cannot initialize libcurl");
}

void s3_http_fini(struct s3_http *http)
{
    if (http->curl != NULL) {
        library.curl_easy_cleanup(http->curl);
    }
    free(http->body);
}

bool s3_http_is_whole(const struct s3_http *http)
{
    long status = 0;

    (void)(library.curl_easy_getinfo)(http->curl, CURLINFO_RESPONSE_CODE, &status);
    return status == 200 && s3_http_header(http, "Content-Range")[0] == '\0';
}

static size_t on_body(char *data, size_t one, size_t len_bytes, void *ctx)
{
    struct s3_http *http = ctx;
    const size_t total_bytes = http->body_bytes + len_bytes;

    (void)one;
    if (http->object_fd != NULL && s3_http_is_whole(http)) {
        if (*http->object_fd >= 0 &&
            !ms_file_write_at(*http->object_fd, data, len_bytes, (off_t)http->object_bytes)) {
            http->write_errno = errno;
            return 0;
        }
        http->object_bytes += len_bytes;
        return len_bytes;
    }
    if (total_bytes > S3_HTTP_BODY_BYTES_MAX ||
        MS_ARRAY_RESERVE(&http->body, &http->capacity, total_bytes + 1) != MS_OK) {
        return 0;
    }
    memcpy(http->body + http->body_bytes, data, len_bytes);
    http->body_bytes = total_bytes;
    return len_bytes;
}

static int on_progress(void *ctx, curl_off_t to_receive, curl_off_t received, curl_off_t to_send,
                       curl_off_t sent)
{
    const struct s3_http *http = ctx;

    (void)to_receive;
    (void)to_send;
    http->monitor->progress(http->monitor->ctx, http->activity,
                            http->done_bytes + (uint64_t)(received + sent), http->total_bytes);
    return backup_is_canceled(http->monitor, 0);
}

static bool add_header(struct curl_slist **headers, const char *name, const char *value)
{
    struct curl_slist *longer = NULL;
    char *line;

    if (asprintf(&line, "%s: %s", name, value) >= 0) {
        longer = library.curl_slist_append(*headers, line);
        free(line);
    }
    *headers = longer != NULL ? longer : *headers;
    return longer != NULL;
}

#define SET(option, value) \
    ((library.curl_easy_setopt)(http->curl, CURLOPT_##option, (value)) == CURLE_OK)

static bool configure_connection(struct s3_http *http, const struct s3_http_request *request)
{
    const bool has_ca_file = http->ca_file != NULL && http->ca_file[0] != '\0';

    return SET(PROTOCOLS_STR, "http,https") && SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) &&
           SET(CONNECTTIMEOUT, STALL_S) && SET(LOW_SPEED_LIMIT, STALL_BYTES_PER_S) &&
           SET(LOW_SPEED_TIME, request->is_slow ? SLOW_STALL_S : STALL_S) &&
           SET(WRITEFUNCTION, on_body) && SET(WRITEDATA, http) &&
           SET(XFERINFOFUNCTION, on_progress) && SET(XFERINFODATA, http) && SET(NOPROGRESS, 0L) &&
           (access(RED_HAT_CA_FILE, R_OK) != 0 || SET(CAINFO, RED_HAT_CA_FILE)) &&
           (!has_ca_file || (SET(CAINFO, http->ca_file) && SET(CAPATH, NULL))) &&
           SET(SSLCERT, http->cert_file) && SET(SSLKEY, http->key_file) &&
           (!request->is_probe || (SET(NOPROXY, "*") && SET(TIMEOUT, PROBE_TIMEOUT_S))) &&
           (!request->is_link_local || (SET(NOPROXY, "*") && SET(TIMEOUT, LINK_LOCAL_TIMEOUT_S)));
}

static bool configure_request(struct s3_http *http, const struct s3_http_request *request,
                              struct curl_slist **headers)
{
    struct s3_http_request sent = *request;
    struct s3_signature signature;

    if (request->key_id != NULL && !s3_signature_add(&sent, time(NULL), &signature)) {
        return false;
    }
    for (size_t i = 0; i < S3_HTTP_HEADERS_MAX; i++) {
        const char *value = sent.headers[i].value;

        if (value != NULL && value[0] != '\0' &&
            !add_header(headers, sent.headers[i].name, value)) {
            return false;
        }
    }
    return SET(URL, request->url) && SET(PATH_AS_IS, 1L) && SET(CUSTOMREQUEST, request->method) &&
           SET(HTTPHEADER, *headers) && SET(USERAGENT, "metastore/" MS_VERSION) &&
           (request->body == NULL || (SET(POSTFIELDSIZE_LARGE, (curl_off_t)request->body_bytes) &&
                                      SET(POSTFIELDS, request->body)));
}

/* Returns the status for a complete response. MS_EBUSY means that another attempt may succeed. */
static int check_response(struct s3_http *http, const struct s3_http_request *request,
                          struct ms_err *err)
{
    const bool is_success = http->status / 100 == 2;
    const char *advice = "";
    char message[256];
    const char *code = http->code;
    int rc = MS_EIO;

    /* S3 can send the status at once, and report a later failure in the body. */
    if ((is_success && (request->key_id == NULL || request->object_fd != NULL ||
                        strstr(http->body, "<Error") == NULL)) ||
        (!s3_xml_find(http->body, "Code", http->code, sizeof(http->code)) && is_success)) {
        return MS_OK;
    }
    (void)s3_xml_find(http->body, "Message", message, sizeof(message));
    for (size_t i = 0; i < sizeof(remedies) / sizeof(remedies[0]); i++) {
        advice = strcmp(code, remedies[i].code) == 0 ? remedies[i].advice : advice;
    }
    for (size_t i = 0; i < sizeof(transient_codes) / sizeof(transient_codes[0]); i++) {
        rc = strcmp(code, transient_codes[i]) == 0 ? MS_EBUSY : rc;
    }
    if (request->key_id != NULL &&
        (strcmp(code, "NoSuchKey") == 0 ||
         (http->status == 404 && (code[0] == '\0' || strcmp(code, "NotFound") == 0)))) {
        rc = MS_ENOENT;
    } else if (is_success || (http->status >= 500 && http->status != 501 && http->status != 507) ||
               http->status == 408 || http->status == 429) {
        rc = MS_EBUSY;
    }
    rc = code[0] == '\0' ? ms_err_set(err, rc, 0, "HTTP status %ld", http->status)
                         : ms_err_set(err, rc, 0, "%s (%s)%s%s", code, message,
                                      advice[0] != '\0' ? "; " : "", advice);
    for (char *c = err->text; *c != '\0'; c++) {
        *c = (char)(isprint((unsigned char)*c) ? *c : '?'); /* A server must not forge log lines. */
    }
    return rc;
}

/* Sends the request once. Returns MS_EBUSY or MS_ETIMEDOUT if another attempt may succeed. */
static int attempt(struct s3_http *http, const struct s3_http_request *request, struct ms_err *err)
{
    char detail[CURL_ERROR_SIZE] = "";
    struct curl_slist *headers = NULL;
    CURLcode code = CURLE_OUT_OF_MEMORY;
    const char *text;

    http->status = 0;
    http->body_bytes = 0;
    http->object_bytes = 0;
    http->code[0] = '\0';
    http->object_fd = request->object_fd;
    http->write_errno = 0;
    library.curl_easy_reset(http->curl);
    if (SET(ERRORBUFFER, detail) && configure_connection(http, request) &&
        configure_request(http, request, &headers)) {
        code = library.curl_easy_perform(http->curl);
    }
    (void)SET(ERRORBUFFER, NULL);
    library.curl_slist_free_all(headers);
    http->body[http->body_bytes] = '\0';
    text = detail[0] != '\0' ? detail : library.curl_easy_strerror(code);
    if (code == CURLE_OK) {
        (void)(library.curl_easy_getinfo)(http->curl, CURLINFO_RESPONSE_CODE, &http->status);
        return check_response(http, request, err);
    }
    if (http->write_errno != 0) {
        return ms_err_set(err, MS_EIO, http->write_errno, "cannot write a temporary copy");
    }
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE) {
        return ms_err_set(err, MS_EIO, 0, "%s%s", text,
                          request->is_probe ? "" : "; check AWS_CA_BUNDLE");
    }
    if (code == CURLE_OPERATION_TIMEDOUT) {
        return ms_err_set(err, MS_ETIMEDOUT, 0, "the server does not respond: %s", text);
    }
    return ms_err_set(err, request->is_link_local ? MS_EIO : MS_EBUSY, 0, "%s", text);
}

int s3_http_send(struct s3_http *http, const struct s3_http_request *request, struct ms_err *err)
{
    int attempts = 0;

    for (int delay_ms = FIRST_DELAY_MS;; delay_ms *= 2) {
        const int rc = attempt(http, request, err);

        if (rc != MS_EBUSY && rc != MS_ETIMEDOUT) {
            return rc;
        }
        attempts += rc == MS_ETIMEDOUT ? TIMEOUT_ATTEMPTS : 1;
        if (attempts >= ATTEMPTS_MAX || request->is_probe) {
            return err->status = MS_EIO;
        }
        if (backup_is_canceled(http->monitor, delay_ms)) {
            return ms_err_set(err, MS_EAGAIN, 0, "interrupted");
        }
    }
}

const char *s3_http_header(const struct s3_http *http, const char *name)
{
    struct curl_header *header;

    return library.curl_easy_header(http->curl, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK
               ? header->value
               : "";
}

void s3_http_escape(const char *text, const char *kept, char *dst)
{
    for (; *text != '\0'; text++) {
        if (isalnum((unsigned char)*text) || strchr("-._~", *text) != NULL ||
            strchr(kept, *text) != NULL) {
            *dst++ = *text;
        } else {
            dst += snprintf(dst, sizeof("%00"), "%%%02X", (unsigned char)*text);
        }
    }
    *dst = '\0';
}
