/*
 * Attaches a mirror (a `metastorectl mirror` process) to a standby cluster. Attaching checks that
 * the standby may copy this source, locks out any other mirror, and reads the position from which
 * to continue copying.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_ATTACH_H
#define METASTORE_SUPERVISOR_CTL_COPY_ATTACH_H

#include "supervisor/ctl/copy/copier.h"
#include "supervisor/ctl/copy/standby.h"

/* To initialize this struct, set `copier` and `mirror_id`, and zero the other fields. */
struct copy_attachment {
    struct copier *copier;
    uint64_t mirror_id;
    bool was_attached;  /* True once this mirror has been attached. */
    uint64_t synced_ms; /* Copy of ms_standby.synced_ms, read when the mirror last attached. */
    uint64_t revision;  /* The revision of the standby's store at that time. */
};

/*
 * Asks each of the client's endpoints for its cluster ID, and returns MS_EUSAGE if they differ.
 * Skips endpoints that are unavailable. May also return the other errors of client_invoke().
 */
int copy_attach_check_endpoints(const struct client *client, struct ms_err *err);

/*
 * Reads the source's cluster ID without attaching the mirror or changing the standby state. Returns
 * MS_EUSAGE if the source and the target are the same cluster. May also return the errors of
 * copy_standby_call().
 */
int copy_attach_identify_source(struct copier *copier, uint64_t *source_id, struct ms_err *err);

/* Makes the checks of copy_attach(), and reads the standby state, but changes nothing. */
int copy_attach_check(struct copy_attachment *attachment, struct copy_standby *target,
                      struct ms_err *err);

/*
 * Attaches the mirror. This increments the standby's epoch, which makes the standby reject all
 * delayed writes of earlier attachments. Stores the new epoch and the standby's position in the
 * copier's sink. Returns the errors of client_invoke(), or:
 *
 *   MS_EBUSY    The target is not allowed to be a standby of this source. err says what to do.
 *   MS_EEXIST   The standby was promoted, demoted or taken over since this mirror last attached.
 *   MS_EPEER    The standby's state changed during the call. The caller can try again.
 */
int copy_attach(struct copy_attachment *attachment, struct ms_err *err);

/*
 * Checks that the source still has the history that the standby has copied. A restore can lose that
 * history and still keep the cluster ID. Returns MS_ECORRUPT if the history differs, and
 * MS_ECOMPACTED if the source has compacted the last copied revision.
 */
int copy_attach_check_history(struct copy_attachment *attachment, struct ms_err *err);

/* Adds the likely causes and the remedy to the difference that *err describes. Returns MS_EBUSY. */
int copy_attach_explain_difference(struct ms_err *err);

/*
 * Records in the standby that it differs from the source, as *err describes, so that no mirror
 * continues until an operator allows it. Returns MS_EBUSY, or the error of the write.
 */
int copy_attach_diverge(struct copy_attachment *attachment, struct ms_err *err);

/* Asks one of a client's endpoints for its cluster ID. Returns the errors of client_invoke(). */
int copy_attach_read_cluster_id(const struct client *all, size_t endpoint, uint64_t *cluster_id,
                                struct ms_err *err);

/*
 * Replaces copy_attach_check_history() if that history is gone. Returns MS_ECORRUPT if the source's
 * revision or Raft index has gone backward. A restore of etcd can raise only the revision.
 */
int copy_attach_check_log(struct copy_attachment *attachment, struct ms_err *err);

#endif
