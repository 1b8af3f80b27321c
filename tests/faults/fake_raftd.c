/*
 * Plays the role of raftd for a storaged node in the same process. Holds both ends of each IPC
 * link, and runs the node's loop while waiting for the node's responses.
 */
#include "tests/faults/fake_raftd.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "common/ipc/entries.h"

#define RING_BYTES  (1u << 20)
#define CHUNK_BYTES 20000u

/* The test waits for a response for at most WAITS polls of WAIT_MS milliseconds each. */
#define WAITS   600
#define WAIT_MS 50

static void ignore_report(void *ctx, const struct ms_link_info *peer, const char *text)
{
    (void)ctx;
    (void)peer;
    (void)text;
}

static int make_pages(struct fake_raftd *raftd, struct ms_err *err)
{
    int rc = ms_status_page_create(MS_EVERY_ROLE, NULL, &raftd->page, err);

    if (rc == MS_OK) {
        rc = ms_metrics_page_create(NULL, &raftd->metrics, err);
    }
    return rc;
}

/* Calls store_node_run() until the storaged node has no more work to do. */
static int settle(struct fake_raftd *raftd, struct ms_err *err)
{
    int rc;

    do {
        rc = store_node_run(raftd->node, ms_clock_now(), err);
    } while (rc == MS_EAGAIN);
    /*
     * After a disk error, storaged must exit with MS_EXIT_DISK. That exit status tells the next
     * storaged process to keep the memory engine's data and to reread the Raft log from disk.
     * An unreadable RocksDB state is suspected of corruption instead.
     */
    if (rc == MS_EIO && !raftd->is_state_on_disk && store_node_exit(raftd->node) != MS_EXIT_DISK) {
        rc = ms_err_set(err, MS_EPROTO, 0, "a disk error produced the wrong exit status %d",
                        (int)store_node_exit(raftd->node));
    }
    return rc;
}

/* Waits for the next message of the given type, and discards messages of all other types. */
static int expect(struct fake_raftd *raftd, struct ms_link *link, enum ms_ipc_type type, void *body,
                  size_t body_bytes, struct ms_err *err)
{
    for (int i = 0; i < WAITS; i++) {
        struct pollfd wait[] = {{.fd = link->doorbell_fd, .events = POLLIN},
                                {.fd = store_node_fd(raftd->node), .events = POLLIN}};
        struct ms_ipc_message message;
        int rc = settle(raftd, err);

        while (rc == MS_OK && ms_link_receive(link, &message) == MS_OK) {
            bool matches = message.type == type;

            if (matches) {
                memcpy(body, message.body, body_bytes);
            }
            ms_link_release(link);
            ms_link_flush(link);
            if (matches) {
                return MS_OK;
            }
        }
        if (rc != MS_OK) {
            return rc;
        }
        if (ms_link_prepare_sleep(link)) {
            (void)poll(wait, 2, WAIT_MS);
            ms_link_clear_doorbell(link);
        }
        if (i % 10 == 9) {
            rc = store_node_tick(raftd->node, ms_clock_now(), err);
            if (rc != MS_OK && rc != MS_EAGAIN) {
                return rc;
            }
        }
    }
    return ms_err_set(err, MS_ETIMEDOUT, 0, "timed out waiting for %s", ms_ipc_name(type));
}

static int connect_link(struct fake_raftd *raftd, enum ms_link_kind kind, struct ms_link *raftd_end,
                        struct ms_err *err)
{
    struct ms_link_info info = {.kind = kind, .generation = 1, .peer_incarnation_id = 1};
    struct ms_link storaged_end;
    int left[MS_LINK_FD_COUNT];
    int right[MS_LINK_FD_COUNT];
    int rc = ms_link_create(&info, RING_BYTES, left, right, err);

    if (rc != MS_OK) {
        return rc;
    }
    info.peer_role = MS_ROLE_STORAGED;
    rc = ms_link_attach(raftd_end, &info, MS_ROLE_RAFTD, left, err);
    info.peer_role = MS_ROLE_RAFTD;
    if (rc != MS_OK) {
        for (size_t i = 0; i < MS_LINK_FD_COUNT; i++) {
            (void)close(right[i]);
        }
        return rc;
    }
    rc = ms_link_attach(&storaged_end, &info, MS_ROLE_STORAGED, right, err);
    return rc == MS_OK ? store_node_take_link(raftd->node, &storaged_end, err) : rc;
}

