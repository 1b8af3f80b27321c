/*
 * The sandbox of a worker process. It limits what an attacker can do after taking over the worker.
 *
 * A sandboxed process has no capabilities and cannot gain privileges. It writes no core dump, and
 * only a privileged process can inspect it. Landlock limits its files (paths.h), and a seccomp
 * filter limits its system calls (syscalls.h). SECURITY.md describes the resulting guarantees.
 *
 * A build with sanitizers only drops its privileges, because the sanitizers need ptrace, /proc and
 * files for their reports.
 */
#ifndef METASTORE_COMMON_SANDBOX_SANDBOX_H
#define METASTORE_COMMON_SANDBOX_SANDBOX_H

#include "common/base/err.h"
#include "common/node/roles.h"

/*
 * Confines the calling process for the rest of its life. The process must have only one thread, and
 * must have listed its files with ms_sandbox_allow().
 *
 * See ms_syscalls_restrict() for has_unix_peers and *out_listener. A kernel without Landlock is not
 * an error. After MS_EIO the process is only partly confined, and must exit.
 */
int ms_sandbox_enter(enum ms_role role, bool has_unix_peers, int *out_listener, struct ms_err *err);

/* Makes ms_sandbox_enter() keep CAP_DAC_OVERRIDE, if the process has it. Landlock still applies. */
void ms_sandbox_keep_file_access(void);

/* Returns true if the caller's access to a path, with the mode of access(2), depends on
 * CAP_DAC_OVERRIDE. */
bool ms_sandbox_needs_capability(const char *path, int mode);

/*
 * Makes root keep its capabilities when it changes its user ids. Returns false, and changes
 * nothing, if the process lacks a capability that the switch needs.
 */
bool ms_sandbox_prepare_user_switch(void);

/*
 * Drops all capabilities after such a switch, except CAP_DAC_OVERRIDE, which child processes
 * inherit. Returns MS_EIO on failure.
 */
int ms_sandbox_finish_user_switch(struct ms_err *err);

/*
 * Disables core dumps of the calling process, and keeps unprivileged processes from reading its
 * memory and descriptors. Returns MS_EIO on failure.
 */
int ms_sandbox_hide_memory(struct ms_err *err);

#endif
