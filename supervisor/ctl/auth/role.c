/*
 * The `metastorectl role` subcommands.
 */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "supervisor/ctl/auth/commands.h"
#include "supervisor/ctl/auth/private.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/keys/quote.h"

/* The permission types, in the order of their numbers in the API. */
enum type {
    TYPE_READ,
    TYPE_WRITE,
    TYPE_READWRITE,
    TYPE_END
};

static const char *const type_names[TYPE_END] = {"read", "write", "readwrite"};

/* Returns the type with this name in any letter case, or TYPE_END. */
static enum type type_named(const char *name)
{
    enum type type = TYPE_READ;

    while (type < TYPE_END && strcasecmp(name, type_names[type]) != 0) {
        type++;
    }
    return type;
}

static bool is_open_ended(const struct key_range *range)
{
    return range->end.len_bytes == 1 && range->end.data[0] == '\0';
}

/* Returns true if the range consists of exactly the keys that start with its first key. */
static bool is_prefix(const struct key_range *range)
{
    size_t stem_bytes = range->key.len_bytes;

    while (stem_bytes > 0 && range->key.data[stem_bytes - 1] == UINT8_MAX) {
        stem_bytes--;
    }
    if (stem_bytes == 0) {
        return range->key.len_bytes > 0 && is_open_ended(range);
    }
    return range->end.len_bytes == stem_bytes &&
           memcmp(range->key.data, range->end.data, stem_bytes - 1) == 0 &&
           range->end.data[stem_bytes - 1] == range->key.data[stem_bytes - 1] + 1;
}

/* ---- showing a role -------------------------------------------------------------------------- */

static void print_range(const struct key_range *range)
{
    (void)fputs(range->end.len_bytes > 0 ? "\t[" : "\t", stdout);
    if (range->key.len_bytes > 0) {
        (void)quote_print(stdout, range->key);
    }
    if (is_open_ended(range)) {
        (void)fputs(", <open ended>", stdout);
    } else if (range->end.len_bytes > 0) {
        (void)fputs(", ", stdout);
        (void)quote_print(stdout, range->end);
        (void)putchar(')');
    }
    if (is_prefix(range)) {
        (void)fputs(" (prefix ", stdout);
        (void)quote_print(stdout, range->key);
        (void)putchar(')');
    }
    (void)putchar('\n');
}

static struct key_range range_of(const struct v3_permission *permission)
{
    return (struct key_range){permission->key, permission->range_end};
}

/* Prints the key range of each permission that grants the `wanted` access (read or write). */
static void print_ranges(const struct v3_auth_role_get_response *role, enum type wanted)
{
    (void)puts(wanted == TYPE_READ ? "KV Read:" : "KV Write:");
    for (size_t i = 0; i < role->perm.count; i++) {
        const struct key_range range = range_of(&role->perm.items[i]);
        const enum type type = (enum type)role->perm.items[i].perm_type;

        if (type == wanted || type == TYPE_READWRITE) {
            print_range(&range);
        }
    }
}

