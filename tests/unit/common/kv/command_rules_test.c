/*
 * Tests which commands are treated as increasing the store's size.
 */
#include "common/kv/command_rules.h"

#include <criterion/criterion.h>

#include "common/kv/command.h"
#include "common/kv/op.h"

static bool grows_store(const struct ms_command *command)
{
    uint8_t data[1024];
    size_t bytes = ms_command_encoded_bytes(command);

    cr_assert_leq(bytes, sizeof(data));
    ms_command_encode(command, data);
    return ms_command_grows_store(data, bytes);
}

Test(command_rules, puts_and_lease_grants_grow_the_store)
{
    const struct ms_command put = {
        .kind = MS_COMMAND_PUT, .key = (const uint8_t *)"k", .key_bytes = 1};
    const struct ms_command remove = {
        .kind = MS_COMMAND_DELETE, .key = (const uint8_t *)"k", .key_bytes = 1};
    const struct ms_command compact = {.kind = MS_COMMAND_COMPACT, .revision = 7};
    const struct ms_command grant = {.kind = MS_COMMAND_LEASE_GRANT, .lease = {.ttl_s = 5}};
    const struct ms_command renew = {.kind = MS_COMMAND_LEASE_RENEW, .lease = {.lease = 5}};

    cr_assert(grows_store(&put));
    cr_assert(grows_store(&grant));
    cr_assert_not(grows_store(&remove));
    cr_assert_not(grows_store(&compact));
    cr_assert_not(grows_store(&renew), "leases must stay renewable when the disk is full");
    cr_assert(ms_command_grows_store((const uint8_t *)"no command", 10));
}

Test(command_rules, transaction_with_a_put_grows_the_store)
{
    const struct ms_key_range key = {.key = (const uint8_t *)"k", .key_bytes = 1};
    const struct ms_op put = {.kind = MS_OP_PUT, .range = key};
    const struct ms_op remove = {.kind = MS_OP_DELETE_RANGE, .range = key};
    struct ms_op txn = {.kind = MS_OP_TXN, .txn = {.success = {&remove, 1}}};
    uint8_t body[256];
    struct ms_command command = {.kind = MS_COMMAND_OP, .body = body};

    command.body_bytes = ms_op_encoded_bytes(&txn);
    ms_op_encode(&txn, body);
    cr_assert_not(grows_store(&command));
    txn.txn.failure = (struct ms_op_list){&put, 1};
    command.body_bytes = ms_op_encoded_bytes(&txn);
    ms_op_encode(&txn, body);
    cr_assert(grows_store(&command));
}
