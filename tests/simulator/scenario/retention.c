#include "tests/simulator/scenario/retention.h"

#include "storaged/state_machine/history_size.h"
#include "tests/simulator/scenario/copies.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

#define QUOTA_OPTION "--quota-backend-bytes 2M"

enum {
    QUOTA_BYTES = 2 << 20,
    VALUE_BYTES = 60000,
    KEYS_MAX = 30,
    OVERWRITES = 45,
    SETTLE_MS = 600 /* An idle node takes this long to act on its rule. */
};

static void put(struct client *client, const char *key, size_t value_bytes)
{
    static const uint8_t value[VALUE_BYTES];

    check_that(rpc_send_once(client, V3_CALL_PUT,
                             &(struct v3_put_request){.key = ms_bytes_of_text(key),
                                                      .value = ms_bytes_of(value, value_bytes)}),
               "the history has used up the quota: a put of %s fails", key);
}

static struct v3_history_status history_of(struct client *client)
{
    const struct v3_cluster_status_response *status =
        rpc_call(client, V3_CALL_CLUSTER_STATUS, &(struct v3_cluster_status_request){});

    check_that(status != NULL, "a node with a quota has no status");
    return *status->node->history;
}

/* A delete needs no new space, so it must stay in the history, even after a replay of the log. */
static void check_delete(int host, struct step *step)
{
    const uint64_t keys = 1 + test_random_below(&step->random, KEYS_MAX);
    struct v3_history_status history;
    struct client client;
    char key[32];

    rpc_init(&client, HOST_BIT(host), NULL);
    for (uint64_t i = 0; i < keys; i++) {
        files_path(key, sizeof(key), "/app/%" PRIu64, i);
        put(&client, key, VALUE_BYTES);
    }
    check_that(
        rpc_send_once(&client, V3_CALL_DELETE_RANGE,
                      &(struct v3_delete_range_request){.key = ms_bytes_of_text("/app/"),
                                                        .range_end = ms_bytes_of_text("/app0")}),
        "a delete fails on a node with a quota");
    client_fini(&client);
    if (task_one_in(&step->random, 2)) {
        machine_restart(HOST_BIT(host), task_one_in(&step->random, 2) ? HOLD_OFF : HOLD_KILLED);
        copies_await_election(host);
    }
    task_sleep_ms(SETTLE_MS);
    rpc_init(&client, HOST_BIT(host), NULL);
    history = history_of(&client);
    check_that(history.first_revision == 1 && history.size_bytes >= keys * VALUE_BYTES,
               "a delete is compacted early: %" PRIu64 " keys", keys);
    client_fini(&client);
}

/* Overwrites must neither exceed the quota, nor cost a watch or more history than necessary. */
static void check_overwrites(int host)
{
    struct rest_watch *watch = rest_open_watch(host, "root", "/quiet/");
    struct v3_history_status before;
    struct v3_history_status after;
    struct client client;

    check_that(watch != NULL, "a node with a quota starts no watch");
    rpc_init(&client, HOST_BIT(host), NULL);
    after = history_of(&client);
    for (int i = 0; i < OVERWRITES; i++) {
        before = after;
        put(&client, "/noisy/key", VALUE_BYTES);
        task_sleep_ms(TASK_POLL_MS);
        after = history_of(&client);
        /* The published size can lack the last two puts. Half of the free space is the reserve. */
        check_that(after.first_revision == before.first_revision ||
                       before.size_bytes + UINT64_C(3) * VALUE_BYTES > QUOTA_BYTES / 2,
                   "the history is compacted although there is space: %" PRIu64 " bytes",
                   before.size_bytes);
    }
    /* By now, the history has only small buckets, and at most one of them too many was dropped. */
    task_sleep_ms(SETTLE_MS);
    after = history_of(&client);
    check_that(after.early_compaction_seconds != 0 &&
                   ms_bytes_equal_text(after.early_compaction_prefix, "/noisy/"),
               "an early compaction is not reported");
    check_that(after.size_bytes + HISTORY_SIZE_BUCKET_BYTES + UINT64_C(2) * VALUE_BYTES >
                   QUOTA_BYTES / 2,
               "the history is compacted too far: %" PRIu64 " bytes are left", after.size_bytes);
    put(&client, "/quiet/key", 1);
    check_that(rest_finish_watch(watch), "an early compaction cancels an idle watch");
    client_fini(&client);
}

bool retention_exceed_quota(struct step *step)
{
    if (config.history <= KEYS_MAX + OVERWRITES + 2) {
        return false; /* The history would expire first. */
    }
    copies_start_spare(QUOTA_OPTION);
    check_delete(HOST_RESTORED, step);
    check_overwrites(HOST_RESTORED);
    copies_erase_spare();
    return true;
}
