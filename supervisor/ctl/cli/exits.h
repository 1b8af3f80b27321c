/*
 * Exit statuses of metastorectl. Scripts depend on these numbers, so never change their meaning.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_EXITS_H
#define METASTORE_SUPERVISOR_CTL_CLI_EXITS_H

#include "common/base/err.h"

/*
 * Maps status codes to exit statuses for the data commands, which are the commands that use the
 * etcd API. Each row is X(exit status, status code, description).
 */
#define EXIT_LIST(X)                                                                   \
    X(0, MS_OK, "success")                                                             \
    X(1, MS_EIO, "the request was rejected or failed; see the error message")          \
    X(2, MS_EUSAGE, "usage error")                                                     \
    X(3, MS_ENOENT, "no such key, lease, leader, user or role")                        \
    X(4, MS_EBUSY, "a condition was false, or the lock is held by another client")     \
    X(5, MS_EUNAVAILABLE, "no node could serve the request; it was not applied")       \
    X(6, MS_ETIMEDOUT, "a write got no response; it may or may not have been applied") \
    X(7, MS_ECOMPACTED, "the revision has been compacted")                             \
    X(8, MS_EPEER, "the lock or the leadership was lost")

/* Exit statuses that follow the shell's conventions. */
#define EXIT_CANNOT_EXECUTE    126
#define EXIT_NO_PROGRAM        127
#define EXIT_OF_SIGNAL(number) (128 + (number))

#endif
