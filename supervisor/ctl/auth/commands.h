/*
 * Handlers of the commands for authentication, users and roles. supervisor/ctl/table.c defines
 * their syntax and help. Their arguments and their output in table format are those of etcdctl.
 */
#ifndef METASTORE_SUPERVISOR_CTL_AUTH_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_AUTH_COMMANDS_H

#include "supervisor/ctl/keys/command_context.h"

/* Runs `auth enable`: turns authentication on, and grants the root role to root if necessary. */
data_command_fn ctl_auth_enable;

/* Runs `auth ensure`: does what is missing for authentication to be on with root's password. */
data_command_fn ctl_auth_ensure;

/* Runs `auth disable`: turns authentication off. */
data_command_fn ctl_auth_disable;

/* Runs `auth status`: prints whether authentication is on. */
data_command_fn ctl_auth_status;

/* Runs `user add`: creates a user. */
data_command_fn ctl_user_add;

/* Runs `user delete`: deletes a user. */
data_command_fn ctl_user_delete;

/* Runs `user get`: prints a user's roles. */
data_command_fn ctl_user_get;

/* Runs `user list`: prints the names of all users. */
data_command_fn ctl_user_list;

/* Runs `user passwd`: changes a user's password. */
data_command_fn ctl_user_passwd;

/* Runs `user grant-role`: grants a role to a user. */
data_command_fn ctl_user_grant_role;

/* Runs `user revoke-role`: revokes a role from a user. */
data_command_fn ctl_user_revoke_role;

/* Runs `role add`: creates a role. */
data_command_fn ctl_role_add;

/* Runs `role delete`: deletes a role. */
data_command_fn ctl_role_delete;

/* Runs `role get`: prints a role's permissions. */
data_command_fn ctl_role_get;

/* Runs `role list`: prints the names of all roles. */
data_command_fn ctl_role_list;

/* Runs `role grant-permission`: adds a permission to a role. */
data_command_fn ctl_role_grant_permission;

/* Runs `role revoke-permission`: removes a permission from a role. */
data_command_fn ctl_role_revoke_permission;

#endif
