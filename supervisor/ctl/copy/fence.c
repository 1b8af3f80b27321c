#include "supervisor/ctl/copy/fence.h"

#include "common/base/clock.h"

/* The cluster ID distinguishes a standby from one that was restored from its backup. */
static uint64_t id_of(const struct fence *fence)
{
    return (fence->standby_id & ~MS_STANDBY_EPOCH_COUNTER) ^ *fence->epoch;
}

static bool is_own(const struct fence *fence, uint64_t id)
{
    return (id ^ id_of(fence)) <= MS_STANDBY_EPOCH_COUNTER;
}

static bool may_lift(const struct fence *fence, uint64_t id)
{
    return is_own(fence, id) && id <= id_of(fence);
}

static bool is_superseded(const struct fence *fence)
{
    return fence->state.state.role == MS_STANDBY_ACTIVE &&
           (fence->state.state.position.flags & MS_STANDBY_SUPERSEDED) != 0;
}

static int change_alarm(const struct fence *fence, enum v3_alarm_action action, uint64_t id,
                        struct ms_err *err)
{
    const struct v3_alarm_request request = {
        .action = action, .member_id = id, .alarm = V3_ALARM_CORRUPT};

    return client_invoke(fence->source,
                         action == V3_ALARM_ACTIVATE ? CLIENT_ONCE : CLIENT_IDEMPOTENT,
                         V3_CALL_ALARM, &request, err);
}

/* Reads the alarms, and with `lifts` disarms those that this command may lift. */
static int visit_alarms(struct fence *fence, bool lifts, struct ms_err *err)
{
    struct message response = {0};
    const struct v3_alarm_response *list;
    int rc;

    MS_TRY_GOTO(out,
                client_read(fence->source, V3_CALL_ALARM,
                            &(struct v3_alarm_request){.action = V3_ALARM_GET}, &response, err));
    list = response.fields;
    for (size_t i = 0; i < list->alarms.count; i++) {
        const struct v3_alarm_member *alarm = &list->alarms.items[i];

        if (alarm->alarm != V3_ALARM_CORRUPT) {
            /* Disarming it would make etcd ignore the fence. */
            fence->obstacle = "the source has a NOSPACE alarm; free space and disarm it first";
        } else if (!is_own(fence, alarm->member_id)) {
            fence->obstacle =
                "the source has a CORRUPT alarm: a member is corrupt, or another cluster is taking over";
        } else if (lifts && may_lift(fence, alarm->member_id)) {
            MS_TRY_GOTO(out, change_alarm(fence, V3_ALARM_DEACTIVATE, alarm->member_id, err));
        } else {
            fence->is_raised = true;
        }
    }
out:
    message_fini(&response);
    return rc;
}

static int read_role(struct fence *fence, struct ms_err *err)
{
    const struct ms_standby_position *position = &fence->state.state.position;
    const int rc =
        fence->is_etcd ? MS_EVERSION : copy_standby_read(fence->source, &fence->state, err);

    fence->is_etcd = rc == MS_EVERSION;
    if (rc != MS_OK) {
        return fence->is_etcd ? MS_OK : rc;
    }
    if (fence->state.state.role == MS_STANDBY_ACTIVE) {
        if (!ms_standby_is_demoted_primary(position) ||
            (position->source_id != 0 && position->source_id != fence->standby_id)) {
            fence->obstacle = "the source is a standby of another cluster";
        } else if (is_own(fence, position->mirror_id)) {
            fence->is_raised = true;
        } else if (is_superseded(fence)) {
            fence->obstacle = "another cluster has taken over from the source";
        }
    }
    return MS_OK;
}

int fence_read(struct fence *fence, struct ms_err *err)
{
    fence->is_raised = false;
    fence->obstacle = NULL;
    MS_TRY(read_role(fence, err));
    return visit_alarms(fence, false, err);
}

