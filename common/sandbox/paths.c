#include "common/sandbox/paths.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/landlock.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/exit_codes.h"
#include "common/base/log.h"

#define PATHS_MAX 16

/* Version 1 of Landlock forbids moving a file to another directory, which storaged needs to do. */
#define VERSION_MIN           2
#define VERSION_WITH_TRUNCATE 3

/* Older kernel headers lack these rights. */
#ifndef LANDLOCK_ACCESS_FS_REFER
#define LANDLOCK_ACCESS_FS_REFER (UINT64_C(1) << 13)
#endif
#ifndef LANDLOCK_ACCESS_FS_TRUNCATE
#define LANDLOCK_ACCESS_FS_TRUNCATE (UINT64_C(1) << 14)
#endif

#define RIGHTS_OF_VERSION_MIN ((LANDLOCK_ACCESS_FS_REFER << 1) - 1)
#define DATA_RIGHTS                                                                               \
    (LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_TRUNCATE | \
     LANDLOCK_ACCESS_FS_READ_DIR | LANDLOCK_ACCESS_FS_MAKE_REG | LANDLOCK_ACCESS_FS_MAKE_DIR |    \
     LANDLOCK_ACCESS_FS_REMOVE_FILE | LANDLOCK_ACCESS_FS_REMOVE_DIR | LANDLOCK_ACCESS_FS_REFER)

static const struct {
    uint64_t rights;
    int open_flags;
} accesses[] = {
    [MS_SANDBOX_READ] = {LANDLOCK_ACCESS_FS_READ_FILE, 0},
    [MS_SANDBOX_DATA] = {DATA_RIGHTS, O_DIRECTORY},
    [MS_SANDBOX_ENGINE_READ] = {LANDLOCK_ACCESS_FS_READ_FILE, O_DIRECTORY | O_NOFOLLOW},
    [MS_SANDBOX_ENGINE_LOCKS] = {LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_WRITE_FILE,
                                 O_DIRECTORY | O_NOFOLLOW},
    [MS_SANDBOX_ENGINE_WRITE] = {DATA_RIGHTS | LANDLOCK_ACCESS_FS_MAKE_SYM,
                                 O_DIRECTORY | O_NOFOLLOW},
};

struct allowed_path {
    char path[PATH_MAX];
    enum ms_sandbox_access access;
    /* The file to which access was granted. Both fields are 0 if the path did not exist. */
    dev_t device;
    ino_t inode;
};

static struct {
    bool is_enforced;
    size_t count;
    struct allowed_path paths[PATHS_MAX];
} allowed;

static long landlock_version(void)
{
    return syscall(SYS_landlock_create_ruleset, NULL, 0L, (long)LANDLOCK_CREATE_RULESET_VERSION);
}

bool ms_sandbox_has_landlock(void)
{
    return landlock_version() >= VERSION_MIN;
}

void ms_sandbox_allow(const char *path, enum ms_sandbox_access access)
{
    struct allowed_path *entry;

    assert(!allowed.is_enforced);
    assert(allowed.count < PATHS_MAX);
    entry = &allowed.paths[allowed.count++];
    (void)snprintf(entry->path, sizeof(entry->path), "%s", path);
    entry->access = access;
}

static int open_path(const struct allowed_path *entry)
{
    return open(entry->path, O_PATH | O_CLOEXEC | accesses[entry->access].open_flags);
}

static int add_rule(int ruleset_fd, struct allowed_path *entry, uint64_t known_rights,
                    struct ms_err *err)
{
    const struct landlock_path_beneath_attr rule = {
        .allowed_access = accesses[entry->access].rights & known_rights,
        .parent_fd = open_path(entry),
    };
    struct stat st;
    int rc = MS_OK;

    if (rule.parent_fd < 0) {
        /* Skip a path that cannot be opened. If the worker needs it, it reports the error later. */
        return MS_OK;
    }
    if (fstat(rule.parent_fd, &st) != 0 ||
        syscall(SYS_landlock_add_rule, ruleset_fd, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot add a Landlock rule for %.512s", entry->path);
    } else {
        entry->device = st.st_dev;
        entry->inode = st.st_ino;
    }
    (void)close(rule.parent_fd);
    return rc;
}

int ms_sandbox_restrict_paths(struct ms_err *err)
{
    const long version = landlock_version();
    struct landlock_ruleset_attr ruleset = {.handled_access_fs = RIGHTS_OF_VERSION_MIN};
    int rc = MS_OK;
    int fd;

    if (version < VERSION_MIN) {
        return MS_OK;
    }
    if (version >= VERSION_WITH_TRUNCATE) {
        ruleset.handled_access_fs |= LANDLOCK_ACCESS_FS_TRUNCATE;
    }
    fd = (int)syscall(SYS_landlock_create_ruleset, &ruleset, sizeof(ruleset), 0);
    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create a Landlock ruleset");
    }
    for (size_t i = 0; i < allowed.count; i++) {
        MS_TRY_GOTO(out, add_rule(fd, &allowed.paths[i], ruleset.handled_access_fs, err));
    }
    if (syscall(SYS_landlock_restrict_self, fd, 0) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot enforce the Landlock ruleset");
    }

out:
    (void)close(fd);
    allowed.is_enforced = rc == MS_OK;
    return rc;
}

/*
 * Returns true if the path now names a different file than when access was granted. Comparing inode
 * numbers is reliable, because Landlock holds a reference to the original file, so its number
 * cannot be reused.
 */
static bool is_replaced(const struct allowed_path *entry)
{
    const int fd = open_path(entry);
    struct stat st;
    bool differs;

    if (fd < 0) {
        return false;
    }
    differs = fstat(fd, &st) == 0 && (st.st_dev != entry->device || st.st_ino != entry->inode);
    (void)close(fd);
    return differs;
}

void ms_sandbox_exit_if_outdated(void)
{
    for (size_t i = 0; allowed.is_enforced && i < allowed.count; i++) {
        if (is_replaced(&allowed.paths[i])) {
            ms_log(MS_LOG_INFO,
                   "restarting the worker, because its sandbox does not allow access to a "
                   "file that was created or replaced after the worker started",
                   MS_F_STR("path", allowed.paths[i].path));
            _exit(MS_EXIT_SANDBOX);
        }
    }
}
