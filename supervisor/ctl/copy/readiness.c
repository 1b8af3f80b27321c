#include "supervisor/ctl/copy/readiness.h"

#include <inttypes.h>

#include "common/base/clock.h"
#include "supervisor/ctl/copy/preflight.h"
#include "supervisor/ctl/copy/seed.h"
#include "supervisor/ctl/copy/shutdown.h"

/* A voter counts as unhealthy for a moment after an election, or after a burst of writes. */
#define HEALTH_POLL_MS 100

static int check_health(struct client *target, struct copy_findings *findings, struct ms_err *err)
{
    const struct ms_instant due = ms_clock_add_ms(ms_clock_now(), target->options.timeout_ms / 3);
    int rc;

    while ((rc = client_invoke(target, CLIENT_IDEMPOTENT, V3_CALL_CLUSTER_STATUS,
                               &(struct v3_cluster_status_request){}, err)) == MS_OK) {
        const struct v3_cluster_status_response *status = target->response.fields;
        const struct v3_cluster_health *health = status->health;

        if (health == NULL) {
            return ms_err_set(err, MS_EPROTO, 0, "the target does not report its health");
        }
        if (health->voters_healthy == health->voters && health->members_unreachable == 0) {
            break;
        }
        if (client_has_passed(due)) {
            copy_report(findings, COPY_FORCIBLE, "the target is %.*s",
                        (int)health->summary.len_bytes, ms_bytes_chars(health->summary));
            break;
        }
        rc = client_pause(target, ms_clock_add_ms(ms_clock_now(), HEALTH_POLL_MS), err);
        if (rc != MS_OK) {
            break;
        }
    }
    return rc;
}

int readiness_check_target(struct client *target, uint64_t added_bytes,
                           struct copy_findings *findings, struct ms_err *err)
{
    const struct v3_status_response *status = NULL;

    MS_TRY(copy_source_status(&(struct copy_source){.client = target}, &status, err));
    /* A standby ignores its quota, which applies again after the promotion. */
    if (status->db_size_quota > 0 &&
        (uint64_t)status->db_size + added_bytes >= (uint64_t)status->db_size_quota) {
        copy_report(findings, COPY_BLOCKER,
                    "the target would reject writes, because %" PRIu64
                    " bytes exceed its quota; raise its --quota-backend-bytes",
                    (uint64_t)status->db_size + added_bytes);
    }
    /* The other members take an election timeout to notice that one has failed. */
    for (size_t i = 0; i < target->endpoint_count; i++) {
        uint64_t id;
        const int rc = copy_attach_read_cluster_id(target, i, &id, err);

        if (rc == MS_EUNAVAILABLE) {
            copy_report(findings, COPY_FORCIBLE, "a member of the target is down: %s", err->text);
            return MS_OK;
        }
        MS_TRY(rc);
    }
    return check_health(target, findings, err);
}

static int check_etcd(const struct copier *copier, struct copy_activity *activity,
                      struct copy_findings *findings, struct ms_err *err)
{
    char note[MS_STANDBY_NOTE_BYTES_MAX + 1];
    struct copy_members members = {0};
    int rc;

    MS_TRY_GOTO(out, copy_members_find(&members, copier->source.client, true, findings, err));
    copy_preflight_inspect(copier->source.client, &members, copier->sink.client, findings);
    MS_TRY_GOTO(out, shutdown_describe(&members, note, err));
    MS_TRY_GOTO(out, shutdown_check_peers(&members, findings, err));
    rc = copy_members_compare(&members, true, copier->source.bytes_per_s, activity, findings, err);
out:
    copy_members_fini(&members);
    return rc;
}

static int compare_keys(struct follower *follower, struct ms_err *err)
{
    struct copy_verifier *verifier = &follower->verifier;

    while (verifier->passes == 0) {
        MS_TRY(client_pause(follower->copier.source.client, verifier->due_at, err));
        MS_TRY(copy_verifier_step(verifier, &follower->copier, true, &follower->activity, err));
    }
    return MS_OK;
}

static int check_data(struct follower *follower, const struct copy_standby *standby,
                      bool is_dry_run, struct copy_findings *findings, struct ms_err *err)
{
    struct copier *copier = &follower->copier;
    const bool is_seeded =
        standby->state.role == MS_STANDBY_ACTIVE &&
        (standby->state.position.flags & (MS_STANDBY_COPYING_KEYS | MS_STANDBY_DEMOTED)) == 0;
    const int rc = copy_attach_check_log(&follower->attachment, err);

    if (is_dry_run && !is_seeded) {
        copy_report(
            findings, COPY_WARNING,
            "the target has no copy yet; run the mirror first, to see that the data fits its memory and disk");
    }
    MS_TRY(rc);
    MS_TRY(copy_users_try(&follower->users, findings, err));
    if (is_seeded && is_dry_run) {
        MS_TRY(compare_keys(follower, err));
    }
    if (is_seeded) {
        MS_TRY(copier_read_floor(copier, copier->sink.client, err));
    }
    if (is_seeded || is_dry_run) {
        MS_TRY(copy_seed_try(copier, standby->revision, is_seeded, &follower->activity, err));
    }
    return copy_verifier_check_floor(copier, findings, err);
}

int readiness_check(struct follower *follower, struct fence *fence, bool is_dry_run,
                    struct copy_findings *findings, struct ms_err *err)
{
    struct copy_sink *sink = &follower->copier.sink;
    struct copy_trial trial = {0};
    struct copy_standby standby;

    MS_TRY(copy_attach_check(&follower->attachment, &standby, err));
    MS_TRY(fence_read(fence, err));
    if (fence->obstacle != NULL || fence->is_raised) {
        copy_report(findings, COPY_BLOCKER, "%s",
                    fence->obstacle != NULL
                        ? fence->obstacle
                        : "the source has a fence of an earlier takeover; lift it with --abort");
    }
    if (fence->is_etcd) {
        MS_TRY(check_etcd(&follower->copier, &follower->activity, findings, err));
    }
    sink->position = standby.state.position;
    if ((sink->position.flags & MS_STANDBY_SUPERSEDED) != 0) {
        sink->position.revision = standby.revision; /* As attaching would. */
    }
    follower->attachment.revision = standby.revision;
    if (findings->severity != COPY_BLOCKER) {
        int rc;

        sink->trial = &trial;
        rc = check_data(follower, &standby, is_dry_run, findings, err);
        sink->trial = NULL;
        MS_TRY(rc == MS_ECORRUPT ? copy_attach_explain_difference(err) : rc);
    }
    return readiness_check_target(sink->client, trial.added_bytes, findings, err);
}
