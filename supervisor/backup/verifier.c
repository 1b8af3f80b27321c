#include "supervisor/backup/verifier.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/file.h"
#include "supervisor/backup/cipher.h"

static int send_request(struct verifier *verifier, struct ms_offline_request *request,
                        struct ms_err *err)
{
    int ends[2];
    int rc;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return ms_err_set(err, MS_EPEER, errno, "cannot create a pipe");
    }
    verifier->pipe_fd = ends[1];
    request->work = MS_OFFLINE_CHECK_STREAM;
    request->config.sandbox = verifier->is_sandboxed ? MS_SANDBOX_ON : MS_SANDBOX_OFF;
    (void)snprintf(request->file, sizeof(request->file), "%s", verifier->name);
    rc = fcntl(ends[1], F_SETFL, O_NONBLOCK) == 0
             ? ms_offline_send_request(verifier->helper.fd, request, ends[0], err)
             : ms_err_set(err, MS_EIO, errno, "cannot configure a pipe");
    (void)close(ends[0]);
    return rc;
}

int verifier_start(struct verifier *verifier, struct ms_err *err)
{
    struct ms_offline_request *request = calloc(1, sizeof(*request));
    int rc;

    if (request == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    verifier->pipe_fd = -1;
    MS_TRY_GOTO(out, offline_start(&verifier->helper, err));
    rc = send_request(verifier, request, err);
out:
    free(request);
    return rc;
}

/*
 * Waits until the pipe has space or the helper sends a message, and receives that message. The
 * helper blocks unless its progress messages are read. Sets *is_done if the message is the helper's
 * last one.
 */
static int wait_for_helper(struct verifier *verifier, bool *is_done, struct ms_err *err)
{
    struct pollfd wait[] = {{.fd = verifier->monitor->cancel_fd, .events = POLLIN},
                            {.fd = verifier->helper.fd, .events = POLLIN},
                            {.fd = verifier->pipe_fd, .events = POLLOUT}};
    const struct ms_offline_response *info = &verifier->info;
    int rc;

    if (poll(wait, 3, -1) < 0 && errno != EINTR) {
        return ms_err_set(err, MS_EIO, errno, "cannot wait for the storage subprocess");
    }
    if (wait[0].revents != 0) {
        return ms_err_set(err, MS_EAGAIN, 0, "interrupted");
    }
    if (wait[1].revents == 0) {
        return MS_OK;
    }
    rc = ms_offline_receive_response(verifier->helper.fd, &verifier->info, err);
    if (rc == MS_EPEER) {
        return ms_err_set(err, MS_EPEER, 0, "the subprocess that verifies %s died", verifier->name);
    }
    MS_TRY(rc);
    *is_done = info->kind == MS_OFFLINE_DONE;
    return *is_done && info->status != MS_OK ? ms_err_set(err, info->status, 0, "%s", info->text)
                                             : MS_OK;
}

int verifier_finish(struct verifier *verifier, struct ms_err *err)
{
    bool is_done = false;

    ms_file_close(verifier->pipe_fd);
    verifier->pipe_fd = -1;
    while (!is_done) {
        MS_TRY(wait_for_helper(verifier, &is_done, err));
    }
    return MS_OK;
}

int verifier_write(struct verifier *verifier, const uint8_t *data, size_t len_bytes,
                   struct ms_err *err)
{
    bool is_done = false;

    while (len_bytes > 0 && !is_done) {
        const ssize_t written = write(verifier->pipe_fd, data, len_bytes);

        if (written >= 0) {
            data += written;
            len_bytes -= (size_t)written;
            verifier->done_bytes += (uint64_t)written;
        } else if (errno == EPIPE) {
            /* The helper has stopped reading, and its last message says why. */
            MS_TRY(verifier_finish(verifier, err));
            is_done = true;
            break;
        } else if (errno != EAGAIN && errno != EINTR) {
            return ms_err_set(err, MS_EIO, errno, "cannot write to the storage subprocess");
        }
        MS_TRY(wait_for_helper(verifier, &is_done, err));
    }
    return is_done ? ms_err_set(err, MS_ECORRUPT, 0, "%s has data after its end", verifier->name)
                   : MS_OK;
}

void verifier_stop(struct verifier *verifier)
{
    if (verifier->helper.pid != 0) {
        ms_file_close(verifier->pipe_fd);
        offline_stop(&verifier->helper);
        verifier->helper.pid = 0;
    }
}

static int on_plaintext(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct verifier *verifier = ctx;
    const struct backup_monitor *monitor = verifier->monitor;

    monitor->progress(monitor->ctx, "verifying", verifier->done_bytes, verifier->total_bytes);
    return verifier_write(verifier, data, len_bytes, err);
}

int verifier_check_file(struct verifier *verifier, int fd, const struct ms_cluster_keys *keys,
                        struct ms_err *err)
{
    const struct backup_sink sink = {.write = on_plaintext, .ctx = verifier};
    struct stat st;
    int rc = verifier_start(verifier, err);

    if (fstat(fd, &st) == 0) {
        verifier->total_bytes = (uint64_t)st.st_size;
    }
    if (rc != MS_OK) {
        goto out;
    }
    MS_TRY_GOTO(out, backup_decode(fd, verifier->name, keys, sink, err));
    verifier->has_old_key = keys->count > 1 && !backup_has_key(fd, keys->keys[0]);
    rc = verifier_finish(verifier, err);
out:
    verifier_stop(verifier);
    return rc;
}

int verifier_check_stored(struct verifier *verifier, const struct backup_dir *dir,
                          const struct backup_name *file, const struct ms_cluster_keys *keys,
                          const char *scratch_dir, struct ms_err *err)
{
    char path[PATH_MAX];
    int fd;
    int rc;

    verifier->name = backup_dir_path(dir, file, path);
    fd = dir->s3 != NULL ? ms_file_open_temporary(scratch_dir)
                         : ms_file_open(AT_FDCWD, path, O_RDONLY);
    if (fd < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot read %s", path);
        goto out;
    }
    if (dir->s3 != NULL) {
        MS_TRY_GOTO(out, s3_download(dir->s3, path, fd, err));
    }
    rc = verifier_check_file(verifier, fd, keys, err);
out:
    ms_file_close(fd);
    verifier->name = NULL;
    return rc;
}
