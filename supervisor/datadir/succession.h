/*
 * The two files that keep a cluster and its replacement from both accepting writes
 * (raftd/node/succession.h). Each ends with a checksum line (common/os/file_copy.h).
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_SUCCESSION_H
#define METASTORE_SUPERVISOR_DATADIR_SUCCESSION_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/ipc/offline.h"

#define PREDECESSOR_FILE_NAME "predecessor"
#define SUPERSEDED_FILE_NAME  "superseded"

/* What a restored directory knows about the cluster that its data came from. */
struct predecessor {
    uint64_t own_cluster_id;
    char urls[MS_CONFIG_CLUSTER_BYTES]; /* See ms_offline_response.source_urls. */
    /* The peer URLs that this node had when it last asked that cluster, or "". */
    char asked_urls[MS_PEER_URL_BYTES];
    uint64_t was_needed; /* 1 if that cluster was serving, and had a member at those URLs. */
};

/* Durably writes the file in `dir`. Returns MS_EIO on failure. */
int predecessor_write(const char *dir, const struct predecessor *predecessor, struct ms_err *err);

/*
 * Notes the cluster that the data came from in `dir`, for which MS_OFFLINE_RESTORE has given the
 * response `restored`. Returns MS_EIO on failure.
 */
int predecessor_record(const char *dir, const struct ms_offline_response *restored,
                       struct ms_err *err);

/* Reads the file. Returns MS_ENOENT if there is none, or MS_ECORRUPT. */
int predecessor_read(int dir_fd, struct predecessor *out);

/*
 * Durably marks the directory as one of a cluster whose successor runs at the peer URL of `member`.
 * The member 0 withdraws the mark. Returns MS_EIO on failure.
 */
int superseded_write(const char *dir, node_id member, struct ms_err *err);

/* Returns that member, 0 if the directory is not marked, or UINT64_MAX if the mark is corrupt. */
node_id superseded_read(int dir_fd);

#endif
