#include "supervisor/ctl/copy/peers.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"

#define CONNECT_MS 1000

int peers_list(struct client *source, char dst[static MS_STANDBY_NOTE_BYTES_MAX + 1],
               struct ms_err *err)
{
    const int rc = client_invoke(source, CLIENT_IDEMPOTENT, V3_CALL_MEMBER_LIST,
                                 &(struct v3_member_list_request){.linearizable = true}, err);
    const struct v3_member_list_response *list = source->response.fields;
    size_t used_bytes = 0;

    for (size_t i = 0; rc == MS_OK && i < list->members.count; i++) {
        const struct v3_member *member = &list->members.items[i];

        if (!member->is_learner && member->peer_urls.count > 0 &&
            used_bytes <= MS_STANDBY_NOTE_BYTES_MAX) {
            const struct bytes url = bytes_of_span(member->peer_urls.items[0]);

            used_bytes +=
                (size_t)snprintf(dst + used_bytes, MS_STANDBY_NOTE_BYTES_MAX + 1 - used_bytes,
                                 "%s%.*s", used_bytes > 0 ? "," : "", (int)url.len_bytes, url.data);
        }
    }
    return rc == MS_OK && (used_bytes == 0 || used_bytes > MS_STANDBY_NOTE_BYTES_MAX)
               ? ms_err_set(err, MS_EINVAL, 0, "the source's peer URLs are missing or too long")
               : rc;
}

/* Opens a connection without TLS, for which this command has no peer certificate. */
static int probe(const struct client *source, const char *url, struct ms_err *err)
{
    const struct connection_wait wait =
        client_wait(source, ms_clock_add_ms(ms_clock_now(), CONNECT_MS));
    const char *address = strstr(url, "://");
    struct connection connection = {.fd = -1};
    char plain[2 * MS_CLIENT_URLS_BYTES];
    int rc;

    (void)snprintf(plain, sizeof(plain), "http%s", address != NULL ? address : "://");
    rc = connection_open(&connection, plain, &wait, err);
    connection_close(&connection);
    return rc;
}

int peers_survey(const struct client *source, const char *urls, struct peer_survey *out,
                 struct ms_err *err)
{
    memset(out, 0, sizeof(*out));
    for (; *urls != '\0'; urls += strcspn(urls, ","), urls += *urls == ',') {
        char url[MS_CLIENT_URLS_BYTES];
        enum peer_state state = PEER_RUNNING;
        int rc;

        (void)snprintf(url, sizeof(url), "%.*s", (int)strcspn(urls, ","), urls);
        rc = probe(source, url, err);
        if (rc == MS_EINTR) {
            return rc;
        }
        if (rc != MS_OK) {
            state = rc == MS_EUNAVAILABLE && err->sys_errno == ECONNREFUSED ? PEER_STOPPED
                                                                            : PEER_UNREACHABLE;
        }
        out->counts[state]++;
        memcpy(out->examples[state], url, strlen(url) + 1);
    }
    return MS_OK;
}
