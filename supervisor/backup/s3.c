#include "supervisor/backup/s3.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/timerfd.h>

#include "common/base/base64.h"
#include "common/base/clock.h"
#include "common/base/decimal.h"
#include "common/os/file.h"
#include "supervisor/backup/s3_credentials.h"
#include "supervisor/backup/s3_http.h"
#include "supervisor/backup/s3_xml.h"

#define SCHEME "s3://"

/* The limits of S3. The first two include the NUL. */
#define BUCKET_BYTES 64
#define KEY_BYTES    1025
#define PARTS_MAX    10000

#define PART_BYTES          ((size_t)8 << 20)
#define ETAG_BYTES_MAX      256
#define MANIFEST_LINE_BYTES (ETAG_BYTES_MAX + 64)
#define PAGE_TOKEN_BYTES    S3_XML_TEXT_BYTES
#define PAGES_MAX           100000
#define QUERY_BYTES         (3 * (KEY_BYTES + PAGE_TOKEN_BYTES) + 128)

/* The settings are loaded again after this time, before temporary credentials can expire. */
#define REFRESH_MS 120000

/* How often a call is repeated with another region or other credentials. */
#define CORRECTIONS_MAX 3

/* Time limit for deleting the parts of an unfinished upload. */
#define ABORT_S 2

#define WRITER_HEADER "x-amz-meta-writer"
#define SSE_HEADER    "x-amz-server-side-encryption"
#define ARCHIVED_CODE "InvalidObjectState"

struct s3 {
    struct s3_http http;
    struct s3_settings settings;
    struct ms_instant refresh_at;
    char region[S3_REGION_BYTES]; /* The region that the server has named, or "". */
};

/* One call of the S3 API. Only the first three fields are required. */
struct call {
    const char *verb; /* For error messages. */
    const char *method;
    const char *url;
    bool is_for_bucket;
    const char *query; /* Sorted, with a "=" after every name. */
    const char *range;
    const int *object_fd;
    const char *writer; /* Is set in the call that begins an object. */
    bool is_exclusive;  /* True to fail if the object exists. */
    bool is_slow;
    const void *body;
    size_t body_bytes;
};

bool s3_is_url(const char *path)
{
    return strncmp(path, SCHEME, strlen(SCHEME)) == 0;
}

int s3_create(const struct backup_monitor *monitor, struct s3 **out, struct ms_err *err)
{
    struct s3 *s3 = calloc(1, sizeof(*s3));
    struct ms_err cause;
    int rc;

    if (s3 == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate an S3 client");
    }
    s3->http.monitor = monitor;
    s3->http.fetch.ca_file = s3->settings.ca_file;
    MS_TRY_GOTO(fail, s3_http_init(&s3->http, err));
    if (s3_xml_parse("", NULL, NULL, &cause) == MS_EUNAVAILABLE) {
        rc = ms_err_set(err, MS_EUNAVAILABLE, 0, "S3 needs Expat: %s", cause.text);
        goto fail;
    }
    *out = s3;
    return MS_OK;
fail:
    s3_destroy(s3);
    return rc;
}

void s3_destroy(struct s3 *s3)
{
    if (s3 != NULL) {
        s3_http_fini(&s3->http);
        explicit_bzero(s3, sizeof(*s3));
        free(s3);
    }
}

/* ---- requests ---- */

/* Splits a URL. Returns its key, or NULL if the URL is invalid. */
static const char *split(const char *url, char bucket[static BUCKET_BYTES])
{
    int end = 0;

    if (sscanf(url, SCHEME "%63[A-Za-z0-9._-]%n", bucket, &end) != 1 || url[end] != '/' ||
        url[end + 1] == '\0' || strlen(url + end + 1) >= KEY_BYTES) {
        return NULL;
    }
    return url + end + 1;
}

static const char *current_region(const struct s3 *s3)
{
    return s3->region[0] != '\0' ? s3->region : s3->settings.region;
}

