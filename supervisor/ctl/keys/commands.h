/*
 * commands: those for keys and leases. What each does is in the table of supervisor/ctl/.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_KEYS_COMMANDS_H

#include "supervisor/ctl/keys/task.h"

task_fn ctl_get;
task_fn ctl_list;
task_fn ctl_put;
task_fn ctl_del;
task_fn ctl_txn;
task_fn ctl_watch;
task_fn ctl_history;
task_fn ctl_lease_grant;
task_fn ctl_lease_keep_alive;
task_fn ctl_lease_show;
task_fn ctl_lease_list;
task_fn ctl_lease_revoke;
task_fn ctl_lock;
task_fn ctl_elect;

#endif
