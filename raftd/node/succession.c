#include "raftd/node/succession.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/decimal.h"
#include "common/base/log.h"
#include "common/base/wire.h"
#include "common/kv/revision_jump.h"
#include "common/node/cluster_id.h"
#include "common/node/event.h"
#include "common/status/member_names.h"
#include "raftd/conf/membership.h"

/* The old nodes dial at least once in five seconds, so after this silence they have stopped. */
#define SILENCE_MS 8000u

#define REPLACED \
    "this cluster was replaced by a restored one; stop this node, and use the new cluster"

/* ---- the new cluster ---- */

/* Restored members have no data IDs until a leader of theirs has committed an entry. */
static bool has_had_quorum(const struct admission *admission)
{
    for (uint32_t i = 0; i < admission->conf.member_count; i++) {
        if (admission->conf.members[i].data_id != 0) {
            return true;
        }
    }
    return !ms_conf_state_has_other_voter(&admission->conf, admission->self);
}

bool succession_rejects(struct succession *succession, const struct peers_hello *peer_hello,
                        char *text, size_t text_bytes)
{
    const struct admission *admission = succession->admission;
    const raft_term term = succession->env->basic.term;
    const struct ms_node_event event = {
        .kind = MS_EVENT_MEMBERSHIP, .severity = MS_EVENT_WARNING, .cause = "old_cluster"};

    /* A new cluster at the old URLs has the old ID. It elects nobody while this node runs. */
    if (!ms_cluster_id_is_related(admission->conf.cluster_id, peer_hello->cluster_id) ||
        term < MS_REVISION_CLOCK_MS_MIN || succession->found_at != 0 || peer_hello->bootstrapping ||
        admission_is_joining(admission) || !has_had_quorum(admission)) {
        return false;
    }
    if (succession->old_cluster_id == 0) {
        ms_event_record(&event,
                        "a node of cluster %016" PRIx64 " contacts this restored cluster; "
                        "if that cluster was replaced, its nodes must be stopped",
                        peer_hello->cluster_id);
    }
    succession->old_cluster_id = peer_hello->cluster_id;
    succession->dialed_at = succession->env->now;
    (void)snprintf(text, text_bytes, "%" PRIu64 " %s", term, admission->own_url);
    return true;
}

/* ---- the old cluster ---- */

/* A PEERS_CONTROL_SUPERSEDED message. */
struct report {
    node_id found_at;
    raft_index conf_index; /* Of the sender's membership. */
    bool overrules;        /* True in a response that rejects the recipient's report. */
};

static void wire_report(struct ms_wire *wire, struct report *report)
{
    MS_WIRE_U64(wire, &report->found_at);
    MS_WIRE_U64(wire, &report->conf_index);
    ms_wire_bool(wire, &report->overrules, 1);
}

/* Ignores failures, because the next tick repeats the report. */
static void send_report(const struct succession *succession, node_id to, node_id found_at,
                        bool overrules)
{
    struct report report = {found_at, succession->admission->conf_index, overrules};
    uint8_t bytes[sizeof(report)];
    struct ms_wire wire = ms_wire_writer(bytes, sizeof(bytes));

    wire_report(&wire, &report);
    (void)peers_network_send_control(&succession->env->options.network, to,
                                     PEERS_CONTROL_SUPERSEDED, bytes, wire.used_bytes);
}

void succession_tick(struct succession *succession)
{
    const struct ms_conf_state *conf = &succession->admission->conf;

    if (ms_clock_elapsed_ms(succession->dialed_at, succession->env->now) >= SILENCE_MS) {
        succession->old_cluster_id = 0;
    }
    for (uint32_t i = 0; succession->found_at != 0 && i < conf->member_count; i++) {
        if (conf->members[i].id != succession->admission->self) {
            send_report(succession, conf->members[i].id, succession->found_at, false);
        }
    }
}

void succession_resume(struct succession *succession)
{
    succession->found_at = ms_status_page_superseded_at(succession->env->options.page);
    succession->admission->is_superseded = succession->found_at != 0;
    if (succession->found_at != 0) {
        ms_log_plain(MS_LOG_ERROR, REPLACED);
    }
}

static void set_found_at(struct succession *succession, node_id found_at)
{
    const struct raftd_node_options *options = &succession->env->options;

    succession->found_at = found_at;
    succession->admission->is_superseded = found_at != 0;
    ms_status_set(&options->page->raftd.superseded_at, found_at);
    options->on_superseded(options->ctx);
}

