#include "raftd/member/auto_leader.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/node/node_id.h"
#include "common/status/member_names.h"
#include "raftd/conf/membership.h"

/*
 * A learner that has been unreachable for this many election timeouts no longer counts toward
 * --max-learners, so that it cannot block other nodes.
 */
#define LEARNER_TIMEOUTS 30u
/* Election timeouts after which an unreachable voter that is not declared counts as stopped. */
#define VOTER_TIMEOUTS 2u
/* Election timeouts for which --resize-cluster overrides a file, so that the file can follow. */
#define RESIZE_TIMEOUTS 120u

struct step {
    struct member_leader *leader;
    const struct ms_conf_state *conf;
    const struct auto_request *request; /* NULL if the leader follows the declared members. */
    const char *list; /* When resizing: the nodes to keep, as in auto_request.urls. */
    struct auto_response *response;
};

static void explain(const struct step *step, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void explain(const struct step *step, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(step->response->text, sizeof(step->response->text), format, arguments);
    va_end(arguments);
}

static bool is_voter(const struct ms_conf_member *member)
{
    return (member->flags & MS_CONF_VOTER) != 0;
}

/*
 * Returns true for a learner that an operator added and started. Automatic membership never
 * promotes, replaces or removes it, and does not wait for it.
 */
static bool is_read_replica(const struct ms_conf_member *member)
{
    return !is_voter(member) && member->data_id != 0 && (member->flags & MS_CONF_AUTO_PROMOTE) == 0;
}

static bool is_reachable(const struct step *step, const struct ms_conf_member *member)
{
    const struct member_service_options *options = step->leader->options;

    return member->id == options->self ||
           options->calls.is_connected(options->calls.ctx, member->id);
}

/* ---- changes ---- */

/* Proposes the change that `goal` describes. Returns false if that is not possible now. */
static bool propose(const struct step *step, struct member_goal *goal, uint64_t data_id)
{
    struct member_context context = {.data_id = data_id, .auto_promote = data_id != 0};
    struct member_decision decision;
    int rc;

    if (member_leader_check(step->leader, goal, &decision) != MS_MEMBER_OK) {
        explain(step, "%s", decision.text);
        return false;
    }
    memcpy(context.peer_url, goal->peer_url, sizeof(context.peer_url));
    rc = member_leader_propose(step->leader, &decision.change, &context);
    if (rc != MS_OK) {
        explain(step, "the leader cannot accept proposals now: %s", ms_status_text(rc));
        return false;
    }
    if (goal->operation == MS_MEMBER_ADD_LEARNER) {
        ms_member_names_add(goal->id, ms_bytes_of_text(""), goal->peer_url);
    }
    explain(step, "the leader is %s member %s",
            goal->operation == MS_MEMBER_REMOVE ? "removing" : "adding", MS_MEMBER(goal->id));
    return true;
}

static bool remove_member(const struct step *step, const struct ms_conf_member *member,
                          const char *reason)
{
    struct member_goal goal = {.operation = MS_MEMBER_REMOVE, .id = member->id};

    if (!propose(step, &goal, 0)) {
        return false;
    }
    ms_log(MS_LOG_WARN, "removing a member", MS_F_MEMBER("member", member->id),
           MS_F_STR("url", member->peer_url), MS_F_STR("reason", reason));
    return true;
}

/*
 * Adds a learner. If `reserved` is not NULL, that learner already exists as a placeholder, and only
 * its URLs and data directory id are set.
 */
static void add_learner(const struct step *step, const struct ms_conf_member *reserved,
                        const char *urls, uint64_t data_id)
{
    struct member_goal goal = {.operation = MS_MEMBER_ADD_LEARNER, .id = ms_node_id_generate()};

    if (reserved != NULL) {
        goal = (struct member_goal){.operation = MS_MEMBER_UPDATE_URL, .id = reserved->id};
    }
    (void)snprintf(goal.peer_url, sizeof(goal.peer_url), "%.*s", MS_PEER_URL_BYTES - 1, urls);
    if (propose(step, &goal, data_id)) {
        ms_log(MS_LOG_INFO, data_id != 0 ? "adding a node as a learner" : "reserving a member",
               MS_F_MEMBER("member", goal.id), MS_F_STR("url", urls));
    }
}

/* ---- joining ---- */

static size_t count_learners(const struct step *step)
{
    const struct member_leader *leader = step->leader;
    size_t count = 0;

    for (uint32_t i = 0; i < step->conf->member_count; i++) {
        const struct ms_conf_member *member = &step->conf->members[i];

        count += membership_stage(step->conf, member) == MS_STAGE_CATCHING_UP &&
                 member_leader_absent_ms(leader, member) <
                     LEARNER_TIMEOUTS * leader->options->election_timeout_ms;
    }
    return count;
}

static bool stays(const struct step *step, const struct ms_conf_member *member)
{
    const struct member_service_callbacks *calls = &step->leader->options->calls;

    return is_reachable(step, member) && !calls->is_stopping(calls->ctx, member->id);
}

/* Returns true if `counts` is true for a majority of the voters. `excluded` may be NULL. */
static bool has_quorum(const struct step *step, const struct ms_conf_member *excluded,
                       bool (*counts)(const struct step *, const struct ms_conf_member *))
{
    size_t voters = 0;
    size_t counted = 0;

    for (uint32_t i = 0; i < step->conf->member_count; i++) {
        const struct ms_conf_member *member = &step->conf->members[i];

        if (is_voter(member) && member != excluded) {
            voters++;
            counted += counts(step, member);
        }
    }
    return counted > voters / 2;
}

static bool replace(const struct step *step, const struct ms_conf_member *old)
{
    if (is_reachable(step, old)) {
        explain(step,
                "member %s has this node's peer URL and is still reachable; if this "
                "persists, stop one of the two nodes",
                MS_MEMBER(old->id));
        return false;
    }
    /*
     * Propose the removal only while the leader has a quorum. Without one, the entry would wait in
     * the log. If the member then came back with its old data directory, the entry would commit and
     * remove a working member.
     */
    if (member_leader_absent_ms(step->leader, old) < step->leader->options->election_timeout_ms ||
        !has_quorum(step, NULL, is_reachable)) {
        explain(step, "the leader is checking which members are reachable");
        return false;
    }
    return remove_member(step, old, "its node has a new data directory");
}

static bool join(const struct step *step)
{
    const struct auto_request *request = step->request;
    const struct ms_conf_member *member = membership_find_urls(step->conf, request->urls);
    const size_t learners = count_learners(step);

    if (member != NULL && is_read_replica(member)) {
        explain(step,
                "member %s has this node's peer URL and is a read replica; remove that "
                "member first",
                MS_MEMBER(member->id));
        return false;
    }
    /*
     * Replace a voter even if the sender has the same data directory id. A node sends this request
     * only if it has never run its workers, but a voter has run its workers. The sender's directory
     * must therefore be an outdated copy of the voter's.
     */
    if (member != NULL &&
        (is_voter(member) || (member->data_id != 0 && member->data_id != request->data_id))) {
        return replace(step, member);
    }
    if (member != NULL && member->data_id != 0) {
        step->response->is_done = true;
    } else if (member == NULL && request->operation == AUTO_CLAIM) {
        explain(step, "this node's member was removed; to add the node again, run metastore "
                      "--resize-cluster with a list that includes it");
    } else if (member == NULL && step->leader->now.ns < step->leader->resized_until.ns) {
        explain(step, "--resize-cluster has just changed the members; stop this node, or wait");
    } else if (request->data_id == AUTO_DATA_ID_PENDING) {
        if (member == NULL) {
            add_learner(step, NULL, request->urls, 0);
        }
    } else if (learners >= step->leader->options->max_learners) {
        explain(step, "the cluster has %zu learner%s, which is the leader's --max-learners",
                learners, learners == 1 ? "" : "s");
    } else {
        add_learner(step, member, request->urls, request->data_id);
    }
    return false;
}

/* ---- resizing ---- */

/* Returns true unless the member is stopping, or has been down for a while. */
static bool is_running(const struct step *step, const struct ms_conf_member *member)
{
    const struct member_service_options *options = step->leader->options;

    return !options->calls.is_stopping(options->calls.ctx, member->id) &&
           member_leader_absent_ms(step->leader, member) <
               (is_voter(member) ? VOTER_TIMEOUTS : LEARNER_TIMEOUTS) *
                   options->election_timeout_ms;
}

/* The result of comparing the listed nodes with the membership. */
struct comparison {
    size_t voters; /* The number of listed voters. */
    size_t reachable_voters;
    const struct ms_conf_member *successor; /* The best listed voter that is reachable. */
    const struct ms_conf_member *learner;   /* A listed learner. */
    const struct ms_conf_member *unlisted;  /* The member to remove next. */
    bool keeps_voter; /* True if an unlisted voter is kept because it is running. */
};

/*
 * Returns the order in which members are removed: learners, then unreachable voters, then reachable
 * voters. This order preserves the most failure tolerance.
 */
static int removal_rank(const struct step *step, const struct ms_conf_member *member)
{
    if (!is_voter(member)) {
        return 0;
    }
    return is_reachable(step, member) ? 2 : 1;
}

static uint32_t transfer_rank(const struct step *step, const struct ms_conf_member *member)
{
    const struct member_service_callbacks *calls = &step->leader->options->calls;
    const struct raft_status *status = &step->leader->status;

    for (size_t i = 0; member != NULL && i < status->progress_count; i++) {
        if (status->progress[i].id == member->id) {
            return calls->transfer_rank(calls->ctx, &status->progress[i]);
        }
    }
    return 0;
}

static struct comparison compare(const struct step *step)
{
    struct comparison found = {0};

    for (uint32_t i = 0; i < step->conf->member_count; i++) {
        const struct ms_conf_member *member = &step->conf->members[i];

        if (is_read_replica(member)) {
            continue;
        }
        if (!auto_codec_lists(step->list, member->peer_url)) {
            if (step->request == NULL && is_running(step, member)) {
                found.keeps_voter = found.keeps_voter || is_voter(member);
            } else if (found.unlisted == NULL ||
                       removal_rank(step, member) < removal_rank(step, found.unlisted)) {
                found.unlisted = member;
            }
        } else if (!is_voter(member)) {
            /* Stopping voters cannot wait for a learner that is down. */
            found.learner =
                step->request != NULL || is_running(step, member) ? member : found.learner;
        } else {
            found.voters++;
            if (is_reachable(step, member)) {
                found.reachable_voters++;
                if (transfer_rank(step, member) >= transfer_rank(step, found.successor)) {
                    found.successor = member;
                }
            }
        }
    }
    return found;
}

/*
 * Returns true if enough members are reachable to remove found->unlisted. A request can wait until
 * it is sure to complete. Stopping voters cannot, so as many are removed as the quorum can spare.
 * Otherwise the listed members might lack a quorum even after all of them have returned.
 */
static bool can_shrink(const struct step *step, const struct comparison *found)
{
    return step->request != NULL ? found->reachable_voters > found->voters / 2
                                 : has_quorum(step, found->unlisted, is_reachable);
}

/* Removes one voter that is not in the list, unless a listed member is still a learner. */
static void shrink(const struct step *step, const struct comparison *found)
{
    const struct member_service_options *options = step->leader->options;
    const struct ms_conf_member *self = membership_find(step->conf, options->self);

    if (found->learner != NULL) {
        explain(step, "%.120s is not a voter yet; start that node, or drop it from the list",
                found->learner->peer_url);
    } else if (found->successor == NULL || !can_shrink(step, found)) {
        explain(step, "only %zu of the %zu listed members are reachable, which is not a quorum",
                found->reachable_voters, found->voters);
    } else if (self == NULL || auto_codec_lists(step->list, self->peer_url)) {
        (void)remove_member(step, found->unlisted, "--initial-cluster does not list it");
    } else {
        /* If the transfer fails, the next request starts another one. */
        (void)options->calls.transfer(options->calls.ctx, found->successor->id);
        explain(step, "leadership is being transferred to member %s",
                MS_MEMBER(found->successor->id));
    }
}

static void resize(const struct step *step)
{
    const struct comparison found = compare(step);
    char urls[MS_PEER_URL_BYTES];

    if (found.voters == 0) {
        explain(step, "none of the listed peer URLs belongs to a voter of the cluster");
        return;
    }
    if (found.unlisted != NULL && !is_voter(found.unlisted)) {
        (void)remove_member(step, found.unlisted, "--initial-cluster does not list it");
        return;
    }
    for (const char *rest = step->list; auto_codec_next_member(&rest, urls);) {
        if (membership_find_urls(step->conf, urls) == NULL) {
            add_learner(step, NULL, urls, 0);
            return;
        }
    }
    if (found.unlisted != NULL) {
        shrink(step, &found);
    } else {
        step->response->is_done = true;
    }
}

static bool is_busy(const struct member_leader *leader)
{
    const struct raft_basic_status *basic = &leader->status.basic;

    return basic->pending_conf_index > basic->applied || basic->lead_transferee != 0;
}

bool auto_leader_step(struct member_leader *leader, const struct auto_request *request,
                      struct auto_response *out)
{
    const struct member_service_callbacks *calls = &leader->options->calls;
    const struct step step = {.leader = leader,
                              .conf = calls->membership(calls->ctx),
                              .request = request,
                              .list = request->urls,
                              .response = out};

    if (is_busy(leader)) {
        explain(&step, "a membership change or a leadership transfer is in progress");
        return false;
    }
    if (request->operation != AUTO_RESIZE) {
        return join(&step);
    }
    resize(&step);
    if (!out->is_done && leader->options->declared[0] != '\0') {
        leader->resized_until =
            ms_clock_add_ms(leader->now, RESIZE_TIMEOUTS * leader->options->election_timeout_ms);
    }
    return false;
}

void auto_leader_converge(struct member_leader *leader)
{
    const struct member_service_callbacks *calls = &leader->options->calls;
    struct auto_response unread;
    const struct step step = {.leader = leader,
                              .conf = calls->membership(calls->ctx),
                              .list = leader->options->declared,
                              .response = &unread};
    const struct comparison found = compare(&step);

    if (found.unlisted == NULL || is_busy(leader) || leader->now.ns < leader->resized_until.ns ||
        !has_quorum(&step, NULL, is_reachable)) {
        return;
    }
    /*
     * A cluster that really shrinks stops all of its unlisted voters. While one of them runs, the
     * others may only be restarting, so they are removed only to save the quorum.
     */
    if (!is_voter(found.unlisted)) {
        (void)remove_member(&step, found.unlisted, "--initial-cluster does not list it");
    } else if (!found.keeps_voter || !has_quorum(&step, NULL, stays)) {
        shrink(&step, &found);
    }
}
