/*
 * Loads shared libraries at run time with dlopen().
 *
 * All workers run the same executable. Linking a large library into that executable would slow down
 * every worker restart while clients wait. Such libraries are therefore loaded only by the
 * processes that use them.
 */
#ifndef METASTORE_COMMON_DYNLIB_H
#define METASTORE_COMMON_DYNLIB_H

#include <stddef.h>

#include "common/err.h"

/*
 * Loads a shared library for the life of the process and resolves the `count` symbols in `names`.
 * `functions` points to a struct that has one function pointer for each symbol, in the same order.
 *
 * Returns MS_EUNAVAILABLE if the library is not installed or a symbol is missing. The function
 * pointers must not be used in that case.
 */
int ms_dynlib_load(const char *file, const char *const *names, size_t count, void *functions,
                   struct ms_err *err);

#endif
