/*
 * Names for the background threads that metastore itself starts.
 *
 * The supervisor uses the names to tell these threads from RocksDB's threads (supervisor/health.c).
 * RocksDB cannot name its threads in the sandbox, so they keep the name of the thread that opened
 * the first database. The main thread must therefore open that database.
 */
#ifndef METASTORE_COMMON_THREAD_NAME_H
#define METASTORE_COMMON_THREAD_NAME_H

#include <sys/prctl.h>

#define MS_THREAD_NAME_PREFIX "ms:"

/* Names the calling thread. `name` is a string literal, so the call cannot fail. */
#define MS_THREAD_SET_NAME(name) ((void)prctl(PR_SET_NAME, MS_THREAD_NAME_PREFIX name))

#endif
