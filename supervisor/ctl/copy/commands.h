/*
 * commands: those that move many keys. What each does is in the table of supervisor/ctl/.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_COPY_COMMANDS_H

#include "supervisor/ctl/keys/command_context.h"

data_command_fn ctl_export;
data_command_fn ctl_import;

/* import --from. */
data_command_fn ctl_mirror;

#endif
