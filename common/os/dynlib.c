#include "common/os/dynlib.h"

#include <dlfcn.h>
#include <string.h>

int ms_dynlib_load(const char *file, const char *const *names, size_t count, void *functions,
                   struct ms_err *err)
{
    void *handle = dlopen(file, RTLD_LAZY | RTLD_LOCAL | RTLD_NODELETE);
    int rc = MS_OK;

    if (handle == NULL) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "%s", dlerror());
    }
    for (size_t i = 0; i < count; i++) {
        void *function = dlsym(handle, names[i]);

        if (function == NULL) {
            rc = ms_err_set(err, MS_EUNAVAILABLE, 0, "shared library %s does not define symbol %s",
                            file, names[i]);
            break;
        }
        memcpy((char *)functions + i * sizeof(function), &function, sizeof(function));
    }
    (void)dlclose(handle); /* the library stays loaded, because it was opened with RTLD_NODELETE */
    return rc;
}
