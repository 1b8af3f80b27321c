/*
 * Finds the default node, which is used when no endpoint or socket is given. A node that runs in
 * the working directory with default settings takes precedence over the node installed as a system
 * service. If neither has an admin socket, a socket is looked for in other common data directories,
 * such as /var/lib/etcd. The last resort is a running node that was started as etcd (etcd_node.h).
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_LOCAL_H
#define METASTORE_SUPERVISOR_CTL_CLI_LOCAL_H

#include "common/base/err.h"
#include "supervisor/ctl/cli/arguments.h"

#define LOCAL_ENDPOINTS_BYTES 512
#define LOCAL_SOCKET_BYTES    4096

/*
 * Returns the admin socket path given by --socket or the environment, or else the default node's
 * socket path. --socket may also name a data directory. The result may point to `buffer`.
 */
const char *local_socket(const struct arguments *arguments, char buffer[static LOCAL_SOCKET_BYTES]);

/*
 * For a command that can use both the admin socket and the client API, sets *out to true if it must
 * use the client API. An option on the command line takes precedence over the environment. In the
 * environment, the socket takes precedence over the endpoints. Returns MS_EUSAGE if the command
 * line has options for both.
 */
int local_uses_endpoints(const struct arguments *arguments, bool *out, struct ms_err *err);

/*
 * Writes the API URLs of the default node to dst. Returns MS_EIO if the service's configuration
 * cannot be loaded.
 */
int local_endpoints(char dst[static LOCAL_ENDPOINTS_BYTES], struct ms_err *err);

#endif
