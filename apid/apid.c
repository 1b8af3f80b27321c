#include "apid/apid.h"

#include "apid/slow/certificates.h"
static void *watch(void *loop, int fd, void (*on_readable)(void *ctx), void *ctx,
                   struct ms_err *err)
{
    return http_watch_create(loop, fd, on_readable, ctx, err);
}

static void unwatch(void *doorbell)
{
    http_watch_destroy(doorbell);
}

static bool streams_have_space(void *ctx, size_t more_bytes)
{
    return http_streams_have_space(((const struct apid *)ctx)->http, more_bytes);
}

static_assert(HTTP_GROUPS_MAX >= MS_TENANT_SLOTS, "each tenant's connections are a group");

static bool tenant_has_share(void *ctx, uint32_t tenant, size_t own_bytes, size_t total_bytes)
{
    return http_group_has_space(((const struct apid *)ctx)->http, tenant, own_bytes, total_bytes);
}

static void on_group_size(void *ctx, uint32_t tenant, size_t connections)
{
    ms_status_set(&((struct apid *)ctx)->slow_log.own_status->tenants[tenant].connections,
                  connections);
}

static void count_events(void *ctx, const struct watch_stream *stream,
                         const struct watch_message *message)
{
    struct activity *activity = &((struct apid *)ctx)->activity;
    uint64_t *amounts = activity_of(activity, stream->client, stream->user);

    amounts[V3_MEASURE_EVENTS] += message->count;
    for (size_t i = 0; i < message->count; i++) {
        const struct ms_event *event = &message->events[i]->event;
        const struct ms_kv *kv = &event->kv;
        const size_t bytes = kv->key_bytes + kv->value_bytes +
                             (message->has_prev && event->has_prev ? event->prev.value_bytes : 0);

        amounts[V3_MEASURE_BYTES] += bytes;
        if (activity_wants(activity, V3_MEASURE_EVENTS, bytes)) {
            const struct activity_item item = {
                stream->client, stream->user, {kv->key, kv->key_bytes}};

            activity_record(activity, V3_MEASURE_EVENTS, bytes, &item);
        }
    }
}

static void *on_certificate(void *ctx, const SSL *session, const struct sockaddr *address)
{
    const struct activity *activity = &((struct apid *)ctx)->activity;
    struct certificate_table *table = activity_certificates(activity, activity->instance);

    return table != NULL ? certificates_connect(table, session, address) : NULL;
}

static void count_replay(void *ctx, const struct watch_stream *stream, struct ms_bytes key,
                         uint64_t mebibytes)
{
    const struct activity_item item = {stream->client, stream->user, key};

    slow_log_count_replay(&((struct apid *)ctx)->slow_log, &item, mebibytes);
}

/* Returns true if the request's API is turned off on the socket on which it arrived. */
static bool is_turned_off(const struct ms_restrictions *restrictions,
                          const struct http_exchange *exchange, const struct request_input *input)
{
    struct ms_bytes target = input->target;
    enum api_kind kind;

    if (restrictions->grpc_only == 0 && restrictions->grpc_urls_bytes == 0) {
        return false;
    }
    if (ms_bytes_starts_with(input->content_type, "application/grpc")) {
        return http_forbids_grpc(exchange);
    }
    return (restrictions->grpc_only != 0 || !http_forbids_grpc(exchange)) &&
           (target.data == NULL ||
            !request_is_status_endpoint(ms_bytes_split(&target, '?'), &kind));
}

/* Routes a request to the etcd v3 API, the web console or the REST API. */
static void on_request(void *ctx, struct http_exchange *exchange, const struct request_input *input)
{
    struct apid *apid = ctx;

    if (http_is_monitoring(exchange)) {
        /* On a monitoring connection, only the status endpoints are served. */
        rest_on_request(&apid->rest, exchange, input);
    } else if (is_turned_off(&apid->restrictions, exchange, input)) {
        static const char text[] = "this API is turned off at this URL by "
                                   "--enable-grpc-gateway=false or --listen-client-http-urls\n";

        http_respond(exchange, &(struct response){.status = 404,
                                                  .type = RESPONSE_TEXT,
                                                  .body = text,
                                                  .body_bytes = sizeof(text) - 1,
                                                  .body_is_stable = true});
    } else if (v3_matches_request(input)) {
        v3_on_request(&apid->v3, exchange, input);
    } else if (console_matches_request(input)) {
        console_on_request(&apid->console, exchange, input);
    } else {
        rest_on_request(&apid->rest, exchange, input);
    }
}

static bool wants_stream(void *ctx, const struct request_input *input)
{
    (void)ctx;
    return v3_wants_stream(input);
}

static bool accepts_websocket(void *ctx, const struct http_exchange *exchange,
                              const struct request_input *input)
{
    const struct apid *apid = ctx;

    return !http_is_monitoring(exchange) && !is_turned_off(&apid->restrictions, exchange, input) &&
           v3_accepts_websocket(input);
}

static bool requires_credentials(void *ctx)
{
    return store_requires_credentials(((const struct apid *)ctx)->store);
}

static void on_credentials(void *ctx, struct http_exchange *exchange)
{
    auth_trust_early(((const struct apid *)ctx)->auth, exchange);
}

