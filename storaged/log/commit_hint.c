#include "storaged/log/commit_hint.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "common/file.h"
#include "common/le.h"
#include "common/log.h"
#include "common/node_files.h"

#define CHECKSUM_AT 16
#define HINT_BYTES  24

static int open_hint(const char *node_dir, int flags)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/" MS_NODE_FILE_COMMIT_HINT, node_dir);
    return open(path, flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
}

void commit_hint_write(struct commit_hint *hint, struct ms_log_position position)
{
    uint8_t bytes[HINT_BYTES];

    ms_le_put_u64(bytes, position.term);
    ms_le_put_u64(bytes + 8, position.index);
    ms_le_put_u64(bytes + CHECKSUM_AT, XXH3_64bits_withSeed(bytes, CHECKSUM_AT, hint->data_id));
    if (!hint->is_open) {
        hint->fd = open_hint(hint->node_dir, O_WRONLY | O_CREAT);
        hint->is_open = hint->fd >= 0;
    }
    if ((!hint->is_open || !ms_file_write_at(hint->fd, bytes, sizeof(bytes), 0)) &&
        !hint->has_warned) {
        ms_log(MS_LOG_WARN, "cannot write " MS_NODE_FILE_COMMIT_HINT,
               MS_F_STR("error", strerror(errno)));
        hint->has_warned = true;
    }
}

void commit_hint_close(struct commit_hint *hint)
{
    if (hint->is_open) {
        ms_file_close(hint->fd);
        hint->is_open = false;
    }
}

struct ms_log_position commit_hint_read(const char *node_dir, uint64_t data_id)
{
    const int fd = open_hint(node_dir, O_RDONLY);
    uint8_t bytes[HINT_BYTES];
    const bool is_valid =
        fd >= 0 && ms_file_read_at(fd, bytes, sizeof(bytes), 0) == HINT_BYTES &&
        ms_le_get_u64(bytes + CHECKSUM_AT) == XXH3_64bits_withSeed(bytes, CHECKSUM_AT, data_id);

    ms_file_close(fd);
    return is_valid ? (struct ms_log_position){.term = ms_le_get_u64(bytes),
                                               .index = ms_le_get_u64(bytes + 8)}
                    : (struct ms_log_position){0};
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
