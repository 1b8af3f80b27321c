/*
 * Tallies the state hashes that the members report when they check for divergence. The latest check
 * is stored in one metadata record.
 */
#include "storaged/state_machine/state_check.h"

#include "storaged/state_machine/private.h"

static const uint8_t record_name[] = {ENGINE_RECORD_STATE_CHECK};

/* ---- the decision ---- */

static bool has_flag(const struct ms_check_member *member, enum ms_check_flag flag)
{
    return (member->flags & flag) != 0;
}

static bool agrees(const struct ms_check_member *member, uint64_t hash)
{
    return has_flag(member, MS_CHECK_REPORTED) && member->hash == hash &&
           hash != MS_CHECK_UNREADABLE;
}

/*
 * Records `hash` in *decision as the correct state hash if enough voters reported it. Sets
 * decision->has_conflict if any voter reported a different hash.
 */
static void weigh_hash(const struct ms_check *latest, uint64_t hash,
                       struct state_decision *decision)
{
    size_t members = 0;
    size_t voters = 0;
    size_t originals = 0;
    size_t other_voters = 0;

    for (size_t i = 0; i < latest->count; i++) {
        const struct ms_check_member *member = &latest->members[i];

        members += agrees(member, hash) && !has_flag(member, MS_CHECK_COPY);
        if (!has_flag(member, MS_CHECK_VOTER)) {
            continue;
        }
        if (agrees(member, hash)) {
            voters++;
            originals += !has_flag(member, MS_CHECK_COPY);
        } else {
            other_voters++;
            decision->has_conflict = decision->has_conflict || has_flag(member, MS_CHECK_REPORTED);
        }
    }
    if (originals > other_voters || (voters > 0 && other_voters == 0)) {
        decision->is_conclusive = true;
        decision->hash = hash;
        decision->agreeing = members;
    }
}

void state_check_evaluate(struct state_check *check)
{
    struct state_decision decision = {.is_complete = true};

    for (size_t i = 0; i < check->latest.count; i++) {
        const struct ms_check_member *member = &check->latest.members[i];

        if (has_flag(member, MS_CHECK_VOTER) && has_flag(member, MS_CHECK_REPORTED)) {
            weigh_hash(&check->latest, member->hash, &decision);
        } else if (has_flag(member, MS_CHECK_VOTER)) {
            decision.is_complete = false;
        }
    }
    decision.has_conflict = decision.has_conflict && !decision.is_conclusive;
    check->decision = decision;
}

/* ---- commands ---- */

/*
 * Starts a new round of comparing the members' state hashes. Existing alarms stay active, except
 * those of members that have left the cluster.
 */
static void begin_round(struct state_check *check, const struct ms_check *command, raft_index index)
{
    struct ms_check next = {.round = index,
                            .disputed = check->latest.disputed || check->decision.has_conflict,
                            .count = command->count};

    for (size_t i = 0; i < command->count; i++) {
        const struct ms_check_member *member = &command->members[i];
        const size_t before = ms_check_find(&check->latest, member->id);

        next.members[i].id = member->id;
        next.members[i].flags = member->flags & (MS_CHECK_VOTER | MS_CHECK_DIVERGED);
        if (before < check->latest.count) {
            next.members[i].flags |= check->latest.members[before].flags & MS_CHECK_DIVERGED;
            next.members[i].cpu_ms = check->latest.members[before].cpu_ms;
        }
    }
    check->latest = next;
}

/*
 * Records the state hash that a member reported. Only the member's first report in a round counts,
 * so that a later report cannot overturn the round's result.
 */
static void add_report(struct ms_check *latest, const struct ms_check_member *report)
{
    const size_t at = ms_check_find(latest, report->id);

    if (at < latest->count && !has_flag(&latest->members[at], MS_CHECK_REPORTED)) {
        latest->members[at].hash = report->hash;
        latest->members[at].cpu_ms = report->cpu_ms;
        latest->members[at].flags |= MS_CHECK_REPORTED | (report->flags & MS_CHECK_COPY);
    }
}

static void update_alarms(struct state_check *check)
{
    const struct state_decision *decision = &check->decision;
    struct ms_check *latest = &check->latest;

    if (!decision->is_conclusive) {
        latest->disputed = latest->disputed || (decision->has_conflict && decision->is_complete);
        return;
    }
    latest->disputed = false;
    for (size_t i = 0; i < latest->count; i++) {
        struct ms_check_member *member = &latest->members[i];

        if (agrees(member, decision->hash)) {
            member->flags &= ~(uint32_t)MS_CHECK_DIVERGED;
        } else if (has_flag(member, MS_CHECK_REPORTED)) {
            member->flags |= MS_CHECK_DIVERGED;
        }
    }
}

