/*
 * The command `metastorectl tenant list`.
 */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/base/decimal.h"
#include "supervisor/ctl/keys/quote.h"
#include "supervisor/ctl/tenants/commands.h"

#define CELL_BYTES 64

/* ---- the load on the other members ---- */

static void add_load(struct v3_tenants_response *all, const struct v3_tenants_response *member)
{
    for (size_t i = 0; i < all->tenants.count; i++) {
        struct v3_tenant *sum = &all->tenants.items[i];

        for (size_t j = 0; j < member->tenants.count; j++) {
            const struct v3_tenant *part = &member->tenants.items[j];

            if (part->id == sum->id) {
                sum->watches += part->watches;
                sum->connections += part->connections;
                sum->requests += part->requests;
                sum->delayed_ms += part->delayed_ms;
                sum->rejected += part->rejected;
            }
        }
    }
}

static int ask_at(const struct client *model, struct ms_bytes url, node_id member,
                  const struct v3_tenants_request *request, struct v3_tenants_response *all,
                  struct ms_err *err)
{
    char text[MS_CLIENT_URLS_BYTES];
    struct client client;
    int rc;

    (void)snprintf(text, sizeof(text), "%.*s", (int)url.len_bytes, ms_bytes_chars(url));
    MS_TRY_GOTO(out, client_init_advertised(&client, model, text, member, err));
    client.member_id = member;
    client.options.timeout_ms = model->options.timeout_ms / 4 + 1;
    MS_TRY_GOTO(out, client_invoke(&client, CLIENT_IDEMPOTENT, V3_CALL_TENANTS, request, err));
    add_load(all, client.response.fields);
out:
    client_fini(&client);
    return rc;
}

static int add_other_members(struct client *client, const struct v3_tenants_request *request,
                             struct v3_tenants_response *all, struct ms_err *err)
{
    const struct v3_member_list_response *list;
    size_t missing = 0;

    MS_TRY(client_invoke(client, CLIENT_LOCAL, V3_CALL_MEMBER_LIST,
                         &(struct v3_member_list_request){0}, err));
    list = client->response.fields;
    for (size_t i = 0; i < list->members.count; i++) {
        const struct v3_member *member = &list->members.items[i];
        bool is_counted = all->header != NULL && member->id == all->header->member_id;

        for (size_t j = 0; j < member->client_urls.count && !is_counted; j++) {
            is_counted = ask_at(client, member->client_urls.items[j], member->id, request, all,
                                err) == MS_OK;
        }
        missing += !is_counted;
    }
    if (missing > 0) {
        (void)fprintf(stderr,
                      "warning: the load leaves out %zu of %zu members, which did not respond\n",
                      missing, list->members.count);
    }
    return MS_OK;
}

/* ---- output ---- */

static const char *state_of(const struct v3_tenant *tenant)
{
    if (tenant->state != V3_TENANT_ACTIVE) {
        return tenant->state == V3_TENANT_IMPORTING ? "importing" : "suspended";
    }
    return "active";
}

static json_t *to_json(const struct v3_tenant *tenant)
{
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {{"size_bytes", tenant->size_bytes},
                   {"quota_bytes", tenant->quota_bytes},
                   {"keys", tenant->keys},
                   {"quota_keys", tenant->quota_keys},
                   {"leases", tenant->leases},
                   {"quota_leases", tenant->quota_leases},
                   {"history_bytes", tenant->history_bytes},
                   {"watches", tenant->watches},
                   {"connections", tenant->connections},
                   {"requests", tenant->requests},
                   {"delayed_ms", tenant->delayed_ms},
                   {"rejected", tenant->rejected}};
    json_t *object = json_pack("{ss% ss}", "name", ms_bytes_chars(tenant->name),
                               tenant->name.len_bytes, "state", state_of(tenant));

    object =
        quote_is_text(tenant->prefix)
            ? message_with(object, "prefix",
                           json_stringn(ms_bytes_chars(tenant->prefix), tenant->prefix.len_bytes))
            : message_with(object, "prefix_base64", message_bytes(tenant->prefix));
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        object = message_with(object, numbers[i].name, message_number(numbers[i].value));
    }
    return object;
}

