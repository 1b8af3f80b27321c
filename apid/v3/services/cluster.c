/*
 * The Cluster service. The leader validates membership changes, and this file maps its result codes
 * to etcd's errors.
 */
#include <string.h>

#include "apid/v3/services/services.h"
#include "common/node/node_id.h"
#include "common/node/quorum.h"

/* ---- listing members ---- */

/* Splits a comma-separated list of URLs. Returns false if the arena is full. */
static bool split_urls(struct rpc *rpc, const char *text, struct v3_list *out)
{
    while (text[0] != '\0') {
        const size_t url_bytes = strcspn(text, ",");
        struct ms_bytes *url = v3_list_add(&rpc->arena, out, sizeof(*url));

        if (url == NULL) {
            return false;
        }
        *url = (struct ms_bytes){.data = (const uint8_t *)text, .len_bytes = url_bytes};
        text += url_bytes + (text[url_bytes] == ',');
    }
    return true;
}

/* As in etcd, the name and the client URLs are empty for a member that has never started. */
static bool convert_member(struct rpc *rpc, const struct ms_status_member *member,
                           struct v3_member *out)
{
    const bool is_self = member->id == rpc->v3->raft.self;
    char *name = v3_arena_alloc(&rpc->arena, MS_MEMBER_NAME_BYTES);
    struct v3_list peer_urls = {0};
    struct v3_list client_urls = {0};

    if (name == NULL || !split_urls(rpc, member->peer_url, &peer_urls) ||
        !split_urls(rpc, is_self ? rpc->v3->client_urls : member->client_urls, &client_urls)) {
        return false;
    }
    ms_status_member_name(member, name);
    if (member->stage == MS_STAGE_UNSTARTED && member->role == MS_MEMBER_LEARNER) {
        name[0] = '\0'; /* A replacement has a name before it starts. */
    }
    *out =
        (struct v3_member){.id = member->id,
                           .name = ms_bytes_of_text(name),
                           .peer_urls = {.items = peer_urls.items, .count = peer_urls.count},
                           .client_urls = {.items = client_urls.items, .count = client_urls.count},
                           .is_learner = member->role == MS_MEMBER_LEARNER};
    return true;
}

/*
 * Returns the membership that this member has applied, allocated in the arena. Returns false if the
 * arena is full or the status page cannot be read.
 */
static bool read_members(struct rpc *rpc, struct v3_member **out, size_t *count)
{
    struct ms_raft_status *raft = v3_arena_alloc(&rpc->arena, sizeof(*raft));
    struct v3_member *members;

    if (raft == NULL || ms_status_page_read(rpc->v3->status_page, true, raft) != MS_OK) {
        return false;
    }
    members = v3_arena_alloc(&rpc->arena, raft->member_count * sizeof(*members));
    for (uint32_t i = 0; members != NULL && i < raft->member_count; i++) {
        if (!convert_member(rpc, &raft->members[i], &members[i])) {
            return false;
        }
    }
    *out = members;
    *count = raft->member_count;
    return members != NULL;
}

/*
 * Responds with a header and the member list. Every response of the Cluster service except
 * MemberAdd has this layout. `result` is not used.
 */
static void respond_with_members(struct rpc *rpc, const struct store_result *result)
{
    struct v3_member_list_response response = {.header = rpc_header(rpc, 0)};

    (void)result;
    if (read_members(rpc, &response.members.items, &response.members.count)) {
        rpc_respond(rpc, &response);
    } else {
        rpc_reject(rpc, V3_ERROR_BUSY);
    }
}

/*
 * Handles MemberList. A node that is still starting does not know the membership yet, so it first
 * performs a linearizable read to catch up.
 */
void v3_cluster_list(struct rpc *rpc)
{
    const struct v3_member_list_request *request = rpc->request;
    struct v3_member *members;
    size_t count;

    if (request->linearizable || !read_members(rpc, &members, &count) || count == 0) {
        rpc_read_barrier(rpc, respond_with_members);
    } else {
        respond_with_members(rpc, NULL);
    }
}

/* ---- changes ----------------------------------------------------------------------------- */

/* Returns true if an invalid request is invalid because of its URLs, and not because of its ID. */
static bool has_bad_urls(const struct rpc *rpc)
{
    const struct store_member_change *change = &rpc->change;

    return ms_member_is_add(change->operation) || (change->operation == MS_MEMBER_UPDATE_URL &&
                                                   change->id != 0 && change->id <= MS_NODE_ID_MAX);
}

/*
 * Returns true if the voters that have ever started would be no quorum after the requested addition
 * or removal. etcd distinguishes this case from that of voters that are down.
 */
static bool lacks_started_voters(struct rpc *rpc)
{
    const bool is_removal = rpc->change.operation == MS_MEMBER_REMOVE;
    size_t voters = rpc->change.operation == MS_MEMBER_ADD_VOTER ? 1 : 0;
    size_t started = 0;
    struct v3_member *members;
    size_t count;

    if (!read_members(rpc, &members, &count)) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if (!members[i].is_learner && !(is_removal && members[i].id == rpc->change.id)) {
            voters++;
            started += members[i].name.len_bytes > 0 ? 1 : 0;
        }
    }
    return started < ms_quorum(voters);
}

