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

    while (stem_bytes > 0 && (uint8_t)range->key.data[stem_bytes - 1] == UINT8_MAX) {
        stem_bytes--;
    }
    if (stem_bytes == 0) {
        return range->key.len_bytes > 0 && is_open_ended(range);
    }
    return range->end.len_bytes == stem_bytes &&
           memcmp(range->key.data, range->end.data, stem_bytes - 1) == 0 &&
           (uint8_t)range->end.data[stem_bytes - 1] == (uint8_t)range->key.data[stem_bytes - 1] + 1;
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

/* Decodes one permission of a response. The caller must free *range, even after an error. */
static int decode(const json_t *permission, enum type *type, struct key_range *range,
                  struct ms_err *err)
{
    const char *name = json_string_value(json_object_get(permission, "permType"));
    const int rc = key_range_decode(range, permission, err);

    *type = name != NULL ? type_named(name) : TYPE_READ;
    if (rc == MS_OK && *type == TYPE_END) {
        return ms_err_set(err, MS_EPROTO, 0, "the response contains an unknown permission type");
    }
    return rc;
}

/* Prints the key range of each permission that grants the `wanted` access (read or write). */
static int print_ranges(const json_t *permissions, enum type wanted, struct ms_err *err)
{
    int rc = MS_OK;

    (void)puts(wanted == TYPE_READ ? "KV Read:" : "KV Write:");
    for (size_t i = 0; rc == MS_OK && i < json_array_size(permissions); i++) {
        struct key_range range;
        enum type type;

        rc = decode(json_array_get(permissions, i), &type, &range, err);
        if (rc == MS_OK && (type == wanted || type == TYPE_READWRITE)) {
            print_range(&range);
        }
        key_range_fini(&range);
    }
    return rc;
}

static int print_table(const char *role, const json_t *permissions, struct ms_err *err)
{
    int rc;

    (void)fputs("Role ", stdout);
    (void)quote_print(stdout, bytes_of(role));
    (void)putchar('\n');
    rc = print_ranges(permissions, TYPE_READ, err);
    return rc == MS_OK ? print_ranges(permissions, TYPE_WRITE, err) : rc;
}

static int print_json(struct output *output, const char *role, const json_t *permissions,
                      struct ms_err *err)
{
    json_t *list = json_array();
    int rc = MS_OK;

    for (size_t i = 0; rc == MS_OK && i < json_array_size(permissions); i++) {
        struct key_range range;
        enum type type;

        rc = decode(json_array_get(permissions, i), &type, &range, err);
        if (rc == MS_OK &&
            json_array_append_new(list, message_with(key_range_to_json(&range), "type",
                                                     json_string(type_names[type]))) != 0) {
            rc = ms_err_set(err, MS_ENOMEM, 0, "out of memory");
        }
        key_range_fini(&range);
    }
    if (rc == MS_OK) {
        output_json(output, json_pack("{ss sO}", "role", role, "permissions", list));
    }
    json_decref(list);
    return rc;
}

int auth_show_role(struct command_context *ctx, const char *role, struct ms_err *err)
{
    json_t *response = NULL;
    int rc = client_call(&ctx->client, CLIENT_IDEMPOTENT, V3_CALL_ROLE_GET,
                         json_pack("{ss}", "role", role), &response, err);
    const json_t *permissions = json_object_get(response, "perm");

    if (rc == MS_OK) {
        rc = ctx->output.format == OUTPUT_JSON ? print_json(&ctx->output, role, permissions, err)
                                               : print_table(role, permissions, err);
    }
    json_decref(response);
    return rc;
}

int ctl_role_get(struct command_context *ctx, struct ms_err *err)
{
    const int rc = auth_check_names(ctx, 1, err);

    return rc == MS_OK ? auth_show_role(ctx, ctx->arguments->operands[0], err) : rc;
}

int ctl_role_list(struct command_context *ctx, struct ms_err *err)
{
    return auth_list(ctx, "role", err);
}

/* ---- changing a role ------------------------------------------------------------------------- */

int ctl_role_add(struct command_context *ctx, struct ms_err *err)
{
    const struct bytes name = bytes_of(ctx->arguments->operands[0]);
    const int rc = auth_check_names(ctx, 1, err);

    if (rc != MS_OK) {
        return rc;
    }
    return auth_change(ctx, V3_CALL_ROLE_ADD, json_pack("{ss}", "name", name.data),
                       "Role % created", &name, err);
}