static int send_signed(struct s3 *s3, const struct call *call, const char *bucket, const char *key,
                       struct ms_err *err)
{
    const struct s3_settings *settings = &s3->settings;
    const bool is_new = call->writer != NULL;
    char url[sizeof(settings->endpoint) + (BUCKET_BYTES + 3 * KEY_BYTES + QUERY_BYTES)];
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned digest_bytes;
    char md5[MS_BASE64_ENCODED_BYTES(EVP_MAX_MD_SIZE) + 1] = "";
    const struct s3_http_request request = {
        .method = call->method,
        .url = url,
        .headers = {{"content-md5", md5},
                    {"content-type", call->body != NULL ? "application/octet-stream" : NULL},
                    {"if-none-match", call->is_exclusive ? "*" : NULL},
                    {"range", call->range},
                    {WRITER_HEADER, call->writer},
                    {"x-amz-security-token", settings->token},
                    {SSE_HEADER, is_new ? settings->encryption : NULL},
                    {SSE_HEADER "-aws-kms-key-id", is_new ? settings->kms_key : NULL}},
        .body = call->body,
        .body_bytes = call->body_bytes,
        .object_fd = call->object_fd,
        .key_id = settings->key_id,
        .secret = settings->secret,
        .region = current_region(s3),
        .is_slow = call->is_slow,
    };

    s3_settings_locate(settings, request.region, bucket, url, sizeof(url));
    s3_http_escape(call->is_for_bucket ? "" : key, "/", stpcpy(url + strlen(url), "/"));
    if (call->query != NULL) {
        (void)stpcpy(stpcpy(url + strlen(url), "?"), call->query);
    }
    /* Some servers check only the MD5. It is omitted if OpenSSL's configuration forbids it. */
    if (call->body_bytes > 0 &&
        EVP_Digest(call->body, call->body_bytes, digest, &digest_bytes, EVP_md5(), NULL) == 1) {
        md5[ms_base64_encode(digest, digest_bytes, md5)] = '\0';
    }
    return s3_http_send(&s3->http, &request, err);
}

/*
 * Returns true if a failed call can be repeated with another region or with new credentials. Only
 * the region is taken from a redirect, because its location could be any host.
 */
static bool correct(struct s3 *s3)
{
    const struct s3_http *http = &s3->http;
    const char *region = fetch_header(&http->fetch, "x-amz-bucket-region");
    char in_body[S3_REGION_BYTES];
    struct ms_err ignored; /* The server's rejection is what the caller reports. */

    if (http->fetch.status < 300 || http->fetch.status > 403 ||
        strcmp(http->code, ARCHIVED_CODE) == 0) {
        return false;
    }
    if (region[0] == '\0' && s3_xml_find(http->fetch.body, "Region", in_body, sizeof(in_body))) {
        region = in_body;
    }
    if (strcmp(region, current_region(s3)) != 0 &&
        s3_settings_allow_region(&s3->settings, region)) {
        (void)stpcpy(s3->region, region);
        return true;
    }
    /* Providers do not agree on the error code for expired credentials. */
    return http->fetch.status >= 400 &&
           s3_credentials_refresh(&s3->settings, http->monitor, &ignored) == MS_OK;
}

static int invoke(struct s3 *s3, const struct call *call, struct ms_err *err)
{
    char bucket[BUCKET_BYTES];
    const char *key = split(call->url, bucket);
    struct ms_err cause;
    int rc = MS_OK;

    s3->http.fetch.status = 0;
    s3->http.code[0] = '\0';
    if (key == NULL) {
        return ms_err_set(err, MS_EINVAL, 0, "%s is not a URL of the form s3://BUCKET/NAME",
                          call->url);
    }
    if (s3->settings.secret[0] == '\0' || ms_clock_now().ns >= s3->refresh_at.ns) {
        rc = s3_credentials_refresh(&s3->settings, s3->http.monitor, &cause);
        s3->refresh_at = ms_clock_add_ms(ms_clock_now(), REFRESH_MS);
    }
    /* If the refresh has failed, the previous credentials may still be valid. */
    for (int corrections = 0; s3->settings.secret[0] != '\0'; corrections++) {
        rc = send_signed(s3, call, bucket, key, &cause);
        if (rc != MS_EIO || corrections == CORRECTIONS_MAX || !correct(s3)) {
            break;
        }
    }
    rc = rc == MS_ENOENT && call->is_for_bucket ? MS_EIO : rc;
    /* A listing's prefix ends in a part of a name, which means nothing to the user. */
    return rc == MS_OK
               ? MS_OK
               : ms_err_set(err, rc, 0, "cannot %s %.*s: %s", call->verb,
                            (int)(strrchr(call->url, call->is_for_bucket ? '/' : '\0') - call->url),
                            call->url, cause.text);
}

