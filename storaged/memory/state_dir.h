/*
 * memory_home: where the states of the memory engine lie, whose they are, and whether they can be
 * trusted.
 *
 *   MEMORY-DIR/metastore-UID-HASH/   mode 0700; HASH names the node's data directory
 *       owner                        text: format, boot id, data directory; locked while in use
 *       poisoned                     empty while sound; a storaged that dies of its own fault
 *                                    leaves a byte in it
 *       epoch-N/                     one LMDB environment; a rebuild makes another one
 */
#ifndef METASTORE_STORAGED_MEMORY_STATE_DIR_H
#define METASTORE_STORAGED_MEMORY_STATE_DIR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/ipc/control.h"
#include "storaged/engine/state_dir.h"

struct memory_state_dir_options {
    const char *memory_dir;          /* --memory-dir */
    bool dir_is_default;             /* nobody asked for it, so it need not be there */
    const char *node_dir;            /* absolute; the fall-back lies below it */
    uint64_t data_id;                /* of the data directory */
    uint64_t limit_bytes;            /* --memory-limit; 0: half of what is free */
    enum ms_worker_end previous_end; /* of the storaged before this one */
    const char *boot_id_file;        /* NULL: the kernel's */
};

/* Room below which a file system is not worth being used for the memory engine. */
#define MEMORY_STATE_DIR_BYTES_MIN (UINT64_C(64) << 20)

/*
 * Finds or makes the directory, takes its owner lock, removes what dead nodes left beside it, and
 * judges what an earlier storaged of this node left in it. MS_EBUSY: another process holds the
 * lock. MS_EIO: memory_dir, which somebody asked for, is no directory. Where it has too little
 * room, cannot be written to, or has our name taken by somebody else, the fall-back serves; the
 * error is that of the fall-back.
 */
int memory_state_dir_open(const struct memory_state_dir_options *options, struct state_dir **out,
                     struct ms_err *err);

/* ---- of a home that was opened here --------------------------------------------------------- */

/* A constant phrase: why what was left may not be trusted; NULL if it may. */
const char *memory_state_dir_invalid_reason(const struct state_dir *dir);

/* The bound that results from options and free room. */
uint64_t memory_state_dir_limit_bytes(const struct state_dir *dir);

/* Why the data directory is used instead of memory_dir (worth a warning); NULL when it is not. */
const char *memory_state_dir_fallback_reason(const struct state_dir *dir);

/* The descriptor of the poison marker, for fatal_arm; borrowed, valid until close. */
int memory_state_dir_marker_fd(const struct state_dir *dir);

#endif
