/*
 * Resolves the host names of peer URLs.
 *
 * Every attempt to connect asks for a new lookup, so a member stays reachable when its IP address
 * changes. But a lookup can take many seconds, for example while the first name server is down. It
 * therefore belongs to the name instead of the attempt, and has no deadline. An attempt waits only
 * briefly if the name has addresses from before. An outdated address does no harm, because the
 * handshake checks who responds.
 */
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/sandbox/paths.h"
#include "raftd/peer/private.h"

/* Heartbeat intervals after which the previous addresses stand in for a running lookup. */
#define LOOKUP_HEARTBEATS 2u

struct peer_name {
    struct ms_queue_node node; /* List node for peers->names. */
    struct peers *peers;       /* Borrowed. */
    struct ms_peer_url url;    /* Only the host and the port matter. */
    uv_getaddrinfo_t request;
    bool is_looking_up;
    uint64_t started_ms;        /* Start of the last lookup. */
    uint64_t first_result_ms;   /* End of the first lookup, or UINT64_MAX until then. */
    struct addrinfo *addresses; /* NULL if none are known. */
};

static bool is_name_of(const struct peer_name *name, const struct ms_peer_url *url)
{
    return name->url.port == url->port && strcmp(name->url.host, url->host) == 0;
}

static bool is_in_use(const struct peer_name *name)
{
    const struct peers *peers = name->peers;

    for (size_t i = 0; i < peers->member_count; i++) {
        const struct peer_member *member = peers->members[i];

        if (is_name_of(name, &member->target.url) || is_name_of(name, &member->fallback.url)) {
            return true;
        }
    }
    MS_QUEUE_FOR_EACH(at, &peers->connections, struct peer_connection, node) {
        if (at->name == name && at->state == PEER_CONNECTION_DIALING) {
            return true;
        }
    }
    return false;
}

void peer_names_prune(struct peers *peers)
{
    struct ms_queue all;
    struct peer_name *name;

    ms_queue_init(&all);
    ms_queue_append_all(&all, &peers->names);
    while ((name = MS_QUEUE_FIRST(&all, struct peer_name, node)) != NULL) {
        ms_queue_remove(&name->node);
        if (is_in_use(name)) {
            ms_queue_append(&peers->names, &name->node);
        } else if (name->is_looking_up) {
            /* A lookup that a thread has begun runs to its end. */
            (void)uv_cancel((uv_req_t *)&name->request);
            ms_queue_append(&peers->names, &name->node);
        } else {
            uv_freeaddrinfo(name->addresses);
            free(name);
        }
    }
}

static void on_looked_up(uv_getaddrinfo_t *request, int status, struct addrinfo *found)
{
    struct peer_name *name = request->data;
    struct peers *peers = name->peers;

    name->is_looking_up = false;
    name->first_result_ms = MIN(name->first_result_ms, peers_now_ms(peers));
    /*
     * No error proves that the name is gone. glibc reports only that of the last source in
     * nsswitch.conf, which hides an unreachable name server.
     */
    if (status == 0) {
        uv_freeaddrinfo(name->addresses);
        name->addresses = found;
    }
    peer_names_prune(peers);
    peers_wake(peers);
    peers_handle_closed(peers);
}

static struct peer_name *find_or_add(struct peers *peers, const struct ms_peer_url *url)
{
    struct peer_name *name;

    MS_QUEUE_FOR_EACH(at, &peers->names, struct peer_name, node) {
        if (is_name_of(at, url)) {
            return at;
        }
    }
    name = malloc(sizeof(*name));
    if (name != NULL) {
        *name = (struct peer_name){.peers = peers, .url = *url, .first_result_ms = UINT64_MAX};
        ms_queue_append(&peers->names, &name->node);
    }
    return name;
}

int peer_names_refresh(struct peers *peers, const struct ms_peer_url *url, struct peer_name **out)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct peer_name *name = find_or_add(peers, url);
    char port[sizeof("65535")];

    if (name == NULL) {
        return MS_ENOMEM;
    }
    if (!name->is_looking_up) {
        /*
         * Restart this process if /etc/hosts or /etc/resolv.conf has been replaced. The sandbox
         * cannot open the new file, so the lookup would ignore it.
         */
        ms_sandbox_exit_if_outdated();
        (void)snprintf(port, sizeof(port), "%u", url->port);
        name->request.data = name;
        if (uv_getaddrinfo(peers->options.loop, &name->request, on_looked_up, url->host, port,
                           &hints) != 0) {
            return MS_ENOMEM;
        }
        name->is_looking_up = true;
        name->started_ms = peers_now_ms(peers);
        peers->open_handles++;
    }
    *out = name;
    return MS_OK;
}

uint64_t peer_name_due_ms(const struct peer_name *name)
{
    const uint64_t wait_ms = (uint64_t)LOOKUP_HEARTBEATS * name->peers->options.heartbeat_ms;

    if (!name->is_looking_up) {
        return 0;
    }
    return name->addresses != NULL ? name->started_ms + wait_ms : UINT64_MAX;
}

static bool is_usable(const struct peer_name *name, const struct addrinfo *address)
{
    return !peers_is_loopback_only(name->peers) || peer_address_is_loopback(address->ai_addr);
}

int peer_name_choose(const struct peer_name *name, unsigned attempt, struct sockaddr_storage *out)
{
    const struct addrinfo *chosen = name->addresses;
    unsigned usable = 0;
    unsigned position = 0;

    if (chosen == NULL) {
        return MS_ENOENT;
    }
    for (const struct addrinfo *at = name->addresses; at != NULL; at = at->ai_next) {
        usable += is_usable(name, at);
    }
    for (const struct addrinfo *at = name->addresses; usable > 0 && at != NULL; at = at->ai_next) {
        if (is_usable(name, at) && position++ == attempt % usable) {
            chosen = at;
        }
    }
    memcpy(out, chosen->ai_addr, chosen->ai_addrlen);
    return MS_OK;
}

uint64_t peers_resolved_ms(const struct peers *peers)
{
    uint64_t last_ms = 0;

    MS_QUEUE_FOR_EACH(at, &peers->names, struct peer_name, node) {
        last_ms = MAX(last_ms, at->first_result_ms);
    }
    return last_ms;
}
