#include "apid/slow/activity.h"

#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "apid/http/exchange.h"
#include "apid/http/returns.h"
#include "common/ipc/control.h"
#include "common/os/shm.h"

/* The current period and the earlier ones cover between 50 and 60 seconds. */
#define PERIODS   6
#define PERIOD_NS (10000 * MS_CLOCK_NS_PER_MS)

#define RESERVOIR_SAMPLES 256

/* Longer keys are truncated. */
#define KEY_BYTES 200

struct sample {
    uint64_t amount;
    uint64_t checksum;  /* Of the remaining fields. */
    uint64_t key_bytes; /* Before any truncation. */
    uint8_t key[KEY_BYTES];
    char client[ACTIVITY_CLIENT_BYTES];
};

struct activity_reservoir {
    uint64_t period;
    uint64_t count;
    struct sample samples[RESERVOIR_SAMPLES];
};

struct activity_page {
    struct ms_instant opened; /* When the first apid of this node started. */
    struct http_returns returns;
    struct activity_reservoir reservoirs[MS_API_WORKERS_MAX][PERIODS][ACTIVITY_MEASURES];
};

static_assert(sizeof(struct activity_page) <= MS_STORED_ACTIVITY_BYTES, "the samples must fit");

int activity_open(struct activity *activity, int fd, unsigned instance, unsigned instances,
                  struct ms_err *err)
{
    void *page = NULL;
    const int rc = ms_shm_map(fd, MS_STORED_ACTIVITY_BYTES, true, &page, err);

    activity->page = page;
    activity->instance = instance;
    activity->instances = instances;
    activity->random = ms_clock_now().ns;
    activity_pump(activity, ms_clock_now());
    if (rc == MS_OK && activity->page->opened.ns == 0) {
        activity->page->opened = ms_clock_now();
    }
    return rc;
}

struct http_returns *activity_returns(const struct activity *activity)
{
    return &activity->page->returns;
}

void activity_pump(struct activity *activity, struct ms_instant now)
{
    if (now.ns / PERIOD_NS != activity->period) {
        activity->period = now.ns / PERIOD_NS;
        memset(activity->masks, 0, sizeof(activity->masks));
    }
}

uint64_t activity_covered_ms(const struct activity *activity, struct ms_instant now)
{
    const uint64_t kept_ms = ((PERIODS - 1) * PERIOD_NS + now.ns % PERIOD_NS) / MS_CLOCK_NS_PER_MS;

    return activity->page != NULL ? MIN(kept_ms, ms_clock_elapsed_ms(activity->page->opened, now))
                                  : 0;
}

static uint64_t checksum_of(const struct sample *sample)
{
    return XXH3_64bits((const uint8_t *)sample + offsetof(struct sample, key_bytes),
                       sizeof(*sample) - offsetof(struct sample, key_bytes));
}

/* Appends as much of `text` as fits. */
static void append(char dst[static ACTIVITY_CLIENT_BYTES], struct ms_bytes text)
{
    const size_t at = strlen(dst);
    const size_t len_bytes = MIN(text.len_bytes, ACTIVITY_CLIENT_BYTES - 1 - at);

    memcpy(dst + at, text.data, len_bytes);
    dst[at + len_bytes] = '\0';
}

void activity_name_client(const struct auth *auth, const struct activity_item *item,
                          char dst[static ACTIVITY_CLIENT_BYTES])
{
    struct ms_bytes name = http_client_name(item->client);
    struct audit_origin origin = {0};
    char host[AUDIT_ADDRESS_BYTES];
    char *end;

    auth_name_user(auth, item->user, &origin);
    if (origin.user_bytes > 0) {
        name = ms_bytes_of(origin.user, MIN(origin.user_bytes, sizeof(origin.user)));
    }
    origin.is_unix = http_client_process(item->client, &origin.process);
    http_client_socket_address(item->client, &origin.address.any);
    audit_format_address(&origin, host);
    end = strrchr(host, origin.is_unix ? ',' : ':');
    dst[0] = '\0';
    if (name.len_bytes > 0) {
        append(dst, name);
        append(dst, MS_BYTES_LITERAL("@"));
    }
    append(dst, ms_bytes_of(host, end != NULL ? (size_t)(end - host) : 0));
}

