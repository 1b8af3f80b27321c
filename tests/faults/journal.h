/*
 * journal: what a process under test did to its files, in order, in memory that outlives it.
 *
 * The file layer (layer.c) writes it in the process under test, the harness reads it afterwards.
 * From it image.c makes every directory that a power cut could have left. It also carries what the
 * harness orders (which call is to fail) and what the process tells (what it acknowledged, how it
 * ended). One process writes at a time, under the layer's lock.
 */
#ifndef METASTORE_TESTS_FAULTS_JOURNAL_H
#define METASTORE_TESTS_FAULTS_JOURNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define JOURNAL_NAME_BYTES 96
#define JOURNAL_OPS_MAX    (1u << 17)
#define JOURNAL_DATA_BYTES ((size_t)1 << 30) /* of address space; touched as far as it is used */
#define JOURNAL_FILES_MAX  8192u
#define JOURNAL_PATH_BYTES 512
#define JOURNAL_TEXT_BYTES 400

enum op_kind {
    OP_CREATE,      /* an empty file appears as name in dir */
    OP_MKDIR,       /* an empty directory appears as name in dir */
    OP_WRITE,       /* len bytes at offset of file; durable: the write was its own sync */
    OP_RESIZE,      /* file has offset bytes from now on */
    OP_RESERVE,     /* file has offset bytes at least */
    OP_SYNC,        /* file (or the names in it, if it is a directory) is durable */
    OP_SYNC_FAILED, /* what waited for a sync may be lost, and no later sync brings it */
    OP_REREAD,      /* what a failed sync left of file in the cache was let go of */
    OP_RENAME,      /* name in dir becomes other, which it replaces */
    OP_REMOVE,      /* name in dir goes */
    OP_TRY,         /* the process begins step number offset */
    OP_ACK,         /* it says that step number offset is done */
};

struct op {
    enum op_kind kind;
    bool durable;
    bool failed; /* a write that failed: the file does not have it, the disk may have some of it */
    uint32_t file; /* number of a file or directory */
    uint32_t dir;
    uint64_t offset;
    size_t len_bytes;
    size_t data_at; /* in the journal's data */
    char name[JOURNAL_NAME_BYTES];
    char other[JOURNAL_NAME_BYTES];
};

/* A file or directory by what the kernel calls it. */
struct journal_file {
    uint64_t device;
    uint64_t inode;
    bool is_dir;
    bool failed; /* a sync of it failed: what is cached may not be on disk */
};

/* Calls that can be made to fail, by kind. */
enum call {
    CALL_OPEN,
    CALL_READ,
    CALL_WRITE,
    CALL_SYNC,
    CALL_SYNC_DIR,
    CALL_RENAME,
    CALL_REMOVE,
    CALL_MKDIR,
    CALL_RESIZE,
    CALL_RESERVE,
    CALL_ALLOC, /* of memory; by the code under test, not by libraries */
    CALL_COUNT,
};

/* What is done to the nth call of a kind. */
struct fault {
    bool armed;
    enum call call;
    uint64_t nth;       /* 1: the first */
    bool persistent;         /* all later ones of that kind, too */
    int error;          /* errno; 0: the call comes up short */
    bool kill;          /* instead: the process ends before operation nth of the journal */
    bool no_direct_io; /* the file system has no O_DIRECT */
};

/* How a process under test ended, in its own words. */
struct run_result {
    bool finished; /* it came to the end of what it had to do, with this status */
    int status;
    char text[JOURNAL_TEXT_BYTES];
    int64_t leaked_allocations; /* allocations that were not given back */
    int leaked_descriptors;
    bool in_rocksdb_close; /* right now, or when it was ended */
};

struct journal {
    char root[JOURNAL_PATH_BYTES]; /* what is below it is watched */
    size_t op_count;
    size_t data_bytes;
    size_t file_count;
    uint64_t tried; /* step of the last OP_TRY and OP_ACK */
    uint64_t acked;
    struct fault fault;
    uint64_t calls[CALL_COUNT];
    uint64_t fired; /* how often the fault struck */
    struct run_result result;
    struct journal_file files[JOURNAL_FILES_MAX]; /* by number; 0 is root */
    struct op ops[JOURNAL_OPS_MAX];
    uint8_t data[];
};

/* Shared with children that are forked later. Ends the program if there is no memory. */
struct journal *journal_create(void);

/* Empty, for the directory root, whose number is 0. */
void journal_reset(struct journal *journal, const char *root);

/* The number of a file the kernel calls so; it is given one if make. False: it has none. */
bool journal_find(struct journal *journal, uint64_t device, uint64_t inode, uint32_t *out);
uint32_t journal_register_file(struct journal *journal, uint64_t device, uint64_t inode, bool is_dir);

/* A new operation at the end, zeroed; data (may be NULL) is copied. */
struct op *journal_add(struct journal *journal, enum op_kind kind, const void *data,
                       size_t len_bytes);

const char *call_name(enum call call);

#endif
