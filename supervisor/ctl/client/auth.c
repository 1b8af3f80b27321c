#include "supervisor/ctl/client/auth.h"

#include <stdlib.h>
#include <string.h>

void client_names_fini(struct client_names *names)
{
    for (size_t i = 0; i < names->count; i++) {
        free(names->at[i]);
    }
    free(names->at);
    *names = (struct client_names){.count = 0};
}

static int copy_names(const struct ms_bytes *names, size_t count, struct client_names *out,
                      struct ms_err *err)
{
    out->at = calloc(count + 1, sizeof(*out->at));
    for (; out->at != NULL && out->count < count; out->count++) {
        out->at[out->count] =
            strndup(ms_bytes_chars(names[out->count]), names[out->count].len_bytes);
        if (out->at[out->count] == NULL) {
            client_names_fini(out);
            break;
        }
    }
    return out->at != NULL ? MS_OK : ms_err_set(err, MS_ENOMEM, 0, "out of memory");
}

int client_auth_list(struct client *client, bool is_user, struct client_names *out,
                     struct ms_err *err)
{
    const int rc = is_user ? client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_USER_LIST,
                                           &(struct v3_auth_user_list_request){}, err)
                           : client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_ROLE_LIST,
                                           &(struct v3_auth_role_list_request){}, err);
    const struct v3_auth_user_list_response *users = client->response.fields;
    const struct v3_auth_role_list_response *roles = client->response.fields;

    *out = (struct client_names){.count = 0};
    MS_TRY(rc);
    return is_user ? copy_names(users->users.items, users->users.count, out, err)
                   : copy_names(roles->roles.items, roles->roles.count, out, err);
}

int client_auth_roles_of(struct client *client, const char *user, struct client_names *out,
                         struct ms_err *err)
{
    const struct v3_auth_user_get_request request = {.name = ms_bytes_of_text(user)};
    const struct v3_auth_user_get_response *response;

    *out = (struct client_names){.count = 0};
    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_USER_GET, &request, err));
    response = client->response.fields;
    return copy_names(response->roles.items, response->roles.count, out, err);
}

int client_auth_status(struct client *client, struct v3_auth_status_response *out,
                       struct ms_err *err)
{
    const struct v3_auth_status_response *response;

    *out = (struct v3_auth_status_response){0};
    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_AUTH_STATUS,
                         &(struct v3_auth_status_request){}, err));
    response = client->response.fields;
    out->enabled = response->enabled;
    out->auth_revision = response->auth_revision;
    return MS_OK;
}
