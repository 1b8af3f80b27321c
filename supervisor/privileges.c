#include "supervisor/privileges.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/decimal.h"
#include "common/file.h"
#include "common/log.h"
#include "common/sandbox/paths.h"
#include "common/sandbox/sandbox.h"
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
 * Looks up USER[:GROUP], and gives the process the user's supplementary groups. USER may be a
 * numeric id without an account, as is common in containers. In that case, the group id defaults to
 * the user id.
 */
static int adopt_groups(const char *option, struct privileges_user *user, struct ms_err *err)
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
    if (user->must_switch &&
        (account != NULL ? initgroups(account->pw_name, user->gid) : setgroups(0, NULL)) != 0) {
        return ms_err_set(err, MS_EPERM, errno, "only root can switch to --user %s", option);
    }
    return MS_OK;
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
    int rc = MS_OK;

    (void)snprintf(path, sizeof(path), "%s", node_dir);
    for (const char *name = strtok_r(path, "/", &rest); name != NULL && rc == MS_OK;
         name = strtok_r(NULL, "/", &rest)) {
        const int parent_fd = fd;

        fd = enter_dir(parent_fd, name, user);
        if (fd < 0) {
            rc = ms_err_set(err, MS_EIO, errno, "cannot create data dir %s", node_dir);
        }
        ms_file_close(parent_fd);
    }
    ms_file_close(fd);
    return rc;
}

static int open_datadir(const struct ms_config *config, struct datadir *out, struct ms_err *err)
{
    int rc = wal_dir_check_new(config, err);

    if (rc == MS_OK) {
        rc = datadir_open(config, out, err);
    }
    if (rc == MS_OK) {
        members_file_repair(config->node_dir);
    }
    return rc == MS_OK ? wal_dir_link(out, config, err) : rc;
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

int privileges_open_datadir(const struct ms_config *config, struct privileges_user *user,
                            struct datadir *out, struct ms_err *err)
{
    int rc = config->user[0] == '\0' ? MS_OK : adopt_groups(config->user, user, err);

    /*
     * Fail before creating any files if the sandboxed workers cannot use the data directory.
     * Otherwise a failed start as root would leave files owned by root, and a retry with --user
     * would fail too.
     */
    if (rc == MS_OK && !user->must_switch && config->sandbox == MS_SANDBOX_ON) {
        rc = ms_sandbox_check_dir(config->node_dir, err);
    }
    if (rc != MS_OK || !user->must_switch) {
        return rc == MS_OK ? open_datadir(config, out, err) : rc;
    }
    /* A change of user clears the parent-death signal, so privileges_drop() sets it again. */
    (void)prctl(PR_GET_PDEATHSIG, &user->parent_death_signal);
    rc = create_dirs(config->node_dir, user, err);
    if (rc == MS_OK) {
        rc = create_dirs(config->wal_dir, user, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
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
        return ms_err_set(err, MS_EPERM, errno, "cannot switch to --user %s", config->user);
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
