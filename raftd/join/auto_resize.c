#include "raftd/join/auto_resize.h"

#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "raftd/join/lookup_transport.h"

struct auto_resize {
    const struct ms_config *config;
    struct lookup_transport transport;
    raft_index index;                  /* The log index of the newest membership from a leader. */
    char reason[MS_MEMBER_TEXT_BYTES]; /* What a leader last reported, or empty. */
    bool has_found_member;
    bool is_done;
};

static void fill_request(void *ctx, struct auto_request *out)
{
    const struct auto_resize *resize = ctx;
    struct ms_config_member member;

    out->operation = AUTO_RESIZE;
    /* out->urls cannot overflow, because the list is a copy of config->members without the ids. */
    for (uint64_t i = 0; ms_config_member_at(resize->config, i, &member) == MS_OK; i++) {
        const size_t used = strlen(out->urls);

        (void)snprintf(out->urls + used, sizeof(out->urls) - used, "%s%s", i > 0 ? " " : "",
                       member.peer_urls);
    }
}

static void on_response(void *ctx, node_id from, const struct auto_response *response)
{
    struct auto_resize *resize = ctx;

    (void)from;
    resize->has_found_member = resize->has_found_member || response->state >= AUTO_LEADERLESS;
    lookup_transport_add(&resize->transport, &response->conf);
    if (response->state != AUTO_LEADER || response->index < resize->index) {
        return;
    }
    if (response->is_done) {
        resize->is_done = true;
        uv_stop(&resize->transport.loop);
        return;
    }
    if (response->index > resize->index) {
        resize->index = response->index;
        lookup_transport_set_deadline(&resize->transport, resize->config->request_timeout_ms);
    }
    if (strcmp(response->text, resize->reason) != 0) {
        memcpy(resize->reason, response->text, sizeof(resize->reason));
        ms_log(MS_LOG_INFO, "resizing the cluster", MS_F_STR("status", resize->reason));
    }
}

int auto_resize_run(const struct ms_config *config, int bundle_fd, struct ms_err *err)
{
    struct auto_resize resize = {.config = config};
    const struct peers_events events = {
        .auto_fill = fill_request, .auto_received = on_response, .ctx = &resize};
    const char *reason = resize.reason;

    MS_TRY(lookup_transport_init(&resize.transport, config, &events, bundle_fd, err));
    lookup_transport_set_deadline(&resize.transport, config->request_timeout_ms);
    (void)uv_run(&resize.transport.loop, UV_RUN_DEFAULT);
    lookup_transport_fini(&resize.transport);
    if (resize.is_done) {
        return MS_OK;
    }
    if (reason[0] == '\0') {
        reason = resize.has_found_member ? "no leader responded"
                                         : "no member in --initial-cluster responded";
    }
    return ms_err_set(err, MS_ETIMEDOUT, 0,
                      "no progress within --request-timeout: %s. Keep all nodes running, and "
                      "repeat the command",
                      reason);
}
