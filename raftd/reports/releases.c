/*
 * Remembers which peers run a release that is too old.
 */
#include "raftd/reports/releases.h"

#include <stdio.h>
#include <string.h>

#include "common/node/version.h"

static struct peer_release *find(struct peer_releases *releases, node_id peer)
{
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        if (releases->peers[i].id == peer) {
            return &releases->peers[i];
        }
    }
    return NULL;
}

const char *peer_releases_greet(struct peer_releases *releases, node_id peer, uint64_t run_id)
{
    struct peer_release *known = find(releases, peer);

    if (known == NULL) {
        known = &releases->peers[releases->oldest];
        releases->oldest = (releases->oldest + 1) % MS_STATUS_MEMBERS_MAX;
    }
    if (known->id != peer || known->run_id != run_id) {
        *known = (struct peer_release){.id = peer, .run_id = run_id};
    }
    return known->outdated[0] != '\0' ? known->outdated : NULL;
}

bool peer_releases_report(struct peer_releases *releases, node_id peer, const char *release)
{
    struct peer_release *known;

    if (release[0] == '\0' || strverscmp(release, MS_RELEASE_MIN) >= 0 ||
        (known = find(releases, peer)) == NULL) {
        return false;
    }
    (void)snprintf(known->outdated, sizeof(known->outdated), "%s", release);
    return true;
}
