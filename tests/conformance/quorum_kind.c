/*
 * Runs quorum scripts, which check commit indexes and election results for simple and joint
 * configurations.
 */
#include "raftd/core/quorum.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "raftd/core/tracker.h"
#include "tests/conformance/kinds.h"

/* The parsed arguments of one step of a quorum script. */
struct query {
    struct raft_ids incoming; /* The incoming voters, sorted by id. */
    struct raft_ids outgoing;
    /*
     * The distinct voter ids, in the order in which the script lists them. values[i] belongs to
     * order.ids[i].
     */
    struct raft_ids order;
    uint64_t values[RAFT_MEMBERS_MAX];
    bool known[RAFT_MEMBERS_MAX];
    size_t value_count;
    bool joint;
};

static int fail(char *error, const char *what, const char *text)
{
    (void)snprintf(error, KIND_ERROR_BYTES, "%s: %.200s", what, text);
    return MS_EINVAL;
}

/* ---- arguments ---- */

static int add_voter(struct query *query, struct raft_ids *half, const char *text, char *error)
{
    uint64_t id;

    if (!script_number(text, &id)) {
        return fail(error, "not an id", text);
    }
    if (!core_ids_contain(&query->order, id)) {
        if (query->order.count == RAFT_MEMBERS_MAX) {
            return fail(error, "too many ids", text);
        }
        query->order.ids[query->order.count++] = id;
    }
    return core_ids_add(half, id) == MS_OK ? MS_OK : fail(error, "too many ids", text);
}

static int add_value(struct query *query, const char *text, bool vote, char *error)
{
    uint64_t value = 0;
    bool known = strcmp(text, "_") != 0;

    if (query->value_count == RAFT_MEMBERS_MAX) {
        return fail(error, "too many values", text);
    }
    if (known && vote) {
        if (strcmp(text, "y") != 0 && strcmp(text, "n") != 0) {
            return fail(error, "unknown vote", text);
        }
        value = text[0] == 'y' ? QUORUM_VOTE_YES : QUORUM_VOTE_NO;
    } else if (known && (!script_number(text, &value) || value == 0)) {
        return fail(error, "not an index above 0", text);
    }
    query->values[query->value_count] = value;
    query->known[query->value_count++] = known;
    return MS_OK;
}

/*
 * Parses a step's arguments. The incoming voters of a joint configuration are always read before
 * the outgoing voters, whatever their order in the script.
 */
static int read_query(const struct script_step *step, struct query *query, char *error)
{
    static const char *const keys[] = {"cfg", "cfgj", "idx", "votes"};
    size_t found = 0;

    for (size_t k = 0; k < 4; k++) {
        for (size_t i = 0; i < step->arg_count; i++) {
            const struct script_arg *arg = &step->args[i];

            if (strcmp(arg->key, keys[k]) != 0) {
                continue;
            }
            found++;
            query->joint |= k == 1;
            for (size_t v = 0; v < arg->value_count; v++) {
                int rc = MS_OK;

                if (k == 1 && strcmp(arg->values[v], "zero") == 0) {
                    continue;
                }
                if (k < 2) {
                    rc = add_voter(query, k == 0 ? &query->incoming : &query->outgoing,
                                   arg->values[v], error);
                } else {
                    rc = add_value(query, arg->values[v], k == 3, error);
                }
                if (rc != MS_OK) {
                    return rc;
                }
            }
        }
    }
    if (found < step->arg_count) {
        return fail(error, "unknown argument in", step->directive);
    }
    if (query->value_count != query->order.count) {
        return fail(error, "not one value for each id", step->directive);
    }
    return MS_OK;
}

/* ---- results ---- */

static size_t position_of(const struct query *query, node_id id)
{
    size_t at = 0;

    while (query->order.ids[at] != id) {
        at++;
    }
    return at;
}

static raft_index acked(const void *ctx, node_id id)
{
    const struct query *query = ctx;

    return query->values[position_of(query, id)];
}

static enum quorum_vote voted(const void *ctx, node_id id)
{
    return (enum quorum_vote)acked(ctx, id);
}

/*
 * Returns the length of voter `id`'s bar in the printed chart. That length is the number of voters
 * that have acknowledged a lower log index.
 */
static size_t bar_of(const struct query *query, node_id id)
{
    size_t bar = 0;

    for (size_t i = 0; i < query->order.count; i++) {
        bar += query->values[i] < acked(query, id);
    }
    return bar;
}

static void print_table(const struct query *query, struct buffer *out)
{
    struct raft_ids all;
    int n;

    /*
     * The union cannot overflow `all`. The same ids already fit in query->order, which has the same
     * capacity.
     */
    (void)core_ids_union(&query->incoming, &query->outgoing, &all);
    n = (int)all.count;
    if (n == 0) {
        buffer_add(out, "<empty majority quorum>");
        return;
    }
    buffer_add(out, "%*s    idx\n", n, "");
    for (size_t i = 0; i < all.count; i++) {
        size_t at = position_of(query, all.ids[i]);
        int bar = (int)bar_of(query, all.ids[i]);

        if (query->known[at]) {
            for (int x = 0; x < bar; x++) {
                buffer_add(out, "x");
            }
            buffer_add(out, ">%*s", n - bar, "");
        } else {
            buffer_add(out, "?%*s", n, "");
        }
        buffer_add(out, " %5" PRIu64 "    (id=%" PRIx64 ")\n", query->values[at], all.ids[i]);
    }
}

static void print_committed(const struct query *query, struct buffer *out)
{
    raft_index index = quorum_joint_committed(&query->incoming, &query->outgoing, acked, query);

    print_table(query, out);
    if (index == UINT64_MAX) {
        buffer_add(out, "∞\n");
    } else {
        buffer_add(out, "%" PRIu64 "\n", index);
    }
}

static void print_vote(const struct query *query, struct buffer *out)
{
    static const char *const names[] = {
        [QUORUM_PENDING] = "VotePending",
        [QUORUM_WON] = "VoteWon",
        [QUORUM_LOST] = "VoteLost",
    };

    buffer_add(out, "%s\n",
               names[quorum_joint_tally(&query->incoming, &query->outgoing, voted, query)]);
}

static void *quorum_create(uint64_t seed)
{
    (void)seed;
    /* The steps of a quorum script share no state, so nothing needs to be allocated. */
    return NULL;
}

static void quorum_destroy(void *state)
{
    (void)state;
}

static int quorum_run(void *state, const struct script_step *step, struct buffer *out, char *error)
{
    struct query query;
    int rc;

    (void)state;
    memset(&query, 0, sizeof(query));
    rc = read_query(step, &query, error);
    if (rc != MS_OK) {
        return rc;
    }
    if (strcmp(step->command, "committed") == 0) {
        print_committed(&query, out);
    } else if (strcmp(step->command, "vote") == 0) {
        print_vote(&query, out);
    } else {
        return fail(error, "unknown command", step->command);
    }
    return MS_OK;
}

static const char *const commands[] = {"committed", "vote", NULL};

const struct kind kind_quorum = {
    .name = "quorum",
    .commands = commands,
    .create = quorum_create,
    .destroy = quorum_destroy,
    .run = quorum_run,
};
