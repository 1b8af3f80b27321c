#include "storaged/offline/etcd_users.h"

#include <errno.h>
#include <unistd.h>

#include "common/base/wire.h"
#include "common/os/file.h"
#include "storaged/etcd/read_auth.h"
#include "storaged/etcd/schema.h"

#define PREFIX_BYTES 5

static void on_warning(void *ctx, const char *text)
{
    const struct check_events *events = ctx;

    events->finding(events->ctx, MS_OFFLINE_NOTICE, MS_OFFLINE_PART_ETCD, ".", text);
}

static bool write_rows(int fd, struct ms_auth_rows rows, off_t *offset)
{
    for (size_t i = 0; i < rows.count; i++) {
        const struct ms_auth_row *row = rows.items[i];
        uint8_t prefix[PREFIX_BYTES];
        struct ms_wire wire = ms_wire_writer(prefix, sizeof(prefix));

        ms_wire_constant(&wire, 0, 1);
        (void)ms_wire_be(&wire, row->encoded_bytes, 4);
        if (!ms_file_write_at(fd, prefix, sizeof(prefix), *offset) ||
            !ms_file_write_at(fd, row->encoded, row->encoded_bytes, *offset + PREFIX_BYTES)) {
            return false;
        }
        *offset += (off_t)(PREFIX_BYTES + row->encoded_bytes);
    }
    return true;
}

static bool write_state(int fd, const struct ms_auth *state)
{
    static const enum ms_auth_action order[] = {MS_AUTH_ADD_ROLE, MS_AUTH_GRANT_PERMISSION,
                                                MS_AUTH_ADD_USER, MS_AUTH_GRANT_ROLE,
                                                MS_AUTH_ENABLE};
    bool is_written = ftruncate(fd, 0) == 0;
    off_t offset = 0;

    for (size_t i = 0; is_written && i < sizeof(order) / sizeof(order[0]); i++) {
        is_written = write_rows(fd, ms_auth_all(state, order[i]), &offset);
    }
    return is_written;
}

int etcd_users_extract(int fd, const struct check_events *events, struct ms_err *err)
{
    const struct etcd_read_events read_events = {.warning = on_warning, .ctx = (void *)events};
    const off_t size = lseek(fd, 0, SEEK_END);
    struct etcd_auth auth = {.revision = 0};
    struct bolt_reader bolt;
    int rc;

    if (size < ETCD_SNAPSHOT_SHA256_BYTES) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the snapshot is truncated");
    }
    MS_TRY(bolt_reader_init(&bolt, fd, (uint64_t)size - ETCD_SNAPSHOT_SHA256_BYTES, err));
    MS_TRY_GOTO(out, etcd_auth_read(&bolt, &read_events, &auth, err));
    if (!write_state(fd, &auth.state)) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot write the temporary file");
    }
out:
    ms_auth_fini(&auth.state);
    return rc;
}
