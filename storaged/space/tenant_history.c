#include "storaged/space/tenant_history.h"

#include "common/base/decimal.h"
#include "common/base/log.h"
#include "common/kv/command.h"

#define NUMBER_BYTES 24

void tenant_history_pace(struct tenant_history *history, const struct pacer_input *input,
                         struct ms_storaged_status *status)
{
    const struct pacer *pacer = &history->pacer;
    struct ms_bytes name = {0};
    uint64_t most_bytes;

    pacer_run(&history->pacer, input);
    /* A paced tenant stays around the allowed size, and its name must not come and go. */
    most_bytes = pacer->allowed_bytes / 8 * 7;
    for (size_t i = 0; i < input->auth->tenant_count; i++) {
        const struct ms_tenant *tenant = ms_tenants_at(input->auth, i);
        const uint32_t id = tenant->settings.id;

        ms_status_set(&status->tenants[id].is_paced, pacer_delays(pacer, id));
        ms_status_set(&status->tenants[id].has_rivals, pacer_has_rivals(pacer, id));
        if (pacer->by_id[id].queued_bytes > most_bytes) {
            most_bytes = pacer->by_id[id].queued_bytes;
            name = tenant->name;
        }
    }
    ms_status_set_text(status->history.delayed_tenant, MS_SLOW_NAME_BYTES, name);
}

/* Sets the condition of `put` to the key's present version, and *out to its revision or 0. */
static int read_announced(struct engine *engine, struct ms_command *put, uint64_t *out,
                          struct ms_err *err)
{
    struct ms_kv kv;
    const int rc = engine_get(engine, put->key, put->key_bytes, 0, &kv, err);

    if (rc != MS_OK || !ms_decimal_parse((const char *)kv.value, kv.value_bytes, out)) {
        *out = 0;
    }
    put->condition = rc == MS_OK ? MS_CONDITION_MOD_REVISION : MS_CONDITION_ABSENT;
    put->revision = rc == MS_OK ? kv.mod_revision : 0;
    return rc == MS_ENOENT ? MS_OK : rc;
}

void tenant_history_announce(struct tenant_history *history, struct applier *applier,
                             struct ms_instant now)
{
    const uint64_t revision = applier_meta(applier)->compact_revision;
    char value[NUMBER_BYTES];
    struct ms_command put = {.kind = MS_COMMAND_PUT,
                             .key = (const uint8_t *)MS_TENANT_COMPACT_KEY,
                             .key_bytes = sizeof(MS_TENANT_COMPACT_KEY) - 1,
                             .value = (const uint8_t *)value};
    uint8_t encoded[MS_COMMAND_HEADER_BYTES + sizeof(MS_TENANT_COMPACT_KEY) + sizeof(value)];
    struct ms_err err = {.status = MS_OK};

    if (revision <= history->announced_revision || now.ns < history->announce_at.ns) {
        return;
    }
    history->announce_at = ms_clock_add_ms(now, TENANT_HISTORY_ANNOUNCE_MS);
    if (read_announced(applier_engine(applier), &put, &history->announced_revision, &err) !=
        MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot read " MS_TENANT_COMPACT_KEY, &err);
    } else if (revision > history->announced_revision) {
        put.value_bytes = ms_decimal_format(revision, value);
        ms_command_encode(&put, encoded);
        /* If the proposal is lost, the next attempt finds the old value. */
        (void)applier_propose(applier, encoded, ms_command_encoded_bytes(&put));
    }
}
