/*
 * Lets storaged serve reads from a disk on which it cannot write at all.
 *
 * RocksDB creates files when it opens a database, and on a copy-on-write file system even the log's
 * reserved blocks need new space. The log or the state is then opened as on a read-only disk, and
 * stays so for the life of the process. storaged restarts once there is space again.
 */
#ifndef METASTORE_STORAGED_STARTUP_SHORTAGE_H
#define METASTORE_STORAGED_STARTUP_SHORTAGE_H

#include "common/base/clock.h"

enum shortage_part {
    SHORTAGE_STATE,
    SHORTAGE_LOG, /* It includes the log mark. */
    SHORTAGE_PART_COUNT
};

/* Makes this process open `part` read-only from now on, because a write failed with this errno. */
void shortage_begin(enum shortage_part part, int sys_errno);

/* Returns true if `part` must be opened read-only. */
bool shortage_has_begun(enum shortage_part part);

/*
 * Notes that `part` was opened read-only in `directory`, and tells the operator why. reserve_bytes
 * is its ms_disk_reserve_bytes(), or 0 for the smallest.
 */
void shortage_watch(enum shortage_part part, const char *directory, uint64_t reserve_bytes);

/* Returns true if a watched directory has enough space again. Most calls do nothing. */
bool shortage_has_ended(struct ms_instant now);

#endif