static enum v3_error error_of(struct rpc *rpc, uint32_t code)
{
    const bool is_promote = rpc->reply.call->id == V3_CALL_MEMBER_PROMOTE;

    switch ((enum ms_member_code)code) {
    case MS_MEMBER_OK:
        return V3_ERROR_NONE;
    case MS_MEMBER_INVALID:
        /* etcd's clients can send an ID that no member can have. Report it as an unknown member. */
        return has_bad_urls(rpc) ? V3_ERROR_BAD_MEMBER_URLS : V3_ERROR_NO_MEMBER;
    case MS_MEMBER_NOT_FOUND:
        return V3_ERROR_NO_MEMBER;
    case MS_MEMBER_CONFLICT:
        return is_promote ? V3_ERROR_NO_LEARNER : V3_ERROR_PEER_URL_EXISTS;
    case MS_MEMBER_NOT_READY:
        if (is_promote) {
            return V3_ERROR_LEARNER_NOT_READY;
        }
        return lacks_started_voters(rpc) ? V3_ERROR_FEW_MEMBERS : V3_ERROR_MEMBERS_UNHEALTHY;
    case MS_MEMBER_NO_LEADER:
        return V3_ERROR_NO_LEADER;
    case MS_MEMBER_BUSY:
        return V3_ERROR_MEMBERS_UNHEALTHY;
    case MS_MEMBER_UNKNOWN:
        return V3_ERROR_TIMED_OUT;
    }
    return V3_ERROR_FAILED;
}

static void on_changed(struct rpc *rpc, const struct store_result *result)
{
    const enum v3_error error = error_of(rpc, result->code);

    if (error != V3_ERROR_NONE) {
        rpc_reject(rpc, error);
    } else {
        respond_with_members(rpc, NULL);
    }
}

static void on_added(struct rpc *rpc, const struct store_result *result)
{
    const enum v3_error error = error_of(rpc, result->code);
    struct v3_member_add_response response = {.header = rpc_header(rpc, 0)};

    if (error != V3_ERROR_NONE) {
        rpc_reject(rpc, error);
        return;
    }
    if (!read_members(rpc, &response.members.items, &response.members.count)) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    for (size_t i = 0; i < response.members.count; i++) {
        if (response.members.items[i].id == rpc->change.id) {
            response.member = &response.members.items[i];
        }
    }
    rpc_respond(rpc, &response);
}

/*
 * Joins peer URLs with commas, in the arena. Returns false if there is no URL, or if they are too
 * long.
 */
static bool join_urls(struct rpc *rpc, const struct ms_bytes *urls, size_t count,
                      struct ms_bytes *out)
{
    uint8_t *text = v3_arena_alloc(&rpc->arena, MS_PEER_URL_BYTES);
    size_t used = 0;

    if (text == NULL || count == 0) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if (urls[i].len_bytes == 0 || urls[i].len_bytes >= MS_PEER_URL_BYTES - used) {
            return false;
        }
        memcpy(text + used, urls[i].data, urls[i].len_bytes);
        used += urls[i].len_bytes;
        text[used++] = ',';
    }
    *out = (struct ms_bytes){.data = text, .len_bytes = used - 1};
    return true;
}

/* Adds a member. raftd chooses its ID. */
static void add_member(struct rpc *rpc, const struct store_result *result)
{
    const struct v3_member_add_request *request = rpc->request;
    struct v3_member *members;
    struct ms_bytes url;
    size_t count;
    size_t learners = 0;

    (void)result;
    if (!join_urls(rpc, request->peer_urls.items, request->peer_urls.count, &url)) {
        rpc_reject(rpc, V3_ERROR_BAD_MEMBER_URLS);
        return;
    }
    if (!read_members(rpc, &members, &count)) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        learners += members[i].is_learner ? 1 : 0;
    }
    if (request->is_learner && learners >= rpc->v3->max_learners) {
        /*
         * The limit on the number of learners applies only to the etcd v3 API. metastore's other
         * APIs can add more learners.
         */
        rpc_reject(rpc, V3_ERROR_TOO_MANY_LEARNERS);
        return;
    }
    rpc_change_member(rpc, request->is_learner ? MS_MEMBER_ADD_LEARNER : MS_MEMBER_ADD_VOTER, 0,
                      url, on_added);
}

void v3_cluster_add(struct rpc *rpc)
{
    rpc_read_barrier(rpc, add_member);
}

void v3_cluster_remove(struct rpc *rpc)
{
    const struct v3_member_remove_request *request = rpc->request;

    rpc_change_member(rpc, MS_MEMBER_REMOVE, request->id, (struct ms_bytes){0}, on_changed);
}

void v3_cluster_update(struct rpc *rpc)
{
    const struct v3_member_update_request *request = rpc->request;
    struct ms_bytes url;

    if (!join_urls(rpc, request->peer_urls.items, request->peer_urls.count, &url)) {
        rpc_reject(rpc, V3_ERROR_BAD_MEMBER_URLS);
        return;
    }
    rpc_change_member(rpc, MS_MEMBER_UPDATE_URL, request->id, url, on_changed);
}

void v3_cluster_promote(struct rpc *rpc)
{
    const struct v3_member_promote_request *request = rpc->request;

    rpc_change_member(rpc, MS_MEMBER_PROMOTE, request->id, (struct ms_bytes){0}, on_changed);
}
