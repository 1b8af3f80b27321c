/*
 * Remembers which peers run a release older than MS_RELEASE_MIN, so that they are rejected.
 *
 * A hello does not name the release, so every process is admitted at first, and its first health
 * report decides. This does not depend on the membership, which a joining node does not know yet.
 * That node must reject its leader before it is promoted, or the quorum would need it.
 */
#ifndef METASTORE_RAFTD_REPORTS_RELEASES_H
#define METASTORE_RAFTD_REPORTS_RELEASES_H

#include "common/status/status_page.h"

/* Zero it before use. */
struct peer_releases {
    struct peer_release {
        node_id id;
        uint64_t run_id;                         /* The peer's process, as of its last hello. */
        char outdated[MS_RELEASE_VERSION_BYTES]; /* Empty unless that process is too old. */
    } peers[MS_STATUS_MEMBERS_MAX];
    size_t oldest; /* The element that the next new peer replaces. */
};

/*
 * Records that the process run_id of `peer` has sent a hello. Returns its release if it has
 * reported one that is too old, and NULL otherwise. The string is valid until the next call.
 */
const char *peer_releases_greet(struct peer_releases *releases, node_id peer, uint64_t run_id);

/* Records the release that a peer reports. Returns true if the peer must now be rejected. */
bool peer_releases_report(struct peer_releases *releases, node_id peer, const char *release);

#endif
