#include "supervisor/ctl/client/download.h"

#include <sys/param.h>

#include "common/base/clock.h"

/*
 * The timeout for the first byte of a snapshot, as a multiple of the request timeout. It is long
 * because the server may have to write the whole snapshot first.
 */
#define START_TIMEOUTS 30

struct download {
    struct grpc_call *call;
    client_part_fn *on_part;
    void *ctx;
    uint64_t done_bytes;
    uint64_t total_bytes;
    struct ms_instant give_up_at;
};

/* Waits briefly for the next part of the snapshot, and delivers the part if it has arrived. */
static int receive_part(const struct client *client, struct download *download, struct ms_err *err)
{
    const struct connection_wait wait =
        client_wait(client, ms_clock_add_ms(ms_clock_now(), CONNECTION_TICK_MS));
    const struct v3_snapshot_response *part;
    struct message message = {0};
    struct ms_bytes encoded;
    int rc = grpc_receive(download->call, &wait, &encoded, err);

    if (rc == MS_EAGAIN) {
        return client_has_passed(download->give_up_at)
                   ? ms_err_set(err, MS_EUNAVAILABLE, 0,
                                "timed out waiting for the snapshot; a large store may need a "
                                "longer --timeout")
                   : download->on_part(download->ctx, ms_bytes_of_text(""), download->total_bytes,
                                       err);
    }
    if (rc != MS_OK) {
        return rc == MS_EUNAVAILABLE && grpc_is_complete(download->call) ? MS_OK : rc;
    }
    MS_TRY_GOTO(out, message_decode(&message, &v3_snapshot_response_type, encoded, err));
    part = message.fields;
    download->done_bytes += part->blob.len_bytes;
    download->total_bytes = download->done_bytes + part->remaining_bytes;
    rc = download->on_part(download->ctx,
                           ms_bytes_of(ms_bytes_chars(part->blob), part->blob.len_bytes),
                           download->total_bytes, err);
    download->give_up_at = ms_clock_add_ms(ms_clock_now(), client->options.timeout_ms);
out:
    message_fini(&message);
    return rc;
}

int client_download(const struct client *client, enum client_call kind, enum v3_call_id method,
                    const void *request, client_part_fn *on_part, void *ctx, struct ms_err *err)
{
    const uint64_t start_ms = MIN(client->options.timeout_ms, UINT32_MAX) * START_TIMEOUTS;
    struct download download = {
        .on_part = on_part, .ctx = ctx, .give_up_at = ms_clock_add_ms(ms_clock_now(), start_ms)};
    struct grpc_channel *channel = NULL;
    int rc;

    MS_TRY_GOTO(out, grpc_channel_create(&client->options.tls, &channel, err));
    MS_TRY_GOTO(out,
                client_begin_stream(client, channel, kind, method, request, &download.call, err));
    while (!grpc_is_complete(download.call)) {
        MS_TRY_GOTO(out, receive_part(client, &download, err));
    }
out:
    grpc_end(download.call);
    grpc_channel_destroy(channel);
    return rc;
}
