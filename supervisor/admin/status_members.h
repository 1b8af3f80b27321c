/*
 * Renders the table of members for the status commands (supervisor/admin/status.h).
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_STATUS_MEMBERS_H
#define METASTORE_SUPERVISOR_ADMIN_STATUS_MEMBERS_H

#include <stdio.h>

#include "supervisor/admin/status.h"

/* Returns "voter" or "learner". */
const char *status_members_role(const struct v3_member_status *member);

/* Writes the table of members. */
void status_members_text(const struct v3_cluster_status_response *cluster, FILE *out);

#endif
