/*
 * commands: those for keys and leases. What each does is in the table of supervisor/ctl/.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_KEYS_COMMANDS_H

#include "supervisor/ctl/keys/command_context.h"

data_command_fn ctl_get;
data_command_fn ctl_list;
data_command_fn ctl_put;
data_command_fn ctl_del;
data_command_fn ctl_txn;
data_command_fn ctl_watch;
data_command_fn ctl_history;
data_command_fn ctl_lease_grant;
data_command_fn ctl_lease_keep_alive;
data_command_fn ctl_lease_show;
data_command_fn ctl_lease_list;
data_command_fn ctl_lease_revoke;
data_command_fn ctl_lock;
data_command_fn ctl_elect;

#endif
