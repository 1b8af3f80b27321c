#include "supervisor/ctl/client/http_client.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "supervisor/ctl/client/curl_loader.h"

#define RESPONSE_BYTES_MAX ((size_t)256 << 20)

struct http_client {
    struct curl_loader curl;
    CURLM *multi;
    CURL *easy;
    struct curl_slist *headers;
    bool is_stream;
    bool was_sent;
    /* True if response data has arrived for the current request or for any earlier request. */
    bool got_response;
    bool is_done;
    CURLcode result; /* libcurl's result for the request. Valid once is_done is true. */
    char result_text[CURL_ERROR_SIZE];
    struct ms_err aborted; /* The error from a libcurl callback that aborted the request, if any. */
    struct buffer response;
};

#define SET(http_client, option, value) \
    ((http_client)->curl.easy_setopt((http_client)->easy, CURLOPT_##option, (value)) == CURLE_OK)

static size_t on_body(char *data, size_t size, size_t count, void *ctx)
{
    struct http_client *http = ctx;
    const struct bytes chunk = {data, size * count};

    http->got_response = true;
    return buffer_add(&http->response, chunk, &http->aborted) == MS_OK ? chunk.len_bytes : 0;
}

/*
 * Keeps libcurl from sending a request twice. If a reused connection breaks before the response
 * arrives, libcurl resends the request, although the server may already have applied it. libcurl
 * calls this function before each send, and the function aborts the second one.
 */
static int on_connected(void *ctx, char *address, char *own_address, int port, int own_port)
{
    struct http_client *http = ctx;

    (void)address;
    (void)own_address;
    (void)port;
    (void)own_port;
    if (http->was_sent) {
        (void)ms_err_set(&http->aborted, MS_EUNAVAILABLE, 0, "the connection broke");
        return CURL_PREREQFUNC_ABORT;
    }
    http->was_sent = true;
    return CURL_PREREQFUNC_OK;
}

static bool configure(struct http_client *http, const struct http_client_tls *tls)
{
    /* Ignore proxy settings in the environment, because a proxy might send a request twice. */
    return SET(http, PROXY, "") && SET(http, HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) &&
           SET(http, USERAGENT, "metastorectl/" MS_VERSION) && SET(http, TCP_KEEPALIVE, 1L) &&
           SET(http, QUICK_EXIT, 1L) /* Do not wait for a hung DNS lookup. */ &&
           SET(http, ERRORBUFFER, http->result_text) && SET(http, WRITEFUNCTION, on_body) &&
           SET(http, WRITEDATA, http) && SET(http, PREREQFUNCTION, on_connected) &&
           SET(http, PREREQDATA, http) && SET(http, SSLCERT, tls->cert) &&
           SET(http, SSLKEY, tls->key) &&
           (tls->cacert == NULL || (SET(http, CAINFO, tls->cacert) && SET(http, CAPATH, NULL)));
}

int http_client_create(const struct http_client_tls *tls, struct http_client **out,
                       struct ms_err *err)
{
    struct curl_loader curl;
    struct http_client *http;
    int rc = curl_loader_load(&curl, err);

    if (rc != MS_OK) {
        return rc;
    }
    http = calloc(1, sizeof(*http));
    if (http == NULL || curl.global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        free(http);
        return ms_err_set(err, MS_ENOMEM, 0, "cannot initialize libcurl");
    }
    http->curl = curl;
    http->response.limit_bytes = RESPONSE_BYTES_MAX;
    http->multi = curl.multi_init();
    http->easy = curl.easy_init();
    if (http->multi == NULL || http->easy == NULL || !configure(http, tls)) {
        http_client_destroy(http);
        return ms_err_set(err, MS_EIO, 0,
                          "cannot configure libcurl; it may be older than " LIBCURL_VERSION);
    }
    *out = http;
    return MS_OK;
}

static void abandon(struct http_client *http)
{
    /* This call fails only if the libcurl handles were never created. */
    (void)http->curl.multi_remove_handle(http->multi, http->easy);
    http->curl.slist_free_all(http->headers);
    http->headers = NULL;
    http->was_sent = false;
    http->is_done = false;
    http->aborted.status = MS_OK;
    (void)buffer_take_rest(&http->response);
}

void http_client_destroy(struct http_client *http)
{
    if (http == NULL) {
        return;
    }
    abandon(http);
    http->curl.easy_cleanup(http->easy);
    (void)http->curl.multi_cleanup(http->multi);
    http->curl.global_cleanup();
    buffer_fini(&http->response);
    free(http);
}

int http_client_begin(struct http_client *http, const struct http_client_request *request,
                      struct ms_err *err)
{
    abandon(http);
    http->is_stream = request->is_stream;
    for (const char *const *header = request->headers; *header != NULL; header++) {
        struct curl_slist *longer = http->curl.slist_append(http->headers, *header);

        if (longer == NULL) {
            return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
        }
        http->headers = longer;
    }
    if (!SET(http, URL, request->url) || !SET(http, UNIX_SOCKET_PATH, request->socket_path) ||
        !SET(http, HTTPHEADER, http->headers) ||
        !SET(http, POSTFIELDSIZE, (long)bytes_of(request->body).len_bytes) ||
        !SET(http, COPYPOSTFIELDS, request->body) ||
        http->curl.multi_add_handle(http->multi, http->easy) != CURLM_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    return MS_OK;
}

/* Waits up to wait_ms for socket activity, then lets libcurl perform I/O. */
static int advance(struct http_client *http, uint64_t wait_ms, int interrupt_fd, struct ms_err *err)
{
    struct curl_waitfd interrupt = {.fd = interrupt_fd, .events = CURL_WAIT_POLLIN};
    CURLMcode code = http->curl.multi_poll(http->multi, &interrupt, interrupt_fd >= 0,
                                           (int)MIN(wait_ms, INT_MAX), NULL);
    const CURLMsg *msg;
    int count;

    if (interrupt.revents != 0) {
        return ms_err_set(err, MS_EINTR, 0, "interrupted");
    }
    if (code == CURLM_OK) {
        code = http->curl.multi_perform(http->multi, &count);
    }
    if (code != CURLM_OK) {
        return ms_err_set(err, MS_EIO, 0, "libcurl: %s", http->curl.multi_strerror(code));
    }
    msg = http->curl.multi_info_read(http->multi, &count);
    if (msg != NULL && msg->msg == CURLMSG_DONE) {
        http->is_done = true;
        http->result = msg->data.result;
    }
    return MS_OK;
}

static int finish(struct http_client *http, struct bytes *out, struct ms_err *err)
{
    const struct bytes rest = buffer_take_rest(&http->response);

    if (http->aborted.status != MS_OK) {
        return ms_err_set(err, http->aborted.status, 0, "%s", http->aborted.text);
    }
    if (http->result == CURLE_GOT_NOTHING && !http->got_response) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0,
                          "the server closed the connection (is --cacert or --cert missing?)");
    }
    if (http->result != CURLE_OK) {
        const bool has_details =
            http->result_text[0] != '\0' && http->result != CURLE_COULDNT_CONNECT;

        return ms_err_set(err, MS_EUNAVAILABLE, 0, "%s",
                          has_details ? http->result_text : http->curl.easy_strerror(http->result));
    }
    if (rest.len_bytes == 0) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "the response ended unexpectedly");
    }
    *out = rest;
    return MS_OK;
}

int http_client_receive(struct http_client *http, struct ms_instant until, int interrupt_fd,
                        struct bytes *out, struct ms_err *err)
{
    for (bool is_late = false;;) {
        const struct ms_instant now = ms_clock_now();
        int rc;

        if (http->is_stream && buffer_take_line(&http->response, out)) {
            return MS_OK;
        }
        if (http->is_done) {
            return finish(http, out, err);
        }
        if (is_late) {
            return ms_err_set(err, MS_EAGAIN, 0, "timed out waiting for a response");
        }
        /*
         * Poll once more after the deadline. The response may have arrived in time even though this
         * process was delayed and did not notice it.
         */
        is_late = now.ns >= until.ns;
        rc = advance(http, is_late ? 0 : ms_clock_elapsed_ms(now, until) + 1, interrupt_fd, err);
        if (rc != MS_OK) {
            return rc;
        }
    }
}

bool http_client_was_sent(const struct http_client *http)
{
    return http->was_sent;
}
