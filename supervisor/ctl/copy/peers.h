/*
 * Finds out whether the members of an etcd cluster have stopped, by connecting to their peer ports.
 *
 * The client port cannot tell. During a shutdown, etcd closes it first, and then goes on renewing
 * leases on its open connections for seconds. It closes the peer port last.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_PEERS_H
#define METASTORE_SUPERVISOR_CTL_COPY_PEERS_H

#include "common/kv/standby.h"
#include "supervisor/ctl/client/client.h"

enum peer_state {
    PEER_RUNNING,
    PEER_STOPPED, /* Its machine rejects the connection. */
    PEER_UNREACHABLE,
    PEER_STATE_COUNT,
};

struct peer_survey {
    size_t counts[PEER_STATE_COUNT];
    char examples[PEER_STATE_COUNT][MS_CLIENT_URLS_BYTES]; /* The URL of one peer in each state. */
};

/* Writes the voters' peer URLs to dst. Returns MS_EINVAL, or the errors of client_invoke(). */
int peers_list(struct client *source, char dst[static MS_STANDBY_NOTE_BYTES_MAX + 1],
               struct ms_err *err);

/* Connects to each of the comma-separated URLs. Returns MS_EINTR if `source` is interrupted. */
int peers_survey(const struct client *source, const char *urls, struct peer_survey *out,
                 struct ms_err *err);

#endif
