#include "supervisor/ctl/client/history.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/ascii.h"
#include "common/base/clock.h"
#include "supervisor/ctl/cli/time_order.h"
#include "supervisor/ctl/client/watcher.h"

#define LIST_BYTES_MAX ((size_t)2 << 30)
#define HOLD_RENEW_MS  60000

/* ---- changes ---- */

int client_history_extend(struct client_history *history, struct ms_err *err)
{
    const struct v3_range_request request = {.key = query_first_key(&history->keys),
                                             .count_only = true};
    const int rc = client_invoke(history->client, CLIENT_IDEMPOTENT, V3_CALL_RANGE, &request, err);
    char shown[200];

    if (rc != MS_OK && err->reason == V3_ERROR_PERMISSION_DENIED && history->keys.is_prefix) {
        /* Without an operand, the commands cover all keys, which few users may read. */
        return history->keys.prefix.len_bytes == 0
                   ? ms_err_set(err, rc, 0,
                                "permission denied; add a key or prefix that you may read")
                   : ms_err_set(
                         err, rc, 0,
                         "permission denied; you must be allowed to read all keys that start with \"%s\"",
                         ms_ascii_copy(shown, sizeof(shown), history->keys.prefix, '?'));
    }
    MS_TRY(rc);
    history->last = message_header_revision(message_header(&history->client->response));
    return MS_OK;
}

/* Replays changes until history->last, or until the node reports that it has no more. */
static int watch_once(struct client_history *history, client_history_fn *visit, void *ctx,
                      struct ms_err *err)
{
    struct client_watcher watcher;
    const struct records *changes = &watcher.changes;
    const uint64_t begin = history->first;
    int rc;

    client_watcher_init(&watcher, history->client, history->keys, history->first);
    watcher.request_progress = true;
    watcher.omits_puts = history->omits_puts;
    do {
        MS_TRY_GOTO(out, client_watcher_next(&watcher, CLIENT_NEVER, err));
        for (size_t i = 0; i < changes->count && changes->at[i].mod_revision <= history->last;
             i++) {
            MS_TRY_GOTO(out, visit(ctx, &changes->at[i], err));
        }
        history->first = MIN(watcher.next_revision, history->last + 1);
        if (history->progress != NULL) {
            progress_show_count(history->progress, "reading the history", history->first - begin,
                                history->last + 1 - begin, "revisions");
        }
    } while (changes->count > 0 && history->first <= history->last);
out:
    if (rc == MS_ECOMPACTED) {
        history->first = MAX(history->first + 1, watcher.compact_revision);
    }
    client_watcher_fini(&watcher);
    return rc;
}

int client_history_replay(struct client_history *history, client_history_fn *visit, void *ctx,
                          struct ms_err *err)
{
    while (history->first <= history->last) {
        MS_TRY(watch_once(history, visit, ctx, err));
    }
    return MS_OK;
}

static size_t memory_bytes(const struct record *record)
{
    return sizeof(*record) + record->key.len_bytes + record->value.len_bytes;
}

int client_history_charge(size_t *size_bytes, const struct record *record, struct ms_err *err)
{
    *size_bytes += memory_bytes(record);
    if (*size_bytes > LIST_BYTES_MAX) {
        return ms_err_set(err, MS_ERANGE, 0,
                          "the changes need more than %zu GiB of memory; use a longer prefix",
                          LIST_BYTES_MAX >> 30);
    }
    return MS_OK;
}

struct latest {
    struct records *changes;
    bool with_values;
    size_t size_bytes;
    size_t kept_bytes; /* The value of size_bytes after the last drop_superseded(). */
};

static int by_key_and_revision(const void *one, const void *other)
{
    const struct record *a = one;
    const struct record *b = other;
    const int order = ms_bytes_compare(a->key, b->key);

    return order != 0 ? order : ms_array_compare_u64(&a->mod_revision, &b->mod_revision);
}

static void drop_superseded(struct latest *latest)
{
    struct record *at = latest->changes->at;
    const size_t count = latest->changes->count;

    if (count > 0) {
        qsort(at, count, sizeof(*at), by_key_and_revision);
    }
    latest->changes->count = 0;
    for (size_t i = 0; i < count; i++) {
        if (i + 1 < count && ms_bytes_equal(at[i].key, at[i + 1].key)) {
            latest->size_bytes -= memory_bytes(&at[i]);
            record_fini(&at[i]);
        } else {
            at[latest->changes->count++] = at[i];
        }
    }
    latest->kept_bytes = latest->size_bytes;
}

