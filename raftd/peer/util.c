/*
 * Helpers shared by the peer transport: time, scheduling and rate-limited warnings.
 */
#include <assert.h>
#include <stdlib.h>

#include "raftd/peer/private.h"

/* Minimum time between two warnings of the same kind. */
#define WARNING_INTERVAL_MS 10000u

uint64_t peers_now_ms(const struct peers *peers)
{
    return uv_now(peers->options.loop);
}

void peers_wake(struct peers *peers)
{
    if (!peers->closing) {
        /* uv_idle_start() fails only if the callback is NULL. */
        (void)uv_idle_start(&peers->work, peers->on_work);
    }
}

void peers_handle_closed(struct peers *peers)
{
    assert(peers->open_handles > 0);
    peers->open_handles--;
    if (peers->open_handles == 0) {
        void (*closed)(void *ctx) = peers->closed;
        void *ctx = peers->closed_ctx;

        peer_tls_destroy(peers->tls);
        peer_compressor_fini(&peers->compressor);
        free(peers);
        closed(ctx);
    }
}

void peers_warn_limited(struct peers *peers, enum peer_warning kind, const char *msg,
                        const char *address, const char *detail)
{
    uint64_t now_ms = peers_now_ms(peers);

    if (peers->options.is_quiet) {
        return;
    }
    if (peers->last_warning_ms[kind] != 0 &&
        now_ms < peers->last_warning_ms[kind] + WARNING_INTERVAL_MS) {
        peers->warnings_suppressed[kind]++;
        return;
    }
    peers->last_warning_ms[kind] = now_ms > 0 ? now_ms : 1;
    ms_log(MS_LOG_WARN, msg, MS_F_STR("address", address), MS_F_STR("detail", detail),
           MS_F_U64("suppressed", peers->warnings_suppressed[kind]));
    peers->warnings_suppressed[kind] = 0;
}

bool peers_is_loopback_only(const struct peers *peers)
{
    return !peers->options.uses_tls && !peers->options.allows_plaintext;
}

void peers_count_traffic(const struct peers *peers, node_id peer,
                         const struct ms_peer_traffic *traffic)
{
    if (peers->options.metrics != NULL) {
        ms_metrics_add_peer(peers->options.metrics, peer, traffic);
    }
}
