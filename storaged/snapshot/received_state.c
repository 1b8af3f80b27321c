/*
 * Renames and labels the directory of a checkpoint that is received in place.
 */
#include "storaged/snapshot/received_state.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/node/disk_policy.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/dir.h"
#include "storaged/disk/io.h"
#include "storaged/disk/trash.h"
#include "storaged/engine/state_epochs.h"

/* The name of a label has the checkpoint's index and term, and the run that received it. */
#define LABEL_PREFIX "RECEIVED-"
#define LABEL_FORMAT LABEL_PREFIX "%" PRIu64 "-%" PRIu64 "-%" PRIu64
#define LABEL_BYTES  80

struct received_state {
    struct received_state_options options;
    bool is_forbidden;
    char partial_path[STATE_DIR_PATH_BYTES];
    char complete_path[STATE_DIR_PATH_BYTES];
    pthread_mutex_t lock; /* Protects the following fields, and the order of new epochs. */
    /* The checkpoints in these stages. The applied index is 0 if there is none. */
    struct ms_store_meta complete;
    struct ms_store_meta claimed;
    struct state_location claimed_location;
};

static bool matches(const struct ms_store_meta *meta, const struct snapshot_file *file)
{
    return file->index != 0 && meta->applied == file->index && meta->applied_term == file->term;
}

static int move(const struct received_state *state, const char *from, const char *to,
                struct ms_err *err)
{
    if (rename(from, to) != 0) {
        return DISK_IO_ERROR(err, "cannot rename %s", from);
    }
    /* A sync of the shared descriptor could miss an error that another thread has consumed. */
    return disk_dir_open(state->options.dir->directory, NULL, err);
}

/* ---- labels ---- */

static bool is_label(const char *name)
{
    return strncmp(name, LABEL_PREFIX, strlen(LABEL_PREFIX)) == 0;
}

/* An unreadable directory has no label. Opening the state reports it, and starts its repair. */
static void read_label(const char *path, struct ms_store_meta *meta, uint64_t *run_id)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, path);

    while (ms_dir_next(&dir)) {
        (void)sscanf(dir.name, LABEL_FORMAT, &meta->applied, &meta->applied_term, run_id);
    }
    (void)ms_dir_close(&dir, MS_OK, path, NULL);
}

bool received_state_has_label(const char *path)
{
    struct ms_store_meta label = {0};

    read_label(path, &label, &(uint64_t){0});
    return label.applied != 0;
}

int received_state_unlabel(const char *path, struct ms_err *err)
{
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc;

    if (fd < 0) {
        return errno == ENOENT ? MS_OK : DISK_IO_ERROR(err, "cannot open %s", path);
    }
    MS_TRY_GOTO(out, ms_dir_remove_files(fd, is_label, path, err));
    rc = fsync(fd) == 0 ? MS_OK : DISK_IO_ERROR(err, "cannot fsync %s", path);
out:
    ms_file_close(fd);
    return rc;
}

/* ---- opening ---- */

/* Undoes the claims that the log does not record, and adopts the one that it does. */
static int settle_claims(struct received_state *state, raft_index log_index, struct ms_err *err)
{
    const struct state_dir *dir = state->options.dir;

    for (;;) {
        struct ms_store_meta label = {0};
        struct state_location newest;
        uint64_t epoch;

        MS_TRY(state_epochs_scan(dir->dir_fd, false, 0, &epoch, err));
        state_dir_locate(dir, epoch, &newest);
        read_label(newest.path, &label, &(uint64_t){0});
        if (label.applied == 0) {
            return MS_OK;
        }
        /* The only state is in use, whatever its label says. Release 0.3.0 leaves such labels. */
        if (label.applied == log_index || !state_epochs_has_older(dir->dir_fd, epoch)) {
            return received_state_unlabel(newest.path, err);
        }
        MS_TRY(received_state_discard(state, err));
        MS_TRY(move(state, newest.path, state->complete_path, err));
    }
}

int received_state_open(const struct received_state_options *options, struct received_state **out,
                        struct ms_err *err)
{
    struct received_state *state = calloc(1, sizeof(*state));
    struct log_state log;
    uint64_t run_id = 0;

    if (state == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while opening the state directory");
    }
    *out = state;
    state->options = *options;
    (void)pthread_mutex_init(&state->lock, NULL);
    (void)snprintf(state->partial_path, sizeof(state->partial_path), "%s/" STATE_GONE_FORMAT,
                   options->dir->directory, STATE_GONE_PARTIAL);
    (void)snprintf(state->complete_path, sizeof(state->complete_path), "%s/" STATE_GONE_FORMAT,
                   options->dir->directory, STATE_GONE_RECEIVED);
    log_store_state(options->log, &log);
    MS_TRY(settle_claims(state, log.snapshot_index, err));
    read_label(state->complete_path, &state->complete, &run_id);
    /* Only the raftd of the run that received the checkpoint can still reset the log to it. */
    if (run_id != options->run_id || state->complete.applied <= log.snapshot_index) {
        (void)received_state_discard(state, NULL); /* The disk may be read-only. */
    }
    return MS_OK;
}

