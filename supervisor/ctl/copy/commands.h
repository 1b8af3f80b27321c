/*
 * Handlers of the bulk copy commands. supervisor/ctl/table.c defines their syntax and help.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_COPY_COMMANDS_H

#include "supervisor/ctl/keys/command_context.h"

/* Runs `export`: prints all keys with a prefix as JSON lines. */
data_command_fn ctl_export;

/* Runs `import`: loads an export, or calls ctl_migrate() if --from is given. */
data_command_fn ctl_import;

/* Runs `import --from`: follows a running store, verifies the copy, and promotes it. */
data_command_fn ctl_migrate;

/* Runs `mirror --from`: keeps a standby equal to a running store. */
data_command_fn ctl_mirror;

/* Runs `mirror takeover`: fences the source, and continues its history in the standby. */
data_command_fn ctl_mirror_takeover;

/* Runs `mirror promote`: makes a standby writable. */
data_command_fn ctl_mirror_promote;

/* Runs `mirror demote`: makes a cluster a standby that only the source in --from may overwrite. */
data_command_fn ctl_mirror_demote;

#endif
