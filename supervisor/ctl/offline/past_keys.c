#include "supervisor/ctl/offline/past_keys.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "common/os/file.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/offline/restore_point.h"

static int extract(struct restore_source_env *env, struct ms_bytes prefix, struct past_keys *out,
                   struct ms_err *err)
{
    const uint64_t revision = env->arguments->number[OPTION_TO_REVISION];
    const char *name = env->arguments->text[OPTION_FROM_BACKUP];
    struct ms_offline_request request = {.work = MS_OFFLINE_EXTRACT_KEYS};
    struct ms_offline_response info;

    MS_TRY(restore_point_load(env, name, &out->revision, &out->cluster_id, err));
    out->revision = request.target.revision = revision != 0 ? revision : out->revision;
    (void)snprintf(request.file, sizeof(request.file), "%s", name);
    (void)snprintf(request.prefix, sizeof(request.prefix), "%.*s", (int)prefix.len_bytes,
                   ms_bytes_chars(prefix));
    MS_TRY(restore_source_scratch(env, &out->fd, err));
    MS_TRY(restore_source_run(env, &request, out->fd, &info, err));
    return lseek(out->fd, 0, SEEK_SET) == 0
               ? MS_OK
               : ms_err_set(err, MS_EIO, errno, "cannot rewind the temporary file");
}

int past_keys_extract(const struct arguments *arguments, struct ms_bytes prefix,
                      struct past_keys *out, struct ms_err *err)
{
    struct restore_source_env env;
    int rc;

    *out = (struct past_keys){.fd = -1};
    MS_TRY_GOTO(out, restore_source_init(&env, arguments, ms_file_temporary_dir(), err));
    rc = extract(&env, prefix, out, err);
out:
    restore_source_fini(&env);
    ctl_signals_unblock();
    if (rc == MS_OK) {
        return MS_OK;
    }
    ms_file_close(out->fd);
    /* The other exit statuses describe a cluster. */
    return rc == MS_EUSAGE ? rc : MS_EIO;
}
