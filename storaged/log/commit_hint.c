#include "storaged/log/commit_hint.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/node/files.h"
#include "common/os/file.h"
#include "storaged/disk/checksum.h"

#define HINT_BYTES 24

static int open_hint(const char *node_dir, int flags)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/" MS_NODE_FILE_COMMIT_HINT, node_dir);
    return open(path, flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
}

static MS_WIRE_INLINE void wire_hint(struct ms_wire *wire, uint64_t data_id,
                                     struct ms_log_position *position)
{
    MS_WIRE_U64(wire, &position->term);
    MS_WIRE_U64(wire, &position->index);
    disk_wire_checksum(wire, data_id);
}

static bool write_position(int fd, uint64_t data_id, struct ms_log_position position)
{
    uint8_t bytes[HINT_BYTES];
    struct ms_wire wire = ms_wire_writer(bytes, sizeof(bytes));

    wire_hint(&wire, data_id, &position);
    return ms_file_write_at(fd, bytes, sizeof(bytes), 0);
}

/*
 * Reports that *position is written, and waits for another. Returns false if the thread must stop
 * instead.
 */
static bool await_change(struct commit_hint *hint, struct ms_log_position *position)
{
    bool has_changed;

    (void)pthread_mutex_lock(&hint->lock);
    hint->written_index = position->index;
    (void)pthread_cond_signal(&hint->changed);
    while (hint->position.index == position->index && !hint->is_stopping) {
        hint->is_stalled = false;
        (void)pthread_cond_wait(&hint->changed, &hint->lock);
    }
    has_changed = hint->position.index != position->index;
    *position = hint->position;
    (void)pthread_mutex_unlock(&hint->lock);
    return has_changed;
}

static void *run_writer(void *arg)
{
    struct commit_hint *hint = arg;
    struct ms_log_position position = {0};
    bool has_warned = false;
    int fd = -1;

    while (await_change(hint, &position)) {
        fd = fd >= 0 ? fd : open_hint(hint->node_dir, O_WRONLY | O_CREAT);
        if ((fd < 0 || !write_position(fd, hint->data_id, position)) && !has_warned) {
            ms_log(MS_LOG_WARN, "cannot write " MS_NODE_FILE_COMMIT_HINT,
                   MS_F_STR("error", strerror(errno)));
            has_warned = true;
        }
    }
    ms_file_close(fd);
    return NULL;
}

void commit_hint_write(struct commit_hint *hint, struct ms_log_position position)
{
    if (!hint->is_started) {
        hint->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
        hint->changed = (pthread_cond_t)PTHREAD_COND_INITIALIZER;
        /* If no thread can be created now, the next call tries again. */
        hint->is_started = pthread_create(&hint->thread, NULL, run_writer, hint) == 0;
    }
    (void)pthread_mutex_lock(&hint->lock);
    hint->position = position;
    (void)pthread_mutex_unlock(&hint->lock);
    (void)pthread_cond_signal(&hint->changed);
}

void commit_hint_wait(struct commit_hint *hint)
{
    struct timespec until;

    if (!hint->is_started) {
        return;
    }
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += (long)(COMMIT_HINT_WAIT_MS * MS_CLOCK_NS_PER_MS);
    until.tv_sec += until.tv_nsec / 1000000000L;
    until.tv_nsec %= 1000000000L;
    (void)pthread_mutex_lock(&hint->lock);
    while (hint->written_index != hint->position.index && !hint->is_stalled) {
        hint->is_stalled =
            pthread_cond_clockwait(&hint->changed, &hint->lock, CLOCK_MONOTONIC, &until) != 0 &&
            hint->written_index != hint->position.index;
    }
    (void)pthread_mutex_unlock(&hint->lock);
}

void commit_hint_resume(struct commit_hint *hint, struct ms_log_position applied)
{
    /* After a loss of entries, the file knows more than the state. */
    if (applied.index > commit_hint_read(hint->node_dir, hint->data_id).index) {
        commit_hint_write(hint, applied);
        commit_hint_wait(hint);
    }
}

void commit_hint_close(struct commit_hint *hint)
{
    if (!hint->is_started) {
        return;
    }
    (void)pthread_mutex_lock(&hint->lock);
    hint->is_stopping = true;
    (void)pthread_mutex_unlock(&hint->lock);
    (void)pthread_cond_signal(&hint->changed);
    (void)pthread_join(hint->thread, NULL);
    hint->is_started = false;
}

struct ms_log_position commit_hint_read(const char *node_dir, uint64_t data_id)
{
    const int fd = open_hint(node_dir, O_RDONLY);
    uint8_t bytes[HINT_BYTES] = {0};
    struct ms_wire wire = ms_wire_reader(bytes, sizeof(bytes));
    struct ms_log_position position = {0};

    if (fd >= 0 && ms_file_read_at(fd, bytes, sizeof(bytes), 0) == HINT_BYTES) {
        wire_hint(&wire, data_id, &position);
    }
    ms_file_close(fd);
    return ms_wire_is_complete(&wire) ? position : (struct ms_log_position){0};
}

raft_index commit_hint_index(struct ms_log_position hint, struct log_store *log)
{
    struct log_state state;
    raft_index index;
    raft_term term;

    /* A salvaged log may end before the hint. Earlier entries of its term are committed too. */
    log_store_state(log, &state);
    index = MIN(hint.index, state.last_index);
    return log_store_term(log, index, &term, NULL) == MS_OK && term == hint.term ? index : 0;
}
