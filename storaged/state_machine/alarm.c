/*
 * Alarms. common/kv/commands.def states which commands they reject.
 *
 * As in etcd, NO_SPACE rejects commands that grow the store, and CORRUPT rejects all changes by
 * clients. Lease renewal, lease expiry and automatic history compaction continue under both alarms.
 */
#include "common/kv/alarm.h"

#include <string.h>

#include "storaged/state_machine/private.h"

/* All alarms are concatenated in a single metadata record. */
static const uint8_t record_name[] = {ENGINE_RECORD_ALARMS};

/*
 * Maximum size of an encoded alarm list. Besides the alarms that clients raise, the divergence
 * check can raise one alarm per member and one for the whole cluster.
 */
#define LIST_BYTES_MAX ((MS_ALARMS_MAX + MS_STATUS_MEMBERS_MAX + 1) * MS_ALARM_BYTES)

static_assert(LIST_BYTES_MAX <= SESSIONS_BODY_MAX,
              "a result that lists all alarms must fit in a session body");

static size_t encode(const struct apply_alarms *alarms, uint64_t kind,
                     uint8_t dst[MS_ALARMS_MAX * MS_ALARM_BYTES])
{
    size_t used = 0;

    for (size_t i = 0; i < alarms->count; i++) {
        if (kind == MS_ALARM_ANY || kind == alarms->items[i].kind) {
            ms_alarm_encode(&alarms->items[i], dst + used);
            used += MS_ALARM_BYTES;
        }
    }
    return used;
}

static void update_kinds(struct apply_alarms *alarms)
{
    alarms->kinds = 0;
    for (size_t i = 0; i < alarms->count; i++) {
        alarms->kinds |= MS_ALARM_BIT(alarms->items[i].kind);
    }
}

/* ---- storage ---- */

static int load(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                size_t value_bytes, struct ms_err *err)
{
    struct apply_alarms *alarms = ctx;
    bool is_valid = name_bytes == sizeof(record_name) && value_bytes % MS_ALARM_BYTES == 0 &&
                    value_bytes / MS_ALARM_BYTES <= MS_ALARMS_MAX;

    (void)name;
    for (size_t at = 0; is_valid && at < value_bytes; at += MS_ALARM_BYTES) {
        const struct ms_alarm alarm = ms_alarm_decode(value + at);

        is_valid = alarm.kind != MS_ALARM_ANY && alarm.kind <= MS_ALARM_KIND_MAX;
        alarms->items[at / MS_ALARM_BYTES] = alarm;
    }
    if (!is_valid) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the alarm record");
    }
    alarms->count = value_bytes / MS_ALARM_BYTES;
    update_kinds(alarms);
    return MS_OK;
}

int apply_alarms_load(struct apply *apply, struct ms_err *err)
{
    return engine_records_with_prefix(apply->engine, record_name, sizeof(record_name), load,
                                      &apply->alarms, err);
}

static int store(struct apply_step *step)
{
    struct apply_alarms *alarms = &step->apply->alarms;
    uint8_t encoded[MS_ALARMS_MAX * MS_ALARM_BYTES];

    update_kinds(alarms);
    return alarms->count == 0
               ? engine_record_remove(step->apply->engine, record_name, sizeof(record_name),
                                      step->err)
               : engine_record_put(step->apply->engine, record_name, sizeof(record_name), encoded,
                                   encode(alarms, MS_ALARM_ANY, encoded), step->err);
}

/* ---- alarm commands ---- */

static int set_result_body(struct apply_step *step, const uint8_t *encoded, size_t len_bytes)
{
    struct ms_result_writer *bodies = &step->apply->bodies;
    int rc;

    bodies->limit = bodies->used + len_bytes;
    rc = ms_result_bytes(bodies, encoded, len_bytes);
    if (rc != MS_OK) {
        return ms_err_set(step->err, rc, 0, "out of memory building an alarm result");
    }
    step->body_bytes = len_bytes;
    return MS_OK;
}

