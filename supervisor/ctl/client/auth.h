/*
 * Reads the users, the roles and the authentication status. The functions return the same errors as
 * client_invoke(). After an error, the result is empty.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_AUTH_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_AUTH_H

#include "supervisor/ctl/client/client.h"

/* Names of users or roles. The struct owns the strings. */
struct client_names {
    char **at;
    size_t count;
};

/* Reads the names of all users, or of all roles if is_user is false. */
int client_auth_list(struct client *client, bool is_user, struct client_names *out,
                     struct ms_err *err);

/* Reads the names of a user's roles. */
int client_auth_roles_of(struct client *client, const char *user, struct client_names *out,
                         struct ms_err *err);

/* Frees the names, and leaves the list empty. */
void client_names_fini(struct client_names *names);

/* Reads the authentication status. out->header is NULL. */
int client_auth_status(struct client *client, struct v3_auth_status_response *out,
                       struct ms_err *err);

#endif
