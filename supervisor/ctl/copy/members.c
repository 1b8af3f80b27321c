#include "supervisor/ctl/copy/members.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/clock.h"
#include "supervisor/ctl/copy/auth_state.h"
#include "supervisor/ctl/copy/etcd_http.h"
#include "supervisor/ctl/copy/verifier.h"

/*
 * Limits for a mirror, which copies nothing while it compares. etcd writes to its log for each user
 * or role that is read.
 */
#define QUICK_RESPONSE_MS 1000
#define QUICK_NAMES_MAX   16

/* A member applies no writes while it hashes its database, which has taken 26 s for 2 GB. */
#define HASH_BYTES_MAX (UINT64_C(100) << 20)

/* The members are read one after the other, so a concurrent change can look like a difference. */
#define ATTEMPTS_MAX     4
#define ATTEMPT_PAUSE_MS 100

/* ---- finding the members ---- */

static void copy_text(char *dst, size_t capacity_bytes, struct ms_bytes text)
{
    (void)snprintf(dst, capacity_bytes, "%.*s", (int)text.len_bytes, ms_bytes_chars(text));
}

static struct copy_member *member_of(const struct copy_members *members, uint64_t id)
{
    for (size_t i = 0; i < members->count; i++) {
        if (members->at[i].id == id) {
            return &members->at[i];
        }
    }
    return NULL;
}

/*
 * Gives the URL to whichever member responds there. See client_init_advertised(). Returns
 * MS_OK or MS_EINTR.
 */
static int try_url(struct copy_members *members, const struct client *source, const char *url,
                   node_id advertiser, bool is_thorough, struct ms_err *err)
{
    const struct v3_status_response *status = NULL;
    struct copy_member *member;
    struct client client;
    const struct copy_source endpoint = {.client = &client};
    int rc;

    MS_TRY_GOTO(discard, client_init_advertised(&client, source, url, advertiser, err));
    /* The member is of no use without the login, so look for it among the endpoints. */
    if (source->token != NULL && client.options.user == NULL) {
        goto discard;
    }
    client.not_after = ms_clock_add_ms(ms_clock_now(), is_thorough ? source->options.timeout_ms / 3
                                                                   : QUICK_RESPONSE_MS);
    MS_TRY_GOTO(discard, copy_source_status(&endpoint, &status, err));
    member = member_of(members, status->header->member_id);
    if (member == NULL) {
        goto discard;
    }
    member->size_bytes = (uint64_t)status->db_size;
    /* A member that is cut off from the others reports its status, but lets reads time out. */
    if (!member->is_learner && !is_thorough) {
        MS_TRY_GOTO(discard, copy_source_probe(&endpoint, &(struct page){0}, err));
    }
    if (member->is_reached) {
        goto discard;
    }
    member->is_reached = true;
    message_fini(&client.response);
    member->client = client;
    member->client.member_id = member->id;
    member->client.not_after = CLIENT_NEVER;
    return MS_OK;
discard:
    client_fini(&client);
    return rc == MS_EINTR ? rc : MS_OK;
}

/* Returns true if other members advertise the same URL, which then belongs to a load balancer. */
static bool is_shared(const struct v3_member_list_response *list, const char *url)
{
    size_t count = 0;

    for (size_t i = 0; i < list->members.count; i++) {
        for (size_t j = 0; j < list->members.items[i].client_urls.count; j++) {
            count += ms_bytes_equal_text(list->members.items[i].client_urls.items[j], url);
        }
    }
    return count > 1;
}

static int try_advertised(struct copy_members *members, const struct client *source,
                          const struct v3_member_list_response *list, size_t index,
                          struct ms_err *err)
{
    const struct v3_member *listed = &list->members.items[index];
    /* etcd offers no proofs, but a member that runs holds its own addresses. */
    const bool is_trusted = source->token != NULL && etcd_http_is_running(source, listed->id);

    for (size_t i = 0; !members->at[index].is_reached && i < listed->client_urls.count; i++) {
        char url[MS_CLIENT_URLS_BYTES];

        copy_text(url, sizeof(url), listed->client_urls.items[i]);
        if (strncmp(url, "http", strlen("http")) == 0 && !is_shared(list, url)) {
            MS_TRY(try_url(members, source, url, is_trusted ? 0 : listed->id, true, err));
        }
    }
    return MS_OK;
}

static int read_list(struct client *source, struct message *response, struct ms_err *err)
{
    return client_read(source, V3_CALL_MEMBER_LIST,
                       &(struct v3_member_list_request){.linearizable = true}, response, err);
}

