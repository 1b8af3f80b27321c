#include "apid/audit/audit.h"

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "common/base/clock.h"
#include "common/base/decimal.h"
#include "common/base/log.h"

#define BUFFER_BYTES ((size_t)4 << 20)

/* The rate limit on the records of all untrusted clients together. */
#define UNTRUSTED_BURST       1000
#define UNTRUSTED_INTERVAL_MS 100

/* Delay before sending again after the socket was full. */
#define RETRY_MS 1

/* Time limits for sending records when the buffer is full, and when apid stops. */
#define FULL_TIMEOUT_MS 500
#define STOP_TIMEOUT_MS 1000

struct audit {
    int fd;
    uint64_t dropped; /* dropped records that the supervisor has not been told about */
    size_t start;     /* the bytes from `start` to `end` have not been sent */
    size_t end;
    bool is_stalled; /* true if the supervisor has read nothing since a wait for it timed out */
    struct ms_instant untrusted_bucket; /* see ms_clock_take_token() */
    uint8_t buffer[BUFFER_BYTES];
};

int audit_create(int fd, struct audit **out, struct ms_err *err)
{
    struct audit *audit = calloc(1, sizeof(*audit));

    if (audit == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while setting up the audit log");
    }
    audit->fd = fd;
    *out = audit;
    return MS_OK;
}

void audit_set_user(struct audit_origin *origin, const uint8_t *name, size_t name_bytes)
{
    origin->user_bytes = name_bytes;
    if (name_bytes > 0) {
        memcpy(origin->user, name, MIN(name_bytes, sizeof(origin->user)));
    }
}

/* Returns false if the buffer is full. */
static bool append(struct audit *audit, const struct ms_audit_record *record)
{
    if (BUFFER_BYTES - audit->end < MS_AUDIT_RECORD_BYTES_MAX) {
        return false;
    }
    audit->end += ms_audit_encode(record, audit->buffer + audit->end);
    return true;
}

/* Blocks until at most left_bytes are in the buffer. Returns false after timeout_ms. */
static bool drain(struct audit *audit, size_t left_bytes, uint64_t timeout_ms)
{
    const struct ms_instant deadline = ms_clock_add_ms(ms_clock_now(), timeout_ms);

    for (audit_pump(audit); audit->end > left_bytes; audit_pump(audit)) {
        const uint64_t left_ms = ms_clock_elapsed_ms(ms_clock_now(), deadline);

        if (left_ms == 0 ||
            (poll(&(struct pollfd){.fd = audit->fd, .events = POLLOUT}, 1, (int)left_ms) < 0 &&
             errno != EINTR)) {
            return false;
        }
    }
    return true;
}

/* Formats the address as HOST:PORT or unix:uid=UID,pid=PID, or as "" if it is unknown. */
void audit_format_address(const struct audit_origin *origin, char dst[static AUDIT_ADDRESS_BYTES])
{
    const struct in6_addr *v6 = &origin->address.v6.sin6_addr;
    const uint8_t *v4 = (const uint8_t *)&origin->address.v4.sin_addr;
    const unsigned port = ntohs(origin->address.v4.sin_port); /* same offset in both families */
    const bool is_v6 = origin->address.any.sa_family == AF_INET6;
    char host[INET6_ADDRSTRLEN];

    if (origin->is_unix) {
        (void)snprintf(dst, AUDIT_ADDRESS_BYTES, "unix:uid=%u,pid=%d", origin->process.uid,
                       origin->process.pid);
    } else if (is_v6 && !IN6_IS_ADDR_V4MAPPED(v6)) {
        (void)inet_ntop(AF_INET6, v6, host, sizeof(host)); /* cannot fail */
        (void)snprintf(dst, AUDIT_ADDRESS_BYTES, "[%s]:%u", host, port);
    } else if (is_v6 || origin->address.any.sa_family == AF_INET) {
        v4 = is_v6 ? &v6->s6_addr[12] : v4;
        /* Each sampled request comes here, and snprintf() would add a tenth to its cost. */
        for (size_t i = 0; i < 4; i++) {
            dst += ms_decimal_format(v4[i], dst);
            *dst++ = i < 3 ? '.' : ':';
        }
        dst[ms_decimal_format(port, dst)] = '\0';
    } else {
        dst[0] = '\0';
    }
}

static bool is_operation(const struct ms_audit_record *record, const char *name)
{
    const struct ms_audit_value *operation = &record->values[MS_AUDIT_OPERATION];

    return operation->number == strlen(name) && memcmp(operation->text, name, strlen(name)) == 0;
}

void audit_write(const struct audit_origin *origin, const struct ms_audit_record *record)
{
    struct ms_audit_record full = *record;
    char address[AUDIT_ADDRESS_BYTES];

    if (origin->is_untrusted &&
        !ms_clock_take_token(&origin->audit->untrusted_bucket, ms_clock_now(),
                             UNTRUSTED_INTERVAL_MS, UNTRUSTED_BURST)) {
        origin->audit->dropped++;
        return;
    }
    audit_format_address(origin, address);
    ms_audit_set_text(&full, MS_AUDIT_API, origin->api);
    ms_audit_set_text(&full, MS_AUDIT_ADDRESS, address);
    ms_audit_set_bytes(&full, MS_AUDIT_USER, origin->user, origin->user_bytes);
    ms_audit_set_bytes(&full, MS_AUDIT_CERTIFICATE, origin->certificate, origin->certificate_bytes);
    if (!full.values[MS_AUDIT_OPERATION].is_set) {
        ms_audit_set_text(&full, MS_AUDIT_OPERATION, origin->method);
    } else if (!is_operation(&full, origin->method)) {
        ms_audit_set_text(&full, MS_AUDIT_REQUEST, origin->method);
    }
    if (append(origin->audit, &full)) {
        return;
    }
    /* The supervisor reads even while the file stalls, so this waits only for its CPU time. */
    origin->audit->is_stalled =
        origin->audit->is_stalled || !drain(origin->audit, BUFFER_BYTES / 2, FULL_TIMEOUT_MS);
    if (!append(origin->audit, &full)) {
        origin->audit->dropped++;
    }
}

void audit_pump(struct audit *audit)
{
    ssize_t sent;

    if (audit == NULL || (audit->start == audit->end && audit->dropped == 0)) {
        return;
    }
    sent = send(audit->fd, audit->buffer + audit->start, audit->end - audit->start, MSG_NOSIGNAL);
    if (sent < 0) {
        /* Keep the records, and try to send them again in the next call. */
        return;
    }
    audit->is_stalled = false;
    audit->start += (size_t)sent;
    /*
     * Move the unsent bytes to the front of the buffer, but only once at least half of the data has
     * been sent. This keeps the total cost of copying linear.
     */
    if (audit->end - audit->start <= audit->start) {
        memmove(audit->buffer, audit->buffer + audit->start, audit->end - audit->start);
        audit->end -= audit->start;
        audit->start = 0;
    }
    if (audit->dropped > 0) {
        struct ms_audit_record report = {0};

        ms_audit_set_number(&report, MS_AUDIT_DROPPED, audit->dropped);
        if (append(audit, &report)) {
            audit->dropped = 0;
        }
    }
}

int audit_next_due_ms(const struct audit *audit)
{
    return audit != NULL && audit->start < audit->end ? RETRY_MS : -1;
}

void audit_destroy(struct audit *audit)
{
    if (audit != NULL && !drain(audit, 0, STOP_TIMEOUT_MS)) {
        ms_log(MS_LOG_ERROR, "audit records were lost, because the supervisor is not reading",
               MS_F_U64("bytes", audit->end - audit->start));
    }
    free(audit);
}
