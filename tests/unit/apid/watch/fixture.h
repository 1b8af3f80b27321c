/*
 * Test fixture for apid/watch: an apid connected to a fake storaged, which serves the key history
 * stored in the variable `fake`.
 */
#ifndef METASTORE_TESTS_UNIT_APID_WATCH_FIXTURE_H
#define METASTORE_TESTS_UNIT_APID_WATCH_FIXTURE_H

#include "apid/watch/private.h"
#include "common/read/events_page.h"
#include "tests/unit/apid/api_fixture.h"
#include "tests/unit/common/read/fake_kv_reader.h"

#define PENDING 256

static struct fake_kv_reader fake;

/*
 * Pending requests from apid. Each waits for a log index that has not been applied yet. In this
 * fixture, the applied index equals the revision.
 */
static struct {
    struct ms_store_read request;
    uint8_t filter[MS_KEY_FILTER_BYTES_MAX];
    size_t filter_bytes;
} pending[PENDING];
static size_t pending_count;

/* Sends apid the page of history that a request asks for. */
static inline void respond(const struct ms_store_read *request, const uint8_t *filter,
                           size_t filter_bytes)
{
    const struct ms_kv_reader source = fake_kv_reader(&fake);
    struct ms_key_filter keys = {0};
    const struct ms_events_request wanted = {
        .keys = request->events.has_keys != 0 ? &keys : NULL,
        .from = {request->events.from_revision, request->events.from_sub},
        .prev_kv = request->events.prev_kv != 0,
    };
    struct ms_result_writer writer = {0};
    enum ms_result_code code;
    struct ms_events_page page;

    cr_assert_eq(ms_key_filter_decode(&keys, ms_bytes_of(filter, filter_bytes)), MS_OK);
    cr_assert_eq(ms_events_page_write(&source, &wanted, &writer, &code, &page), MS_OK);
    fixture_send_result(request->request, code, writer.data, writer.used);
    ms_result_writer_fini(&writer);
    ms_key_filter_fini(&keys);
}

/*
 * Responds to each pending request whose awaited index has been applied, and receives new requests
 * from apid.
 */
static inline void serve(void)
{
    struct ms_ipc_message message;

    for (size_t i = 0; i < pending_count;) {
        if (pending[i].request.index > fake.revision) {
            i++;
            continue;
        }
        respond(&pending[i].request, pending[i].filter, pending[i].filter_bytes);
        pending[i] = pending[--pending_count];
    }
    while (ms_link_receive(&fixture.storaged, &message) == MS_OK) {
        cr_assert_eq(message.type, MS_IPC_STORE_READ);
        cr_assert(pending_count < PENDING && message.payload_bytes <= sizeof(pending[0].filter));
        memcpy(&pending[pending_count].request, message.body, sizeof(struct ms_store_read));
        cr_assert_eq(pending[pending_count].request.kind, MS_STORE_READ_EVENTS);
        memcpy(pending[pending_count].filter, message.payload, message.payload_bytes);
        pending[pending_count++].filter_bytes = message.payload_bytes;
        ms_link_release(&fixture.storaged);
    }
}

/*
 * Runs one iteration of apid's event loop, and then responds to apid's requests as storaged would.
 */
static inline void run_iteration(void)
{
    fixture.apid.watches->gather_until.ns = 0; /* The tests count iterations, not time. */
    apid_run_once(&fixture.apid, 0);
    serve();
}

/* Starts apid with an empty fake store. */
static inline void start_with_history(void)
{
    fake = (struct fake_kv_reader){.revision = 1};
    fixture.storage = MS_STORAGE_ROCKSDB;
    fixture_start(5000);
    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_OPENED, &(struct ms_store_opened){.epoch = 1},
                     sizeof(struct ms_store_opened), NULL, 0);
}

#endif