/* Fails with MS_EPEER if the source's role has changed since fence_read(). */
static int change_role(struct fence *fence, enum ms_mirror_action action, uint64_t id,
                       uint32_t flags, struct ms_err *err)
{
    const struct ms_import request = {
        .mirror = {.action = action,
                   .epoch = fence->state.state.epoch,
                   .position = {.mirror_id = id,
                                .source_id = fence->standby_id,
                                .flags = MS_STANDBY_FENCING | flags}}};

    return copy_standby_call(fence->source, &request, &fence->state, err);
}

static int raise_alarm(struct fence *fence, struct ms_err *err)
{
    struct client *source = fence->source;
    int rc = MS_ETIMEDOUT;

    for (size_t i = 0; rc == MS_ETIMEDOUT && i <= source->endpoint_count; i++) {
        source->not_after = ms_clock_add_ms(ms_clock_now(), source->options.timeout_ms / 2);
        rc = change_alarm(fence, V3_ALARM_ACTIVATE, id_of(fence), err);
        fence->has_lost_request |= rc == MS_ETIMEDOUT || rc == MS_EINTR;
    }
    source->not_after = CLIENT_NEVER;
    return rc;
}

int fence_raise(struct fence *fence, struct ms_err *err)
{
    int rc;

    /* Of two standbys that raise an alarm and then read the alarms, at least one sees the other. */
    if (fence->is_etcd) {
        MS_TRY(raise_alarm(fence, err));
    }
    MS_TRY(fence_read(fence, err));
    if (fence->obstacle != NULL) {
        return ms_err_set(err, MS_EBUSY, 0, "%s", fence->obstacle);
    }
    if (fence->is_etcd) {
        return MS_OK;
    }
    rc = is_superseded(fence) ||
                 (fence->is_raised && !may_lift(fence, fence->state.state.position.mirror_id))
             ? ms_err_set(err, MS_EBUSY, 0, "another takeover has replaced this one")
             : change_role(fence, MS_MIRROR_DEMOTE, id_of(fence), 0, err);
    /* A demotion is conditional, so once one copy has taken effect, no other can. */
    fence->has_lost_request = rc == MS_EUNAVAILABLE || rc == MS_EINTR;
    return rc;
}

int fence_supersede(struct fence *fence, struct ms_err *err)
{
    return change_role(fence, MS_MIRROR_DEMOTE, fence->state.state.position.mirror_id,
                       MS_STANDBY_SUPERSEDED, err);
}

int fence_lift(struct fence *fence, struct ms_err *err)
{
    MS_TRY(fence_read(fence, err));
    if (!fence->is_raised) {
        return MS_OK;
    }
    /* A metastore cluster has an alarm if it was fenced before it reached cluster version 3. */
    MS_TRY(visit_alarms(fence, true, err));
    if (!fence->is_etcd && may_lift(fence, fence->state.state.position.mirror_id)) {
        return change_role(fence, MS_MIRROR_TAKE_OVER, 0, 0, err);
    }
    return MS_OK;
}

static int try_write(struct fence *fence, struct ms_err *err)
{
    const struct ms_bytes key = ms_bytes_of_text("metastorectl-takeover-probe");
    struct v3_compare never = message_compare_revision(key, INT64_MAX);
    struct v3_put_request put = {.key = key};
    struct v3_request_op operation = {.which = V3_REQUEST_PUT, .request_put = &put};
    const struct v3_txn_request request = {.compare = {&never, 1}, .success = {&operation, 1}};

    MS_TRY(fence_read(fence, err));
    if (fence->obstacle != NULL || fence->state.state.role == MS_STANDBY_ACTIVE) {
        return ms_err_set(err, MS_EBUSY, 0, "the target is not taking over, but %s",
                          fence->obstacle != NULL
                              ? fence->obstacle
                              : "the source is demoted; \"mirror promote\" makes it writable");
    }
    return client_invoke(fence->source, CLIENT_IDEMPOTENT, V3_CALL_TXN, &request, err);
}

int fence_check_writable(struct fence *fence, struct ms_err *err)
{
    const int rc = try_write(fence, err);

    return rc == MS_EINVAL ? MS_EBUSY : rc;
}
