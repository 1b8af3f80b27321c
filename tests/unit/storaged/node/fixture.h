/*
 * Runs a complete storaged (struct store_node) in the test process. The test acts as raftd and
 * apid.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_NODE_FIXTURE_H
#define METASTORE_TESTS_UNIT_STORAGED_NODE_FIXTURE_H

#include <criterion/criterion.h>

#include "common/base/log.h"
#include "common/kv/command.h"
#include "common/memdb/dirs.h"
#include "common/status/metrics_render.h"
#include "storaged/node/node.h"
#include "tests/unit/storaged/link_fixture.h"
#include "tests/unit/storaged/store_fixture.h"

#define CLIENT_ID UINT64_C(77)

/*
 * A test file can define these macros before including this header to select a different storage
 * backend.
 */
#ifndef FIXTURE_STORAGE
#define FIXTURE_STORAGE  MS_STORAGE_MEMORY
#define FIXTURE_RAFT_LOG MS_RAFT_LOG_WAL
#endif

/*
 * True if the state is stored on disk. False if it is in memory, in which case it is rebuilt after
 * storaged crashes.
 */
#define FIXTURE_ON_DISK (FIXTURE_STORAGE == MS_STORAGE_ROCKSDB)

struct node_fixture {
    char root[FIXTURE_PATH_BYTES];
    struct ms_config config;
    uint64_t run_id;
    bool data_was_used;
    struct ms_status_page *page;
    struct ms_metrics_page *metrics_page;
    struct store_node *node;
    struct ms_link log;
    struct ms_link apply;
    struct ms_link api;
    uint64_t seq;      /* sequence number of the last LOG_APPEND */
    raft_index index;  /* index of the last entry */
    raft_term term;    /* term of the next entry */
    unsigned reports;  /* number of protocol violations reported */
    uint32_t reported; /* kind of IPC link on which storaged last reported a protocol violation */
    unsigned taken;    /* number of snapshot requests that succeeded */
    struct ms_control_snapshot_taken last_taken;
    int taken_fd;             /* descriptor of the last snapshot, or -1 */
    unsigned failed;          /* number of snapshot requests that failed */
    struct ms_err last_error; /* error of the last failed snapshot request */
};

/* Records a completed snapshot request and keeps a duplicate of its descriptor. */
static inline void fixture_on_taken(void *ctx, const struct ms_control_snapshot_taken *taken,
                                    int fd)
{
    struct node_fixture *f = ctx;

    f->taken++;
    f->last_taken = *taken;
    if (f->taken_fd >= 0) {
        (void)close(f->taken_fd);
    }
    f->taken_fd = dup(fd);
    cr_assert_geq(f->taken_fd, 0);
}

/* Records a failed snapshot request. */
static inline void fixture_on_snapshot_failed(void *ctx, uint64_t request, const struct ms_err *err)
{
    struct node_fixture *f = ctx;

    cr_assert_gt(request, 0);
    f->failed++;
    f->last_error = *err;
}

/* Records a protocol violation that the node reported. */
static inline void fixture_report(void *ctx, const struct ms_link_info *peer, const char *text)
{
    struct node_fixture *f = ctx;

    cr_assert_not_null(text);
    f->reports++;
    f->reported = peer->kind;
}

/* Tries to create the node. previous_end describes how the previous storaged exited. */
static inline int fixture_try_start(struct node_fixture *f, enum ms_worker_end previous_end,
                                    struct ms_err *err)
{
    const struct store_node_options options = {
        .config = &f->config,
        .run_id = previous_end == MS_END_NONE ? ++f->run_id : f->run_id,
        .previous_end = previous_end,
        .data_was_used = f->data_was_used,
        .page = f->page,
        .metrics = ms_metrics_slot(f->metrics_page, MS_ROLE_STORAGED, 0),
        .report_peer = fixture_report,
        .snapshot_events = {.taken = fixture_on_taken,
                            .failed = fixture_on_snapshot_failed,
                            .ctx = f},
        .ctx = f};

    return store_node_create(&options, &f->node, err);
}

