#include "common/sandbox/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <openssl/crypto.h>
#include <stdbool.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "common/sandbox/paths.h"
#include "common/sandbox/syscalls.h"

#ifdef MS_SANITIZED
#define IS_SANITIZED true
#else
#define IS_SANITIZED false
#endif

/* Makes the libraries read the configuration files that they would otherwise read on first use. */
static int load_library_settings(struct ms_err *err)
{
    tzset();
    if (OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CONFIG, NULL) != 1) {
        return ms_err_set(err, MS_EIO, 0, "cannot load the configuration file of OpenSSL");
    }
    return MS_OK;
}

static int drop_privileges(struct ms_err *err)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {{0}};
    struct __user_cap_data_struct held[_LINUX_CAPABILITY_U32S_3];
    unsigned long capability = 0;

    /*
     * Drop every capability from the bounding set. If the process may not change that set, prctl()
     * fails and nothing is dropped. That is harmless, because no_new_privs (set below) also keeps
     * the process from gaining capabilities.
     */
    while (prctl(PR_CAPBSET_DROP, capability, 0L, 0L, 0L) == 0) {
        capability++;
    }
    /*
     * Clear all capabilities. Clearing the permitted set also clears the ambient set. Skip capset()
     * if the process has no capabilities, because the systemd unit forbids that call.
     */
    if ((syscall(SYS_capget, &header, held) != 0 || memcmp(held, none, sizeof(none)) != 0) &&
        syscall(SYS_capset, &header, none) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot drop capabilities");
    }
    if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot set no_new_privs");
    }
    return MS_OK;
}

int ms_sandbox_check_dir(const char *path, struct ms_err *err)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct held[_LINUX_CAPABILITY_U32S_3] = {{0}};
    struct __user_cap_data_struct lowered[_LINUX_CAPABILITY_U32S_3];
    bool is_denied;

    /* The capabilities that override file permissions are all in held[0], so ignore held[1]. */
    if (syscall(SYS_capget, &header, held) != 0 || held[0].effective == 0) {
        return MS_OK;
    }
    memcpy(lowered, held, sizeof(lowered));
    lowered[0].effective = 0;
    if (syscall(SYS_capset, &header, lowered) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot drop capabilities");
    }
    is_denied = faccessat(AT_FDCWD, path, R_OK | W_OK | X_OK, AT_EACCESS) != 0 && errno == EACCES;
    if (syscall(SYS_capset, &header, held) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot restore capabilities");
    }
    if (is_denied) {
        return ms_err_set(err, MS_EPERM, EACCES,
                          "workers have no capabilities, even as root; pass the directory's owner "
                          "as --user, or change the permissions of %s and its parents",
                          path);
    }
    return MS_OK;
}

int ms_sandbox_hide_memory(struct ms_err *err)
{
    if (!IS_SANITIZED && prctl(PR_SET_DUMPABLE, 0L, 0L, 0L, 0L) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot disable core dumps");
    }
    return MS_OK;
}

int ms_sandbox_enter(enum ms_role role, bool has_unix_peers, int *out_listener, struct ms_err *err)
{
    int rc = load_library_settings(err);

    *out_listener = -1;
    if (rc == MS_OK) {
        rc = ms_sandbox_hide_memory(err);
    }
    if (rc == MS_OK) {
        rc = drop_privileges(err);
    }
    if (rc != MS_OK || IS_SANITIZED) {
        return rc;
    }
    rc = ms_sandbox_restrict_paths(err);
    return rc == MS_OK ? ms_syscalls_restrict(role, has_unix_peers, out_listener, err) : rc;
}
