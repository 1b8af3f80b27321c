/*
 * The catalog of the metrics about tenants. Their values come from the status page,
 * because tenants come and go. apid/rest/tenant_metrics.c provides `tenant` and `report`.
 */
#ifndef METASTORE_COMMON_STATUS_TENANT_METRICS_H
#define METASTORE_COMMON_STATUS_TENANT_METRICS_H

/* X(exported name, type, value, help). Each has the label `tenant`. A time is in nanoseconds. */
/* clang-format off */
#define MS_TENANT_METRIC_CATALOG(X) \
    X("metastore_tenant_bytes", "gauge", report.used.bytes, "Size of the tenant's keys.") \
    X("metastore_tenant_quota_bytes", "gauge", tenant->settings.quota.bytes, "Limit on the size of the tenant's keys.") \
    X("metastore_tenant_keys", "gauge", report.used.keys, "Number of the tenant's keys.") \
    X("metastore_tenant_quota_keys", "gauge", tenant->settings.quota.keys, "Limit on the number of the tenant's keys.") \
    X("metastore_tenant_leases", "gauge", report.used.leases, "Number of the tenant's leases.") \
    X("metastore_tenant_quota_leases", "gauge", tenant->settings.quota.leases, "Limit on the number of the tenant's leases.") \
    X("metastore_tenant_history_bytes_total", "counter", report.history_bytes, "History that the tenant has produced in the whole cluster.") \
    X("metastore_tenant_watches", "gauge", report.watches, "The tenant's watches on this member.") \
    X("metastore_tenant_connections", "gauge", report.connections, "The tenant's connections to this member.") \
    X("metastore_tenant_requests_total", "counter", report.requests, "Requests of the tenant that this member has finished. A stream counts once.") \
    X("metastore_tenant_request_seconds_total", "counter", report.request_ns, "Duration of the tenant's finished requests on this member, except for streams and locks.") \
    X("metastore_tenant_delayed_seconds_total", "counter", report.delayed_ns, "Time for which the tenant's requests have waited for their turn on this member.") \
    X("metastore_tenant_rejected_total", "counter", report.rejected, "Requests that this member has rejected for the tenant's quota or its share of pending requests.")

/* X(exported name, condition, help). Each counts tenants and names none, so anybody gets it. */
#define MS_TENANT_SUMMARY_CATALOG(X) \
    X("metastore_tenants", true, "Number of tenants.") \
    X("metastore_tenants_nearly_full", is_nearly_full(tenant, &report), "Tenants that use at least 90% of a quota.") \
    X("metastore_tenants_delayed", report.is_paced, "Tenants whose puts are being delayed to protect the history.")
/* clang-format on */

#endif
