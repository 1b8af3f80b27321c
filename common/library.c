/*
 * library: see library.h.
 */
#include "common/library.h"

#include <dlfcn.h>
#include <string.h>

int ms_library_load(const char *file, const char *const *names, size_t count, void *calls,
                    struct ms_err *err)
{
    void *handle = dlopen(file, RTLD_LAZY | RTLD_LOCAL | RTLD_NODELETE);
    int rc = MS_OK;

    if (handle == NULL) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "%s", dlerror());
    }
    for (size_t i = 0; i < count; i++) {
        void *call = dlsym(handle, names[i]);

        if (call == NULL) {
            rc = ms_err_set(err, MS_EUNAVAILABLE, 0, "%s has no %s", file, names[i]);
            break;
        }
        memcpy((char *)calls + i * sizeof(call), &call, sizeof(call));
    }
    (void)dlclose(handle); /* RTLD_NODELETE keeps it loaded */
    return rc;
}
