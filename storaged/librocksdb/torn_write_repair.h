/*
 * Repairs torn writes at the end of RocksDB's write-ahead log and MANIFEST files.
 *
 * A power failure can leave any subset of a write's sectors on disk. RocksDB tolerates missing
 * sectors at the end of the file, but treats a hole inside the last record as corruption. This
 * module truncates that record, and keeps the original file as "corrupt-log" or
 * "corrupt-MANIFEST". It treats a corrupt last record alike, so the caller must either check the
 * record's shape first, or be able to tell whether data is missing.
 */
#ifndef METASTORE_STORAGED_LIBROCKSDB_TORN_WRITE_REPAIR_H
#define METASTORE_STORAGED_LIBROCKSDB_TORN_WRITE_REPAIR_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/disk/io.h"

/*
 * Rule for recognizing a torn write. The rule depends on how many writes can have been unsynced
 * when the power failed.
 */
enum rocks_torn_write_rule {
    /*
     * Only the last write can be torn, because each write was synced before the next began. An
     * invalid record that is followed by another write therefore means corruption.
     */
    ROCKS_TORN_WRITE_SINGLE,
    /*
     * Any of the last several writes can be torn, because they were not synced one by one. The file
     * is truncated at the first invalid record. This can revert the database to an older state,
     * which the caller must be able to detect.
     */
    ROCKS_TORN_WRITE_MULTIPLE,
};

/*
 * Maximum number of bytes that may be truncated from a file under the ROCKS_TORN_WRITE_MULTIPLE
 * rule.
 */
#define ROCKS_TORN_WRITE_BYTES_MAX (64u << 10)

#define ROCKS_TORN_WRITE_NAME_BYTES 64

/*
 * Examines the contents of a log or MANIFEST file. Returns true if the file ends with a torn write
 * according to `rule`, and stores the offset of the torn write in *at. Returns false if the file is
 * intact, is corrupt, or has an unknown format.
 */
bool rocks_torn_write_find(const uint8_t *data, size_t len_bytes, enum rocks_torn_write_rule rule,
                           size_t *at);

/*
 * Returns true if a power failure can have left the invalid write at offset `at` of a file: the
 * file ends inside it, or one of its sectors holds the zeros of space that was never written.
 */
bool rocks_torn_write_has_shape(const uint8_t *data, size_t len_bytes, size_t at);

/* The names of the files that end with a torn write. A name is empty if that file does not. */
struct rocks_torn_writes {
    char log[ROCKS_TORN_WRITE_NAME_BYTES];
    char manifest[ROCKS_TORN_WRITE_NAME_BYTES];
    bool is_corrupt; /* True if one of the two writes does not have the shape of a tear. */
};

/*
 * Durably truncates torn writes from the newest log file (using ROCKS_TORN_WRITE_SINGLE) and from
 * the current MANIFEST (using `rule`). The database must not be open. Returns MS_EIO, MS_ENOSPC or
 * MS_ENOMEM on failure.
 */
int rocks_torn_write_repair(const char *directory, enum rocks_torn_write_rule rule,
                            struct rocks_torn_writes *out, struct ms_err *err);

/*
 * Undoes a successful repair that has cut off needed data, which may only have been misread. The
 * database must not have been opened for writing since. Returns MS_EIO on failure.
 */
int rocks_torn_write_undo(const char *directory, const struct rocks_torn_writes *torn,
                          struct ms_err *err);

/*
 * Finds the files that rocks_torn_write_repair() would truncate. No file is modified. Returns
 * MS_EIO or MS_ENOMEM on failure.
 */
int rocks_torn_write_detect(const char *directory, enum rocks_torn_write_rule rule,
                            struct rocks_torn_writes *out, struct ms_err *err);

/* Receives one write, or an empty one in place of corrupt records. An error ends the reading. */
typedef int rocks_wal_write_visit(void *ctx, const uint8_t *data, size_t len_bytes,
                                  struct ms_err *err);

/*
 * Calls `visit` for the writes in the contents of a write-ahead log file, and resumes after corrupt
 * records. Returns MS_ENOMEM or the error of `visit`.
 */
int rocks_wal_read_writes(const uint8_t *data, size_t len_bytes, rocks_wal_write_visit *visit,
                          void *ctx, struct ms_err *err);

/* Receives the name and the readable content of a file. An error ends the reading. */
typedef int rocks_wal_file_visit(void *ctx, const char *name, const struct disk_content *content,
                                 struct ms_err *err);

/*
 * Calls `visit` for each non-empty write-ahead log file in `directory`, oldest first. *has_files
 * tells whether there is any such file, even an empty one. Returns the errors of
 * disk_io_read_readable() and of `visit`.
 */
int rocks_wal_read_files(const char *directory, rocks_wal_file_visit *visit, void *ctx,
                         bool *has_files, struct ms_err *err);

#endif
