#include "supervisor/ctl/copy/shutdown.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/node/quorum.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/copy/etcd_http.h"

#define PROBE_MS 1000

/* A proxy accepts a connection, and closes it within this time if its server is gone. */
#define PROXY_MS 100

#define CLIENT_PREFIX "client="
#define SPARE_BYTES   32

enum port_state {
    PORT_OPEN,
    PORT_REJECTS,
    PORT_HANGS_UP,
    PORT_SILENT
};

static struct connection_wait wait_for(const struct client *source, uint64_t ms)
{
    return client_wait(source, ms_clock_add_ms(ms_clock_now(), ms));
}

static int check_interrupt(const struct client *source, struct ms_err *err)
{
    return ctl_signals_pending(source->interrupt_fd) ? ms_err_set(err, MS_EINTR, 0, "interrupted")
                                                     : MS_OK;
}

/* Connects without TLS, for which this command has no peer certificate. is_local may be NULL. */
static enum port_state probe_port(const struct client *source, const char *url, uint64_t linger_ms,
                                  bool *is_local)
{
    struct connection_wait wait = wait_for(source, PROBE_MS);
    const char *address = strstr(url, "://");
    struct connection connection = {.fd = -1};
    char plain[2 * MS_CLIENT_URLS_BYTES];
    size_t len_bytes = sizeof(plain);
    struct ms_err err;
    bool hangs_up;

    (void)snprintf(plain, sizeof(plain), "%.4s%s", url, address != NULL ? address : "://");
    if (connection_open(&connection, plain, &wait, &err) != MS_OK) {
        return err.sys_errno == ECONNREFUSED ? PORT_REJECTS : PORT_SILENT;
    }
    if (is_local != NULL) {
        *is_local = connection_is_local(&connection);
    }
    wait = wait_for(source, linger_ms);
    hangs_up = connection_poll(&connection, false, &wait, &err) == MS_OK &&
               connection_read(&connection, plain, &len_bytes, &err) == MS_EUNAVAILABLE;
    connection_close(&connection);
    return hangs_up ? PORT_HANGS_UP : PORT_OPEN;
}

/* ---- before the fence ---- */

/* Returns why the member's peer URL is of no use from this machine, or NULL. */
static const char *find_peer_fault(const struct copy_member *member)
{
    bool is_local = false;

    if (probe_port(&member->client, member->peer_url, PROXY_MS, &is_local) != PORT_OPEN) {
        return "accepts no connection";
    }
    /* Default configurations have the same URLs, and therefore the same IDs. */
    if (is_local && !connection_is_local(grpc_connection(member->client.channel))) {
        return "means this machine here";
    }
    return etcd_http_is_foreign_peer(&member->client, member->peer_url)
               ? "belongs to another server here"
               : NULL;
}

int shutdown_check_peers(const struct copy_members *members, struct copy_findings *findings,
                         struct ms_err *err)
{
    for (size_t i = 0; i < members->count; i++) {
        const struct copy_member *member = &members->at[i];
        const char *fault =
            member->is_reached && !member->is_learner ? find_peer_fault(member) : NULL;

        if (fault != NULL && check_interrupt(&member->client, err) != MS_OK) {
            return MS_EINTR;
        }
        if (fault != NULL) {
            copy_report(
                findings, COPY_FORCIBLE,
                "the peer URL %s of etcd's member \"%s\" %s, so it is not possible to tell when the member stops; run this command on one of etcd's machines",
                member->peer_url, member->name, fault);
        }
    }
    return MS_OK;
}

static void append(char list[static MS_STANDBY_NOTE_BYTES_MAX + 1], const char *prefix,
                   const char *word)
{
    const size_t used_bytes = strlen(list);

    (void)snprintf(list + used_bytes, MS_STANDBY_NOTE_BYTES_MAX + 1 - used_bytes, "%s%s%s",
                   used_bytes > 0 ? "," : "", prefix, word);
}

int shutdown_describe(const struct copy_members *members,
                      char note[static MS_STANDBY_NOTE_BYTES_MAX + 1], struct ms_err *err)
{
    note[0] = '\0';
    for (size_t i = 0; i < members->count; i++) {
        if (!members->at[i].is_learner) {
            append(note, "", members->at[i].peer_url);
        }
        if (members->at[i].is_reached) {
            append(note, CLIENT_PREFIX, members->at[i].client.endpoints[0]);
        }
    }
    return strstr(note, "://") == NULL || strlen(note) > MS_STANDBY_NOTE_BYTES_MAX - SPARE_BYTES
               ? ms_err_set(
                     err, MS_EINVAL, 0,
                     "the URLs of the source's members are missing, or too long together; remove a member")
               : MS_OK;
}

/* Copies the next word of a comma-separated list. Returns false at the end. */
static bool next_word(const char **list, char word[static MS_CLIENT_URLS_BYTES])
{
    const size_t len_bytes = strcspn(*list, ",");
    const bool has_word = **list != '\0';

    (void)snprintf(word, MS_CLIENT_URLS_BYTES, "%.*s", (int)len_bytes, *list);
    *list += len_bytes + ((*list)[len_bytes] == ',');
    return has_word;
}

