/*
 * Creates the link that makes a node wait for authentication. See MS_NODE_PASSWORD_LINK.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_PASSWORD_LINK_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_PASSWORD_LINK_H

#include "common/base/err.h"

/*
 * Durably links node_dir to password_file, an absolute path. Creates node_dir if it is missing, but
 * not its parent. An existing link is replaced atomically, because a node that starts without one
 * serves every client. Returns MS_EUSAGE if node_dir is too long, MS_EEXIST if it holds etcd's
 * data, and MS_EIO on failure.
 */
int password_link_create(const char *node_dir, const char *password_file, struct ms_err *err);

#endif
