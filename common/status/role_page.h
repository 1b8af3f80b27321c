/*
 * Shared memory with one part for each process role. The status page and the metrics page are such
 * pages.
 *
 * Each part is a separate memfd, so that a process can map its own role's part for writing and all
 * other parts read-only. The supervisor keeps the memfds open, so the contents outlive the workers.
 */
#ifndef METASTORE_COMMON_STATUS_ROLE_PAGE_H
#define METASTORE_COMMON_STATUS_ROLE_PAGE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/node/roles.h"

/* The parts are in the order of enum ms_role. A mapped page is aligned to its size. */
#define MS_ROLE_PART_BYTES ((size_t)2 << 20)
#define MS_ROLE_PAGE_BYTES (MS_ROLE_COUNT * MS_ROLE_PART_BYTES)

/* As the `writer` of a page, makes all parts writable. */
#define MS_EVERY_ROLE ((enum ms_role)MS_ROLE_COUNT)

struct ms_role_page_kind {
    const char *name; /* for error messages and the names of the memfds */
    uint64_t magic;   /* the first word of the supervisor's part */
};

/*
 * Creates a zeroed page and maps it as ms_role_page_map() does. Unless out_fds is NULL, it receives
 * the MS_ROLE_COUNT descriptors, which the caller then owns.
 */
int ms_role_page_create(const struct ms_role_page_kind *kind, enum ms_role writer, int *out_fds,
                        void **out, struct ms_err *err);

/*
 * Maps a page. Only the part of `writer` is writable. The caller keeps fds. Returns MS_ECORRUPT if
 * they are not a page of this kind.
 */
int ms_role_page_map(const struct ms_role_page_kind *kind, enum ms_role writer,
                     const int fds[static MS_ROLE_COUNT], void **out, struct ms_err *err);

/* Closes the descriptors of a page. Existing mappings stay valid. */
void ms_role_page_close(const int fds[static MS_ROLE_COUNT]);

/* Unmaps a page. page may be NULL. */
void ms_role_page_unmap(void *page);

#endif
