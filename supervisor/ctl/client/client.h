/*
 * client: calls of etcd's v3 API at whichever node of a cluster answers.
 *
 * A call goes round the endpoints until one answers or its time is up, and the next call begins
 * where that one ended. A write is sent again only when it certainly was not carried out. To make
 * the other case rare, writes go only to a node that has answered a linearizable read: one that
 * hangs or is cut off is passed over while that is still harmless.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_CLIENT_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_CLIENT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/types.h"
#include "supervisor/ctl/client/http_client.h"

#define CLIENT_NEVER ((struct ms_instant){.ns = UINT64_MAX})

/* The texts are borrowed for the client's life; endpoints is copied. */
struct client_options {
    const char *endpoints; /* [http[s]://]HOST[:PORT], with commas in between */
    struct http_client_tls tls;
    const char *user;    /* NAME:PASSWORD, or NULL */
    uint64_t timeout_ms; /* of one call */
};

enum client_call {
    CLIENT_IDEMPOTENT, /* a read, or a write of which a second copy changes nothing */
    CLIENT_LOCAL,      /* a read that needs no leader */
    CLIENT_ONCE,       /* any other write */
};

struct client {
    /* The owner may set these two between calls. */
    int interrupt_fd;            /* while it is readable, calls end with MS_EINTR; -1: none */
    struct ms_instant not_after; /* no call lasts beyond it */

    struct client_options options;
    char endpoints[MS_STATUS_MEMBERS_MAX][MS_CLIENT_URLS_BYTES];
    size_t endpoint_count;
    size_t current;
    bool endpoint_verified;      /* the current one has answered, with a leader behind it */
    bool has_reached_node;   /* else nodes that cannot be reached are not waited for */
    char *authorization; /* the header, after a login */
    struct http_client *http;
};

/* Talks to nobody yet. MS_EUSAGE: an option is malformed. Finish it also after an error. */
int client_init(struct client *client, const struct client_options *options, struct ms_err *err);
void client_fini(struct client *client);

/*
 * Calls /v3/<path>. Takes request (NULL: MS_ENOMEM). On MS_OK *answer is the caller's; answer may
 * be NULL, err may not.
 *
 *   MS_EUNAVAILABLE  no node has answered; CLIENT_ONCE was not carried out
 *   MS_ETIMEDOUT     CLIENT_ONCE only: it may have been carried out, or may be yet
 *   MS_EINTR
 *   the server's refusal, as message_parse has them
 */
int client_call(struct client *client, enum client_call kind, const char *path, json_t *request,
                json_t **response, struct ms_err *err);

/* Makes a node that has a leader the current one, and renews the login. Errors as above. */
int client_find_node(struct client *client, struct ms_err *err);

/* Begins a call that streams, at the current node, on a post of the caller's. */
int client_begin_stream(const struct client *client, const char *path, struct http_client *http,
                        const char *body, struct ms_err *err);

/* Makes the next node the current one. */
void client_next_endpoint(struct client *client);

/* Lets time pass until then. MS_EINTR. */
int client_pause(const struct client *client, struct ms_instant until, struct ms_err *err);

struct ms_instant client_earlier(struct ms_instant one, struct ms_instant other);
bool client_has_passed(struct ms_instant instant);

#endif
