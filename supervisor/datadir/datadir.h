/*
 * datadir: the node's directory DIR/N: made, locked, and known to be this node's.
 *
 *   DIR/N/lock      locked (flock) as long as any process of the node lives: workers inherit the
 *                   descriptor, so that a start right after the supervisor was killed cannot meet
 *                   a worker that is still writing; holds the supervisor's pid as text
 *   DIR/N/identity  whose data this is, as text:
 *                       format = 1
 *                       id = 1
 *                       data-id = 5e0c1d3f92a7b846
 *                       storage = memory
 *                       raft-log = wal
 *                       used = yes
 *                   data-id is random and drawn with the directory: other members tell by it
 *                   whether a node still has the data it voted with; used comes last and later,
 *                   once there is something to lose
 *
 * The rest of the directory belongs to storaged. Nothing is deleted here.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_DATADIR_H
#define METASTORE_SUPERVISOR_DATADIR_DATADIR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/err.h"

struct datadir {
    int dir_fd;       /* owned */
    int lock_fd;      /* owned; the lock goes with the last copy of it */
    uint64_t data_id; /* never 0 */
    bool was_used;    /* entries were applied from it: a log without any is not all there was */
};

/*
 * Makes config->node_dir (mode 0700, with parents) if missing, takes the lock, and checks the
 * identity or writes it, durably, into a directory that has none. Waits for
 * workers that outlive their supervisor for a moment. Errors name the path:
 *
 *   MS_EBUSY     locked; says by which pid
 *   MS_EINVAL    another node's, or other storage: says both values
 *   MS_ECORRUPT  an identity file that is not understood: says which line
 *   MS_EIO       not a directory, read-only, no permission, ...
 */
int datadir_open(const struct ms_config *config, struct datadir *out, struct ms_err *err);

/* What a directory says of itself. */
struct datadir_info {
    int lock_fd; /* owned; -1: there is no lock file. No node starts while it is held */
    uint64_t id;
    uint64_t data_id;
    uint32_t storage;  /* enum ms_storage_kind */
    uint32_t raft_log; /* enum ms_raft_log_kind */
    bool was_used;
};

/*
 * Looks at a node's directory without changing anything, and keeps nodes away from it until lock_fd
 * is closed. MS_EBUSY: a node runs on it; MS_ENOENT: it has no identity, or is not there;
 * MS_ECORRUPT, MS_EIO as above.
 */
int datadir_inspect(const char *node_dir, struct datadir_info *out, struct ms_err *err);

/* Makes durable which names a directory has. MS_EIO. */
int datadir_sync(const char *path, struct ms_err *err);

/*
 * Marks the directory as used in its identity file, durably. Waits for the disk. Any thread may
 * call it, one at a time; the owner sets was_used. MS_EIO: the mark may be there or not.
 */
int datadir_write_used(const struct datadir *datadir, const struct ms_config *config,
                       struct ms_err *err);

/* Lets go of both; the lock is free once the workers are gone, too. */
void datadir_close(struct datadir *datadir);

#endif