/* Creates the node, which must succeed. */
static inline void fixture_start(struct node_fixture *f, enum ms_worker_end previous_end)
{
    struct ms_err err = {.status = MS_OK};

    cr_assert_eq(fixture_try_start(f, previous_end, &err), MS_OK, "%s", err.text);
}

/* Creates the directories, configuration and shared pages, and starts the node. */
static inline void fixture_init(struct node_fixture *f)
{
    char path[FIXTURE_PATH_BYTES + 16];

    memset(f, 0, sizeof(*f));
    f->taken_fd = -1;
    f->term = 1;
    ms_log_init("test", MS_LOG_TEXT, MS_LOG_ERROR);
    fixture_make_dir(f->root);
    f->config = (struct ms_config){.id = 1,
                                   .history = 1000000,
                                   .snapshot_count = 1000000,
                                   .snapshot_catch_up_entries = 5,
                                   .max_request_bytes = 1 << 16,
                                   .memory_limit_bytes = 64 << 20,
                                   .storage = FIXTURE_STORAGE,
                                   .raft_log = FIXTURE_RAFT_LOG,
                                   .rocks_cache_bytes = 8 << 20,
                                   .rocks_write_buffer_bytes = 1 << 20,
                                   .rocks_background_jobs = 1,
                                   .rocks_bloom_bits = 10};
    (void)snprintf(f->config.node_dir, sizeof(f->config.node_dir), "%s/node", f->root);
    (void)snprintf(f->config.memory_dir, sizeof(f->config.memory_dir), "%s/memory", f->root);
    (void)snprintf(path, sizeof(path), "%s/node", f->root);
    cr_assert(mkdir(path, 0700) == 0);
    (void)snprintf(path, sizeof(path), "%s/memory", f->root);
    cr_assert(mkdir(path, 0700) == 0);
    cr_assert_eq(ms_status_page_create(MS_EVERY_ROLE, NULL, &f->page, NULL), MS_OK);
    cr_assert_eq(ms_metrics_page_create(NULL, &f->metrics_page, NULL), MS_OK);
    ms_link_init_closed(&f->log);
    ms_link_init_closed(&f->apply);
    ms_link_init_closed(&f->api);
    fixture_start(f, MS_END_NONE);
}

/* Destroys the node and removes its directories. */
static inline void fixture_fini(struct node_fixture *f)
{
    store_node_destroy(f->node);
    if (f->taken_fd >= 0) {
        (void)close(f->taken_fd);
    }
    ms_link_fini(&f->log);
    ms_link_fini(&f->apply);
    ms_link_fini(&f->api);
    ms_status_page_unmap(f->page);
    ms_metrics_page_unmap(f->metrics_page);
    fixture_remove_dir(f->root);
}

/* Lets the node process its pending work until it is idle. */
static inline void fixture_run_until_idle(struct node_fixture *f)
{
    struct ms_err err = {.status = MS_OK};
    int rc;

    do {
        rc = store_node_run(f->node, ms_clock_now(), &err);
        cr_assert(rc == MS_OK || rc == MS_EAGAIN, "%s", err.text);
    } while (rc == MS_EAGAIN);
}

/* Runs one tick of the node and asserts that it succeeds. */
static inline void fixture_tick(struct node_fixture *f)
{
    struct ms_err err = {.status = MS_OK};
    int rc = store_node_tick(f->node, ms_clock_now(), &err);

    cr_assert(rc == MS_OK || rc == MS_EAGAIN, "%s", err.text);
}

/* Buffer for a message payload. */
struct fixture_payload {
    size_t len_bytes;
    uint8_t data[2 * LINK_FIXTURE_RING];
};

/* Runs the node until a message arrives on link. The caller must call ms_link_release(). */
static inline void fixture_await(struct node_fixture *f, struct ms_link *link,
                                 struct ms_ipc_message *message)
{
    for (int i = 0; i < 1000; i++) {
        struct pollfd wait[2] = {{.fd = link->doorbell_fd, .events = POLLIN},
                                 {.fd = store_node_fd(f->node), .events = POLLIN}};

        fixture_run_until_idle(f);
        if (ms_link_receive(link, message) == MS_OK) {
            return;
        }
        /*
         * Flush the link, so that the node learns of any freed space in the IPC ring. The node may
         * be waiting for that space to send the next part of a message.
         */
        ms_link_flush(link);
        if (ms_link_prepare_sleep(link)) {
            if (poll(wait, 2, 100) == 0) {
                fixture_tick(f);
            }
            ms_link_clear_doorbell(link);
        }
    }
    cr_assert_fail("timed out waiting for a message");
}

