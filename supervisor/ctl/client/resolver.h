/*
 * Looks up host names in the background, because getaddrinfo() has no timeout and cannot be
 * interrupted.
 *
 * A lookup outlives the attempt that began it, so that a slow one still helps the next attempt. The
 * last result for each name is kept until the process exits. Any thread may call these functions.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_RESOLVER_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_RESOLVER_H

#include <netdb.h>
#include <netinet/in.h>

#include "common/base/err.h"

/* Further addresses of a name are ignored. */
#define RESOLVER_ADDRESSES_MAX 32

struct resolver_name {
    char host[NI_MAXHOST];
    char port[NI_MAXSERV];
};

union resolver_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct resolver_result {
    size_t count;
    union resolver_address at[RESOLVER_ADDRESSES_MAX];
};

/*
 * Begins a lookup unless one is running, and sets *out to the last result, which may be empty.
 * *done_fd becomes readable when the lookup ends, and the caller closes it. It is -1 for an IP
 * address, which needs no lookup. Returns MS_ENOMEM or MS_EIO.
 */
int resolver_begin(const struct resolver_name *name, struct resolver_result *out, int *done_fd,
                   struct ms_err *err);

/*
 * Sets *out to the last result of a name whose lookup has ended. If that lookup has failed,
 * it is the result before. Returns MS_EUNAVAILABLE if it is empty.
 */
int resolver_end(const struct resolver_name *name, struct resolver_result *out, struct ms_err *err);

#endif
