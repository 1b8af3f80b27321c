#include "raftd/join/lookup_transport.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/log.h"
#include "raftd/storage/allocator.h"

static void on_closed(void *ctx)
{
    (void)ctx;
}

static void add_contact(struct lookup_transport *transport, node_id id, const char *urls)
{
    struct peers_member *contact = &transport->contacts[transport->contact_count++];

    *contact = (struct peers_member){.id = id};
    ms_peer_urls_at(urls, 0, contact->url);
    ms_peer_urls_at(urls, 1, contact->fallback_url);
}

static int dial_members(struct lookup_transport *transport, const struct ms_config *config,
                        struct ms_err *err)
{
    struct ms_config_member member;

    transport->contact_count = 0;
    while (transport->contact_count < MS_STATUS_MEMBERS_MAX &&
           ms_config_member_at(config, transport->contact_count, &member) == MS_OK) {
        add_contact(transport, member.id, member.peer_urls);
    }
    return peers_set_members(transport->peers, transport->contacts, transport->contact_count, err);
}

int lookup_transport_init(struct lookup_transport *transport, const struct ms_config *config,
                          const struct peers_events *events, int bundle_fd, struct ms_err *err)
{
    const struct peers_options options = {.loop = &transport->loop,
                                          .alloc = allocator_malloc,
                                          .self = config->id,
                                          .uses_tls = ms_config_peers_use_tls(config),
                                          .allows_plaintext = config->peer_allow_plaintext != 0,
                                          .is_quiet = transport->is_quiet,
                                          .heartbeat_ms = (uint32_t)config->heartbeat_interval_ms,
                                          .events = &transport->events};
    int rc = uv_loop_init(&transport->loop);

    if (rc != 0) {
        return ms_err_set(err, MS_EIO, -rc, "cannot create the event loop");
    }
    transport->events = *events;
    transport->peers = NULL;
    (void)uv_timer_init(&transport->loop, &transport->timer); /* uv_timer_init() cannot fail. */
    transport->timer.data = events->ctx;
    MS_TRY_GOTO(fail, peers_create(&options, &transport->peers, err));
    if (options.uses_tls) {
        MS_TRY_GOTO(fail, peers_set_credentials(transport->peers, bundle_fd, err));
    }
    MS_TRY_GOTO(fail, dial_members(transport, config, err));
    return MS_OK;

fail:
    lookup_transport_fini(transport);
    return rc;
}

static void on_deadline(uv_timer_t *timer)
{
    struct lookup_transport *transport = MS_CONTAINER_OF(timer, struct lookup_transport, timer);
    const uint64_t now_ms = uv_now(timer->loop);
    const uint64_t resolved_ms = peers_resolved_ms(transport->peers);
    const uint64_t spent_ms = now_ms - MIN(resolved_ms, now_ms);

    if (spent_ms < transport->timeout_ms) {
        (void)uv_timer_start(timer, on_deadline, transport->timeout_ms - spent_ms, 0);
    } else {
        uv_stop(timer->loop);
    }
}

void lookup_transport_set_deadline(struct lookup_transport *transport, uint64_t timeout_ms)
{
    transport->timeout_ms = timeout_ms;
    (void)uv_timer_start(&transport->timer, on_deadline, timeout_ms, 0);
}

static bool is_contact(const struct lookup_transport *transport, const char *urls)
{
    for (size_t i = 0; i < transport->contact_count; i++) {
        if (ms_peer_urls_overlap(transport->contacts[i].url, urls)) {
            return true;
        }
    }
    return false;
}

void lookup_transport_add(struct lookup_transport *transport, const struct ms_conf_state *conf)
{
    const size_t old_count = transport->contact_count;
    struct ms_err err;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        if (transport->contact_count < MS_STATUS_MEMBERS_MAX &&
            !is_contact(transport, conf->members[i].peer_url)) {
            add_contact(transport, transport->contact_count + 1, conf->members[i].peer_url);
        }
    }
    if (transport->contact_count > old_count &&
        peers_set_members(transport->peers, transport->contacts, transport->contact_count, &err) !=
            MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot dial a member of the cluster", &err);
    }
}

void lookup_transport_fini(struct lookup_transport *transport)
{
    if (transport->peers != NULL) {
        peers_close(transport->peers, on_closed, NULL);
    }
    uv_close((uv_handle_t *)&transport->timer, NULL);
    (void)uv_run(&transport->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&transport->loop);
}