static int reject_response(const char *url, struct ms_err *err)
{
    return ms_err_set(err, MS_EIO, 0,
                      "the response for %s is invalid; check that the endpoint is an S3 server",
                      url);
}

static void set_activity(struct s3 *s3, const char *activity, uint64_t done_bytes,
                         uint64_t total_bytes)
{
    s3->http.activity = activity;
    s3->http.done_bytes = done_bytes;
    s3->http.total_bytes = total_bytes;
}

/* ---- reading and deleting ---- */

/* One page of a listing. */
struct page {
    s3_visitor *visit;
    void *ctx;
    const char *prefix;
    char key[KEY_BYTES];
    uint64_t size_bytes;
    bool is_archived;
    bool is_listing; /* False for other XML, which must not pass for an empty bucket. */
    bool is_truncated;
    bool is_last; /* A server can leave both this and is_truncated open. */
};

static int on_element(void *ctx, const char *element, const char *text, struct ms_err *err)
{
    struct page *page = ctx;

    if (strcmp(element, "Key") == 0) {
        (void)snprintf(page->key, sizeof(page->key), "%s", text);
    } else if (strcmp(element, "Size") == 0) {
        page->size_bytes = strtoull(text, NULL, 10);
    } else if (strcmp(element, "StorageClass") == 0) {
        page->is_archived = strcmp(text, "GLACIER") == 0 || strcmp(text, "DEEP_ARCHIVE") == 0;
    } else if (strcmp(element, "IsTruncated") == 0) {
        page->is_listing = true;
        page->is_truncated = strcasestr(text, "true") != NULL || strcmp(text, "1") == 0;
        page->is_last = strcasestr(text, "false") != NULL;
    } else if (strcmp(element, "ListBucketResult") == 0) {
        page->is_listing = true;
    } else if (strcmp(element, "Contents") == 0) {
        const char *slash = strrchr(page->key, '/');
        const char *name = slash != NULL ? slash + 1 : page->key;
        const bool is_archived = page->is_archived;

        page->is_archived = false;
        /* Some servers ignore the delimiter. */
        if ((size_t)(name - page->key) <= strlen(page->prefix)) {
            return page->visit(page->ctx, name, page->size_bytes, is_archived, err);
        }
    }
    return MS_OK;
}

/* Appends a parameter to a query, unless its value is empty. */
static void add_parameter(char *query, const char *name, const char *value)
{
    if (value[0] != '\0') {
        char *end = stpcpy(query + strlen(query), query[0] != '\0' ? "&" : "");

        s3_http_escape(value, "", stpcpy(stpcpy(end, name), "="));
    }
}

