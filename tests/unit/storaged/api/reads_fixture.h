/*
 * A RocksDB engine and an IPC link, over which a test sends apid's reads.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_API_READS_FIXTURE_H
#define METASTORE_TESTS_UNIT_STORAGED_API_READS_FIXTURE_H

#include <sys/epoll.h>

#include "storaged/api/reads.h"
#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/engine_kinds.h"
#include "tests/unit/storaged/link_fixture.h"

#if MS_ROCKSDB

struct world {
    char dir[256];
    struct engine *engine;
    struct apply *apply;
    struct api_reads reads;
    struct api_reads_deferred deferred;
    struct ms_link local;
    struct ms_link remote;
    uint64_t seq;
    int epoll_fd;
    size_t work;
};

/* Creates an empty engine, its read threads and the link. */
static inline void world_init(struct world *world)
{
    memset(world, 0, sizeof(*world));
    fixture_make_dir(world->dir);
    MUST(create_rocks(world->dir, &world->engine, err));
    MUST(apply_create(world->engine, &world->apply, err));
    world->reads.engine = world->engine;
    world->reads.serves_keys = true;
    world->epoll_fd = epoll_create1(0);
    MUST(read_threads_init(&world->reads.threads, 2, 0, world->epoll_fd, err));
    link_fixture_make(MS_LINK_API_STORE, MS_ROLE_APID, 1, &world->local, &world->remote);
}

/* Frees everything, and removes the directory. */
static inline void world_fini(struct world *world)
{
    api_reads_deferred_fini(&world->deferred);
    read_threads_fini(&world->reads.threads);
    (void)close(world->epoll_fd);
    apply_destroy(world->apply);
    engine_close(world->engine);
    ms_link_fini(&world->local);
    ms_link_fini(&world->remote);
    fixture_remove_dir(world->dir);
}

/* Applies one command, which must succeed. */
static inline void change(struct world *world, enum ms_command_kind kind, const char *key,
                          const uint8_t *value, size_t value_bytes)
{
    const struct ms_command command = {.kind = kind,
                                       .id = {.client_id = 1, .seq = ++world->seq},
                                       .ack_seq = world->seq,
                                       .key = (const uint8_t *)key,
                                       .key_bytes = strlen(key),
                                       .value = value,
                                       .value_bytes = value_bytes};
    struct apply_result result = fixture_apply(world->engine, world->apply, &command);

    cr_assert_eq(result.code, MS_RESULT_OK);
    world->reads.applied++;
}

/* Applies a put. */
static inline void put(struct world *world, const char *key, const char *value)
{
    change(world, MS_COMMAND_PUT, key, (const uint8_t *)value, strlen(value));
}

/* Sends a request from apid's end of the link and returns the status of api_reads_handle(). */
static inline int send_request(struct world *world, enum ms_ipc_type type, const void *body,
                               size_t body_bytes, const char *payload, size_t payload_bytes)
{
    struct ms_ipc_message message;
    void *fixed;
    void *data;
    int rc;

    cr_assert_eq(ms_link_begin(&world->remote, type, payload_bytes, &fixed, &data), MS_OK);
    memcpy(fixed, body, body_bytes);
    if (payload_bytes > 0) {
        memcpy(data, payload, payload_bytes);
    }
    ms_link_commit(&world->remote);
    cr_assert_eq(ms_link_receive(&world->local, &message), MS_OK);
    rc = api_reads_handle(&world->reads, &message, &world->deferred, &world->local, &world->work);
    ms_link_release(&world->local);
    ms_link_flush(&world->local);
    return rc;
}

/* Sends the operation as STORE_READ and returns the status of api_reads_handle(). */
static inline int request_op(struct world *world, uint64_t request, raft_index index,
                             const struct ms_op *op)
{
    const struct ms_store_read read = {.request = request,
                                       .index = index,
                                       .kind = MS_STORE_READ_OP,
                                       .op.page_bytes =
                                           op->kind == MS_OP_RANGE ? op->get.page_bytes : 0};
    uint8_t encoded[256];

    cr_assert_leq(ms_op_encoded_bytes(op), sizeof(encoded));
    ms_op_encode(op, encoded);
    return send_request(world, MS_IPC_STORE_READ, &read, sizeof(read), (const char *)encoded,
                        ms_op_encoded_bytes(op));
}

/*
 * Receives the parts of a result that are waiting on the link. Returns true once the result's body
 * is complete.
 */
static inline bool take_parts(struct world *world, uint64_t request, struct ms_result_writer *body)
{
    struct ms_store_result header;
    struct ms_ipc_message message;
    int rc = ms_link_receive(&world->remote, &message);

    if (rc == MS_EAGAIN) {
        return false;
    }
    cr_assert_eq(rc, MS_OK);
    cr_assert_eq(message.type, MS_IPC_STORE_RESULT);
    memcpy(&header, message.body, sizeof(header));
    cr_assert_eq(header.request, request);
    cr_assert_eq(header.code, MS_RESULT_OK);
    cr_assert_eq(header.is_busy, 0);
    cr_assert_eq(ms_result_bytes(body, message.payload, message.payload_bytes), MS_OK);
    ms_link_release(&world->remote);
    return true;
}

/* Runs one step of the deferred reads, and sends the finished results. */
static inline void step(struct world *world)
{
    (void)api_reads_start_step(&world->reads, &world->deferred);
    api_reads_collect(&world->reads, &world->deferred, true);
    (void)api_reads_send_finished(&world->deferred, &world->local);
    (void)api_reads_run_deferred(&world->reads, &world->deferred, &world->local, 100, &world->work);
}

#endif

#endif
