/*
 * Tests backups that an apid streams from storaged.
 */
#include "storaged/api/backups.h"
#include "storaged/etcd/reader.h"
#include "storaged/node/private.h"
#include "tests/unit/storaged/node/fixture.h"

#define PUTS 300

/* The IPC ring is small, so that the snapshot is sent in several chunks. */
#define RING_BYTES 8192

static struct node_fixture f;

static void start(void)
{
    struct ms_err err = {.status = MS_OK};
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    struct ms_store_space space;
    struct ms_link local_end;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    link_fixture_make_sized(MS_LINK_API_STORE, MS_ROLE_APID, CLIENT_ID, RING_BYTES, &local_end,
                            &f.api);
    cr_assert_eq(store_node_take_link(f.node, &local_end, &err), MS_OK, "%s", err.text);
    fixture_expect(&f, &f.api, MS_IPC_STORE_OPENED, &opened, sizeof(opened));
    fixture_expect(&f, &f.api, MS_IPC_STORE_SPACE, &space, sizeof(space));
    for (uint64_t i = 1; i <= PUTS; i++) {
        fixture_do_put(&f, i);
    }
}

static struct ms_backup_chunk read_chunk(uint64_t request, uint64_t offset,
                                         struct fixture_payload *payload)
{
    const struct ms_backup_read read = {.request = request, .offset = offset};
    struct ms_backup_chunk chunk;

    fixture_send(&f.api, MS_IPC_BACKUP_READ, &read);
    fixture_expect_payload(&f, &f.api, MS_IPC_BACKUP_CHUNK, &chunk, sizeof(chunk), payload);
    cr_assert_eq(chunk.request, request);
    cr_assert_eq(chunk.offset, offset);
    return chunk;
}

static void on_warning(void *ctx, const char *text)
{
    (void)ctx;
    cr_assert_not_null(strstr(text, "no checksum"), "%s", text); /* apid adds the checksum. */
}

static void on_progress(void *ctx, const char *phase, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)ctx;
    (void)phase;
    (void)done_bytes;
    (void)total_bytes;
}

/* Verifies a downloaded backup file and returns its applied index. */
static raft_index applied_index_of(FILE *file)
{
    char path[32];
    const struct etcd_read_options options = {
        .path = path,
        .scratch_dir = f.config.node_dir,
        .sort_bytes = ETCD_READ_SORT_BYTES,
        .events = {.warning = on_warning, .progress = on_progress}};
    struct etcd_summary summary;
    struct ms_err err;

    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fileno(file));
    cr_assert_eq(etcd_reader_run(&options, &summary, &err), MS_OK, "%s", err.text);
    return summary.meta.applied;
}

Test(node_backup, chunks_form_a_snapshot_of_all_applied_entries)
{
    static struct fixture_payload payload;
    struct ms_backup_chunk chunk = {.size_bytes = 1};
    FILE *file = tmpfile();
    unsigned chunks = 0;

    cr_assert_not_null(file);
    start();
    for (uint64_t at = 0; at < chunk.size_bytes; at += payload.len_bytes) {
        chunk = read_chunk(1, at, &payload);
        cr_assert_eq(chunk.status, MS_OK);
        cr_assert_eq(fwrite(payload.data, 1, payload.len_bytes, file), payload.len_bytes);
        chunks++;
    }
    cr_assert_gt(chunks, 1);
    cr_assert_eq(chunk.size_bytes % 512, 0, "etcd's tools expect a multiple of 512 bytes");
    cr_assert_eq(fflush(file), 0);
    cr_assert_eq(applied_index_of(file), PUTS);
    cr_assert_eq(read_chunk(1, 100, &payload).status, MS_ENOENT,
                 "a completed backup must no longer be readable");
    (void)fclose(file);
    fixture_fini(&f);
}

Test(node_backup, concurrent_backups_are_limited)
{
    const struct ms_backup_end end = {.request = 1};
    static struct fixture_payload payload;

    start();
    for (uint64_t i = 1; i <= API_BACKUPS_MAX; i++) {
        cr_assert_eq(read_chunk(i, 0, &payload).status, MS_OK);
    }
    cr_assert_eq(read_chunk(9, 0, &payload).status, MS_EFULL);
    fixture_send(&f.api, MS_IPC_BACKUP_END, &end);
    cr_assert_eq(read_chunk(9, 0, &payload).status, MS_OK);
    fixture_fini(&f);
}

Test(node_backup, a_deleted_snapshot_is_released_when_disk_space_runs_out)
{
    static struct fixture_payload payload;
    struct api_backups *backups;
    uint64_t at;

    start();
    backups = &f.node->api.backups;
    cr_assert_eq(read_chunk(1, 0, &payload).status, MS_OK);
    at = payload.len_bytes;
    api_backups_check_space(backups, false, PUTS + 1);
    api_backups_check_space(backups, true, PUTS);
    cr_assert_eq(read_chunk(1, at, &payload).status, MS_OK);
    api_backups_check_space(backups, true, PUTS + 1);
    cr_assert_eq(read_chunk(1, at + payload.len_bytes, &payload).status, MS_ENOSPC);
    cr_assert_eq(read_chunk(2, 0, &payload).status, MS_OK);
    fixture_fini(&f);
}

/*
 * When an apid dies, the snapshots that it requested are discarded, and the slots that its backups
 * occupied in storaged become free.
 */
Test(node_backup, backups_end_when_their_apid_dies)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_APID};
    static struct fixture_payload payload;
    struct ms_store_opened opened;
    int status;

    start();
    for (uint64_t i = 1; i <= API_BACKUPS_MAX; i++) {
        const struct ms_backup_read read = {.request = i};

        fixture_send(&f.api, MS_IPC_BACKUP_READ, &read);
    }
    fixture_run_until_idle(&f);
    store_node_peer_down(f.node, &down);
    fixture_connect_apid(&f, &opened);
    do { /* Retry, because the snapshot that the dead apid requested might still be in progress. */
        status = read_chunk(1, 0, &payload).status;
    } while (status == MS_EFULL);
    cr_assert_eq(status, MS_OK);
    fixture_fini(&f);
}
