#include "supervisor/start/privileges.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <grp.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/decimal.h"
#include "common/base/log.h"
#include "common/node/files.h"
#include "common/os/file.h"
#include "common/sandbox/paths.h"
#include "common/sandbox/sandbox.h"
#include "supervisor/datadir/directories.h"
#include "supervisor/datadir/members_file.h"
#include "supervisor/datadir/wal_dir.h"

#define DIR_MODE 0700

/* Parses a numeric user or group id. UINT32_MAX is rejected, because it means "do not change". */
static bool parse_id(const char *text, uint32_t *out)
{
    uint64_t id = 0;

    if (!ms_decimal_parse(text, strlen(text), &id) || id >= UINT32_MAX) {
        return false;
    }
    *out = (uint32_t)id;
    return true;
}

static int find_group(const char *name, gid_t *out, struct ms_err *err)
{
    const struct group *group = getgrnam(name);

    if (group != NULL) {
        *out = group->gr_gid;
    } else if (!parse_id(name, out)) {
        return ms_err_set(err, MS_EINVAL, 0, "--user: group \"%s\" does not exist", name);
    }
    return MS_OK;
}

/*
 * Looks up USER[:GROUP]. USER may be a numeric id without an account, as is common in containers.
 * In that case, *out is NULL, and the group id defaults to the user id.
 */
static int find_user(const char *option, struct privileges_user *user, const struct passwd **out,
                     struct ms_err *err)
{
    char text[MS_CONFIG_ADDR_BYTES];
    char *group = text;
    const struct passwd *account;
    const char *name;

    (void)snprintf(text, sizeof(text), "%s", option);
    name = strsep(&group, ":");
    account = getpwnam(name);
    if (account == NULL) {
        if (!parse_id(name, &user->uid)) {
            return ms_err_set(err, MS_EINVAL, 0, "--user: user \"%s\" does not exist", name);
        }
        account = getpwuid(user->uid);
    }
    user->uid = account != NULL ? account->pw_uid : user->uid;
    user->gid = account != NULL ? account->pw_gid : user->uid;
    if (group != NULL && find_group(group, &user->gid, err) != MS_OK) {
        return MS_EINVAL;
    }
    user->must_switch = user->uid != geteuid() || (group != NULL && user->gid != getegid());
    *out = account;
    return MS_OK;
}

int privileges_check_user(const char *option, struct ms_err *err)
{
    const struct passwd *account;

    return find_user(option, &(struct privileges_user){0}, &account, err);
}

/* Looks up USER[:GROUP], and gives the process the user's supplementary groups. */
static int adopt_groups(const char *option, struct privileges_user *user, struct ms_err *err)
{
    const struct passwd *account = NULL;

    MS_TRY(find_user(option, user, &account, err));
    if (user->must_switch &&
        (account != NULL ? initgroups(account->pw_name, user->gid) : setgroups(0, NULL)) != 0) {
        return ms_err_set(err, MS_EPERM, errno, "only root can switch to --user %s", option);
    }
    return MS_OK;
}

/*
 * If root can use the data directory only through its capabilities, selects the user that ran the
 * node last, or else the owner of the directory or of its nearest existing parent.
 */
static int adopt_owner(const char *node_dir, struct privileges_user *user, struct ms_err *err)
{
    char buffer[PATH_MAX];
    char ids[32];
    char *path = buffer;
    struct stat st = {0};

    (void)snprintf(buffer, sizeof(buffer), "%s/lock", node_dir);
    while (stat(path, &st) != 0 && strcmp(path, "/") != 0) {
        path = dirname(path);
    }
    if (geteuid() != 0 || st.st_uid == 0 || !ms_sandbox_needs_capability(path, R_OK | W_OK) ||
        !ms_sandbox_prepare_user_switch()) {
        return MS_OK;
    }
    ms_log(MS_LOG_INFO, "running as the owner of the data directory", MS_F_U64("uid", st.st_uid),
           MS_F_U64("gid", st.st_gid));
    user->keeps_file_access = true;
    (void)snprintf(ids, sizeof(ids), "%u:%u", st.st_uid, st.st_gid);
    return adopt_groups(ids, user, err);
}

static int visit_file(const char *path, const struct stat *st, int type, struct FTW *walk)
{
    const char *name = path + walk->base;

    (void)st;
    /* No worker opens these. */
    if (strcmp(name, "lost+found") == 0 || strcmp(name, MS_NODE_PASSWORD_LINK) == 0 ||
        strcmp(name, MS_NODE_PASSWORD_LINK_NEW) == 0) {
        return FTW_SKIP_SUBTREE;
    }
    if (!ms_sandbox_needs_capability(path, type == FTW_D ? R_OK | W_OK | X_OK : R_OK)) {
        return FTW_CONTINUE;
    }
    ms_log(MS_LOG_WARN,
           "apid and storaged keep CAP_DAC_OVERRIDE; to avoid that, give all of the "
           "node's files to one user who can enter their parents",
           MS_F_STR("path", path));
    return FTW_STOP;
}

