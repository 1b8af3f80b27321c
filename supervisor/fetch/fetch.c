#include "supervisor/fetch/fetch.h"

/* The type checks are macros, which do not work with function pointers. */
#define CURL_DISABLE_TYPECHECK

#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/os/dynlib.h"
#include "common/os/file.h"

/* A request that is slower than this counts as stalled. */
#define STALL_BYTES_PER_S 256L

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

int fetch_init(struct fetch *http, struct ms_err *err)
{
    struct ms_err cause;

    if (ms_dynlib_load("libcurl.so.4", names, sizeof(names) / sizeof(names[0]), &library, &cause) !=
        MS_OK) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "libcurl 7.88 or later is required: %s",
                          cause.text);
    }
    http->curl = library.curl_easy_init();
    return http->curl != NULL && MS_ARRAY_RESERVE(&http->body, &http->capacity, 1) == MS_OK
               ? MS_OK
               : ms_err_set(err, MS_ENOMEM, 0, "cannot initialize libcurl");
}

void fetch_fini(struct fetch *http)
{
    if (http->curl != NULL) {
        library.curl_easy_cleanup(http->curl);
    }
    free(http->body);
}

bool fetch_is_whole(const struct fetch *http)
{
    long status = 0;

    (void)(library.curl_easy_getinfo)(http->curl, CURLINFO_RESPONSE_CODE, &status);
    return status == 200 && fetch_header(http, "Content-Range")[0] == '\0';
}

static size_t on_body(char *data, size_t one, size_t len_bytes, void *ctx)
{
    struct fetch *http = ctx;
    const size_t total_bytes = http->body_bytes + len_bytes;

    (void)one;
    if (http->object_fd != NULL && fetch_is_whole(http)) {
        if (*http->object_fd >= 0 &&
            !ms_file_write_at(*http->object_fd, data, len_bytes, (off_t)http->object_bytes)) {
            http->write_errno = errno;
            return 0;
        }
        http->object_bytes += len_bytes;
        return len_bytes;
    }
    if (total_bytes > FETCH_BODY_BYTES_MAX ||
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
    const struct fetch_request *request = ctx;

    (void)to_receive;
    (void)to_send;
    return !request->on_progress(request->ctx, (uint64_t)(received + sent));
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

static bool configure_connection(struct fetch *http, const struct fetch_request *request)
{
    const bool has_ca_file = http->ca_file != NULL && http->ca_file[0] != '\0';

    return SET(PROTOCOLS_STR, "http,https") && SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) &&
           SET(CONNECTTIMEOUT, request->stall_s) && SET(LOW_SPEED_LIMIT, STALL_BYTES_PER_S) &&
           SET(LOW_SPEED_TIME, request->stall_s) && SET(WRITEFUNCTION, on_body) &&
           SET(WRITEDATA, http) && SET(XFERINFOFUNCTION, on_progress) &&
           SET(XFERINFODATA, request) && SET(NOPROGRESS, 0L) &&
           (access(RED_HAT_CA_FILE, R_OK) != 0 || SET(CAINFO, RED_HAT_CA_FILE)) &&
           (!has_ca_file || (SET(CAINFO, http->ca_file) && SET(CAPATH, NULL))) &&
           SET(SSLCERT, http->cert_file) && SET(SSLKEY, http->key_file) &&
           (!request->is_direct || SET(NOPROXY, "*")) && SET(TIMEOUT, request->timeout_s);
}

static bool configure_request(struct fetch *http, const struct fetch_request *request,
                              struct curl_slist **headers)
{
    for (size_t i = 0; i < request->header_count; i++) {
        const char *value = request->headers[i].value;

        if (value != NULL && value[0] != '\0' &&
            !add_header(headers, request->headers[i].name, value)) {
            return false;
        }
    }
    return SET(URL, request->url) && SET(PATH_AS_IS, 1L) && SET(CUSTOMREQUEST, request->method) &&
           SET(HTTPHEADER, *headers) && SET(USERAGENT, "metastore/" MS_VERSION) &&
           (request->body == NULL || (SET(POSTFIELDSIZE_LARGE, (curl_off_t)request->body_bytes) &&
                                      SET(POSTFIELDS, request->body)));
}

int fetch_send(struct fetch *http, const struct fetch_request *request, struct ms_err *err)
{
    char detail[CURL_ERROR_SIZE] = "";
    struct curl_slist *headers = NULL;
    CURLcode code = CURLE_OUT_OF_MEMORY;
    const char *text;

    http->status = 0;
    http->body_bytes = 0;
    http->object_bytes = 0;
    http->object_fd = request->object_fd;
    http->write_errno = 0;
    library.curl_easy_reset(http->curl);
    if (SET(ERRORBUFFER, detail) && configure_connection(http, request) &&
        configure_request(http, request, &headers)) {
        code = library.curl_easy_perform(http->curl);
    }
    (void)SET(ERRORBUFFER, NULL);
    (void)SET(NOPROGRESS, 1L); /* The handle outlives `request`. */
    library.curl_slist_free_all(headers);
    http->body[http->body_bytes] = '\0';
    text = detail[0] != '\0' ? detail : library.curl_easy_strerror(code);
    if (code == CURLE_OK) {
        (void)(library.curl_easy_getinfo)(http->curl, CURLINFO_RESPONSE_CODE, &http->status);
        return MS_OK;
    }
    if (http->write_errno != 0) {
        return ms_err_set(err, MS_EIO, http->write_errno, "cannot write a temporary copy");
    }
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE) {
        return ms_err_set(err, MS_EPERM, 0, "%s", text);
    }
    if (code == CURLE_OPERATION_TIMEDOUT) {
        return ms_err_set(err, MS_ETIMEDOUT, 0, "the server does not respond: %s", text);
    }
    return ms_err_set(err, MS_EBUSY, 0, "%s", text);
}

const char *fetch_header(const struct fetch *http, const char *name)
{
    struct curl_header *header;

    return library.curl_easy_header(http->curl, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK
               ? header->value
               : "";
}
