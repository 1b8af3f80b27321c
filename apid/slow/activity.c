#include "apid/slow/activity.h"

#include <sodium.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "apid/slow/certificates.h"
#include "common/ipc/control.h"
#include "common/os/shm.h"

/* The current period and the earlier ones cover between 50 and 60 seconds. */
#define PERIODS   6
#define PERIOD_NS (10000 * MS_CLOCK_NS_PER_MS)

#define CLIENTS_MAX 256

/* The additions to a reservoir after which its threshold doubles. */
#define ADDITIONS_MAX 8192

/* Longer keys are truncated. */
#define KEY_BYTES 200

struct sample {
    uint64_t amount;
    uint64_t identity;  /* A hash of the client and the whole key. */
    uint64_t checksum;  /* Of the remaining fields. */
    uint64_t key_bytes; /* Before any truncation. */
    uint8_t key[KEY_BYTES];
    char client[ACTIVITY_CLIENT_BYTES];
};

struct client {
    uint64_t name_hash; /* Also the checksum of the name. */
    uint64_t amounts[ACTIVITY_MEASURES];
    char name[ACTIVITY_CLIENT_BYTES];
};

struct period {
    uint64_t number;
    uint64_t client_count;
    uint64_t sample_counts[ACTIVITY_MEASURES];
    bool lacks_clients;
    bool is_sampled; /* A threshold has been above 1. */
    struct client clients[CLIENTS_MAX];
    struct sample samples[ACTIVITY_MEASURES][ACTIVITY_SAMPLES];
};

struct activity_page {
    struct ms_instant opened; /* When the first apid of this node started. */
    struct {
        struct period periods[PERIODS];
        struct certificate_table certificates;
    } apids[MS_API_WORKERS_MAX];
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
    randombytes_buf(&activity->secret, sizeof(activity->secret));
    activity_pump(activity, ms_clock_now());
    MS_TRY(rc);
    if (activity->page->opened.ns == 0) {
        activity->page->opened = ms_clock_now();
    }
    certificates_take_over(activity_certificates(activity, instance));
    return MS_OK;
}

struct certificate_table *activity_certificates(const struct activity *activity, unsigned instance)
{
    return activity->page != NULL ? &activity->page->apids[instance].certificates : NULL;
}

void activity_pump(struct activity *activity, struct ms_instant now)
{
    if (now.ns / PERIOD_NS != activity->period) {
        activity->period = now.ns / PERIOD_NS;
        memset(activity->masks, 0, sizeof(activity->masks));
        memset(activity->additions, 0, sizeof(activity->additions));
        memset(activity->indexes, 0, sizeof(activity->indexes));
    }
}

uint64_t activity_uptime_ms(const struct activity *activity, struct ms_instant now)
{
    return activity->page != NULL ? ms_clock_elapsed_ms(activity->page->opened, now) : 0;
}

uint64_t activity_covered_ms(const struct activity *activity, struct ms_instant now)
{
    const uint64_t kept_ms = ((PERIODS - 1) * PERIOD_NS + now.ns % PERIOD_NS) / MS_CLOCK_NS_PER_MS;

    return MIN(kept_ms, activity_uptime_ms(activity, now));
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
    const char *end;
    size_t host_bytes;

    auth_name_user(auth, item->user, &origin);
    if (origin.user_bytes > 0) {
        name = ms_bytes_of(origin.user, MIN(origin.user_bytes, sizeof(origin.user)));
    }
    origin.is_unix = http_client_process(item->client, &origin.process);
    http_client_socket_address(item->client, &origin.address.any);
    audit_format_address(&origin, host);
    end = strrchr(host, origin.is_unix ? ',' : ':');
    host_bytes = end != NULL ? (size_t)(end - host) : 0;
    dst[0] = '\0';
    if (name.len_bytes > 0) {
        /* A long name must not hide the host. */
        append(dst, ms_bytes_of(name.data, MIN(name.len_bytes,
                                               ACTIVITY_CLIENT_BYTES - sizeof("@") - host_bytes)));
        append(dst, MS_BYTES_LITERAL("@"));
    }
    append(dst, ms_bytes_of(host, host_bytes));
}

void activity_record_member_request(const struct activity *activity, uint32_t user,
                                    const struct store_member_change *change)
{
    char client[ACTIVITY_CLIENT_BYTES];

    activity_name_client(activity->auth,
                         &(struct activity_item){.client = change->call.client, .user = user},
                         client);
    ms_member_request_record(change->operation, change->id,
                             ms_bytes_of(change->peer_url, change->peer_url_bytes), client);
}

