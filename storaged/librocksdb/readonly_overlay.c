/*
 * Creates and removes the symbolic links of a read-only overlay.
 */
#include "storaged/librocksdb/readonly_overlay.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/os/dir.h"

/*
 * Returns true if the named file needs a symbolic link in the overlay, a writable directory that
 * stands in for a database on a read-only disk. Links are needed for SST files and for the files
 * that list the SST files. RocksDB recreates all other files.
 */
static bool is_needed(const char *name)
{
    return strstr(name, ".sst") != NULL || strstr(name, "MANIFEST-") != NULL ||
           strcmp(name, "CURRENT") == 0;
}

static bool join(char dst[PATH_MAX], const char *directory, const char *name)
{
    return snprintf(dst, PATH_MAX, "%s/%s", directory, name) < PATH_MAX;
}

static int link_files(const struct rocks_overlay *overlay, const char *directory,
                      struct ms_err *err)
{
    char absolute[PATH_MAX];
    struct ms_dir dir;
    int rc = MS_OK;

    if (realpath(directory, absolute) == NULL) {
        return ms_err_set(err, MS_EIO, errno, "cannot read directory %s", directory);
    }
    dir = ms_dir_open(AT_FDCWD, absolute);
    while (ms_dir_next(&dir)) {
        char target[PATH_MAX];
        char name[PATH_MAX];

        if (is_needed(dir.name) &&
            (!join(target, absolute, dir.name) || !join(name, overlay->path, dir.name) ||
             symlinkat(target, AT_FDCWD, name) != 0)) {
            rc = ms_err_set(err, MS_EIO, errno, "cannot create a link to %s in %s", dir.name,
                            overlay->path);
            break;
        }
    }
    return ms_dir_close(&dir, rc, directory, err);
}

int rocks_overlay_init(struct rocks_overlay *overlay, const struct rocks_options *options,
                       struct ms_err *err)
{
    int rc;

    if (!join(overlay->path, options->overlay_dir, "metastore-shadow-XXXXXX") ||
        mkdtemp(overlay->path) == NULL) {
        return ms_err_set(err, MS_EIO, errno, "cannot create a directory in %s",
                          options->overlay_dir);
    }
    rc = link_files(overlay, options->directory, err);
    if (rc != MS_OK) {
        rocks_overlay_fini(overlay);
    }
    return rc;
}

void rocks_overlay_fini(const struct rocks_overlay *overlay)
{
    /*
     * Errors are ignored. The overlay's links to the database files use almost no space, so it is
     * harmless to leave them behind.
     */
    (void)ms_dir_remove(AT_FDCWD, overlay->path, NULL);
}
