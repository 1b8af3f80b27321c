/*
 * Decides whether a node's files are in the data directory itself or in its subdirectory `member`.
 *
 * etcd keeps a member's data in DATA_DIR/member, and its operators copy, move and delete that
 * directory. A data directory that is created for etcd's command line therefore has the same
 * layout. An existing directory always keeps its layout, so that the release that created it can
 * still open it.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_LAYOUT_H
#define METASTORE_SUPERVISOR_DATADIR_LAYOUT_H

#include "common/base/err.h"
#include "common/config/config.h"

/* Returns true if directories_find_entry() succeeds. */
bool layout_has_entry(const char *dir, const char *name);

/*
 * Returns the directory that holds the node's files in the existing data directory `dir`. That is
 * either `dir` itself, or its subdirectory `member`, whose path is then written to `buffer`.
 */
const char *layout_node_dir(const char *dir, char buffer[static MS_CONFIG_PATH_BYTES]);

/*
 * Points config->node_dir to the subdirectory `member` of config->top_dir if the node's files are
 * there, or if the directory is new and is_for_etcd is true. Modifies no file. Returns MS_EUSAGE if
 * the path is too long, and MS_EIO if the disk fails.
 */
int layout_select(struct ms_config *config, bool is_for_etcd, struct ms_err *err);

/*
 * Fails with MS_EEXIST if config->node_dir is new, but --data-dir or --node-dir already holds data
 * in another layout. The node would hide that data behind an empty store, and so would a restore.
 * Only numbered nodes may share a directory. Call this function after layout_select().
 */
int layout_check_no_other_data(const struct ms_config *config, struct ms_err *err);

/* Returns true if the node's files are in the subdirectory `member`. */
bool layout_is_nested(const struct ms_config *config);

#endif
