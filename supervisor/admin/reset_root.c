/*
 * Runs the admin command `auth reset-root`. apid proposes the new password hash, and reports the
 * outcome.
 */
#include "common/base/log.h"
#include "supervisor/admin/private.h"
#include "supervisor/admin/response.h"

void admin_reset_root_begin(struct client *client)
{
    struct ms_control_reset_root *request = &client->request.reset_root;
    struct admin *admin = client->admin;
    struct ms_err err = {0};

    request->request = ++admin->last_request;
    if (admin->actions.reset_root(admin->ctx, request, &err) != MS_OK) {
        admin_reply_error(client, err.text);
        return;
    }
    admin_set_deadline(client, request->deadline_ns);
}

/*
 * Returns the message for an error code. Accepts any value, because a faulty apid may send an
 * invalid code.
 */
static const char *failure_text(enum ms_reset_root_code code)
{
    switch (code) {
    case MS_RESET_ROOT_NO_USER:
        return "the user root does not exist; create it with \"metastorectl user add root\"";
    case MS_RESET_ROOT_NO_LEADER:
        return "no leader; the password was not changed";
    case MS_RESET_ROOT_BUSY:
        return "another reset is in progress; the password was not changed";
    case MS_RESET_ROOT_REJECTED:
        return "the node cannot accept changes; the password was not changed, see \"status\"";
    case MS_RESET_ROOT_OK:
    case MS_RESET_ROOT_UNKNOWN:
        break;
    }
    return "the change was not confirmed, and the outcome is unknown; run the command again";
}

void admin_reset_root_finish(struct client *client, enum ms_reset_root_code code)
{
    if (code != MS_RESET_ROOT_OK) {
        client->request.is_outcome_unknown = code == MS_RESET_ROOT_UNKNOWN;
        admin_reply_error(client, failure_text(code));
        return;
    }
    ms_log(MS_LOG_WARN, "the password of root was reset over the admin socket",
           MS_F_U64("uid", client->peer.uid));
    admin_reply(client,
                admin_response_text(
                    client->request.json ? "{\"ok\":true}" : "the password of root was reset", ""));
}

void admin_on_root_reset(struct admin *admin, const struct ms_control_root_reset *response)
{
    MS_QUEUE_FOR_EACH(client, &admin->clients, struct client, node) {
        if (client->request.kind == ADMIN_REQUEST_RESET_ROOT &&
            client->request.reset_root.request == response->request) {
            admin_reset_root_finish(client, (enum ms_reset_root_code)response->code);
            return;
        }
    }
}