/* Returns a new JSON array, or NULL if out of memory. */
static json_t *permissions_to_json(const struct v3_auth_role_get_response *role)
{
    json_t *list = json_array();

    for (size_t i = 0; i < role->perm.count; i++) {
        const struct key_range range = range_of(&role->perm.items[i]);
        json_t *type = json_string(type_names[role->perm.items[i].perm_type]);

        if (json_array_append_new(list, message_with(key_range_to_json(&range), "type", type)) !=
            0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

int auth_show_role(struct command_context *ctx, const char *role, struct ms_err *err)
{
    const struct v3_auth_role_get_request request = {.role = ms_bytes_of_text(role)};
    const struct v3_auth_role_get_response *response;

    MS_TRY(client_invoke(&ctx->client, CLIENT_IDEMPOTENT, V3_CALL_ROLE_GET, &request, err));
    response = ctx->client.response.fields;
    for (size_t i = 0; i < response->perm.count; i++) {
        if ((uint32_t)response->perm.items[i].perm_type >= TYPE_END) {
            return ms_err_set(err, MS_EPROTO, 0,
                              "the response contains an unknown permission type");
        }
    }
    if (ctx->output.format == OUTPUT_JSON) {
        output_json(&ctx->output, json_pack("{ss so}", "role", role, "permissions",
                                            permissions_to_json(response)));
        return MS_OK;
    }
    (void)fputs("Role ", stdout);
    (void)quote_print(stdout, ms_bytes_of_text(role));
    (void)putchar('\n');
    print_ranges(response, TYPE_READ);
    print_ranges(response, TYPE_WRITE);
    return MS_OK;
}

int ctl_role_get(struct command_context *ctx, struct ms_err *err)
{
    MS_TRY(auth_check_names(ctx, 1, err));
    return auth_show_role(ctx, ctx->arguments->operands[0], err);
}

int ctl_role_list(struct command_context *ctx, struct ms_err *err)
{
    return auth_list(ctx, "role", err);
}

/* ---- changing a role ------------------------------------------------------------------------- */

int ctl_role_add(struct command_context *ctx, struct ms_err *err)
{
    const struct ms_bytes name = ms_bytes_of_text(ctx->arguments->operands[0]);
    const struct v3_auth_role_add_request request = {.name = name};

    MS_TRY(auth_check_names(ctx, 1, err));
    return auth_change(ctx, V3_CALL_ROLE_ADD, &request, "Role % created", &name, err);
}

int ctl_role_delete(struct command_context *ctx, struct ms_err *err)
{
    const struct ms_bytes name = ms_bytes_of_text(ctx->arguments->operands[0]);
    const struct v3_auth_role_delete_request request = {.role = name};

    MS_TRY(auth_check_names(ctx, 1, err));
    return auth_change(ctx, V3_CALL_ROLE_DELETE, &request, "Role % deleted", &name, err);
}

/*
 * Builds the key and range end of a permission from the operands KEY and END, which start at
 * `position`, and from --prefix and --from-key. Also checks the name of the role. The range end
 * may be allocated in `arena`.
 */
static int parse_keys(const struct command_context *ctx, size_t position, struct v3_arena *arena,
                      struct v3_permission *out, struct ms_err *err)
{
    const option_set range_options = OPTION(PREFIX) | OPTION(OPEN_ENDED);
    const struct arguments *arguments = ctx->arguments;
    const struct ms_bytes key = ms_bytes_of_text(arguments->operands[position]);
    const char *end_text = arguments->operands[position + 1];
    const struct ms_bytes unbounded = MS_BYTES_LITERAL("\0");
    const struct ms_bytes end = arguments_has(arguments, OPTION_OPEN_ENDED)
                                    ? unbounded
                                    : arguments_operand(arguments, position + 1);
    struct query keys = key.len_bytes == 0 || arguments_has(arguments, OPTION_PREFIX)
                            ? query_prefix(key)
                            : query_key(key);

    MS_TRY(auth_check_names(ctx, 1, err));
    if (end_text != NULL) {
        MS_TRY(arguments_forbid(arguments, range_options, "END", err));
    }
    if (key.len_bytes == 0 && (arguments->given & range_options) == 0) {
        return ms_err_set(err, MS_EUSAGE, 0, "KEY is empty; add --prefix to select all keys");
    }
    if (end_text != NULL && ms_bytes_compare(end, key) <= 0) {
        return ms_err_set(err, MS_EUSAGE, 0, "END must sort after KEY");
    }
    MS_TRY(query_resolve(&keys, arena, err));
    out->key = keys.request.key;
    out->range_end = keys.is_prefix ? keys.request.range_end : end;
    return MS_OK;
}

int ctl_role_grant_permission(struct command_context *ctx, struct ms_err *err)
{
    const struct ms_bytes name = ms_bytes_of_text(ctx->arguments->operands[0]);
    struct v3_permission permission = {.perm_type =
                                           (int32_t)type_named(ctx->arguments->operands[1])};
    const struct v3_auth_role_grant_permission_request request = {.name = name,
                                                                  .perm = &permission};
    struct v3_arena arena;
    int rc;

    if (permission.perm_type == TYPE_END) {
        return ms_err_set(err, MS_EUSAGE, 0, "TYPE must be read, write or readwrite");
    }
    v3_arena_init(&arena, SIZE_MAX);
    MS_TRY_GOTO(out, parse_keys(ctx, 2, &arena, &permission, err));
    rc = auth_change(ctx, V3_CALL_ROLE_GRANT_PERMISSION, &request, "Role % updated", &name, err);
out:
    v3_arena_fini(&arena);
    return rc;
}

static int revoke_range(struct command_context *ctx, const struct v3_permission *keys,
                        struct ms_err *err)
{
    const struct ms_bytes role = ms_bytes_of_text(ctx->arguments->operands[0]);
    const struct v3_auth_role_revoke_permission_request request = {
        .role = role, .key = keys->key, .range_end = keys->range_end};
    const struct key_range range = range_of(keys);
    const char *sentence = "Permission of range [%, %) is revoked from role %";
    struct ms_bytes names[] = {range.key, range.end, role};

    if (range.end.len_bytes == 0) {
        sentence = "Permission of key % is revoked from role %";
        names[1] = role;
    } else if (is_open_ended(&range)) {
        sentence = "Permission of range [%, <open ended> is revoked from role %";
        names[1] = role;
    }
    return auth_change(ctx, V3_CALL_ROLE_REVOKE_PERMISSION, &request, sentence, names, err);
}

int ctl_role_revoke_permission(struct command_context *ctx, struct ms_err *err)
{
    struct v3_permission keys = {0};
    struct v3_arena arena;
    int rc;

    v3_arena_init(&arena, SIZE_MAX);
    MS_TRY_GOTO(out, parse_keys(ctx, 1, &arena, &keys, err));
    rc = revoke_range(ctx, &keys, err);
out:
    v3_arena_fini(&arena);
    return rc;
}