/* Doubles the threshold, and samples the reservoir's content again. */
static void thin_out(struct activity *activity, struct activity_reservoir *reservoir,
                     uint64_t *mask)
{
    size_t kept = 0;

    *mask = 2 * *mask + 1;
    for (size_t i = 0; i < RESERVOIR_SAMPLES; i++) {
        struct sample sample = reservoir->samples[i];

        if ((activity_draw(activity) & *mask) < sample.amount && *mask != UINT64_MAX) {
            sample.amount = MAX(sample.amount, *mask + 1);
            reservoir->samples[kept++] = sample;
        }
    }
    reservoir->count = kept;
}

static void add_sample(struct activity *activity, enum v3_usage_measure measure, uint64_t amount,
                       struct sample *sample)
{
    struct activity_reservoir *reservoir =
        &activity->page->reservoirs[activity->instance][activity->period % PERIODS][measure];
    const uint64_t count =
        reservoir->period == activity->period ? reservoir->count % RESERVOIR_SAMPLES : 0;

    sample->amount = MAX(amount, activity->masks[measure] + 1);
    reservoir->samples[count] = *sample;
    reservoir->count = count + 1;
    reservoir->period = activity->period;
    while (reservoir->count == RESERVOIR_SAMPLES) {
        thin_out(activity, reservoir, &activity->masks[measure]);
    }
}

void activity_record(struct activity *activity, enum v3_usage_measure measure, uint64_t bytes,
                     const struct activity_item *item)
{
    const uint64_t drawn = activity->random >> ACTIVITY_WEAK_BITS;
    struct sample sample = {.key_bytes = item->key.len_bytes};

    if (activity->page == NULL) {
        return;
    }
    if (item->key.len_bytes > 0) {
        memcpy(sample.key, item->key.data, MIN(item->key.len_bytes, KEY_BYTES));
    }
    activity_name_client(activity->auth, item, sample.client);
    sample.checksum = checksum_of(&sample);
    if ((drawn & activity->masks[measure]) == 0) {
        add_sample(activity, measure, 1, &sample);
    }
    if ((drawn & activity->masks[V3_MEASURE_BYTES]) < bytes) {
        add_sample(activity, V3_MEASURE_BYTES, bytes, &sample);
    }
}

struct query {
    struct store *store;
    uint32_t user;
    bool is_root;
    struct ms_usage *usage;
};

static bool may_see(const struct query *query, const struct sample *sample)
{
    struct ms_key_range range = {.key = sample->key,
                                 .key_bytes = MIN(sample->key_bytes, KEY_BYTES)};
    struct store_result denial;
    uint8_t end[KEY_BYTES];

    if (sample->key_bytes > KEY_BYTES) {
        range.end = end;
        range.end_bytes = ms_key_prefix_end(sample->key, KEY_BYTES, end);
    }
    return query->is_root || (range.key_bytes > 0 &&
                              store_authorize_range(query->store, query->user, &range, &denial));
}

static void collect_reservoir(const struct query *query, const struct activity_reservoir *reservoir,
                              enum v3_usage_measure measure)
{
    for (size_t i = 0; i < RESERVOIR_SAMPLES && i < reservoir->count; i++) {
        const struct sample sample = reservoir->samples[i];
        struct v3_usage_row row = {.name = {sample.key, MIN(sample.key_bytes, KEY_BYTES)},
                                   .requests = measure == V3_MEASURE_REQUESTS ? sample.amount : 0,
                                   .bytes = measure == V3_MEASURE_BYTES ? sample.amount : 0,
                                   .events = measure == V3_MEASURE_EVENTS ? sample.amount : 0};

        if (sample.checksum == checksum_of(&sample) && may_see(query, &sample) &&
            ms_usage_add_key(query->usage, &row) && query->is_root) {
            row.name = ms_bytes_of(sample.client, strnlen(sample.client, ACTIVITY_CLIENT_BYTES));
            ms_usage_add(query->usage, MS_USAGE_CLIENTS, &row);
        }
    }
}

void activity_collect(const struct activity *activity, uint32_t user, struct ms_usage *usage)
{
    const struct ms_auth_request root = {.need = MS_NEED_ROOT};
    struct store_result denial;
    const struct query query = {.store = activity->store,
                                .user = user,
                                .usage = usage,
                                .is_root = store_authorize(activity->store, user, &root, &denial)};

    for (size_t i = 0; i < (size_t)activity->instances * PERIODS; i++) {
        for (enum v3_usage_measure measure = 0; measure < ACTIVITY_MEASURES; measure++) {
            const struct activity_reservoir *reservoir =
                &activity->page->reservoirs[i / PERIODS][i % PERIODS][measure];

            if (reservoir->period + PERIODS > activity->period) {
                collect_reservoir(&query, reservoir, measure);
            }
        }
    }
}