static int add_latest(void *ctx, const struct record *change, struct ms_err *err)
{
    struct latest *latest = ctx;
    struct records *changes = latest->changes;
    const struct v3_key_value kv = {.key = change->key,
                                    .value =
                                        latest->with_values ? change->value : ms_bytes_of(NULL, 0),
                                    .mod_revision = (int64_t)change->mod_revision,
                                    .lease = (int64_t)change->lease};

    /* The memory then depends on the number of keys, and not on how often they have changed. */
    if (latest->size_bytes > 2 * latest->kept_bytes) {
        drop_superseded(latest);
    }
    MS_TRY(records_add(changes, &kv, change->is_deletion, err));
    return client_history_charge(&latest->size_bytes, &changes->at[changes->count - 1], err);
}

int client_history_latest(struct client_history *history, bool with_values, struct records *out,
                          struct ms_err *err)
{
    struct latest latest = {.changes = out, .with_values = with_values};

    records_fini(out);
    MS_TRY(client_history_replay(history, add_latest, &latest, err));
    drop_superseded(&latest);
    return MS_OK;
}

/* ---- old versions ---- */

struct versions {
    struct record *records;
    struct ms_err *err;
    int status;
};

static void on_version(void *ctx, size_t index, const void *fields)
{
    const struct v3_range_response *response = fields;
    const bool exists = response->kvs.count > 0;
    const struct v3_key_value kv = exists ? response->kvs.items[0] : (struct v3_key_value){0};
    struct versions *versions = ctx;
    struct record *record = &versions->records[index];

    record->is_deletion = !exists;
    record->create_revision = (uint64_t)kv.create_revision;
    record->mod_revision = (uint64_t)kv.mod_revision;
    record->version = (uint64_t)kv.version;
    record->lease = (uint64_t)kv.lease;
    if (record_copy_bytes(&record->value, kv.value, versions->err) != MS_OK) {
        versions->status = MS_ENOMEM;
    }
}

int client_history_read(struct client *client, struct record *records, size_t count,
                        uint64_t revision, struct ms_err *err)
{
    struct v3_range_request requests[CLIENT_VERSIONS_MAX];
    struct versions versions = {.records = records, .err = err};

    for (size_t i = 0; i < count; i++) {
        requests[i] =
            (struct v3_range_request){.key = records[i].key, .revision = (int64_t)revision};
    }
    MS_TRY(client_invoke_all(client, V3_CALL_RANGE, requests, count, on_version, &versions, err));
    return versions.status;
}

int client_hold_renew(struct client *client, struct client_hold *hold, struct ms_err *err)
{
    const struct v3_hold_request request = {.revision = hold->revision,
                                            .reverted_keys = hold->reverted_keys,
                                            .reverted_to = hold->reverted_to};
    const struct v3_hold_response *response;
    int rc;

    if (!client_has_passed(hold->renew_at)) {
        return MS_OK;
    }
    *hold = (struct client_hold){.revision = request.revision,
                                 .spare_bytes = UINT64_MAX,
                                 .renew_at = ms_clock_add_ms(ms_clock_now(), HOLD_RENEW_MS)};
    rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_HOLD_HISTORY, &request, err);
    if (rc == MS_EVERSION || rc == MS_ECOMPACTED) {
        return MS_OK;
    }
    MS_TRY(rc);
    response = client->response.fields;
    hold->seconds = response->seconds;
    hold->spare_bytes = response->spare_bytes;
    return MS_OK;
}

/* ---- times ---- */

static const struct v3_time_span *seek_in_page(struct client_times *times, uint64_t revision)
{
    const struct v3_times_response *page = times->page.fields;

    for (; page != NULL && times->position < page->spans.count; times->position++) {
        if (page->spans.items[times->position].last_revision >= revision) {
            return &page->spans.items[times->position];
        }
    }
    return NULL;
}