static struct period *current_period(const struct activity *activity)
{
    struct period *period =
        &activity->page->apids[activity->instance].periods[activity->period % PERIODS];

    if (period->number != activity->period) {
        period->client_count = 0;
        period->lacks_clients = period->is_sampled = false;
        for (size_t i = 0; i < ACTIVITY_MEASURES; i++) {
            period->sample_counts[i] = 0;
        }
        period->number = activity->period;
    }
    return period;
}

/* ---- counting by client ---- */

static uint64_t *find_client(struct activity *activity, const struct client *wanted)
{
    struct period *period = current_period(activity);
    const size_t count = MIN(period->client_count, CLIENTS_MAX);

    for (size_t i = 0; i < count; i++) {
        if (period->clients[i].name_hash == wanted->name_hash) {
            return period->clients[i].amounts;
        }
    }
    if (count == CLIENTS_MAX) {
        period->lacks_clients = true;
        return activity->unlisted;
    }
    period->clients[count] = *wanted;
    period->client_count = count + 1;
    return period->clients[count].amounts;
}

void activity_identify(struct activity *activity, const struct http_exchange *client, uint32_t user)
{
    struct client row = {0};

    activity_name_client(activity->auth, &(struct activity_item){.client = client, .user = user},
                         row.name);
    row.name_hash = XXH3_64bits(row.name, sizeof(row.name));
    *http_client_memo(client) = (struct http_client_memo){.period = activity->period + 1,
                                                          .name_hash = row.name_hash,
                                                          .amounts = find_client(activity, &row),
                                                          .user = user};
}

/* ---- sampling by client and key ---- */

/* Returns the entry of the index that leads to a sample, or else the empty one that it would get.
 */
static uint16_t *find_entry(uint16_t *index, const struct sample *samples, uint64_t identity)
{
    size_t at = identity % (2 * ACTIVITY_SAMPLES);

    while (index[at] != 0 && samples[index[at] - 1].identity != identity) {
        at = (at + 1) % (2 * ACTIVITY_SAMPLES);
    }
    return &index[at];
}

static void double_threshold(struct activity *activity, struct period *period,
                             enum v3_usage_measure measure)
{
    activity->masks[measure] = 2 * activity->masks[measure] + 1;
    activity->additions[measure] = 0;
    period->is_sampled = true;
}

/* Doubles the threshold, and samples the reservoir's content again. */
static void thin_out(struct activity *activity, struct period *period,
                     enum v3_usage_measure measure)
{
    struct sample *samples = period->samples[measure];
    uint16_t kept = 0;

    double_threshold(activity, period, measure);
    memset(activity->indexes[measure], 0, sizeof(activity->indexes[measure]));
    for (size_t i = 0; i < ACTIVITY_SAMPLES; i++) {
        const uint64_t mask = activity->masks[measure];
        struct sample sample = samples[i];

        if ((activity_draw(activity) & mask) < sample.amount && mask != UINT64_MAX) {
            sample.amount = MAX(sample.amount, mask + 1);
            samples[kept++] = sample;
            *find_entry(activity->indexes[measure], samples, sample.identity) = kept;
        }
    }
    period->sample_counts[measure] = kept;
}

static void add_sample(struct activity *activity, enum v3_usage_measure measure, uint64_t amount,
                       const struct activity_item *item, uint64_t identity)
{
    struct period *period = current_period(activity);
    struct sample *samples = period->samples[measure];
    uint16_t *entry = find_entry(activity->indexes[measure], samples, identity);

    if (*entry == 0) {
        const size_t count = period->sample_counts[measure] % ACTIVITY_SAMPLES;
        struct sample *sample = &samples[count];

        *sample = (struct sample){.identity = identity, .key_bytes = item->key.len_bytes};
        memcpy(sample->key, ms_bytes_chars(item->key), MIN(item->key.len_bytes, KEY_BYTES));
        activity_name_client(activity->auth, item, sample->client);
        sample->checksum = checksum_of(sample);
        *entry = (uint16_t)(count + 1);
        period->sample_counts[measure] = count + 1;
    }
    samples[*entry - 1].amount += MAX(amount, activity->masks[measure] + 1);
    while (period->sample_counts[measure] == ACTIVITY_SAMPLES) {
        thin_out(activity, period, measure);
    }
    if (++activity->additions[measure] == ADDITIONS_MAX) {
        double_threshold(activity, period, measure);
    }
}

