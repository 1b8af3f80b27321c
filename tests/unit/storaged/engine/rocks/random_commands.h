/*
 * Generates random commands of all kinds for the current state of a reference model. Most commands
 * are valid, and some must be rejected.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_ENGINE_ROCKS_RANDOM_COMMANDS_H
#define METASTORE_TESTS_UNIT_STORAGED_ENGINE_ROCKS_RANDOM_COMMANDS_H

#include "tests/unit/storaged/engine/rocks/reference.h"

struct random_commands {
    struct fixture_random numbers;
    const struct reference *reference;

    /* Storage for the parts of the command that is being generated. */
    size_t op_count;
    struct ms_op ops[512];
    size_t compare_count;
    struct ms_compare compares[512];
    size_t value_bytes;
    /*
     * Storage for generated values. Each value is preceded by the seed from which it was generated.
     */
    uint8_t values[2 << 20];
    uint8_t ends[512][MS_RANGE_END_BYTES_MAX];
    uint8_t checkpoints[8 * MS_COMMAND_CHECKPOINT_BYTES];
};

/* Returns a random number in [0, bound). */
static inline size_t below(struct random_commands *random, size_t bound)
{
    return fixture_below(&random->numbers, bound);
}

/* Returns true with probability 1/chances. */
static inline bool one_in(struct random_commands *random, size_t chances)
{
    return below(random, chances) == 0;
}

/* Returns one of the reference model's keys at random. */
static const struct fixture_key *random_key(struct random_commands *random)
{
    return &random->reference->keys[below(random, REFERENCE_KEYS)].name;
}

/*
 * Generates a value from `seed`. The seed is stored just before the value, where seed_of() finds
 * it.
 */
static const uint8_t *make_value(struct random_commands *random, uint64_t seed, size_t *bytes)
{
    uint8_t *at = random->values + random->value_bytes;

    cr_assert_lt(random->value_bytes, sizeof(random->values) - 16384 - sizeof(seed));
    memcpy(at, &seed, sizeof(seed));
    *bytes = model_value(seed, at + sizeof(seed));
    random->value_bytes += sizeof(seed) + *bytes;
    return at + sizeof(seed);
}

/* Returns the seed that make_value() stored before the value of a put. */
static inline uint64_t seed_of(const struct ms_op *op)
{
    uint64_t seed = 1;

    if ((op->flags & MS_OP_IGNORE_VALUE) == 0) {
        memcpy(&seed, op->put.value - sizeof(seed), sizeof(seed));
    }
    return seed;
}

/* Returns a random non-zero value seed. */
static inline uint64_t random_seed(struct random_commands *random)
{
    uint64_t seed = fixture_next(&random->numbers);

    return seed == 0 ? 1 : seed;
}

/* Returns a random revision, which is usually readable but sometimes compacted or in the future. */
static inline uint64_t random_revision(struct random_commands *random)
{
    const struct reference *reference = random->reference;
    uint64_t low = reference->compact_revision > 3 ? reference->compact_revision - 3 : 0;

    if (one_in(random, 100)) {
        return reference->revision + 1 + below(random, 2);
    }
    return one_in(random, 3) ? 0 : low + below(random, reference->revision - low + 1);
}

/* Generates a key range, or a single key if `single` is true. */
static inline void random_range(struct random_commands *random, bool single,
                                struct ms_key_range *out)
{
    const struct fixture_key *key = random_key(random);
    const struct fixture_key *end = random_key(random);
    uint8_t *dst = random->ends[random->op_count + random->compare_count];

    *out = (struct ms_key_range){.key = key->data, .key_bytes = key->bytes, .end = dst};
    if (single) {
        return;
    }
    switch (below(random, 4)) {
    case 0:
        dst[0] = 0;
        out->end_bytes = 1;
        break;
    case 1: /* A prefix range. */
        out->key_bytes = 1 + below(random, key->bytes < 6 ? key->bytes : 6);
        memcpy(dst, key->data, out->key_bytes);
        dst[out->key_bytes - 1]++;
        out->end_bytes = out->key_bytes;
        break;
    default: /* An arbitrary range, which may be empty. */
        out->end_bytes = 1 + below(random, end->bytes);
        memcpy(dst, end->data, out->end_bytes);
        break;
    }
}

/* Generates a put with random flags and an optional lease. */
static inline void random_put(struct random_commands *random, struct ms_op *op)
{
    static const unsigned flags[] = {0, 0, 0, 0, MS_OP_PREV_KV, MS_OP_PREV_KV, MS_OP_IGNORE_LEASE};

    op->kind = MS_OP_PUT;
    random_range(random, true, &op->range);
    op->flags = flags[below(random, sizeof(flags) / sizeof(flags[0]))];
    op->put.value = make_value(random, random_seed(random), &op->put.value_bytes);
    if (one_in(random, 3) && (op->flags & MS_OP_IGNORE_LEASE) == 0) {
        op->put.lease = 1 + below(random, REFERENCE_LEASES);
    }
    if (one_in(random, 40)) {
        op->flags |= MS_OP_IGNORE_VALUE;
        op->put.value_bytes = 0;
    }
}

