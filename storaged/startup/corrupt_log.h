/*
 * Keeps corrupt files of the Raft log aside, and finds all readable copies of a node's log.
 *
 * The files go to NODE_DIR/corrupt-log/STORE-GENERATION, where STORE is the name of the log's own
 * directory and GENERATION comes from the log mark. They stay there until the next corruption, and
 * for as long as the log is not repaired, because they may hold the last intact copy of an entry.
 * If the log is on another file system, they go to a subdirectory of the log instead.
 */
#ifndef METASTORE_STORAGED_STARTUP_CORRUPT_LOG_H
#define METASTORE_STORAGED_STARTUP_CORRUPT_LOG_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "storaged/log/mark.h"
#include "storaged/log/salvage.h"

/* Returns the name of the Raft log's directory for config->raft_log. */
const char *corrupt_log_store_name(const struct ms_config *config);

/* Returns the salvage reader for config->raft_log. */
log_salvage_reader *corrupt_log_reader(const struct ms_config *config);

/* Finds the path of the kept files of one generation. Returns MS_EINVAL or MS_EIO on failure. */
int corrupt_log_path(const struct ms_config *config, uint64_t generation,
                     char path[MS_CONFIG_PATH_BYTES], struct ms_err *err);

/*
 * Durably keeps files of the log aside, and advances the generation in mark->record. The caller
 * must then sync the mark. If `only` is not NULL, that one file is copied. Otherwise all files are
 * kept, as hard links if possible, so the caller must delete the originals and never modify them.
 * If `needs_all` is true, a copy that lacks unreadable blocks is a failure. Returns MS_ENOSPC,
 * MS_EIO or MS_ENOMEM on failure.
 */
int corrupt_log_keep(const struct ms_config *config, struct log_mark *mark, const char *only,
                     bool needs_all, struct ms_err *err);

/*
 * Durably replaces the files of the log with those in the directory `kept`, or with none if that is
 * NULL. The log's directory may be a link to another disk, and therefore stays. Returns MS_ENOSPC,
 * MS_EIO or MS_ENOMEM on failure.
 */
int corrupt_log_replace(const struct ms_config *config, const char *kept, struct ms_err *err);

/* Returns true if a state is next to the kept log, or if that cannot be determined. */
bool corrupt_log_has_state(const struct ms_config *config);

/*
 * Moves the unreadable RocksDB state at `path` next to the kept log, which is useless without it.
 * Returns false on failure, or if a state is there already.
 */
bool corrupt_log_keep_state(const struct ms_config *config, const char *path);

/*
 * Durably moves the closed RocksDB state of a member in quarantine next to the kept log. Does
 * nothing if there is none, or if a state is there already. Returns MS_ENOSPC or MS_EIO on failure.
 */
int corrupt_log_keep_quarantined_state(const struct ms_config *config, struct ms_err *err);

/*
 * Durably makes the kept state, if any, the newest one. If it came from a quarantine, that begins
 * again, so that the state must verify before it is served. Returns MS_ENOSPC or MS_EIO on failure.
 */
int corrupt_log_restore_state(const struct ms_config *config, struct ms_err *err);

/* Removes all kept files. If that fails, they only waste space. */
void corrupt_log_discard(const struct ms_config *config);

/* The log directories of one or more nodes, for log_salvage_run(). Zero-initialize this struct. */
struct corrupt_log_sources {
    struct log_salvage_source *items; /* Owned, as are the directory names. */
    size_t count;
    size_t capacity;
    /* The most up-to-date entry that any of the nodes is known to have stored. */
    struct ms_log_position stored;
    /* True if a node may have stored later entries: its log mark is missing or not exact. */
    bool is_uncertain;
};

/* Selects kept files. */
enum corrupt_log_scope {
    CORRUPT_LOG_UNREPAIRED, /* Only those of a log that has not been repaired. */
    CORRUPT_LOG_ALL,        /* Also those whose last entries may have been overwritten since. */
};

/*
 * Adds the log of a stopped node, and then the kept files in `scope`, newest first. A directory
 * that cannot be looked up is added too, so that reading it reports the error. Uses only
 * config->node_dir and config->raft_log. Returns MS_ENOMEM, MS_EINVAL or MS_EIO on failure.
 */
int corrupt_log_sources_add(struct corrupt_log_sources *sources, const struct ms_config *config,
                            enum corrupt_log_scope scope, struct ms_err *err);

/* Frees the list. */
void corrupt_log_sources_fini(struct corrupt_log_sources *sources);

#endif
