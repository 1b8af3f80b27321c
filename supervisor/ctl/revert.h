/*
 * The commands `metastorectl undo`, `revert` and `undelete`.
 */
#ifndef METASTORE_SUPERVISOR_CTL_REVERT_H
#define METASTORE_SUPERVISOR_CTL_REVERT_H

#include "supervisor/ctl/keys/command_context.h"

/* Runs `undo`: takes back the changes of one revision. */
data_command_fn ctl_undo;

/* Runs `revert`: returns the keys with a prefix to their state at a revision or a time. */
data_command_fn ctl_revert;

/* Runs `undelete`: like `revert`, for the keys that match a pattern and have been deleted. */
data_command_fn ctl_undelete;

/* Runs `tenant restore`: `revert` for the prefix of a tenant. */
data_command_fn ctl_tenant_restore;

#endif