/*
 * Waits for the next message, asserts its type, and copies its header and payload. payload may be
 * NULL.
 */
static inline void fixture_expect_payload(struct node_fixture *f, struct ms_link *link,
                                          enum ms_ipc_type type, void *body, size_t body_bytes,
                                          struct fixture_payload *payload)
{
    struct ms_ipc_message message = {.type = type};

    fixture_await(f, link, &message);
    cr_assert_eq(message.type, type, "received %s, expected %s", ms_ipc_name(message.type),
                 ms_ipc_name(type));
    memcpy(body, message.body, body_bytes);
    if (payload != NULL) {
        payload->len_bytes = message.payload_bytes;
        memcpy(payload->data, message.payload, message.payload_bytes);
    }
    ms_link_release(link);
    ms_link_flush(link);
}

/* Waits for the next message, asserts its type, and copies its header to body. */
static inline void fixture_expect(struct node_fixture *f, struct ms_link *link,
                                  enum ms_ipc_type type, void *body, size_t body_bytes)
{
    fixture_expect_payload(f, link, type, body, body_bytes, NULL);
}

/* Sends a message that has no payload. */
static inline void fixture_send(struct ms_link *link, enum ms_ipc_type type, const void *body)
{
    cr_assert_eq(ms_link_send(link, type, body), MS_OK);
    ms_link_flush(link);
}

/* Returns the current value of a storaged metric. */
static inline uint64_t fixture_metric(const struct node_fixture *f, enum ms_metric metric)
{
    return ms_metrics_get(ms_metrics_slot(f->metrics_page, MS_ROLE_STORAGED, 0), metric);
}

/* Runs the node until it is idle, and returns true if no message is pending on link. */
static inline bool fixture_is_silent(struct node_fixture *f, struct ms_link *link)
{
    struct ms_ipc_message message;

    fixture_run_until_idle(f);
    return ms_link_receive(link, &message) == MS_EAGAIN;
}

/* Creates a link, attaches one end to the node, and stores the other end in *remote_end. */
static inline void fixture_take_link(struct node_fixture *f, enum ms_link_kind kind,
                                     enum ms_role role, uint64_t client_id,
                                     struct ms_link *remote_end)
{
    struct ms_err err = {.status = MS_OK};
    struct ms_link local_end;
    struct ms_link made;

    link_fixture_make(kind, role, client_id, &local_end, &made);
    cr_assert_eq(store_node_take_link(f->node, &local_end, &err), MS_OK, "%s", err.text);
    ms_link_fini(remote_end);
    *remote_end = made;
}

/*
 * Connects a simulated raftd to the node, and receives the node's initial LOG_STATE and APPLY_STATE
 * messages.
 */
static inline void fixture_connect_raftd(struct node_fixture *f, struct ms_log_state *log,
                                         struct ms_apply_state *apply)
{
    static uint64_t client_id;

    client_id++;
    fixture_take_link(f, MS_LINK_RAFT_LOG, MS_ROLE_RAFTD, client_id, &f->log);
    fixture_take_link(f, MS_LINK_RAFT_APPLY, MS_ROLE_RAFTD, client_id, &f->apply);
    fixture_expect(f, &f->log, MS_IPC_LOG_STATE, log, sizeof(*log));
    fixture_expect(f, &f->apply, MS_IPC_APPLY_STATE, apply, sizeof(*apply));
    f->seq = 0;
    f->index = log->last_index;
}

