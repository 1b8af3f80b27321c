/*
 * A PEERS_CONTROL_CLUSTER_VERSION message holds the highest version that the sender allows, as 4
 * little-endian bytes.
 */
#include "raftd/reports/cluster_version.h"

#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/le.h"
#include "common/base/log.h"
#include "common/config/initial_cluster.h"
#include "common/kv/command_rules.h"
#include "raftd/conf/membership.h"

#define REPORT_BYTES 4u

uint32_t cluster_version_allowed(const struct cluster_version *version)
{
    const uint64_t limit = version->config->max_cluster_version;

    return limit != 0 && limit < ms_version_cluster_max() ? (uint32_t)limit
                                                          : ms_version_cluster_max();
}

void cluster_version_applied(struct cluster_version *version, uint64_t applied)
{
    if (applied <= version->current || applied > ms_version_cluster_max()) {
        return;
    }
    ms_log(MS_LOG_INFO, version->current == 0 ? "cluster version" : "cluster version raised",
           MS_F_U64("version", applied), MS_F_U64("allowed", cluster_version_allowed(version)));
    if (version->current == 0) {
        version->awaits_list = version->config->auto_membership && applied < version->minimum;
    }
    version->current = (uint32_t)applied;
}

/*
 * Returns true if there is no leader, or if the leader has been known for less than an election
 * timeout. In both cases, the leader may not have had time to raise the cluster version yet.
 */
static bool leader_is_new(const struct cluster_version *version, struct ms_instant now)
{
    return version->leader == 0 ||
           ms_clock_elapsed_ms(version->leader_since, now) < version->config->election_timeout_ms;
}

int cluster_version_check_command(struct cluster_version *version, const uint8_t *data,
                                  size_t len_bytes, struct ms_instant now)
{
    struct ms_command command;
    uint32_t required;

    if (ms_command_decode(data, len_bytes, &command) != MS_OK ||
        ms_command_outline(data, len_bytes).is_raftd_only) {
        return MS_ECORRUPT;
    }
    required = ms_command_required_version(&command, &version->scratch);
    if (required == MS_COMMAND_VERSION_UNKNOWN) {
        return MS_ECORRUPT;
    }
    if (required <= MAX(version->current, version->minimum)) {
        return MS_OK;
    }
    return required <= cluster_version_allowed(version) && leader_is_new(version, now)
               ? MS_EAGAIN
               : MS_EVERSION;
}

int cluster_version_handle_report(struct cluster_version *version, node_id from,
                                  const uint8_t *data, size_t len_bytes, struct ms_instant now)
{
    const struct ms_conf_member *member = membership_find(version->conf, from);

    if (len_bytes != REPORT_BYTES) {
        return MS_EPROTO;
    }
    if (member != NULL) {
        version->reports[member - version->conf->members] = (struct cluster_version_report){
            .member = from,
            .allowed = ms_le_get_u32(data),
            .expires_at = ms_clock_add_ms(now, version->config->election_timeout_ms)};
    }
    return MS_OK;
}

/* Returns the highest cluster version that every member is known to allow. */
static uint32_t allowed_by_all(const struct cluster_version *version, struct ms_instant now)
{
    uint32_t lowest = cluster_version_allowed(version);

    if (version->awaits_list) {
        return version->current;
    }
    for (uint32_t i = 0; i < version->conf->member_count; i++) {
        const struct cluster_version_report *report = &version->reports[i];
        const node_id member = version->conf->members[i].id;

        if (member == version->basic->id) {
            continue;
        }
        if (report->member != member || now.ns >= report->expires_at.ns) {
            return version->current;
        }
        lowest = report->allowed < lowest ? report->allowed : lowest;
    }
    return lowest;
}

static void send_report(struct cluster_version *version, struct ms_instant now)
{
    uint8_t report[REPORT_BYTES];

    ms_le_put_u32(report, cluster_version_allowed(version));
    /* Ignore a send failure, because the report is repeated after the next heartbeat interval. */
    (void)peers_network_send_control(version->network, version->leader,
                                     PEERS_CONTROL_CLUSTER_VERSION, report, sizeof(report));
    version->next_report_at = ms_clock_add_ms(now, version->config->heartbeat_interval_ms);
}

uint32_t cluster_version_run(struct cluster_version *version, struct ms_instant now)
{
    const struct raft_basic_status *basic = version->basic;
    uint32_t target;

    version->awaits_list = version->awaits_list &&
                           version->conf->member_count < ms_initial_cluster_size(version->config);
    if (version->leader != basic->lead) {
        version->leader = basic->lead;
        version->leader_since = now;
        version->next_report_at = now;
        version->next_proposal_at = now;
    }
    if (version->leader == 0 || cluster_version_allowed(version) <= version->current) {
        return 0;
    }
    if (basic->state != RAFT_STATE_LEADER) {
        if (now.ns >= version->next_report_at.ns) {
            send_report(version, now);
        }
        return 0;
    }
    /* Until a leader has committed an entry in its term, its membership may be outdated. */
    target = basic->term_committed ? MAX(allowed_by_all(version, now), version->minimum) : 0;
    if (target <= version->current || now.ns < version->next_proposal_at.ns) {
        return 0;
    }
    version->next_proposal_at = ms_clock_add_ms(now, version->config->election_timeout_ms);
    return target;
}
