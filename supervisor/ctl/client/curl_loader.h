/*
 * Loads libcurl at run time. Only supervisor/ctl/client/http_client.c uses this header.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_CURL_LOADER_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_CURL_LOADER_H

#include <curl/curl.h>

#include "common/err.h"

// clang-format off
#define CLIENT_LIBRARY_CALLS(X)                                                                    \
    X(easy_cleanup) X(easy_init) X(easy_setopt) X(easy_strerror) X(global_cleanup) X(global_init)  \
    X(multi_add_handle) X(multi_cleanup) X(multi_info_read) X(multi_init) X(multi_perform)         \
    X(multi_poll) X(multi_remove_handle) X(multi_strerror) X(slist_append) X(slist_free_all)
// clang-format on

struct curl_loader {
#define CLIENT_LIBRARY_POINTER(name) __typeof__(&curl_##name) name;
    CLIENT_LIBRARY_CALLS(CLIENT_LIBRARY_POINTER)
#undef CLIENT_LIBRARY_POINTER
};

/*
 * Loads libcurl, if it is not loaded yet, and fills *out with its functions. The library is never
 * unloaded. Returns MS_EIO if libcurl is missing or too old.
 */
int curl_loader_load(struct curl_loader *out, struct ms_err *err);

#endif
