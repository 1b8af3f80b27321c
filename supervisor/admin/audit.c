/*
 * Records admin commands in the audit log. Commands that only show the node's state are left out.
 */
#include <string.h>

#include "supervisor/admin/private.h"

#define ERROR_PREFIX "error: "

/* Every local user can connect to an abstract address, and must not be able to fill the log. */
#define DENIAL_BURST       100
#define DENIAL_INTERVAL_MS 1000

static void write_record(const struct client *client, struct ms_audit_record *record)
{
    const struct admin *admin = client->admin;

    if (admin->actions.audit != NULL) {
        ms_audit_set_text(record, MS_AUDIT_API, "admin");
        ms_audit_set_number(record, MS_AUDIT_UID, client->peer.uid);
        ms_audit_set_number(record, MS_AUDIT_PID, (uint64_t)client->peer.pid);
        admin->actions.audit(admin->ctx, record);
    }
}

void admin_audit_command(const struct client *client, const struct admin_request *request,
                         const char *response)
{
    const struct ms_control_member_request *member = &request->member;
    struct ms_audit_record record = {0};

    ms_audit_set_text(&record, MS_AUDIT_OPERATION, request->operation);
    ms_audit_set_text(&record, MS_AUDIT_DETAIL, request->argument);
    switch (request->kind) {
    case ADMIN_REQUEST_MEMBER:
        ms_audit_set_member_change(&record, member->header.operation, member->header.id);
        ms_audit_set_text(&record, MS_AUDIT_DETAIL, member->peer_url);
        break;
    case ADMIN_REQUEST_RESET_ROOT:
        ms_audit_set_text(&record, MS_AUDIT_TARGET_USER, "root");
        break;
    case ADMIN_REQUEST_NONE:
    case ADMIN_REQUEST_RELOAD:
    case ADMIN_REQUEST_SNAPSHOT:
    case ADMIN_REQUEST_BACKUP:
        break;
    }
    if (!record.values[MS_AUDIT_OPERATION].is_set) {
        return;
    }
    if (response == NULL) {
        ms_audit_set_outcome(&record, MS_AUDIT_UNKNOWN, "canceled");
    } else if (strncmp(response, ERROR_PREFIX, strlen(ERROR_PREFIX)) == 0) {
        const char *error = response + strlen(ERROR_PREFIX);

        ms_audit_set_text(&record, MS_AUDIT_OUTCOME,
                          request->is_outcome_unknown ? MS_AUDIT_UNKNOWN : MS_AUDIT_FAILED);
        ms_audit_set_bytes(&record, MS_AUDIT_ERROR, error, strcspn(error, "\n"));
    } else {
        ms_audit_set_outcome(&record, MS_AUDIT_OK, NULL);
    }
    write_record(client, &record);
}

void admin_audit_denial(const struct client *client)
{
    struct ms_audit_record record = {0};

    if (!ms_clock_take_token(&client->admin->denials_full_at, ms_clock_now(), DENIAL_INTERVAL_MS,
                             DENIAL_BURST)) {
        return;
    }
    ms_audit_set_text(&record, MS_AUDIT_OPERATION, "Connect");
    ms_audit_set_outcome(&record, MS_AUDIT_DENIED, "permission denied");
    write_record(client, &record);
}