void received_state_close(struct received_state *state)
{
    if (state != NULL) {
        (void)pthread_mutex_destroy(&state->lock);
        free(state);
    }
}

/* ---- receiving ---- */

void received_state_forbid(struct received_state *state)
{
    if (state != NULL) {
        state->is_forbidden = true;
    }
}

bool received_state_accepts(const struct received_state *state, const struct snapshot_file *file)
{
    struct log_state log;

    if (state == NULL || state->is_forbidden) {
        return false;
    }
    /* Raft may keep a log that reaches the checkpoint, which would then never be claimed. */
    log_store_state(state->options.log, &log);
    return log.last_index < file->index;
}

int received_state_check_space(int fd, uint64_t size_bytes, struct ms_err *err)
{
    if (!ms_disk_fits(MS_DISK_CHECKPOINT_INSTALL, size_bytes, disk_dir_free_bytes(fd))) {
        return ms_err_set(err, MS_ENOSPC, 0,
                          "not enough disk space to install a checkpoint of %" PRIu64 " bytes",
                          size_bytes);
    }
    return MS_OK;
}

int received_state_begin(const struct received_state *state, uint64_t size_bytes,
                         struct rocks_checkpoint_writer **out, struct ms_err *err)
{
    MS_TRY(received_state_check_space(state->options.dir->dir_fd, size_bytes, err));
    return rocks_checkpoint_writer_create(state->partial_path, out, err);
}

void received_state_remove_partial(const struct received_state *state)
{
    if (state != NULL) {
        (void)trash_remove_dir(AT_FDCWD, state->partial_path, NULL);
    }
}

int received_state_complete(struct received_state *state, struct rocks_checkpoint_writer *writer,
                            const struct snapshot_file *file, struct ms_err *err)
{
    char label[LABEL_BYTES];

    (void)snprintf(label, sizeof(label), LABEL_FORMAT, file->index, file->term,
                   state->options.run_id);
    MS_TRY(rocks_checkpoint_writer_append(writer, label, (const uint8_t *)"", 0, err));
    MS_TRY(rocks_checkpoint_writer_finish(writer, err));
    MS_TRY(move(state, state->partial_path, state->complete_path, err));
    (void)pthread_mutex_lock(&state->lock);
    state->complete = (struct ms_store_meta){.applied = file->index, .applied_term = file->term};
    (void)pthread_mutex_unlock(&state->lock);
    return MS_OK;
}

int received_state_discard(struct received_state *state, struct ms_err *err)
{
    if (state == NULL) {
        return MS_OK;
    }
    (void)pthread_mutex_lock(&state->lock);
    state->complete.applied = 0;
    (void)pthread_mutex_unlock(&state->lock);
    /* The label goes first, so that a partly deleted checkpoint never looks complete. */
    MS_TRY(received_state_unlabel(state->complete_path, err));
    return trash_remove_dir(AT_FDCWD, state->complete_path, err);
}

bool received_state_has(struct received_state *state, const struct snapshot_file *file)
{
    bool exists;

    (void)pthread_mutex_lock(&state->lock);
    exists = matches(&state->complete, file) || matches(&state->claimed, file);
    (void)pthread_mutex_unlock(&state->lock);
    return exists;
}

/* ---- installing ---- */

static int claim_complete(struct received_state *state, struct ms_err *err)
{
    struct state_location location;
    uint64_t newest;

    /* The epoch must not exist before the rename: an empty one would hide the state in use. */
    MS_TRY(state_epochs_scan(state->options.dir->dir_fd, false, 0, &newest, err));
    state_dir_locate(state->options.dir, newest + 1, &location);
    MS_TRY(move(state, state->complete_path, location.path, err));
    state->claimed = state->complete;
    state->claimed_location = location;
    state->complete.applied = 0;
    return MS_OK;
}

int received_state_claim(struct received_state *state, const struct snapshot_file *file,
                         struct ms_err *err)
{
    int rc = MS_OK;

    if (state == NULL) {
        return MS_ENOENT;
    }
    (void)pthread_mutex_lock(&state->lock);
    if (!matches(&state->claimed, file)) {
        rc = matches(&state->complete, file) ? claim_complete(state, err) : MS_ENOENT;
    }
    (void)pthread_mutex_unlock(&state->lock);
    return rc;
}

int received_state_place(struct received_state *state, const struct snapshot_file *file,
                         struct state_location *out, bool *is_in_place, struct ms_err *err)
{
    int rc = MS_EAGAIN;

    (void)pthread_mutex_lock(&state->lock);
    if (matches(&state->claimed, file)) {
        *out = state->claimed_location;
        *is_in_place = true;
        rc = MS_OK;
    } else if (state->claimed.applied <= file->index) {
        rc = state_dir_new_epoch(state->options.dir, out, err);
    }
    (void)pthread_mutex_unlock(&state->lock);
    return rc;
}