static int add_members(struct copy_members *members, const struct v3_member_list_response *list,
                       struct ms_err *err)
{
    if (list->members.count == 0 || list->members.count > MS_STATUS_MEMBERS_MAX) {
        return ms_err_set(err, MS_EPROTO, 0, "the source lists %zu members", list->members.count);
    }
    members->at = calloc(list->members.count, sizeof(*members->at));
    for (; members->at != NULL && members->count < list->members.count; members->count++) {
        const struct v3_member *listed = &list->members.items[members->count];
        struct copy_member *member = &members->at[members->count];

        member->id = listed->id;
        member->is_learner = listed->is_learner;
        copy_text(member->name, sizeof(member->name), listed->name);
        if (listed->peer_urls.count > 0) {
            copy_text(member->peer_url, sizeof(member->peer_url), listed->peer_urls.items[0]);
        }
    }
    return members->at != NULL ? MS_OK : ms_err_set(err, MS_ENOMEM, 0, "out of memory");
}

int copy_members_find(struct copy_members *members, struct client *source, bool is_thorough,
                      struct copy_findings *findings, struct ms_err *err)
{
    struct message response = {0};
    size_t endpoint = 0;
    int rc = read_list(source, &response, err);

    copy_members_fini(members);
    if (rc != MS_OK) {
        goto out;
    }
    MS_TRY_GOTO(out, add_members(members, response.fields, err));
    for (size_t i = 0; is_thorough && i < members->count; i++) {
        MS_TRY_GOTO(out, try_advertised(members, source, response.fields, i, err));
    }
    for (size_t i = 0; i < members->count; i++) {
        const struct copy_member *member = &members->at[i];

        while (!member->is_reached && endpoint < source->endpoint_count) {
            MS_TRY_GOTO(
                out, try_url(members, source, source->endpoints[endpoint++], 0, is_thorough, err));
        }
        if (!member->is_reached && !member->is_learner) {
            copy_report(
                findings, COPY_FORCIBLE,
                "cannot read etcd's member \"%s\" (%s); start or remove it, and make --from name every member, not a load balancer",
                member->name, member->peer_url);
        }
    }
out:
    message_fini(&response);
    return rc;
}

int copy_members_check_unchanged(const struct copy_members *members, struct client *source,
                                 struct ms_err *err)
{
    struct message response = {0};
    const struct v3_member_list_response *list;
    int rc;

    MS_TRY_GOTO(out, read_list(source, &response, err));
    list = response.fields;
    for (size_t i = 0; i < list->members.count; i++) {
        const struct copy_member *known = member_of(members, list->members.items[i].id);

        if (known == NULL || known->is_learner != list->members.items[i].is_learner) {
            rc = ms_err_set(err, MS_EBUSY, 0, "the source's members have changed");
            goto out;
        }
    }
out:
    message_fini(&response);
    return rc;
}

void copy_members_fini(struct copy_members *members)
{
    for (size_t i = 0; i < members->count; i++) {
        client_fini(&members->at[i].client);
    }
    free(members->at);
    *members = (struct copy_members){0};
}

/* ---- comparing two members; a difference is MS_ECORRUPT ---- */

/* Each linearizable read must see at least the revision of the one before it. */
static int compare_revisions(const struct copy_source pair[2], struct ms_err *err)
{
    struct page now = {0};

    for (size_t i = 0; i < 3; i++) {
        const uint64_t earlier = now.revision;

        MS_TRY(copy_source_probe(&pair[i % 2], &now, err));
        if (now.revision < earlier) {
            return ms_err_set(err, MS_ECORRUPT, 0, "revisions");
        }
    }
    return MS_OK;
}

static int request_hash(struct client *member, uint64_t revision, uint64_t *latest,
                        struct v3_hash_kv_response *out, struct ms_err *err)
{
    MS_TRY(client_invoke(member, CLIENT_IDEMPOTENT, V3_CALL_HASH_KV,
                         &(struct v3_hash_kv_request){.revision = (int64_t)revision}, err));
    *out = *(const struct v3_hash_kv_response *)member->response.fields;
    *latest = out->header != NULL ? (uint64_t)out->header->revision : 0;
    return MS_OK;
}

/*
 * Asks for "the latest revision" where possible. Given the number of its compact revision, etcd 3.4
 * fails, and 3.5 returns the hash from before the compaction, but only until it restarts.
 */
static int read_hash(const struct copy_source *member, uint64_t *revision,
                     struct v3_hash_kv_response *out, struct ms_err *err)
{
    struct page now;

    MS_TRY(copy_source_probe(member, &now, err));
    if (*revision == 0 || *revision == now.revision) {
        MS_TRY(request_hash(member->client, 0, &now.revision, out, err));
    }
    *revision = *revision != 0 ? *revision : now.revision;
    if (now.revision != *revision) {
        return request_hash(member->client, *revision, &now.revision, out, err);
    }
    return MS_OK;
}

static int compare_hashes(const struct copy_source pair[2], struct ms_err *err)
{
    struct v3_hash_kv_response hashes[2] = {0};
    uint64_t revision = 0;

    MS_TRY(read_hash(&pair[0], &revision, &hashes[0], err));
    MS_TRY(read_hash(&pair[1], &revision, &hashes[1], err));
    if (hashes[0].compact_revision != hashes[1].compact_revision) {
        return ms_err_set(err, MS_ECOMPACTED, 0, "their histories begin at different revisions");
    }
    return hashes[0].hash != hashes[1].hash ? ms_err_set(err, MS_ECORRUPT, 0, "keys or history")
                                            : MS_OK;
}