int s3_list(struct s3 *s3, const char *prefix, s3_visitor *visit, void *ctx, struct ms_err *err)
{
    char position[PAGE_TOKEN_BYTES] = "";
    char earlier[PAGE_TOKEN_BYTES] = ""; /* For Brent's cycle detection. */
    char bucket[BUCKET_BYTES];
    const char *key = split(prefix, bucket);
    bool has_token = true;

    set_activity(s3, "listing", 0, 0);
    for (unsigned count = 0; count < PAGES_MAX; count++) {
        struct page page = {.visit = visit, .ctx = ctx, .prefix = key != NULL ? key : ""};
        char query[QUERY_BYTES] = "";
        const struct call call = {"list", "GET", prefix, .is_for_bucket = true, .query = query};
        char next[PAGE_TOKEN_BYTES];

        /* A server that returns no token has only the first version of this call. */
        add_parameter(query, "continuation-token", has_token ? position : "");
        add_parameter(query, "delimiter", "/");
        add_parameter(query, has_token ? "list-type" : "marker", has_token ? "2" : position);
        add_parameter(query, "prefix", page.prefix);
        MS_TRY(invoke(s3, &call, err));
        MS_TRY(s3_xml_parse(s3->http.fetch.body, on_element, &page, err));
        if (page.is_last) {
            return MS_OK;
        }
        has_token = s3_xml_find(s3->http.fetch.body, "NextContinuationToken", next, sizeof(next));
        if (!has_token && !s3_xml_find(s3->http.fetch.body, "NextMarker", next, sizeof(next))) {
            if (page.is_listing && !page.is_truncated) {
                return MS_OK;
            }
            (void)stpcpy(next, page.key);
        }
        if (next[0] == '\0' || strcmp(next, earlier) == 0) {
            break;
        }
        if (powerof2(count)) {
            (void)stpcpy(earlier, next);
        }
        (void)stpcpy(position, next);
    }
    return reject_response(prefix, err);
}

/* Returns true if the response is a range that starts at `offset`, and has the object's size. */
static bool is_range(const struct s3_http *http, uint64_t offset, uint64_t *size_bytes)
{
    const char *range = fetch_header(&http->fetch, "Content-Range");
    const char *total = strchr(range, '/');

    return total != NULL && ms_decimal_parse(total + 1, strlen(total + 1), size_bytes) &&
           strtoull(range + strcspn(range, "0123456789"), NULL, 10) == offset &&
           http->fetch.body_bytes > 0 && offset + http->fetch.body_bytes <= *size_bytes;
}

/*
 * Copies a part of an object to `fd`, unless that is -1, and advances *offset. The server may send
 * more or less than len_bytes. Sets *size_bytes to the size of the object.
 */
static int read_range(struct s3 *s3, const char *url, int fd, uint64_t *offset, size_t len_bytes,
                      uint64_t *size_bytes, struct ms_err *err)
{
    const struct s3_http *http = &s3->http;
    char range[64];
    struct call call = {"read", "GET", url, .range = range, .object_fd = &fd};
    int rc;

    (void)snprintf(range, sizeof(range), "bytes=%" PRIu64 "-%" PRIu64, *offset,
                   *offset + len_bytes - 1);
    rc = invoke(s3, &call, err);
    if (rc != MS_OK && http->fetch.status != 416) {
        return rc;
    }
    if (rc == MS_OK && is_range(http, *offset, size_bytes)) {
        if (fd >= 0 &&
            !ms_file_write_at(fd, http->fetch.body, http->fetch.body_bytes, (off_t)*offset)) {
            return ms_err_set(err, MS_EIO, errno, "cannot write a temporary copy of %s", url);
        }
        *offset += http->fetch.body_bytes;
        return MS_OK;
    }
    /* The object is empty, or the server's ranges are unusable. */
    if (http->fetch.status == 416 || !fetch_is_whole(&http->fetch)) {
        call.range = NULL;
        MS_TRY(invoke(s3, &call, err));
    }
    *offset = *size_bytes = http->fetch.object_bytes;
    return fetch_is_whole(&http->fetch) ? MS_OK : reject_response(url, err);
}

/* This is not a HEAD request, because the response to that does not say why it has failed. */
int s3_find(struct s3 *s3, const char *url, struct ms_err *err)
{
    const int rc = read_range(s3, url, -1, &(uint64_t){0}, 1, &(uint64_t){0}, err);

    return strcmp(s3->http.code, ARCHIVED_CODE) == 0 ? MS_OK : rc;
}

bool s3_is_unresponsive(const struct s3 *s3)
{
    return s3->http.is_patient && s3->http.fetch.status == 0;
}

