/*
 * A PEERS_CONTROL_HISTORY_HOLD message contains the oldest revision that readers on the sending
 * node still need, as 8 little-endian bytes. UINT64_MAX means that those readers need no old
 * revision.
 */
#include "raftd/reports/history_holds.h"

#include "common/base/le.h"

#define REPORT_BYTES 8
#define PEER_COUNT   (MS_STATUS_MEMBERS_MAX + 1)

void history_holds_init(struct history_holds *holds, node_id self,
                        const struct peers_network *network, struct ms_status_page *page,
                        struct ms_instant now)
{
    *holds = (struct history_holds){
        .self = self, .network = network, .page = page, .sent_revision = UINT64_MAX};
    /*
     * After a restart of raftd, the peers need time to report again which revisions they need.
     * Meanwhile, use the oldest revision that they needed before the restart, which is still on the
     * status page.
     */
    holds->peers[0] =
        (struct peer_hold){.revision = ms_status_get_hold(&page->raftd.peer_hold),
                           .expires_at = ms_clock_add_ms(now, HISTORY_HOLDS_EXPIRY_MS)};
}

static void publish(const struct history_holds *holds, struct ms_instant now)
{
    uint64_t lowest = UINT64_MAX;

    for (size_t i = 0; i < PEER_COUNT; i++) {
        if (now.ns < holds->peers[i].expires_at.ns && holds->peers[i].revision < lowest) {
            lowest = holds->peers[i].revision;
        }
    }
    ms_status_set_hold(&holds->page->raftd.peer_hold, lowest);
}

void history_holds_tick(struct history_holds *holds, const struct ms_conf_state *conf,
                        bool is_stalled, struct ms_instant now)
{
    const uint64_t revision = is_stalled ? UINT64_MAX : ms_status_page_local_hold(holds->page);
    const uint64_t elapsed_ms = ms_clock_elapsed_ms(holds->sent_at, now);
    uint8_t report[REPORT_BYTES];

    publish(holds, now);
    if (revision == holds->sent_revision
            ? revision == UINT64_MAX || elapsed_ms < HISTORY_HOLDS_REPEAT_MS
            : elapsed_ms < HISTORY_HOLDS_REPORT_MS) {
        return;
    }
    holds->sent_revision = revision;
    holds->sent_at = now;
    ms_le_put_u64(report, revision);
    for (size_t i = 0; i < conf->member_count; i++) {
        if (conf->members[i].id != holds->self) {
            /*
             * Ignore a send failure. A message that holds a revision is repeated periodically. A
             * lost message that releases the hold is harmless too, because the hold soon expires on
             * the peer.
             */
            (void)peers_network_send_control(holds->network, conf->members[i].id,
                                             PEERS_CONTROL_HISTORY_HOLD, report, sizeof(report));
        }
    }
}

void history_holds_repeat(struct history_holds *holds)
{
    holds->sent_at = (struct ms_instant){0};
}

/*
 * Returns the array element that holds a peer's report. If the peer has none, returns the element
 * that expires first, for reuse.
 */
static struct peer_hold *entry_of(struct history_holds *holds, node_id id)
{
    struct peer_hold *oldest = &holds->peers[0];

    for (size_t i = 0; i < PEER_COUNT; i++) {
        if (holds->peers[i].id == id) {
            return &holds->peers[i];
        }
        if (holds->peers[i].expires_at.ns < oldest->expires_at.ns) {
            oldest = &holds->peers[i];
        }
    }
    return oldest;
}

int history_holds_handle_report(struct history_holds *holds, node_id from, const uint8_t *data,
                                size_t len_bytes, struct ms_instant now)
{
    if (len_bytes != REPORT_BYTES) {
        return MS_EPROTO;
    }
    *entry_of(holds, from) =
        (struct peer_hold){.id = from,
                           .revision = ms_le_get_u64(data),
                           .expires_at = ms_clock_add_ms(now, HISTORY_HOLDS_EXPIRY_MS)};
    publish(holds, now);
    return MS_OK;
}
