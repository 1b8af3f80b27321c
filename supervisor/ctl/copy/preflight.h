/*
 * Finds the settings and the data of an etcd that its v3 API does not show, and that metastore
 * lacks.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_PREFLIGHT_H
#define METASTORE_SUPERVISOR_CTL_COPY_PREFLIGHT_H

#include "supervisor/ctl/copy/members.h"

/*
 * Checks the command line of each member that was reached against the options of `target`, and
 * looks for v2 keys. Whatever cannot be checked is a finding too. Reports nothing for a member that
 * is a metastore node.
 */
void copy_preflight_inspect(const struct client *source, const struct copy_members *members,
                            struct client *target, struct copy_findings *findings);

#endif