int s3_download(struct s3 *s3, const char *url, int fd, struct ms_err *err)
{
    uint64_t size_bytes = 0;
    uint64_t offset = 0;

    do {
        set_activity(s3, "downloading", offset, size_bytes);
        MS_TRY(read_range(s3, url, fd, &offset, PART_BYTES, &size_bytes, err));
    } while (offset < size_bytes);
    return MS_OK;
}

int s3_delete(struct s3 *s3, const char *url, struct ms_err *err)
{
    const struct call call = {"delete", "DELETE", .url = url};
    int rc;

    set_activity(s3, "deleting", 0, 0);
    rc = invoke(s3, &call, err);
    return rc == MS_ENOENT ? MS_OK : rc;
}

/* ---- uploading ---- */

int s3_upload_init(struct s3_upload *upload, struct s3 *s3, const char *url, uint64_t total_bytes,
                   struct ms_err *err)
{
    const size_t part_bytes = MAX(PART_BYTES, total_bytes / PARTS_MAX + 1);
    uint8_t random[sizeof(upload->writer) / 2];

    *upload =
        (struct s3_upload){.s3 = s3,
                           .url = url,
                           .total_bytes = total_bytes,
                           .part = malloc(part_bytes),
                           .part_bytes = part_bytes,
                           .manifest = calloc(total_bytes / part_bytes + 2, MANIFEST_LINE_BYTES)};
    if (upload->part == NULL || upload->manifest == NULL || sodium_init() < 0) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the buffers for an upload");
    }
    randombytes_buf(random, sizeof(random));
    (void)sodium_bin2hex(upload->writer, sizeof(upload->writer), random, sizeof(random));
    return MS_OK;
}

static int begin_multipart(struct s3_upload *upload, struct ms_err *err)
{
    const struct call call = {
        "upload", "POST", upload->url, .query = "uploads=", .writer = upload->writer, .body = ""};
    char id[S3_UPLOAD_ID_BYTES];

    MS_TRY(invoke(upload->s3, &call, err));
    if (!s3_xml_find(upload->s3->http.fetch.body, "UploadId", id, sizeof(id))) {
        return reject_response(upload->url, err);
    }
    s3_http_escape(id, "", upload->id);
    (void)stpcpy(upload->manifest, "<CompleteMultipartUpload>");
    return MS_OK;
}

static int send_part(struct s3_upload *upload, struct ms_err *err)
{
    const uint64_t number = upload->sent_bytes / upload->part_bytes + 1;
    char query[QUERY_BYTES];
    const struct call call = {"upload",
                              "PUT",
                              upload->url,
                              .query = query,
                              .body = upload->part,
                              .body_bytes = upload->used_bytes};
    const char *etag;

    set_activity(upload->s3, "writing", upload->sent_bytes, upload->total_bytes);
    if (number == 1) {
        MS_TRY(begin_multipart(upload, err));
    }
    (void)snprintf(query, sizeof(query), "partNumber=%" PRIu64 "&uploadId=%s", number, upload->id);
    MS_TRY(invoke(upload->s3, &call, err));
    etag = fetch_header(&upload->s3->http.fetch, "ETag");
    if (etag[0] == '\0' || strlen(etag) > ETAG_BYTES_MAX) {
        return reject_response(upload->url, err);
    }
    (void)snprintf(upload->manifest + strlen(upload->manifest), MANIFEST_LINE_BYTES,
                   "<Part><PartNumber>%" PRIu64 "</PartNumber><ETag>%s</ETag></Part>", number,
                   etag);
    upload->sent_bytes += upload->used_bytes;
    upload->used_bytes = 0;
    return MS_OK;
}

int s3_upload_write(struct s3_upload *upload, const uint8_t *data, size_t len_bytes,
                    struct ms_err *err)
{
    if (len_bytes > upload->total_bytes - upload->sent_bytes - upload->used_bytes) {
        return ms_err_set(err, MS_EPROTO, 0, "the backup is larger than announced");
    }
    while (len_bytes > 0) {
        const size_t taken_bytes = MIN(len_bytes, upload->part_bytes - upload->used_bytes);

        memcpy(upload->part + upload->used_bytes, data, taken_bytes);
        upload->used_bytes += taken_bytes;
        data += taken_bytes;
        len_bytes -= taken_bytes;
        if (len_bytes > 0) {
            MS_TRY(send_part(upload, err));
        }
    }
    return MS_OK;
}

