/* Runs each lookup on a thread, which leaves its result in a list of all names. */
#include "supervisor/ctl/client/resolver.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "common/os/file.h"

/* `lock` protects the list, and the fields after `name`. */
struct host {
    struct host *next;
    struct resolver_name name;
    int done_fd; /* -1 unless a lookup is running. */
    int status;  /* What getaddrinfo() last returned. */
    struct resolver_result result;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct host *hosts;

/* Returns the status of getaddrinfo(). */
static int look_up(const struct resolver_name *name, int flags, struct resolver_result *out)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV | flags};
    struct addrinfo *found = NULL;
    const int status = getaddrinfo(name->host, name->port, &hints, &found);

    out->count = 0;
    if (status != 0) {
        return status;
    }
    for (const struct addrinfo *each = found; each != NULL; each = each->ai_next) {
        if (out->count < RESOLVER_ADDRESSES_MAX && each->ai_addrlen <= sizeof(out->at[0])) {
            memcpy(&out->at[out->count++], each->ai_addr, each->ai_addrlen);
        }
    }
    freeaddrinfo(found);
    return 0;
}

static void *run_lookup(void *ctx)
{
    struct host *host = ctx;
    struct resolver_result result;
    const int status = look_up(&host->name, 0, &result);

    (void)pthread_mutex_lock(&lock);
    host->status = status;
    /* No error proves that the name is gone, because glibc reports only that of its last source. */
    if (status == 0) {
        host->result = result;
    }
    (void)eventfd_write(host->done_fd, 1); /* A single write cannot overflow the counter. */
    ms_file_close(host->done_fd);
    host->done_fd = -1;
    (void)pthread_mutex_unlock(&lock);
    return NULL;
}

/* Starts the lookup's thread, which blocks all signals. Returns 0 or an errno value. */
static int start_lookup(struct host *host)
{
    pthread_t thread;
    sigset_t all;
    sigset_t before;
    int error;

    host->done_fd = eventfd(0, EFD_CLOEXEC);
    if (host->done_fd < 0) {
        return errno;
    }
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    error = pthread_create(&thread, NULL, run_lookup, host);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error != 0) {
        ms_file_close(host->done_fd);
        host->done_fd = -1;
        return error;
    }
    (void)pthread_detach(thread);
    return 0;
}

/* Returns the entry for a name, which is added if necessary, or NULL if there is no memory. */
static struct host *find_host(const struct resolver_name *name)
{
    struct host *host = hosts;

    while (host != NULL &&
           (strcmp(host->name.host, name->host) != 0 || strcmp(host->name.port, name->port) != 0)) {
        host = host->next;
    }
    if (host == NULL && (host = malloc(sizeof(*host))) != NULL) {
        *host = (struct host){.next = hosts, .name = *name, .done_fd = -1};
        hosts = host;
    }
    return host;
}

/* Implements resolver_begin() under the lock. Returns 0 or an errno value. */
static int begin(const struct resolver_name *name, struct resolver_result *out, int *done_fd)
{
    struct host *host = find_host(name);
    const int error = host == NULL ? ENOMEM : host->done_fd < 0 ? start_lookup(host) : 0;

    if (error != 0) {
        return error;
    }
    *out = host->result;
    *done_fd = fcntl(host->done_fd, F_DUPFD_CLOEXEC, 0);
    return *done_fd < 0 ? errno : 0;
}

int resolver_begin(const struct resolver_name *name, struct resolver_result *out, int *done_fd,
                   struct ms_err *err)
{
    int error;

    *done_fd = -1;
    if (look_up(name, AI_NUMERICHOST, out) == 0) {
        return MS_OK;
    }
    (void)pthread_mutex_lock(&lock);
    error = begin(name, out, done_fd);
    (void)pthread_mutex_unlock(&lock);
    return error == 0 ? MS_OK
                      : ms_err_set(err, error == ENOMEM ? MS_ENOMEM : MS_EIO, error,
                                   "cannot look up %s", name->host);
}

int resolver_end(const struct resolver_name *name, struct resolver_result *out, struct ms_err *err)
{
    const struct host *host;
    int status = EAI_MEMORY;

    out->count = 0;
    (void)pthread_mutex_lock(&lock);
    host = find_host(name);
    if (host != NULL) {
        *out = host->result;
        status = host->status;
    }
    (void)pthread_mutex_unlock(&lock);
    return out->count > 0 ? MS_OK
                          : ms_err_set(err, MS_EUNAVAILABLE, 0, "cannot resolve %s: %s", name->host,
                                       gai_strerror(status));
}
