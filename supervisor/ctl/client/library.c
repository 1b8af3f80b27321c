/*
 * library: see library.h.
 */
#include "supervisor/ctl/client/library.h"

#include <dlfcn.h>
#include <string.h>

#define LIBRARY "libcurl.so.4"

int client_library_load(struct client_library *out, struct ms_err *err)
{
    static const char *const names[] = {
#define LIBRARY_NAME(name) "curl_" #name,
        CLIENT_LIBRARY_CALLS(LIBRARY_NAME)
#undef LIBRARY_NAME
    };
    void *handle = dlopen(LIBRARY, RTLD_LAZY | RTLD_LOCAL | RTLD_NODELETE);
    void *calls[sizeof(names) / sizeof(names[0])];

    _Static_assert(sizeof(calls) == sizeof(*out), "one pointer for each call");
    if (handle == NULL) {
        return ms_err_set(err, MS_EIO, 0, "this command needs libcurl: %s", dlerror());
    }
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        calls[i] = dlsym(handle, names[i]);
        if (calls[i] == NULL) {
            (void)dlclose(handle);
            return ms_err_set(err, MS_EIO, 0, LIBRARY " has no %s", names[i]);
        }
    }
    (void)dlclose(handle); /* RTLD_NODELETE keeps it loaded */
    memcpy(out, calls, sizeof(*out));
    return MS_OK;
}