int fake_raftd_begin(struct fake_raftd *raftd, const struct ms_config *config,
                     enum ms_worker_end previous_end, struct ms_err *err)
{
    int rc;

    memset(raftd, 0, sizeof(*raftd));
    ms_link_init_closed(&raftd->log);
    ms_link_init_closed(&raftd->apply);
    raftd->is_state_on_disk = config->storage == MS_STORAGE_ROCKSDB;
    rc = make_pages(raftd, err);
    if (rc == MS_OK) {
        const struct store_node_options options = {
            .config = config,
            .previous_end = previous_end,
            .page = raftd->page,
            .metrics = ms_metrics_slot(raftd->metrics, MS_ROLE_STORAGED, 0),
            .report_peer = ignore_report};

        rc = store_node_create(&options, &raftd->node, err);
    }
    if (rc == MS_OK) {
        rc = connect_link(raftd, MS_LINK_RAFT_LOG, &raftd->log, err);
    }
    if (rc == MS_OK) {
        rc = connect_link(raftd, MS_LINK_RAFT_APPLY, &raftd->apply, err);
    }
    if (rc == MS_OK) {
        rc = expect(raftd, &raftd->log, MS_IPC_LOG_STATE, &raftd->log_state,
                    sizeof(raftd->log_state), err);
    }
    return rc == MS_OK ? expect(raftd, &raftd->apply, MS_IPC_APPLY_STATE, &raftd->apply_state,
                                sizeof(raftd->apply_state), err)
                       : rc;
}

void fake_raftd_end(struct fake_raftd *raftd)
{
    store_node_destroy(raftd->node);
    ms_link_fini(&raftd->log);
    ms_link_fini(&raftd->apply);
    if (raftd->page != NULL) {
        ms_status_page_unmap(raftd->page);
    }
    if (raftd->metrics != NULL) {
        ms_metrics_page_unmap(raftd->metrics);
    }
}

/* Sends an IPC message that consists of a fixed-size struct and a variable-length payload. */
static int send(struct ms_link *link, enum ms_ipc_type type, const void *fixed, size_t fixed_bytes,
                const void *payload, size_t payload_bytes, struct ms_err *err)
{
    void *body;
    void *dst;
    int rc = ms_link_begin(link, type, payload_bytes, &body, &dst);

    if (rc != MS_OK) {
        return ms_err_set(err, MS_ETIMEDOUT, 0, "cannot send %s: %s", ms_ipc_name(type),
                          ms_status_text(rc));
    }
    memcpy(body, fixed, fixed_bytes);
    if (payload_bytes > 0) {
        memcpy(dst, payload, payload_bytes);
    }
    ms_link_commit(link);
    ms_link_flush(link);
    return MS_OK;
}

static int send_entry(struct ms_link *link, enum ms_ipc_type type, const void *fixed,
                      size_t fixed_bytes, const struct apply_entry *entry, struct ms_err *err)
{
    static uint8_t payload[2 * STORE_SCRIPT_DATA_MAX];
    const struct ms_ipc_entry header = {.index = entry->index,
                                        .term = entry->term,
                                        .type = entry->type,
                                        .len_bytes = (uint32_t)entry->len_bytes};

    return send(link, type, fixed, fixed_bytes, payload,
                ms_entry_put(payload, &header, entry->data), err);
}

static int expect_durable(struct fake_raftd *raftd, struct ms_err *err)
{
    struct ms_log_durable durable = {.seq = 0};
    int rc = MS_OK;

    while (rc == MS_OK && durable.seq < raftd->seq) {
        rc = expect(raftd, &raftd->log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable), err);
    }
    return rc;
}

