#include "common/v3/error.h"

#include <assert.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/node/outage.h"

static const struct {
    enum v3_code code;
    int status;
    enum v3_remedy remedy;
    const char *text;
} errors[] = {
    [V3_ERROR_NONE] = {V3_OK, MS_OK, V3_REMEDY_REPORT, ""},
#define ERROR(name, code, status, remedy, text) \
    [V3_ERROR_##name] = {V3_##code, status, V3_REMEDY_##remedy, text},
#include "common/v3/errors.def"
};

#define COUNT (sizeof(errors) / sizeof(errors[0]))

enum v3_code v3_error_code(enum v3_error error)
{
    assert(error < COUNT);
    return errors[error].code;
}

const char *v3_error_text(enum v3_error error)
{
    assert(error < COUNT);
    return errors[error].text;
}

enum v3_remedy v3_error_remedy(enum v3_error error)
{
    assert(error < COUNT);
    return errors[error].remedy;
}

bool v3_error_causes_resend(enum v3_error error)
{
    return v3_error_remedy(error) == V3_REMEDY_RESEND || v3_error_remedy(error) == V3_REMEDY_LOG_IN;
}

/* etcd names the package that an error comes from, unless it has translated the error. */
static struct ms_bytes without_sender(const char *text)
{
    struct ms_bytes rest = ms_bytes_of_text(text);

    (void)ms_bytes_skip(&rest, "etcdserver: ");
    (void)ms_bytes_skip(&rest, "auth: ");
    (void)ms_bytes_skip(&rest, "mvcc: ");
    return rest;
}

enum v3_error v3_error_find(uint64_t code, const char *text)
{
    const struct ms_bytes rest = without_sender(text);
    enum v3_error found = V3_ERROR_NONE;

    for (enum v3_error error = V3_ERROR_NONE + 1; error < COUNT; error++) {
        if (ms_bytes_starts_with(rest, ms_bytes_chars(without_sender(errors[error].text))) &&
            (found == V3_ERROR_NONE || errors[error].code == code)) {
            found = error;
        }
    }
    return found;
}

int v3_error_status(uint64_t code, enum v3_error error)
{
    if (error != V3_ERROR_NONE && v3_error_code(error) == code) {
        return errors[error].status;
    }
    switch (code) {
    case V3_PERMISSION_DENIED:
    case V3_UNAUTHENTICATED:
        return MS_EPERM;
    case V3_INVALID_ARGUMENT:
    case V3_NOT_FOUND:
    case V3_RESOURCE_EXHAUSTED:
    case V3_FAILED_PRECONDITION:
    case V3_OUT_OF_RANGE:
    case V3_DATA_LOSS:
        return MS_EINVAL;
    case V3_UNIMPLEMENTED:
        return MS_EVERSION;
    default:
        return MS_EUNAVAILABLE;
    }
}
