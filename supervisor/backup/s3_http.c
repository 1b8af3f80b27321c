#include "supervisor/backup/s3_http.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "supervisor/backup/s3_signature.h"
#include "supervisor/backup/s3_xml.h"

/* The delay doubles after each attempt. A timeout counts as TIMEOUT_ATTEMPTS attempts. */
#define ATTEMPTS_MAX     7
#define TIMEOUT_ATTEMPTS 4
#define FIRST_DELAY_MS   100

/*
 * How long a request may make no progress. The first limit finds a dead connection quickly. After a
 * timeout, a slow server or name server gets as long as AWS's tools give it.
 */
#define STALL_S         10L
#define PATIENT_STALL_S 60L
#define SLOW_STALL_S    300L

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
    http->activity = "connecting";
    return fetch_init(&http->fetch, err);
}

void s3_http_fini(struct s3_http *http)
{
    fetch_fini(&http->fetch);
}

/* Returns the status for a complete response. MS_EBUSY means that another attempt may succeed. */
static int check_response(struct s3_http *http, const struct s3_http_request *request,
                          struct ms_err *err)
{
    const bool is_success = http->fetch.status / 100 == 2;
    const char *advice = "";
    char message[256];
    const char *code = http->code;
    int rc = MS_EIO;

    /* S3 can send the status at once, and report a later failure in the body. */
    if ((is_success && (request->key_id == NULL || request->object_fd != NULL ||
                        strstr(http->fetch.body, "<Error") == NULL)) ||
        (!s3_xml_find(http->fetch.body, "Code", http->code, sizeof(http->code)) && is_success)) {
        return MS_OK;
    }
    (void)s3_xml_find(http->fetch.body, "Message", message, sizeof(message));
    for (size_t i = 0; i < sizeof(remedies) / sizeof(remedies[0]); i++) {
        advice = strcmp(code, remedies[i].code) == 0 ? remedies[i].advice : advice;
    }
    for (size_t i = 0; i < sizeof(transient_codes) / sizeof(transient_codes[0]); i++) {
        rc = strcmp(code, transient_codes[i]) == 0 ? MS_EBUSY : rc;
    }
    if (request->key_id != NULL &&
        (strcmp(code, "NoSuchKey") == 0 ||
         (http->fetch.status == 404 && (code[0] == '\0' || strcmp(code, "NotFound") == 0)))) {
        rc = MS_ENOENT;
    } else if (is_success ||
               (http->fetch.status >= 500 && http->fetch.status != 501 &&
                http->fetch.status != 507) ||
               http->fetch.status == 408 || http->fetch.status == 429) {
        rc = MS_EBUSY;
    }
    rc = code[0] == '\0' ? ms_err_set(err, rc, 0, "HTTP status %ld", http->fetch.status)
                         : ms_err_set(err, rc, 0, "%s (%s)%s%s", code, message,
                                      advice[0] != '\0' ? "; " : "", advice);
    ms_ascii_sanitize(err->text);
    return rc;
}

static bool on_progress(void *ctx, uint64_t transferred_bytes)
{
    const struct s3_http *http = ctx;

    http->monitor->progress(http->monitor->ctx, http->activity,
                            http->done_bytes + transferred_bytes, http->total_bytes);
    return !backup_is_canceled(http->monitor, 0);
}

/* Sends the request once. Returns MS_EBUSY or MS_ETIMEDOUT if another attempt may succeed. */
static int attempt(struct s3_http *http, const struct s3_http_request *request, struct ms_err *err)
{
    const bool is_link_local = request->link_local_timeout_s > 0;
    struct s3_http_request with_signature = *request;
    const struct fetch_request sent = {.method = request->method,
                                       .url = request->url,
                                       .headers = with_signature.headers,
                                       .header_count = S3_HTTP_HEADERS_MAX,
                                       .body = request->body,
                                       .body_bytes = request->body_bytes,
                                       .object_fd = request->object_fd,
                                       .stall_s = request->is_slow   ? SLOW_STALL_S
                                                  : http->is_patient ? PATIENT_STALL_S
                                                                     : STALL_S,
                                       .is_direct = is_link_local,
                                       .timeout_s = request->link_local_timeout_s,
                                       .on_progress = on_progress,
                                       .ctx = http};
    struct s3_signature signature;
    struct ms_err cause;
    int rc;

    http->fetch.status = 0;
    http->code[0] = '\0';
    if (request->key_id != NULL && !s3_signature_add(&with_signature, time(NULL), &signature)) {
        return ms_err_set(err, MS_EBUSY, 0, "Out of memory");
    }
    rc = fetch_send(&http->fetch, &sent, &cause);
    if (rc == MS_OK) {
        return check_response(http, request, err);
    }
    if (rc == MS_EPERM) {
        return ms_err_set(err, MS_EIO, 0, "%s; check AWS_CA_BUNDLE", cause.text);
    }
    *err = cause;
    err->status = rc == MS_EBUSY && is_link_local ? MS_EIO : rc;
    return err->status;
}

int s3_http_send(struct s3_http *http, const struct s3_http_request *request, struct ms_err *err)
{
    int attempts = 0;

    for (int delay_ms = FIRST_DELAY_MS;; delay_ms *= 2) {
        const int rc = attempt(http, request, err);

        if (rc != MS_EBUSY && rc != MS_ETIMEDOUT) {
            return rc;
        }
        http->is_patient |= rc == MS_ETIMEDOUT;
        attempts += rc == MS_ETIMEDOUT ? TIMEOUT_ATTEMPTS : 1;
        if (attempts >= ATTEMPTS_MAX) {
            return err->status = MS_EIO;
        }
        if (backup_is_canceled(http->monitor, delay_ms)) {
            return ms_err_set(err, MS_EAGAIN, 0, "interrupted");
        }
    }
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
