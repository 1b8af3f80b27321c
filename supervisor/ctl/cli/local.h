/*
 * local: the node that is meant when none is named. That is the one which runs on its defaults in
 * the working directory, else the installed service.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_LOCAL_H
#define METASTORE_SUPERVISOR_CTL_CLI_LOCAL_H

#include "common/err.h"
#include "supervisor/ctl/cli/arguments.h"

#define LOCAL_ENDPOINTS_BYTES 512

/* The admin socket that the arguments name, else that node's. */
const char *local_socket(const struct arguments *arguments);

/* The URLs of that node's API. MS_EIO: the service's configuration cannot be used. */
int local_endpoints(char dst[static LOCAL_ENDPOINTS_BYTES], struct ms_err *err);

#endif
