/*
 * Decodes the files of the snapshot directory (files.h).
 */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "storaged/snapshot/files.h"
#include "storaged/snapshot/reader.h"
#include "storaged/snapshot/verify.h"

/*
 * Reads the snapshot header. If `engine` is not NULL, also installs the snapshot's content into
 * that engine.
 */
static int read_snapshot(const struct snapshot_files *files, const struct snapshot_file *file,
                         struct engine *engine, const atomic_bool *cancel,
                         struct engine_snapshot_info *out, struct ms_err *err)
{
    struct snapshot_source source = {.fd = -1, .cancel = cancel};
    char name[SNAPSHOT_NAME_BYTES];
    char path[4096];
    struct snapshot_input input = {.read = snapshot_source_read, .ctx = &source, .name = path};
    struct snapshot_reader *reader = NULL;
    struct engine_sink sink;
    struct ms_err cause = {0};
    int rc;

    MS_TRY(snapshot_files_read(files, file, &source.fd, err));
    snapshot_files_name(file, name);
    (void)snprintf(path, sizeof(path), "%s/%s", snapshot_files_path(files), name);
    MS_TRY_GOTO(out, snapshot_reader_create(&input, &reader, err));
    MS_TRY_GOTO(out, snapshot_reader_header(reader, out, err));
    if (out->meta.applied != file->index || out->meta.applied_term != file->term) {
        rc =
            ms_err_set(err, MS_ECORRUPT, 0,
                       "snapshot %s: at byte 0: header has index %" PRIu64 " and term %" PRIu64 ", "
                       "which do not match the file name",
                       path, out->meta.applied, out->meta.applied_term);
        goto out;
    }
    if (engine == NULL) {
        goto out;
    }
    MS_TRY_GOTO(out, engine_install_begin(engine, &sink, err));
    MS_TRY_GOTO(out, snapshot_reader_run(reader, &sink, err));
    rc = engine_install_finish(engine, out, &cause);
    if (rc != MS_OK) {
        (void)ms_err_set(err, rc, 0, "snapshot %s: consistency check failed after loading: %s",
                         path, cause.text);
    }

out:
    snapshot_reader_destroy(reader);
    (void)close(source.fd);
    return rc;
}

int snapshot_files_info(const struct snapshot_files *files, const struct snapshot_file *file,
                        struct engine_snapshot_info *out, struct ms_err *err)
{
    const int rc = read_snapshot(files, file, NULL, NULL, out, err);

    return rc == MS_OK ? MS_OK : read_snapshot(files, file, NULL, NULL, out, err);
}

int snapshot_files_read_with_info(const struct snapshot_files *files,
                                  const struct snapshot_file *file,
                                  struct engine_snapshot_info *info, int *out_fd,
                                  struct ms_err *err)
{
    MS_TRY(snapshot_files_info(files, file, info, err));
    return snapshot_files_read(files, file, out_fd, err);
}

int snapshot_files_load(const struct snapshot_files *files, const struct snapshot_file *file,
                        struct engine *engine, const atomic_bool *cancel,
                        struct engine_snapshot_info *out, struct ms_err *err)
{
    return read_snapshot(files, file, engine, cancel, out, err);
}

int snapshot_files_remove_unneeded(struct snapshot_files *files, struct ms_err *err)
{
    struct engine_snapshot_info info;
    struct snapshot_file file;
    int rc = MS_OK;

    for (size_t age = 0; snapshot_files_get(files, age, &file) == MS_OK;) {
        if (age >= SNAPSHOT_FILES_MAX ||
            (snapshot_files_info(files, &file, &info, NULL) == MS_OK && info.is_checkpoint)) {
            snapshot_files_unlist(files, age);
            rc = snapshot_files_unlink(files, &file, err) != MS_OK ? MS_EIO : rc;
        } else {
            age++;
        }
    }
    return rc;
}