int ctl_role_delete(struct command_context *ctx, struct ms_err *err)
{
    const struct bytes name = bytes_of(ctx->arguments->operands[0]);
    const int rc = auth_check_names(ctx, 1, err);

    if (rc != MS_OK) {
        return rc;
    }
    return auth_change(ctx, V3_CALL_ROLE_DELETE, json_pack("{ss}", "role", name.data),
                       "Role % deleted", &name, err);
}

/*
 * Builds the key and range end of a permission from the operands KEY and END, which start at
 * `position`, and from --prefix and --from-key. Also checks the name of the role.
 */
static int parse_keys(const struct command_context *ctx, size_t position, json_t **out,
                      struct ms_err *err)
{
    const option_set range_options = OPTION(PREFIX) | OPTION(OPEN_ENDED);
    const struct arguments *arguments = ctx->arguments;
    const struct bytes key = bytes_of(arguments->operands[position]);
    const char *end_text = arguments->operands[position + 1];
    const struct bytes unbounded = {"\0", 1};
    const struct bytes end =
        arguments_has(arguments, OPTION_OPEN_ENDED) ? unbounded : bytes_of(end_text);
    int rc = auth_check_names(ctx, 1, err);

    if (rc == MS_OK && end_text != NULL) {
        rc = arguments_forbid(arguments, range_options, "END", err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    if (key.len_bytes == 0 && (arguments->given & range_options) == 0) {
        return ms_err_set(err, MS_EUSAGE, 0, "KEY is empty; add --prefix to select all keys");
    }
    if (end_text != NULL && bytes_compare(end, key) <= 0) {
        return ms_err_set(err, MS_EUSAGE, 0, "END must sort after KEY");
    }
    *out = key.len_bytes == 0 || arguments_has(arguments, OPTION_PREFIX)
               ? message_prefix(key)
               : message_with(message_key(key), "range_end", message_bytes(end));
    return *out != NULL ? MS_OK : ms_err_set(err, MS_ENOMEM, 0, "out of memory");
}

int ctl_role_grant_permission(struct command_context *ctx, struct ms_err *err)
{
    const struct bytes name = bytes_of(ctx->arguments->operands[0]);
    const enum type type = type_named(ctx->arguments->operands[1]);
    json_t *keys = NULL;
    int rc;

    if (type == TYPE_END) {
        return ms_err_set(err, MS_EUSAGE, 0, "TYPE must be read, write or readwrite");
    }
    rc = parse_keys(ctx, 2, &keys, err);
    if (rc != MS_OK) {
        return rc;
    }
    return auth_change(ctx, V3_CALL_ROLE_GRANT_PERMISSION,
                       json_pack("{ss so}", "name", name.data, "perm",
                                 message_with(keys, "permType", message_number(type))),
                       "Role % updated", &name, err);
}

static int revoke_range(struct command_context *ctx, json_t *keys, const struct key_range *range,
                        struct ms_err *err)
{
    const struct bytes role = bytes_of(ctx->arguments->operands[0]);
    const char *sentence = "Permission of range [%, %) is revoked from role %";
    struct bytes names[] = {range->key, range->end, role};

    if (range->end.len_bytes == 0) {
        sentence = "Permission of key % is revoked from role %";
        names[1] = role;
    } else if (is_open_ended(range)) {
        sentence = "Permission of range [%, <open ended> is revoked from role %";
        names[1] = role;
    }
    return auth_change(ctx, V3_CALL_ROLE_REVOKE_PERMISSION,
                       message_with(json_incref(keys), "role", json_string(role.data)), sentence,
                       names, err);
}

int ctl_role_revoke_permission(struct command_context *ctx, struct ms_err *err)
{
    struct key_range range;
    json_t *keys = NULL;
    int rc = parse_keys(ctx, 1, &keys, err);

    if (rc != MS_OK) {
        return rc;
    }
    rc = key_range_decode(&range, keys, err);
    if (rc == MS_OK) {
        rc = revoke_range(ctx, keys, &range, err);
    }
    key_range_fini(&range);
    json_decref(keys);
    return rc;
}
