#include "supervisor/node/notify.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/os/file.h"

#define STATUS_BYTES       256
#define REQUIRED_TIMEOUT_S 1

/* Whether send_state() waits when the service manager's socket is full. */
enum urgency {
    BEST_EFFORT, /* send_state() never waits. */
    REQUIRED,    /* send_state() waits at most REQUIRED_TIMEOUT_S seconds. */
};

/*
 * Sends a notification like sd_notify(), but with a timeout. sd_notify() would block the supervisor
 * for as long as the service manager does not read its socket.
 */
static int send_state(const char *state, enum urgency urgency, struct ms_err *err)
{
    const struct timeval timeout = {.tv_sec = REQUIRED_TIMEOUT_S};
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t path_bytes;
    int rc = MS_OK;
    int fd;

    if (path == NULL || path[0] == '\0') {
        return MS_OK;
    }
    path_bytes = strlen(path);
    if ((path[0] != '/' && path[0] != '@') || path_bytes >= sizeof(address.sun_path)) {
        return ms_err_set(err, MS_EINVAL, 0, "NOTIFY_SOCKET %s is not supported", path);
    }
    memcpy(address.sun_path, path, path_bytes + 1);
    if (path[0] == '@') { /* A leading '@' denotes a socket in the abstract namespace. */
        address.sun_path[0] = '\0';
    } else {
        path_bytes++; /* Include the terminating NUL. */
    }
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) != 0 ||
        sendto(fd, state, strlen(state), MSG_NOSIGNAL | (urgency == REQUIRED ? 0 : MSG_DONTWAIT),
               (const struct sockaddr *)&address,
               (socklen_t)(offsetof(struct sockaddr_un, sun_path) + path_bytes)) < 0) {
        rc = ms_err_set(err, errno == EAGAIN ? MS_EAGAIN : MS_EIO, errno,
                        "cannot write to notify socket %s: \"%s\"", path, state);
    }
    ms_file_close(fd);
    return rc;
}

int notify_ready(struct ms_err *err)
{
    return send_state("READY=1", BEST_EFFORT, err);
}

int notify_reloading(struct ms_err *err)
{
    char state[96];

    /*
     * The timestamp lets systemd verify that this notification belongs to the reload that it
     * requested, not to an earlier reload.
     */
    (void)snprintf(state, sizeof(state), "RELOADING=1\nMONOTONIC_USEC=%" PRIu64,
                   ms_clock_monotonic_us());
    return send_state(state, REQUIRED, err);
}

int notify_stopping(struct ms_err *err)
{
    return send_state("STOPPING=1", REQUIRED, err);
}

int notify_watchdog(struct ms_err *err)
{
    return send_state("WATCHDOG=1", BEST_EFFORT, err);
}

int notify_extend(uint64_t timeout_ms, struct ms_err *err)
{
    char state[64];

    (void)snprintf(state, sizeof(state), "EXTEND_TIMEOUT_USEC=%" PRIu64, timeout_ms * 1000);
    return send_state(state, BEST_EFFORT, err);
}

int notify_status(struct ms_err *err, const char *format, ...)
{
    char text[STATUS_BYTES];
    char state[STATUS_BYTES + 8];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    (void)snprintf(state, sizeof(state), "STATUS=%s", text);
    return send_state(state, BEST_EFFORT, err);
}

uint64_t notify_watchdog_interval_ms(void)
{
    uint64_t timeout_us = 0;

    if (sd_watchdog_enabled(0, &timeout_us) <= 0) {
        return 0;
    }
    return timeout_us / 2000 > 0 ? timeout_us / 2000 : 1;
}