int client_times_seek(struct client_times *times, uint64_t revision,
                      const struct v3_time_span **out, struct ms_err *err)
{
    const struct v3_times_request request = {.revision = revision};
    uint64_t sent_ms;
    int rc;

    *out = seek_in_page(times, revision);
    if (*out != NULL || times->is_at_end) {
        return MS_OK;
    }
    sent_ms = ms_clock_wall_ms();
    rc = client_read(times->client, V3_CALL_REVISION_TIMES, &request, &times->page, err);
    if (rc == MS_OK) {
        const uint64_t server_ms = ((const struct v3_times_response *)times->page.fields)->now_ms;
        const uint64_t received_ms = ms_clock_wall_ms();
        const uint64_t nearest_ms = MIN(MAX(server_ms, sent_ms), received_ms);

        times->skew_ms = server_ms != 0 ? (int64_t)(server_ms - nearest_ms) : 0;
        times->position = 0;
        *out = seek_in_page(times, revision);
    }
    times->is_at_end = *out == NULL;
    return rc == MS_EVERSION ? MS_OK : rc; /* etcd does not have the call. */
}

/* Adds the times of the revisions up to `current`. */
static int read_order(struct client_times *times, uint64_t current, struct time_order *order,
                      struct ms_err *err)
{
    const struct v3_time_span *span = NULL;
    uint64_t server_s;

    for (uint64_t done = 1; done < current; done = span->last_revision) {
        MS_TRY(client_times_seek(times, done + 1, &span, err));
        if (span == NULL || span->first_revision > current) {
            break;
        }
        MS_TRY(time_order_add(order, span->time_s, span->first_revision,
                              MIN(span->last_revision, current), err));
    }
    /* Only the present shows that the clock went back after the last write. */
    server_s = (ms_clock_wall_ms() + (uint64_t)times->skew_ms) / 1000;
    return time_order_ends_after(order, server_s)
               ? time_order_add(order, server_s, current + 1, current, err)
               : MS_OK;
}

static int find_revision(struct time_order *order, uint64_t time_s, uint64_t current, uint64_t *out,
                         struct ms_err *err)
{
    uint64_t before = 1;          /* The last revision that is known to precede the time. */
    uint64_t after = current + 1; /* The first revision that is known not to. */

    MS_TRY(time_order_check(order, time_s, "the cluster", err));
    for (size_t i = 0; i < order->count; i++) {
        if (order->readings[i].time_s < time_s) {
            before = order->readings[i].last_revision;
        } else {
            after = MIN(after, order->readings[i].first_revision);
        }
    }
    if (before + 1 != after && order->count > 0 && order->readings[0].first_revision == after) {
        char time[MS_CLOCK_TIME_BYTES];

        return ms_err_set(err, MS_ECOMPACTED, 0,
                          "the history has times only from revision %" PRIu64
                          " at %s; earlier ones are compacted or unknown; use a later time, "
                          "--from-backup or --to-revision",
                          after, ms_clock_format_time(order->readings[0].time_s, time));
    }
    if (before + 1 != after) {
        return ms_err_set(err, MS_ECOMPACTED, 0,
                          "revisions %" PRIu64 " to %" PRIu64
                          " have been compacted or have no known time, as after a jump of the "
                          "leader's clock; use --to-revision, or --from-backup",
                          before + 1, after - 1);
    }
    *out = before;
    return MS_OK;
}

int client_times_find(struct client_times *times, uint64_t time_s, uint64_t current, uint64_t *out,
                      struct ms_err *err)
{
    char skew[MS_CLOCK_DURATION_BYTES];
    struct time_order order = {0};
    uint64_t other = 0;
    int64_t skew_s;
    int rc;

    MS_TRY_GOTO(out, read_order(times, current, &order, err));
    MS_TRY_GOTO(out, find_revision(&order, time_s, current, out, err));
    /* Nothing tells which of two clocks is right, so the result must not depend on that. */
    skew_s = (times->skew_ms + (times->skew_ms < 0 ? -500 : 500)) / 1000;
    if (imaxabs(skew_s) > TIME_ORDER_SKEW_S &&
        (find_revision(&order, (uint64_t)MAX((int64_t)time_s + skew_s, 1), current, &other, err) !=
             MS_OK ||
         other != *out)) {
        ms_clock_format_duration((uint64_t)imaxabs(times->skew_ms), skew);
        rc = ms_err_set(err, MS_ERANGE, 0,
                        "the server's clock is %s %s this machine's, so that time is ambiguous "
                        "(as a time on the server's clock, it is revision %" PRIu64
                        "); set the clocks, or use --to-revision",
                        skew, skew_s > 0 ? "ahead of" : "behind", *out);
    }
out:
    free(order.readings);
    return rc;
}