/* Connects a new apid, receives the engine's location, and asserts that the engine is not full. */
static inline void fixture_connect_apid(struct node_fixture *f, struct ms_store_opened *opened)
{
    struct ms_store_space space;

    fixture_take_link(f, MS_LINK_API_STORE, MS_ROLE_APID, CLIENT_ID, &f->api);
    fixture_expect(f, &f->api, MS_IPC_STORE_OPENED, opened, sizeof(*opened));
    fixture_expect(f, &f->api, MS_IPC_STORE_SPACE, &space, sizeof(space));
    cr_assert_eq(space.memory_full, 0);
}

/* Encodes a PUT of the key "k<number>" as apid would. Returns the encoded length. */
static inline size_t fixture_encode_put(uint64_t number, uint8_t dst[256])
{
    char key[32];
    struct ms_command command = {.kind = MS_COMMAND_PUT,
                                 .id = {.client_id = CLIENT_ID, .seq = number},
                                 .key = (const uint8_t *)key,
                                 .value = (const uint8_t *)"value",
                                 .value_bytes = 5};

    command.key_bytes = (size_t)snprintf(key, sizeof(key), "k%llu", (unsigned long long)number);
    ms_command_encode(&command, dst);
    return ms_command_encoded_bytes(&command);
}

/* Appends the next entry to the log and waits until it is durable. The entry is not applied. */
static inline void fixture_append(struct node_fixture *f, uint64_t number)
{
    struct ms_log_append message = {.seq = f->seq + 1,
                                    .first_index = f->index + 1,
                                    .count = 1,
                                    .has_hard_state = 1,
                                    .hard_state = {.term = f->term, .vote = 1, .commit = f->index}};
    uint8_t data[256];
    struct log_entry entry = {.term = f->term, .data = data};
    struct ms_log_durable durable;

    f->seq++;
    f->index++;
    entry.data_bytes = (uint32_t)fixture_encode_put(number, data);
    cr_assert_eq(link_fixture_entries(&f->log, MS_IPC_LOG_APPEND, &message, sizeof(message),
                                      f->index, 1, &entry),
                 MS_OK);
    link_fixture_expect(&f->log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    cr_assert_eq(durable.seq, f->seq);
}

/* Sends APPLY_ENTRIES with one entry at index, which puts the key "k<number>". */
static inline void fixture_send_apply(struct node_fixture *f, raft_index index, uint64_t number)
{
    struct ms_apply_entries message = {.first_index = index, .count = 1};
    uint8_t data[256];
    struct log_entry entry = {.term = 1, .data = data};

    entry.data_bytes = (uint32_t)fixture_encode_put(number, data);
    cr_assert_eq(link_fixture_entries(&f->apply, MS_IPC_APPLY_ENTRIES, &message, sizeof(message),
                                      index, 1, &entry),
                 MS_OK);
}

/* Appends and applies one PUT, and checks its acknowledgment and result. */
static inline void fixture_do_put(struct node_fixture *f, uint64_t number)
{
    struct ms_apply_result result;
    struct ms_apply_done done;

    fixture_append(f, number);
    fixture_send_apply(f, f->index, number);
    fixture_expect(f, &f->apply, MS_IPC_APPLY_DONE, &done, sizeof(done));
    cr_assert_eq(done.applied, f->index);
    fixture_expect(f, &f->api, MS_IPC_APPLY_RESULT, &result, sizeof(result));
    cr_assert_eq(result.id.seq, number);
    cr_assert_eq(result.code, MS_RESULT_OK);
}

/* Destroys the node as SIGKILL would, and starts a new node. */
static inline void fixture_restart(struct node_fixture *f, enum ms_worker_end end)
{
    store_node_destroy(f->node);
    ms_link_fini(&f->log);
    ms_link_fini(&f->apply);
    ms_link_fini(&f->api);
    fixture_start(f, end);
}

/* Removes the empty state directories, as the supervisor does, and checks that nothing is left. */
static inline void fixture_expect_no_memory_files(const struct node_fixture *f)
{
    struct ms_memdb_dirs dirs;

    ms_memdb_dirs_init(&dirs, f->config.memory_dir, f->config.node_dir);
    ms_memdb_dirs_remove(&dirs);
    cr_assert(rmdir(f->config.memory_dir) == 0, "--memory-dir is not empty");
    cr_assert(mkdir(f->config.memory_dir, 0700) == 0);
}

#endif
