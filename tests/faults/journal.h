/*
 * An ordered record of a process's file operations, kept in shared memory that outlives the
 * process.
 *
 * layer.c writes the journal in the process under test, and the harness reads it afterwards.
 * image.c uses the journal to build the directories that a power cut could leave. The journal also
 * carries the fault to inject, the workload's acknowledged steps and the run's result. One process
 * writes at a time, while holding the lock in layer.c.
 */
#ifndef METASTORE_TESTS_FAULTS_JOURNAL_H
#define METASTORE_TESTS_FAULTS_JOURNAL_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define JOURNAL_NAME_BYTES 96
#define JOURNAL_OPS_MAX    (1u << 17)
/*
 * Address space reserved for the data of recorded writes. Only the used part is backed by memory.
 */
#define JOURNAL_DATA_BYTES ((size_t)1 << 30)
#define JOURNAL_FILES_MAX  8192u
#define JOURNAL_PATH_BYTES 512
#define JOURNAL_TEXT_BYTES 400

enum op_kind {
    OP_CREATE, /* Gives `file`, which may have other names, the name `name` in directory `dir`. */
    OP_MKDIR,  /* The same for a directory. */
    /* Writes len_bytes to `file` at `offset`. The write is synchronous if `durable` is set. */
    OP_WRITE,
    OP_RESIZE,  /* Sets the length of `file` to `offset` bytes. */
    OP_RESERVE, /* Extends `file` to a length of at least `offset` bytes. */
    OP_SYNC,    /* Makes a file's content, or a directory's entries, durable. */
    /* A failed fsync. Unsynced writes might be lost, and no later fsync makes them durable. */
    OP_SYNC_FAILED,
    OP_REREAD, /* Drops the cached pages of `file` after a failed fsync. */
    /* Renames the entry `name` in directory `dir` to `other`, replacing any existing entry. */
    OP_RENAME,
    OP_REMOVE, /* Removes the entry `name` from directory `dir`. */
    OP_TRY,    /* The workload starts a step. The step number is in `offset`. */
    OP_ACK,    /* The workload acknowledges a step. The step number is in `offset`. */
};

struct op {
    enum op_kind kind;
    bool durable;
    /*
     * True if the write failed. Its data is not visible to reads, but part of it can still appear
     * in the file after a simulated power cut.
     */
    bool failed;
    uint32_t file; /* Index into journal.files. */
    uint32_t dir;
    /*
     * A move between directories is an OP_CREATE or OP_MKDIR and an OP_REMOVE that have the same
     * number here, counted from 1. Other operations have 0.
     */
    uint32_t move;
    uint64_t offset;
    size_t len_bytes;
    size_t data_at; /* Offset of the written bytes in journal.data. */
    char name[JOURNAL_NAME_BYTES];
    char other[JOURNAL_NAME_BYTES];
};

/* A file or directory, identified by device and inode. */
struct journal_file {
    uint64_t device;
    uint64_t inode;
    bool is_dir;
    mode_t mode; /* As in stat(). The content of a symbolic link is its target. */
    /* True if an fsync of this file has failed, so the file's cached data might not be on disk. */
    bool failed;
};

/* Kinds of function calls that fault injection can make fail. */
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
    CALL_ALLOC, /* Memory allocation by metastore code, not by libraries. */
    CALL_COUNT,
};

/* A fault to inject into the nth call of one kind. */
struct fault {
    bool armed;
    enum call call;
    /* The fault is injected into the nth call of the chosen kind. The first call has number 1. */
    uint64_t nth;
    bool persistent; /* If true, the nth call and all later calls of the same kind fail. */
    /* The errno value with which the call fails, or 0 to cause a short read or write instead. */
    int error;
    /*
     * If true, the fault is a simulated SIGKILL instead of a failed call. The process exits just
     * before its nth file operation is recorded in the journal.
     */
    bool kill;
    bool no_direct_io; /* If true, the simulated file system does not support O_DIRECT. */
};

/* The outcome that a process under test reports. */
struct run_result {
    bool finished; /* True if the process ran to completion. The `status` field is then valid. */
    int status;
    char text[JOURNAL_TEXT_BYTES];
    int64_t leaked_allocations; /* Number of allocations that were not freed. */
    int leaked_descriptors;
    bool in_rocksdb_close; /* True if the process is inside rocks_close(), or was killed there. */
};

struct journal {
    char root[JOURNAL_PATH_BYTES]; /* Only operations under this directory are recorded. */
    size_t op_count;
    size_t data_bytes;
    size_t file_count;
    /*
     * `tried` is the number of the last workload step that was started (OP_TRY). `acked` is the
     * number of the last workload step that was acknowledged (OP_ACK).
     */
    uint64_t tried;
    uint64_t acked;
    struct fault fault;
    uint64_t calls[CALL_COUNT];
    uint64_t fired; /* Number of times that the fault was injected. */
    struct run_result result;
    /* Indexed by file number. Entry 0 is the journal's root directory. */
    struct journal_file files[JOURNAL_FILES_MAX];
    struct op ops[JOURNAL_OPS_MAX];
    uint8_t data[];
};

/* Allocates a journal that is shared with children forked later. Exits the program on failure. */
struct journal *journal_create(void);

/* Empties the journal and registers the directory `root` as file 0. */
void journal_reset(struct journal *journal, const char *root);

/* Looks up a file's number by device and inode. Returns false if the file is not registered. */
bool journal_find(struct journal *journal, uint64_t device, uint64_t inode, uint32_t *out);

/* Registers a file or directory and returns its new number. */
uint32_t journal_register_file(struct journal *journal, uint64_t device, uint64_t inode,
                               bool is_dir);

/*
 * Appends an operation to the journal and returns that operation. Fields that are not given as
 * arguments are zeroed. `data` is copied, and may be NULL if len_bytes is 0.
 */
struct op *journal_add(struct journal *journal, enum op_kind kind, const void *data,
                       size_t len_bytes);

/* Returns the name of an enum call value, as used in reports and by the --call option. */
const char *call_name(enum call call);

#endif
