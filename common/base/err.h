/*
 * Status codes and error messages.
 *
 * A status code identifies the kind of failure. struct ms_err adds a message and the errno value.
 * The failing function fills in the struct, and the caller that handles the failure logs it.
 */
#ifndef METASTORE_COMMON_BASE_ERR_H
#define METASTORE_COMMON_BASE_ERR_H

#include <stddef.h>

/* X(name, number, text). The numbers are sent between processes, so never change them. */
#define MS_STATUS_LIST(X)                   \
    X(MS_OK, 0, "ok")                       \
    X(MS_EAGAIN, -1, "try again")           \
    X(MS_ERANGE, -2, "out of range")        \
    X(MS_ECORRUPT, -3, "corrupt")           \
    X(MS_EINVAL, -4, "invalid argument")    \
    X(MS_ENOMEM, -5, "out of memory")       \
    X(MS_EIO, -6, "input/output error")     \
    X(MS_ENOSPC, -7, "no space left")       \
    X(MS_ENOENT, -8, "not found")           \
    X(MS_EEXIST, -9, "already exists")      \
    X(MS_EBUSY, -10, "in use")              \
    X(MS_ECOMPACTED, -11, "compacted")      \
    X(MS_EUNAVAILABLE, -12, "unavailable")  \
    X(MS_EPROTO, -13, "protocol violation") \
    X(MS_EPEER, -14, "peer disconnected")   \
    X(MS_ETIMEDOUT, -15, "timed out")       \
    X(MS_EUSAGE, -16, "invalid usage")      \
    X(MS_EDROPPED, -17, "proposal dropped") \
    X(MS_EPERM, -18, "not permitted")       \
    X(MS_EFULL, -19, "limit reached")       \
    X(MS_EINTR, -20, "interrupted")         \
    X(MS_EVERSION, -21, "unsupported version")

enum ms_status {
#define MS_STATUS_ENUM(name, number, text) name = (number),
    MS_STATUS_LIST(MS_STATUS_ENUM)
#undef MS_STATUS_ENUM
};

/* Evaluates a status, and returns it from the calling function unless it is MS_OK. */
#define MS_TRY(status)                   \
    do {                                 \
        const int try_status = (status); \
        if (try_status != MS_OK) {       \
            return try_status;           \
        }                                \
    } while (0)

/* Stores a status in the caller's `rc`, and jumps to the cleanup at `label` unless it is MS_OK. */
#define MS_TRY_GOTO(label, status) \
    do {                           \
        rc = (status);             \
        if (rc != MS_OK) {         \
            goto label;            \
        }                          \
    } while (0)

#define MS_ERR_TEXT_BYTES 512

struct ms_err {
    int status;    /* enum ms_status */
    int sys_errno; /* errno of the failed system call, or 0 */
    int reason;    /* enum v3_error if a server has rejected a request, or else 0 */
    char text[MS_ERR_TEXT_BYTES];
};

/*
 * Fills in *err, which may be NULL, and returns status. If sys_errno is not 0, its description is
 * appended to the formatted message.
 */
int ms_err_set(struct ms_err *err, int status, int sys_errno, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/*
 * Replaces the status and the text of the error in *err, keeps its reason, and returns the status.
 * The arguments may include err->text.
 */
int ms_err_reword(struct ms_err *err, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Returns a static description of a status code, or "unknown status". Never returns NULL. */
const char *ms_status_text(int status);

#endif
