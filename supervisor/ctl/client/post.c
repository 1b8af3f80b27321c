/*
 * post: see post.h.
 */
#include "supervisor/ctl/client/post.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "supervisor/ctl/client/library.h"

#define RESPONSE_BYTES_MAX ((size_t)256 << 20)

struct post {
    struct client_library curl;
    CURLM *multi;
    CURL *easy;
    struct curl_slist *headers;
    bool is_stream;
    bool was_sent;
    bool got_response; /* ever, also in an earlier request */
    bool is_over;
    CURLcode result; /* once it is over */
    char result_text[CURL_ERROR_SIZE];
    struct ms_err aborted; /* why a callback has ended it */
    struct spool response;
};

#define SET(post, option, value) \
    ((post)->curl.easy_setopt((post)->easy, CURLOPT_##option, (value)) == CURLE_OK)

static size_t on_body(char *data, size_t size, size_t count, void *ctx)
{
    struct post *post = ctx;
    const struct bytes chunk = {data, size * count};

    post->got_response = true;
    return spool_add(&post->response, chunk, &post->aborted) == MS_OK ? chunk.len_bytes : 0;
}

/*
 * The request is about to be sent. When a kept connection breaks before the answer, libcurl sends
 * it again over a new one, although the server may have carried it out: that is stopped here.
 */
static int on_connected(void *ctx, char *address, char *own_address, int port, int own_port)
{
    struct post *post = ctx;

    (void)address;
    (void)own_address;
    (void)port;
    (void)own_port;
    if (post->was_sent) {
        (void)ms_err_set(&post->aborted, MS_EUNAVAILABLE, 0, "the connection broke");
        return CURL_PREREQFUNC_ABORT;
    }
    post->was_sent = true;
    return CURL_PREREQFUNC_OK;
}

static bool configure(struct post *post, const struct post_tls *tls)
{
    /* No proxy, whatever the environment says: one might send a request twice. */
    return SET(post, PROXY, "") && SET(post, HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) &&
           SET(post, USERAGENT, "metastorectl/" MS_VERSION) && SET(post, TCP_KEEPALIVE, 1L) &&
           SET(post, QUICK_EXIT, 1L) /* a name server that hangs is not waited for */ &&
           SET(post, ERRORBUFFER, post->result_text) && SET(post, WRITEFUNCTION, on_body) &&
           SET(post, WRITEDATA, post) && SET(post, PREREQFUNCTION, on_connected) &&
           SET(post, PREREQDATA, post) && SET(post, SSLCERT, tls->cert) &&
           SET(post, SSLKEY, tls->key) &&
           (tls->cacert == NULL || (SET(post, CAINFO, tls->cacert) && SET(post, CAPATH, NULL)));
}

int post_create(const struct post_tls *tls, struct post **out, struct ms_err *err)
{
    struct client_library curl;
    struct post *post;
    int rc = client_library_load(&curl, err);

    if (rc != MS_OK) {
        return rc;
    }
    post = calloc(1, sizeof(*post));
    if (post == NULL || curl.global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        free(post);
        return ms_err_set(err, MS_ENOMEM, 0, "cannot start libcurl");
    }
    post->curl = curl;
    post->response.limit_bytes = RESPONSE_BYTES_MAX;
    post->multi = curl.multi_init();
    post->easy = curl.easy_init();
    if (post->multi == NULL || post->easy == NULL || !configure(post, tls)) {
        post_destroy(post);
        return ms_err_set(err, MS_EIO, 0,
                          "cannot set libcurl up: is it older than " LIBCURL_VERSION "?");
    }
    *out = post;
    return MS_OK;
}

static void abandon(struct post *post)
{
    /* Fails only for handles that were never made. */
    (void)post->curl.multi_remove_handle(post->multi, post->easy);
    post->curl.slist_free_all(post->headers);
    post->headers = NULL;
    post->was_sent = false;
    post->is_over = false;
    post->aborted.status = MS_OK;
    (void)spool_take_rest(&post->response);
}

void post_destroy(struct post *post)
{
    if (post == NULL) {
        return;
    }
    abandon(post);
    post->curl.easy_cleanup(post->easy);
    (void)post->curl.multi_cleanup(post->multi);
    post->curl.global_cleanup();
    spool_fini(&post->response);
    free(post);
}

int post_begin(struct post *post, const struct post_request *request, struct ms_err *err)
{
    abandon(post);
    post->is_stream = request->is_stream;
    for (const char *const *header = request->headers; *header != NULL; header++) {
        struct curl_slist *longer = post->curl.slist_append(post->headers, *header);

        if (longer == NULL) {
            return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
        }
        post->headers = longer;
    }
    if (!SET(post, URL, request->url) || !SET(post, HTTPHEADER, post->headers) ||
        !SET(post, POSTFIELDSIZE, (long)bytes_of(request->body).len_bytes) ||
        !SET(post, COPYPOSTFIELDS, request->body) ||
        post->curl.multi_add_handle(post->multi, post->easy) != CURLM_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    return MS_OK;
}

/* Waits until there is something to do, for so long at most, and does it. */
static int advance(struct post *post, uint64_t wait_ms, int interrupt_fd, struct ms_err *err)
{
    struct curl_waitfd interrupt = {.fd = interrupt_fd, .events = CURL_WAIT_POLLIN};
    CURLMcode code = post->curl.multi_poll(post->multi, &interrupt, interrupt_fd >= 0,
                                           (int)MIN(wait_ms, INT_MAX), NULL);
    const CURLMsg *msg;
    int count;

    if (interrupt.revents != 0) {
        return ms_err_set(err, MS_EINTR, 0, "interrupted");
    }
    if (code == CURLM_OK) {
        code = post->curl.multi_perform(post->multi, &count);
    }
    if (code != CURLM_OK) {
        return ms_err_set(err, MS_EIO, 0, "libcurl: %s", post->curl.multi_strerror(code));
    }
    msg = post->curl.multi_info_read(post->multi, &count);
    if (msg != NULL && msg->msg == CURLMSG_DONE) {
        post->is_over = true;
        post->result = msg->data.result;
    }
    return MS_OK;
}

static int conclude(struct post *post, struct bytes *out, struct ms_err *err)
{
    const struct bytes rest = spool_take_rest(&post->response);

    if (post->aborted.status != MS_OK) {
        return ms_err_set(err, post->aborted.status, 0, "%s", post->aborted.text);
    }
    if (post->result == CURLE_GOT_NOTHING && !post->got_response) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "it hung up (is --cacert or --cert missing?)");
    }
    if (post->result != CURLE_OK) {
        const bool has_details =
            post->result_text[0] != '\0' && post->result != CURLE_COULDNT_CONNECT;

        return ms_err_set(err, MS_EUNAVAILABLE, 0, "%s",
                          has_details ? post->result_text : post->curl.easy_strerror(post->result));
    }
    if (rest.len_bytes == 0) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "the answer ends too early");
    }
    *out = rest;
    return MS_OK;
}

int post_receive(struct post *post, struct ms_instant until, int interrupt_fd, struct bytes *out,
                 struct ms_err *err)
{
    for (bool is_late = false;;) {
        const struct ms_instant now = ms_clock_now();
        int rc;

        if (post->is_stream && spool_take_line(&post->response, out)) {
            return MS_OK;
        }
        if (post->is_over) {
            return conclude(post, out, err);
        }
        if (is_late) {
            return ms_err_set(err, MS_EAGAIN, 0, "no answer in time");
        }
        is_late = now.ns >= until.ns; /* one last look: the delay may have been ours */
        rc = advance(post, is_late ? 0 : ms_clock_elapsed_ms(now, until) + 1, interrupt_fd, err);
        if (rc != MS_OK) {
            return rc;
        }
    }
}

bool post_was_sent(const struct post *post)
{
    return post->was_sent;
}
