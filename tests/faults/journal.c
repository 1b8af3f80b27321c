/*
 * Allocates and fills the journal of file operations. The process exits if any of the journal's
 * size limits is exceeded, because silently dropping operations would invalidate the test.
 */
#include "tests/faults/journal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

[[noreturn]] static void give_up(const char *what)
{
    (void)fprintf(stderr, "faults: %s\n", what);
    _exit(2);
}

struct journal *journal_create(void)
{
    void *memory = mmap(NULL, sizeof(struct journal) + JOURNAL_DATA_BYTES, PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

    if (memory == MAP_FAILED) {
        give_up("no memory for the journal");
    }
    return memory;
}

void journal_reset(struct journal *journal, const char *root)
{
    struct stat st;

    memset(journal, 0, offsetof(struct journal, files));
    (void)snprintf(journal->root, sizeof(journal->root), "%s", root);
    if (stat(root, &st) != 0) {
        give_up("the watched directory does not exist");
    }
    (void)journal_register_file(journal, st.st_dev, st.st_ino, true);
}

bool journal_find(struct journal *journal, uint64_t device, uint64_t inode, uint32_t *out)
{
    /*
     * Search the newest files first, because a new file can reuse the inode number of a deleted
     * file.
     */
    for (size_t i = journal->file_count; i-- > 0;) {
        if (journal->files[i].inode == inode && journal->files[i].device == device) {
            *out = (uint32_t)i;
            return true;
        }
    }
    return false;
}

uint32_t journal_register_file(struct journal *journal, uint64_t device, uint64_t inode,
                               bool is_dir)
{
    if (journal->file_count == JOURNAL_FILES_MAX) {
        give_up("too many files for the journal");
    }
    journal->files[journal->file_count] =
        (struct journal_file){.device = device,
                              .inode = inode,
                              .is_dir = is_dir,
                              .mode = is_dir ? S_IFDIR | 0700 : S_IFREG | 0600};
    return (uint32_t)journal->file_count++;
}

struct op *journal_add(struct journal *journal, enum op_kind kind, const void *data,
                       size_t len_bytes)
{
    struct op *op = &journal->ops[journal->op_count];

    if (journal->op_count == JOURNAL_OPS_MAX ||
        len_bytes > JOURNAL_DATA_BYTES - journal->data_bytes) {
        give_up("too many operations for the journal");
    }
    memset(op, 0, sizeof(*op));
    op->kind = kind;
    op->len_bytes = len_bytes;
    op->data_at = journal->data_bytes;
    if (len_bytes > 0) {
        memcpy(journal->data + op->data_at, data, len_bytes);
    }
    journal->data_bytes += len_bytes;
    journal->op_count++;
    return op;
}

const char *call_name(enum call call)
{
    switch (call) {
    case CALL_OPEN:
        return "open";
    case CALL_READ:
        return "read";
    case CALL_WRITE:
        return "write";
    case CALL_SYNC:
        return "sync";
    case CALL_SYNC_DIR:
        return "sync of a directory";
    case CALL_RENAME:
        return "rename";
    case CALL_REMOVE:
        return "remove";
    case CALL_MKDIR:
        return "mkdir";
    case CALL_RESIZE:
        return "truncate";
    case CALL_RESERVE:
        return "allocate";
    case CALL_ALLOC:
        return "malloc";
    case CALL_COUNT:
        break;
    }
    return "?";
}