static int return_command_alarm(struct apply_step *step)
{
    uint8_t encoded[MS_ALARM_BYTES];

    ms_alarm_encode(&step->command->alarm, encoded);
    return set_result_body(step, encoded, sizeof(encoded));
}

/*
 * Returns the array index of the alarm that the command names, or the number of active alarms if
 * that alarm is not active.
 */
static size_t find(const struct apply_step *step)
{
    const struct ms_alarm *wanted = &step->command->alarm;
    const struct apply_alarms *alarms = &step->apply->alarms;
    size_t at = 0;

    while (at < alarms->count &&
           (alarms->items[at].member != wanted->member || alarms->items[at].kind != wanted->kind)) {
        at++;
    }
    return at;
}

/* Activates an alarm. The result is the same whether or not the alarm was already active. */
static int activate(struct apply_step *step)
{
    struct apply_alarms *alarms = &step->apply->alarms;
    size_t at = find(step);

    if (step->command->alarm.kind == MS_ALARM_ANY) {
        return MS_OK;
    }
    if (at == MS_ALARMS_MAX) {
        step->outcome.code = MS_RESULT_TOO_MANY_ALARMS;
        return MS_OK;
    }
    if (at == alarms->count) {
        alarms->items[alarms->count++] = step->command->alarm;
        apply_events_on_alarm(step, &step->command->alarm, true);
        MS_TRY(store(step));
    }
    return return_command_alarm(step);
}

/* Deactivates an alarm. The result is empty if the alarm was not active. */
static int deactivate(struct apply_step *step)
{
    const struct ms_alarm *alarm = &step->command->alarm;
    const bool is_of_check = alarm->kind == MS_ALARM_CORRUPT &&
                             state_check_has_alarm(&step->apply->check, alarm->member);
    struct apply_alarms *alarms = &step->apply->alarms;
    size_t at = find(step);

    if (is_of_check || at < alarms->count) {
        apply_events_on_alarm(step, alarm, false);
    }
    if (is_of_check) {
        state_check_disarm(&step->apply->check, alarm->member);
        MS_TRY(apply_state_check_store(step));
    }
    if (at == alarms->count) {
        return is_of_check ? return_command_alarm(step) : MS_OK;
    }
    alarms->count--;
    memmove(&alarms->items[at], &alarms->items[at + 1],
            (alarms->count - at) * sizeof(alarms->items[0]));
    MS_TRY(store(step));
    return return_command_alarm(step);
}

static int list(struct apply_step *step)
{
    const struct state_check *check = &step->apply->check;
    const uint64_t kind = step->command->alarm.kind;
    uint8_t encoded[LIST_BYTES_MAX];
    size_t used = encode(&step->apply->alarms, kind, encoded);

    for (size_t i = 0; kind != MS_ALARM_NO_SPACE && i <= check->latest.count; i++) {
        const struct ms_alarm alarm = {.member = i == 0 ? 0 : check->latest.members[i - 1].id,
                                       .kind = MS_ALARM_CORRUPT};

        if (state_check_has_alarm(check, alarm.member)) {
            ms_alarm_encode(&alarm, encoded + used);
            used += MS_ALARM_BYTES;
        }
    }
    return set_result_body(step, encoded, used);
}

int apply_alarm_command(struct apply_step *step)
{
    switch (step->command->alarm_action) {
    case MS_ALARM_GET:
        return list(step);
    case MS_ALARM_ACTIVATE:
        return activate(step);
    case MS_ALARM_DEACTIVATE:
        return deactivate(step);
    }
    return MS_OK; /* unreachable, because the command decoder rejects all other alarm actions */
}

uint32_t apply_alarm_kinds(const struct apply *apply)
{
    return apply->alarms.kinds |
           (apply->check.latest.disputed ? MS_ALARM_BIT(MS_ALARM_CORRUPT) : 0);
}
