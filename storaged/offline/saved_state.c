#include "storaged/offline/saved_state.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/engine/memory/engine.h"
#include "storaged/engine/memory/shutdown_copy.h"
#if MS_ROCKSDB
#include "storaged/engine/rocks/engine.h"
#endif

/* The space that the memory engine gets beyond the size of a shutdown copy. */
#define ENGINE_SLACK_BYTES (UINT64_C(64) << 20)

int saved_state_locate(const struct ms_config *config, const char *name, struct saved_state *out,
                       struct ms_err *err)
{
    const bool is_rocks = strncmp(name, NODE_DIR_ROCKS_STATE, strlen(NODE_DIR_ROCKS_STATE)) == 0 ||
                          strcmp(name, NODE_DIR_KEPT_STATE) == 0;

    *out =
        (struct saved_state){.kind = is_rocks ? SAVED_STATE_ROCKS : SAVED_STATE_SNAPSHOT, .fd = -1};
    if (strcmp(name, NODE_FILE_SHUTDOWN_COPY) == 0) {
        out->kind = SAVED_STATE_SHUTDOWN_COPY;
    }
    return node_dirs_path(config, name, out->path, err);
}

int saved_state_make_scratch(const char *scratch_dir, char path[static MS_CONFIG_PATH_BYTES],
                             struct ms_err *err)
{
    if (snprintf(path, MS_CONFIG_PATH_BYTES, "%s/" MS_FILE_SCRATCH_PREFIX "XXXXXX", scratch_dir) >=
        MS_CONFIG_PATH_BYTES) {
        return ms_err_set(err, MS_EINVAL, 0, "path %s is too long", scratch_dir);
    }
    return mkdtemp(path) != NULL
               ? MS_OK
               : DISK_IO_ERROR(err, "cannot create a directory in %s", scratch_dir);
}

void saved_state_remove_scratch(const char *path)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, path);

    while (ms_dir_next(&dir)) {
        (void)unlinkat(dir.fd, dir.name, 0);
    }
    (void)ms_dir_close(&dir, MS_OK, path, NULL);
    (void)rmdir(path);
}

/* Exports the engine's whole content and verifies it in the same way as a snapshot. */
static int read_content(struct engine *engine, const atomic_bool *cancel,
                        const struct snapshot_verify_options *options,
                        struct snapshot_summary *summary, struct ms_err *err)
{
    struct engine_snapshot *snapshot = NULL;
    struct content_verifier *verifier = NULL;
    struct engine_sink next = {.ctx = NULL};
    struct engine_sink sink;
    int rc;

    MS_TRY(engine_snapshot_begin(engine, &snapshot, err));
    engine_snapshot_info(engine, snapshot, &summary->info);
    (void)snprintf(summary->engine_name, sizeof(summary->engine_name), "%s", engine->ops->name);
    if (options->on_header != NULL) {
        MS_TRY_GOTO(out, options->on_header(options->ctx, summary, &next, err));
    }
    MS_TRY_GOTO(out, content_verifier_create(&next, &verifier, err));
    content_verifier_set_cancel(verifier, cancel);
    content_verifier_sink(verifier, &sink);
    MS_TRY_GOTO(out, engine_snapshot_export(engine, snapshot, &sink, err));
    rc = content_verifier_finish(verifier, &summary->info, err);
out:
    content_verifier_destroy(verifier);
    engine_snapshot_end(engine, snapshot);
    return rc;
}

static int read_rocks(const struct saved_state *state,
                      const struct snapshot_verify_options *options,
                      struct snapshot_summary *summary, struct ms_err *err)
{
#if MS_ROCKSDB
    struct rocks_engine_options rocks;
    struct engine *engine = NULL;
    int rc;

    rocks_engine_defaults(state->path, &rocks);
    rocks.read_only = true;
    MS_TRY(rocks_engine_open(&rocks, &engine, err));
    rc = read_content(engine, state->cancel, options, summary, err);
    engine_close(engine);
    return rc;
#else
    (void)options;
    (void)summary;
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "cannot open %s: this build has no RocksDB support",
                      state->path);
#endif
}

static int read_shutdown_copy(const struct saved_state *state,
                              const struct snapshot_verify_options *options,
                              struct snapshot_summary *summary, struct ms_err *err)
{
    char directory[MS_CONFIG_PATH_BYTES];
    struct engine *engine = NULL;
    struct stat file;
    int rc;

    if (stat(state->path, &file) != 0) {
        return ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EIO, errno, "cannot open %s",
                          state->path);
    }
    MS_TRY(saved_state_make_scratch(state->scratch_dir, directory, err));
    MS_TRY_GOTO(out, shutdown_copy_read(state->path, state->data_id, directory, err));
    MS_TRY_GOTO(out, memory_engine_open(directory, (uint64_t)file.st_size + ENGINE_SLACK_BYTES,
                                        &engine, err));
    rc = read_content(engine, state->cancel, options, summary, err);
out:
    engine_close(engine);
    saved_state_remove_scratch(directory);
    return rc;
}

static int read_snapshot(const struct saved_state *state,
                         const struct snapshot_verify_options *options,
                         struct snapshot_summary *summary, struct ms_err *err)
{
    struct snapshot_source source = {
        .cancel = state->cancel,
        .fd = state->fd >= 0 ? state->fd
                             : ms_file_open(AT_FDCWD, state->path, O_RDONLY | O_NOFOLLOW)};
    const struct snapshot_input input = {
        .read = snapshot_source_read, .ctx = &source, .name = state->path};
    struct snapshot_verify_options verify = *options;
    int rc;

    verify.input = &input;
    if (source.fd < 0 || lseek(source.fd, 0, SEEK_SET) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot open %s", state->path);
    } else {
        rc = snapshot_verify(&verify, summary, err);
    }
    if (state->fd < 0) {
        ms_file_close(source.fd);
    }
    return rc;
}

int saved_state_read(const struct saved_state *state, const struct snapshot_verify_options *options,
                     struct snapshot_summary *summary, struct ms_err *err)
{
    switch (state->kind) {
    case SAVED_STATE_SNAPSHOT:
        return read_snapshot(state, options, summary, err);
    case SAVED_STATE_ROCKS:
        return read_rocks(state, options, summary, err);
    case SAVED_STATE_SHUTDOWN_COPY:
        return read_shutdown_copy(state, options, summary, err);
    case SAVED_STATE_NONE:
        break;
    }
    return ms_err_set(err, MS_ENOENT, 0, "there is no saved state");
}
