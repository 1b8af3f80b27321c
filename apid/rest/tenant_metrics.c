/*
 * Renders the metrics of the tenants. Labels reveal names, so only root gets more than a summary.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apid/rest/rest.h"
#include "common/status/tenant_metrics.h"

#define NS_PER_S UINT64_C(1000000000)

/* A name is UTF-8 without control characters, so only two characters need an escape. */
static void print_label(FILE *out, struct ms_bytes name)
{
    (void)fputs("{tenant=\"", out);
    for (size_t i = 0; i < name.len_bytes; i++) {
        if (name.data[i] == '"' || name.data[i] == '\\') {
            (void)fputc('\\', out);
        }
        (void)fputc(name.data[i], out);
    }
    (void)fputs("\"} ", out);
}

static void print_sample(FILE *out, const char *metric, const struct ms_tenant *tenant,
                         uint64_t value)
{
    (void)fputs(metric, out);
    print_label(out, tenant->name);
    if (strstr(metric, "_seconds") != NULL) {
        (void)fprintf(out, "%" PRIu64 ".%09" PRIu64 "\n", value / NS_PER_S, value % NS_PER_S);
    } else {
        (void)fprintf(out, "%" PRIu64 "\n", value);
    }
}

static void print_all(FILE *out, const struct store *store)
{
    const struct ms_auth *auth = store_auth(store);

#define PRINT(name, type, value, help)                                        \
    (void)fputs("# HELP " name " " help "\n# TYPE " name " " type "\n", out); \
    for (size_t i = 0; i < auth->tenant_count; i++) {                         \
        const struct ms_tenant *tenant = ms_tenants_at(auth, i);              \
        [[maybe_unused]] const struct store_tenant_report report =            \
            store_report_tenant(store, tenant);                               \
                                                                              \
        print_sample(out, name, tenant, value);                               \
    }
    MS_TENANT_METRIC_CATALOG(PRINT)
#undef PRINT
}

static bool is_nearly_full(const struct ms_tenant *tenant, const struct store_tenant_report *report)
{
    const struct ms_tenant_amounts *quota = &tenant->settings.quota;

    return report->used.bytes * 10 >= quota->bytes * 9 ||
           report->used.keys * 10 >= quota->keys * 9 ||
           report->used.leases * 10 >= quota->leases * 9;
}

static void print_summary(FILE *out, const struct store *store)
{
    const struct ms_auth *auth = store_auth(store);
    size_t count;

#define PRINT(name, condition, help)                               \
    count = 0;                                                     \
    for (size_t i = 0; i < auth->tenant_count; i++) {              \
        const struct ms_tenant *tenant = ms_tenants_at(auth, i);   \
        [[maybe_unused]] const struct store_tenant_report report = \
            store_report_tenant(store, tenant);                    \
                                                                   \
        count += (condition);                                      \
    }                                                              \
    (void)fprintf(out, "# HELP %s %s\n# TYPE %s gauge\n%s %zu\n", name, help, name, name, count);
    MS_TENANT_SUMMARY_CATALOG(PRINT)
#undef PRINT
}

struct response tenant_metrics_add(struct store *store, struct http_exchange *exchange,
                                   uint32_t user, struct response metrics)
{
    static const struct ms_auth_request root = {.need = MS_NEED_ROOT};
    struct store_result denial;
    char *text = NULL;
    size_t len_bytes = 0;
    FILE *out;
    bool has_failed;

    if (metrics.status != 200 || store_auth(store) == NULL ||
        store_auth(store)->tenant_count == 0) {
        return metrics;
    }
    out = open_memstream(&text, &len_bytes);
    if (out == NULL) {
        return response_error(API_ERROR_BUSY);
    }
    (void)fwrite(metrics.body, 1, metrics.body_bytes, out);
    print_summary(out, store);
    if (user != MS_USER_ANONYMOUS && store_authorize(store, user, &root, &denial)) {
        print_all(out, store);
    }
    has_failed = ferror(out) != 0;
    if (fclose(out) != 0 || has_failed) {
        metrics = response_error(API_ERROR_BUSY);
    } else {
        metrics.body = memcpy(http_alloc(exchange, len_bytes), text, len_bytes);
        metrics.body_bytes = len_bytes;
    }
    free(text);
    return metrics;
}
