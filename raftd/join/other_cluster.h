/*
 * Notices that the nodes of a list file form two clusters, which one address would mix up.
 *
 * The member asks every declared node that is not a connected member for its state, on a transport
 * of its own (raftd/peer/auto_codec.h). While one of them follows a leader of another cluster, the
 * status page's sees_other_cluster is set, and this member is not ready. Neither side can know
 * which data is right, so both withdraw. A member of a cluster without a leader does not count:
 * it is not ready itself, and one old volume must not stop a healthy cluster.
 */
#ifndef METASTORE_RAFTD_JOIN_OTHER_CLUSTER_H
#define METASTORE_RAFTD_JOIN_OTHER_CLUSTER_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/status/status_page.h"
#include "raftd/peer/peers.h"

struct other_cluster;

/*
 * Creates the detector. `like` holds the options of the member's own transport. `config`, whose
 * declared nodes may change, and `page` must outlive the detector. Returns MS_ENOMEM or MS_EIO on
 * failure.
 */
int other_cluster_create(const struct ms_config *config, const struct peers_options *like,
                         struct ms_status_page *page, struct other_cluster **out,
                         struct ms_err *err);

/* Frees the detector once the event loop has closed its connections. Accepts NULL. */
void other_cluster_close(struct other_cluster *detector);

/* Like peers_set_credentials(). */
int other_cluster_set_credentials(struct other_cluster *detector, int bundle_fd,
                                  struct ms_err *err);

/* Chooses the nodes to ask. Call it on every tick, with the member's own transport. */
void other_cluster_tick(struct other_cluster *detector, const struct peers *members);

#endif