static void supersede(struct succession *succession, const struct ms_conf_member *member,
                      node_id finder)
{
    struct raftd_env *env = succession->env;
    const struct ms_node_event event = {.kind = MS_EVENT_MEMBERSHIP,
                                        .severity = MS_EVENT_ERROR,
                                        .cause = "superseded",
                                        .member = member->id};

    set_found_at(succession, member->id);
    ms_log(MS_LOG_ERROR, REPLACED, MS_F_STR("url", member->peer_url),
           MS_F_MEMBER("found_by", finder));
    ms_event_record(&event, REPLACED ", which has the peer URL %s", member->peer_url);
    read_lease_revoke(succession->lease);
    raft_step_down(env->raft);
    (void)raftd_check(env, raft_forget_leader(env->raft), "raft core failed to forget the leader");
    raft_basic_status(env->raft, &env->basic);
    succession_tick(succession);
}

static void overrule(struct succession *succession, node_id peer)
{
    const struct ms_node_event event = {.kind = MS_EVENT_MEMBERSHIP, .cause = "not_superseded"};

    succession->overruled = succession->found_at;
    set_found_at(succession, 0);
    ms_log(MS_LOG_WARN, "another member knows that this cluster was not replaced; resuming",
           MS_F_MEMBER("peer", peer));
    ms_event_record(&event, "member %s knows that this cluster was not replaced", MS_MEMBER(peer));
}

static bool knows_membership(const struct succession *succession)
{
    const struct raftd_storage *storage = succession->storage;

    return !admission_is_joining(succession->admission) &&
           !entry_store_has_conf_change(
               &storage->store, MAX(succession->admission->conf_index, storage->apply.applied),
               succession->env->basic.commit);
}

/*
 * Returns the member with this id if a successor can be at its URL. Anything may run at the URL of
 * an added member that has not started yet, and a member that is connected has not been replaced.
 */
static const struct ms_conf_member *find_absent(const struct succession *succession, node_id id)
{
    const struct ms_conf_member *member = membership_find(&succession->admission->conf, id);

    /* The membership stores either a name or an added_index, and initial members have neither. */
    return member != NULL &&
                   (member->data_id != 0 ||
                    (member->added_index == 0 && member->name[0] == '\0')) &&
                   id != succession->admission->self &&
                   !peers_network_is_connected(&succession->env->options.network, id)
               ? member
               : NULL;
}

/* A stale list or DNS record can lead to a test restore, which has another URL. */
static bool takes_place_of(const struct succession *succession, const char *urls,
                           const struct ms_conf_member *member)
{
    char known[MS_PEER_URL_BYTES];

    ms_conf_member_known_urls(member, known);
    /* The new URL of a moving member may be mistyped, which must not stop a working cluster. */
    return ms_peer_urls_overlap(urls, known) ||
           (succession->env->basic.lead == 0 && ms_peer_urls_overlap(urls, member->peer_url));
}

enum peers_rejection succession_handle_rejection(struct succession *succession,
                                                 const struct peers_hello *peer_hello,
                                                 const char *text)
{
    const struct ms_conf_member *member = find_absent(succession, peer_hello->dialed);
    struct ms_bytes urls = ms_bytes_of_text(text);
    const struct ms_bytes digits = ms_bytes_split(&urls, ' ');
    raft_term term;

    if (!ms_cluster_id_is_related(peer_hello->cluster_id, succession->admission->conf.cluster_id) ||
        !ms_decimal_parse(text, digits.len_bytes, &term) || term <= succession->env->basic.term) {
        return PEERS_REJECTED_CLUSTER;
    }
    if (!knows_membership(succession)) {
        return PEERS_ADMITTED;
    }
    if (member != NULL && succession->found_at == 0 && member->id != succession->overruled &&
        takes_place_of(succession, ms_bytes_chars(urls), member)) {
        supersede(succession, member, succession->admission->self);
    }
    return PEERS_REJECTED_REPLACED;
}

int succession_handle_report(struct succession *succession, node_id from, const uint8_t *data,
                             size_t len_bytes)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    const struct ms_conf_member *member;
    struct report report = {0};

    wire_report(&wire, &report);
    if (!ms_wire_is_complete(&wire) || report.found_at == 0) {
        return MS_EPROTO;
    }
    if (report.overrules && report.found_at == succession->found_at) {
        overrule(succession, from);
    }
    if (report.overrules || succession->found_at != 0 || !knows_membership(succession)) {
        return MS_OK;
    }
    member = find_absent(succession, report.found_at);
    if (member != NULL && member->id != succession->overruled) {
        supersede(succession, member, from);
    } else if (member == NULL && (succession->admission->conf_index > report.conf_index ||
                                  succession->env->basic.state == RAFT_STATE_LEADER)) {
        send_report(succession, from, report.found_at, true);
    }
    return MS_OK;
}