/* Returns MS_OK if the source responds, MS_EPROTO for another cluster, or MS_EUNAVAILABLE. */
static int ask(struct client *client, uint64_t limit_ms)
{
    const struct v3_status_response *status;
    struct ms_err err;
    int rc;

    client->has_reached_node = false; /* Makes only one attempt. */
    client->not_after = ms_clock_add_ms(ms_clock_now(), limit_ms);
    rc = copy_source_status(&(struct copy_source){.client = client}, &status, &err);
    /* An error does not name its cluster, so assume the worst. */
    return rc == MS_EPROTO || rc == MS_EUNAVAILABLE ? rc : MS_OK;
}

int shutdown_init(struct shutdown *shutdown, const struct client *source, const char *note,
                  struct ms_err *err)
{
    char word[MS_CLIENT_URLS_BYTES];

    shutdown->source = source;
    shutdown->witnesses = calloc(MS_STATUS_MEMBERS_MAX, sizeof(*shutdown->witnesses));
    if (shutdown->witnesses == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    while (shutdown->witness_count < MS_STATUS_MEMBERS_MAX && next_word(&note, word)) {
        if (strncmp(word, CLIENT_PREFIX, strlen(CLIENT_PREFIX)) == 0) {
            struct client *witness = &shutdown->witnesses[shutdown->witness_count++];

            MS_TRY(client_init_like(witness, source, word + strlen(CLIENT_PREFIX), err));
            if (ask(witness, source->options.timeout_ms / 3) == MS_OK) {
                append(shutdown->client_urls, "", witness->endpoints[0]);
            } else {
                memcpy(shutdown->example, witness->endpoints[0], sizeof(shutdown->example));
                shutdown->missing_count++;
            }
        } else if (strstr(word, "://") != NULL) {
            append(shutdown->peer_urls, "", word);
        }
    }
    return check_interrupt(source, err);
}

void shutdown_fini(struct shutdown *shutdown)
{
    for (size_t i = 0; i < shutdown->witness_count; i++) {
        client_fini(&shutdown->witnesses[i]);
    }
    free(shutdown->witnesses);
}

/* ---- behind the fence ---- */

static void observe(struct shutdown *shutdown, enum shutdown_state state, const char *url)
{
    if (state > shutdown->state) {
        shutdown->state = state;
        (void)snprintf(shutdown->example, sizeof(shutdown->example), "%s", url);
    }
}

static enum shutdown_state probe_witness(struct client *witness)
{
    const enum port_state port = probe_port(witness, witness->endpoints[0], 0, NULL);
    int rc;

    if (port == PORT_SILENT) {
        return SHUTDOWN_SILENT;
    }
    if (port == PORT_REJECTS) {
        return grpc_is_usable(witness->channel) ? SHUTDOWN_FILTERED : SHUTDOWN_STOPPED;
    }
    rc = ask(witness, PROBE_MS);
    if (rc == MS_EUNAVAILABLE && client_has_passed(witness->not_after)) {
        return SHUTDOWN_SILENT;
    }
    return rc == MS_OK ? SHUTDOWN_RUNNING : SHUTDOWN_STOPPED;
}

/* An endpoint may be a load balancer, whose silence says nothing about the members. */
static enum shutdown_state probe_endpoint(const struct client *source, const char *url)
{
    struct client client;
    struct ms_err ignored;
    const bool responds = client_init_like(&client, source, url, &ignored) != MS_OK ||
                          ask(&client, PROBE_MS) == MS_OK;

    client_fini(&client);
    return responds ? SHUTDOWN_RUNNING : SHUTDOWN_STOPPED;
}

int shutdown_survey(struct shutdown *shutdown, struct ms_err *err)
{
    const struct client *source = shutdown->source;
    char url[MS_CLIENT_URLS_BYTES];
    size_t open_witnesses = 0;
    size_t open_peers = 0;
    size_t voters = 0;

    shutdown->state = SHUTDOWN_STOPPED;
    for (size_t i = 0; i < shutdown->witness_count; i++) {
        open_witnesses += grpc_is_usable(shutdown->witnesses[i].channel);
    }
    for (const char *list = shutdown->peer_urls; next_word(&list, url); voters++) {
        const enum port_state port =
            probe_port(source, url, open_witnesses + open_peers == 0 ? PROXY_MS : 0, NULL);

        open_peers += port == PORT_OPEN;
        if (port == PORT_OPEN || port == PORT_SILENT) {
            observe(shutdown, port == PORT_OPEN ? SHUTDOWN_RUNNING : SHUTDOWN_SILENT, url);
        }
    }
    for (size_t i = 0; shutdown->state != SHUTDOWN_RUNNING && i < shutdown->witness_count; i++) {
        observe(shutdown, probe_witness(&shutdown->witnesses[i]),
                shutdown->witnesses[i].endpoints[0]);
    }
    for (size_t i = 0; shutdown->state != SHUTDOWN_RUNNING && i < source->endpoint_count; i++) {
        observe(shutdown, probe_endpoint(source, source->endpoints[i]), source->endpoints[i]);
    }
    shutdown->has_quorum = shutdown->state == SHUTDOWN_RUNNING &&
                           (open_peers >= ms_quorum(voters) || open_witnesses >= ms_quorum(voters));
    return check_interrupt(source, err);
}
