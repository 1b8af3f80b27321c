/*
 * Handlers of the tenant commands. supervisor/ctl/table.c defines their syntax and help.
 */
#ifndef METASTORE_SUPERVISOR_CTL_TENANTS_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_TENANTS_COMMANDS_H

#include "supervisor/ctl/keys/command_context.h"

/* Runs `tenant add`: creates a tenant. */
data_command_fn ctl_tenant_add;

/* Runs `tenant ensure`: creates a tenant, or changes it if it exists. */
data_command_fn ctl_tenant_ensure;

/* Runs `tenant set`: changes a tenant's quotas, or gives it another user. */
data_command_fn ctl_tenant_set;

/* Runs `tenant defaults`: changes and prints the settings for new tenants. */
data_command_fn ctl_tenant_defaults;

/* Runs `tenant suspend`: makes the cluster reject the requests of a tenant's users. */
data_command_fn ctl_tenant_suspend;

/* Runs `tenant resume`: undoes `tenant suspend`. */
data_command_fn ctl_tenant_resume;

/* Runs `tenant remove`: deletes a tenant's role. */
data_command_fn ctl_tenant_remove;

/* Runs `tenant list`: prints the sizes, the quotas and the load of tenants. */
data_command_fn ctl_tenant_list;

/* Runs `tenant export`: prints a tenant in the format of file.h. */
data_command_fn ctl_tenant_export;

/* Runs `tenant import`: creates a tenant from an export. */
data_command_fn ctl_tenant_import;

#endif
