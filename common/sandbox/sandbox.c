#include "common/sandbox/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/securebits.h>
#include <openssl/crypto.h>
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

/* The capabilities that override file permissions are all in the first of the two sets. */
struct capabilities {
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3];
};

static bool keeps_file_access;

/* Calls SYS_capget or SYS_capset. */
static bool transfer(long call, struct capabilities *capabilities)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};

    return syscall(call, &header, capabilities->sets) == 0;
}

static int drop_privileges(struct ms_err *err)
{
    struct capabilities held = {0};
    struct capabilities kept = {0};
    const bool is_known = transfer(SYS_capget, &held);
    unsigned long capability = 0;

    /*
     * Drop every capability from the bounding set. If the process may not change that set, prctl()
     * fails and nothing is dropped. That is harmless, because no_new_privs (set below) also keeps
     * the process from gaining capabilities.
     */
    while (prctl(PR_CAPBSET_DROP, capability, 0L, 0L, 0L) == 0) {
        capability++;
    }
    if (keeps_file_access) {
        kept.sets[0].permitted = held.sets[0].permitted & CAP_TO_MASK(CAP_DAC_OVERRIDE);
        kept.sets[0].effective = kept.sets[0].permitted;
    }
    /*
     * Clearing the inheritable set also clears the ambient set. Skip capset() if the process has no
     * capabilities, because the systemd unit forbids that call.
     */
    if ((!is_known || memcmp(&held, &kept, sizeof(kept)) != 0) && !transfer(SYS_capset, &kept)) {
        return ms_err_set(err, MS_EIO, errno, "cannot drop capabilities");
    }
    if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot set no_new_privs");
    }
    return MS_OK;
}

void ms_sandbox_keep_file_access(void)
{
    keeps_file_access = true;
}

bool ms_sandbox_needs_capability(const char *path, int mode)
{
    struct capabilities held = {0};
    struct capabilities lowered;
    bool is_denied;

    if (!transfer(SYS_capget, &held) ||
        (held.sets[0].effective & CAP_TO_MASK(CAP_DAC_OVERRIDE)) == 0) {
        return false;
    }
    lowered = held;
    lowered.sets[0].effective = 0;
    is_denied = transfer(SYS_capset, &lowered) &&
                faccessat(AT_FDCWD, path, mode, AT_EACCESS) != 0 && errno == EACCES;
    /* This cannot fail if the first call succeeded, because the permitted set is unchanged. */
    (void)transfer(SYS_capset, &held);
    return is_denied;
}

bool ms_sandbox_prepare_user_switch(void)
{
    const uint32_t needed = CAP_TO_MASK(CAP_DAC_OVERRIDE) | CAP_TO_MASK(CAP_SETUID) |
                            CAP_TO_MASK(CAP_SETGID) | CAP_TO_MASK(CAP_CHOWN);
    struct capabilities held = {0};

    return transfer(SYS_capget, &held) && (held.sets[0].effective & needed) == needed &&
           prctl(PR_SET_SECUREBITS, (unsigned long)SECBIT_NO_SETUID_FIXUP, 0L, 0L, 0L) == 0;
}

int ms_sandbox_finish_user_switch(struct ms_err *err)
{
    const uint32_t mask = CAP_TO_MASK(CAP_DAC_OVERRIDE);
    struct capabilities kept = {
        .sets = {{.effective = mask, .permitted = mask, .inheritable = mask}}};

    return transfer(SYS_capset, &kept) && prctl(PR_CAP_AMBIENT, (long)PR_CAP_AMBIENT_RAISE,
                                                (long)CAP_DAC_OVERRIDE, 0L, 0L) == 0
               ? MS_OK
               : ms_err_set(err, MS_EIO, errno, "cannot drop root's capabilities; set --user");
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
    *out_listener = -1;
    MS_TRY(load_library_settings(err));
    MS_TRY(ms_sandbox_hide_memory(err));
    MS_TRY(drop_privileges(err));
    if (IS_SANITIZED) {
        return MS_OK;
    }
    MS_TRY(ms_sandbox_restrict_paths(err));
    return ms_syscalls_restrict(role, has_unix_peers, out_listener, err);
}
