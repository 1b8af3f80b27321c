/*
 * Holds back the calls of a tenant that must wait for its turn, and counts what each tenant causes.
 * The counters are on the status page, so they cover all API workers and survive their restarts.
 */
#include <xxhash.h>

#include "apid/store/private.h"

/* Interval at which a paced tenant looks whether storaged lets it write again. */
#define PACED_POLL_MS 10

const struct ms_tenant *store_tenant(struct store *store, uint32_t user)
{
    return ms_tenants_by_id(&store->auth, tenants_id_of(store, user));
}

uint32_t store_tenant_id(struct store *store, uint32_t user)
{
    return tenants_id_of(store, user);
}

/* ---- counters ---- */

static struct ms_tenant_load *load_of(const struct store *store, uint32_t id)
{
    return &store->options.own_status->tenants[id];
}

static void add(struct ms_status_value *counter, uint64_t amount)
{
    ms_status_set(counter, ms_status_get(counter) + amount);
}

static uint64_t hash_of(const struct ms_tenant *tenant)
{
    return XXH3_64bits(tenant->name.data, tenant->name.len_bytes);
}

void tenants_init(struct store *store)
{
    ms_queue_init(&store->delayed_tenants);
    if (ms_status_get(&store->options.own_status->has_tenants) == 0) {
        return; /* The pages of the table take no memory until they are touched. */
    }
    for (uint32_t id = 1; id < MS_TENANT_SLOTS; id++) {
        ms_status_set(&load_of(store, id)->watches, 0);
        ms_status_set(&load_of(store, id)->connections, 0);
    }
}

void tenants_on_auth(struct store *store)
{
    const bool had_tenants = ms_status_get(&store->options.own_status->has_tenants) != 0;

    for (uint32_t id = 1; had_tenants && id < MS_TENANT_SLOTS; id++) {
        if (ms_tenants_by_id(&store->auth, id) == NULL) {
            ms_status_set(&load_of(store, id)->name_hash, 0);
        }
    }
    for (size_t i = 0; i < store->auth.tenant_count; i++) {
        const struct ms_tenant *tenant = ms_tenants_at(&store->auth, i);
        struct ms_tenant_load *load = load_of(store, tenant->settings.id);

        if (ms_status_get(&load->name_hash) != hash_of(tenant)) {
            ms_status_set(&store->options.own_status->has_tenants, 1);
            ms_status_set(&load->requests, 0);
            ms_status_set(&load->request_ns, 0);
            ms_status_set(&load->delayed_ns, 0);
            ms_status_set(&load->rejected, 0);
            ms_status_set(&load->name_hash, hash_of(tenant));
        }
    }
}

void store_count_request(struct store *store, uint32_t user, uint64_t duration_ns)
{
    const uint32_t id = tenants_id_of(store, user);

    if (id != 0) {
        add(&load_of(store, id)->requests, 1);
        add(&load_of(store, id)->request_ns, duration_ns);
    }
}

void tenants_count_rejected(struct store *store, const struct store_call *call)
{
    if (call->tenant != 0) {
        add(&load_of(store, call->tenant)->rejected, 1);
    }
}

struct store_tenant_report store_report_tenant(const struct store *store,
                                               const struct ms_tenant *tenant)
{
    const struct ms_status_page *page = store->options.status_page;
    const struct ms_tenant_status *status = &page->storaged.tenants[tenant->settings.id];
    const uint64_t name_hash = hash_of(tenant);
    struct store_tenant_report report = {.used = {.bytes = ms_status_get(&status->bytes),
                                                  .keys = ms_status_get(&status->keys),
                                                  .leases = ms_status_get(&status->leases)},
                                         .history_bytes = ms_status_get(&status->history_bytes),
                                         .is_paced = ms_status_get(&status->is_paced) != 0};

    for (size_t i = 0; i < MS_API_WORKERS_MAX; i++) {
        const struct ms_tenant_load *load = &page->apids[i].tenants[tenant->settings.id];

        if (ms_status_get(&page->apids[i].has_tenants) != 0 &&
            ms_status_get(&load->name_hash) == name_hash) {
            report.watches += ms_status_get(&load->watches);
            report.connections += ms_status_get(&load->connections);
            report.requests += ms_status_get(&load->requests);
            report.request_ns += ms_status_get(&load->request_ns);
            report.delayed_ns += ms_status_get(&load->delayed_ns);
            report.rejected += ms_status_get(&load->rejected);
        }
    }
    return report;
}

/* ---- queues ---- */

