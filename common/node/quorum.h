/* The size of a quorum, for all code outside the Raft core. */
#ifndef METASTORE_COMMON_NODE_QUORUM_H
#define METASTORE_COMMON_NODE_QUORUM_H

#include <stddef.h>

/* Returns the number of voters that are a majority of `voters`. */
static inline size_t ms_quorum(size_t voters)
{
    return voters / 2 + 1;
}

#endif