struct lease_list {
    uint64_t *ids;
    size_t count;
};

static bool has_lease(const struct lease_list *list, uint64_t id)
{
    return bsearch(&id, list->ids, list->count, sizeof(id), ms_array_compare_u64) != NULL;
}

/* A lease that one member lists twice must be in the other's list from in between. */
static int compare_leases(const struct copy_source pair[2], struct ms_err *err)
{
    struct lease_list lists[4] = {0};
    int rc;

    for (size_t i = 0; i < 4; i++) {
        MS_TRY_GOTO(out,
                    copy_source_list_leases(&pair[i % 2], &lists[i].ids, &lists[i].count, err));
        for (size_t j = 0; i >= 2 && j < lists[i].count; j++) {
            if (has_lease(&lists[i - 2], lists[i].ids[j]) &&
                !has_lease(&lists[i - 1], lists[i].ids[j])) {
                rc = ms_err_set(err, MS_ECORRUPT, 0, "leases");
                goto out;
            }
        }
    }
out:
    for (size_t i = 0; i < 4; i++) {
        free(lists[i].ids);
    }
    return rc;
}

static int reject_change(void *ctx, const struct ms_auth_change *change, struct ms_err *err)
{
    (void)ctx, (void)change;
    return ms_err_set(err, MS_ECORRUPT, 0, "users or roles");
}

static int compare_users(const struct copy_source pair[2], bool is_thorough, struct ms_err *err)
{
    struct ms_auth states[2] = {0};
    size_t count = 0;
    int rc;

    if (!is_thorough) {
        MS_TRY(copy_source_count_names(&pair[0], &count, err));
    }
    if (count > QUICK_NAMES_MAX) {
        return MS_OK;
    }
    MS_TRY_GOTO(out, copy_auth_list(pair[0].client, &states[0], err));
    MS_TRY_GOTO(out, copy_auth_list(pair[1].client, &states[1], err));
    rc = copy_auth_diff(&states[0], &states[1], reject_change, NULL, err);
out:
    ms_auth_fini(&states[0]);
    ms_auth_fini(&states[1]);
    return rc;
}

static int compare_once(const struct copy_source pair[2], bool hashes, bool is_thorough,
                        struct ms_err *err)
{
    MS_TRY(compare_revisions(pair, err));
    MS_TRY(compare_leases(pair, err));
    MS_TRY(compare_users(pair, is_thorough, err));
    return hashes ? compare_hashes(pair, err) : MS_OK;
}

static int compare_pair(const struct copy_source pair[2], uint64_t size_bytes, bool is_thorough,
                        struct copy_activity *activity, struct ms_err *err)
{
    const bool hashes = size_bytes <= HASH_BYTES_MAX;
    int rc;

    for (unsigned attempts = 1; (rc = compare_once(pair, hashes, is_thorough, err)) != MS_OK;
         attempts++) {
        if ((rc != MS_ECORRUPT && rc != MS_ECOMPACTED) || attempts == ATTEMPTS_MAX) {
            return rc;
        }
        MS_TRY(
            client_pause(pair[0].client, ms_clock_add_ms(ms_clock_now(), ATTEMPT_PAUSE_MS), err));
    }
    if (hashes || !is_thorough) {
        return MS_OK;
    }
    rc = copy_verifier_compare_members(pair, activity, err);
    return rc == MS_ECORRUPT ? ms_err_set(err, rc, 0, "keys") : rc;
}

int copy_members_compare(struct copy_members *members, bool is_thorough, uint64_t bytes_per_s,
                         struct copy_activity *activity, struct copy_findings *findings,
                         struct ms_err *err)
{
    struct copy_member *first = NULL;
    int rc = MS_OK;

    for (size_t i = 0; rc != MS_EINTR && i < members->count; i++) {
        struct copy_member *other = &members->at[i];

        if (!other->is_reached || other->is_learner) {
            continue;
        }
        if (first == NULL) {
            first = other;
            continue;
        }
        rc = compare_pair(
            (struct copy_source[]){{.client = &first->client, .bytes_per_s = bytes_per_s},
                                   {.client = &other->client}},
            first->size_bytes, is_thorough, activity, err);
        if (rc == MS_ECORRUPT) {
            copy_report(
                findings, COPY_BLOCKER,
                "etcd's members \"%s\" and \"%s\" have different %s; remove the member whose data is wrong",
                first->name, other->name, err->text);
        } else if (rc != MS_OK && rc != MS_EINTR) {
            copy_report(findings, COPY_FORCIBLE,
                        "cannot compare etcd's members \"%s\" and \"%s\": %s", first->name,
                        other->name, err->text);
        }
    }
    return rc == MS_EINTR ? rc : MS_OK;
}
