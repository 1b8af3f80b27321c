#include "common/ipc/member_request.h"

#include <stdio.h>

#include "common/node/event.h"
#include "common/status/member_names.h"

void ms_member_request_record(enum ms_member_operation operation, node_id id,
                              struct ms_bytes peer_url, const char *client)
{
    static const struct {
        const char *cause;
        const char *verb;
        const char *role;
    } rows[] = {
        [MS_MEMBER_ADD_VOTER] = {"add", "add", ""},
        [MS_MEMBER_ADD_LEARNER] = {"add", "add", " as a learner"},
        [MS_MEMBER_PROMOTE] = {"promote", "promote", ""},
        [MS_MEMBER_REMOVE] = {"remove", "remove", ""},
        [MS_MEMBER_UPDATE_URL] = {"update", "move", ""},
        [MS_MEMBER_TRANSFER] = {"transfer", "transfer leadership to", ""},
        [MS_MEMBER_REPLACE] = {"replace", "replace", ""},
        [MS_MEMBER_REPLACE_IF_NEEDED] = {"replace", "replace", ""},
    };
    struct ms_node_event event = {.kind = MS_EVENT_REQUEST, .member = id};
    const char *unnamed = operation == MS_MEMBER_TRANSFER ? "another member" : "a member";

    (void)snprintf(event.cause, sizeof(event.cause), "%s", rows[operation].cause);
    ms_event_record(&event, "client %s asked to %s %s%s%s%s%.*s", client, rows[operation].verb,
                    id != 0 ? "member " : unnamed, id != 0 ? MS_MEMBER(id) : "",
                    rows[operation].role, peer_url.len_bytes > 0 ? "; the new peer URL is " : "",
                    (int)peer_url.len_bytes, ms_bytes_chars(peer_url));
}