void activity_record(struct activity *activity, enum v3_usage_measure measure, uint64_t bytes,
                     const struct activity_item *item)
{
    const uint64_t drawn = activity->random >> ACTIVITY_WEAK_BITS;
    uint64_t identity;

    if (activity->page == NULL) {
        return;
    }
    /* The secret keeps a client from having its key counted as another's. */
    identity = XXH3_64bits_withSeed(item->key.data, item->key.len_bytes,
                                    http_client_memo(item->client)->name_hash ^ activity->secret);
    if ((drawn & activity->masks[measure]) == 0) {
        add_sample(activity, measure, 1, item, identity);
    }
    if ((drawn & activity->masks[V3_MEASURE_BYTES]) < bytes) {
        add_sample(activity, V3_MEASURE_BYTES, bytes, item, identity);
    }
}

/* ---- reporting ---- */

struct query {
    struct store *store;
    uint32_t user;
    bool is_root;
    bool counts_clients; /* The clients and the total come from the exact counts. */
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

static void collect_samples(const struct query *query, const struct period *period,
                            enum v3_usage_measure measure)
{
    for (size_t i = 0; i < ACTIVITY_SAMPLES && i < period->sample_counts[measure]; i++) {
        const struct sample sample = period->samples[measure][i];
        struct v3_usage_row row = {.name = {sample.key, MIN(sample.key_bytes, KEY_BYTES)},
                                   .requests = measure == V3_MEASURE_REQUESTS ? sample.amount : 0,
                                   .bytes = measure == V3_MEASURE_BYTES ? sample.amount : 0,
                                   .events = measure == V3_MEASURE_EVENTS ? sample.amount : 0};

        if (sample.checksum == checksum_of(&sample) && may_see(query, &sample) &&
            ms_usage_add_key(query->usage, &row) && query->is_root && !query->counts_clients) {
            row.name = ms_bytes_of(sample.client, strnlen(sample.client, ACTIVITY_CLIENT_BYTES));
            ms_usage_add(query->usage, MS_USAGE_CLIENTS, &row);
        }
    }
}

static void collect_clients(struct ms_usage *usage, const struct period *period)
{
    for (size_t i = 0; i < CLIENTS_MAX && i < period->client_count; i++) {
        const struct client client = period->clients[i];
        const struct v3_usage_row row = {
            .name = ms_bytes_of(client.name, strnlen(client.name, ACTIVITY_CLIENT_BYTES)),
            .requests = client.amounts[V3_MEASURE_REQUESTS],
            .bytes = client.amounts[V3_MEASURE_BYTES],
            .events = client.amounts[V3_MEASURE_EVENTS]};

        if (client.name_hash == XXH3_64bits(client.name, sizeof(client.name))) {
            ms_usage_add_client(usage, &row);
        }
    }
}

void activity_collect(const struct activity *activity, uint32_t user, struct ms_usage *usage)
{
    const struct ms_auth_request root = {.need = MS_NEED_ROOT};
    const struct period *periods[MS_API_WORKERS_MAX * PERIODS];
    struct store_result denial;
    struct query query = {.store = activity->store,
                          .user = user,
                          .usage = usage,
                          .is_root = store_authorize(activity->store, user, &root, &denial)};
    size_t count = 0;

    query.counts_clients = query.is_root && usage->request.prefix.len_bytes == 0;
    for (size_t i = 0; i < (size_t)activity->instances * PERIODS; i++) {
        const struct period *period = &activity->page->apids[i / PERIODS].periods[i % PERIODS];

        if (period->number + PERIODS > activity->period) {
            periods[count++] = period;
            query.counts_clients &= !period->lacks_clients;
            usage->estimates_keys |= period->is_sampled;
        }
    }
    for (size_t i = 0; i < count * ACTIVITY_MEASURES; i++) {
        collect_samples(&query, periods[i / ACTIVITY_MEASURES], i % ACTIVITY_MEASURES);
    }
    usage->estimates_clients = usage->estimates_keys && !query.counts_clients;
    if (query.counts_clients) {
        usage->total = (struct v3_usage_row){0};
        for (size_t i = 0; i < count; i++) {
            collect_clients(usage, periods[i]);
        }
    }
}
