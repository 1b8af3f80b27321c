/*
 * The command `metastorectl clients`.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENTS_H
#define METASTORE_SUPERVISOR_CTL_CLIENTS_H

#include "supervisor/ctl/keys/command_context.h"

/* Lists the clients that have connected to any member with a certificate, by their CA. */
data_command_fn ctl_clients;

#endif
