/*
 * Tests how storaged handles a peer's snapshot that requires a newer cluster version.
 */
#include <glob.h>

#include "common/base/le.h"
#include "storaged/snapshot/chunk.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/node/install_fixture.h"

enum {
    LATER_VERSION = 77
};

Test(node_version, unsupported_snapshot_stops_the_node_and_is_discarded)
{
    uint8_t header[SNAPSHOT_HEADER_BYTES] = SNAPSHOT_MAGIC;
    uint8_t chunk[SNAPSHOT_CHUNK_HEADER_BYTES + sizeof(header)];
    const struct shipped_snapshot snapshot = {
        .index = 20, .term = LEADER_TERM, .size_bytes = sizeof(chunk)};
    char pattern[MS_CONFIG_PATH_BYTES + 16];
    struct ms_snap_progress progress;
    struct ms_apply_state apply;
    struct ms_log_state log;
    struct node_fixture f;
    struct ms_err err;
    glob_t files;
    int rc;

    ms_le_put_u32(header + strlen(SNAPSHOT_MAGIC), LATER_VERSION + 1);
    snapshot_chunk_encode_header(chunk, 0, false, header, sizeof(header));
    memcpy(chunk + SNAPSHOT_CHUNK_HEADER_BYTES, header, sizeof(header));

    fixture_init(&f);
    (void)snprintf(pattern, sizeof(pattern), "%s/snap/*", f.config.node_dir);
    fixture_connect_raftd(&f, &log, &apply);
    begin_transfer(&f, 1, &snapshot, &progress);
    cr_assert_eq(glob(pattern, 0, NULL, &files), 0);
    globfree(&files);

    send_chunk(&f, 1, chunk, sizeof(chunk), 0);
    while ((rc = store_node_run(f.node, ms_clock_now(), &err)) == MS_OK || rc == MS_EAGAIN) {
        struct pollfd wait = {.fd = store_node_fd(f.node), .events = POLLIN};

        cr_assert(rc == MS_EAGAIN || poll(&wait, 1, TEST_TIMEOUT_MS) == 1, "the node continues");
    }
    cr_assert_eq(rc, MS_EVERSION);
    cr_assert_not_null(strstr(err.text, "from a peer requires cluster version 77"), "%s", err.text);
    cr_assert_eq(store_node_exit(f.node), MS_EXIT_CANNOT_RUN);
    cr_assert_eq(glob(pattern, 0, NULL, &files), GLOB_NOMATCH);
    fixture_fini(&f);
}
