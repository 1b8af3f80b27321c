/*
 * Tests backups that an apid streams from storaged.
 */
#include "storaged/api/backups.h"
#include "storaged/offline/check.h"
#include "storaged/snapshot/sha256_trailer.h"
#include "tests/unit/storaged/node_fixture.h"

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

static void no_progress(void *ctx, const char *part, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)ctx;
    (void)part;
    cr_assert_leq(done_bytes, total_bytes);
}

/* Verifies a downloaded backup file and returns its applied index in *applied. */
static int check(int fd, raft_index *applied)
{
    static struct snapshot_summary facts;
    const struct check_events events = {.progress = no_progress};
    struct ms_err err;
    int rc = check_file(fd, "backup", &events, &facts, &err);

    *applied = facts.info.meta.applied;
    return rc;
}

Test(node_backup, chunks_form_a_snapshot_of_all_applied_entries)
{
    static struct fixture_payload payload;
    struct ms_backup_chunk chunk = {.size_bytes = 1};
    FILE *file = tmpfile();
    raft_index applied = 0;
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
    rewind(file);
    cr_assert_eq(check(fileno(file), &applied), MS_OK);
    cr_assert_eq(applied, PUTS);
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
