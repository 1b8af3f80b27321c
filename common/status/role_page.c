#include "common/status/role_page.h"

#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#include "common/os/file.h"
#include "common/os/shm.h"

static_assert(MS_ROLE_SUPERVISOR == 0, "the magic number must be the first word of the page");

int ms_role_page_create(const struct ms_role_page_kind *kind, enum ms_role writer, int *out_fds,
                        void **out, struct ms_err *err)
{
    int fds[MS_ROLE_COUNT];
    int rc;

    memset(fds, -1, sizeof(fds));
    for (int role = 0; role < MS_ROLE_COUNT; role++) {
        /* The other parts have no magic number, because a worker could overwrite it. */
        const size_t magic_bytes = role == MS_ROLE_SUPERVISOR ? sizeof(kind->magic) : 0;
        char name[64];

        (void)snprintf(name, sizeof(name), "metastore-%s-%s", kind->name, ms_role_name(role));
        MS_TRY_GOTO(out, ms_shm_create(name, MS_ROLE_PART_BYTES, &kind->magic, magic_bytes,
                                       &fds[role], err));
    }
    MS_TRY_GOTO(out, ms_role_page_map(kind, writer, fds, out, err));
    if (out_fds != NULL) {
        memcpy(out_fds, fds, sizeof(fds));
        return MS_OK;
    }

out:
    ms_role_page_close(fds);
    return rc;
}

int ms_role_page_map(const struct ms_role_page_kind *kind, enum ms_role writer,
                     const int fds[static MS_ROLE_COUNT], void **out, struct ms_err *err)
{
    struct ms_shm_part parts[MS_ROLE_COUNT];
    void *page;

    for (int role = 0; role < MS_ROLE_COUNT; role++) {
        parts[role] = (struct ms_shm_part){
            .fd = fds[role], .writable = writer == MS_EVERY_ROLE || role == (int)writer};
    }
    MS_TRY(ms_shm_map_parts(parts, MS_ROLE_COUNT, MS_ROLE_PART_BYTES, &page, err));
    /* A plain read is enough, because the number was written before the memfd was shared. */
    if (memcmp(page, &kind->magic, sizeof(kind->magic)) != 0) {
        ms_role_page_unmap(page);
        return ms_err_set(err, MS_ECORRUPT, 0, "%s page has an invalid magic number", kind->name);
    }
    *out = page;
    return MS_OK;
}

void ms_role_page_close(const int fds[static MS_ROLE_COUNT])
{
    for (int role = 0; role < MS_ROLE_COUNT; role++) {
        ms_file_close(fds[role]);
    }
}

void ms_role_page_unmap(void *page)
{
    if (page != NULL) {
        (void)munmap(page, MS_ROLE_PAGE_BYTES);
    }
}
