/*
 * Parses the admin commands `snapshot` and `backup`, which storaged executes, and formats their
 * responses.
 *
 * With `backup FILE`, the node writes FILE itself. The path must be absolute, because the node and
 * the client have different working directories.
 *
 * metastorectl sends `backup --descriptor` instead. The node attaches a file descriptor for the
 * backup to the first byte of the response (SCM_RIGHTS). metastorectl then writes the file with the
 * permissions of the user who runs it.
 *
 * With --local, the node does not contact the leader.
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_BACKUP_H
#define METASTORE_SUPERVISOR_ADMIN_BACKUP_H

#include <stddef.h>

#include "common/err.h"
#include "common/ipc/control.h"
#include "supervisor/admin/request.h"

/*
 * Parses the arguments of the `backup` command into *request. If the arguments are invalid, returns
 * MS_EINVAL with a message for the client.
 */
int admin_backup_parse(const char *const *arguments, size_t count, struct admin_request *request,
                       struct ms_err *err);

/*
 * Formats the response for a completed snapshot or backup. The caller frees the result. Returns
 * NULL if out of memory.
 */
char *admin_backup_response(const struct admin_request *request,
                            const struct ms_control_snapshot_taken *taken);

#endif