/* Audits a request that was rejected for its Host, Origin or Sec-Fetch-* headers. */
static void on_blocked(void *ctx, struct http_exchange *exchange, const struct request_input *input,
                       const char *reason)
{
    const struct apid *apid = ctx;
    struct ms_audit_record record = {0};

    if (input->target.data != NULL) {
        struct ms_bytes target = input->target;
        const struct ms_bytes path = ms_bytes_split(&target, '?');

        ms_audit_set_bytes(&record, MS_AUDIT_DETAIL, path.data, path.len_bytes);
    }
    ms_audit_set_outcome(&record, MS_AUDIT_DENIED, reason);
    audit_write(auth_create_origin(apid->audit, exchange,
                                   v3_matches_request(input) ? "json" : "rest", "HttpRequest"),
                &record);
}

int apid_init(struct apid *apid, const struct http_options *http, const struct store_options *store,
              const struct rest *rest, const struct watch_options *watches, struct ms_err *err)
{
    struct http_options http_options = *http;
    struct store_options store_options = *store;

    http_options.on_request = on_request;
    http_options.wants_stream = wants_stream;
    http_options.accepts_websocket = accepts_websocket;
    http_options.requires_credentials = requires_credentials;
    http_options.on_credentials = on_credentials;
    http_options.on_blocked = apid->audit != NULL ? on_blocked : NULL;
    http_options.on_group_size = on_group_size;
    http_options.on_certificate = on_certificate;
    http_options.on_certificate_closed = certificates_disconnect;
    http_options.ctx = apid;
    MS_TRY(http_create(&http_options, &apid->http, err));
    store_options.value_bytes_max = rest->body_max;
    store_options.loop =
        (struct store_loop){.watch = watch, .unwatch = unwatch, .loop = apid->http};
    MS_TRY(store_create(&store_options, &apid->store, err));
    MS_TRY(watch_create(&(struct watch_options){.store = apid->store,
                                                .metrics = store->metrics,
                                                .status_page = store->status_page,
                                                .own_status = store->own_status,
                                                .progress_ms = watches->progress_ms,
                                                .bytes_max = watches->bytes_max,
                                                .catch_up_bytes_max = watches->catch_up_bytes_max,
                                                .has_capacity = streams_have_space,
                                                .has_share = tenant_has_share,
                                                .on_sending = count_events,
                                                .on_replay = count_replay,
                                                .ctx = apid},
                        &apid->watches, err));
    apid->auth_options.store = apid->store;
    apid->auth_options.http = apid->http;
    apid->auth_options.metrics = store->metrics;
    apid->auth_options.status_page = store->status_page;
    MS_TRY(auth_create(&apid->auth_options, &apid->auth, err));
    apid->slow_log = (struct slow_log){.metrics = store->metrics,
                                       .auth = apid->auth,
                                       .status_page = store->status_page,
                                       .own_status = store->own_status};
    slow_log_set_threshold(&apid->slow_log, 0);
    apid->activity = (struct activity){.auth = apid->auth, .store = apid->store};
    apid->rest = *rest;
    ms_queue_init(&apid->rest.probes.covered);
    ms_queue_init(&apid->rest.probes.later);
    apid->rest.auth = apid->auth;
    apid->rest.slow_log = &apid->slow_log;
    apid->rest.activity = &apid->activity;
    apid->rest.audit = apid->audit;
    apid->rest.store = apid->store;
    apid->rest.watches = apid->watches;
    apid->v3 = (struct v3){
        .http = apid->http,
        .store = apid->store,
        .watches = apid->watches,
        .auth = apid->auth,
        .audit = apid->audit,
        .slow_log = &apid->slow_log,
        .activity = &apid->activity,
        .metrics = store->metrics,
        .status_page = store->status_page,
        .timeout_ms = rest->timeout_ms,
        .election_timeout_ms = rest->election_timeout_ms,
        .request_max = rest->body_max,
        .uses_bcrypt = apid->auth_options.bcrypt_cost != 0,
        .txn_ops_max = MS_TXN_OPS_DEFAULT,
        .decompressed_max = http->bodies_max,
        .responses_max = http->responses_max,
    };
    v3_init(&apid->v3);
    console_init(&apid->console);
    return MS_OK;
}

void apid_run_once(struct apid *apid, int wait_ms)
{
    struct ms_instant now = ms_clock_now();
    uint32_t gate_state;

    if (store_prepare_sleep(apid->store)) {
        wait_ms = ms_clock_min_wait_ms(wait_ms, STORE_OUTAGE_CHECK_MS);
        wait_ms = ms_clock_min_wait_ms(wait_ms, store_next_due_ms(apid->store, now));
        wait_ms = ms_clock_min_wait_ms(wait_ms, auth_next_due_ms(apid->auth, now));
        wait_ms = ms_clock_min_wait_ms(wait_ms, audit_next_due_ms(apid->audit));
        wait_ms = ms_clock_min_wait_ms(wait_ms, v3_next_due_ms(&apid->v3, now));
        wait_ms = ms_clock_min_wait_ms(wait_ms, watch_next_due_ms(apid->watches, now));
    } else {
        store_receive(apid->store);
        wait_ms = 0;
    }
    gate_state = store_gate_state(apid->store);
    http_limit_connection_age(apid->http, (gate_state & GATE_BIT(GATE_SUPERSEDED)) != 0);
    http_set_diverting(apid->http, gate_diverts(gate_state));
    http_run(apid->http, wait_ms);
    now = ms_clock_now();
    store_check_outage(apid->store, now);
    activity_pump(&apid->activity, now);
    auth_pump(apid->auth, now);
    v3_pump(&apid->v3, now);
    watch_pump(apid->watches, now);
    store_pump(apid->store, now);
    watch_send(apid->watches);
    audit_pump(apid->audit);
}
