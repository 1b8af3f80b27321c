/*
 * The files that a sandboxed worker may open, enforced by Landlock. The list belongs to the whole
 * process, and only the main thread may call these functions.
 *
 * Landlock grants access to the file or directory that a path names when the process enters the
 * sandbox. If that file is replaced later, only a new process can open the replacement.
 */
#ifndef METASTORE_COMMON_SANDBOX_PATHS_H
#define METASTORE_COMMON_SANDBOX_PATHS_H

#include "common/base/err.h"

/*
 * What a worker may do with a file, or with everything below a directory. The MS_SANDBOX_ENGINE_*
 * values grant nothing if the path is a symbolic link, because a compromised storaged could have
 * created the link.
 */
enum ms_sandbox_access {
    MS_SANDBOX_READ,         /* read files */
    MS_SANDBOX_DATA,         /* read, write, create, move and remove files and directories */
    MS_SANDBOX_ENGINE_READ,  /* read files in a memory engine directory */
    MS_SANDBOX_ENGINE_LOCKS, /* read and write the memory engine's existing lock files */
    MS_SANDBOX_ENGINE_WRITE, /* like MS_SANDBOX_DATA, and also create symbolic links */
};

/* Returns true if the kernel provides a version of Landlock that the sandbox can use. */
bool ms_sandbox_has_landlock(void);

/*
 * Adds a copy of `path` to the list. Call this function before the process enters the sandbox. A
 * path that does not exist at that time grants nothing.
 */
void ms_sandbox_allow(const char *path, enum ms_sandbox_access access);

/*
 * Denies access to all files that are not in the list. Does nothing if the kernel has no Landlock.
 * Returns MS_EIO on failure. ms_sandbox_enter() calls this function.
 */
int ms_sandbox_restrict_paths(struct ms_err *err);

/*
 * Exits with MS_EXIT_SANDBOX if a path in the list was created or replaced after the process
 * entered the sandbox. The supervisor then starts a new process, which can open the path.
 */
void ms_sandbox_exit_if_outdated(void);

#endif
