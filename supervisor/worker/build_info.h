/*
 * Identifies this build. Only this module uses the Git commit hash, so a new Git commit causes no
 * other file to be recompiled.
 */
#ifndef METASTORE_SUPERVISOR_WORKER_BUILD_INFO_H
#define METASTORE_SUPERVISOR_WORKER_BUILD_INFO_H

/* Returns the abbreviated hash of the Git commit that this program was built from, or "unknown". */
const char *build_info_commit(void);

/* Prints the output of --version for the named program. */
void build_info_print(const char *program);

#endif
