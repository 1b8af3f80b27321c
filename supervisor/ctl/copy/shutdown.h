/*
 * Finds out whether the members of an etcd cluster have stopped. That takes three observations:
 *
 *   - Each peer port is closed. etcd closes its client port first, and then goes on renewing leases
 *     on its open connections for seconds.
 *   - No client address responds as the source.
 *   - Each member has closed a *witness*, an idle connection to its client port. A firewall can
 *     imitate a closed port, but has nothing to reject on an idle connection.
 *
 * The addresses are kept in the standby's note, so that another process can continue. The note is
 * a comma-separated list of the voters' peer URLs, of words "client=URL", and of other words.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_SHUTDOWN_H
#define METASTORE_SUPERVISOR_CTL_COPY_SHUTDOWN_H

#include "common/kv/standby.h"
#include "supervisor/ctl/copy/members.h"

/* A later value takes precedence. */
enum shutdown_state {
    SHUTDOWN_STOPPED,
    SHUTDOWN_SILENT,   /* An address does not respond. */
    SHUTDOWN_FILTERED, /* An address rejects connections, but its witness is open. */
    SHUTDOWN_RUNNING,
};

/* Starts zeroed. */
struct shutdown {
    const struct client *source;
    char peer_urls[MS_STANDBY_NOTE_BYTES_MAX + 1];
    char client_urls[MS_STANDBY_NOTE_BYTES_MAX + 1]; /* Of the witnesses that could be opened. */
    struct client *witnesses;
    size_t witness_count;
    size_t missing_count; /* The witnesses that could not be opened. */

    /* The result of the last survey. */
    enum shutdown_state state;
    char example[MS_CLIENT_URLS_BYTES]; /* An address in that state. */
    bool has_quorum;
};

/* Reports each voter whose peer URL does not lead to it from here. Returns MS_OK or MS_EINTR. */
int shutdown_check_peers(const struct copy_members *members, struct copy_findings *findings,
                         struct ms_err *err);

/* Writes the note, and leaves space for a few words. Returns MS_EINVAL if it is too long. */
int shutdown_describe(const struct copy_members *members,
                      char note[static MS_STANDBY_NOTE_BYTES_MAX + 1], struct ms_err *err);

/* Opens the witnesses, with the login of `source`. Returns MS_EINTR or MS_ENOMEM on failure. */
int shutdown_init(struct shutdown *shutdown, const struct client *source, const char *note,
                  struct ms_err *err);

/* Closes the witnesses. */
void shutdown_fini(struct shutdown *shutdown);

/* Updates the result. Returns MS_OK or MS_EINTR. */
int shutdown_survey(struct shutdown *shutdown, struct ms_err *err);

#endif