void state_check_apply(struct state_check *check, const struct ms_check *command, raft_index index)
{
    if (command->round == 0) {
        begin_round(check, command, index);
    } else if (command->round == check->latest.round) {
        for (size_t i = 0; i < command->count; i++) {
            add_report(&check->latest, &command->members[i]);
        }
    }
    state_check_evaluate(check);
    update_alarms(check);
}

/* ---- alarms ---- */

bool state_check_has_alarm(const struct state_check *check, node_id id)
{
    const size_t at = ms_check_find(&check->latest, id);

    if (id == 0) {
        return check->latest.disputed;
    }
    return at < check->latest.count && has_flag(&check->latest.members[at], MS_CHECK_DIVERGED);
}

void state_check_disarm(struct state_check *check, node_id id)
{
    struct ms_check *latest = &check->latest;

    if (id != 0) {
        latest->members[ms_check_find(latest, id)].flags &= ~(uint32_t)MS_CHECK_DIVERGED;
        return;
    }
    latest->disputed = false;
    latest->round = 0;
    for (size_t i = 0; i < latest->count; i++) {
        latest->members[i].flags &= ~(uint32_t)MS_CHECK_REPORTED;
    }
    state_check_evaluate(check);
}

bool state_check_is_suspect(const struct state_check *check, node_id id)
{
    const struct ms_check *latest = &check->latest;

    return id != 0 && state_check_has_alarm(check, id) &&
           (check->decision.is_conclusive ||
            !has_flag(&latest->members[ms_check_find(latest, id)], MS_CHECK_COPY));
}

/* ---- storage ---- */

static int load(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                size_t value_bytes, struct ms_err *err)
{
    struct state_check *check = ctx;

    (void)name;
    if (name_bytes != sizeof(record_name) || !ms_check_length_is_valid(value_bytes)) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "cannot decode the stored comparison of the members' state hashes");
    }
    ms_check_decode(value, value_bytes, &check->latest);
    state_check_evaluate(check);
    return MS_OK;
}

int apply_state_check_load(struct apply *apply, struct ms_err *err)
{
    return engine_records_with_prefix(apply->engine, record_name, sizeof(record_name), load,
                                      &apply->check, err);
}

int apply_state_check_store(struct apply_step *step)
{
    const struct ms_check *latest = &step->apply->check.latest;
    uint8_t value[MS_CHECK_BYTES_MAX];

    if (latest->count == 0) {
        return MS_OK;
    }
    return engine_record_put(step->apply->engine, record_name, sizeof(record_name), value,
                             ms_check_encode(latest, value), step->err);
}

static void compare_alarms(const struct apply_step *step, const struct state_check *before,
                           node_id member)
{
    const struct ms_alarm alarm = {.member = member, .kind = MS_ALARM_CORRUPT};
    const bool is_active = state_check_has_alarm(&step->apply->check, member);

    if (is_active != state_check_has_alarm(before, member)) {
        apply_events_on_alarm(step, &alarm, is_active);
    }
}

/*
 * Records an event if the current command has raised or cleared a CORRUPT alarm. `before` is the
 * state check as it was before the command.
 */
static void record_alarm_changes(const struct apply_step *step, const struct state_check *before)
{
    const struct ms_check *latest = &step->apply->check.latest;

    compare_alarms(step, before, 0);
    for (size_t i = 0; i < latest->count; i++) {
        compare_alarms(step, before, latest->members[i].id);
    }
}

int apply_state_check_command(struct apply_step *step)
{
    const struct state_check before = step->apply->check;
    struct ms_check command;

    ms_check_decode(step->command->body, step->command->body_bytes, &command);
    state_check_apply(&step->apply->check, &command, step->index);
    record_alarm_changes(step, &before);
    step->apply->check_began = command.round == 0;
    if (step->apply->check_began) {
        step->apply->running_hash = (struct ms_running_hash){.round = step->index};
        step->apply->running_sum = step->index; /* 0 would mean MS_CHECK_UNREADABLE */
    }
    return apply_state_check_store(step);
}

const struct state_check *apply_state_check(const struct apply *apply)
{
    return &apply->check;
}

const struct ms_running_hash *apply_running_hash(const struct apply *apply)
{
    return &apply->running_hash;
}

void apply_observe_checks(struct apply *apply, void (*on_check)(void *ctx), void *ctx)
{
    apply->on_check = on_check;
    apply->on_check_ctx = ctx;
}
