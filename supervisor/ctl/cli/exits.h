/*
 * exits: the exit statuses of metastorectl. Scripts depend on them: a number keeps its meaning.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_EXITS_H
#define METASTORE_SUPERVISOR_CTL_CLI_EXITS_H

#include "common/err.h"

/* X(number, the status of a command for data that stands for it, meaning) */
#define EXIT_LIST(X)                                                                      \
    X(0, MS_OK, "done")                                                                   \
    X(1, MS_EIO, "refused or failed; the message says why")                               \
    X(2, MS_EUSAGE, "wrong usage")                                                        \
    X(3, MS_ENOENT, "no such key, lease or leader")                                       \
    X(4, MS_EBUSY, "a condition does not hold, or the lock is taken")                     \
    X(5, MS_EUNAVAILABLE, "no node could serve the request; it was not carried out")      \
    X(6, MS_ETIMEDOUT, "a write was sent and not answered; it may have been carried out") \
    X(7, MS_ECOMPACTED, "the revision is no longer in history")                           \
    X(8, MS_EPEER, "the lock or the leadership was lost")

/* As a shell has them. */
#define EXIT_CANNOT_EXECUTE    126
#define EXIT_NO_PROGRAM        127
#define EXIT_OF_SIGNAL(number) (128 + (number))

#endif
