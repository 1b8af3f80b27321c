/*
 * Creates and removes the symbolic links of a read-only overlay.
 */
#include "storaged/rocks/readonly_overlay.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/*
 * Returns true for the SST files and the files that list them. RocksDB recreates all other files.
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
    DIR *list = realpath(directory, absolute) != NULL ? opendir(absolute) : NULL;
    const struct dirent *file;
    int rc = MS_OK;

    if (list == NULL) {
        return ms_err_set(err, MS_EIO, errno, "cannot read directory %s", directory);
    }
    while (rc == MS_OK && (file = readdir(list)) != NULL) {
        char target[PATH_MAX];
        char name[PATH_MAX];

        if (is_needed(file->d_name) &&
            (!join(target, absolute, file->d_name) || !join(name, overlay->path, file->d_name) ||
             symlink(target, name) != 0)) {
            rc = ms_err_set(err, MS_EIO, errno, "cannot create a link to %s in %s", file->d_name,
                            overlay->path);
        }
    }
    (void)closedir(list);
    return rc;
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
    DIR *list = opendir(overlay->path);
    const struct dirent *file;

    if (list == NULL) {
        return; /* The leftover links use almost no space. */
    }
    while ((file = readdir(list)) != NULL) {
        (void)unlinkat(dirfd(list), file->d_name, 0); /* This fails harmlessly for "." and "..". */
    }
    (void)closedir(list);
    (void)rmdir(overlay->path);
}