static bool is_open(const struct store *store, uint32_t id, enum tenant_queue queue)
{
    const struct ms_tenant_status *status = &store->options.status_page->storaged.tenants[id];
    const struct store_tenant *tenant = &store->tenants[id];

    if (queue == TENANT_READS) {
        return tenant->read_cost < TENANT_READ_WINDOW;
    }
    if (queue == TENANT_WRITES) {
        return tenant->write_cost < TENANT_WRITE_WINDOW || ms_status_get(&status->has_rivals) == 0;
    }
    return ms_status_get(&status->is_paced) == 0 || ms_tenants_by_id(&store->auth, id) == NULL;
}

bool tenants_must_wait(const struct store *store, uint32_t id, enum tenant_queue queue)
{
    const struct store_tenant *tenant = &store->tenants[id];

    /* Paced puts return through the fair queue, and must then pass those that are still held. */
    return !is_open(store, id, queue) ||
           (queue != TENANT_PACED && ms_queue_is_linked(&tenant->node) &&
            !ms_queue_is_empty(&tenant->queues[queue]));
}

void tenants_set_write_cost(struct store_call *call, uint32_t cost)
{
    struct store_tenant *tenant = &call->store->tenants[call->tenant];

    tenant->write_cost = tenant->write_cost - call->write_cost + cost;
    call->write_cost = cost;
}

void tenants_begin_delay(struct store_call *call)
{
    if (call->tenant != 0 && call->delayed_at.ns == 0) {
        call->delayed_at = ms_clock_now();
    }
}

void tenants_end_delay(struct store_call *call)
{
    if (call->delayed_at.ns != 0) {
        add(&load_of(call->store, call->tenant)->delayed_ns,
            ms_clock_elapsed_ns(call->delayed_at, ms_clock_now()));
        call->delayed_at.ns = 0;
    }
}

void tenants_hold(struct store_call *call, enum tenant_queue queue)
{
    struct store_tenant *tenant = &call->store->tenants[call->tenant];

    if (!ms_queue_is_linked(&tenant->node)) {
        for (int i = 0; i < TENANT_QUEUES; i++) {
            ms_queue_init(&tenant->queues[i]);
        }
        ms_queue_append(&call->store->delayed_tenants, &tenant->node);
    }
    tenants_begin_delay(call);
    ms_queue_append(&tenant->queues[queue], &call->parked);
}

static struct store_call *take(struct ms_queue *queue)
{
    struct store_call *call = MS_QUEUE_FIRST(queue, struct store_call, parked);

    ms_queue_remove(&call->parked);
    return call;
}

static bool is_due(const struct store *store, const struct store_tenant *tenant,
                   enum tenant_queue queue)
{
    const uint32_t id = (uint32_t)(tenant - store->tenants);

    return !ms_queue_is_empty(&tenant->queues[queue]) && is_open(store, id, queue) &&
           (queue != TENANT_PACED || is_open(store, id, TENANT_WRITES));
}

void tenants_release(struct store *store, void (*on_write)(struct store_call *call),
                     void (*on_read)(struct store_call *call))
{
    struct ms_queue_node *node = ms_queue_first(&store->delayed_tenants);

    while (node != NULL) {
        struct store_tenant *tenant = MS_CONTAINER_OF(node, struct store_tenant, node);
        bool is_empty = true;

        for (int queue = TENANT_QUEUES - 1; queue >= 0; queue--) {
            /* A call can end at once and leave its window empty, so their number needs a limit. */
            for (int i = 0; i < TENANT_READ_WINDOW && is_due(store, tenant, queue); i++) {
                (queue == TENANT_READS ? on_read : on_write)(take(&tenant->queues[queue]));
            }
        }
        for (int queue = 0; queue < TENANT_QUEUES; queue++) {
            is_empty &= ms_queue_is_empty(&tenant->queues[queue]);
        }
        node = ms_queue_next(&store->delayed_tenants, node);
        if (is_empty) {
            ms_queue_remove(&tenant->node);
        }
    }
}

int tenants_next_due_ms(const struct store *store)
{
    int due_ms = -1;

    MS_QUEUE_FOR_EACH(tenant, &store->delayed_tenants, const struct store_tenant, node) {
        for (int queue = 0; queue < TENANT_QUEUES; queue++) {
            if (is_due(store, tenant, queue)) {
                return 0;
            }
        }
        due_ms = ms_queue_is_empty(&tenant->queues[TENANT_PACED]) ? due_ms : PACED_POLL_MS;
    }
    return due_ms;
}
