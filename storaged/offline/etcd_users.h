/*
 * Extracts the users and roles from a snapshot in etcd's format, for `metastorectl mirror`.
 */
#ifndef METASTORE_STORAGED_OFFLINE_ETCD_USERS_H
#define METASTORE_STORAGED_OFFLINE_ETCD_USERS_H

#include "common/base/err.h"
#include "storaged/offline/check.h"

/*
 * Extracts the users and roles from the etcd snapshot in fd (MS_OFFLINE_EXTRACT_USERS). Does not
 * close fd. Reports a notice for anything that cannot be converted. Returns the errors of
 * etcd_auth_read().
 */
int etcd_users_extract(int fd, const struct check_events *events, struct ms_err *err);

#endif
