#include "raftd/member/converge.h"

#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "common/config/initial_cluster.h"
#include "common/node/node_id.h"
#include "common/status/member_names.h"
#include "raftd/conf/membership.h"

struct run {
    struct member_leader *leader;
    const struct ms_conf_state *conf;
    struct member_declaration declared;
    struct member_context newcomer; /* The joining node, or else the first missing one. */
};

static member_set members_with(const struct ms_conf_state *conf, const char *urls)
{
    member_set found = 0;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        found |= ms_peer_urls_overlap(conf->members[i].peer_url, urls) ? member_at(i) : 0;
    }
    return found;
}

/* Returns the members with the name that the list file gives these URLs. */
static member_set members_named(const struct run *run, const char *urls)
{
    const struct ms_config *config = run->leader->options->config;
    char listed[MS_PEER_URL_BYTES];
    member_set found = 0;

    for (uint32_t i = 0; config->declared[0] != '\0' && i < run->conf->member_count; i++) {
        if (ms_initial_cluster_urls(config, run->conf->members[i].name, listed) &&
            ms_peer_urls_overlap(listed, urls)) {
            found |= member_at(i);
        }
    }
    return found;
}

/* Collects the facts, and declares the nodes in `list`, which is like auto_request.urls. */
static void begin(struct run *run, struct member_leader *leader, const char *list)
{
    const struct member_facts *facts = &leader->facts;
    struct member_declaration *declared = &run->declared;
    char urls[MS_PEER_URL_BYTES];

    *run = (struct run){.leader = leader,
                        .conf = leader->options->conf,
                        .declared = {.listed = list[0] == '\0' ? UINT64_MAX : 0,
                                     .max_learners = leader->options->config->max_learners}};
    member_leader_observe(leader, 0);
    while (auto_codec_next_member(&list, urls)) {
        const member_set found = members_with(run->conf, urls);

        /* The list may be ahead of a member's move, or behind it. */
        declared->last = found != 0 ? found : members_named(run, urls);
        declared->first = declared->size++ == 0 ? declared->last : declared->first;
        declared->listed |= declared->last;
        if (declared->last == 0 && declared->missing++ == 0) {
            memcpy(run->newcomer.peer_url, urls, sizeof(urls));
        }
    }
    for (size_t i = 0; i < facts->count; i++) {
        const member_set pair = member_at(i) | facts->successor[i];

        declared->listed |= (declared->listed & pair) != 0 ? pair : 0;
    }
}

static node_id id_of(const struct run *run, member_set member)
{
    return member != 0 ? run->conf->members[member_position(member)].id : 0;
}

static struct ms_member_wait wait_of(const struct run *run, struct member_step step)
{
    return (struct ms_member_wait){step.reason,
                                   step.reason != MS_WAIT_NONE ? id_of(run, step.member) : 0};
}

/* Proposes a change, and logs `message` unless it is NULL. A failure is left to the next step. */
static void propose(const struct run *run, enum raft_change_type type, node_id id,
                    const struct member_context *context, const char *message)
{
    const struct ms_conf_member *member = membership_find(run->conf, id);

    if (member_leader_propose(run->leader, &(struct raft_change){.type = type, .id = id},
                              context) != MS_OK ||
        message == NULL) {
        return;
    }
    if (member == NULL) {
        ms_member_names_add(id, ms_bytes_of_text(context->name), context->peer_url);
    }
    ms_log(type == RAFT_REMOVE_MEMBER ? MS_LOG_WARN : MS_LOG_INFO, message,
           MS_F_MEMBER("member", id),
           MS_F_STR("url", member != NULL ? member->peer_url : context->peer_url));
}

static void replace(const struct run *run, const struct ms_conf_member *old)
{
    /* A successor that has lost its data passes its task on. */
    const struct ms_conf_member *predecessor = membership_find_predecessor(run->conf, old->id);
    struct member_context context = run->newcomer;

    context.data_id = 0;
    member_leader_inherit(&context, old);
    propose(run, RAFT_ADD_LEARNER,
            ms_node_id_generate_successor(predecessor != NULL ? predecessor->id : old->id),
            &context, "replacing a member whose node has a new data directory");
}

static struct member_step take_step(struct run *run)
{
    const struct member_service_callbacks *calls = &run->leader->options->calls;
    const struct member_step step = member_plan(&run->leader->facts, &run->declared);
    const node_id id = id_of(run, step.member);
    const struct member_context none = {0};

