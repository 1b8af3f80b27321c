/*
 * Runs the admin commands `snapshot` and `backup`, and delivers the result from storaged to the
 * client.
 *
 * The supervisor never reads the snapshot. For `backup`, it attaches the snapshot's descriptor to
 * the first byte of the response (SCM_RIGHTS), and the client's backup job writes the file. The
 * response names the node's key file, and the key itself never leaves the supervisor.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "supervisor/admin/private.h"
#include "supervisor/admin/response.h"

/* ---- raftd and storaged --------------------------------------------------------------------- */

static void take_snapshot(struct client *client, raft_index min_index)
{
    struct admin *admin = client->admin;
    struct ms_control_take_snapshot message = {
        .request = ++admin->last_request,
        .min_index = min_index,
        .after_index =
            client->request.kind == ADMIN_REQUEST_BACKUP ? client->request.after_index : 0,
        .with_log = client->request.kind == ADMIN_REQUEST_BACKUP && client->request.local,
        .checks_space = client->request.kind == ADMIN_REQUEST_BACKUP && !client->request.local};
    struct ms_err err = {0};

    if (admin->actions.take_snapshot(admin->ctx, &message, &err) != MS_OK) {
        admin_reply_error(client, err.text);
        return;
    }
    client->snapshot.stage = SNAPSHOT_TAKE;
    client->snapshot.request = message.request;
    /*
     * Clear the deadline, because taking a snapshot has no time limit. If storaged hangs, the
     * supervisor's liveness check detects that.
     */
    admin_set_deadline(client, 0);
}

static void request_read_index(struct client *client)
{
    struct admin *admin = client->admin;
    struct ms_read_index request = {.request = ++admin->last_request};
    struct ms_err err = {0};

    if (admin->actions.request_read_index(admin->ctx, &request, &err) != MS_OK) {
        admin_reply_error(client, err.text);
        return;
    }
    client->snapshot.stage = SNAPSHOT_INDEX;
    client->snapshot.request = request.request;
    admin_set_deadline(client, request.deadline_ns);
}

void admin_snapshot_begin(struct client *client)
{
    if (client->request.kind == ADMIN_REQUEST_BACKUP && !client->request.local) {
        request_read_index(client);
    } else {
        take_snapshot(client, 0);
    }
}

static void reject_without_leader(struct client *client)
{
    admin_reply_error(
        client,
        "cannot get the commit index: no leader is available; to back up this node's data, run \"metastorectl backup FILE --local\"");
}

void admin_snapshot_expire(struct client *client)
{
    /* A backup has a deadline only while it waits for the read index from raftd. */
    assert(client->snapshot.stage == SNAPSHOT_INDEX);
    reject_without_leader(client);
}

/* Returns the client that is waiting for this request, or NULL if that client has disconnected. */
static struct client *find_client(const struct admin *admin, enum admin_snapshot_stage stage,
                                  uint64_t request)
{
    MS_QUEUE_FOR_EACH(client, &admin->clients, struct client, node) {
        if (client->snapshot.stage == stage && client->snapshot.request == request) {
            return client;
        }
    }
    return NULL;
}

void admin_on_read_ready(struct admin *admin, const struct ms_read_ready *response)
{
    struct client *client = find_client(admin, SNAPSHOT_INDEX, response->request);

    if (client == NULL) {
        return;
    }
    if (response->reason != 0) {
        reject_without_leader(client);
    } else {
        take_snapshot(client, response->index);
    }
}

void admin_on_snapshot_failed(struct admin *admin, const struct ms_control_snapshot_failed *failed)
{
    struct client *client = find_client(admin, SNAPSHOT_TAKE, failed->request);

    if (client != NULL) {
        admin_reply_error(client, failed->text);
    }
}

static void reply_error_to_all(struct admin *admin, enum admin_snapshot_stage stage,
                               const char *text)
{
    struct ms_queue_node *node = ms_queue_first(&admin->clients);

    while (node != NULL) {
        struct client *client = MS_CONTAINER_OF(node, struct client, node);

        /*
         * Move to the next client before replying, because a failed send closes the current client.
         */
        node = ms_queue_next(&admin->clients, node);
        if (client->snapshot.stage == stage) {
            admin_reply_error(client, text);
        }
    }
}

void admin_snapshot_raftd_lost(struct admin *admin)
{
    reply_error_to_all(admin, SNAPSHOT_INDEX,
                       "raftd died during the request; nothing was written, try again");
}

void admin_on_storaged_lost(struct admin *admin)
{
    reply_error_to_all(admin, SNAPSHOT_TAKE,
                       "storaged died during the request; nothing was written, try again");
}

/* ---- passing a descriptor to the client ----------------------------------------------------- */

/* Sends the first byte of the response with fd attached. The caller sends the rest normally. */
static bool send_first_byte(struct client *client, const char *response, int fd)
{
    union {
        struct cmsghdr align;
        uint8_t bytes[CMSG_SPACE(sizeof(int))];
    } control = {.bytes = {0}};
    struct iovec byte = {.iov_base = (void *)(uintptr_t)response, .iov_len = 1};
    struct msghdr message = {.msg_iov = &byte,
                             .msg_iovlen = 1,
                             .msg_control = control.bytes,
                             .msg_controllen = sizeof(control.bytes)};
    struct cmsghdr *cmsg = CMSG_FIRSTHDR(&message);
    uv_os_fd_t socket_fd;

    cmsg->cmsg_level = SOL_SOCKET;
    cmsg->cmsg_type = SCM_RIGHTS;
    cmsg->cmsg_len = CMSG_LEN(sizeof(int));
    memcpy(CMSG_DATA(cmsg), &fd, sizeof(int));
    return uv_fileno((uv_handle_t *)&client->pipe, &socket_fd) == 0 &&
           sendmsg(socket_fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT) == 1;
}

static void send_descriptor(struct client *client, const struct ms_control_snapshot_taken *taken,
                            int fd)
{
    const struct admin *admin = client->admin;
    char key_file[PATH_MAX];
    char *response;

    admin->actions.get_backup_key_file(admin->ctx, key_file);
    response = admin_response_snapshot(taken, client->request.json, key_file);
    if (response != NULL) {
        if (send_first_byte(client, response, fd)) {
            memmove(response, response + 1, strlen(response));
        } else { /* The send failed, because the client is not reading or has disconnected. */
            free(response);
            response = NULL;
        }
    }
    admin_reply(client, response);
}

void admin_on_snapshot_taken(struct admin *admin, const struct ms_control_snapshot_taken *taken,
                             int fd)
{
    struct client *client = find_client(admin, SNAPSHOT_TAKE, taken->request);

    if (client != NULL && client->request.kind == ADMIN_REQUEST_BACKUP) {
        send_descriptor(client, taken, fd);
    } else if (client != NULL) {
        admin_reply(client, admin_response_snapshot(taken, client->request.json, ""));
    }
    (void)close(fd);
}
