/*
 * Reads the member list from etcd's database. A restore uses this list only to check the member
 * list of the new cluster. Restoring with an incomplete list could split the members into several
 * clusters.
 */
#ifndef METASTORE_STORAGED_ETCD_READ_MEMBERS_H
#define METASTORE_STORAGED_ETCD_READ_MEMBERS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/etcd/bolt_reader.h"

#define ETCD_MEMBERS_LIST_BYTES 4096

struct etcd_members {
    size_t count; /* includes learners and members that have not started */
    /*
     * The members in the format of --initial-cluster, or "" if they do not fit. A member that has
     * not started has no name, so its ID is used as its name.
     */
    char list[ETCD_MEMBERS_LIST_BYTES];
};

/* Reads all members. Returns MS_ECORRUPT, MS_EIO or MS_ENOMEM on failure. */
int etcd_members_read(const struct bolt_reader *bolt, struct etcd_members *out, struct ms_err *err);

/* Sets *is_found to true if a member has this ID. Fails like etcd_members_read(). */
int etcd_members_find(const struct bolt_reader *bolt, uint64_t id, bool *is_found,
                      struct ms_err *err);

#endif
