/*
 * library: finds the functions of a shared library at run time.
 *
 * Every worker is this same executable. A large library that is linked with it would be bound at
 * each start of each worker, while clients wait. So it is loaded where and when it is needed.
 */
#ifndef METASTORE_COMMON_DYNLIB_H
#define METASTORE_COMMON_DYNLIB_H

#include <stddef.h>

#include "common/err.h"

/*
 * Loads the library for good, unless it is loaded, and fills in calls: a struct of count function
 * pointers in the order of names. MS_EUNAVAILABLE: the library is not installed or lacks one of
 * them; calls must not be used then.
 */
int ms_dynlib_load(const char *file, const char *const *names, size_t count, void *functions,
                    struct ms_err *err);

#endif
