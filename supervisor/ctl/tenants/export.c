/*
 * The command `metastorectl tenant export`.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "supervisor/ctl/client/scan.h"
#include "supervisor/ctl/copy/source.h"
#include "supervisor/ctl/tenants/commands.h"
#include "supervisor/ctl/tenants/file.h"
#include "supervisor/ctl/tenants/tenant.h"

/* All leases of the cluster, by id. A tenant's keys can also have leases that it does not own. */
struct leases {
    uint64_t *ids;
    struct copy_lease *at;
    size_t count;
};

static int read_leases(struct client *client, struct leases *out, struct ms_err *err)
{
    const struct copy_source source = {.client = client};

    MS_TRY(copy_source_list_leases(&source, &out->ids, &out->count, err));
    out->at = calloc(out->count + 1, sizeof(*out->at));
    if (out->at == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    for (size_t i = 0; i < out->count; i += CLIENT_REQUESTS_MAX) {
        MS_TRY(copy_source_read_ttls(&source, out->ids + i,
                                     MIN(out->count - i, CLIENT_REQUESTS_MAX), out->at + i, err));
    }
    return MS_OK;
}

static void print_head(struct output *output, struct tenant_file_header header,
                       const struct leases *leases)
{
    const uint32_t tenant = header.definition->tenants.items[0].id;

    for (size_t i = 0; i < leases->count; i++) {
        header.leases += leases->at[i].tenant == tenant;
    }
    output_json(output, tenant_file_header_json(&header));
    for (size_t i = 0; i < leases->count; i++) {
        if (leases->at[i].tenant == tenant) {
            output_json(output, json_pack("{so so}", "lease", record_lease_to_json(leases->ids[i]),
                                          "ttl", message_number(leases->at[i].ttl_s)));
        }
    }
}

static void print_key(struct output *output, const struct record *record,
                      const struct leases *leases)
{
    const uint64_t *id = leases->count > 0 ? bsearch(&record->lease, leases->ids, leases->count,
                                                     sizeof(*id), ms_array_compare_u64)
                                           : NULL;
    /* A lease that has ended since the exported revision gets the shortest TTL. */
    const uint64_t ttl_s = MAX(id != NULL ? leases->at[id - leases->ids].ttl_s : 0, 1);
    json_t *line = record_to_json(record, true);

    output_json(output,
                record->lease != 0 ? message_with(line, "ttl", message_number(ttl_s)) : line);
}

static int print_all(struct command_context *ctx, const struct v3_tenants_response *definition,
                     struct ms_err *err)
{
    const struct record *record = NULL;
    struct leases leases = {0};
    struct scan scan;
    int rc;

    scan_init(&scan, &ctx->client, query_prefix(definition->tenants.items[0].prefix));
    MS_TRY_GOTO(out, scan_next(&scan, &record, err));
    MS_TRY_GOTO(out, read_leases(&ctx->client, &leases, err));
    print_head(
        &ctx->output,
        (struct tenant_file_header){scan.revision, .keys = scan.total, .definition = definition},
        &leases);
    for (uint64_t count = 1; record != NULL; count++) {
        print_key(&ctx->output, record, &leases);
        MS_TRY_GOTO(out, output_check(&ctx->output, err));
        if (!ctx->output.is_terminal) {
            progress_show_keys(&ctx->progress, "exporting", count, scan.total);
        }
        MS_TRY_GOTO(out, scan_next(&scan, &record, err));
    }
out:
    free(leases.ids);
    free(leases.at);
    scan_fini(&scan);
    return rc;
}

int ctl_tenant_export(struct command_context *ctx, struct ms_err *err)
{
    const struct v3_tenants_request request = {arguments_operand(ctx->arguments, 0), true};
    const struct v3_tenant *tenant = NULL;
    struct message definition = {0};
    int rc;

    MS_TRY(tenant_find(&ctx->client, request.name, &tenant, err));
    if (tenant->state == V3_TENANT_IMPORTING) {
        return ms_err_set(err, MS_EBUSY, 0, "the tenant's import is incomplete");
    }
    if (arguments_has(ctx->arguments, OPTION_SUSPEND)) {
        MS_TRY(tenant_set_state(&ctx->client, request.name, V3_TENANT_SUSPENDED, err));
    }
    MS_TRY_GOTO(out, client_read(&ctx->client, V3_CALL_TENANTS, &request, &definition, err));
    MS_TRY_GOTO(out, tenant_of_response(definition.fields, &tenant, err));
    rc = print_all(ctx, definition.fields, err);
out:
    message_fini(&definition);
    return rc;
}