    run->newcomer.auto_promote = true;
    switch (step.kind) {
    case MEMBER_STEP_WAIT:
        break;
    case MEMBER_STEP_TEST:
        member_leader_test_voters(run->leader);
        break;
    case MEMBER_STEP_RELEASE:
        run->leader->test = (struct member_round){0};
        break;
    case MEMBER_STEP_RESERVE:
        propose(run, RAFT_ADD_LEARNER, ms_node_id_generate(), &run->newcomer, "reserving a member");
        break;
    case MEMBER_STEP_ADD:
    case MEMBER_STEP_BIND:
        propose(run, id == 0 ? RAFT_ADD_LEARNER : RAFT_UPDATE_MEMBER,
                id == 0 ? ms_node_id_generate() : id, &run->newcomer, "adding a node as a learner");
        break;
    case MEMBER_STEP_REPLACE:
        replace(run, membership_find(run->conf, id));
        break;
    case MEMBER_STEP_PROMOTE:
        propose(run, RAFT_ADD_VOTER, id, &none, NULL);
        break;
    case MEMBER_STEP_REMOVE:
        propose(run, RAFT_REMOVE_MEMBER, id, &none, "removing a member");
        break;
    case MEMBER_STEP_TRANSFER:
        (void)calls->transfer(calls->ctx, id); /* A failure is left to the next step. */
        break;
    }
    return step;
}

void member_converge(struct member_leader *leader)
{
    const struct member_service_callbacks *calls = &leader->options->calls;
    struct member_facts *facts = &leader->facts;
    struct member_step step;
    struct run run;

    if (leader->status.basic.state != RAFT_STATE_LEADER) {
        leader->record_count = 0;
        leader->test = (struct member_round){0};
        return;
    }
    begin(&run, leader, leader->options->config->declared);
    facts->is_busy =
        facts->is_busy || member_leader_register(leader, facts->self) ||
        member_leader_register(leader, (facts->present | facts->moving) & ~facts->self);
    step = take_step(&run);
    calls->planned(calls->ctx, wait_of(&run, step),
                   step.kind == MEMBER_STEP_RELEASE ? id_of(&run, step.member) : 0);
}

/* Returns true if the joining node is a learner already. */
static bool declare_join(struct run *run, const struct auto_request *request)
{
    const struct member_facts *facts = &run->leader->facts;
    const member_set found = members_with(run->conf, request->urls);
    const member_set member = (found & facts->displaced) != 0 ? found & facts->displaced : found;
    const bool reserves = request->data_id == AUTO_DATA_ID_PENDING;

    run->declared.joins_as = member;
    run->declared.namesake = member == 0 ? members_named(run, request->urls) : 0;
    run->declared.join = request->operation == AUTO_CLAIM ? MEMBER_JOIN_CLAIM
                         : reserves                       ? MEMBER_JOIN_RESERVE
                                                          : MEMBER_JOIN;
    run->newcomer.data_id = reserves ? 0 : request->data_id;
    (void)snprintf(run->newcomer.peer_url, MS_PEER_URL_BYTES, "%.*s", MS_PEER_URL_BYTES - 1,
                   request->urls);
    /* The sender has never run its workers, so with a voter's data ID it is an outdated copy. */
    return (member & facts->joining & ~facts->displaced) != 0 &&
           run->conf->members[member_position(member)].data_id == request->data_id;
}

bool member_converge_request(struct member_leader *leader, const struct auto_request *request,
                             struct auto_response *out)
{
    const struct member_facts *facts = &leader->facts;
    const char *file = leader->options->config->declared;
    const bool resizes = request->operation == AUTO_RESIZE;
    char urls[MS_PEER_URL_BYTES];
    struct member_step step;
    struct ms_err err;
    struct run run;

    for (const char *rest = request->urls; auto_codec_next_member(&rest, urls);) {
        if (ms_peer_urls_check_security(urls, ms_config_peer_security(leader->options->config),
                                        &err) != MS_OK) {
            (void)snprintf(out->text, sizeof(out->text), "%.*s", MS_MEMBER_TEXT_BYTES - 1,
                           err.text);
            return false;
        }
    }
    /* Both lists are normalized and sorted. */
    if (resizes && file[0] != '\0' && strcmp(file, request->urls) != 0) {
        (void)snprintf(out->text, sizeof(out->text),
                       "the members follow a file with another list; change that file first");
        return false;
    }
    begin(&run, leader, resizes ? request->urls : file);
    run.declared.is_request = resizes;
    out->is_done = resizes ? run.declared.missing == 0 &&
                                 ((facts->voters | facts->joining) & ~run.declared.listed) == 0
                           : declare_join(&run, request);
    out->is_done = out->is_done && !facts->is_busy;
    if (out->is_done) {
        return false;
    }
    step = take_step(&run);
    ms_wait_describe(step.reason != MS_WAIT_NONE ? wait_of(&run, step)
                                                 : (struct ms_member_wait){.reason = MS_WAIT_BUSY},
                     out->text, sizeof(out->text));
    return step.kind == MEMBER_STEP_REPLACE;
}