static void print_padded(struct ms_bytes text, size_t width)
{
    const size_t used = quote_print(stdout, text);

    (void)printf("%*s", (int)(width - used + 2), "");
}

static void print_row(const struct v3_tenant *tenant, size_t name_width, size_t prefix_width)
{
    char used[MS_DECIMAL_SIZE_BYTES];
    char quota[MS_DECIMAL_SIZE_BYTES];
    char size[CELL_BYTES];
    char keys[CELL_BYTES];
    char leases[CELL_BYTES];

    (void)snprintf(size, sizeof(size), "%s / %s", ms_decimal_format_size(tenant->size_bytes, used),
                   ms_decimal_format_size(tenant->quota_bytes, quota));
    (void)snprintf(keys, sizeof(keys), "%" PRIu64 " / %" PRIu64, tenant->keys, tenant->quota_keys);
    (void)snprintf(leases, sizeof(leases), "%" PRIu64 " / %" PRIu64, tenant->leases,
                   tenant->quota_leases);
    print_padded(tenant->name, name_width);
    print_padded(tenant->prefix, prefix_width);
    (void)printf("%-9s %21s %16s %14s %8" PRIu64 " %10" PRIu64 " %8" PRIu64 " %7.1fs\n",
                 state_of(tenant), size, keys, leases, tenant->watches, tenant->requests,
                 tenant->rejected, (double)tenant->delayed_ms / 1000);
}

static void print_table(const struct v3_tenants_response *all)
{
    size_t name_width = sizeof("NAME") - 1;
    size_t prefix_width = sizeof("PREFIX") - 1;

    for (size_t i = 0; i < all->tenants.count; i++) {
        name_width = MAX(name_width, quote_print(NULL, all->tenants.items[i].name));
        prefix_width = MAX(prefix_width, quote_print(NULL, all->tenants.items[i].prefix));
    }
    (void)printf("%-*s  %-*s  %-9s %21s %16s %14s %8s %10s %8s %8s\n", (int)name_width, "NAME",
                 (int)prefix_width, "PREFIX", "STATE", "SIZE", "KEYS", "LEASES", "WATCHES",
                 "REQUESTS", "REJECTED", "DELAYED");
    for (size_t i = 0; i < all->tenants.count; i++) {
        print_row(&all->tenants.items[i], name_width, prefix_width);
    }
}

static void print(struct output *output, const struct v3_tenants_response *all)
{
    char quotas[MS_DECIMAL_SIZE_BYTES];
    char capacity[MS_DECIMAL_SIZE_BYTES];
    uint64_t quota_bytes = 0;

    for (size_t i = 0; i < all->tenants.count; i++) {
        quota_bytes += all->tenants.items[i].quota_bytes;
        if (output->format == OUTPUT_JSON) {
            output_json(output, to_json(&all->tenants.items[i]));
        } else if (output->format == OUTPUT_RAW) {
            (void)printf("%.*s\n", (int)all->tenants.items[i].name.len_bytes,
                         ms_bytes_chars(all->tenants.items[i].name));
        }
    }
    if (output->format == OUTPUT_TABLE) {
        print_table(all);
    }
    if (all->capacity_bytes != 0 && quota_bytes > all->capacity_bytes) {
        (void)fprintf(stderr,
                      "warning: the quotas add up to %s, but the cluster holds only %s, so the "
                      "tenants together can fill it\n",
                      ms_decimal_format_size(quota_bytes, quotas),
                      ms_decimal_format_size(all->capacity_bytes, capacity));
    }
}

int ctl_tenant_list(struct command_context *ctx, struct ms_err *err)
{
    const struct v3_tenants_request request = {.name = arguments_operand(ctx->arguments, 0)};
    struct message all = {0};
    int rc;

    MS_TRY_GOTO(out, client_read(&ctx->client, V3_CALL_TENANTS, &request, &all, err));
    if (ctx->output.format != OUTPUT_RAW) {
        MS_TRY_GOTO(out, add_other_members(&ctx->client, &request, all.fields, err));
    }
    print(&ctx->output, all.fields);
out:
    message_fini(&all);
    return rc;
}