/* Returns true if the workers cannot do without root's access. Follows the link to --wal-dir. */
static bool must_override_permissions(const struct ms_config *config)
{
    return config->sandbox == MS_SANDBOX_ON && geteuid() == 0 && config->user[0] == '\0' &&
           (nftw(config->node_dir, visit_file, 16, FTW_ACTIONRETVAL) == FTW_STOP ||
            (config->storage == MS_STORAGE_MEMORY &&
             ms_sandbox_needs_capability(config->memory_dir, X_OK)));
}

/*
 * Opens the directory `name` in parent_fd, and creates it for the user if it is missing. Returns
 * the descriptor, or -1 with errno set.
 */
static int enter_dir(int parent_fd, const char *name, const struct privileges_user *user)
{
    int fd;

    if (mkdirat(parent_fd, name, DIR_MODE) != 0) {
        return errno == EEXIST ? openat(parent_fd, name, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
    }
    /*
     * Use O_NOFOLLOW, because `user` may own the parent directory. That user could replace the new
     * directory with a symbolic link, and so make fchown() hand over the link's target.
     */
    fd = openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0 && fchown(fd, user->uid, user->gid) != 0) {
        const int saved = errno;

        (void)close(fd);
        errno = saved;
        return -1;
    }
    return fd;
}

static int create_dirs(const char *node_dir, const struct privileges_user *user, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    char *rest = NULL;
    int fd = open("/", O_PATH | O_CLOEXEC);

    (void)snprintf(path, sizeof(path), "%s", node_dir);
    for (const char *name = strtok_r(path, "/", &rest); name != NULL;
         name = strtok_r(NULL, "/", &rest)) {
        const int parent_fd = fd;
        int rc;

        fd = enter_dir(parent_fd, name, user);
        rc =
            fd >= 0 ? MS_OK : ms_err_set(err, MS_EIO, errno, "cannot create data dir %s", node_dir);
        ms_file_close(parent_fd);
        MS_TRY(rc);
    }
    ms_file_close(fd);
    return MS_OK;
}

static int open_datadir(struct ms_config *config, struct datadir *out, struct ms_err *err)
{
    if (config->wal_dir[0] != '\0') {
        MS_TRY(directories_create(config->node_dir, err)); /* The check compares its real path. */
    }
    MS_TRY(wal_dir_check(config, err));
    MS_TRY(datadir_open(config, out, err));
    members_file_repair(config->node_dir);
    MS_TRY(wal_dir_link(out, config, err));
    config->overrides_permissions = must_override_permissions(config);
    return MS_OK;
}

void privileges_use_files_as(const struct privileges_user *user)
{
    if (user->must_switch) {
        /* These calls cannot report an error. If they fail, privileges_drop() fails as well. */
        (void)setfsgid(user->gid);
        (void)setfsuid(user->uid);
    }
}

void privileges_use_files_as_self(void)
{
    (void)setfsuid(geteuid());
    (void)setfsgid(getegid());
}

int privileges_open_datadir(struct ms_config *config, struct privileges_user *user,
                            struct datadir *out, struct ms_err *err)
{
    int rc;

    MS_TRY(config->user[0] == '\0' ? adopt_owner(config->node_dir, user, err)
                                   : adopt_groups(config->user, user, err));
    if (!user->must_switch) {
        return open_datadir(config, out, err);
    }
    /* A change of user clears the parent-death signal, so privileges_drop() sets it again. */
    (void)prctl(PR_GET_PDEATHSIG, &user->parent_death_signal);
    MS_TRY(create_dirs(config->node_dir, user, err));
    MS_TRY(create_dirs(config->wal_dir, user, err));
    privileges_use_files_as(user);
    if (faccessat(AT_FDCWD, config->node_dir, R_OK | W_OK | X_OK, AT_EACCESS) != 0 &&
        errno == EACCES) {
        rc = ms_err_set(err, MS_EPERM, errno,
                        "--user %s must own data dir %s and be able to enter its parents",
                        config->user, config->node_dir);
    } else {
        rc = open_datadir(config, out, err);
    }
    privileges_use_files_as_self();
    return rc;
}

int privileges_drop(const struct ms_config *config, const struct privileges_user *user,
                    struct ms_err *err)
{
    if (user->must_switch &&
        (setresgid(user->gid, user->gid, user->gid) != 0 ||
         setresuid(user->uid, user->uid, user->uid) != 0 ||
         prctl(PR_SET_PDEATHSIG, (unsigned long)user->parent_death_signal) != 0)) {
        return ms_err_set(err, MS_EPERM, errno, "cannot switch to user %u", user->uid);
    }
    if (user->keeps_file_access && ms_sandbox_finish_user_switch(err) != MS_OK) {
        return MS_EIO;
    }
    if (config->sandbox == MS_SANDBOX_OFF) {
        ms_log_plain(MS_LOG_WARN, "the workers are not sandboxed, because --sandbox is off");
        return MS_OK;
    }
    if (!ms_sandbox_has_landlock()) {
        ms_log_plain(MS_LOG_WARN, "Landlock is not available, so the sandbox cannot restrict which "
                                  "files the workers open; use Linux 5.19 or later with Landlock "
                                  "enabled");
    }
    return ms_sandbox_hide_memory(err);
}

void privileges_raise_descriptor_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == limit.rlim_max) {
        return;
    }
    limit.rlim_cur = limit.rlim_max;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0) {
        ms_log(MS_LOG_WARN, "failed to raise the open file limit",
               MS_F_STR("error", strerror(errno)));
    }
}
