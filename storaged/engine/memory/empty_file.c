#include "storaged/engine/memory/empty_file.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/memdb/layout.h"
#include "common/os/disk.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"

/* Constants of LMDB's file format. LMDB rejects a file of another version. */
#define MAGIC          0xbeefc0de
#define FORMAT_VERSION 1
#define META_PAGE_FLAG 0x08
#define META_PAGES     2
#define NO_PAGE        SIZE_MAX

struct tree {
    uint32_t page_bytes; /* Used only in the free list. */
    uint16_t flags;
    uint16_t depth;
    size_t counts[4];
    size_t root;
};

/* The start of a meta page, in the machine's byte order. */
struct meta_page {
    size_t number;
    uint16_t padding;
    uint16_t flags;
    uint32_t bounds;
    uint32_t magic;
    uint32_t version;
    size_t map_address;
    size_t map_bytes;
    struct tree free_list;
    struct tree main;
    size_t last_page;
    size_t commit_id;
};

int memory_empty_file_create(const char *directory, struct ms_err *err)
{
    uint8_t pages[META_PAGES][MEMORY_PAGE_BYTES] = {{0}};
    struct meta_page meta = {
        .flags = META_PAGE_FLAG,
        .magic = MAGIC,
        .version = FORMAT_VERSION,
        .map_bytes = sizeof(pages),
        .free_list = {.page_bytes = MEMORY_PAGE_BYTES, .flags = MDB_INTEGERKEY, .root = NO_PAGE},
        .main = {.root = NO_PAGE},
        .last_page = META_PAGES - 1,
    };
    char path[PATH_MAX + sizeof(MS_MEMDB_DATA_FILE)];
    int rc = MS_OK;
    int fd;

    for (; meta.number < META_PAGES; meta.number++) {
        memcpy(pages[meta.number], &meta, sizeof(meta));
    }
    (void)snprintf(path, sizeof(path), "%s/" MS_MEMDB_DATA_FILE, directory);
    fd = openat(AT_FDCWD, path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ms_disk_overwrite_in_place(fd);
    if (fd < 0 || !ms_file_write_at(fd, pages, sizeof(pages), 0)) {
        rc = DISK_IO_ERROR(err, "memory engine: cannot create %s", path);
    }
    ms_file_close(fd);
    return rc;
}
