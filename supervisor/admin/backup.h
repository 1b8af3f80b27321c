/*
 * admin_backup: the commands that storaged carries out, snapshot and backup. Words become a request
 * here, and the outcome becomes text.
 *
 * With `backup FILE` the node itself writes FILE. The path must be absolute, since the node's
 * working directory is not the client's. metastorectl says `backup --descriptor` and writes the
 * file itself, also where only its user may write: it gets a descriptor of the backup with the
 * answer's first byte (SCM_RIGHTS). With --local no leader is asked.
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_BACKUP_H
#define METASTORE_SUPERVISOR_ADMIN_BACKUP_H

#include <stddef.h>

#include "common/err.h"
#include "common/ipc/control.h"
#include "supervisor/admin/request.h"

/* Puts the arguments of backup into the request. MS_EINVAL, with text for the client. */
int admin_backup_parse(const char *const *arguments, size_t count, struct admin_request *request,
                       struct ms_err *err);

/* The answer to the client when the snapshot is taken, or the file written. Heap memory; NULL when
 * there is none. */
char *admin_backup_response(const struct admin_request *request,
                          const struct ms_control_snapshot_taken *taken);

#endif