/* Generates a range read, or a read of one key if `single` is true. */
static inline void random_get(struct random_commands *random, bool single, struct ms_op *op)
{
    op->kind = MS_OP_RANGE;
    random_range(random, single, &op->range);
    op->flags =
        (one_in(random, 3) ? MS_OP_KEYS_ONLY : 0) | (one_in(random, 8) ? MS_OP_COUNT_ONLY : 0);
    if (single) {
        return;
    }
    op->get.limit = one_in(random, 2) ? below(random, 20) : 0;
    op->get.revision = one_in(random, 3) ? random_revision(random) : 0;
    op->get.order = (enum ms_order)below(random, 3);
    op->get.target = (enum ms_sort_target)below(random, 5);
    if (one_in(random, 3)) {
        op->get.filter.min_mod_revision = below(random, random->reference->revision + 1);
    }
    if (one_in(random, 3)) {
        op->get.filter.max_create_revision = below(random, random->reference->revision + 1);
    }
}

/* Generates a comparison for a transaction. It covers only one key if `single` is true. */
static inline void random_compare(struct random_commands *random, bool single,
                                  struct ms_compare *out)
{
    static const uint64_t small[] = {0, 1, 2, 3};

    *out = (struct ms_compare){.target = (enum ms_compare_target)below(random, 5),
                               .relation = (enum ms_relation)below(random, 4)};
    random_range(random, single || !one_in(random, 3), &out->range);
    out->number = out->target == MS_COMPARE_CREATE || out->target == MS_COMPARE_MOD
                      ? below(random, random->reference->revision + 1)
                      : small[below(random, 4)];
    if (out->target == MS_COMPARE_VALUE) {
        out->value = make_value(random, random_seed(random), &out->value_bytes);
    }
}

/*
 * Generates an operation at nesting level `depth`. If point_only is true, the operation uses no key
 * ranges.
 */
static inline void random_op(struct random_commands *random, bool point_only, unsigned depth,
                             struct ms_op *op);

/* Generates the operations of one transaction branch. */
static inline struct ms_op_list random_list(struct random_commands *random, bool point_only,
                                            unsigned depth)
{
    struct ms_op_list list = {&random->ops[random->op_count], below(random, depth == 0 ? 5 : 3)};
    struct ms_op *ops = &random->ops[random->op_count];

    random->op_count += list.count;
    for (size_t i = 0; i < list.count; i++) {
        random_op(random, point_only, depth + 1, &ops[i]);
    }
    return list;
}

/* Generates a transaction with comparisons and both branches. */
static inline void random_txn(struct random_commands *random, bool point_only, unsigned depth,
                              struct ms_op *op)
{
    struct ms_compare *compares = &random->compares[random->compare_count];

    op->kind = MS_OP_TXN;
    op->txn.compares = compares;
    op->txn.compare_count = below(random, 3);
    random->compare_count += op->txn.compare_count;
    for (size_t i = 0; i < op->txn.compare_count; i++) {
        random_compare(random, point_only, &compares[i]);
    }
    op->txn.success = random_list(random, point_only, depth);
    op->txn.failure = random_list(random, point_only, depth);
}

static inline void random_op(struct random_commands *random, bool point_only, unsigned depth,
                             struct ms_op *op)
{
    *op = (struct ms_op){.kind = MS_OP_DELETE_RANGE};
    switch (below(random, depth > 0 && depth < 4 ? 9 : 8)) {
    case 0:
    case 1:
    case 2:
    case 3:
        random_put(random, op);
        break;
    case 4:
    case 5:
        op->flags = one_in(random, 2) ? MS_OP_PREV_KV : 0;
        random_range(random, point_only || one_in(random, 2), &op->range);
        if (op->range.end_bytes == 1 && op->range.end[0] == 0 && !one_in(random, 20)) {
            /* Only rarely generate a delete whose range has no upper bound. */
            op->range.end_bytes = 0;
        }
        break;
    case 8:
        random_txn(random, point_only, depth, op);
        break;
    default:
        random_get(random, point_only, op);
        break;
    }
}