static int create_object(struct s3_upload *upload, struct call *call, struct ms_err *err)
{
    struct s3 *s3 = upload->s3;
    uint64_t size_bytes = 0;
    struct ms_err cause = {.status = MS_EIO};
    int rc = invoke(s3, call, err);

    if (s3->http.fetch.status == 501 || strcmp(s3->http.code, "NotImplemented") == 0 ||
        strcmp(s3->http.code, "InvalidArgument") == 0) {
        call->is_exclusive = false; /* The server does not implement conditional writes. */
        rc = invoke(s3, call, err);
    }
    upload->is_created = rc == MS_OK;
    /* These two errors can mean that an earlier attempt succeeded, and its response was lost. */
    if (rc != MS_OK && s3->http.fetch.status != 404 && s3->http.fetch.status != 412) {
        return rc;
    }
    if (read_range(s3, upload->url, -1, &(uint64_t){0}, 1, &size_bytes, &cause) != MS_OK) {
        MS_TRY(rc);
        return ms_err_set(err, cause.status, 0, "cannot verify the upload: %s", cause.text);
    }
    if (rc != MS_OK && strcmp(fetch_header(&s3->http.fetch, WRITER_HEADER), upload->writer) != 0) {
        return ms_err_set(err, MS_EEXIST, 0, "%s already exists", upload->url);
    }
    upload->id[0] = '\0';
    return size_bytes == upload->total_bytes
               ? MS_OK
               : ms_err_set(err, MS_EIO, 0, "%s has %" PRIu64 " bytes instead of %" PRIu64,
                            upload->url, size_bytes, upload->total_bytes);
}

int s3_upload_finish(struct s3_upload *upload, struct ms_err *err)
{
    struct call call = {"upload",
                        "PUT",
                        upload->url,
                        .writer = upload->writer,
                        .is_exclusive = true,
                        .body = upload->part,
                        .body_bytes = upload->used_bytes};
    char query[QUERY_BYTES];

    if (upload->sent_bytes > 0) {
        MS_TRY(send_part(upload, err));
        (void)snprintf(query, sizeof(query), "uploadId=%s", upload->id);
        (void)stpcpy(upload->manifest + strlen(upload->manifest), "</CompleteMultipartUpload>");
        call = (struct call){"upload",
                             "POST",
                             upload->url,
                             .query = query,
                             .is_exclusive = true,
                             .is_slow = true,
                             .body = upload->manifest,
                             .body_bytes = strlen(upload->manifest)};
    }
    set_activity(upload->s3, "writing", upload->sent_bytes, upload->total_bytes);
    return create_object(upload, &call, err);
}

/* The upload may have been canceled, so a timer takes the place of the monitor's descriptor. */
static void abort_multipart(const struct s3_upload *upload)
{
    const struct itimerspec limit = {.it_value.tv_sec = ABORT_S};
    struct s3_http *http = &upload->s3->http;
    const struct backup_monitor *original = http->monitor;
    struct backup_monitor timed = *original;
    char query[QUERY_BYTES];
    const struct call call = {"abort", "DELETE", upload->url, .query = query};

    (void)snprintf(query, sizeof(query), "uploadId=%s", upload->id);
    timed.cancel_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    if (timerfd_settime(timed.cancel_fd, 0, &limit, NULL) == 0) {
        http->monitor = &timed;
        (void)invoke(upload->s3, &call, NULL); /* The caller reports why the upload has failed. */
        http->monitor = original;
    }
    ms_file_close(timed.cancel_fd);
}

void s3_upload_fini(struct s3_upload *upload)
{
    if (upload->id[0] != '\0') {
        abort_multipart(upload);
    }
    free(upload->part);
    free(upload->manifest);
}
