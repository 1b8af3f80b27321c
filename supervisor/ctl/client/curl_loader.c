#include "supervisor/ctl/client/curl_loader.h"

#include "common/dynlib.h"

#define LIBRARY "libcurl.so.4"

int curl_loader_load(struct curl_loader *out, struct ms_err *err)
{
    static const char *const names[] = {
#define LIBRARY_NAME(name) "curl_" #name,
        CLIENT_LIBRARY_CALLS(LIBRARY_NAME)
#undef LIBRARY_NAME
    };
    struct ms_err why;

    _Static_assert(sizeof(names) == sizeof(*out),
                   "the struct must have one pointer per libcurl function");
    if (ms_dynlib_load(LIBRARY, names, sizeof(names) / sizeof(names[0]), out, &why) != MS_OK) {
        return ms_err_set(err, MS_EIO, 0, "this command requires libcurl: %s", why.text);
    }
    return MS_OK;
}
