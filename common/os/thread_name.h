/*
 * Names for the background threads that metastore itself starts.
 *
 * The supervisor uses the names to tell these threads from RocksDB's threads
 * (supervisor/node/health.c).
 */
#ifndef METASTORE_COMMON_OS_THREAD_NAME_H
#define METASTORE_COMMON_OS_THREAD_NAME_H

#include <sys/prctl.h>

#define MS_THREAD_NAME_PREFIX "ms:"

/* Names the calling thread. `name` must be a string literal. */
#define MS_THREAD_SET_NAME(name) ((void)prctl(PR_SET_NAME, MS_THREAD_NAME_PREFIX name))

#endif
