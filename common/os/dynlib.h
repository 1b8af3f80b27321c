/*
 * Loads shared libraries at run time with dlopen(), so that each process loads only the large
 * libraries that it uses.
 *
 * All workers run the same executable. If a large library were linked into it, every worker would
 * take longer to restart, and clients would wait longer.
 */
#ifndef METASTORE_COMMON_OS_DYNLIB_H
#define METASTORE_COMMON_OS_DYNLIB_H

#include <stddef.h>

#include "common/base/err.h"

/*
 * Loads a shared library for the life of the process and resolves the `count` symbols in `names`.
 * `functions` points to a struct that has one function pointer for each symbol, in the same order.
 *
 * Returns MS_EUNAVAILABLE if the library is not installed or a symbol is missing. The function
 * pointers must not be used in that case.
 */
int ms_dynlib_load(const char *file, const char *const *names, size_t count, void *functions,
                   struct ms_err *err);

/* Apply these to a list of functions to get the names and the struct for ms_dynlib_load(). */
#define MS_DYNLIB_NAME(function)    #function,
#define MS_DYNLIB_POINTER(function) typeof(function) *(function);

#endif
