/*
 * The lease commands that change no key: grant, renew and checkpoint.
 */
#include <xxhash.h>

#include "storaged/state_machine/admission.h"
#include "storaged/state_machine/private.h"

raft_term apply_entry_term(const struct apply *apply)
{
    return apply->entry_term;
}

static int add_result(struct apply_step *step, uint64_t id, uint64_t ttl_s)
{
    struct ms_result_writer *bodies = &step->apply->bodies;
    const struct ms_lease_result result = {.lease = id, .ttl_s = ttl_s};
    uint8_t encoded[MS_LEASE_RESULT_BYTES];
    int rc;

    ms_lease_result_encode(&result, encoded);
    bodies->limit = bodies->used + sizeof(encoded);
    rc = ms_result_bytes(bodies, encoded, sizeof(encoded));
    if (rc != MS_OK) {
        return ms_err_set(step->err, rc, 0, "out of memory building a lease result");
    }
    step->body_bytes = sizeof(encoded);
    return MS_OK;
}

/*
 * Deterministically picks an unused lease id. The id's top bit is 0, because clients treat ids as
 * signed.
 */
static uint64_t choose_id(const struct apply_step *step)
{
    for (uint64_t attempt = 0;; attempt++) {
        const uint64_t parts[] = {step->command->id.client_id, step->command->id.seq, step->index,
                                  attempt};
        uint64_t id = XXH3_64bits(parts, sizeof(parts)) & INT64_MAX;

        if (id != 0 && lease_table_find(step->apply->lease_table, id) == NULL) {
            return id;
        }
    }
}

int apply_lease_grant(struct apply_step *step)
{
    const struct ms_lease_command *wanted = &step->command->lease;
    struct lease_table *leases = step->apply->lease_table;
    struct lease lease = {.node = {.id = wanted->lease},
                          .ttl_s = wanted->ttl_s,
                          .renewal_index = step->index,
                          .owner = (uint16_t)step->apply->caller.tenant};

    if (wanted->ttl_s == 0 || wanted->ttl_s > MS_LEASE_TTL_MAX_S) {
        step->outcome.code = MS_RESULT_LEASE_TTL;
        return MS_OK;
    }
    if (wanted->lease != 0 && lease_table_find(leases, wanted->lease) != NULL) {
        step->outcome.code = MS_RESULT_LEASE_EXISTS;
        return MS_OK;
    }
    step->outcome.code = lease_table_count(leases) < LEASES_MAX
                             ? apply_admit_growth(step->apply, &(struct apply_growth){.leases = 1})
                             : MS_RESULT_TOO_MANY_LEASES;
    if (step->outcome.code != MS_RESULT_OK) {
        return MS_OK;
    }
    if (lease.node.id == 0) {
        lease.node.id = choose_id(step);
    }
    MS_TRY(lease_table_grant(leases, step->apply->engine, &lease, step->err));
    return add_result(step, lease.node.id, lease.ttl_s);
}

int apply_grant_key_lease(struct apply_step *step, uint64_t ttl_s, uint64_t *id)
{
    const struct lease lease = {.node = {.id = choose_id(step)},
                                .ttl_s = ttl_s,
                                .renewal_index = step->index,
                                .is_key_owned = true,
                                .owner = (uint16_t)step->apply->caller.tenant};

    *id = lease.node.id;
    return lease_table_grant(step->apply->lease_table, step->apply->engine, &lease, step->err);
}

int apply_release_key_lease(struct apply_step *step, uint64_t id)
{
    const struct lease *lease = lease_table_find(step->apply->lease_table, id);

    return lease != NULL && lease->is_key_owned
               ? lease_table_revoke(step->apply->lease_table, step->apply->engine, id, step->err)
               : MS_OK;
}

int apply_lease_renew(struct apply_step *step)
{
    uint64_t id = step->command->lease.lease;
    const struct lease *lease = apply_find_lease(step->apply, id);

    if (lease == NULL) {
        step->outcome.code = MS_RESULT_LEASE_NOT_FOUND;
        return MS_OK;
    }
    MS_TRY(lease_table_renew(step->apply->lease_table, step->apply->engine, id, step->index,
                             step->err));
    return add_result(step, id, lease->ttl_s);
}

int apply_lease_checkpoint(struct apply_step *step)
{
    struct apply *apply = step->apply;
    size_t count = ms_command_checkpoint_count(step->command);

    for (size_t i = 0; i < count; i++) {
        struct ms_lease_checkpoint at;
        const struct lease *lease;

        ms_command_checkpoint(step->command, i, &at);
        lease = lease_table_find(apply->lease_table, at.lease);
        if (lease != NULL && lease->renewal_index == at.renewal_index &&
            at.remaining_s <= lease_table_lifetime_s(lease)) {
            MS_TRY(lease_table_checkpoint(apply->lease_table, apply->engine, at.lease,
                                          at.remaining_s, step->err));
        }
    }
    return MS_OK;
}
