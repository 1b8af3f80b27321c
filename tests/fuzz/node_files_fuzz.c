/*
 * Fuzzes the readers of the commit hint, the state summary and the files about a restore. Each gets
 * the input as it is, and with a valid checksum. An accepted file must yield its own fields, and
 * must be rejected once a bit is flipped.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <xxhash.h>

#include "common/base/le.h"
#include "common/node/conf_state.h"
#include "common/node/files.h"
#include "common/os/file_copy.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/log/commit_hint.h"
#include "supervisor/datadir/succession.h"

#define DATA_ID      7
#define HINT_BYTES   24
#define HEADER_BYTES 48

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct ms_config config;

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

/* Replaces a file. With NULL, only deletes it. */
static void put_file(const char *name, const uint8_t *data, size_t size)
{
    char path[MS_CONFIG_PATH_BYTES + 32];
    int fd;

    (void)snprintf(path, sizeof(path), "%s/%s", config.node_dir, name);
    (void)unlink(path);
    if (data != NULL) {
        fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
        require(fd >= 0 && write(fd, data, size) == (ssize_t)size && close(fd) == 0);
    }
}

static struct ms_log_position read_hint(const uint8_t *data, size_t size)
{
    put_file(MS_NODE_FILE_COMMIT_HINT, data, size);
    return commit_hint_read(config.node_dir, DATA_ID);
}

static void fuzz_hint(const uint8_t *data, size_t size)
{
    uint8_t file[HINT_BYTES] = {0};
    struct ms_log_position hint = read_hint(data, size);

    require(size >= HINT_BYTES || hint.index == 0);
    memcpy(file, data, MIN(size, sizeof(file)));
    ms_le_put_u64(file + 16, XXH3_64bits_withSeed(file, 16, DATA_ID));
    hint = read_hint(file, sizeof(file));
    require(hint.term == ms_le_get_u64(file) && hint.index == ms_le_get_u64(file + 8));
    require(commit_hint_read(config.node_dir, DATA_ID + 1).index == 0);
    file[size % sizeof(file)] ^= 1;
    hint = read_hint(file, sizeof(file));
    require(hint.term == 0 && hint.index == 0);
}

static bool read_summary(const uint8_t *data, size_t size, struct engine_snapshot_info *out)
{
    put_file(MS_NODE_FILE_SUMMARY, data, size);
    return placeholder_read_summary(&config, out);
}

static void fuzz_summary(const uint8_t *data, size_t size)
{
    static uint8_t file[HEADER_BYTES + MS_CONF_STATE_BYTES_MAX + 1];
    static struct engine_snapshot_info info;
    static struct ms_conf_state conf;
    const size_t bytes = MAX(MIN(size, sizeof(file)), HEADER_BYTES);
    size_t conf_bytes;
    bool fits;

    require(read_summary(data, size, &info) || placeholder_read_flushed(&config) == 0);
    memset(file, 0, HEADER_BYTES);
    memcpy(file, data, MIN(size, bytes));
    conf_bytes = ms_le_get_u32(file + 44);
    fits = conf_bytes <= MIN(bytes - HEADER_BYTES, MS_CONF_STATE_BYTES_MAX);
    ms_le_put_u64(file, XXH3_64bits(file + 8, MIN(HEADER_BYTES + conf_bytes, bytes) - 8));
    require(read_summary(file, bytes, &info) == fits);
    if (!fits) {
        return;
    }
    require(info.meta.applied == ms_le_get_u64(file + 8) && info.conf_bytes == conf_bytes &&
            memcmp(info.conf, file + HEADER_BYTES, conf_bytes) == 0);
    /* Without a valid trailer, as release 0.3.0 writes it, the record claims no flush. */
    require(placeholder_read_flushed(&config) == 0);
    (void)ms_conf_state_decode(info.conf, info.conf_bytes, &conf);
    file[file[8] % (HEADER_BYTES + conf_bytes)] ^= 1;
    require(!read_summary(file, bytes, &info));
}

static void fuzz_succession(const uint8_t *data, size_t size)
{
    static struct predecessor predecessor;
    static char text[2 * sizeof(predecessor)];
    const int dir_fd = open(config.node_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    put_file(PREDECESSOR_FILE_NAME, data, size);
    (void)predecessor_read(dir_fd, &predecessor);
    (void)snprintf(text, sizeof(text) - MS_FILE_COPY_LINE_BYTES, "%.*s", (int)size,
                   (const char *)data);
    ms_file_copy_seal(text, 0);
    put_file(PREDECESSOR_FILE_NAME, (const uint8_t *)text, strlen(text));
    require(predecessor_read(dir_fd, &predecessor) != MS_OK ||
            strstr(text, predecessor.urls) != NULL);
    text[size % strlen(text)] ^= 1;
    put_file(SUPERSEDED_FILE_NAME, (const uint8_t *)text, strlen(text));
    require(superseded_read(dir_fd) == UINT64_MAX);
    put_file(PREDECESSOR_FILE_NAME, NULL, 0);
    put_file(SUPERSEDED_FILE_NAME, NULL, 0);
    require(close(dir_fd) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    (void)snprintf(config.node_dir, sizeof(config.node_dir), "/tmp/ms-node-files-fuzz-XXXXXX");
    require(mkdtemp(config.node_dir) != NULL);
    fuzz_hint(data, size);
    fuzz_summary(data, size);
    fuzz_succession(data, size);
    put_file(MS_NODE_FILE_COMMIT_HINT, NULL, 0);
    put_file(MS_NODE_FILE_SUMMARY, NULL, 0);
    require(rmdir(config.node_dir) == 0);
    return 0;
}
