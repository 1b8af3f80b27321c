/*
 * Identifies this build. Only this module depends on the commit, so a new commit recompiles nothing
 * else.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_BUILD_INFO_H
#define METASTORE_SUPERVISOR_CTL_CLI_BUILD_INFO_H

/* Returns the abbreviated commit that this program was built from, or "unknown". */
const char *build_info_commit(void);

/* Prints the output of --version for the named program. */
void build_info_print(const char *program);

#endif
