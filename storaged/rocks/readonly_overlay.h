/*
 * rocks_shadow: a directory of links to the files of a database that cannot be written.
 *
 * The library takes writes, even into memory, only where it could make some small files when it
 * opened. It makes them in the shadow.
 */
#ifndef METASTORE_STORAGED_ROCKS_READONLY_OVERLAY_H
#define METASTORE_STORAGED_ROCKS_READONLY_OVERLAY_H

#include <limits.h>

#include "common/err.h"
#include "storaged/rocks/db.h"

struct rocks_overlay {
    char path[PATH_MAX];
};

/* Makes one of options->directory below options->shadow_dir. MS_EIO: nothing is left of it. */
int rocks_overlay_init(struct rocks_overlay *overlay, const struct rocks_options *options,
                      struct ms_err *err);

/* Removes it, with all that the library has made there. */
void rocks_overlay_fini(const struct rocks_overlay *overlay);

#endif