int fake_raftd_append(struct fake_raftd *raftd, const struct apply_entry *entry, raft_index commit,
                      struct ms_err *err)
{
    const struct ms_log_append message = {
        .seq = ++raftd->seq,
        .hard_state = {.term = entry->term, .vote = 1, .commit = commit},
        .first_index = entry->index,
        .count = 1,
        .has_hard_state = 1};
    int rc = send_entry(&raftd->log, MS_IPC_LOG_APPEND, &message, sizeof(message), entry, err);

    return rc == MS_OK ? expect_durable(raftd, err) : rc;
}

static int expect_applied(struct fake_raftd *raftd, raft_index index, struct ms_err *err)
{
    struct ms_apply_done done = {.applied = 0};
    int rc = MS_OK;

    while (rc == MS_OK && done.applied < index) {
        rc = expect(raftd, &raftd->apply, MS_IPC_APPLY_DONE, &done, sizeof(done), err);
    }
    return rc;
}

int fake_raftd_apply(struct fake_raftd *raftd, const struct apply_entry *entry, struct ms_err *err)
{
    const struct ms_apply_entries message = {.first_index = entry->index, .count = 1};
    int rc = send_entry(&raftd->apply, MS_IPC_APPLY_ENTRIES, &message, sizeof(message), entry, err);

    return rc == MS_OK ? expect_applied(raftd, entry->index, err) : rc;
}

static int expect_progress(struct fake_raftd *raftd, struct ms_snap_progress *out,
                           struct ms_err *err)
{
    int rc = expect(raftd, &raftd->apply, MS_IPC_SNAP_PROGRESS, out, sizeof(*out), err);

    return rc == MS_OK && out->status != MS_OK
               ? ms_err_set(err, out->status, 0, "the snapshot transfer failed")
               : rc;
}

int fake_raftd_send_snapshot(struct fake_raftd *raftd, const struct store_transfer *transfer,
                             struct ms_err *err)
{
    const struct ms_snap_receive receive = {.transfer = transfer->index,
                                            .index = transfer->index,
                                            .term = STORE_SCRIPT_TERM,
                                            .size_bytes = transfer->len_bytes};
    struct ms_snap_progress progress = {.complete = 0};
    uint64_t sent;
    int rc = send(&raftd->apply, MS_IPC_SNAP_RECEIVE, &receive, sizeof(receive), NULL, 0, err);

    if (rc == MS_OK) {
        rc = expect_progress(raftd, &progress, err);
    }
    sent = progress.offset;
    while (rc == MS_OK && progress.complete == 0) {
        struct ms_snap_write write = {.transfer = transfer->index, .offset = sent};
        size_t left = transfer->len_bytes - sent;
        size_t len_bytes = left < CHUNK_BYTES ? left : CHUNK_BYTES;

        if (len_bytes > 0) {
            rc = send(&raftd->apply, MS_IPC_SNAP_WRITE, &write, sizeof(write),
                      transfer->data + sent, len_bytes, err);
            sent += len_bytes;
        }
        if (rc == MS_OK) {
            rc = expect_progress(raftd, &progress, err);
        }
    }
    return rc;
}

int fake_raftd_record_snapshot(struct fake_raftd *raftd, const struct store_transfer *transfer,
                               struct ms_err *err)
{
    const struct ms_log_snapshot message = {
        .seq = ++raftd->seq,
        .hard_state = {.term = STORE_SCRIPT_TERM, .vote = 1, .commit = transfer->index},
        .index = transfer->index,
        .term = STORE_SCRIPT_TERM};
    int rc = send(&raftd->log, MS_IPC_LOG_SNAPSHOT, &message, sizeof(message), transfer->conf,
                  transfer->conf_bytes, err);

    return rc == MS_OK ? expect_durable(raftd, err) : rc;
}

int fake_raftd_install_snapshot(struct fake_raftd *raftd, const struct store_transfer *transfer,
                                struct ms_err *err)
{
    const struct ms_apply_snapshot message = {.index = transfer->index, .term = STORE_SCRIPT_TERM};
    int rc = send(&raftd->apply, MS_IPC_APPLY_SNAPSHOT, &message, sizeof(message), NULL, 0, err);

    return rc == MS_OK ? expect_applied(raftd, transfer->index, err) : rc;
}