/* Generates a lease command: grant, renew, checkpoint, revoke or expire. */
static inline void random_lease(struct random_commands *random, struct ms_command *command)
{
    static const enum ms_command_kind kinds[] = {
        MS_COMMAND_LEASE_GRANT,      MS_COMMAND_LEASE_GRANT,  MS_COMMAND_LEASE_RENEW,
        MS_COMMAND_LEASE_CHECKPOINT, MS_COMMAND_LEASE_RENEW,  MS_COMMAND_LEASE_GRANT,
        MS_COMMAND_LEASE_REVOKE,     MS_COMMAND_LEASE_EXPIRE, MS_COMMAND_LEASE_EXPIRE};
    const struct reference_lease *lease =
        &random->reference->leases[below(random, REFERENCE_LEASES)];
    uint64_t renewal_index = lease->renewal_index - one_in(random, 4);

    command->kind = kinds[below(random, sizeof(kinds) / sizeof(kinds[0]))];
    if (command->kind == MS_COMMAND_LEASE_CHECKPOINT) {
        size_t count = 1 + below(random, 8);

        for (size_t i = 0; i < count; i++) {
            const struct ms_lease_checkpoint checkpoint = {.lease =
                                                               1 + below(random, REFERENCE_LEASES),
                                                           .renewal_index = renewal_index,
                                                           .remaining_s = below(random, 120)};

            ms_command_encode_checkpoint(&checkpoint,
                                         random->checkpoints + i * MS_COMMAND_CHECKPOINT_BYTES);
        }
        command->body = random->checkpoints;
        command->body_bytes = count * MS_COMMAND_CHECKPOINT_BYTES;
        return;
    }
    command->lease.lease = 1 + below(random, REFERENCE_LEASES);
    if (command->kind == MS_COMMAND_LEASE_GRANT) {
        command->lease.ttl_s = one_in(random, 20) ? 0 : 1 + below(random, 100);
        if (one_in(random, 20)) {
            command->lease.ttl_s = MS_LEASE_TTL_MAX_S + 1;
        }
    } else if (command->kind == MS_COMMAND_LEASE_EXPIRE) {
        command->lease.lease = lease->id == 0 ? command->lease.lease : lease->id;
        command->lease.renewal_index = renewal_index;
    }
}

/* Generates a PUT or DELETE of one key, with an optional condition. */
static inline void random_key_command(struct random_commands *random, struct reference_command *out)
{
    struct ms_command *command = &out->command;
    const struct fixture_key *key = random_key(random);

    command->kind = one_in(random, 4) ? MS_COMMAND_DELETE : MS_COMMAND_PUT;
    command->key = key->data;
    command->key_bytes = key->bytes;
    if (command->kind == MS_COMMAND_PUT) {
        out->seed = random_seed(random);
        command->value = make_value(random, out->seed, &command->value_bytes);
    }
    command->condition =
        one_in(random, 2) ? (enum ms_command_condition)below(random, 4) : MS_CONDITION_NONE;
    if (command->condition == MS_CONDITION_MOD_REVISION) {
        command->revision =
            random->reference->revision - below(random, random->reference->revision);
    }
}

/* Generates a history compaction command. */
static inline void random_compaction(struct random_commands *random, struct ms_command *command)
{
    uint64_t revision = random->reference->revision;

    command->kind = MS_COMMAND_COMPACT;
    /*
     * Usually compact to a recent revision. This keeps the history short, which matters because the
     * test compares all of it repeatedly.
     */
    command->revision = 1 + below(random, revision + 5);
    if (!one_in(random, 3) && revision > 3000) {
        command->revision = revision - below(random, 3000);
    }
}

/*
 * Generates an alarm command. Active alarms are deactivated quickly, because they block most
 * commands.
 */
static inline void random_alarm(struct random_commands *random, struct ms_command *command)
{
    const struct reference *reference = random->reference;

    command->kind = MS_COMMAND_ALARM;
    command->alarm_action = (enum ms_alarm_action)below(random, MS_ALARM_ACTION_MAX + 1);
    command->alarm =
        (struct ms_alarm){.member = below(random, 2), .kind = 1 + below(random, MS_ALARM_KIND_MAX)};
    if (reference->alarm_count > 0 && one_in(random, 2)) {
        command->alarm_action = MS_ALARM_DEACTIVATE;
        command->alarm = reference->alarms[below(random, reference->alarm_count)];
    }
}

/*
 * Generates a random command. As in real workloads, most commands are cheap to execute. The caller
 * must set the command's `id` and `ack_seq` fields.
 */
static inline void random_command(struct random_commands *random, struct reference_command *out)
{
    size_t kind = below(random, 1000);
    struct ms_op *op = &random->ops[0];

    random->op_count = 1;
    random->compare_count = 0;
    random->value_bytes = 0;
    *out = (struct reference_command){.seed = 0};
    if (kind == 0 || (random->reference->alarm_count > 0 && one_in(random, 10))) {
        random_alarm(random, &out->command);
    } else if (kind < 900) {
        random_key_command(random, out);
    } else if (kind < 935) {
        random_lease(random, &out->command);
    } else if (kind < 938) {
        random_compaction(random, &out->command);
    } else {
        out->command.kind = MS_COMMAND_OP;
        out->op = op;
        *op = (struct ms_op){.kind = MS_OP_TXN};
        if (kind < 962) {
            random_op(random, true, 0, op);
        } else if (kind < 987) {
            random_txn(random, true, 0, op);
        } else if (kind < 993) {
            random_op(random, false, 0, op);
        } else {
            random_txn(random, false, 0, op);
        }
    }
}

#endif
