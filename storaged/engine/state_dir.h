/*
 * state_home: where the states of an engine lie, which of them is in use, and what of them a start
 * may go on with.
 *
 *   DIRECTORY/epoch-N/   one state: an environment of LMDB, a database of RocksDB
 *
 * As a rule there is one. A second one is built beside it from a snapshot, and takes its place at
 * once; a crash in between leaves both, and the next start knows which of them counts. What is in a
 * state is the engine's business, whether it fits the log is rebuild's.
 */
#ifndef METASTORE_STORAGED_ENGINE_STATE_DIR_H
#define METASTORE_STORAGED_ENGINE_STATE_DIR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/engine/engine.h"

#define STATE_DIR_PATH_BYTES (4096 + 128)

/* Where one state lies. */
struct state_location {
    uint64_t epoch; /* differs from that of every other */
    char path[STATE_DIR_PATH_BYTES];
};

struct state_dir;

/* What differs from engine to engine. */
struct state_dir_ops {
    void (*close)(struct state_dir *state_dir, bool stopped);
    int (*open_existing)(struct state_dir *state_dir, struct engine **out, const char **invalid_reason,
                     struct ms_err *err);
    int (*create)(const struct state_dir *state_dir, const char *path, struct engine **out,
                  struct ms_err *err);
    /* NULL: nothing would be lost. */
    int (*checkpoint)(const struct state_dir *state_dir, struct engine *engine, uint64_t budget_ms,
                 struct ms_err *err);
    /*
     * What was applied survives the process and the machine, up to the last flush. Then a state
     * that contradicts the log is damage; else it is only old, and made anew.
     */
    bool durable;
    bool shared; /* other processes can read a state where it lies */
};

/* Every implementation's object begins with one of these, and fills it in. */
struct state_dir {
    const struct state_dir_ops *ops;
    int dir_fd;                /* the directory; the implementation's */
    struct state_location in_use; /* epoch 0: none is */
    bool from_checkpoint;            /* that was made of what state_home_leave left */
    char directory[STATE_DIR_PATH_BYTES - 32];
};

/*
 * Closes it; its engines must be closed. stopped: in the orderly way, so that nothing has to be
 * kept that the log and the snapshots have. NULL is allowed.
 */
void state_dir_close(struct state_dir *state_dir, bool stopped);

/*
 * Before the orderly end: puts a copy of what would go with the memory where the next start finds
 * it. It may take budget_ms; MS_EAGAIN: that is too little; MS_ENOSPC, MS_EIO, MS_ENOMEM: the next
 * start goes by snapshots and the log. The engine has no batch open.
 */
int state_dir_checkpoint(const struct state_dir *state_dir, struct engine *engine, uint64_t budget_ms,
                     struct ms_err *err);

/*
 * Opens the state that an earlier process left. *out is NULL if there is none that may be trusted:
 * then *distrust is a constant phrase that says why. Other failures are errors, MS_ECORRUPT among
 * them where the state is durable.
 */
int state_dir_open_existing(struct state_dir *state_dir, struct engine **out, const char **invalid_reason,
                         struct ms_err *err);

/*
 * Makes a new, empty state the one in use. Can be repeated: each time it is another one. MS_ENOSPC,
 * MS_EIO, MS_ENOMEM.
 */
int state_dir_reset(struct state_dir *state_dir, struct engine **out, struct ms_err *err);

/* The start has come to its end with the state in use: all others go. MS_EIO. */
int state_dir_remove_unused(struct state_dir *state_dir, struct ms_err *err);

/* Makes a directory for a state beside the one in use. MS_ENOSPC, MS_EIO. */
int state_dir_new_epoch(struct state_dir *state_dir, struct state_location *out, struct ms_err *err);

/* An empty engine in that directory. Any thread. */
int state_dir_create_engine(const struct state_dir *state_dir, const struct state_location *location,
                      struct engine **out, struct ms_err *err);

/* From now on the state there is the one in use. Returns the epoch that was. */
uint64_t state_dir_switch(struct state_dir *state_dir, const struct state_location *location);

/* Removes a state that is not in use; one that is not there is MS_OK. Any thread. MS_EIO. */
int state_dir_remove(const struct state_dir *state_dir, uint64_t epoch, struct ms_err *err);

/* Of the state in use. */
uint64_t state_dir_epoch(const struct state_dir *state_dir);

/*
 * The directory in which other processes read the state in use; "": they have to ask this one.
 * Valid until another one is in use, or close.
 */
const char *state_dir_path(const struct state_dir *state_dir);

/* For implementations: the state of that epoch, which is there, is the one in use. */
void state_dir_use(struct state_dir *state_dir, uint64_t epoch);

#endif
