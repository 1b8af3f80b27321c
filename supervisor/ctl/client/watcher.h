/*
 * feed: the changes of some keys, in order and each once, whatever becomes of single nodes.
 *
 * A watch that breaks is opened again behind the last revision that it has brought. A watch that is
 * silent may have nothing to tell, or a node that hangs: a read now and then finds out which.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_WATCHER_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_WATCHER_H

#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/client/record.h"

struct client_watcher {
    struct records changes;    /* of the last feed_next: whole revisions */
    uint64_t next_revision;    /* all before it has been told */
    uint64_t compact_revision; /* after MS_ECOMPACTED: where history begins */
    bool request_progress;        /* the owner's wish: no changes, once, when the past has been told */

    struct client *client;
    json_t *keys;
    struct http_client *http;
    bool is_open;
    size_t endpoint; /* at which it is */
    struct ms_instant check_at;
    unsigned failures; /* since a watch was last confirmed */
};

/*
 * Takes keys, as message_key or message_prefix make them. revision: the first one; 0: from now on.
 */
void client_watcher_init(struct client_watcher *watcher, struct client *client, json_t *keys, uint64_t revision);

/* Takes one that is all zero, too. */
void client_watcher_fini(struct client_watcher *watcher);

/*
 * Waits for changes. MS_OK with none: the node has told all that it has. The feed goes on after
 * MS_EAGAIN (until has passed), MS_EINTR and MS_EUNAVAILABLE, but not after MS_ECOMPACTED.
 */
int client_watcher_next(struct client_watcher *watcher, struct ms_instant until, struct ms_err *err);

#endif
