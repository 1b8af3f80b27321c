/*
 * Handlers of the commands for keys and leases. supervisor/ctl/table.c defines their syntax and
 * help.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_KEYS_COMMANDS_H

#include "supervisor/ctl/keys/command_context.h"

/* Runs `get`: prints the value of a key. */
data_command_fn ctl_get;

/* Runs `list`: prints or counts the keys with a prefix. */
data_command_fn ctl_list;

/* Runs `put`: writes a key. */
data_command_fn ctl_put;

/* Runs `del`: deletes a key, or all keys with a prefix. */
data_command_fn ctl_del;

/* Runs `txn`: executes the transaction on standard input. */
data_command_fn ctl_txn;

/* Runs `watch`: prints each change, or runs a program for each change. */
data_command_fn ctl_watch;

/* Runs `history`: prints the versions of a key that have not been compacted. */
data_command_fn ctl_history;

/* Runs `deleted`: prints the keys with a prefix whose last change is a deletion. */
data_command_fn ctl_deleted;

/* Runs `lease grant`: creates a lease and prints its id. */
data_command_fn ctl_lease_grant;

/* Runs `lease keep-alive`: renews a lease once or until interrupted. */
data_command_fn ctl_lease_keep_alive;

/* Runs `lease show`: prints a lease's remaining time and its keys. */
data_command_fn ctl_lease_show;

/* Runs `lease list`: prints all leases. */
data_command_fn ctl_lease_list;

/* Runs `lease revoke`: revokes a lease, which deletes its keys. */
data_command_fn ctl_lease_revoke;

/* Runs `lock`: holds a distributed lock, optionally while a program runs. */
data_command_fn ctl_lock;

/* Runs `elect`: campaigns in an election, or prints the leader's value. */
data_command_fn ctl_elect;

#endif
