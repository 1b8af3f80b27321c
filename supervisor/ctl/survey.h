/*
 * Sends one request to every member of a cluster, for the figures that each keeps by itself.
 */
#ifndef METASTORE_SUPERVISOR_CTL_SURVEY_H
#define METASTORE_SUPERVISOR_CTL_SURVEY_H

#include "supervisor/ctl/keys/command_context.h"

/* Takes a member's response, which is borrowed, and returns the milliseconds that it covers. */
typedef uint64_t survey_take(void *ctx, const void *response);

struct survey {
    /* The caller sets these fields, and zeroes the others. */
    enum v3_call_id call;
    const void *request;
    survey_take *take; /* Called at most once for each member. */
    void *ctx;

    size_t member_count;
    size_t counted;
    struct survey_member {
        node_id id;
        uint64_t period_s; /* 0 if the member is not counted */
        struct ms_err why_not;
    } members[MS_STATUS_MEMBERS_MAX];
};

/* Asks all members, or with --local only the endpoints. Fails only if none of them responds. */
int survey_run(struct survey *survey, struct command_context *ctx, struct ms_err *err);

/* Prints which members are counted, below a heading that begins with `subject`. */
void survey_print(const struct survey *survey, const char *subject);

/* Adds the same to a JSON object, which it takes. Returns NULL if memory runs out. */
json_t *survey_add_json(const struct survey *survey, json_t *object);

#endif
